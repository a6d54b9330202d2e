//! The symbols, kinds and times of some ticks.

use super::{OverlapError, grown};
use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use zepto_client::blocking::Blocking;
use zepto_client::scan::{KindSet, Selection, TimeRange};
use zepto_core::Tick;
use zepto_core::limits::DELETED_SYMBOLS_MAX;
use zepto_core::time_unit::is_nanoseconds;

/// For each table: one range of times, and the kinds of each series.
#[derive(Debug, Default)]
pub(crate) struct Extent(Vec<Table>);

#[derive(Debug, Default)]
struct Table {
    times: Option<(u64, u64)>,
    /// By name.
    kinds: Vec<Option<KindSet>>,
}

impl Extent {
    #[inline]
    pub fn add(&mut self, tick: &Tick) {
        self.include(tick.table, tick.event_time_ns);
        let kinds = grown(&mut self.0[usize::from(tick.table)].kinds, tick.symbol as usize);
        let kinds = kinds.get_or_insert(KindSet::NONE);
        if !kinds.contains(tick.kind) {
            *kinds = kinds.union(KindSet::of(tick.kind));
        }
    }

    /// Adds some kinds and times of the series with a table and a name.
    pub fn add_series(
        &mut self,
        table: u16,
        name: usize,
        kinds: KindSet,
        times: &RangeInclusive<u64>,
    ) {
        self.include(table, *times.start());
        self.include(table, *times.end());
        *grown(&mut self.0[usize::from(table)].kinds, name) = Some(kinds);
    }

    /// Widens the range of a table to a time.
    #[inline]
    pub fn include(&mut self, table: u16, time_ns: u64) {
        let times = &mut grown(&mut self.0, table.into()).times;
        let (first_ns, last_ns) = times.unwrap_or((time_ns, time_ns));
        *times = Some((first_ns.min(time_ns), last_ns.max(time_ns)));
    }

    /// Selections that together contain each series once. Each is small enough for one deletion.
    pub fn selections(&self, names: &[String]) -> Vec<Selection> {
        let mut groups = BTreeMap::<_, Vec<String>>::new();
        for (table, Table { times, kinds }) in (0..).zip(&self.0) {
            for (kinds, name) in kinds.iter().zip(names) {
                if let (Some(times), Some(kinds)) = (*times, *kinds) {
                    groups.entry((table, times, kinds)).or_default().push(name.clone());
                }
            }
        }
        let mut all = Vec::new();
        for ((table, (first_ns, last_ns), kinds), names) in groups {
            let of = |names: &[String]| Selection::of(names.to_vec()).during(first_ns..=last_ns);
            all.extend(names.chunks(DELETED_SYMBOLS_MAX).map(|it| Selection {
                table,
                kinds,
                ..of(it)
            }));
        }
        all
    }

    /// Gives the stored ticks in the extent, and perhaps others of its series.
    pub fn scan(
        &self,
        cluster: Blocking<'_>,
        names: &[String],
        mut give: impl FnMut(&Tick) -> std::io::Result<()>,
    ) -> Result<(), OverlapError> {
        for mut selection in self.selections(names) {
            if !is_nanoseconds(selection.times.from_ns) {
                // Owners may refuse a start time this small as being in the wrong unit, but
                // simulated data has such times. Scan all times instead.
                selection.times = TimeRange::ALL;
            }
            let mut scan =
                cluster.persist(|| cluster.client.scan_what_is_left(None, selection.clone()))?;
            while let Some(block) = cluster.wait(scan.next_block())? {
                block.ticks().try_for_each(|(_, tick)| give(&tick))?;
            }
        }
        Ok(())
    }
}
