//! One schedule: nodes, producers and the log, run event by event in virtual time on one thread.
//! It has four phases:
//! 1. Faults happen as planned.
//! 2. The faults are over, and producers send a few more ticks. Within a bounded time, every tick
//!    must be settled and every partition must have all its copies.
//! 3. Nodes with journals all end, and must return with the same ticks.
//! 4. One more node is lost for good. The remaining copies must have every tick.
//!
//! Oracles check every step, and the stores after phases 2 to 4. Lanes over RPC are not
//! simulated: nodes and producers see the same mailbox either way.

use super::fault::Fault;
use super::feeder::{Exchange, Feeder};
use super::journals::{self, Journals};
use super::log::Log;
use super::machine::{Clock, Machine, ShardHandle};
use super::nights::{self, Nights};
use super::oracle::conservation::Conservation;
use super::oracle::durability::Durability;
use super::oracle::reading::Scanned;
use super::oracle::snapshots::Exactness;
use super::oracle::writer::OneWriter;
use super::oracle::{Failure, Oracle, Verdict, ensure};
use super::plan::{MS, Plan};
use super::readers::Questions;
use super::reading::Program;
use super::rng::Rng;
use super::snapshots::{Snapshots, Step};
use super::trace::Trace;
use super::transport::{Network, Party};
use super::watch::Watch;
use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use zepto_cluster::controllers::Decision;
use zepto_cluster::controllers::jobs::Planner;
use zepto_cluster::topology::Command;
use zepto_cluster::view::Destination;
use zepto_core::version::Version;
use zepto_core::{Incarnation, NodeId};

/// Virtual time after the faults within which the cluster must recover.
pub(super) const RECOVER_WITHIN_NS: u64 = 3_000_000_000;
/// Steps without progress after which a node or producer runs less often.
const IDLE_STEPS: u32 = 8;

/// Something that happens at a point in virtual time.
#[derive(Clone, Debug)]
pub(super) enum Event {
    /// The shards of a node run.
    Node(usize, Incarnation),
    /// A producer runs.
    Producer(usize),
    /// A program that reads runs.
    Program(usize),
    /// A view arrives at a node or producer.
    View(Party, u64),
    /// A node or producer requests the newest view.
    Pull(Party),
    /// A producer's request for a lane arrives at a node.
    Open(usize, Destination, Incarnation),
    /// An owner's request for a lane arrives at a replica.
    OpenReplica(usize, Incarnation, Destination),
    /// One end of a lane notices that the other end is gone.
    HangUp(usize, End),
    /// The operator checks all nodes.
    Operate,
    /// An entry reaches the log.
    Commit(Command),
    /// A node starts again.
    Restart(usize, Incarnation),
    /// The replication controller of a node runs.
    Replicate(usize, Incarnation),
    /// A node receives the decision about its proposal.
    Decided { node: usize, incarnation: Incarnation, decision: Decision, index: u64 },
    /// The leave controller of a stopping node runs.
    Leave(usize, Incarnation),
    /// Something happens to a snapshot.
    Snapshot(Step),
    /// Something happens in a schedule with nights.
    Night(nights::Step),
    /// Something happens in a schedule with journals.
    Journal(journals::Step),
    /// A planned fault happens.
    Fault(Fault),
    /// A reader checks the partitions of a node.
    Read(usize),
    /// The faults end.
    Heal,
}

/// An end of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Sender,
    Receiver,
}

/// A lane that was opened.
pub(super) struct OpenLane {
    /// The owner that sends to a replica or a subscriber; `None` for the lane of a producer.
    pub from: Option<NodeId>,
    pub producer: usize,
    /// The node that receives; 0 for a subscriber.
    pub node: NodeId,
    pub slots_link: u32,
    pub sender_gone: Arc<AtomicBool>,
    pub receiver_gone: Arc<AtomicBool>,
}

