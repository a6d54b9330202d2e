//! The values of fields, and their words.

use core::fmt;
use zepto_core::fields::{FieldType, Fields};

/// The powers of ten that fit 64 bits with a sign. Each is exact as a float, too.
const POWERS: [i64; 19] = {
    let mut powers = [1; 19];
    let mut index = 1;
    while index < powers.len() {
        powers[index] = powers[index - 1] * 10;
        index += 1;
    }
    powers
};
/// Up to here, floats have every whole number.
const WHOLE_MAX: f64 = (1u64 << f64::MANTISSA_DIGITS) as f64;
/// Below this, no two whole numbers divided by one power of ten give the same float.
const DISTINCT_BELOW: f64 = 1e15;
/// A float outside these magnitudes is written with an exponent.
const PLAIN_FLOATS: core::ops::Range<f64> = 1e-7..1e16;

/// The value of a field. As text, it is the shortest number that reads back the same, or nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Value {
    /// None.
    #[default]
    Empty,
    /// An exact number: 1.25 has 125 units and 2 decimals.
    Decimal {
        /// The number without its point.
        units: i64,
        /// How many of its digits are behind the point.
        decimals: u8,
    },
    /// A float. In a field of decimals it stands for its shortest text, and NaN for no value.
    Float(f64),
}

/// Why a field cannot hold a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    /// A decimal beyond those of the field is not zero.
    #[error("has more decimals than the field")]
    TooFine,
    /// The number does not fit 64 bits with the decimals of the field.
    #[error("is too large for the field")]
    TooLarge,
}

/// Why some values are no row of a table.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum RowError {
    /// There are more values than fields.
    #[error("the row has {values} values, but its table has only the fields {fields}")]
    TooManyValues {
        /// The number of values.
        values: usize,
        /// The fields of the table.
        fields: Fields,
    },
    /// A value does not fit.
    #[error("the value {value} {why} {field}")]
    Misfit {
        /// The field, with its decimals.
        field: String,
        /// The value.
        value: Value,
        /// What is wrong with it.
        why: Misfit,
    },
}

impl Value {
    /// The value of a word in a field of this type.
    #[inline]
    pub fn of_word(word: u64, holds: FieldType) -> Self {
        match holds {
            FieldType::Decimal(decimals) => Self::Decimal { units: word.cast_signed(), decimals },
            FieldType::Float => Self::Float(f64::from_bits(word)),
        }
    }

    /// Its word in a field of this type; `None` if it leaves the field empty. A field of floats
    /// gets the nearest one.
    ///
    /// # Errors
    /// A field of decimals cannot hold it exactly.
    #[inline(always)]
    pub fn word(self, holds: FieldType) -> Result<Option<u64>, Misfit> {
        let units = match (self, holds) {
            (Self::Empty, _) => return Ok(None),
            (Self::Float(float), FieldType::Float) => return Ok(Some(float.to_bits())),
            (Self::Decimal { units, decimals }, FieldType::Float) => {
                return Ok(Some((units as f64 / 10f64.powi(decimals.into())).to_bits()));
            }
            (Self::Float(float), _) if float.is_nan() => return Ok(None),
            (Self::Float(float), FieldType::Decimal(wanted)) => units_of_float(float, wanted)?,
            (Self::Decimal { units, decimals }, FieldType::Decimal(wanted)) => {
                rescaled(units, decimals, wanted)?
            }
        };
        Ok(Some(units.cast_unsigned()))
    }
}

/// Writes the word of each value to `words`, which has room for all fields, and returns those.
///
/// # Errors
/// There are more values than fields, or one does not fit.
#[inline]
pub fn words_of<'a>(
    fields: &Fields,
    values: &[Value],
    words: &'a mut [Option<u64>],
) -> Result<&'a [Option<u64>], RowError> {
    if values.len() > fields.len() {
        return Err(RowError::TooManyValues { values: values.len(), fields: fields.clone() });
    }
    let words = &mut words[..values.len()];
    for ((word, &value), field) in words.iter_mut().zip(values).zip(fields.iter()) {
        let misfit = |why| RowError::Misfit { field: field.to_string(), value, why };
        *word = value.word(field.holds).map_err(misfit)?;
    }
    Ok(words)
}

