//! Passes new ticks of a series to a callback.

use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, run_callback};
use crate::listener::{Listener, User, free};
use crate::query::{ParsedQuery, with_query, zepto_query};
use crate::status::*;
use crate::tick::zepto_tick;
use crate::watch::zepto_drop_fn;
use ::zepto_client::query::Series;
use core::ffi::c_void;
use core::time::Duration;
use std::sync::Arc;

/// Called with new ticks in the order in which their owner took them. Ticks arrive once the
/// declared number of copies have them. The array is valid only during the call. The function must
/// not throw. Functions that are not [callback-safe] fail in it.
pub type zepto_ticks_fn =
    Option<unsafe extern "C" fn(user: *mut c_void, ticks: *const zepto_tick, count: usize)>;

/// A subscription. Free it with `zepto_subscription_free`.
pub struct zepto_subscription(pub(crate) Listener);

/// Calls `take` with every new tick of a series, of every kind. The calls come from one thread,
/// which the subscription has for itself. `query` supplies symbol, table, limit (maximum ticks in a
/// call) and timeout; other fields are ignored. A new symbol gets an id. A slow callback delays
/// later ticks, and misses ticks that retention drops meanwhile. If all copies of the partition are
/// lost, the subscription continues with the ticks that come afterwards. `user_drop`, which may be
/// NULL, is called after the last call. On failure `user_drop` is not called.
/// `zepto_subscribe_events` takes many symbols, kinds and a start, and reports gaps.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `query` readable, `take` callable with `user` from any thread,
/// `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscribe(
    client: *const zepto_client,
    query: *const zepto_query,
    take: zepto_ticks_fn,
    user: *mut c_void,
    user_drop: zepto_drop_fn,
    out: *mut *mut zepto_subscription,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, limit, .. }| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        let take = take.ok_or_else(|| Failure::null("take"))?;
        let symbol = series.symbol.clone();
        let ticks = shared.block_on(client.subscribe(Series { kinds: None, ..series }))??;
        let mut ticks = ticks.limit(limit);
        let waker = ticks.waker();
        let run = move |user: User, is_ended: &dyn Fn() -> bool| {
            let mut has_failed = false;
            while !is_ended() {
                let polled = ticks.wait(Duration::MAX);
                if let (Err(error), false) = (&polled, has_failed) {
                    tracing::warn!(%error, symbol, "a subscription gets no ticks for now");
                }
                has_failed = polled.is_err();
                if let Ok(new @ [_, ..]) = polled.as_deref().map(zepto_tick::all) {
                    // SAFETY: the caller guarantees that `user` fits the function until it is
                    // dropped; the ticks are readable during the call.
                    run_callback(|| unsafe { take(user.get(), new.as_ptr(), new.len()) });
                }
            }
        };
        let listener = Listener::start(shared, user, user_drop, move || waker.wake(), run)?;
        out.put(zepto_subscription(listener))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

/// Ends and frees a subscription. When the call returns, no callback runs and `user_drop` has been
/// called. In a callback the call is refused and frees nothing. [any thread] [not callback-safe]
///
/// # Safety
/// `subscription` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscription_free(
    subscription: *mut zepto_subscription,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { free(subscription, |subscription| subscription.0) }
}
