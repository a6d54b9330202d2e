//! What the rest of the node asks of a shard. Commands come over a bounded queue and are obeyed
//! between two batches.

use crate::clients::{LaneClient, LaneUse};
use crate::contents::Uncounted;
use crate::fetch::{Draft, Errands, Fetched, PageSize, Request};
use crate::ingest::lane::IngestLane;
use crate::replicate::barriers::Barrier;
use crate::replicate::receive::ReceiveLane;
use crate::subscribers::lane::SubscriberLane;
use crate::terms::{IngestLaneTerms, LaneOrigin, ReceiveLaneTerms};
use crate::{Shard, stop};
use std::sync::mpsc::SyncSender;
use zepto_cluster::controllers::stop::Last;
use zepto_cluster::topology::writers::Numbers;
use zepto_core::copying::ContentsOf;
use zepto_core::fetch::{Fetch, NoPage};
use zepto_core::limits::{LANES_PER_SHARD_MAX, SUBSCRIBERS_PER_SHARD_MAX};
use zepto_core::{Epoch, NodeId, PartitionId, ProducerId};
use zepto_journal::Recorder;
use zepto_store::cold::Bounds;
use zepto_store::subscription::ShardRequest;
use zepto_transport::Transport;
use zepto_transport::mailbox::{LaneReceiver, LaneSender, Link, Opened};

/// A callback for the answer to a command. It runs on the shard's thread, so it must not block.
pub type Reply<A> = Box<dyn FnOnce(A) + Send>;

/// A command to a [`Shard`] of the same transports.
pub enum ShardCommand<T: Transport> {
    /// Takes ticks from a producer.
    IngestLane(LaneReceiver<T>, IngestLaneTerms, LaneClient),
    /// Takes ticks from an owner, as its replica.
    ReceiveLane(LaneReceiver<T>, ReceiveLaneTerms),
    /// Sends ticks to a replica that [`Shard::requests`] named.
    SendLane(Opened<T>),
    /// Gives up the lane to a replica with this number, and asks for a new one.
    CloseLane(u32),
    /// Sends settled ticks to a subscriber.
    Subscriber(LaneSender<T>, ShardRequest, LaneClient),
    /// Answers with the lanes of all producers and subscribers.
    Lanes(Reply<Vec<LaneUse>>),
    /// Takes no more ticks for these partitions. Once their replicas have confirmed everything,
    /// answers with those that took none since. If that takes over a second, thaws them instead.
    Freeze(Vec<PartitionId>, Reply<Vec<PartitionId>>),
    /// Takes ticks for these partitions again, if this shard still owns them.
    Thaw(Vec<PartitionId>),
    /// Answers whether all in-sync replicas of these partitions still accept this owner, after a
    /// round trip that begins now. No answer of a replica within a second counts as no.
    Confirm(Vec<PartitionId>, Reply<bool>),
    /// Answers with the ticks of these partitions, ready to be counted; `None` for a partition
    /// whose copy is incomplete or has deletions pending.
    Contents(Vec<ContentsOf>, Reply<Vec<Option<Uncounted>>>),
    /// Answers with the number of a producer's last tick in each partition that the shard owns.
    ProducerNumbers(ProducerId, Reply<Numbers>),
    /// Makes settled ticks of partitions readable. Answers with the partitions of which this shard
    /// has all these ticks, and their ends.
    RaiseWatermark(Vec<Watermark>, SyncSender<Vec<(PartitionId, u64)>>),
    /// Shows readers all ticks of partitions, for the snapshot of a stop. Follows [`Self::Drain`].
    Save(Save, SyncSender<Vec<Last>>),
    /// Limits how fast this shard sends copies that only balance the nodes: bytes per second, zero
    /// for no limit.
    Limit(u64),
    /// Lets the shard stop polling idle producer lanes until their producers signal.
    RestLanes,
    /// Wakes the resting (unpolled) lanes that their supervisors have ended, so that the shard
    /// closes them.
    RouseLanes,
    /// Refuses ticks from now on: the node is stopping.
    Drain,
    /// Begins a journal, which was switched on while the shard ran.
    Journal(Box<Recorder>),
    /// Answers once the shard has carried out the view with this index, with its deletions and
    /// fences, and has synced all its ticks, if the cluster keeps journals.
    Sync(u64, Reply<()>),
    /// Lets the shard fetch ticks from other nodes, and sets the size of its own pages.
    Errands(Errands, PageSize),
    /// Answers with what the page for another copy is made from.
    Draft(Fetch, Reply<Result<Draft, NoPage>>),
    /// Takes the answer of a member. A request that has failed counts as [`NoPage::Later`].
    Fetched(NodeId, Fetch, Result<Fetched, NoPage>),
    /// Only wakes the shard, so that it picks up the result of a finished errand.
    Wake,
    /// See [`Store::evict_beyond`](zepto_store::Store::evict_beyond).
    EvictBeyond(u64),
    /// Answers with [`Shard::unrepaired`].
    Unrepaired(Reply<Vec<(PartitionId, Bounds)>>),
    /// Goes on without the ticks of [unrepaired](Shard::unrepaired) holes. The control log has
    /// recorded their loss.
    Discard(Vec<(PartitionId, Bounds)>),
}

