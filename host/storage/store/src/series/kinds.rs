//! The kinds that some rows have, so that a search passes over those without the wanted ones.
//!
//! Readers find them out, and the writer never does: the tick path pays nothing.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use crate::query::KindSet;

/// This kind and all higher ones share a bit.
const RARE_FROM: u8 = 31;

/// A bit for each kind, apart from the rare ones.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KindBits(u32);

impl KindBits {
    /// The bits of a column of kinds.
    pub(crate) fn of(kinds: &[u8]) -> Self {
        Self(kinds.iter().fold(0, |bits, kind| bits | 1 << RARE_FROM.min(*kind)))
    }

    pub(crate) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether one of the rows may have one of these kinds.
    pub(crate) fn may_have(self, kinds: &KindSet) -> bool {
        let [low, high @ ..] = kinds.words();
        let has_rare = low >> RARE_FROM != 0 || high != [0; 3];
        self.0 & (low as u32 | u32::from(has_rare) << RARE_FROM) != 0
    }
}

/// The bits of rows that never change, once a reader has needed them. Zero stands for unknown.
#[derive(Debug, Default)]
pub(crate) struct KeptKinds(AtomicU32);

impl KeptKinds {
    /// Readers that call it at the same time find the same bits, so they need no order.
    pub(crate) fn get_or_find(&self, find: impl FnOnce() -> KindBits) -> KindBits {
        if let kept @ 1.. = self.0.load(Relaxed) {
            return KindBits(kept);
        }
        let found = find();
        self.0.store(found.0, Relaxed);
        found
    }
}

#[cfg(test)]
mod tests {
    use zepto_abi::{Epoch, Kind, Tick};
    use zepto_core::hash::partition_of;
    use zepto_core::limits::{GROUP_SEGMENTS_MAX, SEGMENT_ROWS_MAX};

    use super::*;
    use crate::query::TimeRange;
    use crate::{Retention, StoreConfig};

    #[test]
    fn only_rare_kinds_are_mistaken_for_each_other() {
        for (stored, wanted) in (0..=u8::MAX).flat_map(|a| (0..=u8::MAX).map(move |b| (a, b))) {
            let expected = stored == wanted || stored.min(wanted) >= RARE_FROM;
            assert_eq!(KindBits::of(&[stored]).may_have(&KindSet::of(wanted)), expected);
        }
    }

    #[test]
    fn search_for_the_last_trade_passes_over_groups_of_quotes() {
        const GROUP_ROWS: u64 = (GROUP_SEGMENTS_MAX * SEGMENT_ROWS_MAX) as u64;
        let config =
            StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention: Retention::default() };
        let (mut store, reader) = crate::open(config).unwrap();
        store.open_partition(partition_of(0, 0, 1), Epoch(1), 1).unwrap();
        let series = store.create_series(0, 0).unwrap();
        let mut last_trade_ns = None;
        for event_time_ns in 0..8 * GROUP_ROWS {
            let is_trade = [5, 3 * GROUP_ROWS].contains(&event_time_ns);
            last_trade_ns = is_trade.then_some(event_time_ns).or(last_trade_ns);
            let kind = if is_trade { Kind::TRADE } else { Kind::BID };
            let tick = Tick { event_time_ns, kind, size: 1, ..Tick::default() };
            store.append(series, &tick).unwrap();
            // Searches between the ticks must not keep the kinds of what still grows.
            if event_time_ns % 500 == 0 {
                store.publish();
                let last = reader.last(0, 0, TimeRange::ALL, &KindSet::TRADES).unwrap();
                assert_eq!(last.map(|tick| tick.event_time_ns), last_trade_ns);
            }
        }
        let view = reader.view(0, 0);
        let visited = view.segments_with(0, u64::MAX, KindSet::of(Kind::CLEAR)).count();
        assert!(visited <= GROUP_SEGMENTS_MAX, "{visited} segments");
    }
}
