//! The journal of a running node: how it continues from the files that a start has found, and how
//! it ends.

use crate::checkpoint::Checkpointer;
use crate::checkpoint::inventory::Inventory;
use crate::cold::Evictor;
use crate::disk::{Disk, Stamp};
use crate::error::{JournalError, Result};
use crate::format::block::LogFile;
use crate::format::names::{Kind, Stream};
use crate::format::position::Positions;
use crate::format::root::Root;
use crate::old::migrate;
use crate::read::next_root::{judged_incarnations, next_root};
use crate::read::recover::{Found, Recovered, ResumePoint};
use crate::repair::aside::AsideFile;
use crate::repair::carry;
use crate::repair::scrub::{Findings, Pace};
use crate::shared::{Counters, Log, Shared, Unsynced, Worker};
use crate::slices::Grain;
use crate::write::recorder::Recorder;
use crate::write::syncer::Syncer;
use crate::write::writer::Writer;
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering::{AcqRel, Relaxed, Release};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex};
use zepto_core::Incarnation;
use zepto_core::PartitionId;
use zepto_core::dedupe::Producers;
use zepto_core::disk_use::DiskUse;
use zepto_core::journaled::IncarnationRecord;
use zepto_core::journaled::Space;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;
use zepto_store::Store;

/// Whose journal it is, and its limits.
#[derive(Clone)]
pub struct Setup {
    /// The cluster.
    pub cluster: u128,
    /// The cluster has 2^bits partitions.
    pub bits: u8,
    /// The text id of the node.
    pub node: String,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// Bytes of the log of one shard after which a checkpoint is written.
    pub interval: u64,
    /// Free bytes of the disk below which ticks are refused.
    pub reserve: u64,
    /// With history: the total size of checkpoint files at which new ticks are refused.
    pub history_bytes_max: u64,
    /// Bytes that a [slow](Pace::Slow) reading of the files takes in a second.
    pub scrub_bytes_per_s: u64,
    /// The sizes within checkpoints.
    pub grain: Grain,
    /// The name of a symbol.
    pub names: Arc<dyn Fn(u32) -> String + Send + Sync>,
}

/// The journal of a node. Cheap to clone.
#[derive(Clone)]
pub struct Journal {
    shared: Arc<Shared>,
    damage: Arc<[String]>,
    is_copy: bool,
}

/// Whether a journal has room for new ticks. Unless it has, the shards refuse them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// New ticks are accepted.
    HasRoom,
    /// The free space has fallen below [`Setup::reserve`], or a block has found no room.
    Full,
    /// The checkpoints have reached [`Setup::history_bytes_max`].
    AtHistoryLimit,
}

/// The write that has failed at its last attempt. If it has found no room, it is tried again.
///
/// This is independent of the [`DiskState`]. Writes continue into the reserve of a full disk, and a
/// quota may refuse a write although the disk reports free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocked {
    /// A checkpoint. The logs are still written.
    Checkpoint,
    /// A block of a log, so later records of its shard wait. Checkpoints may have failed, too.
    Log,
}

/// The workers on the journal of one shard. Each belongs on a thread of its own.
pub struct Parts {
    /// For the shard.
    pub recorder: Recorder,
    /// The producers that the shard had, with their numbers.
    pub producers: Producers,
    /// Writes its log.
    pub writer: Writer,
    /// Syncs its log.
    pub syncer: Syncer,
    /// Writes its checkpoints.
    pub checkpointer: Checkpointer,
}

