//! Reads the files of one shard into a store.
//!
//! A log ends at its first block that is not intact. That is a *torn end* if the block was never
//! confirmed: it was not synced and the machine has restarted, or its write has not returned.
//! Anything else is damage. Nothing is read behind a damaged block, because ticks get their
//! sequences from their order.
//!
//! # Example: a start after a power cut
//!
//! 1. The manifest has position 100. The log is synced up to 300 and written up to 500, and the
//!    file of positions has both marks.
//! 2. The power fails. The disk has the blocks up to 400, and half of the next one.
//! 3. The start loads the checkpoint, and replays from 100 until the checksum at 400 is wrong.
//! 4. The boot id has changed, so only the synced mark counts. 400 is beyond 300: a torn end.
//! 5. The incarnation is noted as *short*, because other copies may have later ticks. The log
//!    continues in a new file at 400.
//!
//! If only the process had died, the system would have kept its cache, and the written mark would
//! count. An end at 400 would then be damage: the node would go on in a new generation
//! with what it has read, and set the old log aside.

use crate::disk::{retry, unreadable};
use crate::error::{JournalError, Result};
use crate::format::block::{self, Blocks};
use crate::format::manifest::{Manifest, Read};
use crate::format::names::{Kind, Stream};
use crate::format::position::{Mark, SavedPositions};
use crate::format::root::Root;
use crate::old::{self, OldFile};
use crate::read::recover::{Found, Recovered, ResumePoint};
use crate::read::replay::Replay;
use std::sync::atomic::Ordering::Relaxed;
use zepto_core::defect::Defect;
use zepto_store::StoreError;

/// The error for ticks or records of a file that a store has refused.
pub(crate) fn refused(name: &str, error: StoreError, limit: u64) -> JournalError {
    match error {
        StoreError::Full => JournalError::Memory(limit),
        error => JournalError::damaged(name, format!("its ticks do not fit together: {error}")),
    }
}

/// Where the replay of a log has ended.
struct LogEnd {
    position: u64,
    /// The name of the last file, for messages.
    file: String,
}

/// What the file of positions says about the end of a log.
struct Confirmed {
    /// The log must be intact up to here.
    position: u64,
    /// Whether a power cut may have left gaps after that position.
    may_be_torn: bool,
}

/// The reading of one stream.
pub(crate) struct Reading<'a> {
    pub found: &'a Found,
    root: &'a Root,
    pub stream: Stream,
    pub replay: Replay<'a>,
    /// The memory limit of the store, for the error if the ticks do not fit.
    pub limit: u64,
    /// Damage with a loss of ticks.
    pub damage: Vec<String>,
    /// Whether each tick of the checkpoint is known to be in the store or in a hole.
    pub is_loaded: bool,
}

impl<'a> Reading<'a> {
    pub fn new(found: &'a Found, root: &'a Root, stream: Stream, replay: Replay<'a>) -> Self {
        let limit = replay.store.bytes().1;
        Self { found, root, stream, replay, limit, damage: Vec::new(), is_loaded: false }
    }

    /// Returns the manifest and the end of the log, unless the manifest is lost.
    pub fn read_all(&mut self, recovered: &mut Recovered) -> Result<Option<ResumePoint>> {
        let log = self.read_files(recovered)?;
        let records = self.replay.end();
        recovered.records =
            records.map_err(|error| refused(&self.stream.manifest(), error, self.limit))?;
        Ok(log)
    }

    fn read_files(&mut self, recovered: &mut Recovered) -> Result<Option<ResumePoint>> {
        let manifest = self.open_manifest();
        let Some(Read { mut manifest, layers, flaws }) = self.note(manifest)? else {
            return Ok(None);
        };
        // Each checkpoint writes the manifest anyway.
        recovered.flawed.extend(flaws.keys().filter(|kind| **kind != Kind::Manifest));
        recovered.damage.extend(flaws.into_values());
        let mut first = Kind::Log(manifest.position);
        if let Some(layers) = layers {
            recovered.has_old_files = true;
            first = Kind::Old(OldFile::Log(manifest.position));
            old::read::load(self, &manifest, &layers)?;
        } else {
            self.load(&mut manifest, recovered)?;
            self.is_loaded = self.damage.is_empty();
        }
        let resumed = self.replay.resume(&manifest);
        let resumed = resumed.map_err(|error| refused(&self.stream.manifest(), error, self.limit));
        let mut end = LogEnd { position: manifest.position, file: self.stream.name(first) };
        let replayed = resumed.and_then(|()| self.replay_log(&mut end, recovered));
        if self.note(replayed)?.is_none() {
            return Ok(None);
        }
        self.judge_end(&end, recovered)?;
        Ok(Some(ResumePoint {
            manifest,
            log_end: end.position,
            stream: self.stream,
            is_loaded: self.is_loaded,
        }))
    }

