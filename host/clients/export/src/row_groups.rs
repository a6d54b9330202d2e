//! Rows with fields as row groups of Parquet.

use crate::ExportError;
use crate::groups::{Group, LONG};
use crate::job::File;
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::errors::Result;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::writer::{SerializedFileWriter, SerializedRowGroupWriter, TrackedWrite};
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::{SchemaDescriptor, Type};
use std::sync::Arc;
use zepto_core::fields::{Field, FieldType, Fields};
use zepto_rows::{RowBlock, Words};
use zepto_snapshot::column::Column;
use zepto_snapshot::runs;

/// The columns. Whole numbers are integers, and other exact ones are decimals.
fn columns(fields: &Fields, is_long: bool) -> Result<Arc<Type>> {
    let column = |Field { name, holds }: &Field| match holds {
        FieldType::Float => format!("optional double {name};"),
        FieldType::Decimal(0) => format!("optional int64 {name};"),
        FieldType::Decimal(decimals) if is_long => {
            format!("optional fixed_len_byte_array(9) {name} (DECIMAL(19,{decimals}));")
        }
        FieldType::Decimal(decimals) => format!("optional int64 {name} (DECIMAL(18,{decimals}));"),
    };
    let message = format!(
        "message rows {{
            required binary symbol (STRING);
            required int64 time (TIMESTAMP(NANOS,true));
            {}
        }}",
        String::from_iter(fields.iter().map(column))
    );
    parse_message_type(&message).map(Arc::new)
}

pub(crate) fn properties() -> Result<Arc<WriterProperties>> {
    let properties = WriterProperties::builder()
        .set_created_by("zepto".to_owned())
        .set_compression(Compression::ZSTD(ZstdLevel::try_new(1)?))
        .set_statistics_enabled(EnabledStatistics::Chunk)
        .set_offset_index_disabled(true)
        .set_dictionary_enabled(false)
        .set_column_encoding("time".into(), Encoding::DELTA_BINARY_PACKED);
    Ok(Arc::new(properties.build()))
}

/// Begins a file.
pub(crate) fn begin(
    file: File,
    is_long: bool,
    fields: &Fields,
) -> Result<SerializedFileWriter<File>> {
    SerializedFileWriter::new(file, columns(fields, is_long)?, properties()?)
}

/// Encodes blocks of one table.
pub(crate) fn encode(
    blocks: &[RowBlock],
    is_long: bool,
    fields: &Fields,
) -> core::result::Result<Group, ExportError> {
    blocks.iter().try_for_each(|block| check(block, is_long, fields))?;
    let schema = Arc::new(SchemaDescriptor::new(columns(fields, is_long)?));
    let mut sink = TrackedWrite::new(Vec::new());
    let mut group =
        SerializedRowGroupWriter::new(schema.clone(), properties()?, &mut sink, 0, None);
    let series = blocks.iter().flat_map(|block| &block.series);
    let names = series.map(|series| (series.name.as_bytes(), series.rows as usize));
    runs::names(&mut group, schema.column(0), names)?;
    Column::write(&mut group, &|| (), |column| {
        blocks.iter().try_for_each(|block| column.int64(&block.times_ns, None, u64::cast_signed))
    })?;
    for (index, field) in fields.iter().enumerate() {
        Column::write(&mut group, &|| (), |column| {
            let mut all = blocks.iter().map(|block| &block.fields[index]);
            all.try_for_each(|words| append(column, words, field.holds, is_long))
        })?;
    }
    let metadata = group.close()?;
    Ok(Group { bytes: sink.into_inner()?.into(), metadata })
}

fn append(column: &mut Column<'_>, all: &Words, holds: FieldType, is_long: bool) -> Result<()> {
    let levels = Vec::from_iter(all.is_present.iter().copied().map(i16::from));
    let present = all.words.iter().zip(&all.is_present).filter(|(_, is_present)| **is_present);
    let words = Vec::from_iter(present.map(|(word, _)| *word));
    match holds {
        FieldType::Float => column.double(&words, Some(&levels)),
        FieldType::Decimal(1..) if is_long => {
            let units = Vec::from_iter(words.into_iter().map(u64::cast_signed));
            column.long_decimal(&units, Some(&levels))
        }
        FieldType::Decimal(_) => column.int64(&words, Some(&levels), u64::cast_signed),
    }
}

/// Checks that the types of the columns hold the values of a block.
fn check(
    block: &RowBlock,
    is_long: bool,
    fields: &Fields,
) -> core::result::Result<(), ExportError> {
    if let Some((name, _)) = block.names().zip(&block.times_ns).find(|(_, time)| *time >> 63 != 0) {
        return Err(ExportError::LateTime(name.to_owned()));
    }
    let has_long = |(field, all): (&Field, &Words)| {
        matches!(field.holds, FieldType::Decimal(1..))
            && all.words.iter().any(|word| word.cast_signed().unsigned_abs() >= LONG)
    };
    if !is_long && fields.iter().zip(&block.fields).any(has_long) {
        return Err(ExportError::LongNumber);
    }
    Ok(())
}
