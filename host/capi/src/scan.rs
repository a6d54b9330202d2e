//! A scan as a stream of Arrow's C stream interface
//! (<https://arrow.apache.org/docs/format/CStreamInterface.html>).

use crate::arrow::{ArrowArray, ArrowSchema};
use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::scanner::zepto_scanner;
use crate::selection::{ParsedSelection, with_selection, zepto_selection};
use crate::status::*;
use ::zepto_client::rows::Assembler;
use ::zepto_client::scan::{Block, ColumnSet};
use ::zepto_client::tables::Fields;
use arrow_array::ffi::{FFI_ArrowArray, FFI_ArrowSchema};
use arrow_array::{Array, RecordBatch, StructArray};
use arrow_schema::{ArrowError, SchemaRef};
use core::ffi::{c_char, c_int, c_void};
use rustix::io::Errno;
use std::ffi::CString;
use std::sync::Arc;

/// Batches of rows, as defined by Arrow's C stream interface. Its functions return 0 or an `errno`.
#[derive(Default)]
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

/// The private data of a stream. Arrow's own exporter is not used, because it cannot return
/// `ESTALE` for ticks that are gone.
struct Stream {
    scanner: zepto_scanner,
    content: Content,
    error: Option<CString>,
}

/// What the batches of a stream have.
pub(crate) enum Content {
    Ticks(ColumnSet),
    Rows { fields: Fields, assembler: Assembler },
}

impl Content {
    fn schema(&self) -> SchemaRef {
        match self {
            Self::Ticks(columns) => zepto_arrow::schema(*columns),
            Self::Rows { fields, .. } => zepto_arrow::rows::schema(fields),
        }
    }

    /// The batch of a block. It is empty if the block completes no row.
    fn batch(&mut self, block: Block) -> Result<RecordBatch, ArrowError> {
        let timed = if let Self::Ticks(columns) = self { *columns } else { ColumnSet::TIME };
        if let times @ 1.. = zepto_arrow::LateTimes::of_block(&block, timed).total() {
            tracing::warn!(times, "times after 2262 are null in Arrow; a scan as ticks has them");
        }
        match self {
            Self::Ticks(columns) => zepto_arrow::batch(block, *columns),
            Self::Rows { fields, assembler } => {
                zepto_arrow::rows::batch(assembler.rows_of(block, fields.len()), fields)
            }
        }
    }
}

impl Stream {
    /// # Safety
    /// `stream` must come from `zepto_scan`, and be neither released nor in other use.
    unsafe fn of<'a>(stream: *const ArrowArrayStream) -> &'a mut Self {
        // SAFETY: guaranteed by the caller.
        let data = unsafe { &*stream }.private_data;
        // SAFETY: as above.
        unsafe { &mut *data.cast() }
    }

    /// Writes a result, or keeps its error and returns the number.
    ///
    /// # Safety
    /// `out` must be writable.
    unsafe fn answer<T>(&mut self, out: *mut T, result: Result<T, Failure>) -> c_int {
        // SAFETY: guaranteed by the caller.
        let written = result.map(|value| unsafe { out.write_unaligned(value) });
        let Err(Failure { status, text }) = written else { return 0 };
        self.error = CString::new(text.replace('\0', " ")).ok();
        Errno::raw_os_error(match status {
            ZEPTO_E_IO => Errno::IO,
            ZEPTO_E_GONE => Errno::STALE,
            _ => Errno::INVAL,
        })
    }
}

fn internal(error: ArrowError) -> Failure {
    Failure::new(ZEPTO_E_INTERNAL, error)
}

unsafe extern "C" fn get_schema(stream: *mut ArrowArrayStream, out: *mut ArrowSchema) -> c_int {
    // SAFETY: guaranteed by Arrow's specification.
    let stream = unsafe { Stream::of(stream) };
    let schema = FFI_ArrowSchema::try_from(&*stream.content.schema());
    // SAFETY: as above; both types are its struct.
    unsafe { stream.answer(out.cast(), schema.map_err(internal)) }
}