    /// Notes damage unless the log has ended where the file of positions allows it to.
    fn judge_end(&mut self, end: &LogEnd, recovered: &mut Recovered) -> Result<()> {
        match self.confirmed(recovered) {
            Ok(confirmed) if confirmed.position > end.position => {
                let why =
                    format!("its last {} bytes cannot be read", confirmed.position - end.position);
                self.damage.push(JournalError::damaged(&end.file, why).to_string());
            }
            Ok(confirmed) => self.note_later_files(end.position, confirmed.may_be_torn)?,
            Err(error) if self.found.salvaged.is_some() => {
                self.damage.push(format!("{error}, so the end of the log may be missing"));
            }
            Err(error @ JournalError::Damaged { .. }) => {
                recovered.is_length_unknown = true;
                recovered.damage.push(error.to_string());
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Reads the file of positions. Notes whether the log may have been longer than that says.
    fn confirmed(&self, recovered: &mut Recovered) -> Result<Confirmed> {
        let Self { found, root, stream, .. } = *self;
        let saved = SavedPositions::read(&*found.disk, stream, &found.stored(stream.position()))?;
        let is_same_boot = !found.boot.is_empty() && found.boot == root.boot;
        let is_copy = saved.is_copy && !Defect::BackupIsWhole.planted();
        let is_remounted = saved.is_remounted && !Defect::RemountIsWhole.planted();
        let has_cache = is_same_boot && !is_remounted && !is_copy;
        recovered.is_short |= !has_cache && !root.is_stopped;
        recovered.is_copy |= is_copy && !root.is_stopped;
        let position = saved.get(if has_cache { Mark::Written } else { Mark::Synced })?;
        Ok(Confirmed { position, may_be_torn: !has_cache && !root.is_stopped && !is_copy })
    }

    /// A backup that is copied over a journal leaves the later files. They count as damage, since a
    /// start would otherwise remove them.
    fn note_later_files(&mut self, end: u64, may_be_torn: bool) -> Result<()> {
        let Self { found, stream: own, .. } = *self;
        for name in &found.names {
            let Some((stream, kind)) = Stream::of(name) else { continue };
            let Some(start) = kind.log_start() else { continue };
            let is_later = match stream == own {
                true => start > end && (!may_be_torn || found.salvaged.is_some()),
                // A generation that a start has not completed has no records.
                false if stream.generation > own.generation && found.salvaged.is_none() => {
                    start > 0 || found.disk.stamp(name)?.size > 0
                }
                false => false,
            };
            if is_later {
                let why = "the files before it are missing, or were replaced by older ones";
                self.damage.push(JournalError::damaged(name, why).to_string());
                break;
            }
        }
        Ok(())
    }

    /// Whether the reading treats an error as damage. An unreadable file stops a node, which would
    /// otherwise give up ticks that may be intact. A salvage changes no file, so it continues.
    pub fn continues_after(&self, error: &JournalError) -> bool {
        match error {
            JournalError::Damaged { .. } => true,
            JournalError::Unreadable { .. } => {
                self.found.salvaged.is_some() || Defect::UnreadableIsDamaged.planted()
            }
            _ => false,
        }
    }

    /// Notes damage, after which the reading goes on.
    pub fn note<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(error) if self.continues_after(&error) => {
                self.damage.push(error.to_string());
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    fn open_manifest(&mut self) -> Result<Read> {
        let name_of = |kind| self.found.stored(self.stream.name(kind));
        let read = Manifest::read(&*self.found.disk, name_of)?;
        let name = name_of(Kind::Manifest);
        self.replay.begin(&read.manifest).map_err(|error| refused(&name, error, self.limit))?;
        Ok(read)
    }

    /// Replays the log from a position on, and leaves in `end` where and in which file it ends.
    fn replay_log(&mut self, end: &mut LogEnd, recovered: &mut Recovered) -> Result<()> {
        let files = self.stream.files(&self.found.names);
        let mut starts =
            Vec::from_iter(files.filter_map(|(_, kind)| Some((kind.log_start()?, kind))));
        let mut records = Vec::new();
        starts.sort_unstable();
        for (start, kind) in starts {
            if start != end.position {
                continue;
            }
            let name = self.found.stored(self.stream.name(kind));
            let failed = |error| unreadable(&name, error);
            end.file.clone_from(&name);
            let file = retry(|| self.found.disk.open(&name)).map_err(failed)?;
            if self.found.salvaged.is_none() {
                // What is read now must still be there after the next loss of power. If a failed
                // sync has dropped bytes, the disk shows that, and the cache would not.
                retry(|| file.sync().and_then(|()| file.drop_cache())).map_err(failed)?;
            }
            let is_old = matches!(kind, Kind::Old(_));
            let framing = if is_old { &old::read::BLOCKS } else { &block::BLOCKS };
            let mut blocks = Blocks::new(self.stream, framing, &*file, start).map_err(failed)?;
            while let Some(body) = blocks.next().map_err(failed)? {
                recovered.has_old_files |= is_old;
                records.clear();
                let decoded = (framing.decode)(body, &mut records);
                decoded.ok_or_else(|| JournalError::damaged(&name, "a block is malformed"))?;
                self.replay.block(&records).map_err(|error| refused(&name, error, self.limit))?;
                self.found.done.fetch_add(blocks.position - end.position, Relaxed);
                end.position = blocks.position;
            }
        }
        Ok(())
    }
}
