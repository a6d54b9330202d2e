//! Common parts of all handles, and the boundary that no panic crosses.

use crate::error::{Failure, zepto_error};
use crate::fork;
use crate::status::*;
use core::any::Any;
use core::cell::Cell;
use core::sync::atomic::{AtomicU8, Ordering};
use std::panic::{AssertUnwindSafe, catch_unwind};

const OPEN: u8 = 0;
const CLOSED: u8 = 1;
const BROKEN: u8 = 2;

/// Whether a handle may be used.
#[derive(Debug)]
pub(crate) struct HandleState {
    generation: u32,
    phase: AtomicU8,
}

impl HandleState {
    /// The state of a handle that this process opens now.
    pub fn new() -> Self {
        Self { generation: fork::generation(), phase: AtomicU8::new(OPEN) }
    }

    /// Whether the handle may be used.
    #[inline(always)]
    pub fn is_open(&self) -> bool {
        self.phase.load(Ordering::Relaxed) == OPEN && fork::is_current(self.generation)
    }

    /// `ZEPTO_OK`, or the reason why the handle may not be used.
    #[inline]
    pub fn status(&self) -> zepto_status {
        if self.is_open() { ZEPTO_OK } else { self.failure_status() }
    }

    #[cold]
    fn failure_status(&self) -> zepto_status {
        let is_broken = self.phase.load(Ordering::Relaxed) == BROKEN;
        if is_broken { ZEPTO_E_PANIC } else { ZEPTO_E_BAD_STATE }
    }

    /// Like [`Self::status`], with a text.
    pub fn check(&self) -> Result<(), Failure> {
        match self.status() {
            ZEPTO_OK => Ok(()),
            ZEPTO_E_PANIC => Err(Failure::new(
                ZEPTO_E_PANIC,
                "an earlier call panicked; this handle can only be freed",
            )),
            status if self.is_same_process() => Err(Failure::new(status, "the handle is closed")),
            status => Err(Failure::new(status, "this process was forked; open a new handle in it")),
        }
    }

    /// Whether this process opened the handle. A forked child has no threads to wait for.
    pub fn is_same_process(&self) -> bool {
        fork::is_current(self.generation)
    }

    /// From now on the handle can only be freed.
    pub fn close(&self) {
        self.phase.store(CLOSED, Ordering::Relaxed);
    }

    fn mark_broken(&self) {
        self.phase.store(BROKEN, Ordering::Relaxed);
    }
}

/// Runs the body of a C function. Reports failures through `error`. A panic stops here and breaks
/// the handle.
///
/// # Safety
/// `error` must be NULL or writable.
pub(crate) unsafe fn call(
    state: Option<&HandleState>,
    error: *mut *mut zepto_error,
    body: impl FnOnce() -> Result<(), Failure>,
) -> zepto_status {
    if !error.is_null() {
        // SAFETY: guaranteed by the caller. After success `error` is NULL, so nothing has to be
        // freed.
        unsafe { error.write(core::ptr::null_mut()) };
    }
    let checked = state.map_or(Ok(()), HandleState::check);
    let done = checked.and_then(|()| catch_panic(state, body)?);
    match done {
        Ok(()) => ZEPTO_OK,
        // SAFETY: guaranteed by the caller.
        Err(failure) => unsafe { failure.hand_out(error) },
    }
}

/// Runs code that may panic, and returns the panic message as an error.
#[inline(always)]
pub(crate) fn catch_panic<R>(
    state: Option<&HandleState>,
    body: impl FnOnce() -> R,
) -> Result<R, Failure> {
    match catch_unwind(AssertUnwindSafe(body)) {
        Ok(done) => Ok(done),
        Err(payload) => Err(on_panic(state, payload)),
    }
}

#[cold]
#[inline(never)]
fn on_panic(state: Option<&HandleState>, payload: Box<dyn Any + Send>) -> Failure {
    if let Some(state) = state {
        state.mark_broken();
    }
    let text = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| payload.downcast_ref::<String>().cloned());
    // Dropping the payload of a panic may panic again.
    if let Err(again) = catch_unwind(AssertUnwindSafe(|| drop(payload))) {
        core::mem::forget(again);
    }
    Failure::new(ZEPTO_E_PANIC, format_args!("panic: {}", text.unwrap_or_default()))
}

/// Converts a pointer from C to a reference.
///
/// # Safety
/// `handle` must be NULL or a valid handle that is not freed during its use.
pub(crate) unsafe fn get<'a, T>(handle: *const T, what: &str) -> Result<&'a T, Failure> {
    // SAFETY: guaranteed by the caller.
    unsafe { handle.as_ref() }.ok_or_else(|| Failure::null(what))
}