/// A running schedule.
pub struct World {
    pub(super) plan: Plan,
    pub(super) network: Rc<Network>,
    pub(super) rng: Rng,
    pub(super) log: Log,
    pub(super) machines: Vec<Machine>,
    pub(super) feeders: Vec<Feeder>,
    pub(super) exchange: Rc<RefCell<Exchange>>,
    pub(super) lanes: Vec<OpenLane>,
    pub(super) watch: Watch,
    /// The leader's controller of jobs.
    pub(super) planner: Planner,
    pub(super) snapshots: Snapshots,
    pub(super) nights: Nights,
    pub(super) journals: Journals,
    /// What readers have asked, and not all answered yet.
    pub(super) questions: Vec<Questions>,
    /// The programs that read; `None` while one takes its step.
    pub(super) programs: Vec<Option<Program>>,
    /// The scans that are complete.
    pub(super) scanned: Vec<Scanned>,
    /// (from, to, until): messages of the log do not get through.
    pub(super) blocked: Vec<(Party, Party, u64)>,
    pub(super) healed: bool,
    /// A partition has lost its only copy.
    pub(super) lost_data: bool,
    /// The lanes of the next backfill will break.
    pub(super) sever_next_backfill: bool,
    pub(super) durability: Durability,
    pub(super) writer: OneWriter,
    pub(super) conservation: Conservation,
    pub(super) exactness: Exactness,
    queue: BinaryHeap<Reverse<(u64, u64, EventBox)>>,
    scheduled: u64,
    next_fault: usize,
}

/// An event in the queue, ordered only by its time and number.
struct EventBox(Event);

impl PartialEq for EventBox {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
impl Eq for EventBox {}
impl PartialOrd for EventBox {
    fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for EventBox {
    fn cmp(&self, _: &Self) -> core::cmp::Ordering {
        core::cmp::Ordering::Equal
    }
}

impl World {
    /// A cluster at the start of its schedule.
    pub fn new(plan: Plan, rng: Rng, trace: Trace) -> Self {
        let mut rng = rng;
        let network = Network::new(rng.split(), plan.latency, trace);
        let log = Log::new(&plan, &mut rng);
        let exchange = Rc::new(RefCell::new(Exchange::default()));
        let machines = 1..=plan.nodes;
        let machines =
            machines.map(|id| Machine::new(id, Clock::draw(&mut rng), Version::NEWEST)).collect();
        let feeders = plan.producers.iter().zip(0..);
        let feeders = feeders
            .map(|(producer, n)| Feeder::new(n, *producer, plan.bits, &exchange, rng.split()))
            .collect();
        let mut world = Self {
            network,
            rng,
            log,
            machines,
            feeders,
            exchange,
            lanes: Vec::new(),
            watch: Watch::new(plan.bits),
            planner: Planner::default(),
            snapshots: Snapshots::default(),
            nights: Nights::default(),
            journals: Journals::default(),
            questions: Vec::new(),
            programs: Vec::new(),
            scanned: Vec::new(),
            blocked: Vec::new(),
            healed: false,
            lost_data: false,
            sever_next_backfill: false,
            durability: Durability::new(plan.journals.is_some()),
            writer: OneWriter::default(),
            conservation: Conservation::default(),
            exactness: Exactness::default(),
            queue: BinaryHeap::new(),
            scheduled: 0,
            next_fault: 0,
            plan,
        };
        world.begin();
        world.note_owners();
        world
    }

    /// Passes the owners of all partitions to the oracles.
    pub(super) fn note_owners(&mut self) {
        for (partition, assignment) in self.log.assignments() {
            let owner = assignment.owner().and_then(|owner| self.log.placement().member(owner));
            if let Some(owner) = owner {
                self.durability.owner(owner.id, owner.incarnation, partition);
            }
        }
    }

    fn begin(&mut self) {
        if self.plan.has_nights {
            self.begin_nights();
        }
        if self.plan.journals.is_some() {
            self.begin_journals();
        }
        for node in 0..self.machines.len() {
            if self.machines[node].process.is_none() {
                self.machines[node].start(&self.plan);
                self.started(node);
            }
            self.at(0, Event::Read(node));
        }
        for producer in 0..self.plan.producers.len() {
            let party = self.feeders[producer].party();
            self.at(0, Event::View(party, self.log.first));
            self.at(self.plan.pull_ns, Event::Pull(party));
            self.at(self.feeders[producer].plan.begin_ns, Event::Producer(producer));
        }
        for fault in 0..self.plan.faults.len() {
            let (at, fault) = self.plan.faults[fault];
            self.at(at, Event::Fault(fault));
        }
        if !self.plan.has_nights {
            self.at(self.plan.heal_ns, Event::Heal);
        }
        self.at(self.plan.detect_ns, Event::Operate);
        if self.plan.has_programs {
            self.begin_programs();
        }
    }

