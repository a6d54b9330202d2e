//! Books, quotes, and bars of quotes or without gaps.

use crate::bars::{calendar_of, zepto_bars};
use crate::client::{Shared, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::{Out, call, destroy, get};
use crate::query::{ParsedQuery, with_query, zepto_query};
use crate::sized::{self, extensible};
use crate::status::*;
use crate::text::zepto_str;
use crate::tick::{ZEPTO_KIND_ASK, ZEPTO_KIND_BID};
use ::zepto_client::market::{
    BarOptions, BookError, BookKind, Fill, Flaws, Level, MarketError, Quote, QuoteOptions,
    QuotePrice, Venue,
};
use ::zepto_client::query::Calendar;
use ::zepto_client::subscriber::Position;
use std::sync::Arc;

/// Each bid or ask is the best price of its side. Its size may be 0. Since 1.15.
pub const ZEPTO_BOOK_TOP: u32 = 1;
/// Each bid or ask is the new size of one price. With size 0, the level is gone. Since 1.15.
pub const ZEPTO_BOOK_LEVELS: u32 = 2;
/// The book is built from the events of orders, which have `ZEPTO_MARK_ADD` and the like.
/// Since 1.15.
pub const ZEPTO_BOOK_ORDERS: u32 = 3;

/// Bars of the best bid. Since 1.15.
pub const ZEPTO_PRICE_BID: u32 = 1;
/// Bars of the best ask. Since 1.15.
pub const ZEPTO_PRICE_ASK: u32 = 2;
/// Bars of the middle of both. Since 1.15.
pub const ZEPTO_PRICE_MID: u32 = 3;

/// An interval without a price gets a bar that repeats the last one. Its count is 0. Since 1.15.
pub const ZEPTO_FILL_PREVIOUS: u32 = 1;
/// It gets a bar whose count, prices and times of ticks are 0. Since 1.15.
pub const ZEPTO_FILL_EMPTY: u32 = 2;

/// Options of books, quotes and bars. Zero the struct and set the fields you need. Since 1.15.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_market_options {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// `ZEPTO_BOOK_*`, for ticks without a `ZEPTO_MARK_*`, or to choose among several. With 0, a
    /// call fails with `ZEPTO_E_INVALID` where it would depend on that.
    pub book: u32,
    /// Only for bars: `ZEPTO_PRICE_*`, or 0 for the ticks of the query's kinds.
    pub price: u32,
    /// Only for bars: `ZEPTO_FILL_*`, or 0 to leave gaps.
    pub fill: u32,
    /// The length of a bar, or the time between quotes, as for `zepto_ohlcv_calendar`.
    pub length: zepto_str,
    /// The time zone of these intervals; empty is UTC.
    pub zone: zepto_str,
    /// They begin this much after the full interval, midnight or Monday, ns.
    pub offset_ns: u64,
    /// Only these hours of each day count for the intervals, such as "09:30-16:00"; empty is all.
    /// Since 1.17.
    pub session: zepto_str,
}
extensible!(zepto_market_options = 72, at first 56);

/// A price of a book. Since 1.15.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_level {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// The number of orders; 0 unless the book is one of orders.
    pub orders: u32,
    /// The price in units of 1e-9.
    pub price: i64,
    /// The size in units of 1e-9; `UINT64_MAX` if it is larger.
    pub size: u64,
}
extensible!(zepto_level = 24);

impl zepto_level {
    pub(crate) fn of(level: &Level) -> Self {
        Self {
            struct_size: size_of::<Self>() as u32,
            orders: level.orders.unwrap_or(0).try_into().unwrap_or(u32::MAX),
            price: level.price,
            size: saturated(level.size),
        }
    }
}

/// The best bid and ask. Prices and sizes are as in `zepto_level`. Since 1.15.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_quote {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// 1 if there is a bid. Otherwise its price and size are 0.
    pub has_bid: u16,
    /// The same for the ask.
    pub has_ask: u16,
    /// The time, ns since 1970.
    pub time_ns: u64,
    /// The price of the best bid.
    pub bid: i64,
    /// Its size.
    pub bid_size: u64,
    /// The price of the best ask.
    pub ask: i64,
    /// Its size.
    pub ask_size: u64,
}
extensible!(zepto_quote = 48);

impl zepto_quote {
    pub(crate) fn of(&Quote { time_ns, bid, ask }: &Quote) -> Self {
        let (bid_price, bid_size) = bid.unwrap_or_default();
        let (ask_price, ask_size) = ask.unwrap_or_default();
        Self {
            struct_size: size_of::<Self>() as u32,
            has_bid: bid.is_some().into(),
            has_ask: ask.is_some().into(),
            time_ns,
            bid: bid_price,
            bid_size: saturated(bid_size),
            ask: ask_price,
            ask_size: saturated(ask_size),
        }
    }
}

/// The levels of a book. Free it with `zepto_book_free`.
pub struct zepto_book {
    bids: Vec<Level>,
    asks: Vec<Level>,
    pub(crate) position: Position,
    has_beginning: bool,
    pub(crate) flaws: Flaws,
}

