//! A checkpoint that is being written.

use crate::checkpoint::changes::Changes;
use crate::cold::ColdCopy;
use crate::error::{JournalError, Result};
use crate::format::manifest::{Manifest, SavedCopy, SavedFile};
use crate::format::names::Kind;
use crate::shared::{Log, Shared};
use crate::slices::sums::Sums;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::PartitionId;
use zepto_store::SeriesImage;

/// The series of each copy, in order of their keys.
pub(crate) type AllSeries = BTreeMap<PartitionId, Vec<SeriesImage>>;

pub(crate) struct Draft<'a> {
    pub shared: &'a Shared,
    pub log: &'a Log,
    /// The manifest on the disk, the sums of its catalog, and the changes since.
    pub old: &'a Manifest,
    pub sums: &'a Sums,
    pub changes: &'a Changes,
    /// The files that were lost when the checkpoint began.
    pub lost: BTreeSet<Kind>,
    /// The copies as the next manifest will list them.
    pub copies: BTreeMap<PartitionId, SavedCopy>,
    pub next_file: u64,
    /// Whether the next manifest keeps its catalog as a log, as each history does.
    pub has_catalog_log: bool,
    /// The cold ticks of each copy. Empty unless the store has history.
    pub cold: BTreeMap<PartitionId, ColdCopy>,
}

impl Draft<'_> {
    /// The end of a copy in the old manifest.
    pub fn saved_end(&self, partition: PartitionId) -> u64 {
        self.old.copies.get(&partition).map_or(0, |copy| copy.end)
    }

    /// Fails if the node stops.
    pub fn check_running(&self) -> Result<()> {
        if self.shared.is_stopping.load(Relaxed) { Err(JournalError::Stopped) } else { Ok(()) }
    }

    /// Writes the next file of ticks. Fails unless a part of the disk reserve stays free for the
    /// write-ahead logs and the control log. That part is smaller after a deletion or a move,
    /// which can free disk space only by completing a checkpoint.
    pub fn write(&mut self, bytes: &[u8], rows: u64) -> Result<SavedFile> {
        let kind = Kind::Rows(self.next_file);
        let left = self.shared.reserve / if self.changes.frees_room() { 128 } else { 4 };
        if self.shared.free()? < bytes.len() as u64 + left {
            let name = self.log.stream.name(kind);
            return Err(JournalError::disk("write", &name)(io::ErrorKind::StorageFull.into()));
        }
        self.write_next(kind, bytes, rows)
    }

    /// Writes the next file of the catalog. Like the manifest, it may use all of the reserve.
    pub fn write_edits(&mut self, bytes: &[u8], edits: u64) -> Result<SavedFile> {
        self.write_next(Kind::Catalog(self.next_file), bytes, edits)
    }

    fn write_next(&mut self, kind: Kind, bytes: &[u8], rows: u64) -> Result<SavedFile> {
        let Self { shared, log, next_file: number, .. } = *self;
        let name = log.stream.name(kind);
        // The number comes from a manifest on the disk, so a wrong one is an error and no panic.
        if self.old.file(kind).is_some() {
            let why = format!("a checkpoint would overwrite {name}");
            return Err(JournalError::damaged(&log.stream.manifest(), why));
        }
        log.inventory.add(kind, shared.disk.write(&name, bytes)?);
        log.passing_bytes.fetch_add(bytes.len() as u64, Relaxed);
        self.next_file += 1;
        Ok(SavedFile { number, bytes: bytes.len() as u64, checksum: xxh3_64(bytes), rows })
    }
}