    /// Schedules the first events of a process that has just started.
    pub(super) fn started(&mut self, node: usize) {
        self.begin_errands(node);
        let party = self.machines[node].party();
        let incarnation = self.machines[node].incarnation;
        let now = self.now();
        let first = self.rng.below(self.plan.step_ns);
        self.at(now + first, Event::Node(node, incarnation));
        self.at(now + first, Event::Replicate(node, incarnation));
        self.send_view(party, self.log.index());
        self.at(now + self.plan.pull_ns, Event::Pull(party));
        if self.plan.has_snapshots {
            self.at(now + first, Event::Snapshot(Step::Follow(node, incarnation)));
        }
        if self.plan.has_nights {
            self.wake(node);
        }
    }

    /// Runs the schedule until it ends or an oracle fails.
    pub fn run(&mut self) -> Verdict {
        if self.plan.has_nights {
            return self.run_nights();
        }
        self.recover_from(self.plan.heal_ns)?;
        if self.plan.journals.is_some_and(|journals| journals.has_small_disks) {
            self.run_on_small_disks()?;
        }
        if self.plan.journals.is_some() {
            self.end_all()?;
            self.recover_from(self.now())?;
        }
        if self.plan.copies > 1 && !self.plan.has_journal_faults() && self.lose_node() {
            self.recover_from(self.now())?;
        }
        Ok(())
    }

    /// Lets the cluster come to rest after faults that end at this time, and checks it.
    pub(super) fn recover_from(&mut self, healed_ns: u64) -> Verdict {
        self.run_until_rest(healed_ns + RECOVER_WITHIN_NS)?;
        if self.plan.copies == 1 && self.log.placement().copies > 1 {
            // Ticks of the level `memory` must be there, but readers see them only once the new
            // replicas have answered.
            self.run_for(10 * MS)?;
            self.run_until_rest(self.now() + RECOVER_WITHIN_NS)?;
        }
        // Stores that are too small may never get all copies.
        if self.plan.journals.is_some() && !self.has_small_stores() {
            self.check_copies()?;
        }
        if !self.plan.has_journal_faults() {
            self.at_end()?;
        }
        self.check_memory()?;
        self.check_programs()
    }

    /// Handles the events of some time.
    pub(super) fn run_for(&mut self, ns: u64) -> Verdict {
        let until = self.now() + ns;
        while self.queue.peek().is_some_and(|Reverse((at, ..))| *at <= until)
            && let Some(Reverse((at, _, EventBox(event)))) = self.queue.pop()
        {
            self.network.advance_to(at);
            self.handle(event)?;
        }
        self.network.advance_to(until);
        Ok(())
    }

    pub(super) fn run_until_rest(&mut self, deadline: u64) -> Verdict {
        while let Some(Reverse((at, number, EventBox(event)))) = self.queue.pop() {
            self.network.advance_to(at);
            if at > deadline {
                // The event is still due if the schedule continues.
                self.queue.push(Reverse((at, number, EventBox(event))));
                // If the stores are too small for all copies, the cluster may never recover.
                return if self.has_small_stores() { Ok(()) } else { self.unfinished() };
            }
            self.handle(event)?;
            let is_done = self.healed && self.feeders.iter().all(Feeder::is_done);
            let is_done = is_done && self.have_journals_rested();
            let is_done = is_done && self.has_recovered() && !self.repair_feeds();
            if is_done && self.has_ended_snapshots() && self.has_answered() {
                break;
            }
        }
        Ok(())
    }

    /// Loses a node for good, unless that would lose data.
    fn lose_node(&mut self) -> bool {
        let node = self.rng.below(self.machines.len() as u64) as usize;
        let is_lost = self.has_other_copies(node) && self.crash(node, u64::MAX / 4);
        if is_lost {
            self.machines[node].is_lost = true;
            self.snapshots.lose(node);
        }
        is_lost
    }

