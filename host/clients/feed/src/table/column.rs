//! Batches of typed columns, as in Parquet files and data frames, and access to their rows.
//!
//! Common values are converted to numbers a column at a time. A value is formatted as text only on
//! demand, and exactly as in a CSV file, so that typed and CSV input follow the same parsing rules.

use std::cell::OnceCell;
use std::fmt::{Display, Write as _};

use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use num_bigint::BigInt;
use zepto_rows::Value;

use super::Record;
use crate::decimal;
use crate::error::Place;

/// Sentinel for a value that the fast conversion cannot handle. Its text is parsed instead.
pub(crate) const UNKNOWN: i64 = i64::MIN;
/// Stands for a decimal beyond 128 bits, whose bytes are in [`Column::texts`].
pub(crate) const WIDER: i128 = i128::MIN;
/// A longer decimal is far beyond any price, and its digits would take long to find.
const DECIMAL_BITS_MAX: u64 = 512;
const UNITS: f64 = 1e9;
/// Adding this to a float below 2^51 in magnitude rounds it to an integer, which ends up in the low
/// bits of the sum's mantissa.
const SHIFT: f64 = (3u64 << 51) as f64;
const DECIMALS: u32 = 9;
const DAY_S: i64 = 86_400;

/// What the values of a column mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// The column is not read.
    #[default]
    Absent,
    /// Text; see [`Column::texts`].
    Text,
    /// Whole numbers with a sign.
    Signed,
    /// Unsigned integers, bit-cast to `i64`.
    Unsigned,
    /// True is 1.
    Truth,
    /// Whole numbers with so many implied decimals.
    Decimal(u32),
    /// Like `Decimal`, but stored as 128-bit integers in [`Column::wide`].
    WideDecimal(u32),
    /// Floating point; see [`Column::floats`].
    Double,
    /// Like `Double`, but widened from 32-bit floats.
    Single,
    /// Time since 1970 in a unit of so many nanoseconds, in UTC or on a local clock.
    Timestamp { unit_ns: i64, is_utc: bool },
    /// Days since 1970.
    Day,
    /// Time since midnight in a unit of so many nanoseconds.
    Clock { unit_ns: i64 },
}

/// Texts, one behind the other. The first is empty.
#[derive(Clone, Debug)]
pub(crate) struct Texts {
    bytes: Vec<u8>,
    /// Where each begins, and where the last one ends.
    bounds: Vec<usize>,
    /// Rises whenever texts are added or removed.
    revision: u64,
}

impl Default for Texts {
    fn default() -> Self {
        Self { bytes: Vec::new(), bounds: vec![0, 0], revision: 0 }
    }
}

impl Texts {
    /// Appends a text, and returns its index.
    pub(crate) fn push(&mut self, text: &[u8]) -> i32 {
        self.bytes.extend_from_slice(text);
        self.bounds.push(self.bytes.len());
        self.revision += 1;
        (self.bounds.len() - 2) as i32
    }

    /// Keeps the empty text at index zero and the `count` texts after it.
    pub(crate) fn truncate(&mut self, count: usize) {
        self.revision += u64::from(self.len() > count + 1);
        self.bounds.truncate(count + 2);
        self.bytes.truncate(self.bounds[self.bounds.len() - 1]);
    }

