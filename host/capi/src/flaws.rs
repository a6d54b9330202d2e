//! What may be wrong with the books behind an answer.

use crate::bars::zepto_bars;
use crate::market::{zepto_book, zepto_quotes};
use crate::trades::zepto_trades;
use ::zepto_client::market::Flaws;

/// The stored ticks lack the beginning of the book, or a deleted part of it. Since 1.17.
pub const ZEPTO_FLAW_LACKS_BEGINNING: u32 = 1;
/// The source has lost changes of the book. Since 1.17.
pub const ZEPTO_FLAW_GAP: u32 = 2;
/// The book has the ticks of two sources that do not fit together. Since 1.17.
pub const ZEPTO_FLAW_MIXED: u32 = 4;
/// A venue's bid is above its own ask. Since 1.17.
pub const ZEPTO_FLAW_CROSSED: u32 = 8;

fn bits(flaws: Flaws) -> u32 {
    let all = [
        (flaws.lacks_beginning, ZEPTO_FLAW_LACKS_BEGINNING),
        (flaws.has_gap, ZEPTO_FLAW_GAP),
        (flaws.mixes_sources || flaws.mixed_ns.is_some(), ZEPTO_FLAW_MIXED),
        (flaws.crossed_ns.is_some(), ZEPTO_FLAW_CROSSED),
    ];
    all.into_iter().filter(|(has, _)| *has).map(|(_, bit)| bit).sum()
}

/// Returns the `ZEPTO_FLAW_*` bits of a book; 0 if nothing is known against it, and for NULL.
/// Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `book` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_book_flaws(book: *const zepto_book) -> u32 {
    // SAFETY: guaranteed by the caller.
    unsafe { book.as_ref() }.map_or(0, |book| bits(book.flaws))
}

/// Like `zepto_book_flaws`, for the books of all quotes. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `quotes` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_quotes_flaws(quotes: *const zepto_quotes) -> u32 {
    // SAFETY: guaranteed by the caller.
    unsafe { quotes.as_ref() }.map_or(0, |quotes| bits(quotes.flaws))
}

/// Like `zepto_book_flaws`, for bars of quotes. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `bars` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_bars_flaws(bars: *const zepto_bars) -> u32 {
    // SAFETY: guaranteed by the caller.
    unsafe { bars.as_ref() }.map_or(0, |bars| bits(bars.flaws))
}

/// Like `zepto_book_flaws`, for the quotes of trades. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `trades` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_trades_flaws(trades: *const zepto_trades) -> u32 {
    // SAFETY: guaranteed by the caller.
    unsafe { trades.as_ref() }.map_or(0, |trades| bits(trades.flaws))
}