#[inline(always)]
fn rescaled(units: i64, decimals: u8, wanted: u8) -> Result<i64, Misfit> {
    match POWERS.get(usize::from(wanted.abs_diff(decimals))) {
        _ if units == 0 => Ok(0),
        Some(power) if wanted >= decimals => units.checked_mul(*power).ok_or(Misfit::TooLarge),
        None if wanted >= decimals => Err(Misfit::TooLarge),
        Some(power) if units % power == 0 => Ok(units / power),
        _ => Err(Misfit::TooFine),
    }
}

/// The units of the decimal with so many decimals that gives this float, if there is one below
/// `limit`. The division rounds as reading a text does.
#[inline(always)]
fn exact_units(float: f64, decimals: u8, limit: f64) -> Option<i64> {
    let power = *POWERS.get(usize::from(decimals))? as f64;
    let product = float * power;
    let units = (product + 0.5f64.copysign(product)) as i64;
    let units = if product.abs() < WHOLE_MAX / 2.0 { units } else { product as i64 };
    (product.abs() < limit && units as f64 / power == float).then_some(units)
}

#[inline(always)]
fn units_of_float(float: f64, wanted: u8) -> Result<i64, Misfit> {
    exact_units(float, wanted, DISTINCT_BELOW).map_or_else(|| shortest_units(float, wanted), Ok)
}

/// The units of the float's decimal with the fewest decimals.
#[inline(never)]
fn shortest_units(float: f64, wanted: u8) -> Result<i64, Misfit> {
    if float.abs() >= WHOLE_MAX {
        return rescaled(roundest_whole(float).ok_or(Misfit::TooLarge)?, 0, wanted);
    }
    let exact = |decimals| Some((exact_units(float, decimals, WHOLE_MAX)?, decimals));
    let (units, decimals) = (0..=wanted).find_map(exact).ok_or(Misfit::TooFine)?;
    rescaled(units, decimals, wanted)
}

/// Among the whole numbers that give a large float, the one with the most zeros at its end.
fn roundest_whole(float: f64) -> Option<i64> {
    let exact = i128::from(float.abs() as u64);
    let rounded =
        |power: &i64| (exact + i128::from(power / 2)) / i128::from(*power) * i128::from(*power);
    let roundest = POWERS.iter().rev().map(rounded).find(|whole| *whole as f64 == float.abs())?;
    i64::try_from(if float < 0.0 { -roundest } else { roundest }).ok()
}

impl From<i64> for Value {
    fn from(units: i64) -> Self {
        Self::Decimal { units, decimals: 0 }
    }
}

impl From<f64> for Value {
    fn from(float: f64) -> Self {
        Self::Float(float)
    }
}

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Empty, Into::into)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Empty => Ok(()),
            Self::Float(float) if float == 0.0 || PLAIN_FLOATS.contains(&float.abs()) => {
                write!(f, "{float}")
            }
            Self::Float(float) => write!(f, "{float:e}"),
            Self::Decimal { mut units, mut decimals } => {
                while decimals > 0 && units % 10 == 0 {
                    units /= 10;
                    decimals -= 1;
                }
                let sign = if units < 0 { "-" } else { "" };
                let size = units.unsigned_abs();
                let (whole, part) = match 10u64.checked_pow(decimals.into()) {
                    Some(1) => return write!(f, "{units}"),
                    Some(power) => (size / power, size % power),
                    None => (0, size),
                };
                write!(f, "{sign}{whole}.{part:00$}", usize::from(decimals))
            }
        }
    }
}
