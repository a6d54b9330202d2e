//! Rows with fields as batches: `symbol` and `time` as for ticks, and a column for each field.
//!
//! | field | type |
//! |---|---|
//! | with decimals | decimal128(19, decimals) |
//! | without decimals | int64 |
//! | of floats | float64 |

use crate::columns::{ZONE, nulls, symbols, timestamps};
use crate::floats::nearest;
use arrow_array::{ArrayRef, Decimal128Array, Float64Array, Int64Array, RecordBatch};
use arrow_buffer::Buffer;
use arrow_schema::{ArrowError, DataType, Field, Schema, SchemaRef};
use std::sync::Arc;
use zepto_client::rows::{RowBlock, Words};
use zepto_client::scan::ColumnSet;
use zepto_client::tables::{FieldType, Fields};

fn data_type(holds: FieldType) -> DataType {
    match holds {
        FieldType::Float => DataType::Float64,
        FieldType::Decimal(0) => DataType::Int64,
        FieldType::Decimal(decimals) => DataType::Decimal128(19, decimals.cast_signed()),
    }
}

/// The schema of the rows of a table with these fields.
pub fn schema(fields: &Fields) -> SchemaRef {
    let of_ticks = crate::schema(ColumnSet::TIME);
    let keys = of_ticks.fields().iter().filter(|field| field.name() != "table_id").cloned();
    let own = fields.iter().map(|it| Arc::new(Field::new(&it.name, data_type(it.holds), true)));
    Arc::new(Schema::new(Vec::from_iter(keys.chain(own))))
}

/// Converts a block with these fields. Times that Arrow cannot represent become null.
///
/// # Errors
/// The block has other fields.
pub fn batch(block: RowBlock, fields: &Fields) -> Result<RecordBatch, ArrowError> {
    let names = symbols(&block.series, block.len());
    let keys = [names, timestamps(block.times_ns.into(), None, ZONE)];
    let own = block.fields.into_iter().zip(fields.iter()).map(|(all, it)| array(all, it.holds));
    RecordBatch::try_new(schema(fields), keys.into_iter().chain(own).collect::<Result<_, _>>()?)
}

/// Replaces the decimals of a block by the [nearest floats](crate::floats), in place, and returns
/// the fields that it has then. Whole numbers stay.
pub fn make_floats(block: &mut RowBlock, fields: &Fields) -> Fields {
    let mut fields = fields.to_vec();
    for (field, Words { words, .. }) in fields.iter_mut().zip(&mut block.fields) {
        if let FieldType::Decimal(decimals @ 1..) = field.holds {
            let float = nearest(decimals.cast_signed());
            words.iter_mut().for_each(|word| *word = float(word.cast_signed().into()).to_bits());
            field.holds = FieldType::Float;
        }
    }
    fields.try_into().expect("the names are those of fields")
}

fn array(Words { words, is_present }: Words, holds: FieldType) -> Result<ArrayRef, ArrowError> {
    let has_all = is_present.iter().fold(true, |all, one| all & one);
    let nulls = if has_all { None } else { nulls(words.len(), |row| is_present[row]) };
    Ok(match holds {
        FieldType::Float => Arc::new(Float64Array::try_new(Buffer::from(words).into(), nulls)?),
        FieldType::Decimal(0) => Arc::new(Int64Array::try_new(Buffer::from(words).into(), nulls)?),
        FieldType::Decimal(_) => {
            let units = words.iter().map(|word| i128::from(word.cast_signed())).collect();
            Arc::new(Decimal128Array::try_new(units, nulls)?.with_data_type(data_type(holds)))
        }
    })
}