    pub(crate) fn len(&self) -> usize {
        self.bounds.len() - 1
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    #[inline]
    pub(crate) fn get(&self, index: usize) -> &[u8] {
        &self.bytes[self.bounds[index]..self.bounds[index + 1]]
    }
}

/// A batch of values of one column. `meaning` determines which vector stores them. That vector has
/// an entry for each row, with zero for a missing value.
#[derive(Debug, Default)]
pub(crate) struct Column {
    pub(crate) meaning: Meaning,
    pub(crate) numbers: Vec<i64>,
    /// Wide decimals, or 96-bit timestamps. Timestamps that fit 64 bits are also in `numbers`.
    pub(crate) wide: Vec<i128>,
    pub(crate) floats: Vec<f64>,
    /// Texts, and the index of each row's text.
    pub(crate) texts: Texts,
    pub(crate) indexes: Vec<i32>,
    /// Empty if no value is missing.
    pub(crate) is_null: Vec<bool>,
    /// Prices and sizes in units of 1e-9.
    units: Vec<i64>,
    /// For a column that is not text: each value formatted as text, computed on first use.
    shown: OnceCell<Texts>,
}

impl Column {
    /// Prepares new values for records. `is_amount` says that they are prices or sizes.
    pub(super) fn prepare(&mut self, is_amount: bool) {
        self.shown.take();
        self.units.clear();
        if !is_amount {
            return;
        }
        let Self { numbers, wide, floats, units, .. } = self;
        match self.meaning {
            Meaning::Signed => units.extend(numbers.iter().map(|n| scaled(*n, 0))),
            Meaning::Unsigned => {
                units.extend(numbers.iter().map(|n| if *n < 0 { UNKNOWN } else { scaled(*n, 0) }));
            }
            Meaning::Decimal(DECIMALS) => units.extend_from_slice(numbers),
            Meaning::Decimal(scale) => units.extend(numbers.iter().map(|n| scaled(*n, scale))),
            Meaning::WideDecimal(scale) => {
                units.extend(wide.iter().map(|n| scaled_wide(*n, scale)))
            }
            Meaning::Double => {
                units.extend(floats.iter().map(|x| units_of_double(*x)));
                let unknown = units.iter_mut().zip(floats).filter(|(units, _)| **units == UNKNOWN);
                for (units, x) in unknown.filter(|(_, x)| x.abs() < 1e10 && nearest(**x) == **x) {
                    *units = scaled(*x as i64, 0);
                }
            }
            Meaning::Single => units.extend(floats.iter().map(|x| units_of_single(*x))),
            _ => {}
        }
        for (units, is_null) in units.iter_mut().zip(&self.is_null) {
            *units = if *is_null { UNKNOWN } else { *units };
        }
    }

    pub(super) fn len(&self) -> usize {
        self.numbers.len().max(self.wide.len()).max(self.floats.len()).max(self.indexes.len())
    }

    /// Prices or sizes in units of 1e-9, or [`UNKNOWN`]. Empty if the column has texts.
    pub(super) fn units(&self) -> &[i64] {
        &self.units
    }

    /// A user word. A missing one is zero.
    #[inline]
    pub(super) fn word(&self, row: usize) -> Option<u64> {
        (self.meaning == Meaning::Unsigned).then(|| self.numbers[row].cast_unsigned())
    }

    #[inline]
    pub(super) fn is_null(&self, row: usize) -> bool {
        self.is_null.get(row) == Some(&true)
    }

    #[inline(never)]
    fn shown(&self, row: usize) -> &[u8] {
        if self.meaning == Meaning::Absent {
            return b"";
        }
        let shown = self.shown.get_or_init(|| {
            let mut texts = Texts::default();
            let mut text = String::new();
            for row in 0..self.len() {
                text.clear();
                if !self.is_null(row) {
                    self.show(row, &mut text).expect("memory takes any text");
                }
                texts.push(text.as_bytes());
            }
            texts
        });
        shown.get(row + 1)
    }

