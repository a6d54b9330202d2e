//! Queries about the ticks of one series.

use crate::client::{self, Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::not_in_callback;
use crate::market::{numbered, venue_of};
use crate::polled;
use crate::sized::{self, extensible};
use crate::status::*;
use crate::text::zepto_str;
use crate::tick::zepto_tick;
use ::zepto_client::Client;
use ::zepto_client::query::{Aggregate, KindSet, Series, TradeRule};
use core::ops::Range;
use core::time::Duration;
use std::sync::Arc;
use zepto_core::limits::TABLES_MAX;

/// Default time for an answer.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// Default number of ticks or bars in a page.
const LIMIT_DEFAULT: u32 = 65_536;

/// Trades before and after the regular hours set prices, too. Since 1.17.
pub const ZEPTO_TRADES_EXTENDED_HOURS: u32 = 1;
/// Every trade counts for prices and for volume. Since 1.17.
pub const ZEPTO_TRADES_ALL: u32 = 2;

/// A query. Zero the struct and set the fields you need.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_query {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// Table of the symbol.
    pub table: u32,
    /// Symbol name.
    pub symbol: zepto_str,
    /// Start of the time range, inclusive, ns since 1970.
    pub from_ns: u64,
    /// End of the time range, exclusive; 0 is no end.
    pub to_ns: u64,
    /// Kinds of ticks: bit k % 64 of word k / 64 selects kind k. All zero selects trades, and in
    /// `zepto_range` all kinds.
    pub kinds: [u64; 4],
    /// Time for the answer, ns; 0 is 10 seconds.
    pub timeout_ns: u64,
    /// Maximum ticks or bars in a page; 0 is 65536.
    pub limit: u32,
    /// Must be 0.
    pub reserved: u32,
    /// Only the ticks of this venue, such as "N" or "39"; empty for all. `zepto_range` takes none.
    /// Since 1.17.
    pub venue: zepto_str,
    /// `ZEPTO_TRADES_*`. With 0, a trade counts for what its sale conditions allow. Since 1.17.
    pub trades: u64,
}
extensible!(zepto_query = 112, at first 88);

/// Aggregate of a set of ticks. Prices are in units of 1e-9. They are those of ticks that have a
/// size, as far as sale conditions allow; without such ticks, prices and times are 0.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_aggregate {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// 1 if `vwap` is valid: there was volume, and the sums did not overflow.
    pub has_vwap: u32,
    /// Number of ticks.
    pub count: u64,
    /// Volume-weighted average price, rounded down.
    pub vwap: i64,
    /// Price of the first tick, in order of event time and sequence.
    pub open: i64,
    /// Highest price.
    pub high: i64,
    /// Lowest price.
    pub low: i64,
    /// Price of the last tick.
    pub close: i64,
    /// Event time of the first tick, ns.
    pub first_time_ns: u64,
    /// Event time of the last tick, ns.
    pub last_time_ns: u64,
    /// Sum of sizes in units of 1e-9: low half of 128 bits.
    pub size_low: u64,
    /// High half of the sum.
    pub size_high: u64,
    /// Start of a bar's interval, ns; otherwise 0.
    pub start_ns: u64,
}
extensible!(zepto_aggregate = 96);

/// A query, checked and converted.
pub(crate) struct ParsedQuery {
    /// The client, with the timeout, the venue and the rule for trades of the query.
    pub client: Client,
    pub series: Series,
    pub range: Range<u64>,
    pub within: Duration,
    pub limit: u32,
}

impl ParsedQuery {
    /// # Safety
    /// `query` and its texts must be readable.
    unsafe fn read(client: &Client, query: *const zepto_query) -> Result<Self, Failure> {
        // SAFETY: guaranteed by the caller.
        let query = unsafe { sized::read(query) }?;
        // SAFETY: guaranteed by the caller.
        let symbol = unsafe { query.symbol.read("symbol") }?.to_owned();
        let table = table_of(query.table)?;
        if query.reserved != 0 {
            let text = "reserved field that this version of the library does not know";
            return Err(Failure::new(ZEPTO_E_UNSUPPORTED, text));
        }
        let range = range_of(query.from_ns, query.to_ns);
        let kinds = (query.kinds != [0; 4]).then(|| KindSet::of_words(query.kinds));
        let within = timeout_of(query.timeout_ns);
        let limit = if query.limit == 0 { LIMIT_DEFAULT } else { query.limit };
        let series = Series { table, symbol, kinds };
        let trades = numbered("trades", query.trades, &[TradeRule::ExtendedHours, TradeRule::All])?;
        // SAFETY: guaranteed by the caller.
        let client = client.at_venue(unsafe { venue_of(query.venue) }?);
        let client = client.with_trades(trades.unwrap_or_default()).within(within);
        Ok(Self { client, series, range, within, limit })
    }
}

