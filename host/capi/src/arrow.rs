//! Exports ticks as Arrow columns over the C data interface
//! (<https://arrow.apache.org/docs/format/CDataInterface.html>). pyarrow, polars and DuckDB read
//! the columns without another copy.

use crate::error::Failure;
use crate::handle::{call, get};
use crate::status::*;
use crate::tick::zepto_tick;
use crate::ticks::zepto_ticks;
use core::ffi::{c_char, c_void};
use zepto_core::slot;
use zepto_store::query::price_of;

/// Missing values are null: a receive time of 0, and the price of a tick without one.
pub const ZEPTO_ARROW_NULLS: u32 = 1;
/// Add a column with the name of the symbol, `symbol_name`, after the others. It is a dictionary.
pub const ZEPTO_ARROW_NAMES: u32 = 2;

/// A column type, as defined by Arrow's C data interface.
#[repr(C)]
pub struct ArrowSchema {
    /// Format string of the type.
    pub format: *const c_char,
    /// Column name.
    pub name: *const c_char,
    /// For price and size `scale`: `1e-9`, by which to multiply the values; otherwise NULL.
    pub metadata: *const c_char,
    /// `ARROW_FLAG_NULLABLE` for columns that may have nulls.
    pub flags: i64,
    /// Number of columns.
    pub n_children: i64,
    /// The columns.
    pub children: *mut *mut ArrowSchema,
    /// Type of the names in `symbol_name`; otherwise NULL.
    pub dictionary: *mut ArrowSchema,
    /// Frees the schema; NULL once it is released.
    pub release: Option<unsafe extern "C" fn(*mut ArrowSchema)>,
    /// Owned by the library.
    pub private_data: *mut c_void,
}

/// Column values, as defined by Arrow's C data interface.
#[repr(C)]
pub struct ArrowArray {
    /// Number of rows.
    pub length: i64,
    /// Number of nulls; 0 without `ZEPTO_ARROW_NULLS`.
    pub null_count: i64,
    /// 0.
    pub offset: i64,
    /// Number of buffers. A column has two: validity, which is NULL if there are no nulls, and
    /// values.
    pub n_buffers: i64,
    /// Number of columns.
    pub n_children: i64,
    /// The buffers.
    pub buffers: *mut *const c_void,
    /// The columns.
    pub children: *mut *mut ArrowArray,
    /// The names in `symbol_name`; otherwise NULL.
    pub dictionary: *mut ArrowArray,
    /// Frees the array; NULL once it is released.
    pub release: Option<unsafe extern "C" fn(*mut ArrowArray)>,
    /// Owned by the library.
    pub private_data: *mut c_void,
}

const NULLABLE: i64 = 2;
/// One key with its value, each after its length: `scale`, `1e-9`.
const SCALE: &[u8] = b"\x01\0\0\0\x05\0\0\0scale\x04\0\0\x001e-9";

/// A buffer, aligned to 8 bytes as Arrow readers expect.
struct Values(Vec<u64>);

impl Values {
    fn of<const N: usize>(ticks: &[zepto_tick], value: impl Fn(&zepto_tick) -> [u8; N]) -> Self {
        let mut words = vec![0u64; (ticks.len() * N).div_ceil(8)];
        let per_word = 8 / N;
        for (place, tick) in ticks.iter().enumerate() {
            let mut bytes = [0; 8];
            bytes[..N].copy_from_slice(&value(tick));
            words[place / per_word] |= u64::from_le_bytes(bytes) << (place % per_word * N * 8);
        }
        Self(words)
    }

    /// One bit for each tick.
    fn bits(ticks: &[zepto_tick], bit: impl Fn(&zepto_tick) -> bool) -> Self {
        let word = |ticks: &[zepto_tick]| {
            ticks.iter().rev().fold(0, |word, tick| word << 1 | u64::from(bit(tick)))
        };
        Self(ticks.chunks(64).map(word).collect())
    }

    fn text(text: &str) -> Self {
        let word =
            |bytes: &[u8]| bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
        Self(text.as_bytes().chunks(8).map(word).collect())
    }
}

