//! The operator of a schedule with nights, and its bad luck. Each schedule has only some kinds of
//! faults, so that many have none that excuses a loss.

use super::{MS, Step};
use crate::fault::Fault;
use crate::focus::Focus;
use crate::rng::Rng;
use crate::world::{Event, World};
use zepto_cluster::topology::Command;
use zepto_cluster::topology::auto_restores::AutoRestoreStep;
use zepto_cluster::topology::snapshots::SnapshotStep;

/// Bytes of a store that has room for all ticks.
const ENOUGH_BYTES: u64 = 64 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    StopAll,
    StopInTurn,
    StopOne,
    /// A node is stopped while no entries of the log reach it.
    StopBehind,
    KillOne,
    KillAll,
    PauseAll,
    /// A fault that other schedules have, too.
    Disturb,
    /// Nodes that start from now on have too little memory, or enough again.
    ChangeMemory,
    Unmount,
    FailFiles,
    Damage,
    Cancel,
    KillFeed,
}

const ACTS: &[Act] = &[
    Act::StopInTurn,
    Act::StopOne,
    Act::StopBehind,
    Act::KillOne,
    Act::KillAll,
    Act::PauseAll,
    Act::Disturb,
    Act::ChangeMemory,
    Act::Unmount,
    Act::FailFiles,
    Act::Damage,
    Act::Damage,
    Act::Cancel,
    Act::KillFeed,
];

#[derive(Default)]
pub(super) struct Operator {
    acts: Vec<Act>,
    done: u32,
    planned: u32,
    /// No node starts until all have stopped.
    pub is_evening: bool,
}

impl Operator {
    pub fn draw(rng: &mut Rng) -> Self {
        let mut acts = vec![Act::StopAll; 2];
        acts.extend(ACTS.iter().filter(|_| rng.chance(350_000)));
        Self { acts, planned: rng.within(4, 16) as u32, ..Self::default() }
    }
}

impl World {
    pub(super) fn act_at_random(&mut self, number: u32) {
        let operator = &mut self.nights.operator;
        if number != operator.done {
            return;
        }
        operator.done += 1;
        if number == operator.planned {
            return self.end_faults();
        }
        let act = *self.rng.pick(&operator.acts);
        self.carry_out(act);
        self.give_more_ticks();
        let pause = self.rng.within(MS, 50 * MS);
        self.after(pause, Event::Night(Step::Act(number + 1)));
    }

    /// Now and then the next fault comes at once, in the middle of a save or an automatic restore.
    pub(super) fn tempt(&mut self) {
        if !self.healed && self.rng.chance(100_000) {
            let soon = self.rng.log_within(10_000, 2 * MS);
            self.after(soon, Event::Night(Step::Act(self.nights.operator.done)));
        }
    }

    /// The folder of a node that starts may not be there yet.
    pub(super) fn mount_late(&mut self, node: usize) {
        let may = !self.healed && self.nights.operator.acts.contains(&Act::Unmount);
        if may && self.rng.chance(300_000) {
            self.nights.nodes[node].mount.away_until = self.now() + self.rng.below(30 * MS);
        }
    }

    fn carry_out(&mut self, act: Act) {
        let now = self.now();
        let nodes = self.machines.len();
        let node = self.rng.below(nodes as u64) as usize;
        let id = self.machines[node].id;
        let incarnation = self.machines[node].incarnation;
        let for_ns = self.rng.log_within(2 * MS, 100 * MS);
        self.note(|| format!("{act:?}: node {id}, {for_ns} ns"));
        match act {
            Act::StopAll => self.stop_all(for_ns / 50),
            Act::StopInTurn => self.stop_all(for_ns),
            Act::StopOne => self.tell_to_stop(node, incarnation),
            Act::StopBehind => {
                self.blocked.push((0, id.0, now + for_ns));
                let later = self.rng.below(for_ns / 4);
                self.after(later, Event::Night(Step::Stop(node, incarnation)));
            }
            Act::KillOne => self.kill(node),
            Act::KillAll => (0..nodes).for_each(|node| self.kill(node)),
            Act::PauseAll => (1..=nodes as u32)
                .for_each(|node| self.inject(Fault::PauseNode { node, for_ns: for_ns / 4 })),
            Act::Disturb => {
                let producers = self.feeders.len();
                let rng = &mut self.rng;
                let fault = Fault::draw(Focus::Nights, nodes as u32, producers, rng);
                self.after(0, Event::Fault(fault));
            }
            Act::ChangeMemory => {
                let little = self.rng.log_within(10_000, 40_000);
                self.plan.store_bytes = if self.has_small_stores() { ENOUGH_BYTES } else { little };
                self.stop_all(0);
            }
            Act::Unmount => self.nights.nodes[node].mount.away_until = now + for_ns,
            Act::FailFiles => self.nights.nodes[node].mount.fails_until = now + for_ns,
            Act::Damage => self.damage(node),
            Act::Cancel => {
                let seen = self.log.placement().auto_restores.changed;
                let at_ms = self.wall_ms();
                let end = AutoRestoreStep::End { seen, at_ms, cancelled_by: "operator".into() };
                self.propose(Command::AutoRestore(Box::new(end)));
            }
            Act::KillFeed => self.kill_feed(node % self.plan.producers.len()),
        }
    }

    /// The cluster begins a snapshot by itself.
    pub(super) fn schedule_snapshot(&mut self) {
        let name = format!("scheduled{}", self.now());
        let at_ms = self.wall_ms();
        let directory = String::new();
        let asked_by = String::new();
        let deadline_ms = at_ms + 50;
        let begin = SnapshotStep::Begin { name, directory, asked_by, at_ms, deadline_ms };
        self.propose(Command::Snapshot(Box::new(begin)));
    }

    /// Tells all nodes within some time to stop.
    pub(super) fn stop_all(&mut self, within_ns: u64) {
        self.nights.operator.is_evening = true;
        for node in 0..self.machines.len() {
            let stop = Step::Stop(node, self.machines[node].incarnation);
            let later = self.rng.below(within_ns + 1);
            self.after(later, Event::Night(stop));
        }
    }

    fn kill(&mut self, node: usize) {
        if self.machines[node].process.is_some() {
            self.note_killed(node);
            self.switch_off(node);
        }
    }

    /// Ends the process of a node.
    pub(super) fn switch_off(&mut self, node: usize) {
        self.end_attempt(node);
        let down_ns = self.rng.log_within(MS, 30 * MS);
        self.end(node, down_ns);
    }

    /// Whether a node starts now. If not, it does later.
    pub(crate) fn may_start(&mut self, node: usize) -> bool {
        let incarnation = self.machines[node].incarnation;
        if self.machines[node].process.is_some() {
            // It has found itself dead in the log, which a node that stops expects.
            if self.nights.nodes[node].tasks.saving.is_none() {
                self.kill(node);
            }
            return false;
        }
        let is_evening = self.nights.operator.is_evening;
        if is_evening {
            let is_any_on = self.machines.iter().any(|machine| machine.process.is_some());
            self.nights.operator.is_evening = is_any_on;
            let later = self.rng.log_within(MS, 20 * MS);
            self.after(later, Event::Restart(node, incarnation));
        }
        !is_evening
    }

    fn end_faults(&mut self) {
        self.plan.store_bytes = ENOUGH_BYTES;
        self.nights.nodes.iter_mut().for_each(|node| node.mount = Default::default());
        self.heal();
    }
}