pub(crate) fn table_of(table: u32) -> Result<u16, Failure> {
    let too_high = |_| Failure::invalid(format!("table {table} is not below {TABLES_MAX}"));
    u16::try_from(table).map_err(too_high)
}

/// An end of 0 is no end.
pub(crate) fn range_of(from_ns: u64, to_ns: u64) -> Range<u64> {
    from_ns..if to_ns == 0 { u64::MAX } else { to_ns }
}

/// A time of 0 is the default.
pub(crate) fn timeout_of(ns: u64) -> Duration {
    if ns == 0 { TIMEOUT_DEFAULT } else { Duration::from_nanos(ns) }
}

/// Runs the body of a function that takes a query.
///
/// # Safety
/// Same as the C functions.
pub(crate) unsafe fn with_query(
    client: *const zepto_client,
    query: *const zepto_query,
    error: *mut *mut zepto_error,
    body: impl FnOnce(&Arc<Shared>, ParsedQuery) -> Result<(), Failure>,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        body(shared, unsafe { ParsedQuery::read(&shared.client, query) }?)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { client::with_client(client, error, body) }
}

/// Returns count, vwap, open, high, low, close and volume of a series. Without ticks, all are 0.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `query` readable, `out` writable with `struct_size` set,
/// `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_aggregate_get(
    client: *const zepto_client,
    query: *const zepto_query,
    out: *mut zepto_aggregate,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, range, .. }| {
        let aggregate = shared.block_on(client.aggregate(series, range))??;
        // SAFETY: guaranteed by the caller.
        unsafe { sized::write(out, &aggregate_of(&aggregate, 0)) }
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

pub(crate) fn aggregate_of(aggregate: &Aggregate, start_ns: u64) -> zepto_aggregate {
    let vwap = aggregate.vwap();
    let first = aggregate.first;
    let last = aggregate.last;
    zepto_aggregate {
        struct_size: size_of::<zepto_aggregate>() as u32,
        has_vwap: u32::from(vwap.is_some()),
        count: aggregate.count,
        vwap: vwap.unwrap_or(0),
        open: first.map_or(0, |edge| edge.price),
        high: aggregate.high.unwrap_or(0),
        low: aggregate.low.unwrap_or(0),
        close: last.map_or(0, |edge| edge.price),
        first_time_ns: first.map_or(0, |edge| edge.time_ns),
        last_time_ns: last.map_or(0, |edge| edge.time_ns),
        size_low: aggregate.size as u64,
        size_high: (aggregate.size >> 64) as u64,
        start_ns,
    }
}

/// Returns the number of ticks of a series. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_aggregate_get`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_count(
    client: *const zepto_client,
    query: *const zepto_query,
    out: *mut u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, range, .. }| {
        if out.is_null() {
            return Err(Failure::null("out"));
        }
        let aggregate = shared.block_on(client.aggregate(series, range))??;
        // SAFETY: guaranteed by the caller.
        unsafe { out.write(aggregate.count) };
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

/// Returns the last tick of a series in order of event time and sequence; fails with
/// `ZEPTO_E_NOT_FOUND` if there is none. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_aggregate_get`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_last(
    client: *const zepto_client,
    query: *const zepto_query,
    out: *mut zepto_tick,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { last(client, query, out, error, Client::clone) }
}

/// Like `zepto_last`, but does not wait for replicas. An owner that was paused or cut off may not
/// know that it was replaced, and then answers with an old tick. Since 1.14. [any thread]
/// [not callback-safe]
///
/// # Safety
/// Same as `zepto_aggregate_get`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_last_unconfirmed(
    client: *const zepto_client,
    query: *const zepto_query,
    out: *mut zepto_tick,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { last(client, query, out, error, Client::unconfirmed) }
}

/// # Safety
/// Same as `zepto_aggregate_get`.
unsafe fn last(
    client: *const zepto_client,
    query: *const zepto_query,
    out: *mut zepto_tick,
    error: *mut *mut zepto_error,
    with_options: fn(&Client) -> Client,
) -> zepto_status {
    let body = |_: &Arc<Shared>, ParsedQuery { client, series, range, .. }| {
        if out.is_null() {
            return Err(Failure::null("out"));
        }
        not_in_callback()?;
        let last = polled::meanwhile(|| with_options(&client).blocking_last(series, range))?;
        let last =
            last.ok_or_else(|| Failure::new(ZEPTO_E_NOT_FOUND, "the series has no such tick"))?;
        // SAFETY: guaranteed by the caller.
        unsafe { out.write(zepto_tick::of(&last)) };
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}