/// The type of a column. Texts are zero-terminated.
#[derive(Clone, Copy)]
struct Column {
    name: &'static str,
    format: &'static str,
    metadata: Option<&'static [u8]>,
    /// For a column that may have nulls.
    has_value: Option<HasValue>,
}

/// Whether a tick has a value in a column.
type HasValue = fn(&zepto_tick) -> bool;

impl Column {
    const fn of(name: &'static str, format: &'static str) -> Self {
        Self { name, format, metadata: None, has_value: None }
    }
}

const COLUMNS: [Column; 11] = [
    Column::of("sequence\0", "L\0"),
    Column::of("event_time\0", "tsn:UTC\0"),
    Column {
        has_value: Some(|tick| tick.receive_time_ns != 0),
        ..Column::of("receive_time\0", "tsn:UTC\0")
    },
    Column::of("symbol\0", "I\0"),
    Column::of("table\0", "S\0"),
    Column::of("kind\0", "C\0"),
    Column::of("flags\0", "C\0"),
    Column {
        metadata: Some(SCALE),
        has_value: Some(|tick| price_of(&slot::tick_of(tick.slot())).is_some()),
        ..Column::of("price\0", "l\0")
    },
    Column { metadata: Some(SCALE), ..Column::of("size\0", "L\0") },
    Column::of("user0\0", "L\0"),
    Column::of("user1\0", "L\0"),
];
const SYMBOL_NAME: Column = Column::of("symbol_name\0", "i\0");
/// The type of the names in that column.
const NAME: Column = Column::of("\0", "u\0");
/// The type of all columns together.
const TICKS: Column = Column::of("ticks\0", "+s\0");

/// A time as Arrow has it, with a sign. One that is too late for that becomes the latest.
fn timestamp(time_ns: u64) -> [u8; 8] {
    i64::try_from(time_ns).unwrap_or(i64::MAX).to_le_bytes()
}

fn columns(ticks: &[zepto_tick]) -> [Values; COLUMNS.len()] {
    [
        Values::of(ticks, |tick| tick.sequence.to_le_bytes()),
        Values::of(ticks, |tick| timestamp(tick.event_time_ns)),
        Values::of(ticks, |tick| timestamp(tick.receive_time_ns)),
        Values::of(ticks, |tick| tick.symbol.to_le_bytes()),
        Values::of(ticks, |tick| tick.table.to_le_bytes()),
        Values::of(ticks, |tick| [tick.kind]),
        Values::of(ticks, |tick| [tick.flags]),
        Values::of(ticks, |tick| tick.price.to_le_bytes()),
        Values::of(ticks, |tick| tick.size.to_le_bytes()),
        Values::of(ticks, |tick| tick.user[0].to_le_bytes()),
        Values::of(ticks, |tick| tick.user[1].to_le_bytes()),
    ]
}

/// Exports ticks as Arrow columns: sequence, event_time and receive_time (timestamps, ns, UTC),
/// symbol, table, kind, flags, price and size (in units of 1e-9), user0, user1. The consumer calls
/// `release` on both structs, as Arrow requires; `ticks` may be freed earlier. A time after
/// 2262-04-11, where the timestamps of Arrow end, becomes `INT64_MAX`.
/// [any thread] [callback-safe]
///
/// # Safety
/// `ticks` must be a valid handle, `schema` and `array` writable; their old content is not
/// released.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ticks_to_arrow(
    ticks: *const zepto_ticks,
    schema: *mut ArrowSchema,
    array: *mut ArrowArray,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { zepto_ticks_to_arrow_with(ticks, 0, schema, array) }
}

