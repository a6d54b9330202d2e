//! Opens and breaks lanes, with delays. In production, connectors and listeners do this.

use super::fault::Fault;
use super::machine::Machine;
use super::transport::{Party, SimTransport};
use super::watch::Role;
use super::world::{End, Event, OpenLane, World};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, TryRecvError, sync_channel};
use zepto_cluster::view::Destination;
use zepto_core::{Incarnation, NodeId};
use zepto_shard::{IngestLaneTerms, ReceiveLaneTerms, Reply, ShardCommand};
use zepto_transport::mailbox::{LaneReceiver, LaneSender, Opened, Silent};
use zepto_transport::{LaneSpec, Receiver, Sender};

/// Both ends of a new lane, and the links of its slots and its credit.
pub(super) struct NewLane {
    pub sender: Sender<SimTransport>,
    pub receiver: Receiver<SimTransport>,
    pub slots_link: u32,
    credit_link: u32,
}

impl World {
    pub(super) fn create_lane(&mut self, from: Party, to: Party, slots: u32) -> NewLane {
        let near = self.network.transport(from);
        let far = self.network.transport(to);
        let spec = LaneSpec { nonce: u128::from(self.rng.bits()), slots };
        let slots_link = self.network.links();
        let (offer, address) = Sender::offer(&near, spec).expect("a valid size");
        let credit_link = self.network.links();
        let (receiver, address) = Receiver::accept(&far, address, spec).expect("the same size");
        let sender = offer.complete(&near, address).expect("a valid address");
        self.network.link(credit_link).tap();
        NewLane { sender, receiver, slots_link, credit_link }
    }

    /// Opens the lane that a producer requested, or refuses it if the node is gone.
    pub(super) fn open(&mut self, producer: usize, to: Destination, incarnation: Incarnation) {
        let node = to.node.0 as usize - 1;
        let until = self.machines[node].paused_until;
        if until > self.now() && self.machines[node].process.is_some() {
            // The connection stays in the backlog until the process runs again.
            let delay = self.delay();
            return self.at(until + delay, Event::Open(producer, to, incarnation));
        }
        self.exchange.borrow_mut().pending.remove(&(producer, to));
        if !self.machines[node].holds_memory_of(incarnation) {
            return self.exchange.borrow_mut().answers[producer].push_back(Err(to));
        }
        let plan = self.feeders[producer].plan;
        let party = self.feeders[producer].party();
        let lane = self.create_lane(party, self.machines[node].party(), plan.lane_slots);
        let role = Role::Ingress { producer, node: to.node, memory_only: plan.memory_only };
        self.watch.add_lane(role, lane.slots_link, lane.credit_link, plan.lane_slots);
        let (sender_gone, receiver_gone) = <(Arc<AtomicBool>, Arc<AtomicBool>)>::default();
        let terms = IngestLaneTerms { memory_only: plan.memory_only, is_synced: plan.is_synced };
        let receiver = LaneReceiver::new(lane.receiver, Silent(Arc::clone(&sender_gone)));
        let command = ShardCommand::IngestLane(receiver, terms, Default::default());
        if !send(&self.machines[node], to.shard, command) {
            return self.exchange.borrow_mut().answers[producer].push_back(Err(to));
        }
        let sender = LaneSender::new(lane.sender, Silent(Arc::clone(&receiver_gone)));
        let opened = Opened { to, incarnation, sender };
        self.exchange.borrow_mut().answers[producer].push_back(Ok(opened));
        let slots_link = lane.slots_link;
        let from = None;
        let node = to.node;
        let lane = OpenLane { from, producer, node, slots_link, sender_gone, receiver_gone };
        self.lanes.push(lane);
    }

