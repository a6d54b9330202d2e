//! The failure detector, the operator, and the messages of the log. Decides which nodes are
//! declared dead or restarted, and when a new view reaches each node and producer.
//!
//! Paused and even healthy nodes may be declared dead. But with two or more copies, neither that
//! nor a crash may remove the last in-sync copy of a partition: no guarantee covers that.

use super::log::join;
use super::machine::Machine;
use super::transport::Party;
use super::world::{Event, World};
use std::sync::Arc;
use zepto_cluster::controllers::membership::{Effect, Inputs};
use zepto_cluster::detect::{Observed, Opinion};
use zepto_cluster::topology::{
    Applied, Assignment, AssignmentChange, ChangeKind, Command, Event as TopologyEvent, MemberState,
};
use zepto_cluster::view::shard_of;
use zepto_core::time::Nanos;
use zepto_core::{Incarnation, NodeId, PartitionId};

/// Time after the faults until all earlier messages have arrived.
const QUIET_NS: u64 = 50_000_000;

impl World {
    /// Sends a view. The message may be lost or duplicated; a later pull replaces a lost one.
    pub(super) fn send_view(&mut self, to: Party, index: u64) {
        if !self.healed && self.rng.chance(self.plan.loss_ppm) {
            return;
        }
        let delay = self.delay();
        self.after(delay, Event::View(to, index));
        if self.rng.chance(50_000) {
            let delay = self.delay();
            self.after(delay, Event::View(to, index));
        }
    }

    /// A view arrives. A paused receiver reads it some time after its pause.
    pub(super) fn deliver_view(&mut self, to: Party, index: u64) {
        let now = self.now();
        let paused_until = match self.feeder_of(to) {
            Some(feeder) => self.feeders[feeder].paused_until,
            None => self.machines[to as usize - 1].paused_until,
        };
        if paused_until > now {
            let delay = self.delay();
            return self.at(paused_until + delay, Event::View(to, index));
        }
        let feeder = self.feeder_of(to);
        let published = Arc::clone(match feeder {
            Some(feeder) => &self.feeders[feeder].view,
            None => &self.machines[to as usize - 1].view,
        });
        let is_new = published.load().index() < index && !self.is_blocked(0, to);
        if is_new && (feeder.is_some() || self.writes_log(to as usize - 1)) {
            published.store(Arc::clone(self.log.view(index)));
        }
    }

    /// Requests the newest view, again and again.
    pub(super) fn pull(&mut self, party: Party) {
        if !self.is_blocked(0, party) {
            self.send_view(party, self.log.index());
        }
        let pause = self.rng.within(self.plan.pull_ns / 2 + 1, self.plan.pull_ns * 2 + 2);
        let lull = self.lull();
        self.after(pause + lull, Event::Pull(party));
    }

    fn feeder_of(&self, party: Party) -> Option<usize> {
        party.checked_sub(100).map(|feeder| feeder as usize)
    }

    /// Declares silent members dead, and restarts nodes that have to start again.
    pub(super) fn operate(&mut self) {
        let now = self.now();
        for node in 0..self.machines.len() {
            let machine = &mut self.machines[node];
            machine.silent_since = if machine.sends_heartbeats(now) {
                None
            } else {
                machine.silent_since.or(Some(now))
            };
            let id = machine.id;
            let incarnation = machine.incarnation;
            // A node that finds itself DEAD in its view can only start again.
            let is_dead = machine.view.load().placement().member(id).is_some_and(|member| {
                member.state == MemberState::Dead && member.incarnation == incarnation
            });
            let runs = machine.process.is_some() && !machine.restarting;
            if is_dead && runs && self.may_lose(node) {
                self.machines[node].restarting = true;
                let delay = self.delay();
                self.after(delay, Event::Restart(node, incarnation));
            }
        }
        self.run_membership();
        self.run_planner();
        if !self.plan.has_nights {
            self.end_return();
        }
        self.propose_upgrade();
        if self.plan.has_snapshots {
            self.elect();
        }
        let pause = self.rng.within(300_000, 1_500_000);
        let lull = self.lull();
        self.after(pause + lull, Event::Operate);
    }

