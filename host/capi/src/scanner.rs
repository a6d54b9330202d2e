//! A scan as plain ticks. The stream of Arrow batches is built on it.

use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{HandleState, Out, call, catch_panic, get, not_in_callback};
use crate::selection::{ParsedSelection, with_selection, zepto_selection};
use crate::status::*;
use crate::ticks::zepto_ticks;
use ::zepto_client::scan::{Block, Scan};
use ::zepto_client::subscriber::Position;
use ::zepto_client::{ClientError, Refusal};
use std::sync::{Arc, Mutex, MutexGuard};

/// A scan in progress. Free it with `zepto_scanner_free`.
pub struct zepto_scanner {
    state: HandleState,
    scan: Mutex<ScanState>,
    /// Keeps the threads of the client running, so it is dropped last.
    shared: Arc<Shared>,
}

struct ScanState {
    scan: Scan,
    /// The first failure, which every later call returns again.
    failed: Option<Failure>,
}

impl zepto_scanner {
    pub(crate) fn open(
        shared: &Arc<Shared>,
        ParsedSelection { client, selection, .. }: ParsedSelection,
    ) -> Result<Self, Failure> {
        let scan =
            Mutex::new(ScanState { scan: shared.block_on(client.scan(selection))??, failed: None });
        Ok(Self { state: HandleState::new(), scan, shared: Arc::clone(shared) })
    }

    /// Waits for the next block, and converts it; `None` after the last one.
    pub(crate) fn next<T>(
        &self,
        convert: impl FnOnce(Block) -> Result<T, Failure>,
    ) -> Result<Option<T>, Failure> {
        self.state.check()?;
        not_in_callback()?;
        let ScanState { scan, failed } = &mut *self.lock()?;
        failed.clone().map_or(Ok(()), Err)?;
        let next = catch_panic(Some(&self.state), || self.block(scan)?.map(convert).transpose())?;
        next.inspect_err(|failure| *failed = Some(failure.clone()))
    }

    fn lock(&self) -> Result<MutexGuard<'_, ScanState>, Failure> {
        let taken = |_| Failure::new(ZEPTO_E_BAD_STATE, "another thread is reading the scan");
        self.scan.try_lock().map_err(taken)
    }

    pub(crate) fn position(&self) -> Result<Position, Failure> {
        self.state.check()?;
        Ok(self.lock()?.scan.position())
    }

    fn block(&self, scan: &mut Scan) -> Result<Option<Block>, Failure> {
        self.shared.block_on(scan.next_block())?.map_err(failure_of)
    }

    pub(crate) fn missed(&self) -> u64 {
        self.scan.try_lock().map_or(0, |state| state.scan.missed())
    }

    pub(crate) fn free(self) -> zepto_status {
        if !self.state.is_same_process() {
            // A forked child has none of its threads.
            core::mem::forget(self);
            return ZEPTO_OK;
        }
        catch_panic(None, || drop(self)).map_or(ZEPTO_E_PANIC, |()| ZEPTO_OK)
    }
}

/// The status of a failed scan: `ZEPTO_E_GONE` if ticks no longer exist, and `ZEPTO_E_IO` if a new
/// scan may succeed.
fn failure_of(error: ClientError) -> Failure {
    use ClientError::{Failed, NotReady, Refused, Unknown};
    match error {
        Failed(text) => Failure::new(ZEPTO_E_GONE, text),
        Refused { reason: Refusal::Malformed, .. } => error.into(),
        Refused { .. } | Unknown(_) | NotReady(_) => Failure::new(ZEPTO_E_IO, error),
        _ => error.into(),
    }
}

/// Like `zepto_scan`, but for plain ticks. Fields of columns that are not selected are 0.
/// Since 1.11. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `selection` and its names readable, `out` writable, `error`
/// NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_scanner_open(
    client: *const zepto_client,
    selection: *const zepto_selection,
    out: *mut *mut zepto_scanner,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let out = unsafe { Out::clear(out, "out") };
    let body = |shared: &Arc<Shared>, parsed| out?.put(zepto_scanner::open(shared, parsed)?);
    // SAFETY: guaranteed by the caller.
    unsafe { with_selection(client, selection, error, body) }
}

/// Waits for the next ticks, at least one. After the last ones, `out` receives NULL. A scan that
/// has failed keeps its status. After `ZEPTO_E_IO`, an owner did not answer: try a new scan. After
/// `ZEPTO_E_GONE`, some ticks no longer exist. Since 1.11.
/// [one thread at a time] [not callback-safe]
///
/// # Safety
/// `scanner` must be a valid handle, `out` writable, `error` NULL or writable.
#[must_use]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_scanner_next(
    scanner: *mut zepto_scanner,
    out: *mut *mut zepto_ticks,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let scanner = unsafe { get(scanner, "scanner") }?;
        scanner.next(|block| out.put(zepto_ticks::of_block(block))).map(drop)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { call(None, error, body) }
}

/// Returns how many ticks retention has dropped before the scan reached their symbols. It is 0
/// until all other ticks are delivered, and the scan has ended with `ZEPTO_E_GONE`. Since 1.11.
/// [one thread at a time] [callback-safe]
///
/// # Safety
/// `scanner` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_scanner_missed(scanner: *const zepto_scanner) -> u64 {
    // SAFETY: guaranteed by the caller.
    unsafe { scanner.as_ref() }.map_or(0, zepto_scanner::missed)
}

/// Ends and frees a scan. Its ticks stay valid. Since 1.11. [any thread] [not callback-safe]
///
/// # Safety
/// `scanner` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_scanner_free(scanner: *mut zepto_scanner) -> zepto_status {
    match not_in_callback() {
        _ if scanner.is_null() => ZEPTO_OK,
        // SAFETY: guaranteed by the caller; the pointer comes from `Box::into_raw`.
        Ok(()) => unsafe { Box::from_raw(scanner) }.free(),
        Err(failure) => failure.status,
    }
}
