//! Checkpoints, which bound the log of a shard.
//!
//! A checkpoint writes the ticks since the last one from memory. Files are removed only after the
//! manifest that replaces them is on the disk.
//!
//! # Example: a crash during a checkpoint
//!
//! The manifest has position 100 and names file 7. The log is written up to position 500.
//!
//! 1. The shard hands over an [`Image`]. The writer begins a log file at 500, and continues there.
//! 2. The checkpointer writes the new ticks to file 8, and syncs it.
//! 3. It writes `manifest.new` with position 500 and files 7 and 8, and syncs it and the folder.
//! 4. It renames `manifest.new` to `manifest`, and syncs the folder. This commits the checkpoint.
//! 5. It removes the log file that begins at 100, or keeps it as the writer's spare.
//!
//! After a crash before step 4, a start loads file 7, replays the log from 100, and removes file 8,
//! which its manifest does not name. After a crash between steps 4 and 5, it loads both files,
//! replays from 500, and removes the old log. A crash within step 4 leaves either manifest. That is
//! why an error there fails the journal: the running node cannot know which files are obsolete.

pub(crate) mod changes;
pub(crate) mod draft;
mod edits;
pub(crate) mod inventory;
pub(crate) mod tidy;

use crate::checkpoint::changes::Changes;
use crate::checkpoint::draft::{AllSeries, Draft};
use crate::checkpoint::tidy::Leftovers;
use crate::cold::{ColdCopy, ColdFiles, News, Patch};
use crate::copies::{CopyState, Holes, before_holes};
use crate::error::{JournalError, Result};
use crate::format::manifest::{Manifest, Retained, SavedCopy, SavedProducer};
use crate::format::names::{Kind, Stream};
use crate::repair::scrub::{Scrubber, note_damage};
use crate::shared::{Log, Shared, Worker};
use crate::slices::plan::{self, Budget};
use crate::slices::sums::Sums;
use crate::slices::window::{self, Outside};
use crate::slices::write::SliceWriter;
use crate::space::Usage;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::mpsc::{Receiver, SyncSender};
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;
use zepto_store::cold::{Bounds, Saved};
use zepto_store::{PartitionImage, SeriesImage};

/// Pause after a checkpoint that has failed, or has left work.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// Time after the start of a checkpoint for which the files that it replaces count as free room.
const RELEASED_WITHIN: Duration = Duration::from_secs(5);
/// Time without a checkpoint after which its buffers and the spare log are freed, and work
/// that has found no room is tried again.
const IDLE_AFTER: Duration = Duration::from_secs(60);
/// How many spans (see `Grain::span`) of old ticks a checkpoint may rewrite for compaction, in
/// addition to one old tick for each new tick.
const UPKEEP_SPANS: u64 = 4;

/// The state of a shard at a position of its log.
pub(crate) struct Image {
    /// Counts the images of an incarnation from one.
    pub number: u64,
    pub position: u64,
    /// Why no file of the log begins at that position, so that the image cannot be saved.
    pub obstacle: Option<JournalError>,
    pub copies: Vec<(PartitionId, CopyState, PartitionImage)>,
    pub holes: Holes,
    /// The cold holes that fills have got from their owners.
    pub inherited: Holes,
    pub producers: Vec<SavedProducer>,
    /// The cuts and deletions since the previous image. `given_up` covers the same time.
    pub changes: Changes,
    pub given_up: Vec<(PartitionId, Bounds)>,
    /// The ticks in the store.
    pub rows: u64,
    pub has_retention: bool,
    /// With history: the bytes for the cache of cold ticks.
    pub cache_bytes: Option<u64>,
    pub patches: BTreeMap<PartitionId, Vec<Patch>>,
}

/// A checkpoint whose ticks are on the disk, and whose manifest is not committed yet.
struct Built {
    /// Its catalog is only a [window](mod@window).
    manifest: Manifest,
    outside: Outside,
    cold: BTreeMap<PartitionId, ColdCopy>,
}

