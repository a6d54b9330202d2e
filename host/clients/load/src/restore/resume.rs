//! Whether the position of an earlier restore still tells which ticks the cluster has.
//!
//! Any producer may have stored ticks that follow the position. A full comparison would find them,
//! but needs temporary files as large as the rest of the snapshot. Checksums need no files: the
//! restore can resume if the stored ticks of each series are a prefix of that series in the
//! snapshot.

use super::{INTERN_WITHIN, Import, ImportError};
use crate::overlap::checksums::DigestSum;
use crate::overlap::extent::Extent;
use crate::overlap::{Names, OverlapError};
use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use zepto_client::blocking::Blocking;
use zepto_cluster::view::View;
use zepto_core::kinds::KindSet;

/// The stored ticks of a series in the times of a snapshot, less those that were read from it.
struct Unmatched {
    times: RangeInclusive<u64>,
    ticks: u64,
    digests: DigestSum,
    /// Whether the snapshot has ticks of the series after the position.
    goes_on: bool,
}

impl Unmatched {
    fn is_empty(&self) -> bool {
        self.ticks == 0 && self.digests.is_zero()
    }
}

impl Import {
    /// By partition: how many of the ticks after the first `rows` are stored. `None` if owners
    /// could not tell the stored ticks by their numbers.
    pub(super) fn stored_after(
        &self,
        cluster: Blocking<'_>,
        view: &View,
        rows: u64,
    ) -> Result<Option<Vec<u64>>, ImportError> {
        let mut all = self.sum_stored(cluster)?;
        let mut unmatched = all.values().filter(|it| !it.is_empty()).count();
        let mut ticks = self.ticks()?;
        let mut batch = Vec::new();
        let mut ids = Vec::new();
        let mut row = 0;
        let mut has_more = true;
        let mut found = vec![0; view.partitions()];
        let mut has_gap = vec![false; view.partitions()];
        while has_more && (row < rows || unmatched > 0) {
            cluster.check()?;
            has_more = ticks.next_batch(&mut batch)?;
            if let new @ [_, ..] = &ticks.names()[ids.len()..] {
                ids.extend(cluster.wait(cluster.client.intern(new, INTERN_WITHIN))?);
            }
            let names = Names { texts: ticks.names(), ids: &ids };
            for read in batch.drain(..) {
                let tick = names.resolve(&read);
                let is_further = row >= rows;
                let partition = names.partition(&read, view).0 as usize;
                let Some(series) = all.get_mut(&(tick.table, tick.symbol)) else { return Ok(None) };
                series.goes_on |= is_further;
                row += 1;
                match series.ticks {
                    0 if is_further => has_gap[partition] = true,
                    1.. if !has_gap[partition] => {
                        series.ticks -= 1;
                        series.digests.subtract(&tick);
                        unmatched -= usize::from(series.is_empty());
                        found[partition] += u64::from(is_further);
                    }
                    _ => return Ok(None),
                }
            }
        }
        Ok(all.values().all(|it| it.is_empty() || !it.goes_on).then_some(found))
    }

    /// The stored ticks, by table and symbol id.
    fn sum_stored(
        &self,
        cluster: Blocking<'_>,
    ) -> Result<BTreeMap<(u16, u32), Unmatched>, OverlapError> {
        let names = Vec::from_iter(self.totals.iter().map(|total| total.symbol.clone()));
        let ids = cluster.wait(cluster.client.intern(&names, INTERN_WITHIN))?;
        let mut all = BTreeMap::new();
        let mut extent = Extent::default();
        for (name, (total, id)) in self.totals.iter().zip(ids).enumerate() {
            let times = self.restore.selected_times(total);
            extent.add_series(total.table, name, KindSet::ALL, &times);
            all.insert(
                (total.table, id),
                Unmatched { times, ticks: 0, digests: DigestSum::default(), goes_on: false },
            );
        }
        extent.scan(cluster, &names, |tick| {
            let series = all.get_mut(&(tick.table, tick.symbol));
            if let Some(series) = series.filter(|it| it.times.contains(&tick.event_time_ns)) {
                series.ticks += 1;
                series.digests.add(tick);
            }
            Ok(())
        })?;
        Ok(all)
    }
}
