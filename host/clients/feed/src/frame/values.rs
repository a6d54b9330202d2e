//! What the type of an Arrow array means, and its values as a column.

use arrow_array::Array;
use arrow_array::cast::AsArray as _;
use arrow_buffer::ArrowNativeType;
use arrow_schema::{DataType, TimeUnit};

use super::texts::{self, Dictionary};
use crate::table::column::{Column, Meaning};

fn nanoseconds(unit: &TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => 1_000_000_000,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1_000,
        TimeUnit::Nanosecond => 1,
    }
}

/// The meaning of values; `None` for types that no value of a tick has.
pub(super) fn meaning(of: &DataType) -> Option<Meaning> {
    Some(match of {
        _ if texts::is_text(of) => Meaning::Text,
        _ if of.is_signed_integer() => Meaning::Signed,
        _ if of.is_unsigned_integer() => Meaning::Unsigned,
        DataType::Boolean => Meaning::Truth,
        DataType::Float32 => Meaning::Single,
        DataType::Float64 => Meaning::Double,
        DataType::Decimal32(_, scale) | DataType::Decimal64(_, scale) => {
            Meaning::Decimal((*scale).try_into().ok()?)
        }
        DataType::Decimal128(_, scale) => Meaning::WideDecimal((*scale).try_into().ok()?),
        DataType::Timestamp(unit, zone) => {
            Meaning::Timestamp { unit_ns: nanoseconds(unit), is_utc: zone.is_some() }
        }
        DataType::Date32 => Meaning::Day,
        DataType::Time32(unit) | DataType::Time64(unit) | DataType::Duration(unit) => {
            Meaning::Clock { unit_ns: nanoseconds(unit) }
        }
        _ => return None,
    })
}

/// Replaces the values of a column with those of an array that has its [`meaning`].
pub(super) fn convert(array: &dyn Array, dictionary: &mut Dictionary, column: &mut Column) {
    let Column { meaning, numbers, wide, floats, texts, indexes, is_null, .. } = column;
    is_null.clear();
    if let Some(nulls) = array.logical_nulls().filter(|nulls| nulls.null_count() > 0) {
        is_null.extend(nulls.iter().map(|is_valid| !is_valid));
    }
    match (*meaning, array.data_type().primitive_width()) {
        (Meaning::Text, _) => dictionary.encode(array, texts, indexes),
        (Meaning::Truth, _) => {
            *numbers = array.as_boolean().values().iter().map(i64::from).collect();
        }
        (Meaning::Single, _) => widen::<f32, _>(array, floats),
        (Meaning::Double, _) => widen::<f64, _>(array, floats),
        (Meaning::WideDecimal(_), _) => widen::<i128, _>(array, wide),
        (Meaning::Unsigned, Some(1)) => widen::<u8, _>(array, numbers),
        (Meaning::Unsigned, Some(2)) => widen::<u16, _>(array, numbers),
        (Meaning::Unsigned, Some(4)) => widen::<u32, _>(array, numbers),
        (_, Some(1)) => widen::<i8, _>(array, numbers),
        (_, Some(2)) => widen::<i16, _>(array, numbers),
        (_, Some(4)) => widen::<i32, _>(array, numbers),
        _ => widen::<i64, _>(array, numbers),
    }
    // Arrow allows any bits where a value is missing.
    clear_missing(numbers, is_null);
    clear_missing(wide, is_null);
    clear_missing(floats, is_null);
    clear_missing(indexes, is_null);
}

fn widen<F: ArrowNativeType + Into<T>, T>(array: &dyn Array, to: &mut Vec<T>) {
    to.clear();
    to.extend(array.to_data().buffer::<F>(0)[..array.len()].iter().map(|value| (*value).into()));
}

fn clear_missing<T: Default>(values: &mut [T], is_null: &[bool]) {
    for (value, _) in values.iter_mut().zip(is_null).filter(|(_, is_null)| **is_null) {
        *value = T::default();
    }
}