/// Writes the checkpoints of one shard, and reads its files between them.
pub struct Checkpointer {
    shared: Arc<Shared>,
    shard: usize,
    images: Receiver<Box<Image>>,
    news: SyncSender<Vec<News>>,
    /// The manifest that is committed on the disk.
    manifest: Manifest,
    sums: Sums,
    /// Whether the journal still waits for the first checkpoint of this shard.
    pub(crate) is_first: bool,
    /// The cuts and deletions since `manifest`. They add up while checkpoints fail.
    changes: Changes,
    writer: Option<SliceWriter>,
    leftovers: Leftovers,
    scrubber: Scrubber,
    /// After a failed checkpoint: when the next image is accepted.
    paused_until: Option<Nanos>,
    /// When to free the buffers and the spare log, unless another checkpoint comes first.
    idle_at: Option<Nanos>,
    /// When the store must have let go of the files that the last checkpoint has replaced.
    released_at: Option<Nanos>,
    /// Whether the last checkpoint has left upkeep undone; see [`plan`].
    has_upkeep: bool,
    /// When to ask the shard for an image for upkeep.
    request_at: Option<Nanos>,
    /// The bytes of the smallest job that is left, or the room in which a checkpoint has failed. No
    /// image is requested until the [room](Self::room) is 1.5 times that.
    bytes_needed: u64,
}

impl Checkpointer {
    /// Continues from a manifest, if the shard has one, and removes the files that it does not
    /// need.
    pub(crate) fn new(
        shared: Arc<Shared>,
        shard: usize,
        images: Receiver<Box<Image>>,
        news: SyncSender<Vec<News>>,
        manifest: Option<Manifest>,
    ) -> Result<Self> {
        let is_first = !shared.is_complete();
        let manifest = manifest.unwrap_or_default();
        let mut leftovers = Leftovers::default();
        leftovers.list(&shared, &shared.logs[shard], &manifest)?;
        leftovers.tidy(&shared, &shared.logs[shard], &manifest, false)?;
        let sums = Sums::of(&manifest.catalog, shared.grain);
        let has_upkeep = plan::may_free_room(&manifest.catalog, &sums);
        let checkpointer = Self {
            sums,
            has_upkeep,
            shared,
            shard,
            images,
            news,
            manifest,
            is_first,
            changes: Changes::default(),
            writer: None,
            leftovers,
            scrubber: Scrubber::default(),
            paused_until: None,
            idle_at: None,
            released_at: None,
            request_at: None,
            bytes_needed: 0,
        };
        checkpointer.note_usage();
        Ok(checkpointer)
    }

    fn note_usage(&self) {
        let usage = Usage::of(&self.manifest.catalog, &self.sums);
        *self.shared.logs[self.shard].usage.locked() = usage;
    }

    /// Asserts the invariants of the manifest, and that the other workers know the same manifest.
    ///
    /// # Panics
    /// If an invariant is broken. The check can fail spuriously while another worker of the shard
    /// runs.
    pub fn check(&self) {
        let log = &self.shared.logs[self.shard];
        self.manifest.check();
        let sums = Sums::of(&self.manifest.catalog, self.shared.grain);
        assert_eq!(self.sums, sums, "the sums are up to date");
        assert_eq!(log.checkpoint.load(Relaxed), self.manifest.position);
        assert_eq!(log.has_history.load(Relaxed), self.manifest.history.is_some());
    }

    /// Writes a checkpoint, if there is an image. Returns the time until the next step; `None`
    /// until the checkpointer is woken.
    pub fn step(&mut self, now: Nanos) -> Option<Duration> {
        match self.try_step(now).and_then(|()| self.look_ahead(now)) {
            Ok(()) | Err(JournalError::Stopped) => {}
            Err(error) if error.is_shortage() => {
                let lacking = if error.is_no_room() { "room" } else { "free descriptor" };
                tracing::warn!(%error, "a checkpoint of the journal has found no {lacking}");
                self.shared.checkpoints_failed.fetch_add(1, Relaxed);
            }
            Err(error) => self.shared.fail(&error),
        }
        if self.shared.failure.get().is_some() {
            return None;
        }
        let scrubs = self.scrubber.step(&self.shared, self.shard, &self.manifest, now);
        let times = [self.paused_until, self.idle_at, self.released_at, self.request_at, scrubs];
        times.into_iter().flatten().min().map(|due| due.since(now))
    }

