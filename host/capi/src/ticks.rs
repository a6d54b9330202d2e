//! Ticks as rows: those of a series, page by page, and the last ones of many symbols.

use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, destroy};
use crate::query::{ParsedQuery, with_query, zepto_query};
use crate::selection::{ParsedSelection, with_selection, zepto_selection};
use crate::status::*;
use crate::text::zepto_str;
use crate::tick::{ZEPTO_KIND_TRADE, zepto_tick};
use ::zepto_client::query::{KindSet, Position, TickPage};
use ::zepto_client::scan::Block;
use std::sync::Arc;

/// Ticks of `zepto_range`, in order of event time and sequence, of `zepto_last_ticks`, or of
/// `zepto_scanner_next`. Free them with `zepto_ticks_free`.
pub struct zepto_ticks {
    names: Vec<String>,
    /// The first row of each name.
    starts: Vec<usize>,
    ticks: Vec<zepto_tick>,
    next: Option<Position>,
}

impl zepto_ticks {
    pub(crate) fn of_block(block: Block) -> Self {
        let mut ticks = Vec::with_capacity(block.len());
        block.ticks().for_each(|(_, tick)| ticks.push(zepto_tick::of(&tick)));
        let series = block.series.into_iter().scan(0, |row, series| {
            Some((series.name, core::mem::replace(row, *row + series.rows as usize)))
        });
        let (names, starts) = series.unzip();
        Self { names, starts, ticks, next: None }
    }

    pub(crate) fn rows(&self) -> &[zepto_tick] {
        &self.ticks
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    /// The index of a row's name among [`Self::names`].
    pub(crate) fn name_place(&self, row: usize) -> usize {
        self.starts.partition_point(|start| *start <= row) - 1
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
        let symbol = series.symbol.clone();
        let pages = client.ticks(series, range);
        let TickPage { ticks, next } = shared.block_on(pages.page_after(after, limit))??;
        let ticks = ticks.iter().map(zepto_tick::of).collect();
        out.put(zepto_ticks { names: vec![symbol], starts: vec![0], ticks, next })
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

/// Returns the last `limit` ticks of a series, the oldest first. The last of them is that of
/// `zepto_last`. Since 1.15. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_ohlcv`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_last_n(
    client: *const zepto_client,
    query: *const zepto_query,
    out: *mut *mut zepto_ticks,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, range, limit, .. }| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        let names = vec![series.symbol.clone()];
        let ticks = shared.block_on(client.last_n(series, range, limit as usize))??;
        let ticks = ticks.iter().map(zepto_tick::of).collect();
        out.put(zepto_ticks { names, starts: vec![0], ticks, next: None })
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

/// Returns the last tick of each selected symbol, in order of their names. A symbol without such a
/// tick is left out. `zepto_ticks_name` has the names. Since 1.8. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `selection` and its names readable, `out` writable, `error`
/// NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_last_ticks(
    client: *const zepto_client,
    selection: *const zepto_selection,
    out: *mut *mut zepto_ticks,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let out = unsafe { Out::clear(out, "out") };
    let body = |shared: &Arc<Shared>, ParsedSelection { client, mut selection, given }| {
        let out = out?;
        if given.columns != 0 {
            return Err(Failure::invalid("last ticks have all columns; leave them 0"));
        }
        if given.kinds == [0; 4] {
            selection.kinds = KindSet::of_words([1 << ZEPTO_KIND_TRADE, 0, 0, 0]);
        }
        let last = shared.block_on(client.last_ticks(selection))??.into_iter();
        let starts = (0..last.len()).collect();
        let (names, ticks) = last.map(|(name, tick)| (name, zepto_tick::of(&tick))).unzip();
        out.put(zepto_ticks { names, starts, ticks, next: None })
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_selection(client, selection, error, body) }
}

/// Returns the symbol name of the tick at index `place`, from 0, which is valid until the ticks are
/// freed; empty beyond the end. Since 1.8. [any thread] [callback-safe]
///
/// # Safety
/// `ticks` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ticks_name(ticks: *const zepto_ticks, place: usize) -> zepto_str {
    // SAFETY: guaranteed by the caller.
    let ticks = unsafe { ticks.as_ref() }.filter(|ticks| place < ticks.ticks.len());
    ticks.map_or(zepto_str::EMPTY, |ticks| zepto_str::of(&ticks.names[ticks.name_place(place)]))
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
