//! What the type of a Parquet column means.

use parquet::basic::{ConvertedType, LogicalType, TimeUnit, Type};
use parquet::schema::types::ColumnDescriptor;

use crate::table::column::Meaning;

/// The most decimals that 256 bits can have.
const SCALE_MAX: u32 = 76;

fn nanoseconds(unit: &TimeUnit) -> i64 {
    match unit {
        TimeUnit::MILLIS => 1_000_000,
        TimeUnit::MICROS => 1_000,
        TimeUnit::NANOS => 1,
    }
}

/// The meaning of a column's values; `None` for lists, and for types that no value of a tick has.
pub(super) fn meaning(column: &ColumnDescriptor) -> Option<Meaning> {
    use ConvertedType as Old;
    let physical = column.physical_type();
    let is_whole = matches!(physical, Type::INT32 | Type::INT64);
    let is_bytes = matches!(physical, Type::BYTE_ARRAY | Type::FIXED_LEN_BYTE_ARRAY);
    let timestamp = |unit_ns, is_utc| Meaning::Timestamp { unit_ns, is_utc };
    Some(match (column.logical_type_ref(), column.converted_type()) {
        _ if column.max_rep_level() > 0 => return None,
        (_, Old::DECIMAL) => {
            let scale = u32::try_from(column.type_scale()).ok().filter(|s| *s <= SCALE_MAX)?;
            if is_whole { Meaning::Decimal(scale) } else { Meaning::WideDecimal(scale) }
        }
        (None | Some(LogicalType::String | LogicalType::Enum), old) if is_bytes => {
            (old != Old::INTERVAL).then_some(Meaning::Text)?
        }
        _ if is_bytes => return None,
        _ if physical == Type::BOOLEAN => Meaning::Truth,
        _ if physical == Type::FLOAT => Meaning::Single,
        _ if physical == Type::DOUBLE => Meaning::Double,
        _ if physical == Type::INT96 => timestamp(1, false),
        (Some(LogicalType::Timestamp(time)), _) => {
            timestamp(nanoseconds(&time.unit), time.is_adjusted_to_u_t_c)
        }
        (Some(LogicalType::Time(time)), _) => Meaning::Clock { unit_ns: nanoseconds(&time.unit) },
        (_, Old::TIMESTAMP_MILLIS) => timestamp(1_000_000, true),
        (_, Old::TIMESTAMP_MICROS) => timestamp(1_000, true),
        (_, Old::TIME_MILLIS) => Meaning::Clock { unit_ns: 1_000_000 },
        (_, Old::TIME_MICROS) => Meaning::Clock { unit_ns: 1_000 },
        (_, Old::DATE) => Meaning::Day,
        (_, Old::UINT_8 | Old::UINT_16 | Old::UINT_32 | Old::UINT_64) => Meaning::Unsigned,
        _ => Meaning::Signed,
    })
}