    pub(crate) fn try_step(&mut self, now: Nanos) -> Result<()> {
        let shared = Arc::clone(&self.shared);
        let log = &shared.logs[self.shard];
        if self.paused_until.take_if(|until| now >= *until).is_some() {
            log.takes_image.store(true, Release);
            log.wake(Worker::Shard);
        }
        let image = self.images.try_recv().ok().filter(|_| shared.failure.get().is_none());
        let Some(image) = image else { return Ok(()) };
        let cold = image.cache_bytes.map(|bytes| {
            shared.cold_files(self.shard, || ColdFiles::new(shared.disk.clone(), bytes, None))
        });
        let mut news = Vec::new();
        let number = image.number;
        let written = self.write(log, *image, &mut news);
        if cold.is_some() {
            if self.news.try_send(news).is_err() {
                tracing::debug!("the shard of a journal has ended");
            }
            log.wake(Worker::Shard);
        }
        log.has_checkpoint_failed.store(written.is_err(), Relaxed);
        self.paused_until = written.is_err().then(|| now.after(RETRY_AFTER));
        self.idle_at = Some(now.after(IDLE_AFTER));
        self.released_at =
            (log.passing_bytes.load(Relaxed) > 0).then(|| now.after(RELEASED_WITHIN));
        log.is_checkpoint_owed.store(written.is_err(), Relaxed);
        log.limit.store(u64::MAX, Relaxed);
        log.wake(Worker::Writer);
        written?;
        shared.checkpoints.fetch_add(1, Relaxed);
        log.inventory.note_checkpoint();
        log.saved_image.store(number, Release);
        log.takes_image.store(true, Release);
        log.wake(Worker::Shard);
        shared.look_at_space()
    }

    /// Asks for a checkpoint while work is left that may fit, and frees what lies idle.
    fn look_ahead(&mut self, now: Nanos) -> Result<()> {
        let shared = &self.shared;
        let log = &self.shared.logs[self.shard];
        if let Some(cold) = log.cold.get().filter(|_| shared.failure.get().is_none()) {
            core::mem::take(&mut *cold.damaged.locked())
                .iter()
                .for_each(|name| note_damage(log, name));
            if cold.take_released() {
                self.leftovers.remove_released(shared, log, &self.manifest)?;
            }
        }
        if self.released_at.take_if(|due| now >= *due).is_some() {
            self.leftovers.expect_none(log);
        }
        if self.idle_at.take_if(|idle| now >= *idle).is_some() {
            self.writer = None;
            self.bytes_needed = 0;
            shared.remove_spare(log)?;
        }
        let pressure = shared.pressure();
        self.has_upkeep |= log.usage.locked().has_work(pressure);
        log.lacks_room_for_upkeep.store(self.has_upkeep && !self.has_more_room()?, Relaxed);
        if !self.has_upkeep {
            self.request_at = None;
        } else if self.request_at.is_none_or(|due| now >= due) {
            let has_waited = self.request_at.replace(now.after(RETRY_AFTER)).is_some();
            if has_waited && self.has_more_room()? {
                log.is_checkpoint_owed.store(true, Relaxed);
                log.wake(Worker::Shard);
            }
        }
        Ok(())
    }

    /// The free bytes for upkeep. It frees room, and so goes on when the disk is full.
    fn room(&self) -> Result<u64> {
        Ok(self.shared.free()?.saturating_sub(self.shared.upkeep_reserve()))
    }

    fn has_checkpoint_failed(&self) -> bool {
        self.shared.logs[self.shard].has_checkpoint_failed.load(Relaxed)
    }

    fn has_more_room(&self) -> Result<bool> {
        Ok(!self.has_checkpoint_failed() && self.room()? / 3 * 2 > self.bytes_needed)
    }

