//! The ticks of a series, page by page.

use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, destroy};
use crate::query::{ParsedQuery, with_query, zepto_query};
use crate::status::*;
use crate::tick::zepto_tick;
use ::zepto_client::query::{Position, TickPage};
use std::sync::Arc;

/// Ticks in order of event time and sequence. Free them with `zepto_ticks_free`.
pub struct zepto_ticks {
    /// The name of all ticks, or one for each tick.
    names: Vec<String>,
    ticks: Vec<zepto_tick>,
    next: Option<Position>,
}

impl zepto_ticks {
    pub(crate) fn rows(&self) -> &[zepto_tick] {
        &self.ticks
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    /// The index of a row's name among [`Self::names`].
    pub(crate) fn name_place(&self, row: usize) -> usize {
        if self.names.len() == 1 { 0 } else { row }
    }
}

/// Returns a page of the ticks of a series: the page after `after`, or the first one if `after` is
/// NULL. If the query selects no kinds, all kinds are returned. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_ohlcv`; `after` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_range(
    client: *const zepto_client,
    query: *const zepto_query,
    after: *const zepto_ticks,
    out: *mut *mut zepto_ticks,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, range, limit, .. }| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let after = unsafe { after.as_ref() };
        let was_last = || Failure::new(ZEPTO_E_NOT_FOUND, "`after` was the last page");
        let after = after.map(|page| page.next.ok_or_else(was_last)).transpose()?;
        let (symbol, pages) = (series.symbol.clone(), client.ticks(series, range));
        let TickPage { ticks, next } = shared.block_on(pages.page_after(after, limit))??;
        let ticks = ticks.iter().map(zepto_tick::of).collect();
        out.put(zepto_ticks { names: vec![symbol], ticks, next })
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

/// Returns the number of ticks; 0 for NULL. [any thread] [callback-safe]
///
/// # Safety
/// `ticks` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ticks_count(ticks: *const zepto_ticks) -> usize {
    // SAFETY: guaranteed by the caller.
    unsafe { ticks.as_ref() }.map_or(0, |ticks| ticks.ticks.len())
}

/// Returns the array of ticks; NULL if there are none. [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_ticks_count`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ticks_data(ticks: *const zepto_ticks) -> *const zepto_tick {
    // SAFETY: guaranteed by the caller.
    let ticks = unsafe { ticks.as_ref() };
    match ticks {
        Some(ticks) if !ticks.ticks.is_empty() => ticks.ticks.as_ptr(),
        _ => core::ptr::null(),
    }
}

/// Returns 1 if there are more ticks: pass this page as `after` to get the next one.
/// [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_ticks_count`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ticks_more(ticks: *const zepto_ticks) -> i32 {
    // SAFETY: guaranteed by the caller.
    i32::from(unsafe { ticks.as_ref() }.is_some_and(|ticks| ticks.next.is_some()))
}

/// Frees a page of ticks. [any thread] [callback-safe]
///
/// # Safety
/// `ticks` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ticks_free(ticks: *mut zepto_ticks) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(ticks) }
}