/// Exports ticks like `zepto_ticks_to_arrow`, with additions that `flags` selects: `ZEPTO_ARROW_*`.
/// [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_ticks_to_arrow`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ticks_to_arrow_with(
    ticks: *const zepto_ticks,
    flags: u32,
    schema: *mut ArrowSchema,
    array: *mut ArrowArray,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let ticks = unsafe { get(ticks, "ticks") }?;
        if schema.is_null() || array.is_null() {
            return Err(Failure::null("schema or array"));
        }
        if flags & !(ZEPTO_ARROW_NULLS | ZEPTO_ARROW_NAMES) != 0 {
            let text = "flags that this version of the library does not know";
            return Err(Failure::new(ZEPTO_E_UNSUPPORTED, text));
        }
        let (types, values) = export(ticks, flags);
        // SAFETY: guaranteed by the caller.
        unsafe { array.write(values) };
        // SAFETY: guaranteed by the caller.
        unsafe { schema.write(types) };
        Ok(())
    };
    // SAFETY: `error` may be NULL.
    unsafe { call(None, core::ptr::null_mut(), body) }
}

fn export(ticks: &zepto_ticks, flags: u32) -> (ArrowSchema, ArrowArray) {
    let rows = ticks.rows();
    let (mut types, mut arrays) = (Vec::new(), Vec::new());
    for (mut column, values) in COLUMNS.into_iter().zip(columns(rows)) {
        column.has_value = column.has_value.filter(|_| flags & ZEPTO_ARROW_NULLS != 0);
        arrays.push(column_array(rows, values, column.has_value));
        types.push(schema_of(column, Vec::new(), None));
    }
    if flags & ZEPTO_ARROW_NAMES != 0 {
        // All ticks have the first name.
        let places = Values::of(rows, |_| [0; 4]);
        let data = ArrayData::of(vec![None, Some(places)], Some(name_array(ticks.symbol())));
        arrays.push(array_of(data, rows.len(), 0));
        types.push(schema_of(SYMBOL_NAME, Vec::new(), Some(NAME)));
    }
    let data = ArrayData {
        children: arrays.into_iter().map(moved).collect(),
        ..ArrayData::of(vec![None], None)
    };
    (schema_of(TICKS, types, None), array_of(data, rows.len(), 0))
}

/// Moves a value to the heap. Its parent frees it.
fn moved<T>(value: T) -> *mut T {
    Box::into_raw(Box::new(value))
}

/// The memory that an array owns.
struct ArrayData {
    buffers: Vec<*const c_void>,
    children: Vec<*mut ArrowArray>,
    dictionary: Option<*mut ArrowArray>,
    _values: Vec<Option<Values>>,
}

impl ArrayData {
    fn of(values: Vec<Option<Values>>, dictionary: Option<ArrowArray>) -> Self {
        let start = |values: &Option<Values>| {
            values.as_ref().map_or(core::ptr::null(), |values| values.0.as_ptr().cast())
        };
        let buffers = values.iter().map(start).collect();
        Self { buffers, children: Vec::new(), dictionary: dictionary.map(moved), _values: values }
    }
}

fn array_of(data: ArrayData, length: usize, null_count: usize) -> ArrowArray {
    let mut kept = Box::new(data);
    ArrowArray {
        length: length as i64,
        null_count: null_count as i64,
        offset: 0,
        n_buffers: kept.buffers.len() as i64,
        n_children: kept.children.len() as i64,
        buffers: kept.buffers.as_mut_ptr(),
        children: kept.children.as_mut_ptr(),
        dictionary: kept.dictionary.unwrap_or(core::ptr::null_mut()),
        release: Some(release_array),
        private_data: Box::into_raw(kept).cast(),
    }
}

fn column_array(rows: &[zepto_tick], values: Values, has_value: Option<HasValue>) -> ArrowArray {
    let valid = has_value.map(|has_value| Values::bits(rows, has_value));
    let count = |valid: &Values| valid.0.iter().map(|word| word.count_ones() as usize).sum();
    let nulls = rows.len() - valid.as_ref().map_or(rows.len(), count);
    let valid = valid.filter(|_| nulls > 0);
    array_of(ArrayData::of(vec![valid, Some(values)], None), rows.len(), nulls)
}

/// An array of one text.
fn name_array(name: &str) -> ArrowArray {
    // Two offsets of 32 bits: 0 and the length.
    let offsets = Values(vec![(name.len() as u64) << 32]);
    array_of(ArrayData::of(vec![None, Some(offsets), Some(Values::text(name))], None), 1, 0)
}