    /// Writes and commits a checkpoint, and removes obsolete files. `news` is for the evictor.
    fn write(&mut self, log: &Log, mut image: Image, news: &mut Vec<News>) -> Result<()> {
        self.changes.extend(core::mem::take(&mut image.changes));
        log.findings.locked().note_holes(&image.holes, &image.given_up);
        if let Some(error) = image.obstacle.take() {
            return Err(error);
        }
        let name = log.stream.manifest();
        let shared = Arc::clone(&self.shared);
        let prepared = self.build(log, image).and_then(|built| {
            let bytes = built.manifest.seal(&name)?;
            Ok((shared.disk.prepare(&name, &bytes)?, bytes, built))
        });
        let (stamp, bytes, Built { manifest, outside, cold }) = prepared.or_else(|error| {
            // The manifest on the disk is the old one for sure, so the new files are of no use.
            self.leftovers.list(&shared, log, &self.manifest)?;
            self.leftovers.tidy(&shared, log, &self.manifest, false)?;
            self.bytes_needed = self.room()?;
            Err(error)
        })?;
        assert!(
            (self.manifest.position..=log.written.load(Relaxed)).contains(&manifest.position),
            "a manifest is replaced only by a later one within the log"
        );
        log.inventory.forget_manifest();
        // After an error the disk may have the old manifest or the new one. The journal fails, so
        // that the files of both stay.
        let stamp = shared.disk.commit_or_repeat(&name, &bytes, stamp);
        log.inventory.add(Kind::Manifest, stamp.inspect_err(|error| shared.fail(error))?);
        let changed = self.adopt(manifest, &outside);
        self.note_usage();
        log.note_manifest(&self.manifest);
        let news_of = |(id, cold)| self.news_of(id, &cold, changed.get(&id).copied());
        news.extend(cold.into_iter().filter_map(news_of));
        if self.has_checkpoint_failed() {
            self.leftovers.list(&shared, log, &self.manifest)?;
        }
        let has_deleted = core::mem::take(&mut self.changes).has_deletions();
        let keeps_spare = !has_deleted && shared.has_room_for_spares();
        self.leftovers.tidy(&shared, log, &self.manifest, keeps_spare)?;
        if self.is_first {
            shared.note_first_checkpoint()?;
            self.is_first = false;
        }
        Ok(())
    }

    /// Goes on from a committed manifest. Returns what [`Outside::close`] does.
    fn adopt(&mut self, next: Manifest, outside: &Outside) -> BTreeMap<PartitionId, usize> {
        let whole = core::mem::replace(&mut self.manifest, next).catalog;
        let catalog = &mut self.manifest.catalog;
        let window = core::mem::replace(catalog, whole);
        outside.close(window, catalog, &mut self.sums, self.shared.grain)
    }

    /// What the last checkpoint has changed for the readers of a copy, if anything. `changed_from`
    /// is the place of its first changed slice.
    fn news_of(
        &self,
        partition: PartitionId,
        cold: &ColdCopy,
        changed_from: Option<usize>,
    ) -> Option<News> {
        let log = &self.shared.logs[self.shard];
        let catalog = &self.manifest.catalog;
        let slices = catalog.slices_of(partition);
        let masks = catalog.masks_of(partition);
        // Holes that a start has found are repaired in memory, so eviction must stop before them.
        let end = before_holes(&catalog.holes, partition, self.manifest.copies[&partition].end);
        let is_known =
            cold.image.0.as_ref().map_or(slices.is_empty() && cold.holes.is_empty(), |known| {
                (known.saved.end, &*known.saved.masks, &known.saved.holes)
                    == (end, masks, &cold.holes)
                    && !self.is_first
                    && changed_from.is_none()
            });
        let files = log.cold.get().filter(|_| !is_known)?;
        // A store without saved ticks of the copy may have missed earlier changes.
        let unchanged = cold.image.0.as_ref().map_or(0, |_| changed_from.unwrap_or(slices.len()));
        let files = files.slices(log.stream, partition, slices, unchanged);
        let saved = Saved { slices: files, masks: masks.into(), holes: cold.holes.clone(), end };
        Some(cold.news(partition, slices, self.sums.of_copy(partition).live, saved))
    }

