//! The shard: one thread that appends the ticks of some partitions.
//!
//! It takes ticks from producers, checks each (does this shard own the partition, is the tick new),
//! appends it, sends it to the replicas, and settles a batch once it is as safe as its producer
//! wants. No other thread writes to its partitions, so nothing here takes a lock.
//!
//! * [`ledger`]: what is stored, and what this shard is to each partition.
//! * [`ingest`]: takes ticks from producers. [`run`] reads slots ahead.
//! * [`replicate`]: sends ticks to replicas, and receives those of owners.
//! * [`subscribers`]: sends settled ticks to subscribers.
//! * [`fetch`]: gets ticks from other copies, as chunks.
//! * [`syncs`]: questions that are answered once the journal has synced everything.
//! * [`clients`]: who is at the other end of each lane.
//! * [`contents`]: count and checksum of a partition, to compare its copies.
//! * [`cut`]: what snapshots and scans read. [`stop`]: what a node saves when it stops.
//!
//! What happens when...
//! * *the view changes*: between two batches the shard compares the view with what it holds. It
//!   closes partitions that it lost, and refuses their unsettled ticks; it opens partitions that it
//!   got, or continues as the owner of a partition whose replica it was.
//! * *a peer breaks the protocol of a lane*: the lane is closed and counted; other lanes continue.
//! * *a replica's lane or the refusals of a lane are full*: the producer's lane waits, with its
//!   slot unconsumed. Nothing is lost, and no queue grows. Its stored ticks still become readable,
//!   and the lane ends if the producer has left.
//! * *the shard was paused*: it may append ticks under an old view. Replicas with a newer view
//!   refuse them, and the shard takes no more ticks for such a partition until it has that view.
#![forbid(unsafe_code)]

mod agent;
mod clients;
mod command;
mod contents;
pub mod cut;
pub mod fetch;
mod guard;
mod ingest;
mod ledger;
mod replicate;
mod run;
mod stop;
mod subscribers;
mod syncs;
mod terms;

pub use agent::{Agent, AgentCommand};
pub use clients::{ClientLabel, LaneClient, LaneUse, LaneWork};
pub use command::{Reply, Save, ShardCommand, Watermark};
pub use contents::Uncounted;
pub use guard::{Guard, Rights, Verdicts};
pub use terms::{IngestLaneTerms, ReceiveLaneTerms};

use arc_swap::{ArcSwap, Cache};
use core::time::Duration;
use fetch::Fetcher;
use ingest::IngestLanes;
use ingest::lane::{IngestLane, Progress};
use ledger::{Ledger, Retention};
use replicate::barriers::Barriers;
use replicate::receive::ReceiveLane;
use replicate::send::SendLanes;
use replicate::send::lane::SendLane;
use run::RunBuffer;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::Receiver as Commands;
use subscribers::Subscribers;
use subscribers::discards::Discards;
use syncs::Syncs;
use zepto_cluster::links::WaitingLanes;
use zepto_cluster::topology::AssignmentChange;
use zepto_cluster::view::{Destination, View};
use zepto_core::copying::CopyProgress;
use zepto_core::counters::ShardCounters;
use zepto_core::dedupe::Producers;
use zepto_core::limits::REMEMBERED_PRODUCERS_MAX;
use zepto_core::time::Nanos;
use zepto_core::{Incarnation, NodeId, PartitionId};
use zepto_journal::Recorder;
use zepto_store::Store;
use zepto_transport::Transport;

/// Time between two runs of retention. Each one visits only a few series, and a shard may have
/// millions.
const EXPIRE_EVERY: Duration = Duration::from_millis(10);
/// Time between two checks whether commit watermarks are still needed.
const WATERMARKS_EVERY: Duration = Duration::from_millis(10);
/// Time between two rounds in which replicas learn which producers have ended.
const RELEASE_EVERY: Duration = Duration::from_secs(1);
/// Time between two records of how far partitions are settled. A copy that returns gets the ticks
/// of about this time again.
const RECORD_SETTLED_EVERY: Duration = Duration::from_secs(1);
/// With history, a copy evicts only ticks that are recorded as settled. So that record is also
/// written after so many appended ticks.
const RECORD_SETTLED_TICKS: u64 = 1 << 17;
/// The settled sequences are also recorded once the store has grown by its capacity divided by this
/// number.
const RECORD_SETTLED_PART: u64 = 32;
/// Longest sleep while a lane may have work that nobody wakes the shard for.
const POLL_EVERY: Duration = Duration::from_millis(1);