impl Journal {
    /// Continues a journal, or begins one. `shards` has what each shard has recovered.
    ///
    /// A journal that is new, has a damaged log or manifest, has another number of shards, or has
    /// format 1 is not [complete](Self::is_complete) until every shard has written a checkpoint.
    /// Its earlier files stay until then.
    ///
    /// # Errors
    /// The journal belongs to another cluster, the disk has no room to migrate it, or the system
    /// refuses to write.
    pub fn open(
        found: &Found,
        setup: &Setup,
        mut shards: Vec<Recovered>,
    ) -> Result<(Self, Vec<Parts>)> {
        found.check_cluster(setup.cluster)?;
        let disk = Arc::clone(&found.disk);
        let of_shards = shards.iter().flat_map(|shard| &shard.damage);
        let damage: BTreeSet<String> = found.damage.iter().chain(of_shards).cloned().collect();
        let migrates = shards.iter().any(|shard| shard.has_old_files);
        let keeps_generation =
            !migrates && shards.iter().all(|shard| shard.log.is_some() && shard.damaged.is_empty());
        let root = next_root(found, setup, &shards, keeps_generation);
        if migrates {
            migrate::make_room(found, setup, &root, &mut shards)?;
        }
        if found.root.is_none() {
            // Write a root before any other file, so that a later start can treat files without a
            // root as damage.
            Root { shards: 0, incarnations: Vec::new(), ..root.clone() }.write(&*disk)?;
        }
        if let Some(old) = found.root.as_ref().filter(|_| keeps_generation) {
            // Record the condition of the earlier incarnations first: the evidence for it is in the
            // files of positions, which `begin_log` replaces.
            let incarnations = judged_incarnations(old, &shards);
            if incarnations != old.incarnations {
                Root { incarnations, ..old.clone() }.write(&*disk)?;
            }
        }
        let is_copy = shards.iter().any(|shard| shard.is_copy);
        let mut starts = Vec::new();
        for (shard, recovered) in (0..).zip(&mut shards) {
            let stream = Stream { generation: root.generation, shard };
            let saved = recovered.log.as_ref().filter(|_| keeps_generation);
            let (log, file) = begin_log(found, stream, saved)?;
            if !keeps_generation {
                recovered.log = carry_on(&*disk, &log, recovered)?;
            }
            starts.push((log, file));
        }
        if keeps_generation {
            root.write(&*disk)?;
            root.tidy(&*disk)?;
        }
        let (logs, files): (Vec<Log>, Vec<_>) = starts.into_iter().unzip();
        let shared = Arc::new(Shared::new(found, setup, root, logs, keeps_generation));
        let each = shards.into_iter().zip(files).enumerate();
        let parts =
            each.map(|(shard, (recovered, file))| Parts::new(&shared, shard, recovered, file));
        let parts = parts.collect::<Result<_>>()?;
        shared.look_at_space()?;
        Ok((Self { shared, damage: damage.into_iter().collect(), is_copy }, parts))
    }

    /// The incarnations whose ticks the journal has, for the offer of the node.
    pub fn incarnations(&self) -> Vec<IncarnationRecord> {
        self.shared.root.locked().incarnations.clone()
    }

    /// What was wrong with files at the start.
    pub fn damage(&self) -> &[String] {
        &self.damage
    }

    /// Whether the start found files that were copied, as by a backup, from a node that had not
    /// stopped cleanly.
    pub fn was_copied(&self) -> bool {
        self.is_copy
    }

    /// Sets how a worker of a shard is woken. Later calls for the same worker have no effect.
    pub fn on_wake(&self, shard: usize, worker: Worker, wake: impl Fn() + Send + Sync + 'static) {
        self.shared.logs[shard].wakers[worker as usize].get_or_init(|| Box::new(wake));
    }

    /// Whether the next start will find the ticks of this incarnation.
    pub fn is_complete(&self) -> bool {
        self.shared.is_complete()
    }

    /// Whether ticks are refused for lack of room. [`Self::disk_state`] tells the reason.
    pub fn is_full(&self) -> bool {
        self.shared.is_full.load(Relaxed)
    }

    /// Whether there was room for new ticks at the last look, and why not.
    #[must_use]
    pub fn disk_state(&self) -> DiskState {
        if !self.is_full() {
            DiskState::HasRoom
        } else if self.shared.history_bytes_left() == 0 {
            DiskState::AtHistoryLimit
        } else {
            DiskState::Full
        }
    }

    /// Whether the checkpoints of all shards have history.
    #[must_use]
    pub fn has_history(&self) -> bool {
        self.shared.has_history()
    }

    /// Looks whether the disk is full. Call it every second: other programs fill and free it, too.
    pub fn look_at_space(&self) {
        if let Err(error) = self.shared.look_at_space() {
            self.shared.fail(&error);
        }
    }