/// Converts an array from C to a slice.
///
/// # Safety
/// `first` must be readable for `count` elements, or `count` must be 0.
pub(crate) unsafe fn slice<'a, T>(first: *const T, count: usize) -> &'a [T] {
    if count == 0 {
        return &[];
    }
    // SAFETY: guaranteed by the caller.
    unsafe { core::slice::from_raw_parts(first, count) }
}

/// The place at which a function returns a new handle. It has NULL until the function succeeds.
pub(crate) struct Out<T>(*mut *mut T);

impl<T> Out<T> {
    /// # Safety
    /// `out` must be NULL, or writable until the function returns.
    pub unsafe fn clear(out: *mut *mut T, what: &str) -> Result<Self, Failure> {
        if out.is_null() {
            return Err(Failure::null(what));
        }
        // SAFETY: guaranteed by the caller.
        unsafe { out.write(core::ptr::null_mut()) };
        Ok(Self(out))
    }

    /// Gives the value to the program, as the result of the function.
    pub fn put(self, value: T) -> Result<(), Failure> {
        // SAFETY: the caller of `clear` has guaranteed that the place is writable.
        unsafe { self.0.write(Box::into_raw(Box::new(value))) };
        Ok(())
    }
}

/// Frees a handle that owns nothing but memory.
///
/// # Safety
/// `handle` must be NULL or come from `Box::into_raw`, and must not be used afterwards.
pub(crate) unsafe fn destroy<T>(handle: *mut T) {
    if !handle.is_null() {
        // SAFETY: guaranteed by the caller.
        drop(unsafe { Box::from_raw(handle) });
    }
}

thread_local! {
    static IN_CALLBACK: Cell<bool> = const { Cell::new(false) };
}

/// Runs a callback of the program. Functions that block are refused until it returns.
pub(crate) fn run_callback(call: impl FnOnce()) {
    // Callbacks may nest: a function called from one may log, which calls the log callback.
    let outer = IN_CALLBACK.replace(true);
    call();
    IN_CALLBACK.set(outer);
}

/// Fails in a callback, where blocking could deadlock.
pub(crate) fn not_in_callback() -> Result<(), Failure> {
    if IN_CALLBACK.get() {
        let text = "this function blocks and cannot be called from a callback";
        return Err(Failure::new(ZEPTO_E_REENTRANT, text));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{zepto_error_code, zepto_error_free, zepto_error_message};

    /// Returns the status and the error text that a C program would get.
    fn call_from_c(
        state: &HandleState,
        body: impl FnOnce() -> Result<(), Failure>,
    ) -> (zepto_status, String) {
        let mut error = core::ptr::null_mut();
        // SAFETY: `error` is writable.
        let status = unsafe { call(Some(state), &raw mut error, body) };
        // SAFETY: `error` is NULL or valid.
        assert_eq!(unsafe { zepto_error_code(error) }, status);
        // SAFETY: as above.
        let text = unsafe { zepto_error_message(error) };
        // SAFETY: the text lives as long as the error.
        let text = unsafe { text.read("text") }.unwrap().to_owned();
        // SAFETY: the error is not used again.
        unsafe { zepto_error_free(error) };
        (status, text)
    }

    struct PanicsOnDrop;

    impl Drop for PanicsOnDrop {
        fn drop(&mut self) {
            panic!("again");
        }
    }

    #[test]
    fn panic_becomes_status_and_breaks_handle() {
        let state = HandleState::new();
        assert_eq!(call_from_c(&state, || Ok(())), (ZEPTO_OK, String::new()));
        let panicked = call_from_c(&state, || panic!("on purpose"));
        assert_eq!(panicked, (ZEPTO_E_PANIC, "panic: on purpose".into()));
        let (status, text) = call_from_c(&state, || Ok(()));
        assert_eq!((status, state.status()), (ZEPTO_E_PANIC, ZEPTO_E_PANIC));
        assert!(text.contains("can only be freed"), "{text}");
        // A payload that panics when it is dropped.
        let state = HandleState::new();
        assert_eq!(call_from_c(&state, || std::panic::panic_any(PanicsOnDrop)).0, ZEPTO_E_PANIC);
    }

    #[test]
    fn closed_handle_returns_bad_state() {
        let state = HandleState::new();
        state.close();
        assert_eq!(
            call_from_c(&state, || Ok(())),
            (ZEPTO_E_BAD_STATE, "the handle is closed".into())
        );
    }

    #[test]
    fn error_pointer_may_be_null() {
        // SAFETY: `error` may be NULL.
        let status = unsafe { call(None, core::ptr::null_mut(), || Err(Failure::null("x"))) };
        assert_eq!(status, ZEPTO_E_INVALID);
    }

    #[test]
    fn callbacks_cannot_call_blocking_functions() {
        assert!(not_in_callback().is_ok());
        run_callback(|| assert_eq!(not_in_callback().unwrap_err().status, ZEPTO_E_REENTRANT));
        assert!(not_in_callback().is_ok());
    }
}
