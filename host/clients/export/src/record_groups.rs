//! [Records](crate::records) as row groups of Parquet.

use crate::ExportError;
use crate::groups::Group;
use crate::job::File;
use crate::records::{Cell, Column, Holds};
use crate::row_groups::properties;
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DataType, FixedLenByteArrayType, Int64Type,
};
use parquet::errors::{ParquetError, Result};
use parquet::file::writer::{
    SerializedColumnWriter, SerializedFileWriter, SerializedRowGroupWriter, TrackedWrite,
};
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::{SchemaDescriptor, Type};
use std::sync::Arc;

fn schema(columns: &[Column]) -> Result<Arc<Type>> {
    let column = |Column { name, holds }: &Column| match holds {
        Holds::Text => format!("optional binary {name} (STRING);"),
        Holds::Time => format!("optional int64 {name} (TIMESTAMP(NANOS,true));"),
        Holds::Decimal => format!("optional fixed_len_byte_array(16) {name} (DECIMAL(38,9));"),
        Holds::Count => format!("optional int64 {name};"),
        Holds::Flag => format!("optional boolean {name};"),
    };
    let columns = String::from_iter(columns.iter().map(column));
    parse_message_type(&format!("message records {{ {columns} }}")).map(Arc::new)
}

/// Begins a file.
pub(crate) fn begin(file: File, columns: &[Column]) -> Result<SerializedFileWriter<File>> {
    SerializedFileWriter::new(file, schema(columns)?, properties()?)
}

/// Encodes records, which have a cell for each column.
pub(crate) fn encode(
    columns: &[Column],
    cells: &[Cell],
) -> core::result::Result<Group, ExportError> {
    let is_late = |cell: &Cell| matches!(cell, Cell::Time(time_ns) if time_ns >> 63 != 0);
    if let Some(late) = cells.chunks(columns.len()).find(|record| record.iter().any(is_late)) {
        let symbol = if let [Cell::Text(symbol), ..] = late { symbol } else { "" };
        return Err(ExportError::LateTime(symbol.to_owned()));
    }
    let schema = Arc::new(SchemaDescriptor::new(schema(columns)?));
    let mut sink = TrackedWrite::new(Vec::new());
    let mut group = SerializedRowGroupWriter::new(schema, properties()?, &mut sink, 0, None);
    for (at, column) in columns.iter().enumerate() {
        let missing = || ParquetError::General("the schema has too few columns".into());
        let writer = group.next_column()?.ok_or_else(missing)?;
        let cells = cells.iter().skip(at).step_by(columns.len());
        match column.holds {
            Holds::Text => write::<ByteArrayType>(writer, cells, |cell| match cell {
                Cell::Text(text) => Some(text.as_str().into()),
                _ => None,
            }),
            Holds::Time | Holds::Count => write::<Int64Type>(writer, cells, |cell| match cell {
                Cell::Time(number) | Cell::Count(number) => Some(number.cast_signed()),
                _ => None,
            }),
            Holds::Decimal => write::<FixedLenByteArrayType>(writer, cells, |cell| match cell {
                Cell::Decimal(units) => Some(ByteArray::from(units.to_be_bytes().to_vec()).into()),
                _ => None,
            }),
            Holds::Flag => write::<BoolType>(writer, cells, |cell| match cell {
                Cell::Flag(flag) => Some(*flag),
                _ => None,
            }),
        }?;
    }
    let metadata = group.close()?;
    Ok(Group { bytes: sink.into_inner()?.into(), metadata })
}

/// Writes a column. A cell without a `value` is null.
fn write<'a, T: DataType>(
    mut writer: SerializedColumnWriter<'_>,
    cells: impl Iterator<Item = &'a Cell>,
    value: impl Fn(&Cell) -> Option<T::T>,
) -> Result<()> {
    let all = Vec::from_iter(cells.map(value));
    let levels = Vec::from_iter(all.iter().map(|value| i16::from(value.is_some())));
    let values = Vec::from_iter(all.into_iter().flatten());
    writer.typed::<T>().write_batch(&values, Some(&levels), None)?;
    writer.close()
}