impl<T: Transport> ShardCommand<T> {
    /// The link of the lane that the command brings, if any.
    pub fn link(&mut self) -> Option<&mut dyn Link> {
        match self {
            Self::IngestLane(lane, ..) => Some(lane.link()),
            Self::ReceiveLane(lane, _) => Some(lane.link()),
            Self::SendLane(opened) => Some(opened.sender.link()),
            Self::Subscriber(lane, ..) => Some(lane.link()),
            _ => None,
        }
    }
}

/// How far the ticks of a partition are to become readable.
#[derive(Clone, Copy, Debug)]
pub struct Watermark {
    /// The partition.
    pub partition: PartitionId,
    /// The base epoch of the partition. In a copy with a different base epoch, the same sequences
    /// refer to different ticks.
    pub base_epoch: Epoch,
    /// The first sequence that may stay hidden; `None` for all ticks.
    pub end: Option<u64>,
}

/// What a node saves when it stops.
#[derive(Clone, Debug)]
pub struct Save {
    /// The partitions, and their base epochs.
    pub partitions: Vec<(PartitionId, Epoch)>,
    /// The feeds whose rows are counted.
    pub feeds: Vec<ProducerId>,
    /// Whether no other node stays. Then the shard takes no more ticks as a replica either, as when
    /// it saves a partition that it does not own.
    pub is_last: bool,
}

