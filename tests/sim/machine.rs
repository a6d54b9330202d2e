//! A node: a process with shards. It may be paused, and it may crash, lose its memory and return as
//! a new incarnation.
//!
//! The shards are production code. The simulator decides only when they run.

use super::comparison::Comparing;
use super::fetches::Errands;
use super::journals::Workers;
use super::parts::Work;
use super::plan::Plan;
use super::rng::Rng;
use super::stops::Stopping;
use super::transport::{Party, SimTransport};
use arc_swap::ArcSwap;
use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use zepto_cluster::controllers::comparison::Comparisons;
use zepto_cluster::controllers::part::CleanUp;
use zepto_cluster::controllers::replication::Replication;
use zepto_cluster::topology::Topology;
use zepto_cluster::view::{Destination, View};
use zepto_core::progress::Progress;
use zepto_core::time::Nanos;
use zepto_core::version::Version;
use zepto_core::{Incarnation, NodeId, PartitionId};
use zepto_shard::{Identity, Shard, ShardCommand, ShardRequests};
use zepto_store::{Retention, Store, StoreConfig, StoreReader};

/// Capacity of a shard's command queue, as in a real node.
const COMMANDS: usize = 256;
/// Time until an owner may drop the same copy again; short, because schedules are short.
const DROP_AGAIN_AFTER: Duration = Duration::from_millis(1);

/// A clock with a wrong time and a wrong rate.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    offset_ns: u64,
    /// Parts per million; an exact clock has a million.
    rate_ppm: u64,
}

impl Clock {
    /// A random clock: up to a day ahead, with a rate within 1 %.
    pub fn draw(rng: &mut Rng) -> Self {
        Self { offset_ns: rng.below(86_400_000_000_000), rate_ppm: rng.within(990_000, 1_010_001) }
    }

    /// Makes the clock run several times as fast.
    pub fn speed_up(&mut self, factor: u64) {
        self.rate_ppm *= factor;
    }

    /// The time that the clock shows.
    pub fn read(&self, now: u64) -> Nanos {
        let elapsed = u128::from(now) * u128::from(self.rate_ppm) / 1_000_000;
        Nanos(self.offset_ns + elapsed as u64)
    }
}

/// A shard of a running process.
pub struct ShardHandle {
    /// The shard.
    pub shard: Shard<SimTransport>,
    /// Sends commands to the shard.
    pub commands: SyncSender<ShardCommand<SimTransport>>,
    /// Reads the shard's store.
    pub reader: StoreReader,
    /// Lanes to replicas that are being opened.
    pub opening: BTreeSet<Destination>,
    /// The shard's latest requests.
    pub requests: ShardRequests,
    /// The shard stands still during this time.
    pub paused: Range<u64>,
}

/// A running process.
pub struct Process {
    /// The shards.
    pub shards: Vec<ShardHandle>,
    /// The log takes no more entries, but the node goes on.
    pub has_lost_log: bool,
    /// Whether all shards advance.
    pub progress: Progress,
    /// Proposes changes of copies and owners.
    pub controller: Replication,
    /// Each shard that was asked to freeze partitions answers here.
    pub freezing: Vec<Receiver<Vec<PartitionId>>>,
    /// Frozen partitions in the answers so far.
    pub frozen: BTreeSet<PartitionId>,
    /// Compares copies before partitions change their owners.
    pub comparisons: Comparisons,
    /// The comparisons that wait for an answer.
    pub comparing: Vec<Comparing>,
    /// Set while the node is stopping.
    pub stopping: Option<Stopping>,
    /// The node's part in a snapshot.
    pub snapshot: Option<Work>,
    /// When the node has ended what earlier incarnations had left.
    pub cleaned_up: CleanUp,
    /// The journal, if the node keeps one.
    pub workers: Option<Workers>,
    /// What the shards have the node do.
    pub errands: Errands,
}

