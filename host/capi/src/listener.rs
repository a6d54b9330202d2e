//! Callbacks of the program: called from the library's threads until their handle is freed.

use crate::client::{Shared, release};
use crate::handle::{HandleState, catch_panic, not_in_callback, run_callback};
use crate::status::*;
use crate::watch::zepto_drop_fn;
use core::ffi::c_void;
use std::sync::{Arc, Mutex};
use zepto_core::lock::Lock;

/// A function pointer of the program, with its argument.
pub(crate) struct Callback<F> {
    pub function: F,
    pub user: *mut c_void,
    pub dropped: zepto_drop_fn,
}

// SAFETY: the caller guarantees that the library's threads may use `user`, one at a time. A
// function pointer may be called from any thread.
unsafe impl<F> Send for Callback<F> {}

impl<F> Drop for Callback<F> {
    fn drop(&mut self) {
        if let Some(dropped) = self.dropped {
            // SAFETY: the caller guarantees that `user` fits the function; this is its last use.
            run_callback(|| unsafe { dropped(self.user) });
        }
    }
}

/// A callback that a task and a handle share. Empty once the handle is freed.
pub(crate) struct SharedCallback<F>(Arc<Mutex<Option<Callback<F>>>>);

impl<F> Clone for SharedCallback<F> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<F> SharedCallback<F> {
    /// Passes the callback to `act`, or returns `None` once the handle is freed.
    pub fn with<R>(&self, act: impl FnOnce(&Callback<F>) -> R) -> Option<R> {
        self.0.locked().as_ref().map(act)
    }
}

impl<F> Callback<F> {
    /// Calls the function from a task. It may block: tokio moves this thread's other tasks to other
    /// threads.
    pub fn call(&self, call: impl FnOnce(&F, *mut c_void)) {
        tokio::task::block_in_place(|| run_callback(|| call(&self.function, self.user)));
    }
}

/// The inside of a watch or a subscription.
pub(crate) struct Listener<F> {
    state: HandleState,
    shared: Arc<Shared>,
    callback: SharedCallback<F>,
}

impl<F> Listener<F> {
    pub fn new(shared: Arc<Shared>, callback: Callback<F>) -> Self {
        let callback = SharedCallback(Arc::new(Mutex::new(Some(callback))));
        Self { state: HandleState::new(), shared, callback }
    }

    pub fn callback(&self) -> SharedCallback<F> {
        self.callback.clone()
    }

    /// Waits for a running call, and drops the callback.
    fn close(self) -> zepto_status {
        let Self { state, shared, callback } = self;
        if !state.is_same_process() {
            // A thread that the child does not have may hold the lock forever.
            core::mem::forget((shared, callback));
            return ZEPTO_OK;
        }
        let freed = catch_panic(None, || {
            drop(callback.0.locked().take());
            release(&state, shared);
        });
        freed.map_or(ZEPTO_E_PANIC, |()| ZEPTO_OK)
    }
}

/// Frees a watch or a subscription.
///
/// # Safety
/// `handle` must be NULL or a valid handle, and must not be used afterwards.
pub(crate) unsafe fn free<H, F>(handle: *mut H, listener_of: fn(H) -> Listener<F>) -> zepto_status {
    if handle.is_null() {
        return ZEPTO_OK;
    }
    if let Err(failure) = not_in_callback() {
        return failure.status;
    }
    // SAFETY: guaranteed by the caller; the pointer comes from `Box::into_raw`.
    listener_of(*unsafe { Box::from_raw(handle) }).close()
}
