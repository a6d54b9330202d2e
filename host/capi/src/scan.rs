//! A scan as a stream of Arrow's C stream interface
//! (<https://arrow.apache.org/docs/format/CStreamInterface.html>).

use crate::arrow::{ArrowArray, ArrowSchema};
use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{HandleState, catch_panic, not_in_callback};
use crate::selection::{ParsedSelection, with_selection, zepto_selection};
use crate::status::*;
use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use arrow_array::{RecordBatch, RecordBatchReader};
use arrow_schema::{ArrowError, SchemaRef};
use core::ffi::{c_char, c_int, c_void};
use std::sync::Arc;
use zepto_arrow::Batches;

/// Batches of rows, as defined by Arrow's C stream interface. Its functions return 0 or an `errno`.
#[repr(C)]
pub struct ArrowArrayStream {
    /// Returns the type of all batches.
    pub get_schema: Option<unsafe extern "C" fn(*mut ArrowArrayStream, *mut ArrowSchema) -> c_int>,
    /// Waits for the next batch. After the last one, the `release` of the array is NULL.
    pub get_next: Option<unsafe extern "C" fn(*mut ArrowArrayStream, *mut ArrowArray) -> c_int>,
    /// Says why the last call failed. The text is valid until the next call.
    pub get_last_error: Option<unsafe extern "C" fn(*mut ArrowArrayStream) -> *const c_char>,
    /// Ends and frees the stream; NULL once it is released. Batches stay valid.
    pub release: Option<unsafe extern "C" fn(*mut ArrowArrayStream)>,
    /// Owned by the library.
    pub private_data: *mut c_void,
}

const _: () = assert!(size_of::<ArrowArrayStream>() == size_of::<FFI_ArrowArrayStream>());

/// Gives a reader the rules of all handles: about panics, callbacks and forks.
struct Stream<R> {
    state: HandleState,
    schema: SchemaRef,
    /// The reader, and the threads that it needs.
    open: Option<(R, Arc<Shared>)>,
}

impl<R: RecordBatchReader> Iterator for Stream<R> {
    type Item = Result<RecordBatch, ArrowError>;

    fn next(&mut self) -> Option<Self::Item> {
        let checked = self.state.check().and_then(|()| not_in_callback());
        let next = checked.map_err(|failure| failure.text).and_then(|()| {
            catch_panic(Some(&self.state), || self.open.as_mut().and_then(|open| open.0.next()))
        });
        next.unwrap_or_else(|text| Some(Err(ArrowError::CDataInterface(text))))
    }
}

impl<R: RecordBatchReader> RecordBatchReader for Stream<R> {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }
}

impl<R> Drop for Stream<R> {
    fn drop(&mut self) {
        let open = self.open.take();
        if self.state.is_same_process() {
            drop(catch_panic(None, || drop(open)));
        } else {
            core::mem::forget(open);
        }
    }
}

/// Reads ticks as a stream of Arrow batches, straight from their owners, as the cluster has them
/// now. The ticks of a symbol come together, in order of event time and sequence. Times are UTC,
/// prices and sizes exact decimals, and missing values null. The stream continues after a move or a
/// failover, and also after `client` is freed. One thread at a time may use it, but `get_next` is
/// not callback-safe. Call its `release`, or let an importer do so. Since 1.8.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `selection` and its names readable, `out` writable, `error`
/// NULL or writable. The old content of `out` is not released.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_scan(
    client: *const zepto_client,
    selection: *const zepto_selection,
    out: *mut ArrowArrayStream,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let out = out.cast::<FFI_ArrowArrayStream>();
    if !out.is_null() {
        // SAFETY: guaranteed by the caller; both types are the struct of Arrow's specification.
        unsafe { out.write(FFI_ArrowArrayStream::empty()) };
    }
    let body = |shared: &Arc<Shared>, ParsedSelection { client, selection, .. }| {
        if out.is_null() {
            return Err(Failure::null("out"));
        }
        let scan = shared.block_on(client.scan(selection))??;
        let reader = Batches::new(scan).blocking(shared.handle.clone());
        let (state, schema) = (HandleState::new(), reader.schema());
        let stream = Stream { state, schema, open: Some((reader, Arc::clone(shared))) };
        // SAFETY: as above.
        unsafe { out.write(FFI_ArrowArrayStream::new(Box::new(stream))) };
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_selection(client, selection, error, body) }
}
