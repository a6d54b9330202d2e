//! The node's shards: their threads, and how the rest of the node reaches them.

use crate::config::Config;
use crate::tasks::NodeFailure;
use arc_swap::ArcSwap;
use core::time::Duration;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;
use tokio::sync::watch;
use zepto_core::copying::CopyProgress;
use zepto_core::counters::ShardCounters;
use zepto_core::env::Env;
use zepto_core::limits::{RPC_LANE_SLOTS, SHARD_COMMANDS_MAX};
use zepto_core::time::Nanos;
use zepto_core::view::{View, shard_of};
use zepto_core::{Incarnation, NodeId, PartitionId, Refusal};
use zepto_shard::idle::{self, IdlePolicy, Parking};
use zepto_shard::{Agent, AgentCommand, Identity, ShardCommand, ShardRequests};
use zepto_store::{Retention, Store, StoreConfig, StoreReader};
use zepto_transport::{AnyTransport, Transport, Wakeup};

/// Time for the replicas to confirm that this node is the owner.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);
/// Time between two publications of a shard's counters.
const COUNT_EVERY: Duration = Duration::from_millis(50);
/// Unsettled slots in the lanes of producers from which a shard is behind: half of the smallest
/// usual lane. With twice as many, a producer may have to wait.
const BEHIND_SLOTS: u64 = RPC_LANE_SLOTS as u64 / 2;
/// How long a shard counts as behind. Its lanes empty while a producer waits for another node.
const BEHIND_FOR: Duration = Duration::from_millis(500);

/// The interface of one shard to the rest of the node. Cheap to clone; any thread may use it.
#[derive(Clone)]
pub struct ShardPort {
    commands: SyncSender<AgentCommand>,
    transport: AnyTransport,
    wakeup: Arc<Wakeup>,
    reader: StoreReader,
    /// Rounds of work so far; a shard that hangs does none.
    rounds: Arc<AtomicU64>,
    counters: Arc<ArcSwap<ShardCounters>>,
    takes_ticks: Arc<AtomicBool>,
    is_behind: Arc<AtomicBool>,
    copies: Arc<ArcSwap<Vec<CopyProgress>>>,
    requests: watch::Receiver<Arc<ShardRequests>>,
}

impl ShardPort {
    /// Wakes the thread of the shard.
    pub fn wakeup(&self) -> &Arc<Wakeup> {
        &self.wakeup
    }

    /// The ticks of the shard, for readers.
    pub fn reader(&self) -> &StoreReader {
        &self.reader
    }

    /// The transport between nodes.
    pub fn transport(&self) -> &AnyTransport {
        &self.transport
    }

    /// Rounds of work so far.
    pub fn rounds(&self) -> u64 {
        self.rounds.load(Ordering::Relaxed)
    }

    /// What the shard has counted, at most [`COUNT_EVERY`] old.
    pub fn counters(&self) -> ShardCounters {
        **self.counters.load()
    }

    /// Whether the shard stored ticks between its last two counts. Other work then gives way.
    pub fn takes_ticks(&self) -> bool {
        self.takes_ticks.load(Ordering::Relaxed)
    }

    /// Whether ticks have lately come faster than the shard and its replicas took them.
    pub fn is_behind(&self) -> bool {
        self.is_behind.load(Ordering::Relaxed)
    }

    /// The copies that the shard sends to other nodes, at most [`COUNT_EVERY`] old.
    pub fn copies(&self) -> Arc<Vec<CopyProgress>> {
        self.copies.load_full()
    }

    /// What the shard needs from the rest of the node.
    pub fn requests(&self) -> watch::Receiver<Arc<ShardRequests>> {
        self.requests.clone()
    }

    /// Whether all in-sync replicas of these partitions confirm that this node is the owner, in a
    /// round trip that begins now. Blocks until they have; no answer counts as no.
    fn confirm(&self, partitions: Vec<PartitionId>) -> bool {
        let (sender, answer) = sync_channel(1);
        self.send(ShardCommand::Confirm(partitions, sender))
            && answer.recv_timeout(CONFIRM_WITHIN).unwrap_or(false)
    }

