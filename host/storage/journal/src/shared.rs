//! What the shards and the workers of a journal share.

use crate::checkpoint::inventory::Inventory;
use crate::cold::ColdFiles;
use crate::copies::listed;
use crate::disk::Disk;
use crate::error::{JournalError, Result};
use crate::format::block::LogFile;
use crate::format::manifest::Manifest;
use crate::format::names::{Kind, Stream};
use crate::format::position::Positions;
use crate::format::root::Root;
use crate::format::symbols::SymbolFiles;
use crate::journal::Setup;
use crate::read::recover::Found;
use crate::repair::scrub::Findings;
use crate::slices::Grain;
use crate::space::{Room, Usage};
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, OnceLock};
use zepto_core::lock::Lock;

/// The workers on the journal of a shard. They wake each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Worker {
    /// The shard with its [`Recorder`](crate::Recorder).
    Shard,
    /// The [`Writer`](crate::Writer).
    Writer,
    /// The [`Syncer`](crate::Syncer).
    Syncer,
    /// The [`Checkpointer`](crate::Checkpointer).
    Checkpointer,
}

/// The counters of a journal, over all shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Bytes written to the logs since the start.
    pub written_bytes: u64,
    /// Bytes of the logs that are not synced.
    pub unsynced_bytes: u64,
    /// Bytes of the logs since their last checkpoints.
    pub log_bytes: u64,
    /// Bytes of the files with the ticks and the catalogs of checkpoints.
    pub checkpoint_bytes: u64,
    /// The ticks in these files.
    pub checkpoint_ticks: u64,
    /// Syncs of logs.
    pub syncs: u64,
    /// Completed checkpoints.
    pub checkpoints: u64,
    /// Checkpoints that found no room, or no descriptor.
    pub checkpoints_failed: u64,
}

pub(crate) struct Shared {
    pub disk: Arc<dyn Disk>,
    pub logs: Vec<Log>,
    /// The cluster has 2^bits partitions.
    pub bits: u8,
    /// The root as it is once the journal is complete.
    pub root: Mutex<Root>,
    /// The shards that have no checkpoint yet. It changes only while the root is locked.
    pub shards_pending: AtomicUsize,
    /// The name of a symbol.
    pub names: Arc<dyn Fn(u32) -> String + Send + Sync>,
    pub symbols: Arc<Mutex<SymbolFiles>>,
    /// Whether the root on the disk has this incarnation. Until then, no block counts as synced.
    pub is_complete: AtomicBool,
    /// Whether the folder may have ticks that are set aside.
    pub may_have_aside: AtomicBool,
    pub is_full: AtomicBool,
    /// Whether room is being made, so that ticks wait for a full disk instead of being refused.
    pub expects_room: AtomicBool,
    pub room: Mutex<Room>,
    /// The bytes that could still be used at the last look: those beyond 9/8 of the reserve, as far
    /// as the limit of the history allows.
    pub spare: AtomicU64,
    pub is_stopping: AtomicBool,
    /// Why nothing is written any more.
    pub failure: OnceLock<String>,
    /// Whether the disk has failed a call, and was not only slow.
    pub has_disk_error: AtomicBool,
    /// Whether the node goes on although nothing is written.
    pub is_given_up: AtomicBool,
    /// Free bytes below which the disk counts as full.
    pub reserve: u64,
    /// See [`Setup::history_bytes_max`].
    pub history_bytes_max: u64,
    pub scrub_bytes_per_s: u64,
    /// Bytes of one log after which a checkpoint is due.
    pub interval: u64,
    pub grain: Grain,
    pub syncs: AtomicU64,
    pub checkpoints: AtomicU64,
    pub checkpoints_failed: AtomicU64,
}