/// Which shard of which node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The node.
    pub node: NodeId,
    /// The incarnation of the node. Under a view with a different incarnation, the shard owns
    /// nothing.
    pub incarnation: Incarnation,
    /// The number of the shard.
    pub shard: u16,
}

/// What a shard needs from the rest of the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardRequests {
    /// Replicas without a lane. The node opens the lanes and sends [`ShardCommand::SendLane`].
    pub wanted: Vec<(Destination, Incarnation)>,
    /// Changes for the control log: replicas that are complete, and replicas that differ from the
    /// owner. A shard with an old view names some too many; the log checks the epoch.
    pub changes: Vec<AssignmentChange>,
}

/// A shard, owned by one thread.
pub struct Shard<T: Transport> {
    identity: Identity,
    view: Cache<Arc<ArcSwap<View>>, Arc<View>>,
    run: Box<RunBuffer>,
    ledger: Ledger,
    ingest_lanes: IngestLanes<T>,
    send_lanes: SendLanes<T>,
    receive_lanes: Vec<ReceiveLane<T>>,
    /// Lanes to this shard so far. A lane keeps its number, so the numbers give their order.
    lanes_seen: u32,
    subscribers: Subscribers<T>,
    discards: Discards,
    retention: Retention,
    barriers: Barriers,
    syncs: Syncs,
    fetcher: Fetcher,
    commands: Commands<ShardCommand<T>>,
    /// When the work of [`EXPIRE_EVERY`] last ran.
    expired: Nanos,
    /// When replicas last learned which producers have ended.
    released: Nanos,
    watermarks_checked: Nanos,
    settled_recorded: SettledRecorded,
    /// Whether the node has saved its replicas for a stop. The shard then confirms no more ticks to
    /// owners, because the saved files would lack them.
    is_saved: bool,
    /// Counts the work that came from other threads or processes, as opposed to timers.
    handed_over: u64,
}

/// When the journal last recorded how far the owned partitions are settled.
#[derive(Clone, Copy, Default)]
struct SettledRecorded {
    at: Nanos,
    /// The ticks that the shard had appended by then.
    appended: u64,
    /// The bytes by which the store had grown by then.
    grown: u64,
}

impl<T: Transport> Shard<T> {
    /// A shard that owns nothing until it sees a view.
    pub fn new(
        identity: Identity,
        view: Arc<ArcSwap<View>>,
        store: Store,
        commands: Commands<ShardCommand<T>>,
    ) -> Self {
        Self {
            identity,
            view: Cache::new(view),
            ledger: Ledger::new(store),
            run: RunBuffer::new(),
            ingest_lanes: IngestLanes::new(),
            send_lanes: SendLanes::new(identity),
            receive_lanes: Vec::new(),
            lanes_seen: 0,
            subscribers: Subscribers::new(),
            discards: Discards::default(),
            retention: Retention::default(),
            barriers: Barriers::default(),
            syncs: Syncs::default(),
            fetcher: Fetcher::default(),
            commands,
            expired: Nanos(0),
            released: Nanos(0),
            watermarks_checked: Nanos(0),
            settled_recorded: SettledRecorded::default(),
            is_saved: false,
            handed_over: 0,
        }
    }

    /// Takes over the journal that has filled the store, before the first round.
    pub fn recover(&mut self, recorder: Recorder, producers: Producers) {
        self.ledger.recover(recorder, producers);
    }

