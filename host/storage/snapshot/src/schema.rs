//! The columns of the Parquet files, for the writer and the reader.
//!
//! Prices and sizes are decimals with nine digits behind the point. Up to 18 digits, they are
//! 64-bit integers, which every program reads fastest. A snapshot with longer numbers has decimals
//! of nine bytes instead, in all of its files.
//!
//! Unsigned numbers and times keep their bits in Parquet's signed types. So a time after 2262 comes
//! back exactly, but other programs read it as an early one, which `verify` reports.

use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::reader::FileReader;
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::{ColumnPath, Type};
use std::sync::Arc;

/// Rows of a row group: what DuckDB reads at a time.
pub const GROUP_ROWS: usize = 122_880;
/// Bytes of a long decimal.
pub(crate) const LONG_BYTES: usize = 9;
/// Bytes of a sum.
pub(crate) const SUM_BYTES: usize = 16;

/// Tells pandas to keep the user words as integers. It reads a column with missing values as
/// floating point otherwise, which changes ids.
const PANDAS: &str = r#"{"index_columns":[],"column_indexes":[],"columns":[
{"name":"user_0","field_name":"user_0","pandas_type":"uint64",
"numpy_type":"UInt64","metadata":null},
{"name":"user_1","field_name":"user_1","pandas_type":"uint64",
"numpy_type":"UInt64","metadata":null}
]}"#;

/// What a file of ticks tells other programs.
pub(crate) fn hint() -> KeyValue {
    KeyValue::new("pandas".to_owned(), PANDAS.to_owned())
}

/// How the files of a snapshot hold prices and sizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Numbers {
    /// Whether any has more than 18 digits.
    pub is_long: bool,
    /// Whether a missing price is null, as since format 2. Otherwise it is 0.
    pub has_nulls: bool,
}

/// The columns of ticks, in order.
pub(crate) fn ticks(Numbers { is_long, has_nulls }: Numbers) -> Result<Arc<Type>, ParquetError> {
    columns(is_long, [if has_nulls { "optional" } else { "required" }, "optional"], "")
}

/// The columns of an export: those of a snapshot, the sequence, and `more`, in the words of a
/// schema. A user word is never null.
pub fn exported(is_long: bool, more: &str) -> Result<Arc<Type>, ParquetError> {
    let more = format!("required int64 sequence (INTEGER(64,false)); {more}");
    columns(is_long, ["optional", "required"], &more)
}

fn columns(
    is_long: bool,
    [prices, words]: [&str; 2],
    more: &str,
) -> Result<Arc<Type>, ParquetError> {
    let (price, size) = if is_long {
        (
            "fixed_len_byte_array(9) price (DECIMAL(19,9))",
            "fixed_len_byte_array(9) size (DECIMAL(20,9))",
        )
    } else {
        ("int64 price (DECIMAL(18,9))", "int64 size (DECIMAL(18,9))")
    };
    let message = format!(
        "message ticks {{
            required binary symbol (STRING);
            required int32 table_id (INTEGER(16,false));
            required int64 time (TIMESTAMP(NANOS,true));
            required int32 kind (INTEGER(8,false));
            {prices} {price};
            required {size};
            required int32 flags (INTEGER(8,false));
            optional int64 received (TIMESTAMP(NANOS,true));
            {words} int64 user_0 (INTEGER(64,false));
            {words} int64 user_1 (INTEGER(64,false));
            {more}
        }}"
    );
    parse_message_type(&message).map(Arc::new)
}

/// The columns of the totals.
pub(crate) fn totals() -> Result<Arc<Type>, ParquetError> {
    let message = "message symbols {
        required binary symbol (STRING);
        required int32 table_id (INTEGER(16,false));
        required int32 partition (INTEGER(32,false));
        required int64 ticks (INTEGER(64,false));
        required int64 trades (INTEGER(64,false));
        required fixed_len_byte_array(16) volume (DECIMAL(38,9));
        optional fixed_len_byte_array(16) notional (DECIMAL(38,18));
        required int64 first_time (TIMESTAMP(NANOS,true));
        required int64 last_time (TIMESTAMP(NANOS,true));
    }";
    parse_message_type(message).map(Arc::new)
}

/// How the columns are stored.
pub fn properties() -> Result<Arc<WriterProperties>, ParquetError> {
    let mut properties = WriterProperties::builder()
        .set_created_by("zepto".to_owned())
        .set_compression(Compression::ZSTD(ZstdLevel::try_new(1)?))
        .set_statistics_enabled(EnabledStatistics::Chunk)
        .set_offset_index_disabled(true);
    // A dictionary takes longer to write, and saves next to nothing where values grow in small
    // steps or hardly change.
    for name in ["table_id", "time", "kind", "flags", "received", "user_0", "user_1", "sequence"] {
        let column = ColumnPath::from(name);
        properties = properties
            .set_column_dictionary_enabled(column.clone(), false)
            .set_column_encoding(column, Encoding::DELTA_BINARY_PACKED);
    }
    // With a dictionary, prices and sizes of order books take an eighth less room, and writing
    // takes a fifth more instructions.
    for name in ["price", "size"] {
        properties = properties.set_column_dictionary_enabled(ColumnPath::from(name), false);
    }
    Ok(Arc::new(properties.build()))
}

/// Checks that a file has these columns. Reading other ones would panic.
pub(crate) fn check(file: &impl FileReader, schema: &Type) -> Result<(), ParquetError> {
    if file.metadata().file_metadata().schema() == schema {
        Ok(())
    } else {
        Err(ParquetError::General("its columns are not those of a snapshot".into()))
    }
}

/// A value of a column in the narrower type that the schema promises.
pub(crate) fn narrow<T: TryFrom<i32>>(value: i32, column: &str) -> Result<T, ParquetError> {
    let wrong = |_| ParquetError::General(format!("{value} is out of range for `{column}`"));
    value.try_into().map_err(wrong)
}

/// Checks that all columns of a row group have as many values as it has rows.
pub(crate) fn check_lengths(rows: usize, lengths: &[usize]) -> Result<(), ParquetError> {
    if lengths.iter().all(|length| *length == rows) {
        Ok(())
    } else {
        Err(ParquetError::General("its columns have different lengths".into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_beyond_its_column_is_an_error() {
        assert_eq!([-1, 255, 256].map(|n| narrow::<u8>(n, "kind").ok()), [None, Some(255), None]);
    }
}
