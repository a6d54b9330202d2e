//! Converts decimal text to whole units of 1e-9 and back, exactly and without floating point.
//!
//! A number is an optional sign, digits, and optionally a point with digits on either side of it.
//! Zeros beyond the ninth decimal change nothing and are accepted. [`parse_any`] also reads an
//! exponent and a decimal comma. A thousands separator, white space, `inf` and `nan` are not part
//! of a number.

use std::fmt;

const DECIMALS: usize = 9;
const UNITS: u64 = 1_000_000_000;
/// 10 to the power of the decimals that are missing.
pub(crate) const SCALE: [u64; DECIMALS + 1] =
    [UNITS, 100_000_000, 10_000_000, 1_000_000, 100_000, 10_000, 1_000, 100, 10, 1];
/// Digits of a number with an exponent that are kept: more than any float has.
const MANTISSA_DIGITS: usize = 36;
/// The powers of ten that fit 128 bits.
const POWERS: [u128; 39] = {
    let mut powers = [1; 39];
    let mut index = 1;
    while index < powers.len() {
        powers[index] = powers[index - 1] * 10;
        index += 1;
    }
    powers
};
/// A number with so many digits always fits 64 bits.
const DIGITS_SAFE: usize = 19;

/// Why text is not a number of units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalFault {
    /// It is empty, or has a character that does not belong there.
    NotANumber,
    /// A decimal beyond the ninth is not zero.
    TooFine,
    /// The number does not fit the type.
    Overflow,
    /// It is below zero and the type is not signed.
    Negative,
}

/// Reads a signed number in units of 1e-9: -9223372036.854775808 to 9223372036.854775807.
///
/// # Errors
/// See [`DecimalFault`].
#[inline]
pub fn parse_i64(text: &[u8]) -> Result<i64, DecimalFault> {
    match text {
        [b'-', rest @ ..] => {
            0i64.checked_sub_unsigned(magnitude(rest)?).ok_or(DecimalFault::Overflow)
        }
        [b'+', rest @ ..] => signed(magnitude(rest)?),
        _ => signed(magnitude(text)?),
    }
}

/// Reads an unsigned number in units of 1e-9: 0 to 18446744073.709551615. A sign may stand before
/// it; a minus only before zero.
///
/// # Errors
/// See [`DecimalFault`].
#[inline]
pub fn parse_u64(text: &[u8]) -> Result<u64, DecimalFault> {
    match text {
        [b'-', rest @ ..] => match magnitude(rest) {
            Ok(0) => Ok(0),
            Err(DecimalFault::NotANumber) => Err(DecimalFault::NotANumber),
            _ => Err(DecimalFault::Negative),
        },
        [b'+', rest @ ..] => magnitude(rest),
        _ => magnitude(text),
    }
}

/// Reads digits only, as a whole number.
///
/// # Errors
/// [`DecimalFault::NotANumber`] or [`DecimalFault::Overflow`].
#[inline]
pub fn parse_whole(text: &[u8]) -> Result<u64, DecimalFault> {
    if text.is_empty() {
        return Err(DecimalFault::NotANumber);
    }
    if text.len() <= DIGITS_SAFE {
        return digits(text).ok_or(DecimalFault::NotANumber);
    }
    long_whole(text)
}

/// Reads a number of any size in units of 1e-9, also with an exponent (`5e-05`). With `comma`, a
/// comma is the decimal mark. With `round`, a number with more than nine decimals is rounded to the
/// nearest unit, halves away from zero.
///
/// # Errors
/// See [`DecimalFault`].
#[cold]
pub fn parse_any(text: &[u8], comma: bool, round: bool) -> Result<i128, DecimalFault> {
    parse_scaled(text, comma, round, 0)
}