    /// Sends the shard a command and wakes it; returns whether its queue had room. A command that
    /// does not fit is dropped, which closes the channel for its answer.
    pub fn send(&self, command: AgentCommand) -> bool {
        let is_sent = self.commands.try_send(command).is_ok();
        if !is_sent {
            tracing::error!("the command queue of a shard is full");
        }
        if let Err(error) = self.wakeup.wake() {
            tracing::debug!(%error, "cannot wake a shard");
        }
        is_sent
    }
}

/// Groups partitions by shard, for a node with this number of shards.
pub fn by_shard(
    partitions: impl IntoIterator<Item = PartitionId>,
    shards: usize,
) -> Vec<Vec<PartitionId>> {
    let mut sorted = vec![Vec::new(); shards];
    for partition in partitions {
        sorted[usize::from(shard_of(partition, shards as u16))].push(partition);
    }
    sorted
}

/// The shard that has a partition.
pub fn port_of(shards: &[ShardPort], partition: PartitionId) -> &ShardPort {
    &shards[usize::from(shard_of(partition, shards.len() as u16))]
}

/// Checks with the replicas that no other node has become the owner: otherwise a node that was
/// paused would answer with old ticks. Partitions without another copy need no check. A replica
/// in backfill may be in sync by now, which the shard knows.
///
/// # Errors
/// `NotReady` if a replica does not confirm that.
pub fn confirm(
    shards: &[ShardPort],
    view: &View,
    partitions: &[PartitionId],
) -> Result<(), (Refusal, String)> {
    let replicated = |partition: &PartitionId| {
        let assignment = view.placement().assignment(*partition);
        assignment.is_some_and(|a| a.replicas().chain(a.filling()).next().is_some())
    };
    let replicated = partitions.iter().copied().filter(replicated);
    for (port, mine) in shards.iter().zip(by_shard(replicated, shards.len())) {
        if !mine.is_empty() && !port.confirm(mine) {
            let text = "not all nodes with copies answer, so its ticks may be old";
            return Err((Refusal::NotReady, text.into()));
        }
    }
    Ok(())
}

/// The limits of retention for all shards together.
pub(crate) fn retention(shards: &[ShardPort]) -> Retention {
    let each = shards.first().map(|port| port.reader().retention()).unwrap_or_default();
    Retention { bytes_max: each.bytes_max.map(|bytes| bytes * shards.len() as u64), ..each }
}

/// Does a round of work of one shard; returns how much it did. For one thread at a time.
pub type Round = Box<dyn FnMut() -> usize + Send>;

/// The running threads.
pub struct ShardThreads {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    wakeups: Vec<Arc<Wakeup>>,
}

/// Starts the shards, each with its end of the transport. Each gets its own thread, unless the
/// shards are polled: then the node's program runs the rounds that are returned.
///
/// # Errors
/// The system has no thread or descriptor left, or the memory is too small.
pub(crate) fn start(
    config: &Config,
    (node, incarnation): (NodeId, Incarnation),
    views: &Arc<ArcSwap<View>>,
    env: &Arc<dyn Env>,
    transports: &[AnyTransport],
    failure: &NodeFailure,
) -> io::Result<(Vec<ShardPort>, ShardThreads, Vec<Round>)> {
    let bits = views.load().placement().bits;
    let stop = Arc::new(AtomicBool::new(false));
    let (mut ports, mut threads, mut rounds) = (Vec::new(), Vec::new(), Vec::<Round>::new());
    for (shard, transport) in (0..config.shards).zip(transports) {
        let identity = Identity { node, incarnation, shard };
        let (store, reader) = open_store(config, bits)?;
        let (sender, commands) = sync_channel(SHARD_COMMANDS_MAX);
        let agent = Agent::new(identity, Arc::clone(views), store, commands);
        let (announce, requests) = watch::channel(Arc::default());
        let wakeup = Arc::new(Wakeup::new().map_err(io::Error::other)?);
        let port = ShardPort {
            commands: sender,
            transport: transport.clone(),
            requests,
            wakeup,
            reader,
            rounds: Arc::default(),
            counters: Arc::new(ArcSwap::from_pointee(ShardCounters::default())),
            takes_ticks: Arc::default(),
            is_behind: Arc::default(),
            copies: Arc::default(),
        };
        let mut runner = Runner {
            agent,
            port: port.clone(),
            env: Arc::clone(env),
            stop: Arc::clone(&stop),
            policy: IdlePolicy {
                spins: config.idle.spins,
                yields: config.idle.yields,
                park: config.park(),
            },
            counted: Nanos(0),
            behind: None,
            announce,
        };
        if config.polled {
            rounds.push(Box::new(move || runner.round()));
        } else {
            let thread = failure.thread(&format!("zepto-shard-{shard}"), move || runner.run());
            threads.push(thread?);
        }
        ports.push(port);
    }
    let wakeups = ports.iter().map(|port| Arc::clone(&port.wakeup)).collect();
    Ok((ports, ShardThreads { stop, threads, wakeups }, rounds))
}