    /// Adds to `lost` the files that another program has removed, replaced or truncated, and causes
    /// them to be [written again](Self::is_rewriting) from memory. Call it every few seconds, and
    /// before the shards stop. The journal fails if its folder now belongs to another journal.
    ///
    /// # Errors
    /// The system has refused a call, so not all files were checked.
    pub fn check_files(&self, lost: &mut Vec<String>) -> Result<()> {
        self.shared.check_files(lost)
    }

    /// Starts a scrub: all files are read from the disk, and damaged files are [written
    /// again](Self::is_rewriting).
    pub fn scrub(&self, pace: Pace) {
        for log in &self.shared.logs {
            log.findings.locked().begin(pace);
            log.wake(Worker::Checkpointer);
        }
    }

    /// Returns a function that requests checkpoints up to the current ends of the logs, and returns
    /// whether any is still pending. Ticks are safer in a checkpoint: damage there loses one chunk,
    /// while damage to a log loses all its later ticks.
    pub fn empty_logs(&self) -> impl Fn() -> bool + '_ {
        let logs = &self.shared.logs;
        let ends = Vec::from_iter(logs.iter().map(|log| log.written.load(Relaxed)));
        move || {
            let can_write = self.failure().is_none() && !self.is_full() && self.blocked().is_none();
            let mut is_coming = false;
            for (log, end) in logs.iter().zip(&ends) {
                if can_write && log.checkpoint.load(Relaxed) < *end {
                    log.is_checkpoint_owed.store(true, Relaxed);
                    log.wake(Worker::Shard);
                    is_coming = true;
                }
            }
            is_coming
        }
    }

    /// How far the reading of the files is, and what is damaged.
    pub fn findings(&self) -> Findings {
        let all = self.shared.logs.iter().map(|log| log.findings.locked().clone());
        all.fold(Findings::default(), Findings::merge)
    }

    /// Whether lost files are not replaced yet, or a reader has just found one damaged. No further
    /// tick counts as synced while one is lost.
    pub fn is_rewriting(&self) -> bool {
        let has_met_damage =
            |log: &Log| log.cold.get().is_some_and(|it| !it.damaged.locked().is_empty());
        self.shared.logs.iter().any(has_met_damage)
            || self.shared.logs.iter().any(|log| log.inventory.has_lost())
    }

    /// Keeps the names of the symbols with ids below `count`, for a [`Salvage`](crate::Salvage).
    ///
    /// # Errors
    /// The system refuses to write. The journal goes on, and the call can be repeated.
    pub fn save_symbols(&self, count: u32) -> Result<()> {
        let Shared { symbols, disk, names, .. } = &*self.shared;
        match self.failure() {
            None => symbols.locked().save(&**disk, count, &**names),
            Some(_) => Ok(()),
        }
    }

    /// Why nothing is written any more, if that is so.
    pub fn failure(&self) -> Option<&str> {
        self.shared.failure.get().map(String::as_str)
    }

    /// Ends all writing, because the node waits no longer for the disk.
    pub fn fail(&self, why: &str) {
        self.shared.failure.get_or_init(|| why.to_owned());
    }

    /// Whether a start would find all that was written: the disk answers, and has failed no call.
    pub fn is_sound(&self) -> bool {
        let is_hung = self.failure().is_some() && self.calls().iter().any(Option::is_some);
        self.is_complete()
            && !self.is_rewriting()
            && !is_hung
            && !self.shared.has_disk_error.load(Relaxed)
    }

    /// The most urgent write that a shard could not complete, if any.
    pub fn blocked(&self) -> Option<Blocked> {
        let logs = &self.shared.logs;
        if logs.iter().any(|log| log.is_stuck.load(Relaxed)) {
            Some(Blocked::Log)
        } else if logs.iter().any(|log| log.has_checkpoint_failed.load(Relaxed)) {
            Some(Blocked::Checkpoint)
        } else {
            None
        }
    }

    /// The room of the journal at the last look.
    pub fn space(&self) -> Space {
        let counters = self.counters();
        let spare = self.shared.spare.load(Relaxed);
        Space {
            is_full: self.is_full() || self.blocked() == Some(Blocked::Log),
            used: counters.log_bytes + counters.checkpoint_bytes,
            spare,
        }
    }

    /// The live and the dead bytes of the checkpoints. `needs` tells which copies the node keeps.
    pub fn disk_use(&self, needs: impl Fn(PartitionId) -> bool) -> DiskUse {
        self.shared.disk_use(&needs)
    }

    /// Sets whether ticks that find the disk full wait, because room is being made.
    pub fn expect_room(&self, is_expected: bool) {
        self.shared.expects_room.store(is_expected, Relaxed);
    }

    /// The number of ticks that are set aside.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn aside_ticks(&self) -> Result<u64> {
        let Shared { disk, may_have_aside, .. } = &*self.shared;
        // Listing the folder of a long history takes seconds.
        if !may_have_aside.swap(false, AcqRel) {
            return Ok(0);
        }
        let files = AsideFile::all(&**disk);
        may_have_aside.fetch_or(!files.as_ref().is_ok_and(Vec::is_empty), Release);
        Ok(files?.iter().map(|file| file.ticks).fold(0, u64::saturating_add))
    }

    /// Makes the shards refuse ticks, because the node goes on after a failure. Until then the
    /// ticks wait, so that their producers send them to the node that takes over.
    pub fn give_up(&self) {
        self.shared.is_given_up.store(true, Relaxed);
        self.shared.logs.iter().for_each(|log| log.wake(Worker::Shard));
    }

    /// For each writer and syncer, a number that identifies the call to the disk that it is in.
    pub fn calls(&self) -> Vec<Option<u64>> {
        let calls = self.shared.logs.iter().flat_map(|log| &log.calls);
        calls.map(|calls| Some(calls.load(Relaxed)).filter(|call| call % 2 == 1)).collect()
    }

    /// The counters of the journal, summed over its shards.
    pub fn counters(&self) -> Counters {
        self.shared.counters()
    }

    /// Makes a running checkpoint end soon.
    pub fn interrupt(&self) {
        self.shared.is_stopping.store(true, Relaxed);
    }

    /// Syncs everything and notes a clean stop, so that the journal is known to lack nothing after
    /// a restart of the machine. Call it after the last step of all workers.
    ///
    /// # Errors
    /// The system refuses to write. The next start finds the journal as after a crash.
    pub fn close(&self) -> Result<()> {
        let shared = &self.shared;
        if !shared.is_complete() || shared.failure.get().is_some() {
            return Ok(());
        }
        for log in &shared.logs {
            shared.remove_spare(log)?;
            shared.sync(log)?;
            log.positions.set_synced(log.synced.load(Relaxed), true)?;
        }
        let mut root = shared.root.locked();
        root.is_stopped = true;
        root.write(&*shared.disk)
    }
}