unsafe extern "C" fn get_next(stream: *mut ArrowArrayStream, out: *mut ArrowArray) -> c_int {
    // SAFETY: guaranteed by Arrow's specification.
    let stream = unsafe { Stream::of(stream) };
    let next = stream.scanner.next(|block| {
        let batch = stream.content.batch(block).map_err(internal)?;
        Ok(FFI_ArrowArray::new(&StructArray::from(batch).into_data()))
    });
    let next = next.map(|array| array.unwrap_or_else(FFI_ArrowArray::empty));
    // SAFETY: as above; both types are its struct.
    unsafe { stream.answer(out.cast(), next) }
}

unsafe extern "C" fn get_last_error(stream: *mut ArrowArrayStream) -> *const c_char {
    // SAFETY: guaranteed by Arrow's specification.
    unsafe { Stream::of(stream) }.error.as_ref().map_or(core::ptr::null(), |text| text.as_ptr())
}

unsafe extern "C" fn release(stream: *mut ArrowArrayStream) {
    // SAFETY: guaranteed by Arrow's specification.
    if let Some(stream) = unsafe { stream.as_mut() }.map(core::mem::take) {
        // SAFETY: the pointer comes from `Box::into_raw`.
        unsafe { Box::from_raw(stream.private_data.cast::<Stream>()) }.scanner.free();
    }
}

/// Reads ticks as a stream of Arrow batches, straight from their owners, as the cluster has them
/// now. The ticks of a symbol come together, in order of event time and sequence. Times are UTC,
/// prices and sizes exact decimals, and missing values null. The stream continues after a move or a
/// failover, and also after `client` is freed. One thread at a time may use it, but `get_next` is
/// not callback-safe. Call its `release`, or let an importer do so. Since 1.8.
/// [any thread] [not callback-safe]
///
/// A stream that has failed keeps its error. After `EIO`, an owner did not answer: try a new scan.
/// After `ESTALE`, some ticks no longer exist. See also `zepto_scan_missed`.
/// Times after 2262 are null.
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
    let open = |shared: &Arc<Shared>, parsed: ParsedSelection| {
        let content = Content::Ticks(parsed.selection.columns);
        Ok((zepto_scanner::open(shared, parsed)?, content))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { open_stream(client, selection, out, error, open) }
}

/// Runs the body of a function that makes a stream.
///
/// # Safety
/// Same as [`zepto_scan`].
pub(crate) unsafe fn open_stream(
    client: *const zepto_client,
    selection: *const zepto_selection,
    out: *mut ArrowArrayStream,
    error: *mut *mut zepto_error,
    open: impl FnOnce(&Arc<Shared>, ParsedSelection) -> Result<(zepto_scanner, Content), Failure>,
) -> zepto_status {
    if !out.is_null() {
        // SAFETY: guaranteed by the caller.
        unsafe { out.write(ArrowArrayStream::default()) };
    }
    let body = |shared: &Arc<Shared>, parsed: ParsedSelection| {
        if out.is_null() {
            return Err(Failure::null("out"));
        }
        let (scanner, content) = open(shared, parsed)?;
        let stream = ArrowArrayStream {
            get_schema: Some(get_schema),
            get_next: Some(get_next),
            get_last_error: Some(get_last_error),
            release: Some(release),
            private_data: Box::into_raw(Box::new(Stream { scanner, content, error: None })).cast(),
        };
        // SAFETY: as above.
        unsafe { out.write(stream) };
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_selection(client, selection, error, body) }
}

/// Returns, at the end of a stream, how many ticks retention has dropped before the scan reached
/// their symbols. The stream has ended with `ESTALE` then. Since 1.11. [callback-safe]
///
/// # Safety
/// `stream` must be NULL, or come from `zepto_scan` and be in no other thread's use.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_scan_missed(stream: *const ArrowArrayStream) -> u64 {
    // SAFETY: guaranteed by the caller.
    unsafe { scanner_of(stream) }.map_or(0, zepto_scanner::missed)
}

/// The scanner of a stream, unless that is NULL or released.
///
/// # Safety
/// Same as [`zepto_scan_missed`].
pub(crate) unsafe fn scanner_of<'a>(stream: *const ArrowArrayStream) -> Option<&'a zepto_scanner> {
    // SAFETY: guaranteed by the caller.
    let open = unsafe { stream.as_ref() }.filter(|stream| stream.release.is_some());
    // SAFETY: as above.
    open.map(|stream| &unsafe { Stream::of(stream) }.scanner)
}