/// As [`parse_any`], for the number times ten to the power of `scale`. Only the product is rounded.
///
/// # Errors
/// See [`DecimalFault`].
pub fn parse_scaled(
    text: &[u8],
    comma: bool,
    round: bool,
    scale: i8,
) -> Result<i128, DecimalFault> {
    let (is_negative, text) = match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        _ => (false, text),
    };
    let exponent_at = text.iter().position(|byte| byte.eq_ignore_ascii_case(&b'e'));
    let (mantissa, exponent) = match exponent_at {
        Some(at) => (&text[..at], exponent(&text[at + 1..])?),
        None => (text, 0),
    };
    let mark = if comma { b',' } else { b'.' };
    let mut value = 0u128;
    let mut decimals = 0;
    let mut is_fraction = false;
    let mut has_digits = false;
    for byte in mantissa {
        if *byte == mark && !is_fraction {
            is_fraction = true;
            continue;
        }
        if !byte.is_ascii_digit() {
            return Err(DecimalFault::NotANumber);
        }
        has_digits = true;
        let digit = u128::from(*byte - b'0');
        if value >= POWERS[MANTISSA_DIGITS] {
            // Digits beyond these cannot be kept: they are too fine, or the number is too large.
            if digit != 0 && !round {
                return Err(if is_fraction {
                    DecimalFault::TooFine
                } else {
                    DecimalFault::Overflow
                });
            }
            decimals -= i128::from(!is_fraction);
            continue;
        }
        value = value * 10 + digit;
        decimals += i128::from(is_fraction);
    }
    if !has_digits {
        return Err(DecimalFault::NotANumber);
    }
    let shift = DECIMALS as i128 + i128::from(scale) + exponent - decimals;
    let power = |shift: i128| POWERS.get(usize::try_from(shift.abs()).ok()?).copied();
    let units = match power(shift) {
        _ if value == 0 => 0,
        Some(power) if shift >= 0 => value.checked_mul(power).ok_or(DecimalFault::Overflow)?,
        None if shift >= 0 => return Err(DecimalFault::Overflow),
        Some(power) if round => value / power + u128::from(value % power >= power.div_ceil(2)),
        Some(power) if value.is_multiple_of(power) => value / power,
        None if round => 0,
        _ => return Err(DecimalFault::TooFine),
    };
    let units = i128::try_from(units).map_err(|_| DecimalFault::Overflow)?;
    Ok(if is_negative { -units } else { units })
}

fn exponent(text: &[u8]) -> Result<i128, DecimalFault> {
    let (sign, digits) = match text {
        [b'-', rest @ ..] => (-1, rest),
        [b'+', rest @ ..] => (1, rest),
        _ => (1, text),
    };
    let magnitude = parse_whole(digits).map_err(|_| DecimalFault::NotANumber)?;
    Ok(sign * i128::from(magnitude))
}

/// A number in units of 1e-9, shown as the shortest decimal that reads back as the same number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Units(pub i128);

impl fmt::Display for Units {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let magnitude = self.0.unsigned_abs();
        let whole = magnitude / u128::from(UNITS);
        let mut part = magnitude % u128::from(UNITS);
        let sign = if self.0 < 0 { "-" } else { "" };
        if part == 0 {
            return f.pad(&format!("{sign}{whole}"));
        }
        let mut decimals = DECIMALS;
        while part.is_multiple_of(10) {
            part /= 10;
            decimals -= 1;
        }
        f.pad(&format!("{sign}{whole}.{part:0decimals$}"))
    }
}

#[inline]
fn signed(magnitude: u64) -> Result<i64, DecimalFault> {
    i64::try_from(magnitude).map_err(|_| DecimalFault::Overflow)
}

/// The number without its sign, in units.
#[inline]
fn magnitude(text: &[u8]) -> Result<u64, DecimalFault> {
    let point = text.iter().position(|byte| *byte == b'.');
    let (whole, part) = match point {
        Some(point) => (&text[..point], &text[point + 1..]),
        None => (text, &[][..]),
    };
    let count = whole.len() + part.len();
    if count == 0 || count > DIGITS_SAFE || part.len() > DECIMALS {
        return long_magnitude(whole, part);
    }
    let (high, low) = digits(whole).zip(digits(part)).ok_or(DecimalFault::NotANumber)?;
    // The fraction has at most nine digits, so its unchecked product is below 1e9.
    high.checked_mul(UNITS)
        .and_then(|units| units.checked_add(low * SCALE[part.len()]))
        .ok_or(DecimalFault::Overflow)
}

/// The value of up to [`DIGITS_SAFE`] digits; `None` if one is not a digit. No digits are zero.
#[inline]
fn digits(text: &[u8]) -> Option<u64> {
    let mut value = 0u64;
    let mut wrong = false;
    for byte in text {
        let digit = byte.wrapping_sub(b'0');
        wrong |= digit > 9;
        value = value.wrapping_mul(10).wrapping_add(u64::from(digit));
    }
    (!wrong).then_some(value)
}

/// Reads the rare forms: empty text, leading zeros, zeros beyond the ninth decimal, and too many
/// digits.
#[cold]
fn long_magnitude(whole: &[u8], part: &[u8]) -> Result<u64, DecimalFault> {
    let is_digits = |text: &[u8]| text.iter().all(u8::is_ascii_digit);
    if whole.len() + part.len() == 0 || !is_digits(whole) || !is_digits(part) {
        return Err(DecimalFault::NotANumber);
    }
    let (near, beyond) = part.split_at(part.len().min(DECIMALS));
    if beyond.iter().any(|byte| *byte != b'0') {
        return Err(DecimalFault::TooFine);
    }
    let high = if whole.is_empty() { 0 } else { long_whole(whole)? };
    let low = digits(near).ok_or(DecimalFault::NotANumber)? * SCALE[near.len()];
    high.checked_mul(UNITS).and_then(|units| units.checked_add(low)).ok_or(DecimalFault::Overflow)
}