    /// Does a bounded piece of work; returns how much. `now` is the monotonic clock of the process,
    /// `wall_ns` its wall clock, which only retention by age uses.
    pub fn do_work(&mut self, now: Nanos, wall_ns: u64) -> usize {
        let mut work = self.take_commands();
        work += self.install();
        work += usize::from(self.ledger.journal_mut().is_some_and(Recorder::poll));
        work += usize::from(self.ledger.evict(now));
        work += self.send_lanes.send_watermarks(&self.ledger);
        if self.is_saved {
            self.receive_lanes.iter_mut().for_each(ReceiveLane::ignore)
        } else {
            work += self.drain_receive_lanes(now);
        }
        work += self.ingest_lanes.drain(
            &mut self.run,
            &mut self.ledger,
            &mut self.send_lanes,
            &mut self.fetcher.errands,
            now,
        );
        self.ledger.hand_over();
        let filled = self.send_lanes.fill(
            &mut self.ledger,
            self.fetcher.size,
            self.fetcher.unchecked(),
            now,
        );
        work += usize::from(self.send_lanes.poll(&mut self.ledger, now));
        self.handed_over += work as u64;
        work += filled + self.settle(now);
        work += self.subscribers.deliver(
            &mut self.ledger,
            &self.send_lanes,
            &self.discards,
            &mut self.fetcher.errands,
            work > 0,
        );
        work += self.barriers.advance(&mut self.ledger, &mut self.send_lanes, now);
        work += self.fetcher.advance(&mut self.ledger, now);
        work += self.fetcher.tend_cold(&mut self.ledger, now);
        work += usize::from(self.ledger.delete_next());
        let lanes = &self.ingest_lanes.awake;
        work += self.syncs.advance(&mut self.ledger, || lanes.iter().any(IngestLane::hides_ticks));
        self.tend_journal(now);
        work += usize::from(self.retention.expire_surplus(&mut self.ledger, now));
        if now.since(self.expired) >= EXPIRE_EVERY {
            self.expired = now;
            if let Some(view) = self.ledger.view().cloned() {
                self.ledger.keep_senders(view.placement(), now);
            }
            self.release_producers(now);
            self.ingest_lanes.rest_quiet();
            self.retention.make_due(&mut self.ledger);
        }
        work += usize::from(self.retention.expire(&mut self.ledger, wall_ns));
        work
    }

    /// Lets replicas forget the producers that have no lane here.
    fn release_producers(&mut self, now: Nanos) {
        if now.since(self.released) >= RELEASE_EVERY {
            self.released = now;
            let mut active = [false; REMEMBERED_PRODUCERS_MAX];
            self.ingest_lanes
                .all()
                .flat_map(IngestLane::bound)
                .for_each(|at| active[at as usize] = true);
            for lane in &mut self.send_lanes.lanes {
                lane.keep_producers(&active, self.ledger.producers(), now);
            }
        }
    }

    /// Acknowledges to owners what the journal has written, records how far partitions are settled
    /// if that is due, and hands the records of this round to the writer.
    fn tend_journal(&mut self, now: Nanos) {
        if self.ledger.journal().is_none() {
            return;
        }
        for lane in &mut self.receive_lanes {
            lane.settle(&self.ledger);
        }
        let store = self.ledger.store();
        let appended = self.ledger.counters().appended;
        let last = self.settled_recorded;
        let is_needed = store.has_history()
            && (appended - last.appended >= RECORD_SETTLED_TICKS
                || store.is_tight() && now.since(last.at) >= WATERMARKS_EVERY
                || store.grown().abs_diff(last.grown) > store.hot_room() / RECORD_SETTLED_PART);
        if is_needed || now.since(last.at) >= RECORD_SETTLED_EVERY {
            self.settled_recorded = SettledRecorded { at: now, appended, grown: store.grown() };
            self.send_lanes.queue_watermarks(&self.ledger.record_all_settled());
            self.send_lanes.send_watermarks(&self.ledger);
        }
        self.ledger.hand_over();
    }

