//! Checkpoints, which bound the log of a shard.
//!
//! A checkpoint writes the ticks since the last one from memory, as a *layer* of Parquet files.
//! Once half of the ticks in the layers are dead, there are too many small layers, or one has lost
//! a file, it writes all ticks again. Files are removed only after the manifest that replaces them
//! is on the disk.

use crate::copies::{Changes, CopyState, note_change};
use crate::error::{JournalError, Result};
use crate::manifest::{Layer, Manifest, Retained, SavedCopy, SavedFile, SavedProducer};
use crate::names::Kind;
use crate::rows::{FILE_BYTES, RowsWriter, unwritable};
use crate::sealed::seal;
use crate::shared::{Log, Shared, Worker};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::mpsc::Receiver;
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::slot::SLOT_BYTES;
use zepto_core::time::Nanos;
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_store::{PartitionImage, SeriesImage};

/// Layers that are kept however small they are.
const SMALL_LAYERS_MAX: u64 = 32;
/// Pause after a checkpoint that has found no room.
const AGAIN_AFTER: Duration = Duration::from_secs(2);

/// The state of a shard at a position of its log.
pub(crate) struct Image {
    pub position: u64,
    pub copies: Vec<(PartitionId, CopyState, PartitionImage)>,
    pub producers: Vec<SavedProducer>,
    /// Since the image before.
    pub changes: Changes,
    /// The ticks in the store.
    pub rows: u64,
    pub has_retention: bool,
}

/// For copies that were being filled: by table and symbol, the end of the ticks in the layers.
type Filling = BTreeMap<PartitionId, BTreeMap<(u16, u32), u64>>;

/// Writes the checkpoints of one shard.
pub struct Checkpointer {
    pub(crate) shared: Arc<Shared>,
    pub(crate) shard: usize,
    pub(crate) images: Receiver<Box<Image>>,
    /// The one on the disk.
    pub(crate) manifest: Manifest,
    /// Whether the journal still waits for the first checkpoint of this shard.
    pub(crate) is_first: bool,
    /// Since that manifest.
    pub(crate) changes: Changes,
    pub(crate) filling: Filling,
    /// Until when it takes no image.
    pub(crate) paused: Option<Nanos>,
}

impl Checkpointer {
    /// Writes a checkpoint, if there is an image. Returns the time until the next step; `None`
    /// until the checkpointer is woken.
    pub fn step(&mut self, now: Nanos) -> Option<Duration> {
        match self.try_step(now) {
            Ok(()) | Err(JournalError::Stopped) => {}
            Err(error) if error.is_no_room() => {
                tracing::warn!(%error, "a checkpoint of the journal has found no room");
                self.shared.checkpoints_failed.fetch_add(1, Relaxed);
                self.paused = Some(now.after(AGAIN_AFTER));
            }
            Err(error) => self.shared.fail(&error),
        }
        self.paused.map(|until| until.since(now))
    }

    pub(crate) fn try_step(&mut self, now: Nanos) -> Result<()> {
        let shared = Arc::clone(&self.shared);
        let log = &shared.logs[self.shard];
        if self.paused.take_if(|until| now >= *until).is_some() {
            log.takes_image.store(true, Release);
        }
        let image = self.images.try_recv().ok().filter(|_| shared.failure.get().is_none());
        let Some(image) = image else { return Ok(()) };
        let written = self.write(log, *image);
        log.is_checkpoint_owed.store(written.is_err(), Relaxed);
        log.limit.store(u64::MAX, Relaxed);
        log.wake(Worker::Writer);
        written?;
        shared.checkpoints.fetch_add(1, Relaxed);
        let had_lost = log.inventory.has_lost();
        log.inventory.note_checkpoint();
        log.takes_image.store(true, Release);
        if had_lost {
            log.wake(Worker::Shard);
        }
        shared.look_at_space()
    }

