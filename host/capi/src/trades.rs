//! Trades with their quotes.

use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, destroy};
use crate::market::{book_kind, write_item, zepto_quote};
use crate::query::{ParsedQuery, with_query, zepto_query};
use crate::sized::{self, extensible};
use crate::status::*;
use crate::tick::zepto_tick;
use ::zepto_client::market::{Flaws, JoinOptions, MarketError, TradeOptions, TradePage, Trades};
use ::zepto_client::subscriber::Position;
use core::time::Duration;
use std::sync::Arc;

/// Which quotes trades get. Zero the struct and set the fields you need. Since 1.15.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_join_options {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// As in `zepto_market_options`.
    pub book: u32,
    /// A quote has no sides if the last tick of its book is older than this, ns; 0 is no limit.
    pub tolerance_ns: u64,
    /// For markouts: up to 16 different times after a trade at which it gets further quotes, ns.
    pub after_ns: *const u64,
    /// Their number.
    pub after_len: u64,
}
extensible!(zepto_join_options = 32);

/// Trades in order, and their quotes. Free them with `zepto_trades_free`.
pub struct zepto_trades {
    page: TradePage,
    pub(crate) position: Position,
    next_ns: u64,
    pub(crate) flaws: Flaws,
}

/// # Safety
/// The list of the options must be valid.
unsafe fn parse(given: &zepto_join_options) -> Result<JoinOptions, Failure> {
    let after_ns = match given.after_len {
        0 => &[][..],
        _ if given.after_ns.is_null() => return Err(Failure::null("after_ns")),
        // SAFETY: guaranteed by the caller.
        len => unsafe { core::slice::from_raw_parts(given.after_ns, len as usize) },
    };
    Ok(JoinOptions {
        book: book_kind(given.book)?,
        tolerance: (given.tolerance_ns > 0).then(|| Duration::from_nanos(given.tolerance_ns)),
        after: after_ns.iter().copied().map(Duration::from_nanos).collect(),
    })
}

/// Reads `limit` trades, and all further ones with the time of the last. The next page begins at a
/// time, so trades of one time must not be split.
async fn read(mut pages: Trades, limit: usize) -> Result<zepto_trades, MarketError> {
    let mut page = TradePage::default();
    let mut next = None;
    while next.is_none()
        && let Some(more) = pages.next_page().await?
    {
        let from = page.trades.len().max(limit).max(1);
        page.append(more);
        let time_ns = |at: usize| page.trades[at].event_time_ns;
        next = (from..page.trades.len()).find(|at| time_ns(*at) != time_ns(at - 1));
    }
    let next_ns = next.map_or(0, |at| page.trades[at].event_time_ns);
    let position =
        next.map_or_else(|| pages.position(), |at| pages.position_before(&page.trades[at]));
    page.truncate(next.unwrap_or(usize::MAX));
    Ok(zepto_trades { page, position, next_ns, flaws: pages.flaws() })
}

/// Returns trades, each with the best bid and ask from before its time. There are up to `limit`,
/// and then the others with the time of the last one. Each call reads from the beginning of the
/// book on, so choose a large limit. The kinds do not count, and `options` may be NULL.
/// Since 1.15. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_ohlcv`; `options` must be NULL or readable, with a valid list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_trades_get(
    client: *const zepto_client,
    query: *const zepto_query,
    options: *const zepto_join_options,
    out: *mut *mut zepto_trades,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, range, limit, .. }| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let given = unsafe { sized::read_or_zero(options) }?;
        // SAFETY: guaranteed by the caller.
        let options = TradeOptions { quotes: Some(unsafe { parse(&given) }?), limit: None };
        let pages = shared.block_on(client.trades(series, range, options))??;
        out.put(shared.block_on(read(pages, limit as usize))??)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

/// Returns the number of trades; 0 for NULL. Since 1.15. [any thread] [callback-safe]
///
/// # Safety
/// `trades` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_trades_count(trades: *const zepto_trades) -> usize {
    // SAFETY: guaranteed by the caller.
    unsafe { trades.as_ref() }.map_or(0, |trades| trades.page.trades.len())
}

/// Returns the array of trades; NULL if there are none. Since 1.15. [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_trades_count`. The array lives as long as the handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_trades_data(trades: *const zepto_trades) -> *const zepto_tick {
    // SAFETY: guaranteed by the caller.
    let all = unsafe { trades.as_ref() }.map(|trades| zepto_tick::all(&trades.page.trades));
    all.filter(|all| !all.is_empty()).map_or(core::ptr::null(), <[_]>::as_ptr)
}

/// Returns a quote of the trade at index `place`: with `which` 0 the one before it, and from 1 on
/// those of `after_ns`. Its time is that of the last tick of its book. `ZEPTO_E_NOT_FOUND` follows
/// the last of either index. Since 1.15. [any thread] [callback-safe]
///
/// # Safety
/// `trades` must be a valid handle, `out` writable with `struct_size` set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_trades_quote(
    trades: *const zepto_trades,
    which: usize,
    place: usize,
    out: *mut zepto_quote,
) -> zepto_status {
    let quote = |all: &zepto_trades| all.page.quotes.get(which)?.get(place).map(zepto_quote::of);
    // SAFETY: guaranteed by the caller.
    unsafe { write_item(trades, out, quote) }
}

/// Returns the `from_ns` for the next page; 0 after the last page. Since 1.15.
/// [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_trades_count`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_trades_next_ns(trades: *const zepto_trades) -> u64 {
    // SAFETY: guaranteed by the caller.
    unsafe { trades.as_ref() }.map_or(0, |trades| trades.next_ns)
}

/// Like `zepto_book_has_beginning`, for the books of all their quotes. Since 1.15.
/// [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_trades_count`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_trades_have_beginning(trades: *const zepto_trades) -> u32 {
    // SAFETY: guaranteed by the caller.
    unsafe { trades.as_ref() }.is_some_and(|trades| trades.flaws.has_beginning()).into()
}

/// Frees trades. Since 1.15. [any thread] [callback-safe]
///
/// # Safety
/// `trades` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_trades_free(trades: *mut zepto_trades) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(trades) }
}
