//! The gate stops all calls to UCX when the process exits.
//!
//! `exit` runs the destructors of UCX while other threads still run, and after that no function of
//! UCX may be called. Workers are destroyed before that, because the thread of UCX that serves them
//! does not survive the destructors either.

use super::sys::WorkerHandle;
use crate::transport::TransportError;
use core::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use core::time::Duration;
use std::sync::{Mutex, PoisonError, RwLock, RwLockReadGuard, TryLockError};
use zepto_core::lock::Lock;

/// Every thread holds a read lock while it is in UCX.
static GATE: RwLock<()> = RwLock::new(());
static IS_CLOSED: AtomicBool = AtomicBool::new(false);
/// The process that loaded UCX. A forked child destroys no workers.
static PROCESS: AtomicU32 = AtomicU32::new(0);
/// Attempts to get the write lock, for some seconds. All fail if a thread in UCX calls `exit`.
const ATTEMPTS: usize = 5_000;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(1);

/// Open workers, and the function that destroys each.
static OPEN: Mutex<Vec<Open>> = Mutex::new(Vec::new());

struct Open {
    worker: WorkerHandle,
    destroy: unsafe extern "C" fn(WorkerHandle),
}

// SAFETY: any thread may use a worker, one at a time, and this module uses it after all others.
unsafe impl Send for Open {}

/// Allows calls to UCX while it is held. Hold it only briefly.
pub struct Pass(#[expect(dead_code, reason = "held, never read")] RwLockReadGuard<'static, ()>);

/// Returns a pass, or `None` once the process exits.
#[inline]
pub fn enter() -> Option<Pass> {
    if IS_CLOSED.load(Ordering::Acquire) {
        return None;
    }
    let guard = GATE.read().unwrap_or_else(PoisonError::into_inner);
    // The gate may have closed while this thread waited.
    (!IS_CLOSED.load(Ordering::Acquire)).then_some(Pass(guard))
}

/// The reason why a call failed while the process exits.
pub const TOO_LATE: &str = "this process is exiting";

pub fn too_late(call: &'static str) -> TransportError {
    TransportError::Ucx { call, reason: TOO_LATE.into() }
}

/// Registers an open worker. The caller holds a pass.
pub fn register_worker(worker: WorkerHandle, destroy: unsafe extern "C" fn(WorkerHandle)) {
    OPEN.locked().push(Open { worker, destroy });
}

/// Removes a worker that is about to be destroyed. The caller holds a pass.
pub fn unregister_worker(worker: WorkerHandle) {
    OPEN.locked().retain(|open| open.worker != worker);
}

/// Closes the gate when the process exits. Call this after loading UCX: the last handler runs
/// first.
pub fn close_at_exit() {
    PROCESS.store(std::process::id(), Ordering::Release);
    // SAFETY: the function has no parameters and exists as long as the process.
    let registered = unsafe { libc::atexit(close) };
    debug_assert_eq!(registered, 0, "there is room for one more");
}

extern "C" fn close() {
    IS_CLOSED.store(true, Ordering::Release);
    if PROCESS.load(Ordering::Acquire) != std::process::id() {
        // A forked child shares its parent's sockets: destroying a worker would close connections
        // there.
        return;
    }
    for _ in 0..ATTEMPTS {
        match GATE.try_write() {
            Ok(_) | Err(TryLockError::Poisoned(_)) => return end_workers(),
            #[expect(clippy::disallowed_methods, reason = "the process is exiting")]
            Err(TryLockError::WouldBlock) => std::thread::sleep(ATTEMPT_PAUSE),
        }
    }
}

fn end_workers() {
    let open = core::mem::take(&mut *OPEN.locked());
    for Open { worker, destroy } in open {
        // SAFETY: the worker was not destroyed, and no thread uses it now or later.
        unsafe { destroy(worker) };
    }
}
