//! The journal at the start of a node.
//!
//! The node replays it before it joins, with its voter running: a joining member that is silent for
//! long is declared dead. It makes its offer before its first heartbeat, and so before any member
//! can activate it.

use super::NodeJournal;
use super::error::OpenError;
use super::names::Replayed;
use super::unsynced;
use super::workers::Workers;
use crate::config::Config;
use crate::context::{Joined, Local};
use crate::log::Log;
use crate::observe::condition::Condition;
use crate::shards::{ShardStart, ShardStore, open_stores, prefault};
use crate::start_error::StartError;
use crate::tasks::NodeFailure;
use core::mem::take;
use core::time::Duration;
use futures_util::future::try_join_all;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use zepto_cluster::recovery::{RecoveryStep, Unsynced};
use zepto_cluster::topology::journals::{JournalStep, Offer};
use zepto_control::{Command, ControlLog, Outcome, Reason};
use zepto_core::NodeId;
use zepto_core::env::Env;
use zepto_core::journaled;
use zepto_core::limits::PROPOSE_MS;
use zepto_journal::{Found, Journal, Parts, Recovered, Setup};
use zepto_store::Prefaulted;

/// Time between two reports of the progress of a replay, and between two log lines about it.
const REPORT_EVERY: Duration = Duration::from_millis(200);
const LOG_EVERY: Duration = Duration::from_secs(2);
/// Time for the log to take the offer of an embedded node. It may have to elect a leader first.
pub(super) const OFFER_WITHIN: Duration = Duration::from_secs(30);
/// Pause before the offer is proposed again.
const OFFER_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// What a replay needs of its node.
pub(crate) struct StartingNode<'a> {
    pub config: &'a Config,
    pub local: &'a Local,
    pub log: &'a Log,
    /// The cluster of the data directory.
    pub known_cluster: Option<u128>,
    pub has_new_log: bool,
    /// Shows the progress.
    pub condition: &'a Condition,
    pub failure: &'a NodeFailure,
}

/// What a starting node has of its journal.
pub(crate) struct Starting {
    found: Arc<Found>,
    /// By shard; empty until the journal is open.
    opened: Vec<OpenedShard>,
    /// Whether the control log beside the journal is gone. The ticks may then follow decisions that
    /// the cluster has given up, as after a survivor has decided alone.
    has_new_log: bool,
    /// The prefaulted memory of the shards, until their stores take it.
    memory: Vec<Prefaulted>,
}

/// The store of a shard, and its parts of the open journal.
struct OpenedShard {
    store: ShardStore,
    parts: Parts,
}

/// The shards and the journal's workers, ready to get their threads.
pub(crate) struct Prepared {
    pub starts: Vec<ShardStart>,
    pub workers: Unstarted,
}

/// The workers of a journal whose shards have not started yet.
pub(crate) struct Unstarted(Vec<Workers>);

/// Runs a call that may take long on a thread of its own, which no end of the runtime waits for.
pub(super) async fn on_own_thread<T: Send + 'static>(
    failure: &NodeFailure,
    call: impl FnOnce() -> Result<T, OpenError> + Send + 'static,
) -> Result<T, StartError> {
    let (sender, answer) = oneshot::channel();
    let spawned = failure.thread("zepto-replay", move || drop(sender.send(call())));
    spawned.map_err(|error| StartError::system("a thread", error))?;
    answer.await.unwrap_or(Err(OpenError::Panicked)).map_err(StartError::Journal)
}

impl Starting {
    fn replayed(&self) -> Replayed {
        let last_symbol =
            self.opened.iter().filter_map(|shard| shard.store.writer.last_symbol()).max();
        Replayed { found: Arc::clone(&self.found), last_symbol, has_new_log: self.has_new_log }
    }

    /// Checks that the journal does not belong to a cluster other than `cluster`.
    pub fn check_cluster(&self, journal: &NodeJournal, cluster: u128) -> Result<(), StartError> {
        let checked = self.found.check_cluster(cluster);
        checked.map_err(|error| StartError::Journal(journal.location.failed(error)))
    }
}

