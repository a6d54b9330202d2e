//! Orderly stops: a node hands over its partitions, ends, and is started again. It must not lose
//! any tick that another member could take over.

use super::lanes::send;
use super::world::{Event, World};
use zepto_cluster::controllers::leave::{Effect, Inputs, Leave};
use zepto_cluster::topology::Command;
use zepto_cluster::topology::history::HistoryStep;
use zepto_core::{Incarnation, NodeId};
use zepto_shard::ShardCommand;

/// Longest time between two steps of the controller.
const STEP_NS_MAX: u64 = 3_000_000;

/// A stop in progress.
pub struct Stopping {
    controller: Leave,
    /// How long the node stays down afterwards.
    down_ns: u64,
}

impl World {
    /// An operator stops a node.
    pub(super) fn stop(&mut self, node: usize, down_ns: u64) {
        let machine = &mut self.machines[node];
        let id = machine.id;
        let incarnation = machine.incarnation;
        let Some(process) = &mut machine.process else { return };
        let awaits_journals = self.plan.journals.is_some() && !self.journals.are_complete;
        if process.stopping.is_none() && !awaits_journals {
            let controller = Leave::new(id, incarnation);
            process.stopping = Some(Stopping { controller, down_ns });
            if self.log.placement().journals.has_history && self.rng.chance(700_000) {
                self.propose(HistoryStep::Restart(id, incarnation).into());
            }
            self.after(1, Event::Leave(node, incarnation));
        }
    }

    /// Runs the leave controller of a stopping node.
    pub(super) fn leave(&mut self, node: usize, incarnation: Incarnation) {
        let now = self.now();
        if self.machines[node].incarnation != incarnation {
            return;
        }
        if self.machines[node].paused_until > now {
            let until = self.machines[node].paused_until;
            return self.at(until, Event::Leave(node, incarnation));
        }
        // A real node can be stopped only after it has joined.
        let view = self.machines[node].view.load_full();
        let member = view.placement().member(self.machines[node].id);
        if member.is_none_or(|member| member.incarnation < incarnation) {
            return self.after(STEP_NS_MAX, Event::Leave(node, incarnation));
        }
        let silent: Vec<bool> = self.machines.iter().map(|m| m.silent_since.is_some()).collect();
        let is_silent = |node: NodeId| silent[node.0 as usize - 1];
        let machine = &mut self.machines[node];
        let clock = machine.clock.read(now);
        let id = machine.id;
        let process = &mut machine.process;
        let Some(process) = process else { return };
        let Some(Stopping { controller, down_ns }) = &mut process.stopping else { return };
        let down_ns = *down_ns;
        let placement = view.placement();
        let is_silent = &is_silent;
        let inputs = Inputs { placement, has_leader: true, is_silent, copies: &[] };
        match controller.step(clock, &inputs) {
            Effect::Leave => self.propose(Command::Leave { node: id, incarnation }),
            Effect::Wait(_) => {}
            Effect::Leaderless => unreachable!("the simulator's log always has a leader"),
            Effect::NoRoom => unreachable!("nodes that stop have room for all ticks"),
            Effect::End => return self.finish_stop(node, down_ns),
            // The last node takes its ticks with it. Only a journal covers this case.
            Effect::Alone => {
                self.lost_data |= !self.journals.are_complete;
                return self.finish_stop(node, down_ns);
            }
        }
        let pause = self.rng.within(STEP_NS_MAX / 10, STEP_NS_MAX);
        self.after(pause, Event::Leave(node, incarnation));
    }

    /// Drains the shards of a node, declares the node dead, and ends its process.
    fn finish_stop(&mut self, node: usize, down_ns: u64) {
        if self.plan.has_nights {
            return self.end_hand_over(node);
        }
        let id = self.machines[node].id;
        let incarnation = self.machines[node].incarnation;
        for shard in 0..self.plan.shards {
            send(&self.machines[node], shard, ShardCommand::Drain);
        }
        self.propose(Command::DeclareDead { node: id, incarnation });
        self.close_journal(node);
        self.end(node, down_ns);
    }
}
