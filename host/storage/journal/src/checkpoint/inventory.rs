//! The logs, checkpoints and the manifest that a running shard relies on.
//!
//! Another program may remove, replace or cut them. Writes and syncs of an open file would go on
//! without an error, so the node compares the folder with this list. A file is *lost* until a
//! checkpoint has made it obsolete.

use crate::disk::{Disk, DiskFile, Stamp};
use crate::error::{JournalError, Result};
use crate::format::names::{Kind, Stream};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Mutex;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::lock::Lock;

/// The most samples that a check reads of the blocks written since the previous check, and the size
/// of each sample.
const SAMPLES: usize = 256;
const SAMPLE_BYTES: usize = 96;
/// Files with ticks that one check looks at. A longer history is checked in rotating groups.
const CHECKED_MAX: usize = 512;

/// The checksum of a block's last bytes. The file size alone does not reveal that a log was
/// truncated: the next write extends the file again, but does not restore these bytes.
#[derive(Clone, Copy)]
struct Sample {
    file: Kind,
    offset: u64,
    bytes: usize,
    checksum: u64,
}

/// Samples of the blocks since the last check, and the one before them.
struct Samples {
    /// Evenly spread; the last one is that of the last block.
    all: Vec<Sample>,
    blocks: usize,
}

impl Default for Samples {
    fn default() -> Self {
        Self { all: Vec::with_capacity(SAMPLES + 1), blocks: 0 }
    }
}

/// The files of a shard. Each is added after it is created and forgotten before it is removed, so
/// that a concurrent check never takes the journal's own work for a loss.
#[derive(Default)]
pub(crate) struct Inventory {
    /// `None` for a lost file.
    files: Mutex<BTreeMap<Kind, Option<Stamp>>>,
    has_lost: AtomicBool,
    checks: AtomicUsize,
    samples: Mutex<Samples>,
}

impl Inventory {
    pub fn add(&self, kind: Kind, stamp: Stamp) {
        self.files.locked().insert(kind, Some(stamp));
    }

    /// Adds a file that a start has found damaged.
    pub fn add_lost(&self, kind: Kind) {
        let mut files = self.files.locked();
        files.insert(kind, None);
        self.has_lost.store(true, Release);
    }

    /// `None` if the file is lost or obsolete.
    pub fn stamp(&self, kind: Kind) -> Option<Stamp> {
        *self.files.locked().get(&kind)?
    }

    /// All files; the stamp of a lost one is `None`.
    pub fn files(&self) -> BTreeMap<Kind, Option<Stamp>> {
        self.files.locked().clone()
    }

    /// Samples a block that was written at `offset` of a log. Whenever the list is full, every
    /// second sample is dropped and the distance between samples doubles.
    pub fn note_block(&self, file: Kind, offset: u64, block: &[u8]) {
        let Samples { all, blocks } = &mut *self.samples.locked();
        if !blocks.is_multiple_of((*blocks / SAMPLES + 1).next_power_of_two()) {
            all.pop();
        } else if all.len() >= SAMPLES {
            let mut stays = false;
            all.retain(|_| {
                stays = !stays;
                stays
            });
        }
        let (before, end) = block.split_at(block.len().saturating_sub(SAMPLE_BYTES));
        let offset = offset + before.len() as u64;
        all.push(Sample { file, offset, bytes: end.len(), checksum: xxh3_64(end) });
        *blocks += 1;
    }

    pub fn forget_manifest(&self) {
        self.files.locked().remove(&Kind::Manifest);
    }

    /// Asks about each file, in order. Returns those that it has forgotten.
    pub fn forget(
        &self,
        mut is_obsolete: impl FnMut(Kind) -> bool,
    ) -> BTreeMap<Kind, Option<Stamp>> {
        self.files.locked().extract_if(.., |kind, _| is_obsolete(*kind)).collect()
    }

    /// A checkpoint is complete, and has forgotten the files that it replaces.
    pub fn note_checkpoint(&self) {
        let files = self.files.locked();
        self.has_lost.store(self.has_lost() && files.values().any(Option::is_none), Release);
    }

    /// Whether the next start would miss a file.
    #[inline]
    pub fn has_lost(&self) -> bool {
        self.has_lost.load(Acquire)
    }

    pub fn is_lost(&self, kind: Kind) -> bool {
        self.files.locked().get(&kind) == Some(&None)
    }

    /// The files that are lost.
    pub fn lost(&self) -> BTreeSet<Kind> {
        if !self.has_lost() {
            return BTreeSet::new();
        }
        self.files.locked().iter().filter(|(_, stamp)| stamp.is_none()).map(|it| *it.0).collect()
    }

    /// The files that the folder no longer has, apart from those that are known to be lost.
    pub fn missing(
        &self,
        disk: &(dyn Disk + 'static),
        stream: Stream,
        has_history: bool,
    ) -> Result<Vec<(Kind, Stamp)>> {
        let samples = self.samples.locked().all.clone();
        let mut missing = Vec::new();
        for (kind, stamp) in self.next_group(has_history) {
            let name = stream.name(kind);
            let is_there = match disk.find(&name, stamp)? {
                // Only a log grows.
                Some(file) if !matches!(kind, Kind::Log(_)) => Stamp::of(&name, &*file)? == stamp,
                Some(file) => has_all(&*file, samples.iter().filter(|sample| sample.file == kind))
                    .map_err(JournalError::disk("read", &name))?,
                None => false,
            };
            missing.extend((!is_there).then_some((kind, stamp)));
        }
        if let Some(last) = samples.last() {
            let Samples { all, blocks } = &mut *self.samples.locked();
            all.retain(|sample| (sample.file, sample.offset) >= (last.file, last.offset));
            *blocks = 0;
        }
        Ok(missing)
    }

    /// The files that the next check looks at.
    fn next_group(&self, has_history: bool) -> Vec<(Kind, Stamp)> {
        let files = self.files.locked();
        let check = self.checks.fetch_add(1, Relaxed);
        let groups = if has_history { files.len() / CHECKED_MAX + 1 } else { 1 };
        let waits = |kind: Kind| match kind {
            Kind::Rows(number) | Kind::Catalog(number) => {
                number as usize % groups != check % groups
            }
            Kind::Log(_) | Kind::Manifest | Kind::Position | Kind::Old(_) => false,
        };
        let due = files.iter().filter(|(kind, _)| !waits(**kind));
        due.filter_map(|(kind, stamp)| Some((*kind, (*stamp)?))).collect()
    }

    /// Records the final size of a log file, so that a smaller size reveals a truncation.
    pub fn note_end(&self, kind: Kind, size: u64) {
        if let Some(Some(stamp)) = self.files.locked().get_mut(&kind) {
            stamp.size = stamp.size.max(size);
        }
    }

    /// Notes a missing file as lost. Returns false if the journal itself has replaced it meanwhile.
    pub fn lose(&self, kind: Kind, stamp: Stamp) -> bool {
        let mut files = self.files.locked();
        let is_lost = files
            .get_mut(&kind)
            .and_then(|it| it.take_if(|it| it.identity == stamp.identity))
            .is_some();
        self.has_lost.fetch_or(is_lost, Release);
        is_lost
    }
}

fn has_all<'a>(file: &dyn DiskFile, samples: impl Iterator<Item = &'a Sample>) -> io::Result<bool> {
    for sample in samples {
        let bytes = &mut [0; SAMPLE_BYTES][..sample.bytes];
        match file.read_at(bytes, sample.offset) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(false),
            Ok(()) if xxh3_64(bytes) != sample.checksum => return Ok(false),
            read => read?,
        }
    }
    Ok(true)
}
