//! The sale conditions of a trade on the US tapes, and what they keep it from counting for.
//!
//! The rules are the consolidated ones of the two tapes' output specifications: the CTS of the CTA
//! plan, and the UTDF of the UTP plan. A trade stores the result in its flags, so a change of these
//! rules does not change stored trades.

use core::fmt;
use zepto_abi::Kind;

use crate::extras::has_conditions;

/// The bits in the flags of a trade that has [`Conditions`]. In other ticks, they are the user's.
/// This is a stored format, and must not change.
pub mod flag {
    /// The trade is never the open, the close or the last price.
    pub const NO_LAST: u8 = 2;
    /// It is never the high or the low.
    pub const NO_RANGE: u8 = 4;
    /// It adds to neither the volume nor the volume-weighted price.
    pub const NO_VOLUME: u8 = 16;
    /// It would count for everything, had it happened in the regular hours.
    pub const EXTENDED_HOURS: u8 = 64;
    /// The bits that keep a trade from counting.
    pub const LIMITS: u8 = NO_LAST | NO_RANGE | NO_VOLUME;
}

const REGULAR: u8 = 0;
/// The flags of a late report, whose price is right but whose place in time is not.
const OUT_OF_SEQUENCE: u8 = flag::NO_LAST;
const VOLUME_ONLY: u8 = flag::NO_LAST | flag::NO_RANGE;
const FORM_T: u8 = VOLUME_ONLY | flag::EXTENDED_HOURS;
/// The flags of a report that repeats an auction as a market's official open or close.
const REPEAT: u8 = flag::LIMITS;

/// The flags that keep a tick from counting; none unless it is a trade with [`Conditions`].
#[inline(always)]
pub fn limits_of(kind: u8, flags: u8, user: [u64; 2]) -> u8 {
    let has_limits = kind == Kind::TRADE && has_conditions(user);
    if has_limits { flags & (flag::LIMITS | flag::EXTENDED_HOURS) } else { 0 }
}

/// The raw sale conditions of a trade. Their text is the tape's, such as `F I`, or Massive's
/// numbers, such as `14,37`. That of a regular trade may be empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Conditions {
    /// Characters, or numbers plus one. Zeros follow the last.
    pub(crate) codes: [u8; Self::CODES_MAX],
    pub(crate) are_numbers: bool,
}

/// What the conditions of a trade say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sale {
    /// The first [`Conditions::CODES_MAX`] of them.
    pub conditions: Conditions,
    /// The [bits](flag) that follow from all of them.
    pub flags: u8,
    /// Whether one of them has no rule. It counts like that of a regular trade.
    pub has_unknown: bool,
    /// Whether there are more than [`Self::conditions`] keeps.
    pub has_more: bool,
}

impl Conditions {
    /// A report on the tapes has room for this many.
    pub const CODES_MAX: usize = 4;

    /// Whether the trade is that of a market's closing auction.
    pub fn is_closing_print(&self) -> bool {
        // Massive has two numbers for it, which are stored plus one.
        let closing: &[u8] = if self.are_numbers { &[8 + 1, 19 + 1] } else { b"6" };
        self.codes.iter().any(|code| closing.contains(code))
    }
}

impl Sale {
    /// The sale with these characters of the tapes.
    pub fn of_letters(letters: impl Iterator<Item = u8> + Clone) -> Self {
        // Only the UTP tape marks a regular settlement, where the CTA tape has a space.
        let is_utp = letters.clone().any(|letter| letter == b'@');
        let code = |letter: u8| Some(letter).filter(|it| *it == b' ' || it.is_ascii_graphic());
        Self::of(false, letters.map(|letter| (code(letter), flags_of_letter(letter, is_utp))))
    }

    /// The sale with these of Massive's numbers.
    pub fn of_numbers(numbers: impl Iterator<Item = u64>) -> Self {
        let code = |number: u64| u8::try_from(number).ok()?.checked_add(1);
        Self::of(true, numbers.map(|number| (code(number), flags_of_number(number))))
    }