    /// The trace so far.
    pub fn trace(&self) -> &Trace {
        &self.network.trace
    }

    pub(super) fn now(&self) -> u64 {
        self.network.now()
    }

    pub(super) fn at(&mut self, time: u64, event: Event) {
        self.scheduled += 1;
        self.queue.push(Reverse((time, self.scheduled, EventBox(event))));
    }

    pub(super) fn after(&mut self, ns: u64, event: Event) {
        self.at(self.now() + ns, event);
    }

    fn handle(&mut self, event: Event) -> Verdict {
        let now = self.now();
        let kind = match &event {
            Event::Node(node, _) => *node as u64,
            Event::Producer(producer) => 10 + *producer as u64,
            Event::Program(number) => 20 + *number as u64,
            Event::View(party, index) => u64::from(*party) << 32 | index,
            Event::Journal(journals::Step::Work(..) | journals::Step::Serve) => 1 << 59,
            other => {
                self.network.trace.note(|| format!("{now:>12} {other:?}"));
                1 << 60
            }
        };
        self.network.trace.mix(&[now, kind]);
        match event {
            Event::Node(node, incarnation) => return self.step_node(node, incarnation),
            Event::Producer(producer) if self.plan.has_nights => {
                return self.step_program(producer);
            }
            Event::Producer(producer) => return self.step_producer(producer),
            Event::Program(number) => return self.step_reader(number),
            Event::View(party, index) => self.deliver_view(party, index),
            Event::Pull(party) => self.pull(party),
            Event::Open(producer, to, incarnation) => self.open(producer, to, incarnation),
            Event::OpenReplica(node, incarnation, to) => self.open_replica(node, incarnation, to),
            Event::HangUp(lane, end) => self.hang_up(lane, end),
            Event::Operate => self.operate(),
            Event::Commit(command) => self.commit(&command),
            Event::Replicate(node, incarnation) => self.replicate(node, incarnation),
            Event::Decided { node, incarnation, decision, index } => {
                self.receive_decision(node, incarnation, decision, index);
            }
            Event::Restart(node, incarnation) => self.restart(node, incarnation),
            Event::Leave(node, incarnation) => self.leave(node, incarnation),
            Event::Snapshot(step) => self.step_snapshot(step),
            Event::Night(step) => return self.step_night(&step),
            Event::Journal(step) => self.step_journals(step),
            Event::Fault(fault) => self.inject(fault),
            Event::Read(node) => return self.read(node),
            Event::Heal => self.heal(),
        }
        Ok(())
    }

    fn step_node(&mut self, node: usize, incarnation: Incarnation) -> Verdict {
        let now = self.now();
        let machine = &mut self.machines[node];
        let until = machine.paused_until;
        let Some(process) = machine.process.as_mut() else { return Ok(()) };
        if machine.incarnation != incarnation {
            return Ok(());
        }
        if until > now {
            self.at(until, Event::Node(node, incarnation));
            return Ok(());
        }
        let shards = process.shards.len();
        let mut progressed = false;
        for index in 0..shards {
            progressed |= self.step_shard(node, index)?;
        }
        progressed |= self.run_errands(node);
        self.check_answers(node)?;
        let machine = &mut self.machines[node];
        machine.idle = if progressed { 0 } else { machine.idle + 1 };
        let idle = machine.idle;
        self.finish_freezing(node);
        let pause = self.pause_after(self.plan.step_ns, idle);
        self.after(pause, Event::Node(node, incarnation));
        Ok(())
    }