    /// Runs the membership controller, which activates members and declares them dead. The
    /// detector's opinions follow from the silence of nodes, and no witness contradicts them.
    fn run_membership(&mut self) {
        let now = self.now();
        let opinion = |machine: &Machine| {
            let since = machine.silent_since;
            let is_silent = since.is_some_and(|since| now - since >= self.plan.detect_ns);
            let is_starting = self.journals.is_starting(machine.id.0 as usize - 1);
            let is_timed_out = is_silent
                && !is_starting
                && (machine.process.is_none() || self.plan.times_out_paused);
            let opinion = if is_timed_out { Opinion::TimedOut } else { Opinion::Alive };
            let heard = machine.process.as_ref().map(|_| Nanos(now));
            (machine.id, Observed { incarnation: machine.incarnation, opinion, heard })
        };
        let opinions = self.machines.iter().map(opinion).collect();
        let me = NodeId(0);
        let placement = self.log.placement();
        let inputs = Inputs { me, placement, opinions: &opinions, leads: true };
        let proposal = |effect| match effect {
            Effect::Activate(node, incarnation) => Some(Command::Activate { node, incarnation }),
            Effect::Ask(node, incarnation, _) => inputs
                .is_over(node, incarnation)
                .then_some(Command::DeclareDead { node, incarnation }),
        };
        let proposals: Vec<Command> = inputs.again().into_iter().filter_map(proposal).collect();
        proposals.into_iter().for_each(|proposal| self.propose(proposal));
    }

    /// Whether a member takes part in the cluster and still has its memory.
    pub(super) fn is_healthy(&self, node: NodeId) -> bool {
        let member = self.log.placement().member(node);
        let machine = &self.machines[node.0 as usize - 1];
        member.is_some_and(|member| {
            member.takes_part() && machine.holds_memory_of(member.incarnation)
        })
    }

    /// Whether every partition has all its copies and an owner that knows its epoch, and no
    /// partition moves. Stores that are too small need only one copy.
    pub(super) fn has_recovered(&self) -> bool {
        let members = &self.log.placement().members;
        let active = members.iter().filter(|m| m.state == MemberState::Active && m.weight > 0);
        let declared = usize::from(self.log.placement().copies);
        let copies = if self.has_small_stores() { 1 } else { declared.min(active.count()) };
        self.log.assignments().all(|(partition, assignment)| {
            let Some(owner) = assignment.owner().filter(|owner| self.is_healthy(*owner)) else {
                return false;
            };
            let process = self.machines[owner.0 as usize - 1].process.as_ref();
            let known = process.map_or(0, |process| {
                process.shards[usize::from(shard_of(partition, self.plan.shards))]
                    .shard
                    .view_index()
            });
            let is_at_rest = assignment.filling().next().is_none()
                && assignment.target == NodeId(0)
                && assignment.in_sync().count() <= declared;
            self.log.view(known).epoch(partition) == assignment.epoch
                && assignment.in_sync().count() >= copies
                && !self.log.placement().is_repairing(partition)
                && assignment.in_sync().all(|node| self.is_healthy(node))
                && (is_at_rest || self.has_small_stores())
        })
    }

    /// Whether the stores may be too small for the ticks of the schedule.
    pub(super) fn has_small_stores(&self) -> bool {
        self.plan.store_bytes < 1 << 20
    }

    /// Whether the guarantees cover the end of a node's process now.
    pub(super) fn may_lose(&self, node: usize) -> bool {
        let loses_anyway = self.plan.copies == 1 && self.plan.journals.is_none();
        loses_anyway
            || self.plan.has_nights
            || self.journals.are_complete
            || self.has_other_copies(node)
    }

    /// Whether each partition of a node has another healthy in-sync copy.
    pub(super) fn has_other_copies(&self, node: usize) -> bool {
        let id = self.machines[node].id;
        let incarnation = self.machines[node].incarnation;
        // By then, all messages that a node sent before a crash have arrived.
        let quiet = self.now() > self.plan.heal_ns + QUIET_NS;
        let current = self.log.placement().member(id).is_some_and(|m| m.incarnation == incarnation);
        !current
            || self.log.assignments().all(|(_, assignment)| {
                let mut others = assignment.in_sync().filter(|other| *other != id);
                // A replica may be lost during its backfill and still be admitted: that is a second
                // loss.
                let filling = quiet || assignment.filling().all(|other| self.is_healthy(other));
                !assignment.holds(id) || (filling && others.any(|other| self.is_healthy(other)))
            })
    }

    pub(super) fn propose(&mut self, command: Command) {
        let admitted = |change: &AssignmentChange| match change.what {
            ChangeKind::Admit(copy) => Some(copy),
            _ => None,
        };
        if self.plan.breaks_admissions
            && !self.healed
            && let Command::Change { node, changes, .. } = &command
            && let Some(copy) = changes.iter().find_map(admitted)
        {
            self.break_admission(*node, copy);
        }
        let delay = self.delay();
        self.after(delay, Event::Commit(command));
    }

    /// Declares a node dead that may be healthy.
    pub(super) fn time_out(&mut self, node: usize) {
        let incarnation = self.machines[node].incarnation;
        let node = self.machines[node].id;
        if self.plan.copies > 1 {
            self.propose(Command::DeclareDead { node, incarnation });
        }
    }

