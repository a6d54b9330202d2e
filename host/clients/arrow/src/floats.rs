//! Decimals as floats, for data frames that have no fast decimals.

use arrow_array::{Decimal128Array, Float64Array};

/// Whole numbers up to this are exact as floats.
const EXACT_MAX: u128 = 1 << f64::MANTISSA_DIGITS;
/// Powers of ten up to this one are exact as floats.
const SCALE_MAX: u32 = 22;

/// The float that is nearest to each decimal, so a price that came from a float is that float
/// again. Arrow's own cast may be one bit off.
pub fn floats(decimals: &Decimal128Array) -> Float64Array {
    decimals.unary(nearest(decimals.scale()))
}

/// What gives the nearest float for the units of a decimal with this scale.
pub(crate) fn nearest(scale: i8) -> impl Fn(i128) -> f64 {
    let scale = i32::from(scale);
    let exact = u32::try_from(scale).ok().filter(|scale| *scale <= SCALE_MAX);
    let power = exact.map(|scale| 10i128.pow(scale));
    let divisor = power.unwrap_or(1) as f64;
    move |units| match power {
        // Each branch rounds only once, so the result is the nearest float.
        Some(_) if units.unsigned_abs() <= EXACT_MAX => units as i64 as f64 / divisor,
        Some(power) if units % power == 0 => (units / power) as f64,
        _ => format!("{units}e{}", -scale).parse().expect("digits with an exponent"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn float_equals_text(bits: i64, shift in 0..64, zeros in 0..19u32, scale in 0..30i8) {
            let units = i128::from(bits >> shift) * 10i128.pow(zeros);
            let decimals = Decimal128Array::from(vec![units]);
            let decimals = decimals.with_precision_and_scale(38, scale).unwrap();
            prop_assert_eq!(Ok(floats(&decimals).value(0)), decimals.value_as_string(0).parse());
        }
    }
}
