//! Appends the blocks of a shard to its log. Each checkpoint begins another file, so that the
//! earlier ones can be removed as a whole. One of them is kept as the next file:
//! overwriting cached pages takes the system a third of the time of new ones.

use crate::checkpoint::Image;
use crate::disk::{DiskFile, Stamp};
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
use zepto_core::lost_times::LostTimes;
use zepto_core::slot::{SLOT_BYTES, Slot};

/// Bytes between two looks at the free space.
const LOOK_EVERY_BYTES: u64 = 2 << 20;
/// Bytes after which the log is synced in any case, so that the sync at the end of a load is short.
const SYNC_EVERY_BYTES: u64 = 8 << 20;
/// Pause before a block is written again that has found no room.
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// The writer waits for a running checkpoint after this many intervals of log. In a large store the
/// limit is higher: 16 bytes for each of its ticks.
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
    pub(crate) witness: Option<Box<dyn Witness>>,
}

/// Learns of ticks before they are written, and so before they are acknowledged.
pub trait Witness: Send {
    /// Ticks of these times are about to be written at the position `written` of the log, which is
    /// synced up to `synced`. After an error they are not written, and the call may be repeated.
    fn note(&mut self, times: LostTimes, written: u64, synced: u64) -> io::Result<()>;
}

/// The result of writing a block.
struct Appended {
    /// The position after the block.
    end: u64,
    /// The file that begins at `end`, if the block has an image that needs one. If the system has
    /// no descriptor for it, the log continues in its current file, and the checkpoint fails.
    next: Result<Option<LogFile>>,
}

impl Writer {
    /// Tells `witness` of all further ticks.
    pub fn set_witness(&mut self, witness: impl Witness + 'static) {
        self.witness = Some(Box::new(witness));
    }