impl<T: Transport> Shard<T> {
    pub(super) fn execute(&mut self, command: ShardCommand<T>) {
        match command {
            // A lane beyond the limit is dropped, and its sender notices that the receiver is gone.
            ShardCommand::IngestLane(..) if self.ingest_lanes.count() >= LANES_PER_SHARD_MAX => {
                self.ledger.counters_mut().refused_lanes += 1;
            }
            ShardCommand::ReceiveLane(..) if self.receive_lanes.len() >= LANES_PER_SHARD_MAX => {
                self.ledger.counters_mut().refused_lanes += 1;
            }
            ShardCommand::IngestLane(receiver, terms, client) => {
                let number = self.next_number();
                self.ingest_lanes.awake.push(IngestLane::new(number, receiver, terms, client));
            }
            ShardCommand::ReceiveLane(receiver, ReceiveLaneTerms { node, incarnation }) => {
                let from = LaneOrigin { number: self.next_number(), node, incarnation };
                let mut lane = ReceiveLane::new(from, receiver);
                self.ledger.view().iter().for_each(|view| lane.install(view));
                self.receive_lanes.push(lane);
            }
            ShardCommand::SendLane(opened) => self.send_lanes.attach(opened, &self.ledger),
            ShardCommand::CloseLane(number) => self.send_lanes.close(number, &mut self.ledger),
            ShardCommand::Subscriber(_, terms, _)
                if self.subscribers.count() == SUBSCRIBERS_PER_SHARD_MAX
                    || !terms.is_valid(self.view.load().partitions()) =>
            {
                self.ledger.counters_mut().refused_lanes += 1;
            }
            ShardCommand::Subscriber(sender, terms, client) => {
                let lane = SubscriberLane::new(self.next_number(), sender, terms, client);
                self.subscribers.add(lane, self.view.load().partitions());
            }
            ShardCommand::Lanes(answer) => {
                let producers = self.ingest_lanes.all().map(IngestLane::usage);
                answer(producers.chain(self.subscribers.usage(&self.ledger)).collect());
            }
            ShardCommand::Freeze(partitions, answer) => {
                self.barriers.begin(Barrier::Freeze(partitions, answer), &mut self.ledger);
            }
            ShardCommand::Confirm(partitions, answer) => {
                self.barriers.begin(Barrier::Confirm(partitions, answer), &mut self.ledger);
            }
            ShardCommand::Contents(of, answer) => {
                answer(of.iter().map(|of| Uncounted::new(&self.ledger, of)).collect())
            }
            ShardCommand::ProducerNumbers(producer, answer) => {
                self.install();
                answer(self.ledger.numbers_of(producer));
            }
            ShardCommand::RaiseWatermark(watermarks, answer) => {
                // A snapshot must not have ticks that were deleted before its cut.
                if self.view.load().placement().deletions.last() > 0 {
                    self.install();
                }
                let raise = |Watermark { partition, base_epoch, end }| {
                    Some((partition, self.ledger.raise_checked(partition, base_epoch, end)?))
                };
                if answer.send(watermarks.into_iter().filter_map(raise).collect()).is_err() {
                    tracing::debug!("nobody waits for raised watermarks any more");
                }
            }
            ShardCommand::Save(Save { partitions, feeds, is_last }, answer) => {
                let is_copy = |(partition, _): &(PartitionId, Epoch)| !self.ledger.owns(*partition);
                self.is_saved = is_last || partitions.iter().any(is_copy);
                let view = self.ledger.view().cloned();
                let last = view.map(|view| {
                    stop::show_all(&mut self.ledger, &partitions, &feeds, view.placement())
                });
                if answer.send(last.unwrap_or_default()).is_err() {
                    tracing::debug!("nobody waits for saved partitions any more");
                }
            }
            ShardCommand::Limit(bytes_per_s) => self.send_lanes.pace.set(bytes_per_s),
            ShardCommand::RestLanes => self.ingest_lanes.may_rest = true,
            ShardCommand::RouseLanes => self.ingest_lanes.rouse_ended(),
            ShardCommand::Thaw(partitions) => self.ledger.thaw(&partitions),
            ShardCommand::Drain => self.ledger.drain(),
            ShardCommand::Journal(recorder) => self.ledger.begin_journal(*recorder),
            ShardCommand::Sync(index, answer) => self.syncs.ask(index, answer),
            ShardCommand::Errands(errands, size) => {
                self.fetcher.errands = Some(errands);
                self.fetcher.size = size;
            }
            ShardCommand::Draft(fetch, answer) => answer(self.draft(fetch)),
            ShardCommand::Fetched(node, fetch, answer) => {
                self.fetcher.take(Request { node, fetch }, answer, &mut self.ledger)
            }
            ShardCommand::Wake => {}
            ShardCommand::EvictBeyond(bytes) => self.ledger.evict_beyond(bytes),
            ShardCommand::Unrepaired(answer) => answer(self.unrepaired()),
            ShardCommand::Discard(holes) => self.discard(&holes),
        }
    }

    fn next_number(&mut self) -> u32 {
        self.lanes_seen += 1;
        self.lanes_seen
    }
}
