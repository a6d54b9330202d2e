//! How the rest of the node reaches a shard.

use super::Copier;
use arc_swap::ArcSwap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, TrySendError};
use std::sync::{Arc, Mutex};
use tokio::sync::watch;
use zepto_cluster::links::WaitingLanes;
use zepto_cluster::view::shard_of;
use zepto_core::PartitionId;
use zepto_core::copying::CopyProgress;
use zepto_core::counters::ShardCounters;
use zepto_core::lock::Lock;
use zepto_shard::{AgentCommand, ShardRequests};
use zepto_store::StoreReader;
use zepto_transport::waiting::Poller;

/// The interface of one shard to the rest of the node. Cheap to clone; any thread may use it.
#[derive(Clone)]
pub struct ShardPort {
    pub(super) commands: SyncSender<AgentCommand>,
    pub(super) poller: Arc<Poller>,
    pub(super) reader: StoreReader,
    pub(super) copier: Arc<Copier>,
    /// Rounds of work so far; a shard that hangs does none.
    pub(super) rounds: Arc<AtomicU64>,
    pub(super) view_index: Arc<AtomicU64>,
    pub(super) missed_wakeups: Arc<AtomicU64>,
    pub(super) subscribers: Arc<AtomicUsize>,
    pub(super) counters: Arc<ArcSwap<ShardCounters>>,
    pub(super) takes_ticks: Arc<AtomicBool>,
    pub(super) is_behind: Arc<AtomicBool>,
    pub(super) copies: Arc<ArcSwap<Vec<CopyProgress>>>,
    pub(super) waiting_lanes: Arc<Mutex<WaitingLanes>>,
    pub(super) requests: watch::Receiver<Arc<ShardRequests>>,
}

impl ShardPort {
    /// The thread for the long work on its copies.
    pub fn copier(&self) -> &Copier {
        &self.copier
    }

    /// What the thread of the shard sleeps on.
    pub fn poller(&self) -> &Arc<Poller> {
        &self.poller
    }

    /// The ticks of the shard, for readers.
    pub fn reader(&self) -> &StoreReader {
        &self.reader
    }

    /// Rounds of work so far.
    pub fn rounds(&self) -> u64 {
        self.rounds.load(Ordering::Relaxed)
    }

    /// The index of the view that the shard has worked by in its last round.
    pub fn view_index(&self) -> u64 {
        self.view_index.load(Ordering::Relaxed)
    }

    /// How often the shard found work after a sleep that ended without a wakeup.
    pub fn missed_wakeups(&self) -> u64 {
        self.missed_wakeups.load(Ordering::Relaxed)
    }

    /// The lanes to subscribers in the last round.
    pub fn subscribers(&self) -> usize {
        self.subscribers.load(Ordering::Relaxed)
    }

    /// What the shard has counted, at most 50 ms old.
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

    /// The copies that the shard sends to other nodes, at most 50 ms old.
    pub fn copies(&self) -> Arc<Vec<CopyProgress>> {
        self.copies.load_full()
    }

    /// Its lanes between owners and replicas that have unsettled slots, as of its last count.
    pub fn waiting_lanes(&self) -> WaitingLanes {
        self.waiting_lanes.locked().clone()
    }

    /// What the shard needs from the rest of the node.
    pub fn requests(&self) -> watch::Receiver<Arc<ShardRequests>> {
        self.requests.clone()
    }

    /// Sends the shard a command and wakes it; returns whether its queue had room. A command that
    /// does not fit is dropped, which closes the channel for its answer.
    pub fn send(&self, mut command: AgentCommand) -> bool {
        if let Some(Err(error)) = command.link().map(|link| link.watch(&self.poller)) {
            tracing::error!(%error, "cannot watch the socket of a lane; the lane is closed");
            return false;
        }
        let sent = self.commands.try_send(command);
        if matches!(sent, Err(TrySendError::Full(_))) {
            tracing::error!("the command queue of a shard is full");
        }
        self.wake();
        sent.is_ok()
    }

    /// Makes the shard do a round.
    pub fn wake(&self) {
        self.poller.ask_for_round();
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
