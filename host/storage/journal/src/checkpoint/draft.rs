//! A checkpoint that is being written.

use crate::checkpoint::changes::Changes;
use crate::cold::ColdCopy;
use crate::error::{JournalError, Result};
use crate::format::manifest::{Manifest, SavedCopy, SavedFile};
use crate::format::names::{Format, Kind};
use crate::shared::{Log, Shared};
use std::collections::BTreeMap;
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
    /// The manifest on the disk, and the changes since.
    pub old: &'a Manifest,
    pub changes: &'a Changes,
    /// The copies as the next manifest will list them.
    pub copies: BTreeMap<PartitionId, SavedCopy>,
    pub next_file: u64,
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
    /// write-ahead logs and the control log. That part is smaller after a deletion, which can free
    /// disk space only by completing a checkpoint.
    pub fn write(&mut self, format: Format, bytes: &[u8], rows: u64) -> Result<SavedFile> {
        let Self { shared, log, next_file: number, .. } = *self;
        let kind = Kind::Rows(number, format);
        let length = bytes.len() as u64;
        let name = log.stream.name(kind);
        // The number comes from a manifest on the disk, so a wrong one is an error and no panic.
        if self.old.file(kind).is_some() {
            let why = format!("a checkpoint would overwrite {name}");
            return Err(JournalError::damaged(&log.stream.manifest(), why));
        }
        let left = shared.reserve / if self.changes.has_deletions() { 128 } else { 4 };
        if shared.free()? < length + left {
            return Err(JournalError::disk("write", &name)(io::ErrorKind::StorageFull.into()));
        }
        log.inventory.add(kind, shared.disk.write(&name, bytes)?);
        self.next_file += 1;
        Ok(SavedFile { number, bytes: length, checksum: xxh3_64(bytes), rows })
    }
}