    fn show(&self, row: usize, text: &mut String) -> std::fmt::Result {
        let number = self.numbers.get(row).copied().unwrap_or_default();
        let float = self.floats.get(row).copied().unwrap_or_default();
        let wide = self.wide.get(row).copied().unwrap_or(number.into());
        let since_1970 = |unit_ns: i64| {
            let time_ns = wide * i128::from(unit_ns);
            let time = SignedDuration::try_from_nanos_i128(time_ns).map(Timestamp::from_duration);
            time.and_then(Result::ok).map(|time| Offset::UTC.to_datetime(time))
        };
        match self.meaning {
            Meaning::Unsigned => write!(text, "{}", number.cast_unsigned()),
            Meaning::Truth => write!(text, "{}", number != 0),
            Meaning::WideDecimal(scale) if wide == WIDER && !self.indexes.is_empty() => {
                let wider =
                    BigInt::from_signed_bytes_be(self.texts.get(self.indexes[row] as usize));
                match wider.bits() {
                    ..=DECIMAL_BITS_MAX => show_decimal(wider, scale, text),
                    bits => write!(text, "out of range ({bits} bits)"),
                }
            }
            Meaning::Decimal(scale) | Meaning::WideDecimal(scale) => {
                show_decimal(wide, scale, text)
            }
            // Data frames have NaN for a missing number.
            Meaning::Double | Meaning::Single if float.is_nan() => Ok(()),
            // Exponent notation signals to the parser that the last digits are not exact.
            Meaning::Double if float.abs() >= 2f64.powi(53) => write!(text, "{float:e}"),
            Meaning::Double => write!(text, "{float}"),
            Meaning::Single if float.abs() >= 2f64.powi(24) => write!(text, "{:e}", float as f32),
            Meaning::Single => write!(text, "{}", float as f32),
            Meaning::Timestamp { unit_ns, is_utc } if let Some(time) = since_1970(unit_ns) => {
                write!(text, "{time}{}", if is_utc { "Z" } else { "" })
            }
            Meaning::Day if let Some(time) = since_1970(DAY_S * 1_000_000_000) => {
                write!(text, "{}", time.date())
            }
            Meaning::Clock { unit_ns }
                if let Some(time) = since_1970(unit_ns)
                    && (0..DAY_S * (1_000_000_000 / unit_ns)).contains(&number) =>
            {
                write!(text, "{}", time.time())
            }
            Meaning::Timestamp { .. } | Meaning::Day | Meaning::Clock { .. } => {
                write!(text, "out of range ({wide})")
            }
            Meaning::Signed | Meaning::Absent | Meaning::Text => write!(text, "{number}"),
        }
    }
}

fn show_decimal<T: Display + Default + Ord>(
    number: T,
    scale: u32,
    text: &mut String,
) -> std::fmt::Result {
    let sign = usize::from(number < T::default());
    let scale = scale as usize;
    write!(text, "{number:00$}", sign + 1 + scale)?;
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    Ok(())
}

/// A number with so many implied decimals in units of 1e-9.
#[inline]
fn scaled(number: i64, scale: u32) -> i64 {
    match decimal::SCALE.get(scale as usize) {
        Some(factor) => number.checked_mul(factor.cast_signed()).unwrap_or(UNKNOWN),
        None => scaled_wide(number.into(), scale),
    }
}

#[inline]
fn scaled_wide(number: i128, scale: u32) -> i64 {
    let units = match scale.saturating_sub(DECIMALS) {
        0 => return number.try_into().map_or(UNKNOWN, |number| scaled(number, scale)),
        more => 10i128.checked_pow(more).filter(|by| number % by == 0).map(|by| number / by),
    };
    units.and_then(|units| units.try_into().ok()).unwrap_or(UNKNOWN)
}

/// The nearest whole number, for a magnitude below 2^51.
#[inline]
fn nearest(value: f64) -> f64 {
    (value + SHIFT) - SHIFT
}

/// Converts a float to units of 1e-9, or to [`UNKNOWN`]. A float means the shortest decimal that
/// round-trips. Below two million, adjacent floats are less than 1e-9 apart, so at most one number
/// of units round-trips.
#[inline]
fn units_of_double(value: f64) -> i64 {
    // Without branches, so that several values are converted at once.
    let sum = value * UNITS + SHIFT;
    let is_exact = (value.abs() < 2e6) & ((sum - SHIFT) / UNITS == value);
    if is_exact { sum.to_bits().wrapping_sub(SHIFT.to_bits()).cast_signed() } else { UNKNOWN }
}

fn units_of_single(value: f64) -> i64 {
    let mut power = 1.0;
    for scale in (0..=DECIMALS).take_while(|_| value.abs() < 1e6) {
        let product = value * power;
        let number = nearest(value * power);
        if (number / power) as f32 == value as f32 {
            // On a tie between two decimals, fall back to parsing the formatted value.
            return if (product - number).abs() < 0.5 {
                scaled(number as i64, scale)
            } else {
                UNKNOWN
            };
        }
        power *= 10.0;
    }
    UNKNOWN
}

/// One row of some columns.
pub(crate) struct Cells<'a> {
    pub(crate) columns: &'a [Column],
    pub(crate) row: usize,
    /// Rows of the file before those of the columns.
    pub(crate) before: u64,
}

