//! Applies the planned faults, and ends them.

use super::fault::Fault;
use super::lanes::send;
use super::machine::Machine;
use super::transport::Party;
use super::world::World;
use zepto_cluster::topology::{Balancing, Command};
use zepto_core::NodeId;
use zepto_shard::ShardCommand;

/// Ticks that each producer sends after the faults.
const TICKS_AFTER: u64 = 24;

impl World {
    pub(super) fn is_blocked(&self, from: Party, to: Party) -> bool {
        let now = self.now();
        self.blocked.iter().any(|&(f, t, until)| (f, t) == (from, to) && until > now)
    }

    /// Applies a planned fault.
    pub(super) fn inject(&mut self, fault: Fault) {
        let now = self.now();
        match fault {
            Fault::PauseNode { node, for_ns } => {
                let machine = &mut self.machines[node as usize - 1];
                machine.paused_until = machine.paused_until.max(now + for_ns);
                machine.silent_since = machine.silent_since.or(Some(now));
            }
            Fault::PauseShard { node, shard, for_ns } => {
                let machine = &mut self.machines[node as usize - 1];
                let Some(process) = &mut machine.process else { return };
                let shard = usize::from(shard) % process.shards.len();
                process.shards[shard].paused = now..now.saturating_add(for_ns);
            }
            Fault::FullDisk { node, for_ns, has_log } => {
                self.fill_disk(node as usize - 1, for_ns, has_log);
            }
            Fault::Storm { node } => self.ask_everything(node as usize - 1),
            Fault::CrashNode { node, down_ns } => {
                self.crash(node as usize - 1, down_ns);
            }
            Fault::PauseProducer { producer, for_ns } => {
                self.feeders[producer].paused_until = now + for_ns;
            }
            Fault::Stall { from, to, for_ns } => self.network.stall(from, to, now + for_ns),
            Fault::Partition { from, to, for_ns } => {
                self.network.stall(from, to, now + for_ns);
                // Party 0 stands for the log: a node that is cut off receives none of its messages.
                self.blocked.push((0, to, now + for_ns));
            }
            Fault::Reconnect { producer } => self.reconnect(producer),
            Fault::TimeOut { node } => self.time_out(node as usize - 1),
            Fault::Pin { partition, node } => self.pin(partition, node),
            Fault::Weigh { node, weight } => {
                self.propose(Command::Weight { node: NodeId(node), weight });
            }
            Fault::Drain { node } => self.drain(node as usize - 1),
            Fault::CancelDrain { node } => {
                let incarnation = self.machines[node as usize - 1].incarnation;
                self.propose(Command::Stay { node: NodeId(node), incarnation });
            }
            Fault::Balance { balancing } => self.propose(Command::Balance { balancing }),
            Fault::Copies { is_more } => self.set_copies(is_more),
            Fault::Plan { to, is_group } => self.apply_plan(to, is_group),
            Fault::EndJob { undoes } => self.end_newest_job(undoes),
            Fault::Limit { bytes_per_s } => {
                self.propose(Command::LimitBalancing { bytes_per_s });
                for machine in self.machines.iter().filter(|machine| machine.process.is_some()) {
                    for shard in 0..self.plan.shards {
                        send(machine, shard, ShardCommand::Limit(bytes_per_s));
                    }
                }
            }
            Fault::Stop { node, down_ns } => self.stop(node as usize - 1, down_ns),
            Fault::Refeed { producer } => self.refeed(producer),
            Fault::Snapshot { within_ns } => drop(self.begin_snapshot(within_ns / 1_000_000)),
            Fault::CancelSnapshot => self.cancel_snapshot(),
            Fault::Intern => self.commit(&Command::Intern { names: vec!["A".into()] }),
            Fault::Journal(fault) => self.inject_into_journals(fault),
            Fault::Sever { .. } if self.rng.chance(500_000) => self.sever_next_backfill = true,
            Fault::Sever { node } => self.reconnect_replicas(node as usize - 1),
        }
    }

    /// An operator drains a node, unless too few nodes would be left for all copies.
    fn drain(&mut self, node: usize) {
        let incarnation = self.machines[node].incarnation;
        let node = self.machines[node].id;
        let members = &self.log.placement().members;
        let rest = members.iter().filter(|member| member.id != node && member.can_hold()).count();
        if rest >= self.plan.copies {
            self.propose(Command::Leave { node, incarnation });
            if self.log.placement().records_since().is_some() {
                // It is refused if it overtakes the first entry.
                self.propose(Command::KeepDrain { node, incarnation, lasts: true });
            }
        }
    }

    /// An operator changes the number of copies, which is never lower than at the start.
    fn set_copies(&mut self, is_more: bool) {
        let copies = self.plan.copies as u8 + u8::from(is_more);
        self.propose(Command::Copies { copies });
    }

    /// Ends all hangs of shards, except those of one node that others can replace.
    fn end_hangs(&mut self) {
        let now = self.now();
        let hangs = |machine: &Machine| {
            let process = machine.process.as_ref();
            process.is_some_and(|one| one.shards.iter().any(|shard| shard.paused.end == u64::MAX))
        };
        let mut all = 0..self.machines.len();
        let kept = all.find(|node| hangs(&self.machines[*node]) && self.may_lose(*node));
        let others = self.machines.iter_mut().enumerate().filter(|(node, _)| Some(*node) != kept);
        for process in others.filter_map(|(_, machine)| machine.process.as_mut()) {
            process
                .shards
                .iter_mut()
                .for_each(|shard| shard.paused.end = shard.paused.end.min(now));
        }
    }

    /// Ends the faults, and gives each producer a few more ticks to send.
    pub(super) fn heal(&mut self) {
        self.healed = true;
        if self.log.balancing() == Balancing::Paused {
            self.propose(Command::Balance { balancing: Balancing::Running });
        }
        if usize::from(self.log.placement().copies) > self.plan.copies {
            self.set_copies(false);
        }
        self.blocked.clear();
        self.network.heal();
        self.end_hangs();
        self.free_disks();
        self.heal_journals();
        // Pauses end without help, within a few milliseconds.
        for feeder in &mut self.feeders {
            feeder.idle = 0;
            feeder.goal = feeder.sent.max(feeder.rows.len() as u64) + TICKS_AFTER;
        }
    }
}
