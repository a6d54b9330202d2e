//! Rows with fields: their ticks for a producer, and their columns as Arrow batches.

use crate::client::{Shared, with_client, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, call, destroy, get, slice};
use crate::query::timeout_of;
use crate::scan::{ArrowArrayStream, Content, open_stream};
use crate::scanner::zepto_scanner;
use crate::selection::{ParsedSelection, zepto_selection};
use crate::status::*;
use crate::text::zepto_str;
use crate::tick::zepto_tick;
use ::zepto_client::Tick;
use ::zepto_client::rows::{Assembler, RowEncoder, Value};
use ::zepto_client::tables::{FieldType, TableRef};
use std::sync::Arc;
use zepto_core::slot;

/// The most ticks of a row. One with up to five fields is one tick. Since 1.17.
pub const ZEPTO_ROW_CAPACITY: u32 = 64;
const _: () = assert!(ZEPTO_ROW_CAPACITY as usize == ::zepto_client::rows::WIDEST_ROW_TICKS);

/// The field stays empty. Since 1.17.
pub const ZEPTO_VALUE_EMPTY: u32 = 0;
/// The value is `units` with `decimals`: 1.25 has 125 and 2. Since 1.17.
pub const ZEPTO_VALUE_DECIMAL: u32 = 1;
/// The value is `real`. A field of decimals takes it if its shortest text fits. Since 1.17.
pub const ZEPTO_VALUE_FLOAT: u32 = 2;

/// The value of a field. All zeros are an empty one. Since 1.17.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_value {
    /// `ZEPTO_VALUE_*`.
    pub form: u32,
    /// The digits of `units` that are behind the point.
    pub decimals: u32,
    /// A decimal without its point.
    pub units: i64,
    /// A float.
    pub real: f64,
}

impl zepto_value {
    fn parse(&self) -> Result<Value, Failure> {
        match (self.form, u8::try_from(self.decimals)) {
            (ZEPTO_VALUE_EMPTY, _) => Ok(Value::Empty),
            (ZEPTO_VALUE_FLOAT, _) => Ok(Value::Float(self.real)),
            (ZEPTO_VALUE_DECIMAL, Ok(decimals)) => {
                Ok(Value::Decimal { units: self.units, decimals })
            }
            _ => Err(Failure::invalid("a value has an unknown form, or over 255 decimals")),
        }
    }
}

/// Makes the ticks of one table's rows. Free it with `zepto_row_encoder_free`.
pub struct zepto_row_encoder {
    encoder: RowEncoder,
    /// Has room for a value of each field.
    values: Vec<Value>,
}

/// Reads the fields of a table, for `zepto_row_encode`. `table` is as in `zepto_table_find`. A
/// table without fields gives ZEPTO_E_INVALID. The encoder outlives `client`. Since 1.17.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `table` readable, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_row_encoder_open(
    client: *const zepto_client,
    table: zepto_str,
    timeout_ns: u64,
    out: *mut *mut zepto_row_encoder,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let out = unsafe { Out::clear(out, "out") };
    let body = |zepto_client { shared, .. }: &zepto_client| {
        let out = out?;
        // SAFETY: guaranteed by the caller.
        let table: TableRef = unsafe { table.read("table") }?.parse().map_err(Failure::invalid)?;
        let client = shared.client.within(timeout_of(timeout_ns));
        let table = shared.block_on(client.row_table(&table))??;
        let values = Vec::with_capacity(table.fields.len());
        out.put(zepto_row_encoder { encoder: RowEncoder::new(table), values })
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

/// Finds the field with a name. `index` receives its place among the values of a row. `decimals`
/// receives those of the field, or -1 for floats. An unknown name gives ZEPTO_E_NOT_FOUND.
/// Since 1.17. [one thread at a time] [callback-safe]
///
/// # Safety
/// `encoder` must be a valid handle, `name` readable, `index` writable, `decimals` and `error` NULL
/// or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_row_encoder_field(
    encoder: *const zepto_row_encoder,
    name: zepto_str,
    index: *mut usize,
    decimals: *mut i32,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let table = unsafe { get(encoder, "encoder") }?.encoder.table();
        // SAFETY: as above.
        let name = unsafe { name.read("name") }?;
        let unknown =
            || format!("table {} has no field {name:?}, but {}", table.name, table.fields);
        let found = table.fields.index_of(name);
        let found = found.ok_or_else(|| Failure::new(ZEPTO_E_NOT_FOUND, unknown()))?;
        // SAFETY: as above.
        *unsafe { index.as_mut() }.ok_or_else(|| Failure::null("index"))? = found;
        // SAFETY: as above.
        if let Some(out) = unsafe { decimals.as_mut() } {
            *out = match table.fields[found].holds {
                FieldType::Decimal(decimals) => decimals.into(),
                FieldType::Float => -1,
            };
        }
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { call(None, error, body) }
}