    /// Each condition has its stored code if that fits, and its flags if it has a rule.
    fn of(are_numbers: bool, all: impl Iterator<Item = (Option<u8>, Option<u8>)>) -> Self {
        let mut sale = Self::default();
        sale.conditions.are_numbers = are_numbers;
        let mut free = sale.conditions.codes.iter_mut();
        let mut has_other_limit = false;
        for (code, flags) in all {
            match code.and_then(|code| Some((code, free.next()?))) {
                Some((code, place)) => *place = code,
                None => sale.has_more = true,
            }
            sale.has_unknown |= flags.is_none();
            let flags = flags.unwrap_or(REGULAR);
            has_other_limit |= !matches!(flags, REGULAR | FORM_T);
            sale.flags |= flags;
        }
        if has_other_limit {
            sale.flags &= !flag::EXTENDED_HOURS;
        }
        sale
    }
}

fn flags_of_letter(letter: u8, is_utp: bool) -> Option<u8> {
    Some(match letter {
        // A bunched trade on one tape, and an average price on the other.
        b'B' if is_utp => REGULAR,
        b'B' | b'C' | b'H' | b'I' | b'N' | b'R' | b'U' | b'V' | b'W' | b'7' => VOLUME_ONLY,
        b'T' => FORM_T,
        b'G' | b'P' | b'Z' | b'3' | b'4' => OUT_OF_SEQUENCE,
        b'M' | b'Q' => REPEAT,
        // A corrected close.
        b'9' => flag::NO_VOLUME,
        b' ' | b'@' | b'A' | b'D' | b'E' | b'F' | b'K' | b'L' | b'O' | b'S' | b'X' | b'Y' => {
            REGULAR
        }
        b'1' | b'2' | b'5' | b'6' | b'8' => REGULAR,
        _ => return None,
    })
}

/// Massive gives each condition of either tape a number.
fn flags_of_number(number: u64) -> Option<u8> {
    Some(match number {
        2 | 7 | 13 | 20 | 21 | 29 | 37 | 52 | 53 => VOLUME_ONLY,
        12 => FORM_T,
        5 | 10 | 22 | 32 | 33 => OUT_OF_SEQUENCE,
        15 | 16 => REPEAT,
        38 => flag::NO_VOLUME,
        0 | 1 | 3 | 4 | 6 | 8 | 9 | 11 | 14 | 17..=19 | 23..=28 | 30 | 31 | 34..=36 => REGULAR,
        // Exemptions from the rule against trade-throughs, details of auctions, and short sales.
        41 | 55..=60 => REGULAR,
        _ => return None,
    })
}

impl fmt::Display for Conditions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let codes = self.codes.iter().take_while(|code| **code != 0);
        for (at, code) in codes.enumerate() {
            match (self.are_numbers, at) {
                (true, 0) => write!(f, "{}", code - 1)?,
                (true, _) => write!(f, ",{}", code - 1)?,
                (false, _) => write!(f, "{}", code.escape_ascii())?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sale(text: &str) -> Sale {
        Sale::of_letters(text.bytes())
    }

    #[test]
    fn strictest_condition_decides() {
        assert_eq!(sale("F").flags, REGULAR);
        assert_eq!(sale("F I").flags, VOLUME_ONLY);
        assert_eq!(sale("4 B").flags, VOLUME_ONLY);
        assert_eq!(sale("@FT").flags, FORM_T);
        assert_eq!(sale("@FTI").flags, VOLUME_ONLY);
        assert_eq!(sale("TP").flags, VOLUME_ONLY);
        assert_eq!([sale("B").flags, sale("@  B").flags], [VOLUME_ONLY, REGULAR]);
    }

    #[test]
    fn numbers_have_the_rules_of_their_letters() {
        let pairs = "0=@ 1=A 2=W 4=B 5=G 7=C 8=6 9=X 10=4 11=D 12=T 13=U 14=F 15=M 16=Q 20=N 21=H \
                     22=P 23=K 25=O 27=1 28=5 29=R 30=L 33=Z 34=S 36=Y 37=I 38=9 52=V 53=7";
        for (number, letter) in pairs.split(' ').filter_map(|pair| pair.split_once('=')) {
            let of_number = Sale::of_numbers(number.parse().into_iter());
            assert_eq!(of_number.flags, sale(&format!("@{letter}")).flags, "{number}");
            assert!(!of_number.has_unknown && of_number.conditions.to_string() == number);
        }
    }

    #[test]
    fn conditions_that_are_not_kept_still_count() {
        let long = Sale::of_numbers([14, 41, 0, 209, 37].into_iter());
        assert!(long.has_more && long.has_unknown && long.flags == VOLUME_ONLY);
        assert_eq!(long.conditions.to_string(), "14,41,0,209");
        assert_eq!(sale("F I").conditions.to_string(), "F I");
    }
}
