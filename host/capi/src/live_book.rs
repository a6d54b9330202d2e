//! Reads the books that a subscriber keeps. With valid arguments, no call allocates.

use crate::error::Failure;
use crate::event::zepto_event;
use crate::handle::{call, get};
use crate::market::{write_item, zepto_level, zepto_quote};
use crate::sized::{self, Extensible as _};
use crate::status::*;
use crate::subscriber::zepto_subscriber;
use crate::tick::{ZEPTO_KIND_ASK, ZEPTO_KIND_BID};
use ::zepto_client::market::{BookState, LiveBook};

/// It is the book of all ticks so far. Since 1.17.
pub const ZEPTO_LIVE_COMPLETE: u32 = 1;
/// The stored ticks lack the beginning of the book or later changes. Since 1.17.
pub const ZEPTO_LIVE_LACKS_BEGINNING: u32 = 2;
/// The book may be wrong, after a deletion, a gap or a tick from the past. `ZEPTO_EVENT_REBUILT`
/// follows. Since 1.17.
pub const ZEPTO_LIVE_REBUILDING: u32 = 3;
/// The subscriber is interrupted, so the book may lack the newest ticks. Since 1.17.
pub const ZEPTO_LIVE_INTERRUPTED: u32 = 4;
/// The ticks give no book, so it is empty. `zepto_book_get` says why. Since 1.17.
pub const ZEPTO_LIVE_INVALID: u32 = 5;
/// The book has the prices of two sources that do not fit together. Since 1.18.
pub const ZEPTO_LIVE_MIXED: u32 = 6;

/// A book of a subscriber. It is valid until the next `zepto_subscriber_next`, or during the call
/// of a callback. Do not free it.
pub struct zepto_live_book {
    // Never made: pointers to it point to a `LiveBook`.
    _opaque: (),
}

/// Writes the book, or NULL.
fn hand_out(book: Option<&LiveBook>, out: &mut *const zepto_live_book) -> zepto_status {
    *out = book.map_or(core::ptr::null(), core::ptr::from_ref).cast();
    book.map_or(ZEPTO_E_NOT_FOUND, |_| ZEPTO_OK)
}

/// Returns the book of a symbol id after all events so far, or `ZEPTO_E_NOT_FOUND` if the
/// subscriber keeps none: see `ZEPTO_SUBSCRIBE_BOOKS`. Since 1.17.
/// [one thread at a time] [callback-safe]
///
/// # Safety
/// `subscriber` must be a valid handle, `out` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_subscriber_book(
    subscriber: *const zepto_subscriber,
    symbol: u32,
    out: *mut *const zepto_live_book,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(out) = (unsafe { out.as_mut() }) else { return ZEPTO_E_INVALID };
    *out = core::ptr::null();
    // SAFETY: guaranteed by the caller.
    let Some(handle) = (unsafe { subscriber.as_ref() }) else { return ZEPTO_E_INVALID };
    handle.with(|source, _| hand_out(source.book(symbol), out))
}

/// Like `zepto_subscriber_book`, for the subscriber of an event. The book includes all ticks of the
/// event. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// Same as `zepto_event_position`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_event_book(
    event: *const zepto_event,
    symbol: u32,
    out: *mut *const zepto_live_book,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(out) = (unsafe { out.as_mut() }) else { return ZEPTO_E_INVALID };
    *out = core::ptr::null();
    // SAFETY: guaranteed by the caller.
    match unsafe { zepto_event::with_source(event) } {
        Ok((_, source)) => hand_out(source.book(symbol), out),
        Err(failure) => failure.status,
    }
}

/// Returns a `ZEPTO_LIVE_*`; 0 for NULL. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `book` must be NULL or still valid.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_live_book_state(book: *const zepto_live_book) -> u32 {
    // SAFETY: guaranteed by the caller.
    unsafe { book.cast::<LiveBook>().as_ref() }.map_or(0, |live| match live.state() {
        BookState::Complete => ZEPTO_LIVE_COMPLETE,
        BookState::LacksBeginning => ZEPTO_LIVE_LACKS_BEGINNING,
        BookState::Mixed => ZEPTO_LIVE_MIXED,
        BookState::Rebuilding => ZEPTO_LIVE_REBUILDING,
        BookState::Interrupted => ZEPTO_LIVE_INTERRUPTED,
        _ => ZEPTO_LIVE_INVALID,
    })
}

/// Returns the best bid and ask, with the time of the book's last tick. Since 1.17.
/// [any thread] [callback-safe]
///
/// # Safety
/// `book` must be still valid, `out` writable with `struct_size` set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_live_book_quote(
    book: *const zepto_live_book,
    out: *mut zepto_quote,
) -> zepto_status {
    let quote = |live: &LiveBook| Some(zepto_quote::of(&live.book().quote()));
    // SAFETY: guaranteed by the caller.
    unsafe { write_item(book.cast(), out, quote) }
}

/// Writes up to `capacity` levels of a side, the best first, and their number to `count`. The side
/// is `ZEPTO_KIND_BID` or `ZEPTO_KIND_ASK`, and `level_size` is `sizeof(zepto_level)`. The array
/// needs no preparation. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `book` must be still valid, `levels` writable for `capacity` elements, `count` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_live_book_levels(
    book: *const zepto_live_book,
    side: u8,
    levels: *mut zepto_level,
    level_size: u32,
    capacity: usize,
    count: *mut usize,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let count = unsafe { count.as_mut() }.ok_or_else(|| Failure::null("count"))?;
        *count = 0;
        // SAFETY: guaranteed by the caller.
        let book = unsafe { get(book.cast::<LiveBook>(), "book") }?.book();
        if (levels.is_null() && capacity > 0) || (level_size as usize) < zepto_level::FIRST_SIZE {
            return Err(Failure::invalid("levels is NULL, or level_size is too small"));
        }
        let write = |level| {
            let to = levels.wrapping_byte_add(*count * level_size as usize);
            // SAFETY: the element is within the caller's array, and begins with its size.
            unsafe { to.cast::<u32>().write_unaligned(level_size) };
            // SAFETY: as above.
            unsafe { sized::write(to, &zepto_level::of(&level)) }.map(|()| *count += 1)
        };
        match side {
            ZEPTO_KIND_BID => book.bids().take(capacity).try_for_each(write),
            ZEPTO_KIND_ASK => book.asks().take(capacity).try_for_each(write),
            _ => Err(Failure::invalid("the side is neither bid nor ask")),
        }
    };
    // SAFETY: `error` may be NULL.
    unsafe { call(None, core::ptr::null_mut(), body) }
}
