//! The best bid and ask of every book, so that a quote becomes a tick only when it changed.

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use zepto_abi::Kind;
use zepto_store::query::NO_PRICE;

use super::Row;

const SEED: u64 = 0x7a65_7074_6f5f_7175;

/// The price and size of a side; `None` if the side is empty.
pub(super) type Level = Option<(i64, u64)>;

/// The books of a feed, by any number.
pub(super) struct Quotes(HashMap<u64, Book, FixedState>);

impl Quotes {
    pub(super) fn new() -> Self {
        Self(HashMap::with_hasher(FixedState::with_seed(SEED)))
    }

    pub(super) fn last_ns(&self) -> Option<u64> {
        self.0.values().map(|book| book.last_ns).max()
    }

    #[inline]
    pub(super) fn of(&mut self, book: u64) -> &mut Book {
        self.0.entry(book).or_default()
    }
}

/// The bid and ask that were given out last. A side that was never given out is absent.
#[derive(Clone, Copy, Default)]
pub(super) struct Book {
    sides: [Option<Level>; 2],
    /// The latest time of a quote, changed or not.
    pub(super) last_ns: u64,
}

impl Book {
    /// Appends a tick for each side that changed; an absent side has not. `row` has everything but
    /// kind, price and size; `words` are the user's words of bid and ask.
    #[inline(always)]
    pub(super) fn change(
        &mut self,
        sides: [Option<Level>; 2],
        row: Row,
        words: [u64; 2],
        out: &mut Vec<Row>,
    ) {
        self.last_ns = self.last_ns.max(row.event_time_ns);
        for (side, kind) in [(0, Kind::BID), (1, Kind::ASK)] {
            let Some(level) = sides[side].filter(|_| self.sides[side] != sides[side]) else {
                continue;
            };
            self.sides[side] = Some(level);
            let (price, size) = level.unwrap_or_default();
            let empty = if level.is_none() { NO_PRICE } else { 0 };
            out.push(Row { kind, price, size, flags: row.flags | empty, word: words[side], ..row });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_sides_become_ticks() {
        let (mut quotes, mut out) = (Quotes::new(), Vec::new());
        let row = Row { event_time_ns: 7, ..Row::default() };
        let mut update = |book, levels: [Level; 2]| {
            out.clear();
            quotes.of(book).change(levels.map(Some), row, [0; 2], &mut out);
            out.iter().map(|row| (row.kind, row.price, row.size, row.flags)).collect::<Vec<_>>()
        };
        let (bid, ask) = (Some((10, 5)), Some((11, 4)));
        let both = [(Kind::BID, 10, 5, 0), (Kind::ASK, 11, 4, 0)];
        assert_eq!(update(1, [bid, ask]), both);
        assert_eq!(update(1, [bid, ask]), []);
        assert_eq!(update(2, [bid, ask]), both);
        assert_eq!(update(1, [Some((10, 6)), ask]), [(Kind::BID, 10, 6, 0)]);
        assert_eq!(update(1, [None, ask]), [(Kind::BID, 0, 0, NO_PRICE)]);
        assert_eq!(update(1, [None, ask]), []);
        assert_eq!(update(3, [None, ask])[0], (Kind::BID, 0, 0, NO_PRICE));
    }
}
