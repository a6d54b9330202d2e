//! The journal of a running node: how it goes on from what was found, and how it ends.

use crate::checkpoint::Checkpointer;
use crate::disk::{Disk, DiskFile};
use crate::error::{JournalError, Result};
use crate::manifest::Manifest;
use crate::names::{Kind, Stream};
use crate::position::Positions;
use crate::recorder::Recorder;
use crate::recover::{Found, Recovered};
use crate::root::Root;
use crate::shared::{Counters, Log, Shared, Unsynced, Worker};
use crate::syncer::Syncer;
use crate::writer::Writer;
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex};
use zepto_core::Incarnation;
use zepto_core::dedupe::Producers;
use zepto_core::limits::LIVES_MAX;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;
use zepto_core::topology::journals::{Condition, Life};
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
    /// The name of a symbol.
    pub names: Arc<dyn Fn(u32) -> String + Send + Sync>,
}

/// The journal of a node. Cheap to clone.
#[derive(Clone)]
pub struct Journal {
    shared: Arc<Shared>,
    damage: Arc<[String]>,
}

/// Those who work on the journal of one shard. Each belongs on a thread of its own.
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
    /// Goes on with a journal, or begins one. `shards` has what each shard has recovered.
    ///
    /// A journal that is new, damaged or has another number of shards is not
    /// [complete](Self::is_complete) until every shard has written a checkpoint. Its earlier files
    /// stay until then.
    ///
    /// # Errors
    /// The journal belongs to another cluster, or the system refuses to write.
    pub fn open(
        found: &Found,
        setup: &Setup,
        shards: Vec<Recovered>,
    ) -> Result<(Self, Vec<Parts>)> {
        found.check_cluster(setup.cluster)?;
        let disk = Arc::clone(&found.disk);
        let of_shards = shards.iter().flat_map(|shard| &shard.damage);
        let damage: BTreeSet<String> = found.damage.iter().chain(of_shards).cloned().collect();
        let goes_on = shards.iter().all(|shard| shard.log.is_some() && shard.damaged.is_empty());
        let root = next_root(found, setup, &shards, goes_on);
        if found.root.is_none() {
            // From now on, files without a root are damage.
            Root { shards: 0, lives: Vec::new(), ..root.clone() }.write(&*disk)?;
        }
        let mut starts = Vec::new();
        for (shard, recovered) in (0..).zip(&shards) {
            let stream = Stream { generation: root.generation, shard };
            let saved = recovered.log.as_ref().filter(|_| goes_on);
            starts.push(begin_log(found, stream, saved)?);
        }
        if goes_on {
            root.write(&*disk)?;
            root.tidy(&*disk)?;
        }
        let (logs, files): (Vec<Log>, Vec<_>) = starts.into_iter().unzip();
        let shared = Arc::new(Shared {
            disk,
            root: Mutex::new((root, if goes_on { 0 } else { logs.len() })),
            logs,
            is_complete: goes_on.into(),
            is_full: false.into(),
            is_stopping: false.into(),
            failure: Default::default(),
            is_given_up: false.into(),
            reserve: setup.reserve,
            interval: setup.interval.max(1),
            syncs: 0.into(),
            checkpoints: 0.into(),
            checkpoints_failed: 0.into(),
        });
        shared.look_at_space()?;
        let each = shards.into_iter().zip(files).enumerate();
        let parts = each
            .map(|(shard, (recovered, file))| Parts::new((&shared, shard), setup, recovered, file));
        let parts = parts.collect::<Result<_>>()?;
        Ok((Self { shared, damage: damage.into_iter().collect() }, parts))
    }

    /// The incarnations whose ticks the journal has, for the offer of the node.
    pub fn lives(&self) -> Vec<Life> {
        self.shared.root.locked().0.lives.clone()
    }

    /// What was wrong with files at the start.
    pub fn damage(&self) -> &[String] {
        &self.damage
    }

    /// Sets how a worker of a shard is woken. Later calls for the same one have no effect.
    pub fn on_wake(&self, shard: usize, worker: Worker, wake: impl Fn() + Send + Sync + 'static) {
        self.shared.logs[shard].wakers[worker as usize].get_or_init(|| Box::new(wake));
    }

    /// Whether the next start will find the ticks of this incarnation.
    pub fn is_complete(&self) -> bool {
        self.shared.is_complete()
    }

    /// Whether ticks are refused for lack of room on the disk.
    pub fn is_full(&self) -> bool {
        self.shared.is_full.load(Relaxed)
    }

    /// Looks whether the disk is full. Call it every second: other programs fill and free it, too.
    pub fn look_at_space(&self) {
        if let Err(error) = self.shared.look_at_space() {
            self.shared.fail(&error);
        }
    }

    /// Why nothing is written any more, if that is so.
    pub fn failure(&self) -> Option<&str> {
        self.shared.failure.get().map(String::as_str)
    }

    /// Ends all writing for a reason that the node has found.
    pub fn fail(&self, why: &str) {
        self.shared.fail(&why);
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

    /// The numbers of the journal.
    pub fn counters(&self) -> Counters {
        self.shared.counters()
    }

    /// Makes a running checkpoint end soon.
    pub fn interrupt(&self) {
        self.shared.is_stopping.store(true, Relaxed);
    }

    /// Syncs everything and notes a clean stop, so that the journal is whole after a restart of the
    /// machine. Call it after the last step of all workers.
    ///
    /// # Errors
    /// The system refuses to write. The next start finds the journal as after a crash.
    pub fn close(&self) -> Result<()> {
        let shared = &self.shared;
        if !shared.is_complete() || shared.failure.get().is_some() {
            return Ok(());
        }
        for log in &shared.logs {
            shared.sync(log)?;
            log.positions.sync()?;
        }
        Root { is_stopped: true, ..shared.root.locked().0.clone() }.write(&*shared.disk)
    }
}