/// The log of one shard. A *position* counts its bytes over all files.
pub(crate) struct Log {
    pub stream: Stream,
    pub positions: Positions,
    pub inventory: Inventory,
    /// The files from which the store reads cold ticks. Set once it has history.
    pub cold: OnceLock<Arc<ColdFiles>>,
    /// The position at which this incarnation began to write.
    pub first: u64,
    pub written: AtomicU64,
    pub synced: AtomicU64,
    /// The number of the last synced block.
    pub synced_block: AtomicU64,
    /// The position of the last checkpoint.
    pub checkpoint: AtomicU64,
    pub checkpoint_bytes: AtomicU64,
    pub usage: Mutex<Usage>,
    /// The bytes that a checkpoint takes for a moment: its new files until it is committed, and the
    /// old ones until the store has let go of them.
    pub passing_bytes: AtomicU64,
    pub has_history: AtomicBool,
    pub saved_ticks: AtomicU64,
    /// The number of the image that the last checkpoint has saved.
    pub saved_image: AtomicU64,
    /// The name of an obsolete log that the writer may use again.
    pub spare: Mutex<Option<String>>,
    pub findings: Mutex<Findings>,
    /// Whether the checkpointer is ready for an image.
    pub takes_image: AtomicBool,
    /// Whether the shard has no checkpoint yet, or the last one has failed or left work.
    pub is_checkpoint_owed: AtomicBool,
    /// The position at which the writer waits for the running checkpoint, or `u64::MAX`.
    pub limit: AtomicU64,
    /// Whether the last checkpoint has found no room, or no descriptor.
    pub has_checkpoint_failed: AtomicBool,
    /// Whether dead bytes stay, because the disk has no room to write their files again.
    pub lacks_room_for_upkeep: AtomicBool,
    /// Whether the last block could not be written.
    pub is_stuck: AtomicBool,
    pub unsynced: Mutex<Unsynced>,
    /// A counter each for the writer and the syncer. It is odd while that worker is in a call to
    /// the disk, so one that keeps an odd value shows a hung disk.
    pub calls: [AtomicU64; 2],
    pub wakers: [OnceLock<Box<dyn Fn() + Send + Sync>>; 4],
}

/// What the writer has left for the syncer.
#[derive(Default)]
pub(crate) struct Unsynced {
    /// The number of the last written block.
    pub block: u64,
    pub position: u64,
    /// The files that were written to.
    pub files: Vec<LogFile>,
    pub has_new_file: bool,
    /// Whether to sync at once, because the shard waits or much was written.
    pub is_wanted: bool,
}

impl Log {
    /// Asserts the order of the positions. No worker may be within a step.
    ///
    /// A checkpoint may be ahead of `synced`, because it writes its ticks from memory.
    pub fn check(&self) {
        let written = self.written.load(Relaxed);
        let synced = self.synced.load(Relaxed);
        let unsynced = self.unsynced.locked();
        assert!(self.first <= synced, "what a start has replayed is synced");
        assert!(synced <= written, "only written bytes are synced");
        assert!(
            self.synced_block.load(Relaxed) <= unsynced.block,
            "only written blocks are synced"
        );
        assert_eq!(unsynced.position, written, "the next sync covers all written bytes");
        assert!(self.checkpoint.load(Relaxed) <= written, "a checkpoint is within the log");
    }

    /// Whether a file is a part of this log that begins before the last checkpoint.
    pub fn precedes_checkpoint(&self, name: &str) -> bool {
        let Some((stream, Kind::Log(start))) = Stream::of(name) else { return false };
        stream == self.stream && start < self.checkpoint.load(Relaxed)
    }

    pub fn wake(&self, worker: Worker) {
        if let Some(wake) = self.wakers[worker as usize].get() {
            wake();
        }
    }

    /// Publishes the position and the sizes of a committed manifest to the other workers.
    pub fn note_manifest(&self, manifest: &Manifest) {
        self.findings.locked().cold_holes =
            manifest.history.as_ref().map(listed).unwrap_or_default();
        self.has_history.store(manifest.history.is_some(), Relaxed);
        self.saved_ticks
            .store(manifest.files().fold(0, |sum, (_, it)| sum.saturating_add(it.rows)), Relaxed);
        // A reader that finds the log shorter also finds the bytes that it has become.
        self.checkpoint_bytes.store(manifest.bytes(), Relaxed);
        self.checkpoint.store(manifest.position, Release);
    }

    /// Bytes since the last checkpoint.
    pub fn bytes(&self) -> u64 {
        self.written.load(Relaxed).saturating_sub(self.checkpoint.load(Acquire))
    }

    /// Runs calls to the disk, so that [`Self::calls`] shows it if they hang.
    pub fn calling<T>(&self, worker: Worker, call: impl FnOnce() -> T) -> T {
        let calls = &self.calls[usize::from(worker == Worker::Syncer)];
        calls.fetch_add(1, Relaxed);
        let result = call();
        calls.fetch_add(1, Relaxed);
        result
    }
}

impl Shared {
    /// Unless the journal `is_complete`, each shard still has to write its first checkpoint.
    pub fn new(
        found: &Found,
        setup: &Setup,
        root: Root,
        logs: Vec<Log>,
        is_complete: bool,
    ) -> Self {
        Self {
            disk: Arc::clone(&found.disk),
            grain: setup.grain,
            bits: setup.bits,
            root: Mutex::new(root),
            shards_pending: if is_complete { 0 } else { logs.len() }.into(),
            names: Arc::clone(&setup.names),
            symbols: Arc::clone(&found.symbols),
            logs,
            is_complete: is_complete.into(),
            may_have_aside: true.into(),
            is_full: false.into(),
            expects_room: false.into(),
            room: Mutex::default(),
            spare: 0.into(),
            has_disk_error: false.into(),
            is_stopping: false.into(),
            failure: Default::default(),
            is_given_up: false.into(),
            reserve: setup.reserve,
            history_bytes_max: setup.history_bytes_max,
            scrub_bytes_per_s: setup.scrub_bytes_per_s,
            interval: setup.interval.max(1),
            syncs: 0.into(),
            checkpoints: 0.into(),
            checkpoints_failed: 0.into(),
        }
    }

