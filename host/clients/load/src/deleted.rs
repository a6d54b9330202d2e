//! Recognises the ticks of a file that deletions have selected.

use std::collections::{BTreeMap, BTreeSet};
use zepto_core::Tick;
use zepto_core::selector::Selector;
use zepto_core::symbols::for_cluster;

/// A period is the event time shifted right by this many bits, and lasts about 20 hours.
const PERIOD_BITS: u32 = 46;
/// The most groups whose selectors are cached. With more, the cache is cleared.
const GROUPS_MAX: usize = 1 << 16;

/// An indexed set of deletions. There may be thousands, but few concern one series on one day.
#[derive(Debug, Default)]
pub(crate) struct Deleted {
    selectors: Vec<Selector>,
    /// By table, symbol and period: the indexes of the selectors that concern it.
    groups: BTreeMap<(u16, u32, u64), Vec<usize>>,
    /// The indexes of selectors that no longer apply: for [`Self::takes`], deletions of a single
    /// tick that have matched one; for [`Self::into_later`], deletions that cover a stored tick.
    spent: BTreeSet<usize>,
}

/// Ticks passed to these methods carry the symbol ids that applications see. Selectors use the
/// cluster's internal ids, so the methods convert.
impl Deleted {
    pub fn new(selectors: impl IntoIterator<Item = Selector>) -> Self {
        Self { selectors: selectors.into_iter().collect(), ..Self::default() }
    }

    pub fn add(&mut self, selector: Selector) {
        self.selectors.push(selector);
        self.groups.clear();
    }

    /// Whether any deletion selects the symbol, time and kind of `tick`.
    #[inline]
    pub fn covers(&mut self, tick: &Tick) -> bool {
        !self.selectors.is_empty() && self.any(tick, |_, _| true)
    }

    /// Whether `tick` is deleted. A single-tick deletion matches only the first of several equal
    /// ticks.
    #[inline]
    pub fn takes(&mut self, tick: &Tick) -> bool {
        if self.selectors.is_empty() {
            return false;
        }
        let mut spent = core::mem::take(&mut self.spent);
        let is_taken = self.any(tick, |index, selector| {
            selector.single.is_none_or(|one| one.has_values_of(tick) && spent.insert(index))
        });
        self.spent = spent;
        is_taken
    }

    /// Notes that `tick` is still stored. Any range deletion that covers the tick must therefore
    /// have run before the tick was written.
    pub fn note_stored(&mut self, tick: &Tick) {
        let mut spent = core::mem::take(&mut self.spent);
        self.any(tick, |index, selector| {
            spent.extend(selector.single.is_none().then_some(index));
            false
        });
        self.spent = spent;
    }

    /// The deletions that [`Self::note_stored`] has not shown to be older than the ticks.
    pub fn into_later(self) -> impl Iterator<Item = Selector> {
        let all = self.selectors.into_iter().enumerate();
        all.filter(move |(index, _)| !self.spent.contains(index)).map(|(_, selector)| selector)
    }

    fn any(&mut self, tick: &Tick, mut accepts: impl FnMut(usize, &Selector) -> bool) -> bool {
        let Self { selectors, groups, .. } = self;
        if groups.len() > GROUPS_MAX {
            groups.clear();
        }
        let tick = Tick { symbol: for_cluster(tick.symbol), ..*tick };
        let period = tick.event_time_ns >> PERIOD_BITS;
        let concerns = |one: &Selector| {
            (one.first_ns >> PERIOD_BITS..=one.last_ns >> PERIOD_BITS).contains(&period)
                && one.has_series(tick.table, tick.symbol)
        };
        let find = || (0..selectors.len()).filter(|at| concerns(&selectors[*at])).collect();
        let group = groups.entry((tick.table, tick.symbol, period)).or_insert_with(find);
        group.iter().any(|at| selectors[*at].covers(&tick) && accepts(*at, &selectors[*at]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::Kind;
    use zepto_core::kinds::KindSet;

    #[test]
    fn deletions_take_their_series_times_and_kinds() {
        let trades = Selector { kinds: KindSet::TRADES, ..Selector::new(1, None, 3..=u64::MAX) };
        let mut deleted = Deleted::new([Selector::new(0, Some(vec![1]), 1..=2), trades]);
        let mut takes = |table, symbol, event_time_ns, kind| {
            deleted.takes(&Tick { table, symbol, event_time_ns, kind, ..Tick::default() })
        };
        assert!(takes(0, 1, 2, Kind::BID) && takes(1, 9, 1 << 60, Kind::TRADE));
        assert!(!takes(0, 1, 3, Kind::BID) && !takes(0, 2, 2, Kind::BID));
        assert!(!takes(1, 9, 3, Kind::BID));
    }

    #[test]
    fn deletion_of_one_tick_spares_an_equal_one() {
        let tick = Tick { symbol: 1, price: 5, ..Tick::default() };
        let mut deleted = Deleted::new([Selector::of_tick(&Tick { sequence: 7, ..tick })]);
        let taken = [Tick { price: 6, ..tick }, tick, tick].map(|tick| deleted.takes(&tick));
        assert_eq!(taken, [false, true, false]);
    }
}
