//! The best levels of a book.

use crate::Subject;
use crate::text::{decimal, or_note, time};
use serde_json::{Value, json};
use zepto_client::market::Level;
use zepto_client::{Client, ClientError};

/// The levels of each side that the page shows.
const DEPTH: usize = 10;
/// Most orders and levels of a book, because the book is built in the node's memory.
pub(crate) const BOOK_ENTRIES_MAX: usize = 500_000;

impl Subject {
    /// The book at the end of the range.
    ///
    /// # Errors
    /// Those of a scan.
    pub async fn book(&self, client: &Client) -> Result<Value, ClientError> {
        let before = ..self.times.to_ns;
        let book =
            client.bounded_book(self.series(None), before, self.book, BOOK_ENTRIES_MAX).await;
        or_note(book.map(|book| {
            let quote = book.quote();
            json!({
                "bids": best_levels(book.bids()),
                "asks": best_levels(book.asks()),
                "changed": book.changed_ns().map(time),
                "spread": crate::chart::spread_of(&quote),
                "is_crossed": quote.is_crossed(),
                "has_beginning": book.has_beginning(),
                "flaws": book.flaws().warnings(time),
            })
        }))
    }
}

fn best_levels(side: impl Iterator<Item = Level>) -> Vec<Value> {
    side.take(DEPTH).map(level).collect()
}

fn level(level: Level) -> Value {
    json!({ "price": decimal(level.price), "size": decimal(level.size), "orders": level.orders })
}