#[cold]
fn long_whole(text: &[u8]) -> Result<u64, DecimalFault> {
    if !text.iter().all(u8::is_ascii_digit) {
        return Err(DecimalFault::NotANumber);
    }
    text.iter()
        .try_fold(0u64, |value, byte| {
            value.checked_mul(10)?.checked_add(u64::from(byte.wrapping_sub(b'0')))
        })
        .ok_or(DecimalFault::Overflow)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::DecimalFault::{Negative, NotANumber, Overflow, TooFine};
    use super::*;

    #[test]
    fn decimals_become_exact_units() {
        let cases: [(&str, i64); 14] = [
            ("0", 0),
            ("-0", 0),
            ("1", 1_000_000_000),
            ("+1.5", 1_500_000_000),
            ("-1.5", -1_500_000_000),
            ("61737.63000000", 61_737_630_000_000),
            ("0.000000001", 1),
            (".5", 500_000_000),
            ("5.", 5_000_000_000),
            ("0.1000000000000000000000000", 100_000_000),
            ("0000000000000000000000001", 1_000_000_000),
            ("9223372036.854775807", i64::MAX),
            ("-9223372036.854775808", i64::MIN),
            ("-9223372036.8547758080", i64::MIN),
        ];
        for (text, units) in cases {
            assert_eq!(parse_i64(text.as_bytes()), Ok(units), "{text}");
        }
        assert_eq!(parse_u64(b"18446744073.709551615"), Ok(u64::MAX));
        assert_eq!(parse_u64(b"-0.000"), Ok(0));
        assert_eq!(parse_whole(b"18446744073709551615"), Ok(u64::MAX));
        assert_eq!(parse_whole(b"00000000000000000000000007"), Ok(7));
    }

    #[test]
    fn inexact_numbers_are_refused() {
        let cases = [
            ("", NotANumber),
            (".", NotANumber),
            ("-", NotANumber),
            ("+-1", NotANumber),
            ("1-", NotANumber),
            ("1.2.3", NotANumber),
            ("1e9", NotANumber),
            ("1E-9", NotANumber),
            ("1_000", NotANumber),
            (" 1", NotANumber),
            ("1 ", NotANumber),
            ("nan", NotANumber),
            ("inf", NotANumber),
            ("0x10", NotANumber),
            ("1.00000000000x", NotANumber),
            ("99999999999999999999999x", NotANumber),
            ("\u{661}", NotANumber),
            ("0.0000000001", TooFine),
            ("1.1234567891", TooFine),
            ("9223372036.854775808", Overflow),
            ("-9223372036.854775809", Overflow),
            ("18446744073.709551616", Overflow),
            ("99999999999999999999999999", Overflow),
        ];
        for (text, fault) in cases {
            assert_eq!(parse_i64(text.as_bytes()), Err(fault), "{text}");
        }
        assert_eq!(parse_u64(b"18446744073.709551616"), Err(Overflow));
        assert_eq!(parse_u64(b"-0.5"), Err(Negative));
        assert_eq!(parse_u64(b"-99999999999999999999"), Err(Negative));
        assert_eq!(parse_u64(b"-x"), Err(NotANumber));
        assert_eq!(parse_whole(b"18446744073709551616"), Err(Overflow));
        assert_eq!(parse_whole(b"1.0"), Err(NotANumber));
        assert_eq!(parse_whole(b"-1"), Err(NotANumber));
        assert_eq!(parse_whole(b""), Err(NotANumber));
    }

    #[test]
    fn units_are_shown_without_trailing_zeros() {
        assert_eq!(Units(61_737_630_000_000).to_string(), "61737.63");
        assert_eq!(Units(-1).to_string(), "-0.000000001");
        assert_eq!(Units(0).to_string(), "0");
        assert_eq!(format!("{:>8}", Units(1_500_000_000)), "     1.5");
    }

    proptest! {
        #[test]
        fn every_price_reads_back_as_itself(units: i64) {
            prop_assert_eq!(parse_i64(Units(units.into()).to_string().as_bytes()), Ok(units));
        }

        #[test]
        fn every_size_reads_back_as_itself(units: u64) {
            prop_assert_eq!(parse_u64(Units(units.into()).to_string().as_bytes()), Ok(units));
        }

        #[test]
        fn zeros_around_a_number_change_nothing(
            units: i64,
            left in 0usize..30,
            right in 0usize..30,
        ) {
            let plain = Units(i128::from(units).abs()).to_string();
            let point = if plain.contains('.') { "" } else { "." };
            let sign = if units < 0 { "-" } else { "" };
            let text = format!("{sign}{}{plain}{point}{}", "0".repeat(left), "0".repeat(right));
            prop_assert_eq!(parse_i64(text.as_bytes()), Ok(units));
        }

        #[test]
        fn every_whole_number_reads_back_as_itself(number: u64) {
            prop_assert_eq!(parse_whole(number.to_string().as_bytes()), Ok(number));
        }
    }
}
