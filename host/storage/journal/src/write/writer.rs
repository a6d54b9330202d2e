//! Appends the blocks of a shard to its log. Each checkpoint begins another file, so that the
//! earlier ones can be removed as a whole. In format 2, one of them is kept as the next file:
//! overwriting cached pages takes the system a third of the time of new ones.

use crate::checkpoint::Image;
use crate::disk::Stamp;
use crate::error::{JournalError, Result};
use crate::format::block;
use crate::format::block::LogFile;
use crate::format::names::Kind;
use crate::format::position::Mark;
use crate::repair::aside;
use crate::shared::{Log, Shared, Worker};
use crate::write::recorder::{BUFFER_RECORDS, Block};
use core::time::Duration;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::mpsc::{Receiver, SyncSender};
use zepto_core::lock::Lock;
use zepto_core::slot::{SLOT_BYTES, Slot};

/// Bytes between two looks at the free space.
const LOOK_EVERY_BYTES: u64 = 2 << 20;
/// Bytes after which the log is synced in any case, so that the sync at the end of a load is short.
const SYNC_EVERY_BYTES: u64 = 8 << 20;
/// Pause before a block is written again that has found no room.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// Intervals of log that may be written during one checkpoint, or a dense log of all ticks.
const INTERVALS_MAX: u64 = 3;

/// Writes the log of one shard.
pub struct Writer {
    pub(crate) shared: Arc<Shared>,
    pub(crate) shard: usize,
    pub(crate) blocks: Receiver<Block>,
    pub(crate) returned: SyncSender<Vec<Slot>>,
    pub(crate) images: SyncSender<Box<Image>>,
    /// The current file.
    pub(crate) file: LogFile,
    /// A block that has found no room.
    pub(crate) waiting: Option<Block>,
    pub(crate) bytes: Vec<u8>,
}

impl Writer {
    /// Writes a block, if there is one. Returns the time until the next step; `None` until the
    /// writer is woken.
    pub fn step(&mut self) -> Option<Duration> {
        let shared = Arc::clone(&self.shared);
        let log = &shared.logs[self.shard];
        let is_ahead = log.written.load(Relaxed) >= log.limit.load(Relaxed);
        if shared.failure.get().is_some() || is_ahead {
            return None;
        }
        let mut block = self.waiting.take().or_else(|| self.blocks.try_recv().ok())?;
        let written = aside::write(&shared, log, &mut block.surplus)
            .and_then(|()| log.calling(Worker::Writer, || self.write(log, &block)));
        log.is_stuck.store(written.is_err(), Relaxed);
        match written {
            Ok((end, next)) => {
                self.finish(log, block, end, next);
                None
            }
            Err(error) if error.is_no_room() => {
                shared.is_full.store(true, Relaxed);
                self.waiting = Some(block);
                Some(AGAIN_AFTER)
            }
            Err(error) => {
                shared.fail(&error);
                None
            }
        }
    }

    /// Returns the position after the block, and the next file if one begins there. After an error,
    /// the call can be repeated.
    fn write(&mut self, log: &Log, block: &Block) -> Result<(u64, Option<LogFile>)> {
        let position = log.written.load(Relaxed);
        let kind = self.file.kind();
        let LogFile { start, format, file } = &self.file;
        let mut end = position;
        if !block.records.is_empty() {
            let bytes =
                block::encode((log.stream, *format), position, &block.records, &mut self.bytes);
            let written = file.write_at(bytes, position - start);
            written.map_err(|error| JournalError::disk("write", &log.stream.name(kind))(error))?;
            log.inventory.note_block(kind, position - start, bytes);
            end += bytes.len() as u64;
            log.positions.set(Mark::Written, end)?;
        }
        if end / LOOK_EVERY_BYTES != position / LOOK_EVERY_BYTES {
            self.shared.look_at_space()?;
        }
        let format = self.shared.format();
        let next = Kind::Log(end, format);
        let image = block.image.as_ref().filter(|_| next != kind || log.inventory.is_lost(kind));
        let Some(image) = image else { return Ok((end, None)) };
        let name = log.stream.name(next);
        let disk = &self.shared.disk;
        // Deleted ticks would stay in the end of a used file.
        let spare = log.spare.locked().take().filter(|_| !image.changes.has_deletions());
        let file =
            match spare.map(|spare| disk.rename(&spare, &name).and_then(|()| disk.open(&name))) {
                Some(Err(error)) if error.kind() == io::ErrorKind::NotFound => disk.create(&name),
                used => used.unwrap_or_else(|| disk.create(&name)),
            };
        let file = file.map_err(JournalError::disk("create", &name))?;
        log.inventory.add(next, Stamp::of(&name, &*file)?);
        Ok((end, Some(LogFile { start: end, format, file })))
    }

    fn finish(&mut self, log: &Log, block: Block, end: u64, next: Option<LogFile>) {
        let Block { mut records, wants_sync, image, .. } = block;
        debug_assert!((self.file.start..=end).contains(&log.written.load(Relaxed)));
        let wants_sync =
            wants_sync || end / SYNC_EVERY_BYTES > log.written.load(Relaxed) / SYNC_EVERY_BYTES;
        log.written.store(end, Release);
        let was_synced = {
            let mut unsynced = log.unsynced.locked();
            let was_synced = unsynced.files.is_empty();
            let is_listed =
                unsynced.files.last().is_some_and(|last| last.kind() == self.file.kind());
            if !records.is_empty() && !is_listed {
                unsynced.files.push(self.file.clone());
            }
            (unsynced.block, unsynced.position) = (unsynced.block + 1, end);
            unsynced.has_new_file |= next.is_some();
            unsynced.is_wanted |= wants_sync;
            was_synced
        };
        if let Some(file) = next {
            log.inventory.note_end(self.file.kind(), end - self.file.start);
            self.file = file;
        }
        if let Some(mut image) = image {
            let most = (INTERVALS_MAX * self.shared.interval).max(image.rows * SLOT_BYTES / 4);
            log.limit.store(end.saturating_add(most), Relaxed);
            (image.position, image.format) = (end, self.file.format);
            if self.images.try_send(image).is_err() {
                self.shared.fail(&"its checkpointer has ended");
            }
            log.wake(Worker::Checkpointer);
        }
        // The end of a fill may have brought far more records than usual.
        records.clear();
        records.shrink_to(2 * BUFFER_RECORDS);
        self.bytes.truncate(2 * BUFFER_RECORDS * SLOT_BYTES as usize);
        self.bytes.shrink_to(2 * BUFFER_RECORDS * SLOT_BYTES as usize);
        if self.returned.try_send(records).is_err() {
            tracing::debug!("the shard of a journal has ended");
        }
        if was_synced || wants_sync {
            log.wake(Worker::Syncer);
        }
        log.wake(Worker::Shard);
    }
}
