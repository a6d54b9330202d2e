//! Calls a function of the program when the topology changes.

use crate::client::{self, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, not_in_callback, run_callback};
use crate::listener::{Listener, User, free};
use crate::members::zepto_member;
use crate::status::*;
use ::zepto_client::NodeChange;
use core::ffi::c_void;
use core::time::Duration;
use std::sync::Arc;
use tokio::sync::Notify;
use zepto_cluster::topology::Placement;

/// A node takes part: for the first time, or again. Since 1.8.
pub const ZEPTO_NODE_JOINED: u32 = 1;
/// A node was seen leaving, and is gone. Since 1.8.
pub const ZEPTO_NODE_LEFT: u32 = 2;
/// An active node is gone: it was declared dead, or has stopped or started again. Since 1.8.
pub const ZEPTO_NODE_LOST: u32 = 3;

/// Called with the new log index after the topology has changed. It must not throw. Functions that
/// are not [callback-safe] fail in it.
pub type zepto_change_fn = Option<unsafe extern "C" fn(user: *mut c_void, index: u64)>;

/// Called with a `ZEPTO_NODE_*` and its member; one that is gone is described as it was before. The
/// member is valid only during the call. The function must not throw. Functions that are not
/// [callback-safe] fail in it.
pub type zepto_node_fn =
    Option<unsafe extern "C" fn(user: *mut c_void, change: u32, member: *const zepto_member)>;

/// Called once, after the last use of `user`.
pub type zepto_drop_fn = Option<unsafe extern "C" fn(user: *mut c_void)>;

/// A watch. Free it with `zepto_watch_free`.
pub struct zepto_watch(Listener);

/// Calls `changed` after every change of the topology, and once soon after this call. The calls
/// come from one thread, which the watch has for itself. `user_drop`, which may be NULL, is called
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
    let report = changed.map(|changed| {
        // SAFETY: the caller guarantees that `user` fits the function until it is dropped.
        move |user: User, _: &_, new: &Placement| unsafe { changed(user.get(), new.index) }
    });
    // SAFETY: guaranteed by the caller.
    unsafe { open(client, report, user, user_drop, out, error) }
}

/// Like `zepto_watch_open`, but calls `changed` for each node that joins, leaves or is lost from
/// now on. Since 1.8. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_watch_open`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_watch_nodes(
    client: *const zepto_client,
    changed: zepto_node_fn,
    user: *mut c_void,
    user_drop: zepto_drop_fn,
    out: *mut *mut zepto_watch,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let report = changed.map(|changed| {
        move |user: User, old: &Placement, new: &Placement| {
            for (change, member) in NodeChange::between(old, new) {
                let (change, member) = match change {
                    NodeChange::Joined => (ZEPTO_NODE_JOINED, zepto_member::of(member, new)),
                    NodeChange::Left => (ZEPTO_NODE_LEFT, zepto_member::of(member, old)),
                    NodeChange::Lost => (ZEPTO_NODE_LOST, zepto_member::of(member, old)),
                };
                // SAFETY: the caller guarantees that `user` fits the function until it is dropped.
                unsafe { changed(user.get(), change, &raw const member) };
            }
        }
    });
    // SAFETY: guaranteed by the caller.
    unsafe { open(client, report, user, user_drop, out, error) }
}

/// Opens a watch that passes the earlier and the new placement to `report`: at once, and after each
/// change.
///
/// # Safety
/// Same as `zepto_watch_open`.
unsafe fn open(
    client: *const zepto_client,
    report: Option<impl Fn(User, &Placement, &Placement) + Send + 'static>,
    user: *mut c_void,
    user_drop: zepto_drop_fn,
    out: *mut *mut zepto_watch,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        not_in_callback()?;
        let report = report.ok_or_else(|| Failure::null("changed"))?;
        let own = Arc::clone(shared);
        let mut old = shared.client.view();
        let wakeup = Arc::new(Notify::new());
        let woken = Arc::clone(&wakeup);
        let run = move |user, is_ended: &dyn Fn() -> bool| {
            while !is_ended() {
                let new = own.client.view();
                run_callback(|| report(user, old.placement(), new.placement()));
                old = new;
                let is_newer = |placement: &Placement| placement.index > old.index();
                own.handle.block_on(async {
                    tokio::select! {
                        _ = own.client.wait_until("a change", Duration::MAX, is_newer) => {}
                        () = woken.notified() => {}
                    }
                });
            }
        };
        out.put(zepto_watch(Listener::start(
            shared,
            user,
            user_drop,
            move || wakeup.notify_one(),
            run,
        )?))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { client::with_client(client, error, body) }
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