/// Writes the ticks of a row to `ticks`, and their number to `count`. Send them in that order, as
/// with `zepto_ingest_batch`; readers get the row once all are stored. `values` are those of the
/// first fields, and the others are empty. A value that does not fit gives ZEPTO_E_INVALID. It
/// allocates only for an error. Since 1.17. [one thread at a time] [callback-safe]
///
/// # Safety
/// `encoder` must be a valid handle, `values` readable for `values_len` elements, `ticks` writable
/// for `ZEPTO_ROW_CAPACITY` elements, `count` writable, `error` NULL or writable.
#[must_use]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_row_encode(
    encoder: *mut zepto_row_encoder,
    symbol: u32,
    time_ns: u64,
    values: *const zepto_value,
    values_len: usize,
    ticks: *mut zepto_tick,
    count: *mut usize,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let count = unsafe { count.as_mut() }.ok_or_else(|| Failure::null("count"))?;
        *count = 0;
        // SAFETY: as above.
        let own = unsafe { encoder.as_mut() }.ok_or_else(|| Failure::null("encoder"))?;
        if ticks.is_null() || values.is_null() && values_len > 0 {
            return Err(Failure::null("values or ticks"));
        }
        own.values.clear();
        // SAFETY: as above.
        for value in unsafe { slice(values, values_len) } {
            own.values.push(value.parse()?);
        }
        let made = own.encoder.ticks(symbol, time_ns, &own.values).map_err(Failure::invalid)?;
        for (index, tick) in made.iter().enumerate() {
            // SAFETY: a row has no more ticks than the caller has room for.
            unsafe { write_tick(ticks.wrapping_add(index), tick) };
        }
        *count = made.len();
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { call(None, error, body) }
}

/// # Safety
/// `out` must be writable.
unsafe fn write_tick(out: *mut zepto_tick, tick: &Tick) {
    // SAFETY: guaranteed by the caller; a slot has the layout of the C struct.
    unsafe { out.cast::<slot::Slot>().write_unaligned(slot::slot_of(tick)) };
}

/// Frees an encoder. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `encoder` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_row_encoder_free(encoder: *mut zepto_row_encoder) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(encoder) }
}

/// Like `zepto_scan`, for the whole rows of a table with fields. The batches have `symbol`, `time`
/// and a column for each field: decimal128(19, decimals), int64 if there are no decimals, or
/// float64. The selection has neither kinds nor columns. Since 1.17.
/// [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_scan`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_scan_rows(
    client: *const zepto_client,
    selection: *const zepto_selection,
    out: *mut ArrowArrayStream,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let open = |shared: &Arc<Shared>, parsed: ParsedSelection| {
        let ParsedSelection { client, selection, given } = parsed;
        if given.kinds != [0; 4] || given.columns != 0 {
            return Err(Failure::invalid("a selection of rows has neither kinds nor columns"));
        }
        let table = TableRef::Number(selection.table);
        let parsed =
            ParsedSelection { client: client.clone(), selection: selection.of_rows(), given };
        let scanner = zepto_scanner::open(shared, parsed)?;
        let fields = shared.block_on(client.row_table(&table))??.fields;
        Ok((scanner, Content::Rows { fields, assembler: Assembler::default() }))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { open_stream(client, selection, out, error, open) }
}
