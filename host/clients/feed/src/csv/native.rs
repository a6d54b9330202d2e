//! The fast path for lines as zepto writes them: `1723161600000000000,A,trade,61700.5,0.25`.
//!
//! The fast path parses numbers while scanning for separators. Lines of any other form go to the
//! general parser, and both must give the same row for a line that is accepted here.

use zepto_abi::Kind;
use zepto_core::time_unit::is_nanoseconds;

/// Units of a price or size in 1.
const UNITS: u64 = 1_000_000_000;
/// Digits that are read at a time.
const CHUNK: usize = 8;
/// Most digits before the decimal point.
const WHOLE_DIGITS_MAX: usize = 11;

/// The values of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Line<'a> {
    pub(super) event_time_ns: u64,
    pub(super) symbol: &'a [u8],
    pub(super) kind: u8,
    pub(super) price: i64,
    pub(super) size: u64,
    /// Length of the line with its end.
    pub(super) bytes: usize,
}

/// Reads the first line of a text; `None` if it is incomplete or has another form.
#[inline]
pub(super) fn read(text: &[u8]) -> Option<Line<'_>> {
    let (event_time_ns, rest) = time(text)?;
    let end = rest.iter().position(|byte| matches!(byte, b',' | b'"' | b'\n'))?;
    let (symbol, rest) = rest.split_at(end);
    let (kind, rest) = match rest {
        [b',', b'b', b'i', b'd', b',', rest @ ..] => (Kind::BID, rest),
        [b',', b'a', b's', b'k', b',', rest @ ..] => (Kind::ASK, rest),
        [b',', b't', b'r', b'a', b'd', b'e', b',', rest @ ..] => (Kind::TRADE, rest),
        _ => return None,
    };
    if matches!(symbol, [b' ', ..] | [.., b' ']) {
        return None;
    }
    let (price, rest) = units(rest, b',')?;
    let (size, rest) = units(rest, b'\n')?;
    let price = i64::try_from(price).ok()?;
    let bytes = text.len() - rest.len();
    Some(Line { event_time_ns, symbol, kind, price, size, bytes })
}

/// Reads nanoseconds since 1970, which have 18 or 19 digits, and the comma behind them.
#[inline]
fn time(text: &[u8]) -> Option<(u64, &[u8])> {
    let (high, rest) = eight_digits(text)?;
    let (low, rest) = eight_digits(rest)?;
    let mut time = high * 100_000_000 + low;
    for (index, byte) in rest.iter().enumerate().take(4) {
        match byte {
            b'0'..=b'9' if index < 3 => time = time * 10 + u64::from(byte - b'0'),
            b',' if is_nanoseconds(time) => return Some((time, &rest[index + 1..])),
            _ => return None,
        }
    }
    None
}

/// Reads a number without a sign in units of 1e-9, and the byte that ends it.
#[inline]
fn units(text: &[u8], end: u8) -> Option<(u64, &[u8])> {
    let mut whole = 0;
    let mut digits = 0;
    while let Some(byte @ b'0'..=b'9') = text.get(digits) {
        whole = whole * 10 + u64::from(byte - b'0');
        digits += 1;
        if digits > WHOLE_DIGITS_MAX {
            return None;
        }
    }
    let whole = whole.checked_mul(UNITS).filter(|_| digits > 0)?;
    let rest = match text.get(digits..)? {
        [byte, rest @ ..] if *byte == end => return Some((whole, rest)),
        [b'.', rest @ ..] => rest,
        _ => return None,
    };
    let (mut part, mut rest, mut scale) = match eight_digits(rest) {
        Some((part, rest)) => (part, rest, 10),
        None => (0, rest, UNITS),
    };
    while let [byte @ b'0'..=b'9', more @ ..] = rest {
        if scale == 1 {
            return None;
        }
        part = part * 10 + u64::from(byte - b'0');
        scale /= 10;
        rest = more;
    }
    match rest {
        [byte, rest @ ..] if *byte == end => Some((whole.checked_add(part * scale)?, rest)),
        _ => None,
    }
}

/// Reads eight digits at once: neighbours are added in pairs, then pairs of pairs.
#[inline]
fn eight_digits(text: &[u8]) -> Option<(u64, &[u8])> {
    let (digits, rest) = text.split_first_chunk::<CHUNK>()?;
    let word = u64::from_le_bytes(*digits);
    let is_high = word & 0xf0f0_f0f0_f0f0_f0f0 == 0x3030_3030_3030_3030;
    let above_nine = word.wrapping_add(0x0606_0606_0606_0606) & 0xf0f0_f0f0_f0f0_f0f0;
    if !is_high || above_nine != 0x3030_3030_3030_3030 {
        return None;
    }
    let ones = (word & 0x0f0f_0f0f_0f0f_0f0f).wrapping_mul(2561) >> 8;
    let pairs = (ones & 0x00ff_00ff_00ff_00ff).wrapping_mul(6_553_601) >> 16;
    let value = (pairs & 0x0000_ffff_0000_ffff).wrapping_mul(42_949_672_960_001) >> 32;
    Some((value, rest))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::decimal::{parse_u64, parse_whole};

    #[test]
    fn written_line_is_read() {
        let text = b"1723161600000000000,AAPL  250C,trade,61700.5,0.25\n17";
        let price = 61_700_500_000_000;
        let size = 250_000_000;
        let symbol = &b"AAPL  250C"[..];
        let kind = Kind::TRADE;
        let bytes = text.len() - 2;
        let event_time_ns = 1_723_161_600_000_000_000;
        assert_eq!(read(text), Some(Line { event_time_ns, symbol, kind, price, size, bytes }));
        assert_eq!(read(&text[..text.len() - 3]), None, "the end is missing");
    }

    proptest! {
        /// The ordinary path reads the same number, or refuses it.
        #[test]
        fn numbers_equal_those_of_ordinary_path(text in "[0-9]{0,12}(\\.[0-9]{0,11})?[-+x \r]?") {
            let line = format!("{text}\n");
            if let Some((found, rest)) = units(line.as_bytes(), b'\n') {
                prop_assert_eq!((Ok(found), rest.len()), (parse_u64(text.as_bytes()), 0));
            }
            let line = format!("{text},");
            if let Some((found, rest)) = time(line.as_bytes()) {
                prop_assert_eq!((Ok(found), rest.len()), (parse_whole(text.as_bytes()), 0));
            }
        }

        #[test]
        fn eight_digits_equal_parsed_ones(text in "[0-9]{8}|[ -~]{8}") {
            let expected = text.bytes().all(|b| b.is_ascii_digit()).then(|| text.parse().unwrap());
            prop_assert_eq!(eight_digits(text.as_bytes()).map(|(value, _)| value), expected);
        }
    }
}