    /// Asserts the invariants of the log, and that a start would replay the current file.
    ///
    /// # Panics
    /// If an invariant is broken. The check can fail spuriously while another worker of the shard
    /// runs.
    pub fn check(&self) {
        let log = &self.shared.logs[self.shard];
        log.check();
        assert!(log.checkpoint.load(Relaxed) <= self.file.start, "a checkpoint begins a file");
        assert!(self.file.start <= log.written.load(Relaxed), "the log has no gap");
        assert!(
            self.waiting.is_none() || log.is_stuck.load(Relaxed),
            "a waiting block is reported"
        );
    }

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
            Ok(appended) => {
                self.finish(log, block, appended);
                None
            }
            Err(error) if error.is_no_room() => {
                shared.is_full.store(true, Relaxed);
                self.waiting = Some(block);
                Some(RETRY_AFTER)
            }
            Err(error) => {
                shared.fail(&error);
                None
            }
        }
    }

    /// Appends a block to the current file. After an error, the call can be repeated.
    fn write(&mut self, log: &Log, block: &Block) -> Result<Appended> {
        let position = log.written.load(Relaxed);
        let kind = self.file.kind();
        let LogFile { start, file } = &self.file;
        assert!(*start <= position, "the current file has the end of the log");
        assert!(log.synced.load(Relaxed) <= position, "no block overwrites synced bytes");
        if let Some(witness) = self.witness.as_mut().filter(|_| block.times != LostTimes::NONE) {
            let noted = witness.note(block.times, position, log.synced.load(Relaxed));
            noted.map_err(JournalError::disk("note", "the times of unsynced ticks"))?;
        }
        let mut end = position;
        if !block.records.is_empty() {
            let bytes = block::encode(log.stream, position, &block.records, &mut self.bytes);
            let written = file.write_at(bytes, position - start);
            written.map_err(|error| JournalError::disk("write", &log.stream.name(kind))(error))?;
            log.inventory.note_block(kind, position - start, bytes);
            end += bytes.len() as u64;
            log.positions.set(Mark::Written, end)?;
        }
        if end / LOOK_EVERY_BYTES != position / LOOK_EVERY_BYTES {
            self.shared.look_at_space()?;
        }
        let next = Kind::Log(end);
        let image = block.image.as_ref().filter(|_| next != kind || log.inventory.is_lost(kind));
        let Some(image) = image else { return Ok(Appended { end, next: Ok(None) }) };
        let next = match self.begin_file(log, next, image) {
            Err(error) if error.lacks_descriptor() => Err(error),
            file => Ok(Some(LogFile { start: end, file: file? })),
        };
        Ok(Appended { end, next })
    }

    /// Creates the file that follows an image, or renames the spare one for that.
    fn begin_file(&self, log: &Log, next: Kind, image: &Image) -> Result<Arc<dyn DiskFile>> {
        // The current file has the same name only if it is empty.
        assert!(next >= self.file.kind(), "a new file replaces no earlier part of the log");
        let name = log.stream.name(next);
        let disk = &self.shared.disk;
        // Do not reuse the spare log after a deletion: deleted ticks would survive in the part that
        // is not overwritten.
        let spare = log.spare.locked().take().filter(|_| !image.changes.has_deletions());
        assert!(
            spare.as_ref().is_none_or(|spare| log.precedes_checkpoint(spare)),
            "only an obsolete log is overwritten"
        );
        // Open it first: without a descriptor, no file may get the name, because a replay would
        // take that file for the rest of the log.
        let reuse = |spare: String| {
            let file = disk.open(&spare)?;
            disk.rename(&spare, &name).map(|()| file)
        };
        let file = match spare.map(reuse) {
            Some(Err(error)) if error.kind() == io::ErrorKind::NotFound => disk.create(&name),
            used => used.unwrap_or_else(|| disk.create(&name)),
        };
        let file = file.map_err(JournalError::disk("create", &name))?;
        log.inventory.add(next, Stamp::of(&name, &*file)?);
        Ok(file)
    }

    /// Passes on a written block: its file to the syncer, its image to the checkpointer, and its
    /// buffer back to the shard.
    fn finish(&mut self, log: &Log, block: Block, Appended { end, next }: Appended) {
        let Block { records, wants_sync, mut image, .. } = block;
        let next = next.unwrap_or_else(|error| {
            image.as_mut().expect("only an image needs a file").obstacle = Some(error);
            None
        });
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
            unsynced.block += 1;
            unsynced.position = end;
            unsynced.has_new_file |= next.is_some();
            unsynced.is_wanted |= wants_sync;
            was_synced
        };
        if let Some(file) = next {
            log.inventory.note_end(self.file.kind(), end - self.file.start);
            self.file = file;
        }
        if let Some(image) = image {
            self.send_image(log, image, end);
        }
        self.return_buffer(records);
        if was_synced || wants_sync {
            log.wake(Worker::Syncer);
        }
        log.wake(Worker::Shard);
    }

    /// Starts the checkpoint at position `end`, and limits the log that is written meanwhile.
    fn send_image(&self, log: &Log, mut image: Box<Image>, end: u64) {
        let most = (INTERVALS_MAX * self.shared.interval).max(image.rows * SLOT_BYTES / 4);
        log.limit.store(end.saturating_add(most), Relaxed);
        image.position = end;
        if self.images.try_send(image).is_err() {
            self.shared.fail(&"its checkpointer has ended");
        }
        log.wake(Worker::Checkpointer);
    }

    /// Gives the shard its buffer back, which tells it that the block is written.
    fn return_buffer(&mut self, mut records: Vec<Slot>) {
        // The end of a fill may have brought far more records than usual.
        records.clear();
        records.shrink_to(2 * BUFFER_RECORDS);
        self.bytes.truncate(2 * BUFFER_RECORDS * SLOT_BYTES as usize);
        self.bytes.shrink_to(2 * BUFFER_RECORDS * SLOT_BYTES as usize);
        if self.returned.try_send(records).is_err() {
            tracing::debug!("the shard of a journal has ended");
        }
    }
}