    /// Shows the other ends of all lanes whether the shard sleeps.
    pub fn set_parked(&mut self, parked: bool) {
        self.ingest_lanes.awake.iter_mut().for_each(|lane| lane.set_parked(parked));
        self.receive_lanes.iter_mut().for_each(|lane| lane.set_parked(parked));
        self.send_lanes.lanes.iter_mut().for_each(|lane| lane.set_parked(parked));
        self.subscribers.set_parked(parked);
    }

    /// The number of lanes to subscribers.
    pub fn subscribers(&self) -> usize {
        self.subscribers.count()
    }

    /// Whether work may arrive that nobody wakes the shard for, such as the next step of a fill.
    pub fn needs_polling(&self) -> bool {
        self.ingest_lanes.awake.iter().any(IngestLane::needs_polling)
            || self.receive_lanes.iter().any(ReceiveLane::needs_polling)
            || self.send_lanes.lanes.iter().any(SendLane::needs_polling)
    }

    /// The time until the next work that nobody wakes the shard for, after a round without work.
    pub fn sleep_max(&self) -> Duration {
        if self.needs_polling() {
            POLL_EVERY
        } else if self.ledger.store().has_retention()
            || self.ledger.store().is_tight()
            || !self.barriers.is_empty()
            || !self.fetcher.is_idle()
            || !self.fetcher.unchecked().is_empty()
            || self.subscribers.holds_ticks()
            || self.ingest_lanes.waiting_producers() > 0
        {
            EXPIRE_EVERY
        } else {
            Duration::MAX
        }
    }

    /// How much work other threads and processes have handed over so far.
    pub fn handed_over(&self) -> u64 {
        self.handed_over
    }

    /// What the shard needs, if that may have changed since the last call.
    pub fn requests(&mut self) -> Option<ShardRequests> {
        let has_demand = self.ledger.take_new_demand();
        (self.send_lanes.take_changed() || has_demand).then(|| ShardRequests {
            wanted: self.send_lanes.missing().collect(),
            changes: [self.ledger.releases(), self.send_lanes.changes(&self.ledger)].concat(),
        })
    }

    /// Checks the invariants of the ledger and of its journal. The simulator calls it after every
    /// round.
    ///
    /// # Panics
    /// If one is broken.
    pub fn check(&self) {
        self.ledger.check();
        if let Some(journal) = self.ledger.journal() {
            journal.check();
        }
    }

    /// The state in words, for the report of a failed simulation.
    pub fn debug_state(&self) -> String {
        let roles = self.ledger.debug_state();
        let barriers = self.barriers.debug_state();
        let owners: Vec<String> = self.receive_lanes.iter().map(ReceiveLane::debug_state).collect();
        let replicas = self.send_lanes.debug_state();
        format!("{roles}, {replicas}, {barriers}, lanes from owners {owners:?}")
    }

    /// The copies that the shard sends to other nodes.
    pub fn copies(&self) -> Vec<CopyProgress> {
        self.send_lanes.copies()
    }

    /// Replaces a list by the lanes between owners and replicas that have unsettled slots.
    pub fn list_waiting_lanes(&self, WaitingLanes { sent, received }: &mut WaitingLanes) {
        sent.clear();
        sent.extend(self.send_lanes.waiting());
        received.clear();
        received.extend(self.receive_lanes.iter().filter_map(|it| it.waiting(self.identity.shard)));
    }

    /// What the shard did so far.
    pub fn counters(&self) -> ShardCounters {
        let mut counters = ShardCounters {
            lanes: self.ingest_lanes.count() as u64,
            waiting_producers: self.ingest_lanes.waiting_producers() as u64,
            view_index: self.view_index(),
            ..*self.ledger.counters()
        };
        for Progress { published, taken, settled } in
            self.ingest_lanes.all().map(IngestLane::progress)
        {
            counters.slots_taken += taken;
            counters.slots_settled += settled;
            counters.slots_open += published - settled;
        }
        counters
    }

    /// The index of the view that the shard works by.
    pub fn view_index(&self) -> u64 {
        self.ledger.view().map_or(0, |view| view.index())
    }