    /// How much compaction a checkpoint may do. The budget shrinks if new ticks come faster than
    /// they are saved.
    fn budget(&self, draft: &Draft<'_>, position: u64) -> Result<Budget> {
        let Shared { grain, interval, .. } = *self.shared;
        let new =
            draft.copies.iter().map(|(id, copy)| copy.end.saturating_sub(draft.saved_end(*id)));
        let ticks = match position - self.manifest.position {
            // Carried files stay until the old generation has let go of them.
            _ if self.has_checkpoint_failed() || self.is_first => 0,
            bytes if bytes / 2 > interval => grain.span,
            _ => new.fold(UPKEEP_SPANS * grain.span, u64::saturating_add),
        };
        Ok(Budget { ticks, bytes: self.room()?, pressure: self.shared.pressure() })
    }

    /// Writes the new files, and returns the manifest with them.
    fn build(&mut self, log: &Log, mut image: Image) -> Result<Built> {
        let has_history = image.cache_bytes.is_some();
        let patches = &mut image.patches;
        let inherited = &image.inherited;
        let mut cold = BTreeMap::new();
        let mut copies = BTreeMap::new();
        let mut series = AllSeries::new();
        for (partition, state, image) in image.copies {
            if has_history {
                let patches = patches.remove(&partition).unwrap_or_default();
                let mut copy = ColdCopy::new(image.cold.clone(), patches)?;
                inherited.get(&partition).into_iter().flatten().for_each(|hole| copy.inherit(hole));
                cold.insert(partition, copy);
            }
            let retained = Some(Retained::new(image.kept_from, image.forgotten));
            copies.insert(partition, SavedCopy { state, end: image.end, retained });
            series
                .entry(partition)
                .or_insert(image.into_series())
                .sort_unstable_by_key(SeriesImage::key);
        }
        let shared = &*self.shared;
        let old = &self.manifest;
        let mut draft = Draft {
            shared,
            log,
            old,
            sums: &self.sums,
            changes: &self.changes,
            lost: log.inventory.lost(),
            copies,
            next_file: old.next_file,
            has_catalog_log: has_history,
            cold,
        };
        let budget = self.budget(&draft, image.position)?;
        let (mut catalog, outside) = window::open(&draft, budget.pressure);
        let left = plan::choose(&draft, &series, &mut catalog, &outside, budget);
        self.has_upkeep = left.is_some();
        if !self.has_checkpoint_failed() {
            self.bytes_needed = left.unwrap_or(0);
        }
        let mut writer = self.writer.take().unwrap_or_else(|| SliceWriter::new(shared));
        writer.write(&mut draft, series, &mut catalog, &outside)?;
        self.writer = Some(writer);
        if draft.cold.values().any(|copy| copy.has_new_holes) {
            catalog.retired.extend(retire_damaged(shared, log));
        }
        catalog.holes = if Defect::HoleForgotten.planted() { Holes::new() } else { image.holes };
        let catalog_log =
            has_history.then(|| edits::write(&mut draft, &catalog, &outside, self.room()?));
        let catalog_log = catalog_log.transpose()?;
        let Draft { mut copies, next_file, cold, .. } = draft;
        let holed = cold.iter().filter(|(_, copy)| !copy.holes.is_empty());
        let history =
            has_history.then(|| holed.map(|(id, copy)| (*id, copy.holes.clone())).collect());
        for copy in copies.values_mut() {
            copy.retained.take_if(|retained| retained.kept_from <= 1 && !image.has_retention);
        }
        let Image { position, producers, .. } = image;
        let manifest =
            Manifest { position, copies, producers, catalog, next_file, history, catalog_log };
        Ok(Built { manifest, outside, cold })
    }
}

/// The files of a shard in which a checkpoint has met damage. Damaged files of an earlier
/// generation are noted in the root.
fn retire_damaged(shared: &Shared, log: &Log) -> Vec<u64> {
    let names = log.cold.get().map(|cold| cold.damaged.locked().clone());
    let mut own = Vec::new();
    for file in names.iter().flatten().filter_map(|name| Stream::of(name)) {
        match file {
            (stream, Kind::Rows(number)) if stream == log.stream => own.push(number),
            (stream, _) => shared.root.locked().damaged.push((stream.generation, stream.shard)),
        }
    }
    own
}
