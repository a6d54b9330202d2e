//! Opens, starts and stops this node's copy of the control log, which openraft replicates.

use super::disk::{Disk, Notes};
use super::flights::Flights;
use super::machine::Machine;
use super::net::{Net, Wire};
use super::peers::PeerLink;
use super::store::{LogStore, Shared};
use super::times::Times;
use super::types::{Contact, SnapshotMeta};
use super::worker::DiskWorker;
use super::{Raft, Reason};
use crate::file::LogError;
use crate::outcome::Outcome;
use crate::state::{Applier, EventSink, State, WaitError};
use core::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use core::time::Duration;
use futures_util::future::BoxFuture;
use openraft::{Config, SnapshotPolicy};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use zepto_core::limits::{
    APPEND_ENTRIES_MAX, CONSENSUS_QUEUE_MAX, LOG_KEEP_ENTRIES, LOG_SNAPSHOT_ENTRIES,
    SNAPSHOT_CHUNK_MS,
};
use zepto_core::version::Version;

/// An open log that does not take part in consensus yet.
pub struct Unstarted {
    store: LogStore,
    applier: Applier,
    snapshot: Option<SnapshotMeta>,
    fresh: bool,
    me: Contact,
    wire: Wire,
    compaction: Compaction,
    transactions: Arc<AtomicU64>,
}

/// When the log is compacted into a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// Entries after which a snapshot is made.
    pub every: u64,
    /// Entries before the snapshot that stay in the log.
    pub keep: u64,
    /// The lowest cluster version of a snapshot. Below it, an earlier release must still be able
    /// to start on the log.
    pub from: Version,
}

impl Default for Compaction {
    fn default() -> Self {
        Self { every: LOG_SNAPSHOT_ENTRIES, keep: LOG_KEEP_ENTRIES, from: Version::SERVED }
    }
}

impl Raft {
    /// Opens the log at `path`, or creates one with a new voter. Reads the whole file.
    ///
    /// # Errors
    /// The log is in use, of another version or damaged (it is never repaired), or `times` are
    /// wrong.
    pub fn open(
        path: &Path,
        name: &str,
        address: &str,
        link: impl PeerLink,
        times: Times,
        events: EventSink,
    ) -> Result<(Unstarted, DiskWorker), LogError> {
        let me = Contact { name: name.into(), address: address.into() };
        Self::on(Disk::open_or_create(path)?, me, link, times, events)
    }

    pub(crate) fn on(
        disk: Disk,
        me: Contact,
        link: impl PeerLink,
        times: Times,
        events: EventSink,
    ) -> Result<(Unstarted, DiskWorker), LogError> {
        let times = times.checked().map_err(|error| LogError::Consensus(error.to_string()))?;
        let notes: Notes = disk.load()?;
        let fresh = notes.vote.is_none() && notes.last.is_none() && notes.snapshot.is_none();
        let id = disk.id();
        let transactions = Arc::new(AtomicU64::new(0));
        let shared = Arc::new(Shared::new(disk, &notes));
        let (queue, worker) = DiskWorker::new(Arc::clone(&shared), Arc::clone(&transactions));
        let (_state, applier) = State::new(events);
        let unstarted = Unstarted {
            store: LogStore::new(shared, queue),
            applier,
            snapshot: notes.snapshot,
            fresh,
            me,
            wire: Wire {
                link: Box::new(link),
                me: id,
                times,
                failures: AtomicU64::new(0),
                metrics: OnceLock::new(),
                places: Mutex::default(),
            },
            compaction: Compaction::default(),
            transactions,
        };
        Ok((unstarted, worker))
    }

    /// This peer's voter id.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Whether the log was in no cluster when it was opened: it had neither an entry nor a vote.
    pub fn is_fresh(&self) -> bool {
        self.fresh
    }

    /// Founds a cluster with this fresh log as its only voter.
    ///
    /// # Errors
    /// The log is part of a cluster already, or has failed.
    pub async fn bootstrap(&self) -> Result<(), Reason> {
        let members = BTreeMap::from([(self.id, self.me.clone())]);
        self.core.initialize(members).await.map_err(|error| match error.fatal() {
            Some(fatal) => Reason::Failed(fatal.to_string()),
            None => Reason::Invalid(error.to_string()),
        })
    }

    /// Waits until this node has applied all entries that an earlier incarnation may have applied.
    ///
    /// # Errors
    /// The deadline passed: there is no leader, or it is far ahead.
    pub async fn recovered(&self, deadline: Duration) -> Result<(), WaitError> {
        match self.core.wait_for_recovery(Some(deadline)).await {
            Ok(_) => Ok(()),
            Err(_) => {
                let applied = self.state.index();
                let metrics = self.metrics();
                let wanted = metrics.last_log_index.unwrap_or_default();
                Err(WaitError::Deadline { wanted, applied })
            }
        }
    }

