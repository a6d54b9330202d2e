//! A node stops, and saves the ticks that no other node has taken over. It may be killed between
//! any two stages.

use super::MS;
use super::account::Row;
use super::folders::File;
use crate::lanes::send;
use crate::world::World;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use zepto_cluster::controllers::stop::{self, Last};
use zepto_cluster::departure::{Departure, departure};
use zepto_cluster::recovery::files::{Offer, Saved};
use zepto_cluster::topology::{Command, MemberState};
use zepto_cluster::view::{View, shard_of};
use zepto_core::partitions::Partitions;
use zepto_core::{Incarnation, NodeId};
use zepto_shard::{Save, ShardCommand};

/// A stop in progress.
pub(super) struct Saving {
    stage: Stage,
    /// When the stage begins; for the hand-over, when it is given up.
    due: u64,
}

enum Stage {
    HandOver,
    Drain(Departure),
    Ask(Departure),
    Collect(Arc<View>, Vec<Receiver<Vec<Last>>>, Vec<Last>),
    Seal(Box<File>),
    Note(Box<Saved>),
    Publish(String),
    Leave,
    Exit,
}

impl World {
    pub(super) fn tell_to_stop(&mut self, node: usize, incarnation: Incarnation) {
        let machine = &self.machines[node];
        if !machine.holds_memory_of(incarnation) || self.nights.nodes[node].tasks.saving.is_some() {
            return;
        }
        let view = machine.view.load_full();
        let member = view.placement().member(machine.id);
        if member
            .is_none_or(|one| one.incarnation < incarnation || one.state == MemberState::Joining)
        {
            self.drain_shards(node);
            return self.go_to(node, Stage::Leave, MS);
        }
        self.stop(node, 0);
        let due = self.now() + self.rng.log_within(5 * MS, 40 * MS);
        self.nights.nodes[node].tasks.saving = Some(Saving { stage: Stage::HandOver, due });
    }

    /// A node waits no longer for others to take its partitions.
    pub(crate) fn end_hand_over(&mut self, node: usize) {
        self.machines[node].process.iter_mut().for_each(|process| process.stopping = None);
        let id = self.machines[node].id;
        let view = self.machines[node].view.load_full();
        let is_silent = |other: NodeId| self.machines[other.0 as usize - 1].silent_since.is_some();
        let mut left = departure(view.placement(), id, is_silent);
        if view.placement().member(id).is_some_and(|member| member.state == MemberState::Dead) {
            self.note_killed(node);
            left = Departure::Free;
        }
        // A node that is cut off from the log cannot tell that it has saved all ticks.
        let is_behind = view.placement().member(id).is_some_and(|member| member.is_active());
        let is_unknown = |one| view.placement().owned_by(id).all(|known| known != one);
        if is_behind && self.log.placement().owned_by(id).any(is_unknown) {
            self.note_killed(node);
        }
        self.note(|| format!("node {id} leaves at {}: {left:?}", view.index()));
        self.go_to(node, Stage::Drain(left), MS);
        self.tempt();
    }

    /// Whether a node runs, and has not asked to be declared dead.
    pub(super) fn is_surprised(&self, node: usize) -> bool {
        let saving = self.nights.nodes[node].tasks.saving.as_ref();
        self.machines[node].process.is_some()
            && !saving.is_some_and(|saving| matches!(saving.stage, Stage::Exit))
    }

    /// Whether a node is about to save, or has saved. It takes no ticks any more.
    pub(super) fn has_handed_over(&self, node: usize) -> bool {
        let saving = self.nights.nodes[node].tasks.saving.as_ref();
        saving.is_some_and(|saving| !matches!(saving.stage, Stage::HandOver))
    }

    fn go_to(&mut self, node: usize, stage: Stage, within_ns: u64) {
        let due = self.now() + self.rng.below(within_ns + 1);
        self.nights.nodes[node].tasks.saving = Some(Saving { stage, due });
    }

    fn drain_shards(&self, node: usize) {
        for shard in 0..self.plan.shards {
            send(&self.machines[node], shard, ShardCommand::Drain);
        }
    }