    /// Opens the lane that an owner requested, if both nodes still have their memory.
    pub(super) fn open_replica(&mut self, owner: usize, incarnation: Incarnation, to: Destination) {
        let now = self.now();
        let replica = to.node.0 as usize - 1;
        if !self.machines[owner].holds_memory_of(incarnation) {
            return;
        }
        let wanted = self.machines[owner].view.load();
        let wanted = wanted.placement().member(to.node).map(|member| member.incarnation);
        let there = wanted.is_some_and(|wanted| self.machines[replica].holds_memory_of(wanted));
        let paused_until =
            self.machines[replica].paused_until.max(self.machines[owner].paused_until);
        if there && paused_until > now {
            let delay = self.delay();
            return self.at(paused_until + delay, Event::OpenReplica(owner, incarnation, to));
        }
        if let Some(process) = &mut self.machines[owner].process {
            // If the replica is gone, the shard requests the lane again. Shards with the same
            // number have the same partitions on every node.
            process.shards[usize::from(to.shard)].opening.remove(&to);
        }
        if !there {
            return;
        }
        let near = self.machines[owner].party();
        let far = self.machines[replica].party();
        let slots = self.plan.replica_slots;
        let lane = self.create_lane(near, far, slots);
        let replica_incarnation = self.machines[replica].incarnation;
        let from = (self.machines[owner].id, incarnation);
        let role = Role::Replica { node: to.node, incarnation: replica_incarnation, from };
        self.watch.add_lane(role, lane.slots_link, lane.credit_link, slots);
        let (sender_gone, receiver_gone) = <(Arc<AtomicBool>, Arc<AtomicBool>)>::default();
        let node = self.machines[owner].id;
        let terms = ReceiveLaneTerms { node, incarnation };
        let receiver = LaneReceiver::new(lane.receiver, Silent(Arc::clone(&sender_gone)));
        if send(&self.machines[replica], to.shard, ShardCommand::ReceiveLane(receiver, terms)) {
            let sender = LaneSender::new(lane.sender, Silent(Arc::clone(&receiver_gone)));
            let opened = Opened { to, incarnation: replica_incarnation, sender };
            send(&self.machines[owner], to.shard, ShardCommand::SendLane(opened));
        }
        self.lanes.push(OpenLane {
            from: Some(node),
            producer: usize::MAX,
            node: to.node,
            slots_link: lane.slots_link,
            sender_gone,
            receiver_gone,
        });
    }

    /// Breaks the lanes from an owner to its replicas, like a connection reset.
    pub(super) fn reconnect_replicas(&mut self, owner: usize) {
        let owner = self.machines[owner].id;
        for lane in 0..self.lanes.len() {
            if self.lanes[lane].from == Some(owner) {
                let first = if self.rng.chance(500_000) { End::Sender } else { End::Receiver };
                self.sever(lane, first);
            }
        }
    }

    /// Breaks the lanes through which a replica is being backfilled. The owners' last writes are
    /// delayed, so that they arrive when the next backfill uses new lanes.
    pub(super) fn sever_backfill(&mut self, replica: NodeId) {
        for lane in 0..self.lanes.len() {
            let open = !is_set(&self.lanes[lane].receiver_gone);
            if open && self.lanes[lane].from.is_some() && self.lanes[lane].node == replica {
                let now = self.now();
                let broken = now + self.rng.below(16 * self.plan.step_ns);
                let arrives = broken + self.rng.log_within(1_000, 20_000_000);
                self.network.link(self.lanes[lane].slots_link).stall(arrives);
                self.at(broken, Event::HangUp(lane, End::Sender));
                self.at(arrives + (arrives - now), Event::HangUp(lane, End::Receiver));
            }
        }
    }

    /// Breaks the lanes from an owner to a complete copy, which loses all ticks in flight. Some
    /// time later, the owner crashes.
    pub(super) fn break_admission(&mut self, owner: NodeId, copy: NodeId) {
        for lane in 0..self.lanes.len() {
            let OpenLane { from, node, slots_link, .. } = self.lanes[lane];
            if from == Some(owner) && node == copy && !is_set(&self.lanes[lane].receiver_gone) {
                let broken = self.now() + self.rng.log_within(1_000, 2_000_000);
                self.network.link(slots_link).stall(broken + 1);
                self.at(broken, Event::HangUp(lane, End::Receiver));
                self.at(broken, Event::HangUp(lane, End::Sender));
            }
        }
        let gone = self.rng.log_within(500_000, 10_000_000);
        let down_ns = self.rng.log_within(1_000_000, 20_000_000);
        self.after(gone, Event::Fault(Fault::CrashNode { node: owner.0, down_ns }));
    }