/// Quotes in order of time. Free them with `zepto_quotes_free`.
pub struct zepto_quotes {
    quotes: Vec<Quote>,
    next_ns: u64,
    pub(crate) flaws: Flaws,
}

/// Market options, checked and converted.
#[derive(Default)]
pub(crate) struct Choices {
    pub options: BarOptions,
    pub calendar: Option<Calendar>,
}

impl Choices {
    /// Plain bars of some intervals.
    pub(crate) fn of(calendar: Calendar) -> Self {
        Self { calendar: Some(calendar), ..Self::default() }
    }
}

impl From<MarketError> for Failure {
    fn from(error: MarketError) -> Self {
        match error {
            MarketError::Client(error) => error.into(),
            MarketError::Book(why @ (BookError::TopOrLevels | BookError::Mixed)) => {
                Self::invalid(format!("{why}; set `book` in the options"))
            }
            MarketError::Book(why) => Self::invalid(why),
        }
    }
}

/// The element of `all` that a C constant stands for. Constants count from 1, and 0 gives `None`.
pub(crate) fn numbered<T: Copy>(
    field: &str,
    number: impl Into<u64>,
    all: &[T],
) -> Result<Option<T>, Failure> {
    let number = number.into();
    let unknown =
        || Failure::new(ZEPTO_E_UNSUPPORTED, format!("{field} is {number}, which is unknown"));
    number.checked_sub(1).map(|at| all.get(at as usize).copied().ok_or_else(unknown)).transpose()
}

pub(crate) fn book_kind(number: u32) -> Result<Option<BookKind>, Failure> {
    numbered("book", number, &[BookKind::Top, BookKind::Levels, BookKind::Orders])
}

/// # Safety
/// `options` must be NULL or readable, with valid texts.
unsafe fn parse(options: *const zepto_market_options) -> Result<Choices, Failure> {
    // SAFETY: guaranteed by the caller.
    let given = unsafe { sized::read_or_zero(options) }?;
    let options = BarOptions {
        book: book_kind(given.book)?,
        price: numbered(
            "price",
            given.price,
            &[QuotePrice::Bid, QuotePrice::Ask, QuotePrice::Mid],
        )?,
        fill: numbered("fill", given.fill, &[Fill::Previous, Fill::Empty])?,
        limit: None,
    };
    // SAFETY: guaranteed by the caller.
    let calendar = || unsafe { calendar_of(given.length, given.zone, given.offset_ns) };
    let calendar = (given.length.len > 0).then(calendar).transpose()?;
    // SAFETY: guaranteed by the caller.
    let calendar = match (calendar, unsafe { given.session.read("session") }?) {
        (calendar, "") => calendar,
        (Some(calendar), session) => Some(calendar.during(session.parse()?)),
        (None, _) => return Err(Failure::invalid("a `session` needs a `length` in the options")),
    };
    Ok(Choices { options, calendar })
}

/// # Safety
/// `text` must be valid.
pub(crate) unsafe fn venue_of(text: zepto_str) -> Result<Option<Venue>, Failure> {
    // SAFETY: guaranteed by the caller.
    let text = unsafe { text.read("venue") }?;
    (!text.is_empty()).then(|| text.parse().map_err(Failure::invalid)).transpose()
}

fn saturated(size: u128) -> u64 {
    size.try_into().unwrap_or(u64::MAX)
}

/// Writes the item at an index of a handle.
///
/// # Safety
/// `handle` must be valid, and `out` writable with `struct_size` set.
pub(crate) unsafe fn write_item<H, T: sized::Extensible>(
    handle: *const H,
    out: *mut T,
    item: impl FnOnce(&H) -> Option<T>,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let item = item(unsafe { get(handle, "handle") }?);
        let item = item.ok_or_else(|| Failure::new(ZEPTO_E_NOT_FOUND, "no such index"))?;
        // SAFETY: guaranteed by the caller.
        unsafe { sized::write(out, &item) }
    };
    // SAFETY: `error` may be NULL.
    unsafe { call(None, core::ptr::null_mut(), body) }
}

/// Returns the book from all ticks before `to_ns`, with up to `limit` levels on each side.
/// `from_ns` must be 0, and the kinds do not count. `options` may be NULL. Since 1.15.
/// [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_ohlcv`; `options` must be NULL or readable, with valid texts.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_book_get(
    client: *const zepto_client,
    query: *const zepto_query,
    options: *const zepto_market_options,
    out: *mut *mut zepto_book,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, range, limit, .. }| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let Choices { options: BarOptions { book, .. }, .. } = unsafe { parse(options) }?;
        if range.start != 0 {
            return Err(Failure::invalid("a book has all ticks before to_ns; leave from_ns 0"));
        }
        let (book, position) =
            shared.block_on(client.book_with_position(series, ..range.end, book))??;
        let bids = book.bids().take(limit as usize);
        let asks = book.asks().take(limit as usize);
        let has_beginning = book.has_beginning();
        let flaws = book.flaws();
        out.put(zepto_book {
            bids: bids.collect(),
            asks: asks.collect(),
            position,
            has_beginning,
            flaws,
        })
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

