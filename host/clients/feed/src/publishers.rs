//! What the publisher and the ids of a Databento record mean for its ticks, in DBN and in files
//! with columns.

use dbn::{Publisher, Venue as Market};
use zepto_market::Venue;
use zepto_market::word::{self, ID_MASK};

use crate::books::{Books, Entry};
use crate::{Notes, Row, Rules};

/// Where a record comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Published {
    pub publisher: u16,
    pub instrument: u32,
    /// Whether its quote is the best of all venues.
    pub is_consolidated: bool,
    /// Whether its quote is the state at the end of an interval.
    pub is_sample: bool,
}

impl Published {
    /// Completes the entry of the record.
    #[inline]
    pub(crate) fn describe(self, entry: &mut Entry, books: &mut Books) {
        use Market::{Glbx, Ifeu, Ifll, Ifus, Ndex, Xcbf, Xeee, Xeur, Xoff, Xose};
        if books.rules < Rules::BestOnly {
            if entry.sides != [None; 2] {
                entry.book = books.index_of(self.publisher, self.instrument);
            }
            return;
        }
        let market = Publisher::try_from(self.publisher).ok().map(|it| it.venue());
        // A future trades on one exchange, so its ticks need no venue.
        let is_of_futures =
            matches!(market, Some(Glbx | Ifeu | Ifll | Ifus | Ndex | Xcbf | Xeee | Xeur | Xose));
        let venue = Venue::numbered(self.publisher.into()).filter(|_| !is_of_futures);
        if market == Some(Xoff) {
            // Trades off the market have no book.
            entry.sides = [None; 2];
        }
        if self.is_consolidated {
            entry.venue_of_trade = venue;
        } else {
            entry.row.extras.venue = venue;
        }
        if self.is_sample {
            // The time is the end of the interval, which belongs to the next one.
            entry.row.event_time_ns = entry.row.event_time_ns.saturating_sub(1);
        }
        entry.instrument = Some(self.instrument);
    }
}

/// Gives a row the id of its order; `None` stands for one that is no whole number.
#[inline]
pub(crate) fn set_order_id(row: &mut Row, id: Option<u64>, rules: Rules, notes: &mut Notes) {
    let (bits, upper_id) = match id {
        Some(id) if id < ID_MASK || rules >= Rules::BestOnly => word::split_order_id(id),
        _ => {
            notes.count("order id too large to be kept");
            (ID_MASK, None)
        }
    };
    row.word = row.word & !ID_MASK | bits;
    row.extras.upper_id = upper_id;
}
