//! The questions of a trading desk: books, quotes, their bars, trades with their quotes, the last
//! ticks before a time, and replays. The client answers them from scans, and from the images of
//! books that their owners keep.
//!
//! ```no_run
//! use zepto_client::market::{BookKind, MarketError};
//!
//! # async fn example(client: zepto_client::Client, noon_ns: u64) -> Result<(), MarketError> {
//! let book = client.book("spot:BTCUSDT", ..noon_ns, Some(BookKind::Levels)).await?;
//! for level in book.bids().take(5) {
//!     println!("{} at {}", level.size, level.price);
//! }
//! # Ok(()) }
//! ```

mod bars;
mod book;
pub(crate) mod bookmark;
mod depths;
mod last;
pub(crate) mod live;
mod merged;
mod pace;
mod quotes;
mod replay;
mod search;
mod sorted;
mod source;
mod trades;
mod windows;

pub use bars::{BarOptions, BarReader, Fill, QuotePrice};
pub use depths::{Depth, DepthOptions, DepthRow, Depths};
pub use live::{BookState, LiveBook};
pub use merged::MergedReplay;
pub use pace::Speed;
pub use quotes::{QuoteOptions, Quotes};
pub use replay::Replay;
pub use source::holes_of;
pub use trades::{TradeOptions, Trades};
pub use zepto_core::sale::{Conditions, Sale};
pub use zepto_market::{
    Book, BookError, BookKind, Digits, Flaws, JoinOptions, Level, Quote, TradePage, UnknownVenue,
    Venue, effective_ns, sale_of_text, word,
};

use crate::ClientError;

/// Most rows of a page that fills intervals.
const PAGE_ROWS: usize = 4096;

/// Ends the pages of a reader after so many rows.
#[derive(Debug)]
struct Limit {
    left: u64,
    /// The time of the first row beyond it, once that has come.
    next_ns: Option<u64>,
}

impl Limit {
    fn new(rows: Option<u64>) -> Self {
        Self { left: rows.unwrap_or(u64::MAX), next_ns: None }
    }

    fn apply<R>(&mut self, mut page: Vec<R>, time_ns: fn(&R) -> u64) -> Vec<R> {
        let wanted = usize::try_from(self.left).unwrap_or(usize::MAX);
        self.next_ns = page.get(wanted).map(time_ns);
        page.truncate(wanted);
        self.left -= page.len() as u64;
        page
    }
}

/// Why there is no book, or nothing that needs one.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MarketError {
    /// The ticks were not read.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// They give no book.
    #[error(transparent)]
    Book(#[from] BookError),
}

/// Refuses the answer of a book with these flaws, unless its reader allows gaps.
fn check_sound(mut flaws: Flaws, allows_gaps: bool) -> Result<(), MarketError> {
    if allows_gaps || flaws.is_sound() {
        return Ok(());
    }
    flaws.crossed_ns = None;
    let why = flaws.warnings(zepto_core::text::time);
    Err(ClientError::Gap(why.join("; ")).into())
}
