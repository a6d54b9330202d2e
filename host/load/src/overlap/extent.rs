//! The symbols, kinds and times of some ticks.

use super::grown;
use std::collections::BTreeMap;
use zepto_client::scan::{KindSet, Selection};
use zepto_core::Tick;
use zepto_core::limits::DELETED_SYMBOLS_MAX;

/// One range of times for all ticks, and the kinds of each series.
#[derive(Debug, Default)]
pub(super) struct Extent {
    times: Option<(u64, u64)>,
    /// By table and name.
    kinds: Vec<Vec<Option<KindSet>>>,
}

impl Extent {
    #[inline]
    pub fn add(&mut self, tick: &Tick) {
        let time_ns = tick.event_time_ns;
        let (first_ns, last_ns) = self.times.unwrap_or((time_ns, time_ns));
        self.times = Some((first_ns.min(time_ns), last_ns.max(time_ns)));
        let kinds = grown(grown(&mut self.kinds, tick.table.into()), tick.symbol as usize);
        let kinds = kinds.get_or_insert(KindSet::NONE);
        if !kinds.contains(tick.kind) {
            *kinds = kinds.union(KindSet::of(tick.kind));
        }
    }

    /// Selections that have each series once. Each fits one deletion.
    pub fn selections(&self, names: &[String]) -> Vec<Selection> {
        let Some((first_ns, last_ns)) = self.times else { return Vec::new() };
        let mut groups = BTreeMap::<_, Vec<String>>::new();
        for (table, series) in (0..).zip(&self.kinds) {
            for (kinds, name) in series.iter().zip(names) {
                if let Some(kinds) = kinds {
                    groups.entry((table, *kinds)).or_default().push(name.clone());
                }
            }
        }
        let mut all = Vec::new();
        for ((table, kinds), names) in groups {
            let of = |names: &[String]| Selection { table, kinds, ..Selection::of(names.to_vec()) };
            all.extend(
                names.chunks(DELETED_SYMBOLS_MAX).map(|it| of(it).during(first_ns..=last_ns)),
            );
        }
        all
    }
}
