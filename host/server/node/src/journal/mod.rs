//! The journal of the node.
//!
//! * [`start`]: replays it before the node joins, and offers what it has.
//! * [`names`]: keeps its ticks with their symbols if the control log is older.
//! * [`location`]: makes sure that its folder is the one of the last start.
//! * [`workers`]: the threads that write it.
//! * [`watch`]: begins it when the cluster switches journals on, and reacts when its disk fails.
//! * [`sync`]: waits until the ticks of a node, or of the cluster, are on the disks.
//! * [`unsynced`]: knows the event times that a power cut would take.
//! * [`files`]: notices files that were removed or replaced. [`verify`] finds damaged ones.
//! * [`report`]: tells the log about its disk.
//! * [`offline`]: reads it without the node. [`restore`] sends a cluster the ticks that it lacks.

pub(crate) mod error;
mod files;
pub(crate) mod location;
mod names;
pub(crate) mod offline;
pub(crate) mod report;
pub(crate) mod restore;
pub(crate) mod start;
pub(crate) mod sync;
mod unsynced;
pub(crate) mod verify;
pub(crate) mod watch;
mod workers;

use crate::config::{Config, HistoryConfig};
use crate::context::Local;
use crate::log::Log;
use location::Location;
pub(crate) use location::{FolderGuard, in_memory_warning};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::time::Instant;
use workers::WorkerThreads;
use zepto_control::ControlLog;
use zepto_core::Incarnation;
use zepto_core::size::Size;
use zepto_journal::{DiskState, Grain, Journal, Setup};
use zepto_protocol::message::{JournalCounters, JournalState, JournalStatus};

/// Free bytes of the disk below which ticks are refused. They are for the ticks that are on their
/// way, for a checkpoint, and for the control log.
pub(crate) const RESERVE: u64 = 128 << 20;
/// How fast the files are read without a request, by default.
const SCRUB_BYTES_PER_S: u64 = 16 << 20;
const LESS_HISTORY: &str = ", add a node, or delete old ticks with `zepto-host history keep`";

/// The journal of this node, whether the cluster keeps journals or not.
pub(crate) struct NodeJournal {
    location: Location,
    name: String,
    incarnation: Incarnation,
    shards: u16,
    checkpoint_bytes: u64,
    history: HistoryConfig,
    /// When all files were last read.
    verified: Mutex<Option<Instant>>,
    journal: OnceLock<Journal>,
    /// Why a journal that was switched on could not begin.
    unbegun: OnceLock<String>,
    replayed_ticks: AtomicU64,
    /// The ticks that were set aside at the last check.
    aside_ticks: AtomicU64,
    workers: WorkerThreads,
}

impl NodeJournal {
    pub fn new(config: &Config, local: &Local) -> Self {
        Self {
            location: Location::new(config),
            name: local.name.clone(),
            incarnation: local.incarnation,
            shards: config.shard_count(),
            checkpoint_bytes: config.journal.checkpoint_bytes.0,
            history: config.history.clone(),
            verified: Mutex::default(),
            journal: OnceLock::new(),
            unbegun: OnceLock::new(),
            replayed_ticks: AtomicU64::new(0),
            aside_ticks: AtomicU64::new(0),
            workers: WorkerThreads::default(),
        }
    }

    fn setup(&self, log: &Log, cluster: u128, bits: u8) -> Setup {
        let state = Arc::clone(log.state());
        Setup {
            cluster,
            bits,
            node: self.name.clone(),
            incarnation: self.incarnation,
            interval: self.checkpoint_bytes / u64::from(self.shards),
            reserve: RESERVE,
            history_bytes_max: self.history.max_bytes.map_or(u64::MAX, |it| it.0),
            scrub_bytes_per_s: self.history.bytes_per_s.map_or(SCRUB_BYTES_PER_S, |it| it.0),
            grain: Grain::default(),
            names: Arc::new(move |symbol| state.symbol_name(symbol).unwrap_or_default()),
        }
    }

    /// The journal, once it has begun.
    pub fn get(&self) -> Option<&Journal> {
        self.journal.get()
    }

    /// Once the start has locked the folder, it stays locked as long as the returned guard lives.
    pub fn guard(&self) -> FolderGuard {
        self.location.guard()
    }

    /// Whether the next start will find all ticks that this node has acknowledged.
    pub fn is_complete(&self) -> bool {
        self.journal.get().is_some_and(Journal::is_complete)
    }

    /// See [`Journal::is_sound`].
    pub fn is_sound(&self) -> bool {
        self.journal.get().is_some_and(Journal::is_sound)
    }

    /// Why nothing is written any more, and what to do.
    pub fn failure(&self) -> Option<String> {
        let failure = self.journal.get().and_then(Journal::failure);
        let why = failure.or(self.unbegun.get().map(String::as_str))?;
        let is_full = self.journal.get().is_some_and(Journal::is_full);
        Some(format!(
            "the journal in {} has failed: {why}; {} its disk, then start the node again",
            self.location.dir.display(),
            if is_full { "free space on" } else { "repair" }
        ))
    }

    /// The status, without the losses. `is_on` says whether the cluster keeps journals.
    pub fn status(&self, is_on: bool) -> JournalStatus {
        let journal = self.journal.get();
        let dir = self.location.dir.display().to_string();
        let (state, problem) = match self.failure() {
            Some(why) => (JournalState::Failed, Some(why)),
            None if journal.is_some_and(|it| it.disk_state() == DiskState::AtHistoryLimit) => {
                let text = format!(
                    "the history in {dir} is full: it has reached `max_bytes` under [history], so \
                     ticks are refused; raise that{LESS_HISTORY}"
                );
                (JournalState::Full, Some(text))
            }
            None if journal.is_some_and(Journal::is_full) => {
                let or = if journal.is_some_and(Journal::has_history) { LESS_HISTORY } else { "" };
                let text = format!(
                    "the disk of the journal in {dir} has less than {} free, so ticks are refused; \
                     free space there{or}",
                    Size(RESERVE)
                );
                (JournalState::Full, Some(text))
            }
            None if journal.is_some_and(Journal::is_rewriting) => (JournalState::Starting, None),
            None if self.is_complete() => (JournalState::On, None),
            None if is_on || journal.is_some() => (JournalState::Starting, None),
            None => (JournalState::Off, None),
        };
        let all = journal.map(Journal::counters).unwrap_or_default();
        let counters = JournalCounters {
            written_bytes: all.written_bytes,
            unsynced_bytes: all.unsynced_bytes,
            log_bytes: all.log_bytes,
            checkpoint_bytes: all.checkpoint_bytes,
            syncs: all.syncs,
            checkpoints: all.checkpoints,
            checkpoints_failed: all.checkpoints_failed,
            replayed_ticks: self.replayed_ticks.load(Ordering::Relaxed),
        };
        let damage = journal.map(|journal| journal.damage().to_vec()).unwrap_or_default();
        JournalStatus { state, dir, problem, damage, shortened: Vec::new(), counters }
    }

    /// Ends the threads and notes a clean stop. The shards must have ended. Blocks on the disk.
    pub fn close(&self) {
        let Some(journal) = self.journal.get() else { return };
        journal.interrupt();
        self.workers.end();
        if let Err(error) = journal.close() {
            let text = self.location.describe(&error);
            tracing::error!("{text}; its last ticks are lost if the machine loses power now");
        }
    }
}