/// The root of this incarnation.
fn next_root(found: &Found, setup: &Setup, shards: &[Recovered], goes_on: bool) -> Root {
    let old = found.root.clone().unwrap_or_default();
    let streams = || found.names.iter().filter_map(|name| Stream::of(name)).map(|(one, _)| one);
    // Without a root, nothing tells which files have ticks.
    let is_kept = |stream: &Stream| {
        let is_lost = |shard: &Recovered| shard.damaged.contains(&stream.shard);
        found.root.is_none()
            || old.damaged.contains(&(stream.generation, stream.shard))
            || stream.generation == old.generation && shards.iter().any(is_lost)
    };
    let damaged: BTreeSet<_> =
        streams().filter(is_kept).map(|one| (one.generation, one.shard)).collect();
    let mut lives = old.lives.clone();
    if let Some(last) = lives.last_mut().filter(|_| shards.iter().any(|shard| shard.is_short)) {
        last.condition = last.condition.min(Condition::Short);
    }
    if shards.iter().any(|shard| !shard.damaged.is_empty()) {
        lives.iter_mut().for_each(|life| life.condition = Condition::Damaged);
    }
    lives.push(Life { incarnation: setup.incarnation, condition: Condition::Whole });
    lives.drain(..lives.len().saturating_sub(LIVES_MAX));
    let newest = streams().map(|stream| stream.generation).fold(old.generation, u64::max);
    Root {
        cluster: setup.cluster,
        node: setup.node.clone(),
        bits: setup.bits,
        generation: match goes_on {
            true => old.generation,
            false => newest.saturating_add(1).max(setup.incarnation.0),
        },
        shards: shards.len() as u16,
        lives,
        boot: found.boot.clone(),
        is_stopped: false,
        damaged: damaged.into_iter().collect(),
    }
}

/// Begins the next file of a log, at the end of what was replayed.
fn begin_log(
    found: &Found,
    stream: Stream,
    saved: Option<&(Manifest, u64)>,
) -> Result<(Log, Arc<dyn DiskFile>)> {
    let disk: &(dyn Disk + 'static) = &*found.disk;
    let end = saved.map_or(0, |(_, end)| *end);
    // They follow a torn end. Nothing in them was synced, or the journal would count as damaged.
    for (name, kind) in stream.files(&found.names) {
        if matches!(kind, Kind::Log(start) if start >= end) {
            disk.delete(name)?;
        }
    }
    let name = stream.log(end);
    let file = disk.create(&name).map_err(JournalError::disk("create", &name))?;
    let log = Log {
        stream,
        positions: Positions::begin(disk, stream, end)?,
        first: end,
        written: end.into(),
        synced: end.into(),
        synced_block: 0.into(),
        checkpoint: saved.map_or(0, |(manifest, _)| manifest.position).into(),
        checkpoint_bytes: saved.map_or(0, |(manifest, _)| manifest.bytes()).into(),
        takes_image: true.into(),
        is_checkpoint_owed: saved.is_none().into(),
        limit: u64::MAX.into(),
        unsynced: Mutex::new(Unsynced { position: end, ..Unsynced::default() }),
        calls: Default::default(),
        wakers: Default::default(),
    };
    Ok((log, file))
}

impl Parts {
    fn new(
        (shared, shard): (&Arc<Shared>, usize),
        setup: &Setup,
        Recovered { producers, copies, log, records, damage, .. }: Recovered,
        file: Arc<dyn DiskFile>,
    ) -> Result<Self> {
        let ((blocks, taken), (returned, buffers)) = (sync_channel(1), sync_channel(1));
        let (images, received) = sync_channel(1);
        let is_first = !shared.is_complete();
        let mut recorder =
            Recorder::new((shared.clone(), shard), (blocks, buffers), copies, &producers);
        if !is_first {
            records.into_iter().for_each(|record| recorder.record(record));
        }
        if !damage.is_empty() {
            // It replaces a manifest of which one copy is damaged.
            recorder.want_checkpoint();
        }
        let writer = Writer {
            shared: shared.clone(),
            shard,
            blocks: taken,
            returned,
            images,
            file: (shared.logs[shard].first, file),
            waiting: None,
            bytes: Vec::new(),
        };
        let checkpointer = Checkpointer {
            shared: shared.clone(),
            shard,
            images: received,
            names: Arc::clone(&setup.names),
            manifest: log.filter(|_| !is_first).map(|(manifest, _)| manifest).unwrap_or_default(),
            is_first,
            changes: Default::default(),
            filling: Default::default(),
            paused: None,
        };
        checkpointer.tidy(&shared.logs[shard])?;
        let syncer = Syncer { shared: shared.clone(), shard, due: None };
        Ok(Self { recorder, producers, writer, syncer, checkpointer })
    }

    /// Writes the first checkpoint of a shard that does not run yet, if it needs one.
    ///
    /// # Errors
    /// The system refuses to write.
    pub fn complete(&mut self, store: &Store) -> Result<()> {
        if !self.checkpointer.is_first {
            return Ok(());
        }
        self.recorder.hand_over(store, &self.producers);
        self.writer.step();
        self.checkpointer.try_step(Nanos(0))?;
        self.recorder.poll();
        match self.checkpointer.is_first {
            true => Err(JournalError::disk("begin", "the log")(io::ErrorKind::StorageFull.into())),
            false => Ok(()),
        }
    }
}
