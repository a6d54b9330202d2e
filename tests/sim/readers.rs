//! Readers ask a node many questions at once. A node answers as the owner only after all copies
//! have confirmed that it still is the owner. So an answer has every tick that was acknowledged
//! before its question.

use super::machine::Machine;
use super::oracle::{Content, Oracle, Verdict, ensure, name};
use super::world::World;
use crate::oracle::levels::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Receiver, TryRecvError};
use zepto_cluster::view::shard_of;
use zepto_core::limits::QUERIES_MAX;
use zepto_core::{Epoch, Incarnation, PartitionId};

/// Questions that reached a shard at the same time.
pub(super) struct Questions {
    node: usize,
    incarnation: Incarnation,
    /// The partitions, with the epochs that the node knew.
    about: Vec<(PartitionId, Epoch)>,
    /// Ticks that had been acknowledged by then.
    acknowledged: BTreeMap<u64, PartitionId>,
    /// With journals: the number of acknowledgements by then, and the index of the node's view.
    after: Moment,
    answers: Vec<Receiver<bool>>,
}

impl Questions {
    /// Whether the process that was asked still runs.
    fn is_open(&self, machines: &[Machine]) -> bool {
        machines[self.node].holds_memory_of(self.incarnation)
    }
}

impl World {
    /// As many readers as a node answers at the same time ask about all partitions that it owns.
    pub(super) fn ask_everything(&mut self, node: usize) {
        let machine = &self.machines[node];
        let view = machine.view.load_full();
        if view.placement().is_blank {
            // It asks the log first.
            return;
        }
        for shard in 0..self.plan.shards {
            let owned = view.placement().owned_by(machine.id);
            let mine = owned.filter(|partition| shard_of(*partition, self.plan.shards) == shard);
            let about: Vec<_> = mine.map(|partition| (partition, view.epoch(partition))).collect();
            if about.is_empty() {
                continue;
            }
            let partitions: Vec<_> = about.iter().map(|(partition, _)| *partition).collect();
            let ask = |_| self.ask_copies(node, &partitions);
            // A deletion succeeds only when all shards have carried it out.
            let own = machine.process.as_ref().map(|it| &it.shards[usize::from(shard)].shard);
            let last = view.placement().deletions.last();
            let deleted = if own.is_some_and(|it| it.has_deleted(last)) { view.index() } else { 0 };
            self.questions.push(Questions {
                node,
                incarnation: machine.incarnation,
                answers: (0..QUERIES_MAX).flat_map(ask).collect(),
                about,
                after: Moment { count: self.journals.levels.count(), index: deleted },
                acknowledged: self.durability.acknowledged().clone(),
            });
        }
    }

    /// Checks what a node has answered in its last step.
    pub(super) fn check_answers(&mut self, node: usize) -> Verdict {
        for mut asked in core::mem::take(&mut self.questions) {
            let mut is_confirmed = false;
            if asked.node == node {
                asked.answers.retain(|answer| {
                    let told = answer.try_recv();
                    is_confirmed |= told == Ok(true);
                    told == Err(TryRecvError::Empty)
                });
            }
            let is_checked = !self.lost_data || self.plan.journals.is_some();
            if is_confirmed && asked.is_open(&self.machines) && is_checked {
                self.check_content(&asked)?;
            }
            if !asked.answers.is_empty() {
                self.questions.push(asked);
            }
        }
        Ok(())
    }

    /// Checks that readers find every tick that was acknowledged before they asked. They notice
    /// when a partition has another epoch than the node knew.
    fn check_content(&self, asked: &Questions) -> Verdict {
        let Some(process) = &self.machines[asked.node].process else { return Ok(()) };
        for (partition, epoch) in &asked.about {
            let shard = shard_of(*partition, self.plan.shards);
            let reader = &process.shards[usize::from(shard)].reader;
            let content = Content::read(reader, *partition, self.plan.bits);
            let Some(content) = content.filter(|_| reader.epoch(*partition) == Some(*epoch)) else {
                continue;
            };
            self.journals.levels.check(&content, asked.after, self.has_retention())?;
            let found: BTreeSet<u64> = content.ticks.iter().map(|tick| tick.user[0]).collect();
            let all = asked.acknowledged.iter().filter(|(_, of)| *of == partition);
            let missing = all.map(|(id, _)| *id).find(|id| !found.contains(id));
            ensure(Oracle::Durability, missing.is_none(), || {
                let node = asked.node + 1;
                let tick = missing.map(name).unwrap_or_default();
                format!("node {node} answers about partition {partition} without {tick}")
            })?;
        }
        Ok(())
    }

    /// Whether each question has its answer, or has reached a process that has ended.
    pub(super) fn has_answered(&mut self) -> bool {
        let machines = &self.machines;
        self.questions.retain(|asked| asked.is_open(machines));
        self.questions.is_empty()
    }
}
