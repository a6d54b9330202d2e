//! The logs, checkpoints and the manifest that a running shard relies on.
//!
//! Another program may remove, replace or cut them. Writes and syncs of an open file would go on
//! without an error, so the node compares the folder with this list. A file is *lost* until a
//! checkpoint has made it obsolete.

use crate::disk::{Disk, DiskFile, Stamp};
use crate::error::{JournalError, Result};
use crate::names::{Kind, Stream};
use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};
use zepto_core::lock::Lock;
use zepto_core::slot::SLOT_BYTES;

/// Places that a check reads in what was written since the last one.
const SAMPLES: u64 = 256;

/// A file is added after it has its name, and forgotten before it loses it.
#[derive(Default)]
pub(crate) struct Inventory {
    /// `None` for a lost file.
    files: Mutex<BTreeMap<Kind, Option<Stamp>>>,
    has_lost: AtomicBool,
    /// The end of the log at the last check.
    checked: AtomicU64,
}

impl Inventory {
    pub fn add(&self, kind: Kind, stamp: Stamp) {
        self.files.locked().insert(kind, Some(stamp));
    }

    pub fn forget(&self, is_obsolete: impl Fn(Kind) -> bool) {
        self.files.locked().retain(|kind, _| !is_obsolete(*kind));
    }

    /// A checkpoint is complete, and has forgotten the files that it replaces.
    pub fn note_checkpoint(&self) {
        let files = self.files.locked();
        self.has_lost.store(files.values().any(Option::is_none), Release);
    }

    /// Whether the next start would miss a file.
    #[inline]
    pub fn has_lost(&self) -> bool {
        self.has_lost.load(Acquire)
    }

    pub fn is_lost(&self, kind: Kind) -> bool {
        self.files.locked().get(&kind) == Some(&None)
    }

    /// The files that the folder no longer has, apart from those that are known to be lost. The log
    /// was written up to `written` before the call.
    pub fn missing(
        &self,
        disk: &(dyn Disk + 'static),
        stream: Stream,
        written: u64,
    ) -> Result<Vec<(Kind, Stamp)>> {
        let (files, checked) = (self.files.locked().clone(), self.checked.load(Relaxed));
        let (mut missing, mut end) = (Vec::new(), written);
        let stride = (written.saturating_sub(checked) / SAMPLES + 1).next_multiple_of(SLOT_BYTES);
        let samples = (checked..written).step_by(stride as usize);
        for (kind, stamp) in files.into_iter().rev() {
            let name = stream.name(kind);
            let log = match kind {
                Kind::Log(start) => start..core::mem::replace(&mut end, start.min(written)),
                _ => 0..0,
            };
            let Some(stamp) = stamp else { continue };
            // Writes make a log that was cut long again, but leave a hole.
            let places = samples.clone().chain([log.start + SLOT_BYTES, log.end]);
            let places = places.filter(|place| (log.start + SLOT_BYTES..=log.end).contains(place));
            let is_there = match disk.find(&name, stamp)? {
                Some(file) => has_records_before(&*file, places.map(|place| place - log.start))
                    .map_err(JournalError::disk("read", &name))?,
                None => false,
            };
            missing.extend((!is_there).then_some((kind, stamp)));
        }
        if missing.is_empty() {
            self.checked.store(written, Relaxed);
        }
        Ok(missing)
    }

    /// Notes a missing file as lost. Returns false if the journal itself has replaced it meanwhile.
    pub fn lose(&self, kind: Kind, stamp: Stamp) -> bool {
        let mut files = self.files.locked();
        let is_lost = files.get_mut(&kind).and_then(|it| it.take_if(|it| *it == stamp)).is_some();
        self.has_lost.fetch_or(is_lost, Release);
        is_lost
    }
}

fn has_records_before(file: &dyn DiskFile, offsets: impl Iterator<Item = u64>) -> io::Result<bool> {
    for offset in offsets {
        let mut bytes = [0; SLOT_BYTES as usize];
        match file.read_at(&mut bytes, offset - SLOT_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(false),
            Ok(()) if bytes.iter().all(|byte| *byte == 0) => return Ok(false),
            read => read?,
        }
    }
    Ok(true)
}
