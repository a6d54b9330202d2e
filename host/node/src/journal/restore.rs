//! Sends a cluster the ticks that it lacks from the files of a journal.

use super::offline::{OfflineJournal, OfflineReport};
use zepto_journal::{AsideFile, Disk};
use zepto_load::merge::{Merge, Merged};

impl OfflineJournal {
    /// Merges the files that are set aside, and if `has_current`, the current ones. If `removes`,
    /// the files `aside-*` are removed once the cluster has synced their ticks. Blocks.
    ///
    /// # Errors
    /// The cluster has not taken all ticks that could be read. No file was removed.
    pub fn restore(
        &mut self,
        mut merge: Merge<'_>,
        (has_current, removes): (bool, bool),
    ) -> Result<(Merged, OfflineReport), String> {
        let (mut report, mut done) = (OfflineReport::default(), Vec::new());
        for file in AsideFile::all(&*self.folder).map_err(text)? {
            let mut sent = merge.begin_source(file.deleted);
            let read = file.read(&*self.folder, |name, tick| {
                if sent.is_ok() && name.is_empty() {
                    report.unnamed.insert(tick.symbol);
                    sent = merge.push(&format!("#{}", tick.symbol), tick);
                } else if sent.is_ok() {
                    sent = merge.push(name, tick);
                }
                sent.is_ok()
            });
            sent.map_err(text)?;
            read.map_or_else(|error| report.damage.push(text(error)), |()| done.push(file.name()));
        }
        let mut generations = self.salvage.generations();
        generations.retain(|one, _| has_current || Some(*one) != self.salvage.current());
        for (generation, shards) in generations {
            for shard in shards {
                let replayed = self.replay(generation, shard, &mut report)?;
                merge.begin_source(replayed.deleted).map_err(text)?;
                for table in core::mem::take(&mut report.tables).into_keys() {
                    self.blocks(&replayed, table, &mut report.unnamed, |block| {
                        block.ticks().try_for_each(|(name, it)| merge.push(name, it)).map_err(text)
                    })?;
                }
            }
        }
        let merged = merge.finish().map_err(text)?;
        for name in done.iter().filter(|_| removes) {
            let failed = self.folder.remove(name).err();
            report.damage.extend(failed.map(|error| format!("cannot remove {name}: {error}")));
        }
        Ok((merged, report))
    }
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