    /// Runs one step of a shard. Returns whether the shard made progress.
    fn step_shard(&mut self, node: usize, index: usize) -> Result<bool, Failure> {
        self.note_copies(node, index);
        let now = self.now();
        let machine = &mut self.machines[node];
        let incarnation = machine.incarnation;
        let Some(process) = machine.process.as_mut() else { return Ok(false) };
        let ShardHandle { shard, opening, requests, paused, .. } = &mut process.shards[index];
        if paused.contains(&now) {
            return Ok(false);
        }
        let before = shard.counters();
        let opened = self.journals.opened_files(node);
        shard.do_work(machine.clock.read(now), 1_700_000_000_000_000_000 + now);
        shard.check();
        assert_eq!(self.journals.opened_files(node), opened, "a shard waits for its disk");
        let counters = shard.counters();
        let progressed = counters.appended != before.appended
            || counters.replicated != before.replicated
            || counters.duplicates != before.duplicates
            || counters.rows_copied != before.rows_copied
            || counters.rows_filled != before.rows_filled;
        if let Some(new) = shard.requests() {
            *requests = new;
        }
        let wanted = requests.wanted.iter().map(|(to, _)| *to);
        let new = wanted.filter(|to| opening.insert(*to)).collect::<Vec<_>>();
        for to in new {
            let delay = self.delay();
            self.after(delay, Event::OpenReplica(node, incarnation, to));
        }
        let corrupt = counters.corrupt_lanes;
        ensure(Oracle::Assertion, corrupt == 0, || {
            format!("node {} closed a lane as corrupt", node + 1)
        })?;
        self.observe(node, index)?;
        // An owner that saves its ticks counts all of them as settled.
        if counters.view_index != before.view_index && !self.plan.has_nights {
            self.check_promoted(node, index, before.view_index)?;
        }
        Ok(progressed)
    }

    fn step_producer(&mut self, producer: usize) -> Verdict {
        let now = self.now();
        let feeder = &mut self.feeders[producer];
        if feeder.paused_until > now {
            let until = feeder.paused_until;
            self.at(until, Event::Producer(producer));
            return Ok(());
        }
        let before = feeder.progress();
        let stepped = feeder.step(now);
        stepped.map_err(|message| Failure { oracle: Oracle::Conservation, message })?;
        let account = feeder.producer.account();
        Conservation::at_step(producer, &account, feeder.accepted.len() as u64)?;
        if feeder.progress() != before {
            self.network.trace.note(|| format!("{now:>12} producer {producer}: {account:?}"));
        }
        feeder.idle = if feeder.progress() == before { feeder.idle + 1 } else { 0 };
        let idle = feeder.idle;
        let step_ns = feeder.plan.step_ns;
        if let Some(reason) = feeder.refused {
            ensure(Oracle::Conservation, self.lost_data || self.journals.may_refuse, || {
                format!("the feed of producer {producer} ended without a cause: {reason}")
            })?;
            self.refeed(producer);
        }
        self.request_lanes();
        let pause = self.pause_after(step_ns, idle);
        self.after(pause, Event::Producer(producer));
        Ok(())
    }

    /// Sends the new requests of producers for lanes.
    pub(super) fn request_lanes(&mut self) {
        let requests = core::mem::take(&mut self.exchange.borrow_mut().requests);
        for (producer, to, incarnation) in requests {
            let delay = self.delay();
            self.after(delay, Event::Open(producer, to, incarnation));
        }
    }

    /// Time until the next step. An idle node or producer waits for up to a part of the time until
    /// the next planned fault, so that long quiet times take few events.
    pub(super) fn pause_after(&mut self, step_ns: u64, idle: u32) -> u64 {
        let pause = self.rng.within(step_ns / 2 + 1, step_ns * 3 / 2 + 2);
        if idle < IDLE_STEPS {
            return pause;
        }
        let lull = self.lull();
        (pause << (idle - IDLE_STEPS).min(32)).min(lull.max(pause))
    }

    /// A part of the time until the next planned fault; zero after the faults.
    pub(super) fn lull(&mut self) -> u64 {
        if self.plan.has_nights {
            return nights::LULL_NS;
        }
        let now = self.now();
        let faults = &self.plan.faults;
        while faults.get(self.next_fault).is_some_and(|(at, _)| *at <= now) {
            self.next_fault += 1;
        }
        let next = faults.get(self.next_fault).map_or(self.plan.heal_ns, |(at, _)| *at);
        next.saturating_sub(now) / 24
    }

    /// A random delay for a message.
    pub(super) fn delay(&mut self) -> u64 {
        let max = self.plan.message_ns_max;
        self.rng.within(max / 50 + 1, max + 2)
    }
}
