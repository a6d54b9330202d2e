//! The layouts of the messages. Numbers are big-endian, and prices have four decimals.

use crate::fault::Fault;
use zepto_sdk::Side;

/// The longest message of an unknown type that is believed. No known one has over 50 bytes.
const UNKNOWN_BYTES_MAX: usize = 255;
/// The type, the locate code, the tracking number and the timestamp.
const HEADER_BYTES: usize = 11;
const DAY_NS: u64 = 86_400_000_000_000;

/// A stock symbol, with spaces behind it.
pub(crate) type Stock = [u8; 8];

/// What all messages have.
pub(crate) struct Message {
    /// The day's number of the stock.
    pub locate: u16,
    /// Nanoseconds since midnight.
    pub time_ns: u64,
    pub body: Body,
}

/// The fields that ticks need.
pub(crate) enum Body {
    /// The last message of a day.
    End,
    /// A message without a tick, and the note that counts it.
    Other(&'static str),
    Directory {
        stock: Stock,
    },
    Add {
        order: u64,
        side: Side,
        shares: u32,
        stock: Stock,
        price: u32,
    },
    /// Without a price of its own, an execution has that of the order.
    Execute {
        order: u64,
        shares: u32,
        trade: u64,
        is_printable: bool,
        price: Option<u32>,
    },
    /// Without shares, the order loses all.
    Cancel {
        order: u64,
        shares: Option<u32>,
    },
    Replace {
        order: u64,
        new_order: u64,
        shares: u32,
        price: u32,
    },
    /// A trade of a hidden order, or a cross.
    Trade {
        shares: u64,
        stock: Stock,
        price: u32,
        trade: u64,
    },
    Break {
        trade: u64,
    },
}

/// The length of the messages of a type.
fn length_of(kind: u8) -> Option<usize> {
    Some(match kind {
        b'S' | b'W' => 12,
        b'D' | b'B' => 19,
        b'Y' | b'N' => 20,
        b'h' => 21,
        b'X' => 23,
        b'H' => 25,
        b'L' => 26,
        b'K' => 28,
        b'E' => 31,
        b'V' | b'J' | b'U' => 35,
        b'A' | b'C' => 36,
        b'R' => 39,
        b'F' | b'Q' => 40,
        b'P' => 44,
        b'O' => 48,
        b'I' => 50,
        _ => return None,
    })
}

/// Checks a length before it is relied on to find the next message.
pub(crate) fn check_length(kind: u8, length: usize) -> Result<(), Fault> {
    let fits = match length_of(kind) {
        Some(known) => length == known,
        None => (HEADER_BYTES..=UNKNOWN_BYTES_MAX).contains(&length),
    };
    if fits { Ok(()) } else { Err(Fault::Length { kind, length }) }
}

/// The fields of a message that are not read yet. Its length was checked, so all are there.
struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    #[inline(always)]
    fn array<const N: usize>(&mut self) -> [u8; N] {
        let (field, rest) = self.0.split_first_chunk().unwrap_or((&[0; N], &[]));
        self.0 = rest;
        *field
    }

    #[inline(always)]
    fn u8(&mut self) -> u8 {
        u8::from_be_bytes(self.array())
    }

    #[inline(always)]
    fn u32(&mut self) -> u32 {
        u32::from_be_bytes(self.array())
    }

    #[inline(always)]
    fn u64(&mut self) -> u64 {
        u64::from_be_bytes(self.array())
    }

    /// Reads a field of one letter, which must be one of `known`.
    #[inline(always)]
    fn letter(&mut self, name: &'static str, known: &[u8]) -> Result<u8, Fault> {
        let value = self.u8();
        if known.contains(&value) { Ok(value) } else { Err(Fault::Field { name, value }) }
    }

    #[inline(always)]
    fn side(&mut self) -> Result<Side, Fault> {
        Ok(if self.letter("side", b"BS")? == b'B' { Side::Buy } else { Side::Sell })
    }
}

impl Message {
    /// Reads a message whose length [was checked](check_length).
    #[inline]
    pub(crate) fn read(bytes: &[u8]) -> Result<Self, Fault> {
        let mut fields = Fields(bytes);
        let kind = fields.u8();
        let locate = u16::from_be_bytes(fields.array());
        // The upper two bytes are the tracking number.
        let time_ns = fields.u64() & ((1 << 48) - 1);
        let body = Body::read(kind, &mut fields)?;
        if time_ns >= DAY_NS {
            return Err(Fault::TimeBeyondDay);
        }
        Ok(Self { locate, time_ns, body })
    }
}

impl Body {
    /// Reads the fields in the order in which they are written here.
    #[inline(always)]
    fn read(kind: u8, fields: &mut Fields<'_>) -> Result<Self, Fault> {
        Ok(match kind {
            b'A' | b'F' => Self::Add {
                order: fields.u64(),
                side: fields.side()?,
                shares: fields.u32(),
                stock: fields.array(),
                price: fields.u32(),
            },
            b'E' | b'C' => Self::Execute {
                order: fields.u64(),
                shares: fields.u32(),
                trade: fields.u64(),
                is_printable: kind == b'E' || fields.letter("printable flag", b"YN")? == b'Y',
                price: (kind == b'C').then(|| fields.u32()),
            },
            b'X' => Self::Cancel { order: fields.u64(), shares: Some(fields.u32()) },
            b'D' => Self::Cancel { order: fields.u64(), shares: None },
            b'U' => Self::Replace {
                order: fields.u64(),
                new_order: fields.u64(),
                shares: fields.u32(),
                price: fields.u32(),
            },
            b'P' => {
                // Nasdaq fills both with constants, so they say nothing.
                let (_order, _side) = (fields.u64(), fields.side()?);
                let shares = fields.u32().into();
                Self::Trade {
                    shares,
                    stock: fields.array(),
                    price: fields.u32(),
                    trade: fields.u64(),
                }
            }
            b'Q' => Self::Trade {
                shares: fields.u64(),
                stock: fields.array(),
                price: fields.u32(),
                trade: fields.u64(),
            },
            b'B' => Self::Break { trade: fields.u64() },
            b'R' => Self::Directory { stock: fields.array() },
            b'S' if fields.u8() == b'C' => Self::End,
            b'S' => Self::Other("system event, no tick"),
            b'H' | b'h' => Self::Other("halt or other trading action, no tick"),
            b'Y' => Self::Other("short sale restriction, no tick"),
            b'L' => Self::Other("position of a market participant, no tick"),
            b'V' | b'W' => Self::Other("message of the circuit breaker, no tick"),
            b'K' | b'O' => Self::Other("message about a new listing, no tick"),
            b'J' => Self::Other("auction collar, no tick"),
            b'I' => Self::Other("imbalance, no tick"),
            b'N' => Self::Other("retail price improvement, no tick"),
            _ => return Err(Fault::UnknownType(kind)),
        })
    }
}