    fn write(&mut self, log: &Log, image: Image) -> Result<()> {
        for (partition, from) in &image.changes {
            note_change(&mut self.changes, *partition, *from);
        }
        let (name, disk) = (log.stream.manifest(), &self.shared.disk);
        let built = self.build(log, image).and_then(|(manifest, filling)| {
            Ok((disk.prepare(&name, &seal(&name, &manifest)?)?, manifest, filling))
        });
        // The manifest on the disk is the old one for sure, so the new files are of no use.
        let (stamp, manifest, filling) = built.or_else(|error| self.tidy(log).and(Err(error)))?;
        debug_assert!(
            (self.manifest.position..=log.written.load(Relaxed)).contains(&manifest.position)
        );
        debug_assert!(manifest.files().all(|file| file.number < manifest.next_file));
        log.inventory.forget(|kind| kind == Kind::Manifest);
        // After an error it may be either one, so no file may be removed any more.
        disk.commit(&name).inspect_err(|error| self.shared.fail(error))?;
        log.inventory.add(Kind::Manifest, stamp);
        log.checkpoint.store(manifest.position, Relaxed);
        log.checkpoint_bytes.store(manifest.bytes(), Relaxed);
        (self.manifest, self.filling, self.changes) = (manifest, filling, Changes::new());
        self.tidy(log)?;
        if self.is_first {
            self.shared.note_first_checkpoint()?;
            self.is_first = false;
        }
        Ok(())
    }

    /// Removes the files that the manifest does not need.
    pub(crate) fn tidy(&self, log: &Log) -> Result<()> {
        let needed: BTreeSet<u64> = self.manifest.files().map(|file| file.number).collect();
        let is_obsolete = |kind| match kind {
            Kind::Log(start) => start < self.manifest.position,
            Kind::Rows(number) => !needed.contains(&number),
            Kind::Manifest | Kind::Position => false,
        };
        log.inventory.forget(is_obsolete);
        for (name, kind) in log.stream.files(&self.shared.disk.names()?) {
            if is_obsolete(kind) {
                self.shared.disk.delete(name)?;
            }
        }
        Ok(())
    }

    /// The layers without the ticks that have changed; none if it is time to write all again.
    fn kept_layers(&self, log: &Log, image: &Image) -> Result<Option<Vec<Layer>>> {
        let mut layers = self.manifest.layers.clone();
        for layer in &mut layers {
            layer.ranges.retain(|partition, (from, to)| {
                *to = self.changes.get(partition).map_or(*to, |changed| *changed.min(to));
                from < to
            });
        }
        layers.retain(|layer| !layer.ranges.is_empty());
        let files = || layers.iter().flat_map(|layer| &layer.files);
        if files().any(|file| log.inventory.is_lost(Kind::Rows(file.number))) {
            return Ok(None);
        }
        let (rows, bytes): (u64, u64) =
            (files().map(|file| file.rows).sum(), files().map(|file| file.bytes).sum());
        let is_worth = rows > 2 * image.rows
            || layers.len() as u64
                > SMALL_LAYERS_MAX + 4 * image.rows * SLOT_BYTES / self.shared.interval;
        let needed = u128::from(bytes) * u128::from(image.rows) / u128::from(rows.max(1));
        let fits = needed + u128::from(self.shared.reserve / 2) < self.shared.free()?.into();
        Ok((!is_worth || !fits).then_some(layers))
    }