/// The memory that a schema owns.
struct SchemaData {
    children: Vec<*mut ArrowSchema>,
    dictionary: Option<*mut ArrowSchema>,
}

fn schema_of(column: Column, types: Vec<ArrowSchema>, dictionary: Option<Column>) -> ArrowSchema {
    let dictionary = dictionary.map(|column| moved(schema_of(column, Vec::new(), None)));
    let children = types.into_iter().map(moved).collect();
    let mut kept = Box::new(SchemaData { children, dictionary });
    ArrowSchema {
        format: column.format.as_ptr().cast(),
        name: column.name.as_ptr().cast(),
        metadata: column.metadata.map_or(core::ptr::null(), |metadata| metadata.as_ptr().cast()),
        flags: if column.has_value.is_some() { NULLABLE } else { 0 },
        n_children: kept.children.len() as i64,
        children: kept.children.as_mut_ptr(),
        dictionary: kept.dictionary.unwrap_or(core::ptr::null_mut()),
        release: Some(release_schema),
        private_data: Box::into_raw(kept).cast(),
    }
}

/// Releases an array and all columns that the consumer has not moved away.
unsafe extern "C" fn release_array(array: *mut ArrowArray) {
    // SAFETY: Arrow requires an array that this library exported and that is not released.
    let Some(array) = (unsafe { array.as_mut() }) else { return };
    // SAFETY: as above; the pointer comes from `Box::into_raw`.
    let kept = unsafe { Box::from_raw(array.private_data.cast::<ArrayData>()) };
    for child in kept.children.into_iter().chain(kept.dictionary) {
        // SAFETY: the pointer comes from `Box::into_raw`, and the parent owns it.
        let mut child = unsafe { Box::from_raw(child) };
        if let Some(release) = child.release {
            // SAFETY: Arrow guarantees that a child with a `release` is not released.
            unsafe { release(&raw mut *child) };
        }
    }
    array.release = None;
}

/// Releases a schema like [`release_array`].
unsafe extern "C" fn release_schema(schema: *mut ArrowSchema) {
    // SAFETY: as for an array.
    let Some(schema) = (unsafe { schema.as_mut() }) else { return };
    // SAFETY: as above; the pointer comes from `Box::into_raw`.
    let kept = unsafe { Box::from_raw(schema.private_data.cast::<SchemaData>()) };
    for child in kept.children.into_iter().chain(kept.dictionary) {
        // SAFETY: the pointer comes from `Box::into_raw`, and the parent owns it.
        let mut child = unsafe { Box::from_raw(child) };
        if let Some(release) = child.release {
            // SAFETY: Arrow guarantees that a child with a `release` is not released.
            unsafe { release(&raw mut *child) };
        }
    }
    schema.release = None;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_after_2262_does_not_become_an_early_one() {
        let tick = |ns| zepto_tick { event_time_ns: ns, receive_time_ns: ns, ..Default::default() };
        let [_, event, received, ..] = columns(&[tick(7), tick(1 << 63)]);
        assert_eq!([event.0, received.0], [[7, i64::MAX as u64]; 2]);
    }

    #[test]
    fn values_of_every_width_keep_their_order() {
        let tick =
            |i: u8| zepto_tick { kind: i, table: 256 + u16::from(i), ..zepto_tick::default() };
        let ticks: Vec<zepto_tick> = (1..=9).map(tick).collect();
        let bytes = |values: &Values| -> Vec<u8> {
            values.0.iter().flat_map(|word| word.to_le_bytes()).collect()
        };
        let [_, _, _, _, tables, kinds, ..] = columns(&ticks);
        assert_eq!(bytes(&kinds)[..9], [1, 2, 3, 4, 5, 6, 7, 8, 9]);
        assert_eq!(bytes(&tables)[..6], [1, 1, 2, 1, 3, 1]);
        assert_eq!(bytes(&Values::bits(&ticks, |tick| tick.kind % 3 == 0))[..2], [0b0010_0100, 1]);
        assert_eq!(bytes(&Values::text("spot:BTCUSDT"))[..12], *b"spot:BTCUSDT");
    }
}