/// Returns the level at index `place` of a side, which is `ZEPTO_KIND_BID` or `ZEPTO_KIND_ASK`. The
/// best one is at 0, and `ZEPTO_E_NOT_FOUND` follows the last one. Since 1.15.
/// [any thread] [callback-safe]
///
/// # Safety
/// `book` must be a valid handle, `out` writable with `struct_size` set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_book_at(
    book: *const zepto_book,
    side: u8,
    place: usize,
    out: *mut zepto_level,
) -> zepto_status {
    if side != ZEPTO_KIND_BID && side != ZEPTO_KIND_ASK {
        return ZEPTO_E_INVALID;
    }
    let level = |book: &zepto_book| {
        let level = if side == ZEPTO_KIND_BID { &book.bids } else { &book.asks }.get(place)?;
        Some(zepto_level::of(level))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { write_item(book, out, level) }
}

/// Returns 0 if the stored ticks lack the beginning of the book, so that it may lack levels, and
/// otherwise 1. Since 1.15. [any thread] [callback-safe]
///
/// # Safety
/// `book` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_book_has_beginning(book: *const zepto_book) -> u32 {
    // SAFETY: guaranteed by the caller.
    unsafe { book.as_ref() }.is_some_and(|book| book.has_beginning).into()
}

/// Frees a book. Since 1.15. [any thread] [callback-safe]
///
/// # Safety
/// `book` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_book_free(book: *mut zepto_book) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(book) }
}

/// Returns up to `limit` best quotes: at each change, or with a `length` at the start of each
/// interval, from the ticks before that. Each call reads from the beginning of the book on, so
/// choose a large limit. `options` may be NULL. Since 1.15. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_book_get`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_quotes_get(
    client: *const zepto_client,
    query: *const zepto_query,
    options: *const zepto_market_options,
    out: *mut *mut zepto_quotes,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |shared: &Arc<Shared>, ParsedQuery { client, series, range, limit, .. }| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let Choices { options, calendar } = unsafe { parse(options) }?;
        let options =
            QuoteOptions { book: options.book, every: calendar, limit: Some(limit.into()) };
        let mut pages = shared.block_on(client.quotes(series, range, options))??;
        let quotes = shared.block_on(pages.all())??;
        let next_ns = pages.next_ns().unwrap_or(0);
        out.put(zepto_quotes { quotes, next_ns, flaws: pages.flaws() })
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_query(client, query, error, body) }
}

/// Returns the quote at index `place`, from 0. `ZEPTO_E_NOT_FOUND` follows the last one.
/// Since 1.15. [any thread] [callback-safe]
///
/// # Safety
/// `quotes` must be a valid handle, `out` writable with `struct_size` set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_quotes_at(
    quotes: *const zepto_quotes,
    place: usize,
    out: *mut zepto_quote,
) -> zepto_status {
    let quote = |all: &zepto_quotes| all.quotes.get(place).map(zepto_quote::of);
    // SAFETY: guaranteed by the caller.
    unsafe { write_item(quotes, out, quote) }
}

/// Returns the `from_ns` for the next page; 0 after the last page. Since 1.15.
/// [any thread] [callback-safe]
///
/// # Safety
/// `quotes` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_quotes_next_ns(quotes: *const zepto_quotes) -> u64 {
    // SAFETY: guaranteed by the caller.
    unsafe { quotes.as_ref() }.map_or(0, |quotes| quotes.next_ns)
}

/// Like `zepto_book_has_beginning`, for the books of all quotes. Since 1.15.
/// [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_quotes_next_ns`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_quotes_have_beginning(quotes: *const zepto_quotes) -> u32 {
    // SAFETY: guaranteed by the caller.
    unsafe { quotes.as_ref() }.is_some_and(|quotes| quotes.flaws.has_beginning()).into()
}

/// Frees quotes. Since 1.15. [any thread] [callback-safe]
///
/// # Safety
/// `quotes` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_quotes_free(quotes: *mut zepto_quotes) {
    // SAFETY: guaranteed by the caller.
    unsafe { destroy(quotes) }
}

/// Like `zepto_ohlcv_calendar`, but also for bars of quotes and without gaps. A bar of quotes
/// counts their changes, and has prices but no volume. Since 1.15. [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_book_get`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ohlcv_with(
    client: *const zepto_client,
    query: *const zepto_query,
    options: *const zepto_market_options,
    out: *mut *mut zepto_bars,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let choose = || unsafe { parse(options) };
    // SAFETY: guaranteed by the caller.
    unsafe { crate::bars::bars(client, query, choose, out, error) }
}

/// Like `zepto_book_has_beginning`, for bars of quotes. It is 1 for other bars. Since 1.15.
/// [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_bars_count`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_bars_have_beginning(bars: *const zepto_bars) -> u32 {
    // SAFETY: guaranteed by the caller.
    unsafe { bars.as_ref() }.is_some_and(|bars| bars.flaws.has_beginning()).into()
}