    /// Writes the new layer, and returns the manifest with it.
    fn build(&self, log: &Log, image: Image) -> Result<(Manifest, Filling)> {
        let kept = self.kept_layers(log, &image)?;
        let is_all = kept.is_none();
        let changed = |partition| match is_all {
            true => 0,
            false => self.changes.get(&partition).copied().unwrap_or(u64::MAX),
        };
        let saved_end = |partition| self.manifest.copies.get(&partition).map_or(0, |one| one.end);
        let (mut copies, mut all) = (BTreeMap::new(), Vec::<(PartitionId, SeriesImage)>::new());
        for (partition, state, image) in image.copies {
            let retained = Some(Retained::new(image.kept_from, image.forgotten));
            copies.insert(partition, SavedCopy { state, end: image.end, retained });
            all.extend(image.into_series().into_iter().map(|series| (partition, series)));
        }
        all.sort_unstable_by_key(|(_, series)| series.key());

        let (next_file, layer) = (self.manifest.next_file, Layer::default());
        let mut files = Files { of: self, log, open: None, layer, next_file };
        let mut filling = Filling::new();
        for (partition, series) in all {
            let Some(copy) = copies.get_mut(&partition) else { continue };
            let filled = self.filling.get(&partition).and_then(|ends| ends.get(&series.key()));
            let end = saved_end(partition);
            let from = filled.map_or(end, |filled| end.max(*filled)).min(changed(partition));
            let mut has_rows = false;
            let left = series.read(from, |tick| {
                has_rows = true;
                files.push(tick, copy.state.began)
            })?;
            if has_rows {
                let to = if copy.state.is_filling { u64::MAX } else { copy.end };
                files.layer.ranges.insert(partition, (end.min(changed(partition)), to));
            }
            if copy.state.is_filling {
                filling.entry(partition).or_default().insert(series.key(), series.end);
            }
            if let Some(retained) = &mut copy.retained {
                retained.kept_from = retained.kept_from.max(left.expired_below);
                // The layers may have ticks from before retention removed the series.
                let forgotten = retained.forgotten().map_or(0, |ticks| ticks.below);
                let first = left.expired_below.max(left.first.min(forgotten));
                retained.firsts.insert(series.key(), first);
            }
        }
        files.finish()?;
        for copy in copies.values_mut() {
            copy.retained.take_if(|retained| retained.kept_from <= 1 && !image.has_retention);
        }
        let Files { layer, next_file, .. } = files;
        let mut layers = kept.unwrap_or_default();
        layers.extend((!layer.files.is_empty()).then_some(layer));
        let Image { position, producers, .. } = image;
        Ok((Manifest { position, copies, producers, layers, next_file }, filling))
    }
}

/// The files of a new layer.
struct Files<'a> {
    of: &'a Checkpointer,
    log: &'a Log,
    open: Option<RowsWriter>,
    layer: Layer,
    next_file: u64,
}

impl Files<'_> {
    #[inline]
    fn push(&mut self, tick: &Tick, began: Epoch) -> Result<()> {
        let writer = match &mut self.open {
            Some(writer) => writer,
            none => none.insert(RowsWriter::new().map_err(unwritable)?),
        };
        let describe = || ((self.of.shared.names)(tick.symbol), began);
        if !writer.push(tick, describe).map_err(unwritable)? {
            return Ok(());
        }
        if self.of.shared.is_stopping.load(Relaxed) {
            return Err(JournalError::Stopped);
        }
        if writer.bytes() >= FILE_BYTES { self.finish() } else { Ok(()) }
    }

    /// Writes the open file. It leaves a part of the reserve to the logs and the control log.
    fn finish(&mut self) -> Result<()> {
        let Some(writer) = self.open.take() else { return Ok(()) };
        let (shared, number, rows) = (&self.of.shared, self.next_file, writer.rows);
        let (name, bytes) = (self.log.stream.rows(number), writer.finish().map_err(unwritable)?);
        if shared.free()? < bytes.len() as u64 + shared.reserve / 4 {
            return Err(JournalError::disk("write", &name)(io::ErrorKind::StorageFull.into()));
        }
        self.log.inventory.add(Kind::Rows(number), shared.disk.write(&name, &bytes)?);
        let checksum = xxh3_64(&bytes);
        self.layer.files.push(SavedFile { number, bytes: bytes.len() as u64, checksum, rows });
        self.next_file += 1;
        Ok(())
    }
}
