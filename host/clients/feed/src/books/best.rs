//! The best bid and ask of a book. A side becomes a tick only when a reader needs that.

use zepto_abi::Kind;
use zepto_market::SIDE_REPEATS_AFTER_NS;
use zepto_market::word::{self, mark};

use super::withheld::{Link, Withheld};
use super::{Entry, Level, quote};
use crate::Row;

#[derive(Default)]
pub(super) struct Best {
    sides: [Side; 2],
    /// The time of the last trade that came with its quote.
    traded_ns: Option<u64>,
}

#[derive(Default)]
struct Side {
    /// The price and size after the latest row; `None` before the first one.
    level: Option<Level>,
    /// What a trade at the time of that row gets as its quote.
    given: Option<Level>,
    /// The times of the first row, and of the latest one.
    first_ns: u64,
    last_ns: u64,
    /// The latest time of its ticks.
    stored_ns: u64,
    withheld: Link,
}

impl Best {
    /// Appends the ticks of a quote, which precedes a trade in the same record. Returns false if
    /// the quote is so far out of order that the unchanged quotes after it, which now need ticks,
    /// may have been dropped from `withheld`. A quote that `confirms` gets at least one tick.
    #[inline(always)]
    pub(super) fn change(
        &mut self,
        entry: &Entry,
        confirms: bool,
        withheld: &mut Withheld<Row>,
        out: &mut Vec<Row>,
    ) -> bool {
        let time_ns = entry.row.event_time_ns;
        let mut is_exact = true;
        let has_trade = entry.has_event && entry.row.kind == Kind::TRADE;
        let repeats = |(side, level): (&Side, &Option<Level>)| {
            side.stored_ns < time_ns && (level.is_none() || *level == side.level)
        };
        let mut lacks_tick = confirms && self.sides.iter().zip(&entry.sides).all(repeats);
        for (index, side) in self.sides.iter_mut().enumerate() {
            let is_late = time_ns < side.last_ns;
            let is_due = entry.row.extras.venue.is_some()
                && time_ns.saturating_sub(side.stored_ns) >= SIDE_REPEATS_AFTER_NS;
            // A side of which the row says nothing still stands.
            let standing = side.level.filter(|_| is_due && !is_late);
            let Some(level) = entry.sides[index].or(standing) else { continue };
            let mark = match has_trade {
                false => mark::BEST,
                true if is_late || self.traded_ns == Some(time_ns) => mark::BEST_AMONG_TRADES,
                true => mark::BEST_BEFORE_TRADES,
            };
            let word = word::of(mark, 0, entry.venues[index].into());
            let tick = quote(&entry.row, index, level, word);
            if is_late && time_ns >= side.first_ns {
                let (later, is_complete) = withheld.take_after(&mut side.withheld, time_ns);
                out.extend(later);
                is_exact &= is_complete;
                side.given = None;
            }
            let is_repeated = core::mem::take(&mut lacks_tick) || is_due;
            let is_needed = is_late || side.advance(time_ns, level, has_trade) || is_repeated;
            if is_needed {
                side.stored_ns = side.stored_ns.max(time_ns);
                out.push(tick);
            }
            // If a withheld tick of this timestamp is emitted later, it would override this newer
            // tick. So remember this tick too, to emit it again afterwards.
            if !is_needed || side.withheld.is_at(time_ns) {
                withheld.push(&mut side.withheld, time_ns, tick);
            }
        }
        if has_trade {
            self.traded_ns = self.traded_ns.max(Some(time_ns));
        }
        is_exact
    }

    /// Appends a tick for each side that differs from the row before, for the unmarked rules.
    pub(super) fn change_unmarked(&mut self, entry: &Entry, out: &mut Vec<Row>) {
        for (index, side) in self.sides.iter_mut().enumerate() {
            if let Some(level) = entry.sides[index].filter(|level| side.level != Some(*level)) {
                side.level = Some(level);
                out.push(quote(&entry.row, index, level, entry.venues[index].into()));
            }
        }
    }
}

impl Side {
    /// Takes a row that is not late. Returns whether it needs a tick.
    #[inline(always)]
    fn advance(&mut self, time_ns: u64, level: Level, has_trade: bool) -> bool {
        if self.level.is_none() {
            self.first_ns = time_ns;
        }
        if time_ns > self.last_ns {
            self.last_ns = time_ns;
            self.given = self.level;
        }
        let is_changed = self.level.replace(level) != Some(level);
        is_changed | (has_trade && self.given.replace(level) != Some(level))
    }
}