impl NodeJournal {
    /// Brings back the ticks of the journal, if there is one.
    pub async fn replay(self: &Arc<Self>, node: StartingNode<'_>) -> Result<Starting, StartError> {
        let StartingNode { config, local, log, known_cluster, has_new_log, condition, failure } =
            node;
        let this = Arc::clone(self);
        let found = Arc::new(on_own_thread(failure, move || this.location.find(&this.name)).await?);
        let mut starting = Starting {
            found: Arc::clone(&found),
            opened: Vec::new(),
            has_new_log,
            memory: Vec::new(),
        };
        known_cluster.map_or(Ok(()), |cluster| starting.check_cluster(self, cluster))?;
        if config.prefault {
            condition.wait_for("its memory to be prefaulted");
            let config = config.clone();
            starting.memory = on_own_thread(failure, move || Ok(prefault(&config))).await??;
            condition.wait_for("");
        }
        let Some((cluster, bits)) = found.cluster() else { return Ok(starting) };

        let begun = Instant::now();
        let wall_ns = local.env.wall_ns();
        let stores = open_stores(config, bits, take(&mut starting.memory))?;
        let replays = (0..).zip(stores).map(|(shard, mut store)| {
            let this = Arc::clone(self);
            let found = Arc::clone(&found);
            store
                .writer
                .set_clock_jump(|age| local.started.margin_ns(local.env.now(), wall_ns, age));
            if log.state().view().placement().journals.has_history {
                // The manifest may predate the switch to history, and retention must not run in the
                // replay.
                store.writer.keep_history();
            }
            on_own_thread(failure, move || {
                let recovered = found.replay(shard, this.shards, &mut store.writer, wall_ns);
                Ok((store, recovered.map_err(|error| this.location.replay_failed(error))?))
            })
        });
        let replayed = tokio::select! {
            replayed = try_join_all(replays) => replayed?,
            never = report(&found, self.shards, condition) => match never {},
        };
        let ticks: u64 = replayed.iter().map(|(store, _)| store.writer.rows()).sum();
        self.replayed_ticks.store(ticks, Ordering::Relaxed);
        let ms = begun.elapsed().as_millis() as u64;
        tracing::info!(ticks, ms, "the journal is replayed");
        condition.wait_for("its journal to be opened");
        starting.opened =
            self.open(&found, self.setup(log, cluster, bits), replayed, failure).await?;
        condition.wait_for("");
        Ok(starting)
    }

    /// Opens the journal, and writes its first checkpoints if it needs any, as a migration does.
    async fn open(
        self: &Arc<Self>,
        found: &Arc<Found>,
        setup: Setup,
        shards: Vec<(ShardStore, Recovered)>,
        failure: &NodeFailure,
    ) -> Result<Vec<OpenedShard>, StartError> {
        let (stores, recovered): (Vec<_>, Vec<_>) = shards.into_iter().unzip();
        let this = Arc::clone(self);
        let found = Arc::clone(found);
        let parts = on_own_thread(failure, move || this.begin(&found, &setup, recovered)).await?;
        let completed = stores.into_iter().zip(parts).map(|(mut store, mut parts)| {
            let this = Arc::clone(self);
            on_own_thread(failure, move || {
                parts.complete(&mut store.writer).map_err(|error| this.location.failed(error))?;
                Ok(OpenedShard { store, parts })
            })
        });
        try_join_all(completed).await
    }

    /// Opens the files of the journal. Blocks on the disk.
    pub(super) fn begin(
        &self,
        found: &Found,
        setup: &Setup,
        shards: Vec<Recovered>,
    ) -> Result<Vec<Parts>, OpenError> {
        self.location.make()?;
        let opened = Journal::open(found, setup, shards);
        let (journal, parts) = opened.map_err(|error| self.location.failed(error))?;
        self.location.note()?;
        for damage in journal.damage() {
            let text = self.location.describe(damage);
            tracing::error!("{text}; any ticks that it lacks come from other nodes that have them");
        }
        if journal.was_copied() {
            let text = self.location.describe(&"it was copied from a node that had not stopped");
            tracing::warn!("{text}; it may be outdated, so the journals of other nodes go first");
        }
        self.journal.get_or_init(|| journal);
        Ok(parts)
    }

    /// Tells the log what the journal of a node that has just joined has. Returns what its shards
    /// start with.
    pub async fn offer(
        self: &Arc<Self>,
        mut starting: Starting,
        config: &Config,
        log: &Log,
        node: NodeId,
        failure: &NodeFailure,
    ) -> Result<Prepared, StartError> {
        let view = log.state().view();
        let cluster = view.placement().cluster;
        let bits = view.placement().bits;
        starting.check_cluster(self, cluster)?;
        if starting.opened.is_empty() {
            let stores = open_stores(config, bits, take(&mut starting.memory))?.into_iter();
            if !view.placement().journals.is_on() {
                let shards = stores.map(|store| ShardStart { store, journal: None });
                return Ok(Prepared { starts: shards.collect(), workers: Unstarted(Vec::new()) });
            }
            let empty = stores.map(|store| (store, Recovered::default())).collect();
            let setup = self.setup(log, cluster, bits);
            starting.opened = self.open(&starting.found, setup, empty, failure).await?;
        } else {
            self.propose_offer(&mut starting, config, log, node, failure).await?;
        }
        let split = starting.opened.into_iter().map(|OpenedShard { store, parts }| {
            let Parts { recorder, producers, writer, syncer, checkpointer } = parts;
            let shard = ShardStart { store, journal: Some((recorder, producers)) };
            (shard, Workers { writer, syncer, checkpointer })
        });
        let (starts, by_shard) = split.unzip();
        Ok(Prepared { starts, workers: Unstarted(by_shard) })
    }