/// A node.
pub struct Machine {
    /// The node's id.
    pub id: NodeId,
    /// The incarnation that runs, or ran last.
    pub incarnation: Incarnation,
    /// The newest version that the node's program knows.
    pub program: Version,
    /// `None` while the node is down.
    pub process: Option<Process>,
    /// The newest view that has arrived.
    pub view: Arc<ArcSwap<View>>,
    /// The node is paused until this time.
    pub paused_until: u64,
    /// The disk of the control log is full until this time.
    pub log_full_until: u64,
    /// The node could not write its log, and sends no heartbeats until this time.
    pub failed_until: u64,
    /// Since when the node has sent no heartbeats.
    pub silent_since: Option<u64>,
    /// The node's clock.
    pub clock: Clock,
    /// Consecutive steps without progress.
    pub idle: u32,
    /// A restart is scheduled.
    pub restarting: bool,
    /// The node never starts again.
    pub is_lost: bool,
}

impl Machine {
    /// A node that is down.
    pub fn new(id: u32, clock: Clock, program: Version) -> Self {
        Self {
            id: NodeId(id),
            program,
            incarnation: Incarnation(0),
            process: None,
            view: empty_view(),
            paused_until: 0,
            log_full_until: 0,
            failed_until: 0,
            silent_since: None,
            clock,
            idle: 0,
            restarting: false,
            is_lost: false,
        }
    }

    /// Starts the next incarnation, with empty memory and without a view.
    pub fn start(&mut self, plan: &Plan) {
        let stores = self.begin_incarnation(plan);
        self.run(plan, stores);
    }

    /// Begins the next incarnation, and returns the empty stores of its shards.
    pub fn begin_incarnation(&mut self, plan: &Plan) -> Vec<(Store, StoreReader)> {
        self.incarnation = Incarnation(self.incarnation.0 + 1);
        self.view = empty_view();
        // Nodes of different sizes keep different ticks.
        let bytes_max = plan.retention.bytes_max.map(|bytes| bytes << (self.id.0 % 3));
        let config = StoreConfig {
            partition_bits: plan.bits,
            bytes_max: plan.store_bytes_of(self.id),
            retention: Retention { bytes_max, ..plan.retention },
        };
        (0..plan.shards).map(|_| zepto_store::open(config).expect("a store")).collect()
    }

    /// Starts the shards of the incarnation.
    pub fn run(&mut self, plan: &Plan, stores: Vec<(Store, StoreReader)>) -> &mut Process {
        self.paused_until = 0;
        self.silent_since = None;
        self.idle = 0;
        self.restarting = false;
        let handle = |(shard, (store, reader))| {
            let (commands, queue) = sync_channel(COMMANDS);
            let identity = Identity { node: self.id, incarnation: self.incarnation, shard };
            let shard = Shard::new(identity, Arc::clone(&self.view), store, queue);
            ShardHandle {
                shard,
                commands,
                reader,
                opening: BTreeSet::new(),
                requests: ShardRequests::default(),
                paused: 0..0,
            }
        };
        let shards = (0..).zip(stores).map(handle).collect();
        self.process.insert(Process {
            shards,
            has_lost_log: false,
            progress: Progress::default(),
            controller: Replication::new(self.id, DROP_AGAIN_AFTER, plan.switches_max),
            freezing: Vec::new(),
            frozen: BTreeSet::new(),
            comparisons: Comparisons::default(),
            comparing: Vec::new(),
            stopping: None,
            snapshot: None,
            cleaned_up: CleanUp::default(),
            workers: None,
            errands: Errands::default(),
        })
    }

    /// The node's number in the network.
    pub fn party(&self) -> Party {
        self.id.0
    }

    /// Whether the node sends heartbeats, by the rule of a real node. Call it at later and later
    /// times.
    pub fn sends_heartbeats(&mut self, now: u64) -> bool {
        // A shard that runs does so all the time.
        let rounds = |shard: &ShardHandle| {
            if shard.paused.contains(&now) { shard.paused.start } else { now }
        };
        let silent_until = self.paused_until.max(self.failed_until.min(self.log_full_until));
        let Some(process) = self.process.as_mut().filter(|_| silent_until <= now) else {
            return false;
        };
        process.progress.has_advanced(process.shards.iter().map(rounds).collect())
    }

    /// Whether this incarnation still has its memory, running or paused.
    pub fn holds_memory_of(&self, incarnation: Incarnation) -> bool {
        self.process.is_some() && self.incarnation == incarnation
    }
}

/// The view before the bootstrap.
pub fn empty_view() -> Arc<ArcSwap<View>> {
    Arc::new(ArcSwap::from_pointee(View::compile(Topology::empty().placement)))
}