impl Record for Cells<'_> {
    fn place(&self) -> Place {
        Place::Row(self.before + self.row as u64 + 1)
    }

    #[inline(always)]
    fn text(&self, column: usize) -> &[u8] {
        match &self.columns[column] {
            Column { meaning: Meaning::Text, texts, indexes, .. } => {
                texts.get(indexes[self.row] as usize)
            }
            other => other.shown(self.row),
        }
    }

    #[inline(always)]
    fn is_empty(&self, column: usize) -> bool {
        let values = &self.columns[column];
        match values.meaning {
            Meaning::Text | Meaning::Absent => self.text(column).is_empty(),
            Meaning::Double | Meaning::Single if values.floats[self.row].is_nan() => true,
            _ => values.is_null(self.row),
        }
    }

    #[inline(always)]
    fn whole(&self, column: usize) -> Option<u64> {
        let values = &self.columns[column];
        match values.meaning {
            _ if values.is_null(self.row) => None,
            Meaning::Signed => values.numbers[self.row].try_into().ok(),
            Meaning::Unsigned => Some(values.numbers[self.row].cast_unsigned()),
            _ => decimal::parse_whole(self.text(column)).ok(),
        }
    }

    #[inline(always)]
    fn units(&self, column: usize) -> Option<i64> {
        self.columns[column].units.get(self.row).copied().filter(|units| *units != UNKNOWN)
    }

    #[inline(always)]
    fn value(&self, column: usize) -> Option<Value> {
        let values = &self.columns[column];
        let decimal =
            |units, scale: u32| Some(Value::Decimal { units, decimals: scale.try_into().ok()? });
        match values.meaning {
            _ if values.is_null(self.row) => Some(Value::Empty),
            Meaning::Double => Some(Value::Float(values.floats[self.row])),
            Meaning::Signed | Meaning::Truth => Some(values.numbers[self.row].into()),
            Meaning::Unsigned => {
                Some(values.numbers[self.row]).filter(|it| *it >= 0).map(Into::into)
            }
            Meaning::Decimal(scale) => decimal(values.numbers[self.row], scale),
            Meaning::WideDecimal(scale) => decimal(values.wide[self.row].try_into().ok()?, scale),
            _ => None,
        }
    }

    #[inline(always)]
    fn timestamp(&self, column: usize) -> Option<(i64, bool)> {
        let values = &self.columns[column];
        let Meaning::Timestamp { unit_ns, is_utc } = values.meaning else { return None };
        let time_ns = values.numbers[self.row].checked_mul(unit_ns)?;
        let fits = time_ns != UNKNOWN || values.wide.is_empty();
        (fits && !values.is_null(self.row)).then_some((time_ns, is_utc))
    }

    fn has_point(&self, column: usize) -> bool {
        matches!(self.columns[column].meaning, Meaning::Double | Meaning::Single)
            || self.text(column).contains(&b'.')
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::decimal::parse_any;

    /// Checks that the units of the only row are those of its text. Returns whether it has any.
    fn has_units(mut column: Column) -> bool {
        column.prepare(true);
        let cells = Cells { columns: &[column], row: 0, before: 0 };
        let Some(units) = cells.units(0) else { return false };
        let text = cells.text(0);
        assert_eq!(parse_any(text, false, false), Ok(units.into()), "{}", text.escape_ascii());
        true
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(5000))]

        #[test]
        fn typed_numbers_equal_their_text(bits: i64, shift in 0..64u32, scale in 0..14u32) {
            let number = bits >> shift;
            let float: f64 = format!("{number}e-{scale}").parse().unwrap();
            let of = |meaning| Column { meaning, ..Column::default() };
            let is_usual = float.abs() < 1e6 && scale <= DECIMALS;
            for (float, must) in [(float, is_usual), (f64::from_bits(bits as u64), false)] {
                let found = has_units(Column { floats: vec![float], ..of(Meaning::Double) });
                prop_assert!(found || !must);
                has_units(Column { floats: vec![(float as f32).into()], ..of(Meaning::Single) });
            }
            for meaning in [Meaning::Signed, Meaning::Unsigned, Meaning::Decimal(scale)] {
                has_units(Column { numbers: vec![number], ..of(meaning) });
            }
            let wide = Column { wide: vec![number.into()], ..of(Meaning::WideDecimal(scale)) };
            prop_assert!(has_units(wide) || !is_usual);
        }
    }
}
