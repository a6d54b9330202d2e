//! Callbacks of the program. Each watch and each subscription has one thread, which calls its
//! callback until the handle is freed.

use crate::client::{Shared, release};
use crate::error::Failure;
use crate::handle::{HandleState, catch_panic, not_in_callback, run_callback};
use crate::signals;
use crate::status::*;
use crate::watch::zepto_drop_fn;
use core::cell::Cell;
use core::ffi::c_void;
use core::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};

/// The argument that the program gets back in its callback.
#[derive(Clone, Copy)]
pub(crate) struct User(*mut c_void);

// SAFETY: the caller guarantees that the library's threads may use `user`.
unsafe impl Send for User {}

impl User {
    pub fn get(self) -> *mut c_void {
        self.0
    }
}

/// Owns the argument of a callback, and tells the program when it is no longer used.
pub(crate) struct OwnedUser {
    pub user: User,
    dropped: zepto_drop_fn,
}

impl OwnedUser {
    pub fn new(user: *mut c_void, dropped: zepto_drop_fn) -> Self {
        Self { user: User(user), dropped }
    }
}

impl Drop for OwnedUser {
    fn drop(&mut self) {
        if let Some(dropped) = self.dropped {
            // SAFETY: the caller guarantees that `user` fits the function; this is its last use.
            run_callback(|| unsafe { dropped(self.user.0) });
        }
    }
}

thread_local! {
    static IS_LISTENER: Cell<bool> = const { Cell::new(false) };
}

/// The inside of a watch or a subscription.
pub(crate) struct Listener {
    state: HandleState,
    shared: Arc<Shared>,
    is_ended: Arc<AtomicBool>,
    wake: Box<dyn Fn()>,
    thread: JoinHandle<()>,
    user: OwnedUser,
}

impl Listener {
    /// Starts the thread. `run` must return once its second argument says that the handle is being
    /// freed; `wake` must end any wait of `run`. After a failure `user_drop` is not called.
    pub fn start(
        shared: &Arc<Shared>,
        user: *mut c_void,
        user_drop: zepto_drop_fn,
        wake: impl Fn() + 'static,
        run: impl FnOnce(User, &dyn Fn() -> bool) + Send + 'static,
    ) -> Result<Self, Failure> {
        let is_ended = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_ended);
        let lent = User(user);
        let listen = move || {
            signals::set_library_mask();
            IS_LISTENER.set(true);
            run(lent, &|| flag.load(Ordering::Acquire));
        };
        let builder = Builder::new().name("zepto-callback".into());
        let thread = signals::blocked(|| builder.spawn(listen));
        let thread = thread.map_err(|error| {
            Failure::new(ZEPTO_E_IO, format!("cannot start a thread for the callback: {error}"))
        })?;
        let user = OwnedUser::new(user, user_drop);
        Ok(Self {
            state: HandleState::new(),
            shared: Arc::clone(shared),
            is_ended,
            wake: Box::new(wake),
            thread,
            user,
        })
    }

    /// Waits for the thread, and drops the argument of the callback.
    fn close(self) -> zepto_status {
        if !self.state.is_same_process() {
            // After a `fork`, the child process does not have the thread.
            core::mem::forget(self);
            return ZEPTO_OK;
        }
        let Self { state, shared, is_ended, wake, thread, user } = self;
        let freed = catch_panic(None, || {
            is_ended.store(true, Ordering::Release);
            wake();
            let joined = thread.join();
            drop((wake, user));
            release(&state, shared);
            joined
        });
        if matches!(freed, Ok(Ok(()))) { ZEPTO_OK } else { ZEPTO_E_PANIC }
    }
}

/// Frees a watch or a subscription.
///
/// # Safety
/// `handle` must be NULL or a valid handle, and must not be used afterwards.
pub(crate) unsafe fn free<H>(handle: *mut H, listener_of: fn(H) -> Listener) -> zepto_status {
    if handle.is_null() {
        return ZEPTO_OK;
    }
    // A thread must not wait for itself, nor two for each other.
    if not_in_callback().is_err() || IS_LISTENER.get() {
        return ZEPTO_E_REENTRANT;
    }
    // SAFETY: guaranteed by the caller; the pointer comes from `Box::into_raw`.
    listener_of(*unsafe { Box::from_raw(handle) }).close()
}
