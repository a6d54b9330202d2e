//! The best prices of each venue at one moment, which a join keeps while the book goes on.

use crate::flaws::History;
use crate::venue_book::VenueBook;
use crate::{Book, Flaws, Quote, Venue};
use zepto_abi::{Kind, Tick};
use zepto_store::query::price_of;

#[derive(Clone, Copy, Debug, Default)]
struct Top {
    venue: Option<Venue>,
    quote: Quote,
}

impl Top {
    #[inline(always)]
    fn of(book: &VenueBook) -> Self {
        Self { venue: book.venue, quote: book.quote() }
    }
}

/// Most books have one venue, which needs no list.
#[derive(Debug, Default)]
pub(crate) struct Tops {
    first: Top,
    others: Vec<Top>,
    history: History,
}

impl Tops {
    /// Replaces all by those of a book.
    #[inline(always)]
    pub fn read(&mut self, book: &Book) {
        let (first, others) = book.parts();
        self.first = Top::of(first);
        self.others.clear();
        if !others.is_empty() {
            self.others.extend(others.iter().map(Top::of));
        }
        self.history = book.history();
    }

    /// Applies a best price.
    pub fn change(&mut self, tick: &Tick) {
        let venue = Venue::of(tick);
        let quote = if self.first.venue == venue {
            &mut self.first.quote
        } else {
            let known = self.others.iter().position(|top| top.venue == venue);
            let at = known.unwrap_or_else(|| {
                self.others.push(Top { venue, quote: Quote::default() });
                self.others.len() - 1
            });
            &mut self.others[at].quote
        };
        let side = if tick.kind == Kind::BID { &mut quote.bid } else { &mut quote.ask };
        *side = price_of(tick).map(|price| (price, tick.size.into()));
        quote.time_ns = tick.event_time_ns;
    }

    /// The best bid and ask of all venues.
    #[inline]
    pub fn best(&self) -> Quote {
        self.others.iter().fold(self.first.quote, |best, top| best.best_with(top.quote))
    }

    #[inline]
    pub fn flaws(&self) -> Flaws {
        let mut all = core::iter::once(&self.first).chain(&self.others);
        let crossed = all.find(|top| top.quote.is_crossed());
        Flaws { crossed_ns: crossed.map(|top| top.quote.time_ns), ..self.history.into() }
    }
}
