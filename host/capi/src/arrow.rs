//! Exports a page of ticks as Arrow columns over the C data interface
//! (<https://arrow.apache.org/docs/format/CDataInterface.html>). The structs are declared here for
//! the header; the crate `arrow-array` fills them.

use crate::error::{Failure, check_flags};
use crate::handle::{call, get};
use crate::status::*;
use crate::tick::zepto_tick;
use crate::ticks::zepto_ticks;
use arrow_array::ffi::{FFI_ArrowArray, FFI_ArrowSchema, to_ffi};
use arrow_array::types::{
    Int64Type, TimestampNanosecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use arrow_array::{
    Array, ArrayRef, ArrowPrimitiveType, DictionaryArray, Int32Array, PrimitiveArray, StringArray,
    StructArray,
};
use arrow_schema::{ArrowError, Field};
use core::ffi::{c_char, c_void};
use std::sync::Arc;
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

const _: () = assert!(size_of::<ArrowSchema>() == size_of::<FFI_ArrowSchema>());
const _: () = assert!(size_of::<ArrowArray>() == size_of::<FFI_ArrowArray>());

/// Exports ticks as Arrow columns: sequence, event_time and receive_time (timestamps, ns, UTC),
/// symbol, table, kind, flags, price and size (in units of 1e-9), user0, user1. The consumer calls
/// `release` on both structs, as Arrow requires; `ticks` may be freed earlier. A time after
/// 2262-04-11, where the timestamps of Arrow end, is `ZEPTO_E_TOO_BIG`.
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
        check_flags(flags, ZEPTO_ARROW_NULLS | ZEPTO_ARROW_NAMES)?;
        check_times(ticks.rows())?;
        let exported = export(ticks, flags);
        let (values, types) = exported.map_err(|error| Failure::new(ZEPTO_E_INTERNAL, error))?;
        // SAFETY: guaranteed by the caller; both types are the struct of Arrow's specification.
        unsafe { array.cast::<FFI_ArrowArray>().write(values) };
        // SAFETY: as above.
        unsafe { schema.cast::<FFI_ArrowSchema>().write(types) };
        Ok(())
    };
    // SAFETY: `error` may be NULL.
    unsafe { call(None, core::ptr::null_mut(), body) }
}

/// Arrow's times have a sign, so they end before those of ticks.
fn check_times(rows: &[zepto_tick]) -> Result<(), Failure> {
    let fits = |tick: &zepto_tick| i64::try_from(tick.event_time_ns | tick.receive_time_ns).is_ok();
    let text = "a tick has a time after 2262-04-11, where Arrow's timestamps end; read the rows";
    if rows.iter().all(fits) { Ok(()) } else { Err(Failure::new(ZEPTO_E_TOO_BIG, text)) }
}

fn export(
    ticks: &zepto_ticks,
    flags: u32,
) -> Result<(FFI_ArrowArray, FFI_ArrowSchema), ArrowError> {
    let mut columns = columns(ticks.rows(), flags & ZEPTO_ARROW_NULLS != 0);
    if flags & ZEPTO_ARROW_NAMES != 0 {
        let places = (0..ticks.rows().len()).map(|row| ticks.name_place(row) as i32);
        let names = Arc::new(StringArray::from_iter_values(ticks.names()));
        let names = DictionaryArray::try_new(Int32Array::from_iter_values(places), names)?;
        columns.push(named("symbol_name", Arc::new(names), false));
    }
    let (fields, arrays): (Vec<_>, _) = columns.into_iter().unzip();
    let (values, types) = to_ffi(&StructArray::try_new(fields.into(), arrays, None)?.to_data())?;
    Ok((values, types.with_name("ticks")?))
}

fn named(name: &str, values: ArrayRef, is_nullable: bool) -> (Field, ArrayRef) {
    (Field::new(name, values.data_type().clone(), is_nullable), values)
}

fn columns(rows: &[zepto_tick], has_nulls: bool) -> Vec<(Field, ArrayRef)> {
    fn plain<T: ArrowPrimitiveType>(
        name: &str,
        rows: &[zepto_tick],
        value: fn(&zepto_tick) -> T::Native,
    ) -> (Field, ArrayRef) {
        named(name, Arc::new(PrimitiveArray::<T>::from_iter_values(rows.iter().map(value))), false)
    }
    let times = |value: &dyn Fn(&zepto_tick) -> Option<u64>| -> ArrayRef {
        let times = rows.iter().map(|tick| value(tick).map(u64::cast_signed));
        Arc::new(times.collect::<PrimitiveArray<TimestampNanosecondType>>().with_timezone("UTC"))
    };
    let received =
        |tick: &zepto_tick| Some(tick.receive_time_ns).filter(|ns| !has_nulls || *ns > 0);
    let price = |tick: &zepto_tick| {
        if has_nulls { price_of(&slot::tick_of(tick.slot())) } else { Some(tick.price) }
    };
    let prices: PrimitiveArray<Int64Type> = rows.iter().map(price).collect();
    let scaled = |(field, values): (Field, ArrayRef)| {
        (field.with_metadata([("scale".to_owned(), "1e-9".to_owned())]), values)
    };
    vec![
        plain::<UInt64Type>("sequence", rows, |tick| tick.sequence),
        named("event_time", times(&|tick| Some(tick.event_time_ns)), false),
        named("receive_time", times(&received), has_nulls),
        plain::<UInt32Type>("symbol", rows, |tick| tick.symbol),
        plain::<UInt16Type>("table", rows, |tick| tick.table),
        plain::<UInt8Type>("kind", rows, |tick| tick.kind),
        plain::<UInt8Type>("flags", rows, |tick| tick.flags),
        scaled(named("price", Arc::new(prices), has_nulls)),
        scaled(plain::<UInt64Type>("size", rows, |tick| tick.size)),
        plain::<UInt64Type>("user0", rows, |tick| tick.user[0]),
        plain::<UInt64Type>("user1", rows, |tick| tick.user[1]),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_after_2262_is_an_error() {
        let fits = |(event_time_ns, receive_time_ns)| {
            let tick = zepto_tick { event_time_ns, receive_time_ns, ..Default::default() };
            check_times(&[tick]).is_ok()
        };
        assert_eq!(
            [(u64::MAX >> 1, 7), (1 << 63, 7), (7, 1 << 63)].map(fits),
            [true, false, false]
        );
    }
}