fn open_store(config: &Config, bits: u8) -> io::Result<(Store, StoreReader)> {
    let shards = u64::from(config.shards);
    let retention = &config.retention;
    let store = StoreConfig {
        partition_bits: bits,
        bytes_max: config.memory.0 / shards,
        retention: Retention {
            rows_per_series_max: retention.ticks_per_symbol,
            bytes_max: retention.bytes.map(|bytes| bytes.0 / shards),
            age_max_ns: retention.age_ms.map(|ms| ms.saturating_mul(1_000_000)),
        },
    };
    zepto_store::open(store).map_err(io::Error::other)
}

struct Runner {
    agent: Agent,
    port: ShardPort,
    env: Arc<dyn Env>,
    stop: Arc<AtomicBool>,
    policy: IdlePolicy,
    counted: Nanos,
    /// When the shard was last behind.
    behind: Option<Nanos>,
    announce: watch::Sender<Arc<ShardRequests>>,
}

impl Runner {
    /// Does one round of work, and publishes requests and counters.
    fn round(&mut self) -> usize {
        let Self { agent, port, env, counted, behind, announce, .. } = self;
        let now = env.now();
        let work = port.transport.progress() + agent.do_work(now, env.wall_ns());
        port.rounds.store(port.rounds.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        if let Some(requests) = agent.requests() {
            announce.send_replace(Arc::new(requests));
        }
        if now.since(*counted) >= COUNT_EVERY {
            *counted = now;
            let counters = agent.counters();
            let before = port.counters.swap(Arc::new(counters));
            let stored = |counters: &ShardCounters| counters.appended + counters.replicated;
            let takes_ticks = stored(&counters) != stored(&before);
            port.takes_ticks.store(takes_ticks, Ordering::Relaxed);
            if takes_ticks && counters.slots_open >= BEHIND_SLOTS {
                *behind = Some(now);
            }
            let is_behind = behind.is_some_and(|at| now.since(at) < BEHIND_FOR);
            port.is_behind.store(is_behind, Ordering::Relaxed);
            let copies = agent.copies();
            if !copies.is_empty() || !port.copies.load().is_empty() {
                port.copies.store(Arc::new(copies));
            }
        }
        work
    }

    fn run(mut self) {
        let (wakeup, policy) = (Arc::clone(&self.port.wakeup), self.policy);
        let ended = idle::run(&mut self, &wakeup, &policy, |runner| {
            let work = runner.round();
            (!runner.stop.load(Ordering::Acquire)).then_some(work)
        });
        if let Err(error) = ended {
            // Without rounds there are no heartbeats either, so the other nodes notice.
            tracing::error!(%error, "the wakeup of a shard failed; the shard stops");
        }
    }
}

impl Parking for Runner {
    fn set_parked(&mut self, parked: bool) {
        self.agent.set_parked(parked);
    }
}

impl ShardThreads {
    /// Stops the threads and waits for them.
    pub fn stop(self) {
        self.stop.store(true, Ordering::Release);
        for wakeup in &self.wakeups {
            if let Err(error) = wakeup.wake() {
                tracing::debug!(%error, "cannot wake a shard");
            }
        }
        for thread in self.threads {
            if thread.join().is_err() {
                tracing::error!("a shard panicked");
            }
        }
    }
}
