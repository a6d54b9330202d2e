//! Why a message is refused.

use core::fmt;

/// What is wrong with a message, or with the input at its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The length does not fit the type, or the type is unknown and no message is so long.
    Length {
        kind: u8,
        length: usize,
    },
    UnknownType(u8),
    /// A field has a value that the specification lacks.
    Field {
        name: &'static str,
        value: u8,
    },
    Symbol,
    /// The locate code belongs to another symbol.
    OtherSymbol {
        locate: u16,
    },
    /// The symbol has another locate code.
    OtherLocate {
        locate: u16,
    },
    UnknownLocate(u16),
    TimeBeyondDay,
    TimeStepsBack {
        by_ns: u64,
    },
    UnknownOrder(u64),
    /// An order has the reference number 0, or that of an open one.
    TakenReference(u64),
    OrderOfOtherSymbol(u64),
    TooManyShares {
        order: u64,
        shares: u32,
        open: u32,
    },
    CrossTooLarge(u64),
    AfterEnd,
    NoEnd,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Length { kind, length } => write!(
                f,
                "ITCH 5.0 has no message of the type '{}' with {length} bytes; the input is damaged, \
                 or in another format",
                kind.escape_ascii()
            ),
            Self::UnknownType(kind) => {
                write!(f, "ITCH 5.0 has no message of the type '{}'", kind.escape_ascii())
            }
            Self::Field { name, value } => write!(f, "'{}' is no {name}", value.escape_ascii()),
            Self::Symbol => f.write_str("the stock symbol is empty, or not in printable ASCII"),
            Self::OtherSymbol { locate } => {
                write!(f, "the locate code {locate} belongs to another stock")
            }
            Self::OtherLocate { locate } => {
                write!(f, "the stock has another locate code than {locate}")
            }
            Self::UnknownLocate(locate) => write!(f, "no stock has the locate code {locate}"),
            Self::TimeBeyondDay => f.write_str("the timestamp is beyond the end of a day"),
            Self::TimeStepsBack { by_ns } => {
                write!(f, "the timestamp is {by_ns} ns before the last one of its stock")
            }
            Self::UnknownOrder(order) => write!(f, "order {order} is not in the book"),
            Self::TakenReference(order) => {
                write!(f, "a new order has the reference number {order}, which is not free")
            }
            Self::OrderOfOtherSymbol(order) => write!(f, "order {order} is of another stock"),
            Self::TooManyShares { order, shares, open } => {
                write!(f, "order {order} loses {shares} shares, but has only {open}")
            }
            Self::CrossTooLarge(shares) => write!(f, "a cross of {shares} shares fits no tick"),
            Self::AfterEnd => f.write_str(
                "a message follows the end of the day; feed each day alone, with its --date",
            ),
            Self::NoEnd => f.write_str(
                "the input ends before the day's last message, the system event C; if it is meant \
                 to, add --config '{\"partial\": true}'",
            ),
        }
    }
}
