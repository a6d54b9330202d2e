//! The bars of a series, page by page.

use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, destroy, get};
use crate::market::Choices;
use crate::query::{ParsedQuery, aggregate_of, with_query, zepto_aggregate, zepto_query};
use crate::sized;
use crate::status::*;
use crate::text::zepto_str;
use ::zepto_client::market::{BarOptions, Flaws};
use ::zepto_client::query::{Bar, BarLength, Calendar, CalendarError};
use core::time::Duration;
use std::sync::Arc;

/// Bars in order of time. Free them with `zepto_bars_free`.
pub struct zepto_bars {
    bars: Vec<Bar>,
    next_ns: u64,
    pub(crate) flaws: Flaws,
}

/// Returns the bars of a series, one for each `interval_ns` that has a price. If one page cannot
/// hold them all, `zepto_bars_next_ns` returns where the next page begins.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `query` readable, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ohlcv(
    client: *const zepto_client,
    query: *const zepto_query,
    interval_ns: u64,
    out: *mut *mut zepto_bars,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let calendar = || match interval_ns {
        0 => Err(Failure::invalid("interval_ns is 0")),
        _ => {
            let calendar = Calendar::new(BarLength::Interval(interval_ns), Duration::ZERO, "UTC")?;
            Ok(Choices::of(calendar))
        }
    };
    // SAFETY: guaranteed by the caller.
    unsafe { bars(client, query, calendar, out, error) }
}

/// Like `zepto_ohlcv`, but by the clocks of a time zone, as `zepto-host query ohlcv` makes them.
/// `length` is a duration such as "500ms" or "5m", or "1d" for days of the calendar, or "1w" for
/// weeks from Monday; from 1.17 on also "1mo". `zone` is a name such as "America/Chicago"; empty is
/// UTC. Bars begin `offset_ns` after the full interval, midnight or Monday. Since 1.5.
/// [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_ohlcv`; `length` and `zone` must be valid texts.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ohlcv_calendar(
    client: *const zepto_client,
    query: *const zepto_query,
    length: zepto_str,
    zone: zepto_str,
    offset_ns: u64,
    out: *mut *mut zepto_bars,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let calendar = || unsafe { calendar_of(length, zone, offset_ns) }.map(Choices::of);
    // SAFETY: guaranteed by the caller.
    unsafe { bars(client, query, calendar, out, error) }
}

/// # Safety
/// `length` and `zone` must be valid texts.
pub(crate) unsafe fn calendar_of(
    length: zepto_str,
    zone: zepto_str,
    offset_ns: u64,
) -> Result<Calendar, Failure> {
    // SAFETY: guaranteed by the caller.
    let length = unsafe { length.read("length") }?.parse()?;
    // SAFETY: guaranteed by the caller.
    let zone = unsafe { zone.read("zone") }?;
    let zone = if zone.is_empty() { "UTC" } else { zone };
    Ok(Calendar::of(length, Duration::from_nanos(offset_ns), zone)?)
}

impl From<CalendarError> for Failure {
    fn from(error: CalendarError) -> Self {
        Self::invalid(error)
    }
}

/// # Safety
/// Same as `zepto_ohlcv`.
pub(crate) unsafe fn bars(
    client: *const zepto_client,
    query: *const zepto_query,
    choose: impl FnOnce() -> Result<Choices, Failure>,
    out: *mut *mut zepto_bars,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, range, limit, .. }| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        let Choices { options, calendar } = choose()?;
        let lacking = || Failure::invalid("bars need a `length` in the options, such as \"1m\"");
        let calendar = calendar.ok_or_else(lacking)?;
        let options = BarOptions { limit: Some(limit.into()), ..options };
        let mut pages = shared.block_on(client.bars_with(series, range, calendar, options))??;
        let bars = shared.block_on(pages.all())??;
        let next_ns = pages.next_start_ns().unwrap_or(0);
        out.put(zepto_bars { bars, next_ns, flaws: pages.flaws() })
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

/// Returns the number of bars; 0 for NULL. [any thread] [callback-safe]
///
/// # Safety
/// `bars` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_bars_count(bars: *const zepto_bars) -> usize {
    // SAFETY: guaranteed by the caller.
    unsafe { bars.as_ref() }.map_or(0, |bars| bars.bars.len())
}

/// Returns the `from_ns` for the next page; 0 after the last page. [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_bars_count`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_bars_next_ns(bars: *const zepto_bars) -> u64 {
    // SAFETY: guaranteed by the caller.
    unsafe { bars.as_ref() }.map_or(0, |bars| bars.next_ns)
}

/// Returns the bar at index `place`, from 0. [any thread] [callback-safe]
///
/// # Safety
/// `bars` must be a valid handle, `out` writable with `struct_size` set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_bars_at(
    bars: *const zepto_bars,
    place: usize,
    out: *mut zepto_aggregate,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let bars = unsafe { get(bars, "bars") }?;
        let bar = bars.bars.get(place);
        let bar =
            bar.ok_or_else(|| Failure::new(ZEPTO_E_NOT_FOUND, format!("no bar at index {place}")))?;
        // SAFETY: guaranteed by the caller.
        unsafe { sized::write(out, &aggregate_of(&bar.aggregate, bar.start_ns)) }
    };
    // SAFETY: `error` may be NULL.
    unsafe { crate::handle::call(None, core::ptr::null_mut(), body) }
}

/// Frees bars. [any thread] [callback-safe]
///
/// # Safety
/// `bars` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_bars_free(bars: *mut zepto_bars) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(bars) }
}
