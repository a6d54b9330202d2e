//! Keeps asynchronous signals away from the library's threads, so that the program's own threads
//! receive them, and a write to a closed connection does not end the program.
//!
//! A thread inherits the mask of its creator. So a thread of the program blocks these signals while
//! it may create one, but never while it waits.

use core::ffi::c_int;
use core::future::poll_fn;
use core::pin::pin;

const SIG_BLOCK: c_int = 0;
const SIG_SETMASK: c_int = 2;
/// SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV and SIGSYS. A fault whose signal is blocked
/// ends the process without calling its handler.
const SYNCHRONOUS: [c_int; 7] = [4, 5, 6, 7, 8, 11, 31];

// The references are valid pointers, and these functions fail only for an invalid number.
unsafe extern "C" {
    safe fn sigfillset(set: &mut Signals) -> c_int;
    safe fn sigdelset(set: &mut Signals, signal: c_int) -> c_int;
    safe fn pthread_sigmask(how: c_int, set: &Signals, old: Option<&mut Signals>) -> c_int;
}

/// `sigset_t` of the C libraries of Linux: 1024 bits.
#[derive(Default)]
#[repr(C)]
struct Signals([u64; 16]);

impl Signals {
    fn asynchronous() -> Self {
        let mut set = Self::default();
        sigfillset(&mut set);
        for signal in SYNCHRONOUS {
            sigdelset(&mut set, signal);
        }
        set
    }
}

/// Restores the mask of this thread when it is dropped.
#[derive(Default)]
struct Saved {
    mask: Signals,
}

impl Drop for Saved {
    fn drop(&mut self) {
        pthread_sigmask(SIG_SETMASK, &self.mask, None);
    }
}

/// Runs a short call that may create threads, with asynchronous signals blocked.
pub(crate) fn blocked<R>(create: impl FnOnce() -> R) -> R {
    let mut saved = Saved::default();
    pthread_sigmask(SIG_BLOCK, &Signals::asynchronous(), Some(&mut saved.mask));
    create()
}

/// The same for each poll of a future. Signals arrive while it waits.
pub(crate) async fn blocked_in_polls<R>(future: impl Future<Output = R>) -> R {
    let mut future = pin!(future);
    poll_fn(|context| blocked(|| future.as_mut().poll(context))).await
}

/// Sets the mask of a new library thread, whose creator may have blocked synchronous signals too.
pub(crate) fn set_library_mask() {
    pthread_sigmask(SIG_SETMASK, &Signals::asynchronous(), None);
}