    /// Offers the replayed copies to the control log, and waits until it has them.
    async fn propose_offer(
        self: &Arc<Self>,
        starting: &mut Starting,
        config: &Config,
        log: &Log,
        node: NodeId,
        failure: &NodeFailure,
    ) -> Result<(), StartError> {
        let copies = starting.opened.iter();
        let copies =
            copies.flat_map(|OpenedShard { store, parts }| parts.recorder.offer(&store.writer));
        let incarnations = self.journal.get().map(Journal::incarnations).unwrap_or_default();
        let mut offer = Offer::new(incarnations, copies);
        let incarnation = self.incarnation;
        let mut holed = Vec::from_iter(
            starting
                .opened
                .iter()
                .flat_map(|OpenedShard { parts, .. }| parts.recorder.holed(&parts.producers)),
        );
        // Only an embedded node gives up: the others may need this node for a majority.
        let until = config.embedded.then(|| Instant::now() + OFFER_WITHIN);
        let replayed = starting.replayed();
        let proposing = async {
            if starting.has_new_log {
                let step = RecoveryStep::NewLog(node, incarnation);
                propose(log, Command::Recovery(Box::new(step)), until).await?;
            }
            if let Some(told) = self.lost_by_power_cut() {
                let step = RecoveryStep::Unsynced(node, incarnation, told);
                propose(log, Command::Recovery(Box::new(step)), until).await?;
            }
            if starting.has_new_log {
                offer.copies.iter_mut().for_each(|copy| copy.settled = 1);
                holed.iter_mut().for_each(|copy| copy.settled = 1);
            }
            self.agree_on_names(&replayed, log, failure).await?;
            let offer = JournalStep::offering(node, incarnation, offer, holed);
            propose(log, Command::Journal(Box::new(offer)), until).await
        };
        tokio::select! {
            proposed = proposing => proposed,
            why = failure.reason() => Err(StartError::Failed(why)),
        }
    }

    /// Starts the threads of a journal that is open.
    pub fn start_workers(
        &self,
        Unstarted(by_shard): Unstarted,
        local: &Local,
        joined: &Joined,
        failure: &NodeFailure,
    ) -> Result<(), StartError> {
        let Some(journal) = self.journal.get() else { return Ok(()) };
        let by_shard = self.with_witnesses(by_shard, &local.env);
        let started = self.workers.start(journal, by_shard, &joined.shards, &local.env, failure);
        started.map_err(|error| StartError::system("a thread", error))
    }

    /// Has the writers keep the times of their unsynced ticks. A full disk must not stop the start.
    pub(super) fn with_witnesses(&self, mut all: Vec<Workers>, env: &Arc<dyn Env>) -> Vec<Workers> {
        match unsynced::begin(&self.location.data_dir, self.incarnation, all.len(), env) {
            Ok(times) => all.iter_mut().zip(times).for_each(|(to, it)| to.writer.set_witness(it)),
            Err(error) => tracing::warn!(%error, "a power cut would count as a loss at all times"),
        }
        all
    }

    /// What the last incarnation may have lost, if it has ended in a power cut.
    fn lost_by_power_cut(&self) -> Option<Unsynced> {
        let journal = self.journal.get().filter(|journal| !journal.was_copied())?;
        let told = unsynced::read(&self.location.data_dir)?;
        let short = (told.incarnation, journaled::Condition::Short);
        journal
            .incarnations()
            .iter()
            .any(|it| (it.incarnation, it.condition) == short)
            .then_some(told)
    }
}

/// Shows how far a replay is.
async fn report(found: &Found, shards: u16, condition: &Condition) -> core::convert::Infallible {
    let bytes = found.bytes(shards);
    let mut logged = None;
    loop {
        let percent = (found.done() * 100 / bytes.max(1)).min(100);
        let progress = format!("{percent} % of {} MiB", bytes.div_ceil(1 << 20));
        condition.wait_for(&format!("the replay of its journal ({progress})"));
        if logged.is_none_or(|logged: Instant| logged.elapsed() >= LOG_EVERY) {
            logged = Some(Instant::now());
            tracing::info!("replaying the journal: {progress}");
        }
        sleep(REPORT_EVERY).await;
    }
}

/// Proposes a command until the log has it.
pub(super) async fn propose(
    log: &Log,
    command: Command,
    until: Option<Instant>,
) -> Result<(), StartError> {
    loop {
        let (why, is_final) =
            match log.propose(command.clone(), Duration::from_millis(PROPOSE_MS)).await {
                Outcome::Committed { .. } => return Ok(()),
                Outcome::Refused { why, .. } => {
                    (why.to_string(), !matches!(why, Reason::NoLeader(_) | Reason::Overloaded))
                }
                Outcome::Unknown(why) => (why, false),
            };
        if is_final || until.is_some_and(|until| Instant::now() >= until) {
            let text = format!(
                "the cluster has not noted what the journal has: {why}; check that the other \
                 nodes reach this one, and start it again"
            );
            return Err(StartError::Join(text));
        }
        sleep(OFFER_AGAIN_AFTER).await;
    }
}
