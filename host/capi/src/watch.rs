//! Calls a function of the program when the topology changes.

use crate::client::{self, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, not_in_callback};
use crate::listener::{Callback, Listener, SharedCallback, free};
use crate::status::*;
use core::ffi::c_void;
use core::time::Duration;
use std::sync::Arc;

/// Called with the new log index after the topology has changed. It must not throw. Functions that
/// are not [callback-safe] fail in it.
pub type zepto_change_fn = Option<unsafe extern "C" fn(user: *mut c_void, index: u64)>;

/// Called once, after the last use of `user`.
pub type zepto_drop_fn = Option<unsafe extern "C" fn(user: *mut c_void)>;

/// A watch. Free it with `zepto_watch_free`.
pub struct zepto_watch(Listener<ChangeFn>);

type ChangeFn = unsafe extern "C" fn(*mut c_void, u64);

/// Calls `changed` after every change of the topology, and once soon after this call. The calls
/// come from one of the library's threads, one at a time. `user_drop`, which may be NULL, is called
/// after the last call. On failure `user_drop` is not called. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `changed` callable with `user` from any thread, `out` writable,
/// `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_watch_open(
    client: *const zepto_client,
    changed: zepto_change_fn,
    user: *mut c_void,
    user_drop: zepto_drop_fn,
    out: *mut *mut zepto_watch,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |client: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        not_in_callback()?;
        let changed = changed.ok_or_else(|| Failure::null("changed"))?;
        let callback = Callback { function: changed, user, dropped: user_drop };
        let listener = Listener::new(Arc::clone(&client.shared), callback);
        client.shared.spawn(watch(client.shared.client.clone(), listener.callback()));
        out.put(zepto_watch(listener))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { client::with_client(client, error, body) }
}

/// Reports changes until the watch is freed.
async fn watch(client: ::zepto_client::Client, callback: SharedCallback<ChangeFn>) {
    /// Maximum time until the task notices that the watch is freed.
    const CHECK_INTERVAL: Duration = Duration::from_millis(500);
    let mut known = 0;
    loop {
        let is_newer = |placement: &zepto_core::topology::Placement| placement.index > known;
        let changed = client.wait_until("change", CHECK_INTERVAL, is_newer).await.is_ok();
        let called = callback.with(|callback| {
            if changed {
                known = client.view().index();
                // SAFETY: the caller guarantees that `user` fits the function until it is dropped.
                callback.call(|changed, user| unsafe { changed(user, known) });
            }
        });
        if called.is_none() {
            return;
        }
    }
}

/// Ends and frees a watch. When the call returns, no callback runs and `user_drop` has been called.
/// In a callback the call is refused and frees nothing. [any thread] [not callback-safe]
///
/// # Safety
/// `watch` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_watch_free(watch: *mut zepto_watch) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { free(watch, |watch| watch.0) }
}