    /// Whether the shard has carried out the deletions up to an index of the log.
    pub fn has_deleted(&self, index: u64) -> bool {
        self.view_index() >= index && self.ledger.has_deleted_all()
    }

    /// The store, with the ticks that readers do not see yet.
    pub fn store(&self) -> &Store {
        self.ledger.store()
    }

    /// The first sequence of a partition that may be unsettled, if this shard owns it.
    pub fn unsettled(&self, partition: PartitionId) -> Option<u64> {
        self.ledger.owns(partition).then(|| self.ledger.unsettled(partition))
    }

    fn take_commands(&mut self) -> usize {
        let mut work = 0;
        while let Ok(command) = self.commands.try_recv() {
            self.execute(command);
            work += 1;
        }
        work
    }

    /// Compares the published view with what the shard holds, and acts on the difference.
    fn install(&mut self) -> usize {
        let view = self.view.load();
        if self.ledger.view().is_some_and(|installed| installed.index() == view.index()) {
            return 0;
        }
        let view = Arc::clone(view);
        let changes = view.changes_since(self.ledger.view().map(Arc::as_ref));
        self.ledger.install(self.identity, &view, &changes);
        self.retention.install(view.placement(), &self.ledger);
        self.discards.install(view.placement(), &self.ledger);
        self.send_lanes.install(&view, changes, &self.ledger);
        self.recheck();
        self.receive_lanes.iter_mut().for_each(|lane| lane.install(&view));
        self.ingest_lanes.install(&view);
        self.subscribers.install(&mut self.ledger);
        self.fetcher.install(self.identity, view.placement(), &self.ledger);
        self.ledger.finish_install(view);
        1
    }

    /// Settles what the replicas have confirmed, after refusing what may be lost.
    fn settle(&mut self, now: Nanos) -> usize {
        let mut work = 0;
        if !self.send_lanes.uncommitted.is_empty() {
            self.recheck();
            work += 1;
        }
        if now.since(self.watermarks_checked) >= WATERMARKS_EVERY {
            self.watermarks_checked = now;
            // Replicas that know a commit watermark learn that everything is settled.
            let lanes = &self.send_lanes;
            let dropped = self
                .ledger
                .drop_commit_watermarks(|partition| lanes.is_fully_replicated(partition));
            self.ledger.release_empty_series(|partition| lanes.is_confirmed(partition));
            self.send_lanes.queue_watermarks(&dropped);
            self.subscribers.recheck(&mut self.ledger);
            work += dropped.len();
        }
        let ledger = &mut self.ledger;
        let send_lanes = &self.send_lanes;
        let settled =
            self.ingest_lanes.awake.iter_mut().map(|lane| lane.settle(ledger, send_lanes));
        work + settled.sum::<usize>()
    }

    /// Checks every unsettled tick again: does this shard still own it, and which replicas have it?
    fn recheck(&mut self) {
        let uncommitted: BTreeSet<PartitionId> = self.send_lanes.take_uncommitted();
        uncommitted.iter().for_each(|partition| self.ledger.note_uncommitted(*partition));
        self.send_lanes.queue_watermarks(&uncommitted);
        self.send_lanes.send_watermarks(&self.ledger);
        let ledger = &self.ledger;
        self.ingest_lanes.awake.iter_mut().for_each(|lane| lane.recheck(ledger, &uncommitted));
    }

    /// Takes ticks from the owners whose replica this shard is; drops lanes that ended.
    fn drain_receive_lanes(&mut self, now: Nanos) -> usize {
        let ledger = &mut self.ledger;
        let mut work = 0;
        self.receive_lanes.retain_mut(|lane| match lane.drain(&mut self.run, ledger, now) {
            Ok(done) => {
                work += done;
                true
            }
            Err(end) => {
                ledger.close_lane(&end, lane.bound(), now);
                ledger.forget_receive_lane(lane.number());
                work += 1;
                false
            }
        });
        work
    }
}
