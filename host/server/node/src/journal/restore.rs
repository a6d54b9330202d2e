//! Sends a cluster the ticks that it lacks from the files of a journal.

use super::error::OfflineError;
use super::offline::{OfflineJournal, OfflineReport, Replayed};
use std::collections::BTreeSet;
use zepto_core::Tick;
use zepto_core::fetch::SeriesKey;
use zepto_journal::{AsideFile, Disk, Source};
use zepto_load::merge::{Merge, Merged};
use zepto_store::reading::Part;

/// What [`OfflineJournal::restore`] sends and removes.
#[derive(Clone, Copy, Debug)]
pub struct RestoreScope {
    /// Whether the current files are read, beside those that are set aside.
    pub has_current: bool,
    /// Whether the journal is of the cluster that gets the ticks. Only then are files removed.
    pub is_own: bool,
    /// Whether symbols whose names are lost are sent as `#ID`. The cluster may have their ticks
    /// under the true names, and no comparison would find them.
    pub has_unnamed: bool,
}

/// Tells the copies of a series in a file `aside-*` apart. A node that has lost a partition twice
/// in a moment, or has asked two holders for it, has written both copies to one file.
#[derive(Default)]
struct Copies {
    series: SeriesKey,
    sequences: BTreeSet<u64>,
}

impl Copies {
    /// Whether this tick is of a further copy of its series: no copy has a sequence twice.
    fn begins_another(&mut self, tick: &Tick) -> bool {
        let series = (tick.table, tick.symbol);
        let is_repeated = series == self.series && self.sequences.contains(&tick.sequence);
        if is_repeated || series != self.series {
            *self = Self { series, ..Self::default() };
        }
        self.sequences.insert(tick.sequence);
        is_repeated
    }
}

impl OfflineJournal {
    /// Merges the files of the journal into a cluster. Each file `aside-*` is removed once its own
    /// cluster has synced or deleted all its ticks. Blocks.
    ///
    /// # Errors
    /// The cluster has not taken all ticks that could be read. No file was removed.
    pub fn restore(
        &mut self,
        mut merge: Merge<'_>,
        RestoreScope { has_current, is_own, has_unnamed }: RestoreScope,
    ) -> Result<(Merged, OfflineReport), OfflineError> {
        let mut report = OfflineReport::default();
        if has_current {
            self.note_lost_root(&mut report);
        }
        let mut done = Vec::new();
        for file in AsideFile::all(&*self.folder).map_err(OfflineError::List)? {
            merge.begin_source(Some(file.deleted).filter(|index| is_own && *index > 0));
            let left_out_before = report.left_out;
            let mut sent = Ok(());
            let mut copies = Copies::default();
            let read = file.read(&*self.folder, |name, tick| {
                // Each copy is compared with the cluster by itself, or their ticks would add up.
                if copies.begins_another(&tick)
                    && let Err(error) = merge.send_batch()
                {
                    sent = Err(error);
                    return false;
                }
                sent = match name {
                    "" if has_unnamed => merge.push(&report.name_by_id(tick.symbol), tick),
                    "" => {
                        report.unnamed.insert(tick.symbol);
                        report.left_out += 1;
                        Ok(())
                    }
                    name => merge.push(name, tick),
                };
                sent.is_ok()
            });
            let is_used_up =
                sent.and_then(|()| merge.end_source())? && report.left_out == left_out_before;
            match read {
                Ok(()) => done.extend(is_used_up.then(|| file.name())),
                Err(error) => report.damage.push(error.to_string()),
            }
        }
        let mut generations = self.salvage.generations();
        generations.retain(|one, _| has_current || Some(*one) != self.salvage.current());
        let whole = generations.into_iter().flat_map(|(generation, shards)| {
            shards.into_iter().map(move |shard| Source { generation, shard, loose: None })
        });
        for source in whole.chain(self.salvage.loose()) {
            let mut replayed = self.replay(source, &mut report)?;
            if has_current {
                // The node may have followed another history of the control log.
                replayed.deleted.clear();
            }
            self.merge_shard(replayed, has_unnamed, &mut merge, &mut report)?;
        }
        let merged = merge.finish()?;
        for name in done.iter().filter(|_| is_own) {
            let failed = self.folder.remove(name).err();
            report.damage.extend(failed.map(|error| format!("cannot remove {name}: {error}")));
        }
        Ok((merged, report))
    }

    /// Merges one shard. Copies that have carried out the same deletions are one source.
    fn merge_shard(
        &mut self,
        Replayed { reader, mut parts, deleted }: Replayed,
        has_unnamed: bool,
        merge: &mut Merge<'_>,
        report: &mut OfflineReport,
    ) -> Result<(), OfflineError> {
        let tables = core::mem::take(&mut report.tables);
        let index = |part: &Part| deleted.get(&part.end.partition).copied();
        parts.sort_by_key(index);
        for parts in parts.chunk_by(|a, b| index(a) == index(b)) {
            merge.begin_source(index(&parts[0]));
            for table in tables.keys() {
                self.blocks(&reader, parts, *table, report, |block, report| {
                    for (name, tick) in block.ticks() {
                        if has_unnamed || !report.unnamed.contains(&tick.symbol) {
                            merge.push_in_order(name, tick)?;
                        } else {
                            report.left_out += 1;
                        }
                    }
                    Ok(())
                })?;
            }
            merge.end_source()?;
        }
        Ok(())
    }
}