    /// Refuses further proposals, ends consensus on this node, and then ends the worker.
    pub async fn stop(&self) {
        self.flights.close(Reason::Stopped);
        if let Err(error) = self.core.shutdown().await {
            tracing::error!(%error, "consensus stopped with an error");
        }
        self.store.stop().await;
    }
}

impl Unstarted {
    /// This peer's voter id.
    pub fn id(&self) -> u64 {
        self.store.disk().id()
    }

    /// Whether the log has neither an entry nor a vote.
    pub fn is_fresh(&self) -> bool {
        self.fresh
    }

    /// Sets when snapshots are made.
    pub fn with_compaction(self, compaction: Compaction) -> Self {
        Self { compaction, ..self }
    }

    /// Applies the entries that are known to be committed, without sending their events, and takes
    /// part in consensus. Needs a Tokio runtime with time, and the worker running.
    ///
    /// The future is boxed, like others of [`Raft`], so that consensus is compiled with this crate
    /// and not again in each caller.
    ///
    /// # Errors
    /// The log cannot be applied or written.
    pub fn start(self) -> BoxFuture<'static, Result<Arc<Raft>, LogError>> {
        Box::pin(self.begin())
    }

    async fn begin(self) -> Result<Arc<Raft>, LogError> {
        let id = self.id();
        let config = config(&self.wire.times, self.compaction)?;
        let state = Arc::clone(self.applier.state());
        let replaying = Arc::new(AtomicBool::new(true));
        let machine =
            Machine::new(self.applier, self.store.clone(), self.snapshot, Arc::clone(&replaying))
                .with_snapshots_from(self.compaction.from);
        let wire = Arc::new(self.wire);
        let net = Net(Arc::clone(&wire));
        let core = openraft::Raft::build(id, Arc::new(config), net, self.store.clone(), machine)
            .await
            .map_err(|error| LogError::Consensus(error.to_string()))?;
        if wire.metrics.set(core.metrics()).is_err() {
            return Err(LogError::Consensus("started twice".into()));
        }
        replaying.store(false, Ordering::Relaxed);
        core.run();
        // Its metrics name no peers until it has taken its first step.
        let first_step = core.with_raft_state(|_| ()).await;
        first_step.map_err(|error| LogError::Consensus(error.to_string()))?;
        let raft = Arc::new(Raft {
            core,
            id,
            me: self.me,
            fresh: self.fresh,
            wire,
            state,
            store: self.store,
            flights: Arc::new(Flights::default()),
            incoming: Mutex::new(None),
            transactions: self.transactions,
            has_forked: false.into(),
            leader_heard_at: Mutex::default(),
        });
        // This task times heartbeats and elections. It ends by itself when consensus stops.
        drop(tokio::spawn(super::pace::run(&raft)));
        Ok(raft)
    }
}

impl core::fmt::Debug for Unstarted {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Unstarted").field("store", &self.store).finish_non_exhaustive()
    }
}

fn config(times: &Times, compaction: Compaction) -> Result<Config, LogError> {
    let ms = |time: Duration| time.as_millis() as u64;
    let config = Config {
        cluster_name: "zepto".into(),
        heartbeat_interval: ms(times.heartbeat),
        election_timeout_min: ms(times.election_min),
        election_timeout_max: ms(times.election_max),
        install_snapshot_timeout: SNAPSHOT_CHUNK_MS,
        max_payload_entries: APPEND_ENTRIES_MAX as u64,
        replication_lag_threshold: compaction.every + 2 * compaction.keep,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(compaction.every),
        max_in_snapshot_log_to_keep: compaction.keep,
        api_channel_size: Some(CONSENSUS_QUEUE_MAX),
        notification_channel_size: Some(CONSENSUS_QUEUE_MAX),
        // A candidate that cannot win does not raise the term.
        enable_pre_vote: Some(true),
        // A restarted leader may know fewer committed entries than before, so it is elected again.
        enable_leader_restore: Some(false),
        // A voter that lost its log comes back as another voter. One whose data directory was put
        // back from a backup has to catch up.
        allow_log_reversion: Some(true),
        ..Config::default()
    };
    config.validate().map_err(|error| LogError::Consensus(error.to_string()))
}

/// Waits until the proposing node has applied the entry, so that its own state shows the outcome.
pub(crate) async fn wait_applied(state: &State, outcome: Outcome, left: Duration) -> Outcome {
    match outcome {
        Outcome::Committed { index } => match state.wait_for(index, left).await {
            Ok(_) => Outcome::Committed { index },
            Err(error) => {
                Outcome::Unknown(format!("the proposal is committed as entry {index}, but {error}"))
            }
        },
        Outcome::Refused { index: Some(index), why } => {
            // The state then shows the reason. The refusal is valid without it.
            if let Err(error) = state.wait_for(index, left).await {
                tracing::debug!(%error, "a refused entry is not applied here yet");
            }
            Outcome::Refused { index: Some(index), why }
        }
        other => other,
    }
}
