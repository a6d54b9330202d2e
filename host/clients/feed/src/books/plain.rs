//! Bids, asks and clears that do not say that they change a book.
//!
//! Books apply them by their event times. A restatement would double such a tick for those who read
//! no book, so a note counts the ones whose receive times prove another order.

use std::sync::LazyLock;

use zepto_abi::Kind;
use zepto_market::Venue;

use super::source::{Arrivals, is_change};
use crate::{Flag, Notes, Row};

/// The order in which the plain rows of each book arrived.
#[derive(Default)]
pub(crate) struct PlainRows {
    /// By symbol: its few venues.
    books: Vec<Vec<OfVenue>>,
}

struct OfVenue {
    venue: Option<Venue>,
    arrivals: Arrivals,
}

impl PlainRows {
    /// Appends a row as it is.
    #[inline(always)]
    pub(crate) fn emit(&mut self, row: Row, out: &mut Vec<Row>, notes: &mut Notes) {
        if row.receive_time_ns != 0 && matches!(row.kind, Kind::BID | Kind::ASK | Kind::CLEAR) {
            self.note_step_back(&row, notes);
        }
        out.push(row);
    }

    #[inline]
    fn note_step_back(&mut self, row: &Row, notes: &mut Notes) {
        static NOTE: LazyLock<String> = LazyLock::new(|| {
            format!(
                "bid, ask or clear that was received after one with a later time; books apply it \
                 before that one, unless the file is fed with {}",
                Flag::With("time", "recv")
            )
        });
        // The changes in an export have their restatements already.
        if !is_change(row) && self.arrivals(row).place(row) != row.event_time_ns {
            notes.count(NOTE.as_str());
        }
    }

    #[inline]
    fn arrivals(&mut self, row: &Row) -> &mut Arrivals {
        let (symbol, venue) = (row.symbol as usize, row.extras.venue);
        if self.books.len() <= symbol {
            self.books.resize_with(symbol + 1, Vec::new);
        }
        let venues = &mut self.books[symbol];
        let index = venues.iter().position(|it| it.venue == venue).unwrap_or(venues.len());
        if index == venues.len() {
            venues.push(OfVenue { venue, arrivals: Arrivals::default() });
        }
        &mut venues[index].arrivals
    }
}