    /// Takes the next stage of a stop, if it is due.
    pub(super) fn save(&mut self, node: usize) {
        let now = self.now();
        let saving = self.nights.nodes[node].tasks.saving.take_if(|saving| saving.due <= now);
        let Some(Saving { stage, .. }) = saving else { return };
        let (next, within_ns) = match stage {
            Stage::HandOver => return self.end_hand_over(node),
            Stage::Drain(left) => {
                self.drain_shards(node);
                (Stage::Ask(left), MS)
            }
            Stage::Ask(left) => (self.ask_shards(node, left), 0),
            Stage::Collect(view, mut answers, mut all) => {
                answers.retain(|answer| {
                    answer.try_recv().map(|some| all.extend(some)) == Err(TryRecvError::Empty)
                });
                if answers.is_empty() {
                    (self.plan_file(node, &view, all), 4 * MS)
                } else {
                    (Stage::Collect(view, answers, all), 0)
                }
            }
            Stage::Seal(file) => (self.seal(node, *file), 0),
            Stage::Note(saved) => {
                let name = saved.offer.snapshot.clone();
                self.nights.nodes[node].receipts.add(*saved);
                (Stage::Publish(name), 0)
            }
            Stage::Publish(name) => {
                let file = self.reach(node).and_then(|folder| folder.get_mut(&name));
                file.into_iter().for_each(|file| file.is_hidden = false);
                (Stage::Leave, 0)
            }
            Stage::Leave => {
                let id = self.machines[node].id;
                let incarnation = self.machines[node].incarnation;
                self.propose(Command::DeclareDead { node: id, incarnation });
                (Stage::Exit, MS)
            }
            Stage::Exit => return self.switch_off(node),
        };
        self.go_to(node, next, within_ns);
    }

    fn ask_shards(&mut self, node: usize, left: Departure) -> Stage {
        let machine = &self.machines[node];
        let shards = self.plan.shards;
        let view = machine.view.load_full();
        let (wanted, is_last): (Partitions, bool) = match left {
            Departure::Free | Departure::Holds(_)
                if stop::is_unannounced(view.placement(), machine.id) =>
            {
                (stop::held(view.placement(), machine.id), false)
            }
            Departure::Free => return Stage::Leave,
            Departure::Holds(partitions) => (partitions.into_iter().collect(), false),
            Departure::Last(_) => (stop::held(view.placement(), machine.id), true),
        };
        let ask = |shard| {
            let own = wanted.iter().filter(|partition| shard_of(*partition, shards) == shard);
            let base_epoch = |one| Some((one, view.placement().assignment(one)?.base_epoch));
            let feeds = stop::counted(self.log.feeds_at(view.index()));
            let save = Save { partitions: own.filter_map(base_epoch).collect(), feeds, is_last };
            let (sender, answer) = sync_channel(1);
            send(machine, shard, ShardCommand::Save(save, sender));
            answer
        };
        let answers = (0..shards).map(ask).collect();
        Stage::Collect(view, answers, Vec::new())
    }

    fn plan_file(&mut self, node: usize, view: &View, all: Vec<Last>) -> Stage {
        let id = self.machines[node].id;
        let incarnation = self.machines[node].incarnation;
        let mut plan =
            stop::plan(view.placement(), self.log.feeds_at(view.index()), id, incarnation, all);
        self.note(|| format!("at {}: {plan:?}", view.index()));
        if let Some(unsaved) = plan.unsaved {
            self.nights.nodes[node].receipts.add_unsaved(unsaved);
        }
        let mut rows: BTreeMap<_, Vec<Row>> = BTreeMap::new();
        for content in self.contents_of(node) {
            if let Some((_, end)) = plan.ends.iter().find(|(one, _)| *one == content.partition) {
                let ticks = content.ticks.iter().filter(|tick| tick.sequence < *end);
                rows.insert(content.partition, ticks.map(Row::of).collect());
            }
        }
        plan.ends.retain(|(partition, _)| rows.contains_key(partition));
        if rows.is_empty() {
            return Stage::Leave;
        }
        let offer = Offer {
            node: id,
            snapshot: format!("stop{id}-{incarnation}"),
            cluster: view.placement().cluster,
            index: view.index(),
            cut_ms: self.wall_ms(),
            stop: Some(plan.ends),
            partitions: rows.keys().copied().collect(),
            of: view.partitions() as u32,
        };
        let ticks = rows.values().map(|rows| rows.len() as u64).sum();
        let writer = Some(plan.writer);
        let saved = Saved { offer, ticks, is_scheduled: false, writer, absence: None };
        let file = self.new_file(saved, rows, plan.feeds);
        Stage::Seal(Box::new(File { numbers: plan.numbers, is_hidden: true, ..file }))
    }

    fn seal(&mut self, node: usize, file: File) -> Stage {
        let saved = Box::new(file.saved.clone());
        let Some(folder) = self.reach(node) else {
            self.note_killed(node);
            return Stage::Leave;
        };
        folder.insert(saved.offer.snapshot.clone(), file);
        Stage::Note(saved)
    }
}