    /// The files that the store of a shard reads.
    pub fn cold_files(
        self: &Arc<Self>,
        shard: usize,
        new: impl FnOnce() -> Arc<ColdFiles>,
    ) -> &Arc<ColdFiles> {
        let files = self.logs[shard].cold.get_or_init(new);
        let shared = Arc::downgrade(self);
        let wake = move || {
            shared.upgrade().iter().for_each(|it| it.logs[shard].wake(Worker::Checkpointer))
        };
        files.wake.get_or_init(|| Box::new(wake));
        files
    }

    pub fn remove_spare(&self, log: &Log) -> Result<()> {
        let spare = log.spare.locked().take();
        match spare.map_or(Ok(()), |name| self.disk.delete(&name)) {
            // The spare log is obsolete, so the next checkpoint finds it again.
            Err(error) if error.is_no_room() => Ok(()),
            removed => removed,
        }
    }

    /// Whether ticks have to be refused.
    pub fn refuses(&self) -> bool {
        self.is_full.load(Relaxed) || self.is_given_up.load(Relaxed)
    }

    /// Ends all writing. After a failed sync, the system may have dropped bytes and still report
    /// the next sync as successful, so nothing is tried again.
    pub fn fail(&self, why: &impl ToString) {
        self.has_disk_error.store(true, Relaxed);
        self.failure.get_or_init(|| why.to_string());
    }

    pub fn free(&self) -> Result<u64> {
        self.disk.free().map_err(JournalError::disk("measure", "the folder"))
    }

    /// Syncs all that was written to a log, and tells its shard.
    pub fn sync(&self, log: &Log) -> Result<()> {
        let now = {
            let mut unsynced = log.unsynced.locked();
            let rest =
                Unsynced { block: unsynced.block, position: unsynced.position, ..<_>::default() };
            core::mem::replace(&mut *unsynced, rest)
        };
        for one in &now.files {
            one.file.sync().map_err(JournalError::disk("sync", &log.stream.name(one.kind())))?;
        }
        if now.has_new_file {
            self.disk.sync_names()?;
        }
        debug_assert!(
            (log.synced.load(Relaxed)..=log.written.load(Relaxed)).contains(&now.position)
        );
        debug_assert!(log.synced_block.load(Relaxed) <= now.block);
        log.synced.store(now.position, Relaxed);
        log.synced_block.store(now.block, Release);
        if now.is_wanted {
            log.wake(Worker::Shard);
        }
        self.syncs.fetch_add((!now.files.is_empty()).into(), Relaxed);
        Ok(())
    }

    /// A shard has written its first checkpoint. With the last one, the journal is complete.
    pub fn note_first_checkpoint(&self) -> Result<()> {
        let root = self.root.locked();
        let pending = self.shards_pending.load(Relaxed);
        // A shard that is counted twice would have the old generation removed too early.
        assert!(pending > 0, "each shard has one first checkpoint");
        if pending == 1 {
            root.write(&*self.disk)?;
            self.is_complete.store(true, Release);
            self.logs.iter().for_each(|log| log.wake(Worker::Shard));
            root.tidy(&*self.disk)?;
        }
        self.shards_pending.fetch_sub(1, Relaxed);
        Ok(())
    }

    pub fn counters(&self) -> Counters {
        let sum = |of: &dyn Fn(&Log) -> u64| self.logs.iter().map(of).sum();
        Counters {
            written_bytes: sum(&|log| log.written.load(Relaxed) - log.first),
            unsynced_bytes: sum(&|log| {
                log.written.load(Relaxed).saturating_sub(log.synced.load(Relaxed))
            }),
            log_bytes: sum(&Log::bytes),
            checkpoint_bytes: sum(&|log| log.checkpoint_bytes.load(Relaxed)),
            checkpoint_ticks: sum(&|log| log.saved_ticks.load(Relaxed)),
            syncs: self.syncs.load(Relaxed),
            checkpoints: self.checkpoints.load(Relaxed),
            checkpoints_failed: self.checkpoints_failed.load(Relaxed),
        }
    }

    pub fn is_complete(&self) -> bool {
        self.is_complete.load(Acquire)
    }
}
