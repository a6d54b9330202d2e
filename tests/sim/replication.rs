//! Runs the replication controller of each node. The simulator delays or loses its proposals and
//! their decisions.

use super::lanes::{reply, send};
use super::world::{Event, World};
use std::sync::mpsc::TryRecvError;
use zepto_cluster::balance::Guide;
use zepto_cluster::controllers::Decision;
use zepto_cluster::controllers::comparison::Outcome;
use zepto_cluster::controllers::replication::{Effect, Event as ControllerEvent, Look};
use zepto_cluster::topology::{Applied, Command};
use zepto_cluster::view::shard_of;
use zepto_core::Incarnation;
use zepto_shard::ShardCommand;

/// Decisions per million that do not reach the node.
const DECISIONS_LOST_PPM: u64 = 150_000;

impl World {
    /// Passes the requests of a node's shards to its controller.
    pub(super) fn replicate(&mut self, node: usize, incarnation: Incarnation) {
        let now = self.now();
        let machine = &mut self.machines[node];
        let paused_until = machine.paused_until;
        let Some(process) = machine.process.as_mut() else { return };
        if machine.incarnation != incarnation {
            return;
        }
        if paused_until > now {
            return self.at(paused_until, Event::Replicate(node, incarnation));
        }
        let mut changes = Vec::new();
        for handle in &mut process.shards {
            if let Some(requests) = handle.shard.requests() {
                handle.requests = requests;
            }
            changes.extend_from_slice(&handle.requests.changes);
        }
        self.compare(node);
        let jobs = self.log.jobs();
        let balancing = self.log.balancing();
        let Some(process) = &self.machines[node].process else { return };
        changes.extend(process.comparisons.changes());
        let compared = process.comparisons.equal().clone();
        let guide = Guide { balancing, jobs: &jobs, now_ms: now / 1_000_000 };
        let look = Look { found: &changes, guide, compared: &compared };
        self.step_controller(node, ControllerEvent::Look(&look));
        let pause = self.rng.within(200_000, 2_000_000);
        let lull = self.lull();
        self.after(pause + lull, Event::Replicate(node, incarnation));
    }

    /// Passes an event to the controller and starts the effect that it returns.
    fn step_controller(&mut self, node: usize, event: ControllerEvent<'_>) {
        let now = self.now();
        let machine = &mut self.machines[node];
        let id = machine.id;
        let incarnation = machine.incarnation;
        let Some(process) = &mut machine.process else { return };
        let clock = machine.clock.read(now);
        let view = machine.view.load_full();
        match process.controller.step(event, clock, view.placement()) {
            Some(Effect::Propose(changes)) => {
                self.propose(Command::Change { node: id, incarnation, changes });
            }
            Some(Effect::Freeze(partitions)) => {
                let outcome = |one: &_| process.comparisons.equal().get(one).map(|it| it.1);
                let with_ticks =
                    partitions.iter().filter(|one| outcome(one) != Some(Outcome::Empty));
                assert!(with_ticks.count() <= self.plan.switches_max, "frozen: {partitions:?}");
                let mut commands = Vec::new();
                let shards = self.plan.shards;
                for shard in 0..shards {
                    let (sender, answer) = reply();
                    process.freezing.push(answer);
                    let mine = partitions.iter().filter(|p| shard_of(**p, shards) == shard);
                    commands.push(ShardCommand::Freeze(mine.copied().collect(), sender));
                }
                for (shard, command) in (0..).zip(commands) {
                    send(&self.machines[node], shard, command);
                }
            }
            Some(Effect::Thaw(partitions)) => {
                for shard in 0..self.plan.shards {
                    let command = ShardCommand::Thaw(partitions.clone());
                    send(&self.machines[node], shard, command);
                }
            }
            None => {}
        }
    }

    /// Passes the frozen partitions to the controller once all shards have answered.
    pub(super) fn finish_freezing(&mut self, node: usize) {
        let Some(process) = &mut self.machines[node].process else { return };
        if process.freezing.is_empty() {
            return;
        }
        let frozen = &mut process.frozen;
        process.freezing.retain(|answer| match answer.try_recv() {
            Ok(some) => {
                frozen.extend(some);
                false
            }
            Err(why) => why == TryRecvError::Empty,
        });
        if process.freezing.is_empty() {
            let frozen = core::mem::take(&mut process.frozen);
            self.step_controller(node, ControllerEvent::Frozen(&frozen));
        }
    }

    /// Sends a node the decision about its proposal; `None` if the proposal was lost. The decision
    /// may get lost too.
    pub(super) fn send_decision(&mut self, command: &Command, applied: Option<&Applied>) {
        let Command::Change { node, incarnation, .. } = command else { return };
        let decision = match applied {
            None => Decision::Unknown,
            _ if self.rng.chance(DECISIONS_LOST_PPM) => Decision::Unknown,
            Some(Applied::Changed(_)) => Decision::Committed,
            Some(Applied::Refused(_)) => Decision::Refused,
        };
        let node = node.0 as usize - 1;
        let incarnation = *incarnation;
        let index = self.log.index();
        let delay = self.delay();
        self.after(delay, Event::Decided { node, incarnation, decision, index });
    }

    /// The decision arrives, or the node has waited for too long.
    pub(super) fn receive_decision(
        &mut self,
        node: usize,
        incarnation: Incarnation,
        decision: Decision,
        index: u64,
    ) {
        let now = self.now();
        let machine = &self.machines[node];
        let paused_until = machine.paused_until;
        if machine.incarnation != incarnation || machine.process.is_none() {
            return;
        }
        if paused_until > now {
            return self.at(paused_until, Event::Decided { node, incarnation, decision, index });
        }
        // A node that knows the decision has applied the entry.
        if decision != Decision::Unknown && machine.view.load().index() < index {
            machine.view.store(self.log.view(index).clone());
        }
        self.step_controller(node, ControllerEvent::Decided(decision));
    }
}