    /// Breaks a lane. One end notices it at once, the other end later. Until then, ticks in flight
    /// may still arrive.
    pub(super) fn sever(&mut self, lane: usize, first: End) {
        if is_set(&self.lanes[lane].receiver_gone) {
            return;
        }
        let delay = self.rng.log_within(1_000, 20_000_000);
        let second = if first == End::Sender { End::Receiver } else { End::Sender };
        self.hang_up(lane, first);
        self.after(delay, Event::HangUp(lane, second));
    }

    /// Breaks the lanes of a producer, which notices it at once. The nodes notice it later. Until
    /// then, ticks in flight may still arrive.
    pub(super) fn reconnect(&mut self, producer: usize) {
        for lane in 0..self.lanes.len() {
            if self.lanes[lane].producer == producer && !is_set(&self.lanes[lane].receiver_gone) {
                self.hang_up(lane, End::Sender);
                let delay = self.rng.log_within(1_000, 20_000_000);
                self.after(delay, Event::HangUp(lane, End::Receiver));
            }
        }
    }

    /// One end of a lane notices that the other end is gone.
    pub(super) fn hang_up(&mut self, lane: usize, end: End) {
        let lane = &self.lanes[lane];
        match end {
            End::Sender => lane.receiver_gone.store(true, Ordering::Release),
            End::Receiver => {
                self.network.link(lane.slots_link).cut(self.network.now());
                lane.sender_gone.store(true, Ordering::Release);
            }
        }
    }

    /// Breaks the lanes of a lost node. Some senders notice it soon, others only by a new view.
    pub(super) fn break_lanes_of(&mut self, node: usize) {
        let id = self.machines[node].id;
        for lane in 0..self.lanes.len() {
            if self.lanes[lane].node == id && self.rng.chance(500_000) {
                let delay = self.delay();
                self.after(delay, Event::HangUp(lane, End::Sender));
            }
            if self.lanes[lane].from == Some(id) {
                let delay = self.delay();
                self.after(delay, Event::HangUp(lane, End::Receiver));
            }
        }
    }
}

/// Sends a command to a shard. False if its queue is full or the process has ended.
pub(super) fn send(machine: &Machine, shard: u16, command: ShardCommand<SimTransport>) -> bool {
    let handle = machine.process.as_ref().map(|process| &process.shards[usize::from(shard)]);
    handle.is_some_and(|handle| handle.commands.try_send(command).is_ok())
}

/// The reply for a command, and the channel that gets its answer.
pub(super) fn reply<A: Send + 'static>() -> (Reply<A>, mpsc::Receiver<A>) {
    let (sender, answer) = sync_channel(1);
    // The caller may have given up.
    (Box::new(move |value| drop(sender.try_send(value))), answer)
}

/// How far a question to shards is.
pub(super) enum Progress {
    Waits,
    Done,
    Failed,
}

/// Drops the answers that have come.
pub(super) fn collect<A>(
    answers: &mut Vec<mpsc::Receiver<A>>,
    is_good: impl Fn(A) -> bool,
) -> Progress {
    let mut has_failed = false;
    answers.retain(|answer| match answer.try_recv() {
        Err(TryRecvError::Empty) => true,
        told => {
            has_failed |= !told.is_ok_and(&is_good);
            false
        }
    });
    match answers.is_empty() {
        _ if has_failed => Progress::Failed,
        true => Progress::Done,
        false => Progress::Waits,
    }
}

fn is_set(flag: &AtomicBool) -> bool {
    flag.load(Ordering::Acquire)
}