    /// Commits an entry and sends the new view to all nodes and producers.
    pub(super) fn commit(&mut self, command: &Command) {
        if !self.is_harmless(command) {
            return self.send_decision(command, None);
        }
        self.check_readable(command);
        let applied = self.log.commit(command);
        self.check_plan(command, &applied);
        self.note_snapshot(command, &applied);
        let lost = |event: &TopologyEvent| matches!(event, TopologyEvent::DataLost { .. });
        if let Applied::Changed(events) = &applied {
            self.lost_data |= events.iter().any(lost);
        }
        // A blank cluster reports no loss, but feeds end when a partition begins again.
        let begins = |(_, one): (PartitionId, Assignment)| one.base_epoch.0 == self.log.index();
        self.lost_data |= self.log.placement().is_blank && self.log.assignments().any(begins);
        self.note_owners();
        self.send_decision(command, Some(&applied));
        let now = self.now();
        self.network.trace.note(|| format!("{now:>12} committed {command:?}: {applied:?}"));
        if self.plan.has_nights {
            self.note_entry(command, &applied);
        }
        if self.plan.journals.is_some() {
            self.follow_entry(command, &applied);
        }
        let index = self.log.index();
        for machine in 0..self.machines.len() {
            self.send_view(self.machines[machine].party(), index);
        }
        for feeder in 0..self.feeders.len() {
            self.send_view(self.feeders[feeder].party(), index);
        }
    }

    /// Whether an entry leaves a healthy copy of every partition. It may not if an owner replaces a
    /// copy and is lost before the entry is committed: two losses during one repair, which no
    /// guarantee covers. Such a proposal is dropped.
    fn is_harmless(&self, command: &Command) -> bool {
        match command {
            _ if self.plan.has_nights => self.has_quorum(),
            _ if self.journals.are_complete => true,
            Command::Change { node, changes, .. } if !self.is_healthy(*node) => {
                let after = self.log.placement_after(command);
                let touched = changes.iter().filter_map(|c| after.assignment(c.partition));
                let mut copies = touched.map(Assignment::in_sync);
                copies.all(|mut copies| copies.any(|copy| self.is_healthy(copy)))
            }
            Command::DeclareDead { node, incarnation } => {
                let member = self.log.placement().member(*node);
                let current = member.is_some_and(|member| member.incarnation == *incarnation);
                !current || self.may_lose(node.0 as usize - 1)
            }
            _ => true,
        }
    }

    /// Crashes a node, unless that would lose data. Returns whether the node crashed.
    pub(super) fn crash(&mut self, node: usize, down_ns: u64) -> bool {
        if self.machines[node].process.is_none() || !self.may_lose(node) {
            return false;
        }
        self.end(node, down_ns);
        true
    }

    /// Ends a node's process and schedules its restart.
    pub(super) fn end(&mut self, node: usize, down_ns: u64) {
        let now = self.now();
        let party = self.machines[node].party();
        self.machines[node].process = None;
        self.machines[node].silent_since = Some(now);
        // Writes that the node has already sent may still arrive.
        let last = now + self.rng.below(50_000);
        self.network.cut(party, last);
        self.break_lanes_of(node);
        let incarnation = self.machines[node].incarnation;
        self.machines[node].restarting = true;
        self.after(down_ns, Event::Restart(node, incarnation));
    }

    /// Starts the next incarnation of a node, without data.
    pub(super) fn restart(&mut self, node: usize, incarnation: Incarnation) {
        if self.machines[node].incarnation != incarnation {
            return;
        }
        if self.plan.has_nights && !self.may_start(node) {
            return;
        }
        // If all nodes had stopped at once, there is no data left to lose.
        let is_down = self.plan.journals.is_some() && self.machines[node].process.is_none();
        if !self.may_lose(node) && !self.lost_data && !is_down {
            self.machines[node].restarting = false;
            if self.machines[node].process.is_none() {
                self.after(1_000_000, Event::Restart(node, incarnation));
            }
            return;
        }
        let now = self.now();
        if self.machines[node].process.take().is_some() {
            self.network.cut(self.machines[node].party(), now);
            self.break_lanes_of(node);
        }
        if self.plan.journals.is_some() {
            return self.boot(node);
        }
        let plan = self.plan.clone();
        self.install(node);
        self.machines[node].start(&plan);
        self.started(node);
        let id = self.machines[node].id;
        let incarnation = self.machines[node].incarnation;
        self.propose(join(id.0, incarnation, self.plan.shards));
    }

    /// An operator pins a partition.
    pub(super) fn pin(&mut self, partition: u32, node: u32) {
        let partition = PartitionId(partition % (1 << self.plan.bits));
        self.propose(Command::Pin { partition, node: NodeId(node) });
    }
}