/// Takes the last checkpoint of a shard into the new generation of `log`, if it is sound.
fn carry_on(
    disk: &(dyn Disk + 'static),
    log: &Log,
    recovered: &mut Recovered,
) -> Result<Option<ResumePoint>> {
    let sound = recovered.log.take().filter(|it| it.is_loaded && recovered.flawed.is_empty());
    let Some(old) = sound else { return Ok(None) };
    let manifest = carry::link(disk, old.stream, log.stream, old.manifest, &log.inventory)?;
    Ok(manifest.map(|manifest| {
        log.note_manifest(&manifest);
        ResumePoint { manifest, log_end: 0, stream: log.stream, is_loaded: true }
    }))
}

/// Begins the next file of a log, at the end of what was replayed.
fn begin_log(found: &Found, stream: Stream, saved: Option<&ResumePoint>) -> Result<(Log, LogFile)> {
    let disk: &(dyn Disk + 'static) = &*found.disk;
    let end = saved.map_or(0, |saved| saved.log_end);
    assert!(
        saved.is_none_or(|saved| saved.manifest.position <= end),
        "a log is cut only after its checkpoint"
    );
    let inventory = Inventory::default();
    for (name, kind) in stream.files(&found.names) {
        match kind {
            // This file follows the last intact block. Nothing in it was synced, or the replay
            // would have reported damage.
            Kind::Log(start) if start >= end => disk.delete(name)?,
            Kind::Position | Kind::Old(_) => {}
            _ if name == stream.name(kind) => inventory.add(kind, disk.stamp(name)?),
            _ => {}
        }
    }
    let name = stream.name(Kind::Log(end));
    let file = disk.create(&name).map_err(JournalError::disk("create", &name))?;
    inventory.add(Kind::Log(end), Stamp::of(&name, &*file)?);
    let log = Log {
        stream,
        inventory,
        cold: Default::default(),
        positions: Positions::begin(disk, stream, end)?,
        first: end,
        written: end.into(),
        synced: end.into(),
        synced_block: 0.into(),
        checkpoint: 0.into(),
        checkpoint_bytes: 0.into(),
        usage: Mutex::default(),
        passing_bytes: 0.into(),
        has_history: false.into(),
        saved_ticks: 0.into(),
        saved_image: 0.into(),
        spare: Mutex::default(),
        findings: Mutex::default(),
        takes_image: true.into(),
        is_checkpoint_owed: saved.is_none().into(),
        limit: u64::MAX.into(),
        is_stuck: false.into(),
        has_checkpoint_failed: false.into(),
        lacks_room_for_upkeep: false.into(),
        unsynced: Mutex::new(Unsynced { position: end, ..Unsynced::default() }),
        calls: Default::default(),
        wakers: Default::default(),
    };
    if let Some(saved) = saved {
        log.note_manifest(&saved.manifest);
    }
    Ok((log, LogFile { start: end, file }))
}

impl Parts {
    fn new(
        shared: &Arc<Shared>,
        shard: usize,
        Recovered { producers, copies, log, records, damage, flawed, cold, .. }: Recovered,
        file: LogFile,
    ) -> Result<Self> {
        let (blocks, taken) = sync_channel(1);
        let (returned, buffers) = sync_channel(1);
        let (images, received) = sync_channel(1);
        let is_first = !shared.is_complete();
        let (news, checkpoints) = sync_channel(1);
        let mut evictor = Evictor::new(checkpoints);
        if let Some(files) = cold {
            shared.cold_files(shard, || files);
            evictor.holed.extend(copies.all.keys());
        }
        shared.logs[shard].findings.locked().note_holes(&copies.holes, &[]);
        let has_deletions = copies.changes.has_deletions();
        let mut recorder =
            Recorder::new(shared.clone(), shard, blocks, buffers, copies, evictor, &producers);
        if !is_first {
            records.into_iter().for_each(|record| recorder.record(record));
            flawed.into_iter().for_each(|kind| shared.logs[shard].inventory.add_lost(kind));
        }
        if !damage.is_empty() || has_deletions {
            // One of the two copies in the manifest may be damaged. A checkpoint writes both again.
            // And only a checkpoint frees the room of the deletions that the log has.
            recorder.want_checkpoint();
        }
        let writer = Writer {
            shared: shared.clone(),
            shard,
            blocks: taken,
            returned,
            images,
            file,
            waiting: None,
            bytes: Vec::new(),
            witness: None,
        };
        let manifest = log.map(|saved| saved.manifest);
        let checkpointer = Checkpointer::new(shared.clone(), shard, received, news, manifest)?;
        let syncer = Syncer { shared: shared.clone(), shard, due: None };
        Ok(Self { recorder, producers, writer, syncer, checkpointer })
    }

    /// Asserts the invariants of the recorder, the log, the writer and the manifest. They also hold
    /// after damage, on a full disk and after a failure. Tests call it between two steps, while no
    /// worker runs. It makes no call to the disk.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check(&self) {
        self.recorder.check();
        self.writer.check();
        self.checkpointer.check();
    }

    /// Writes the first checkpoint of a shard that does not run yet, if it needs one.
    ///
    /// # Errors
    /// The system refuses to write.
    pub fn complete(&mut self, store: &mut Store) -> Result<()> {
        if !self.checkpointer.is_first {
            return Ok(());
        }
        self.recorder.hand_over(store, &self.producers);
        self.writer.step();
        self.checkpointer.try_step(Nanos(0))?;
        self.recorder.poll();
        // The store still refers to the files of the old generation, which are removed once the
        // journal is complete. Give it the new slices.
        while self.recorder.evict(store) {}
        if self.checkpointer.is_first {
            Err(JournalError::disk("begin", "the log")(io::ErrorKind::StorageFull.into()))
        } else {
            Ok(())
        }
    }
}
