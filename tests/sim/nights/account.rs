//! The oracles of nights. The cluster owes every acknowledged tick, once, until the log says that a
//! partition has not returned whole. It may say so only after a kill, damage or a cancel. No file
//! is deleted with a tick that no other one has.

use super::folders::File;
use crate::oracle::{Content, Oracle, Verdict, ensure, name};
use crate::world::World;
use std::collections::BTreeSet;
use std::sync::Arc;
use zepto_client::producer::Outcome;
use zepto_cluster::controllers::stop;
use zepto_cluster::topology::auto_restores::{AutoRestoreStep, Part, PartStage};
use zepto_cluster::topology::{Applied, Command};
use zepto_cluster::view::shard_of;
use zepto_core::{NodeId, PartitionId, Tick};

/// A tick in a file. The rest of it follows from its id.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub id: u64,
    pub symbol: u32,
}

impl Row {
    pub fn of(tick: &Tick) -> Self {
        Self { id: tick.user[0], symbol: tick.symbol }
    }
}

#[derive(Default)]
pub(super) struct Account {
    partitions: Vec<Debt>,
    /// Ticks that returned without their numbers, and that their producer may send again.
    may_double: BTreeSet<u64>,
    /// Nodes that have ended without saving, and are not active again.
    killed: BTreeSet<NodeId>,
}

/// What one partition owes.
#[derive(Clone, Default)]
struct Debt {
    ticks: BTreeSet<u64>,
    /// The index at which it was last given to a node without its ticks.
    emptied: u64,
    /// A node was killed with a copy, and the partition has not recovered since.
    is_harmed: bool,
    has_lost: bool,
}

impl Account {
    pub fn new(bits: u8) -> Self {
        Self { partitions: vec![Debt::default(); 1 << bits], ..Self::default() }
    }

    pub fn is_owed(&self, id: u64) -> bool {
        self.partitions.iter().any(|debt| debt.ticks.contains(&id))
    }
}

impl World {
    pub(crate) fn note_acknowledged(&mut self, producer: usize, id: u64, of: PartitionId) {
        if producer < self.plan.producers.len() {
            self.nights.account.partitions[of.0 as usize].ticks.insert(id);
        }
    }

    /// Notes that the ticks in the memory of a node are not saved.
    pub(super) fn note_killed(&mut self, node: usize) {
        self.note(|| format!("node {} saves nothing", node + 1));
        self.nights.account.killed.insert(self.machines[node].id);
        self.note_harm();
    }

    /// A kill does no harm to a partition while its ticks return.
    fn note_harm(&mut self) {
        let is_calm = self.nights.nodes.iter().all(|node| node.tasks.saving.is_none());
        let has_recovered = is_calm && self.has_recovered();
        let killed = self.nights.account.killed.clone();
        for (partition, assignment) in self.log.assignments() {
            if self.log.placement().auto_restores.awaits(partition).is_none() {
                let debt = &mut self.nights.account.partitions[partition.0 as usize];
                debt.is_harmed &= !has_recovered;
                debt.is_harmed |= assignment.in_sync().any(|node| killed.contains(&node));
            }
        }
    }

    /// Follows an entry that the log has just applied.
    pub(crate) fn note_entry(&mut self, command: &Command, applied: &Applied) {
        let before = Arc::clone(self.log.view(self.log.index() - 1));
        match (command, applied) {
            (_, Applied::Refused(_)) => return,
            (Command::Activate { node, .. }, _) => {
                if self.is_healthy(*node) {
                    self.nights.account.killed.remove(node);
                }
                for partition in before.placement().owned_by(*node) {
                    self.nights.account.partitions[partition.0 as usize].emptied = self.log.index();
                }
            }
            // A node that is paused for too long drops its copies before it can save them.
            (Command::DeclareDead { node, .. }, _) if self.is_surprised(node.0 as usize - 1) => {
                let partitions = stop::held(before.placement(), *node);
                for one in partitions
                    .iter()
                    .filter(|p| before.placement().auto_restores.awaits(*p).is_none())
                {
                    self.nights.account.partitions[one.0 as usize].is_harmed = true;
                }
            }
            (Command::AutoRestore(step), _) => {
                if let AutoRestoreStep::End { cancelled_by, .. } = &**step {
                    let auto_restores = &before.placement().auto_restores;
                    for (partition, _) in auto_restores.awaited() {
                        let parts: Vec<&Part> = auto_restores.parts_of(partition).collect();
                        self.note_returned(partition, &parts, !cancelled_by.is_empty());
                    }
                }
                if let AutoRestoreStep::Resume { partitions, .. } = &**step {
                    for partition in partitions.iter() {
                        self.nights.account.partitions[partition.0 as usize].emptied =
                            self.log.index();
                    }
                }
                self.tempt();
            }
            _ => {}
        }
        self.note_harm();
    }

    /// # Panics
    /// If the log reports a loss without a cause: the schedule has found a defect.
    fn note_returned(&mut self, partition: PartitionId, parts: &[&Part], is_cancelled: bool) {
        let sent = parts.iter().find(|part| matches!(part.stage, PartStage::Sent { .. }));
        let file = sent.and_then(|Part { source, .. }| {
            self.folder_of(source.node.0 as usize - 1).get(&source.snapshot)
        });
        let has_numbers = file.is_some_and(|file| file.saved.is_stop());
        let rows = file.into_iter().flat_map(|file| &file.rows[&partition]);
        let returned: BTreeSet<u64> = rows.map(|row| row.id).collect();
        let doubtful = returned.iter().filter(|id| self.may_be_sent_again(**id, has_numbers));
        let doubtful: Vec<u64> = doubtful.copied().collect();
        self.nights.account.may_double.extend(doubtful);
        let mut files = self.nights.folders.iter().flat_map(|folder| folder.values());
        let is_damaged = files.any(|file| file.damaged.contains(&partition));
        let debt = &mut self.nights.account.partitions[partition.0 as usize];
        if self.log.snapshots().restores.has_all(partition, debt.emptied) {
            let missing = debt.ticks.difference(&returned).next().map(|id| name(*id));
            assert!(missing.is_none(), "partition {partition} is whole without {missing:?}");
        } else {
            // After a loss, an older file may return instead of an empty one.
            let is_empty = debt.has_lost && debt.ticks.is_empty();
            let has_cause = debt.is_harmed || is_damaged || is_cancelled || is_empty;
            assert!(has_cause, "partition {partition} is not whole, without a cause");
            debt.has_lost = true;
        }
        (debt.ticks, debt.is_harmed) = (returned, false);
    }

    /// Only the files of stops have the numbers of rows, and only those of feeds.
    fn may_be_sent_again(&self, id: u64, has_numbers: bool) -> bool {
        let feeder = &self.feeders[(id >> 32) as usize - 1];
        if feeder.plan.is_feed {
            !has_numbers
        } else {
            feeder.producer.outcome(id & 0xFFFF_FFFF) == Outcome::Waiting
        }
    }

    /// What readers find in a partition, if its owner runs and knows that it is open.
    pub(super) fn at_owner(&self, partition: PartitionId) -> Option<Content> {
        let placement = self.log.placement();
        let assignment = placement.assignment(partition)?;
        let owner = assignment.owner().filter(|owner| self.is_healthy(*owner))?;
        let process = self.machines[owner.0 as usize - 1].process.as_ref()?;
        let handle = &process.shards[usize::from(shard_of(partition, self.plan.shards))];
        let known = self.log.view(handle.shard.view_index());
        let is_current = known.index() > 0 && known.epoch(partition) == assignment.epoch;
        let is_active = placement.member(owner).is_some_and(|member| member.is_active());
        let is_open =
            is_current && is_active && placement.auto_restores.awaits(partition).is_none();
        is_open.then(|| Content::read(&handle.reader, partition, self.plan.bits))?
    }

    /// Checks that open partitions have each tick that they owe, and none twice.
    pub(crate) fn check_account(&self) -> Verdict {
        let account = &self.nights.account;
        for (partition, debt) in (0..).map(PartitionId).zip(&account.partitions) {
            let Some(content) = self.at_owner(partition) else { continue };
            let mut stored = BTreeSet::new();
            for id in content.ticks.iter().map(|tick| tick.user[0]) {
                let is_once = stored.insert(id) || account.may_double.contains(&id);
                ensure(Oracle::Duplicates, is_once, || {
                    format!("{} is stored twice in partition {partition}", name(id))
                })?;
            }
            let missing = debt.ticks.difference(&stored).next();
            ensure(Oracle::Durability, missing.is_none(), || {
                format!("partition {partition} lacks {:?}", missing.map(|id| name(*id)))
            })?;
        }
        Ok(())
    }

    /// Checks a file that was just deleted. Nodes need not have published a snapshot yet.
    pub(super) fn check_deleted(&self, file: &File) -> Verdict {
        let files = self.nights.folders.iter().flat_map(|folder| folder.values());
        let rows = files.flat_map(|file| file.rows.values().flatten());
        let mut kept: BTreeSet<u64> = rows.map(|row| row.id).collect();
        let disks = self.snapshots.disks.values();
        let directories = disks.flat_map(|disk| disk.hidden.values().chain(disk.visible.values()));
        let sealed = directories.filter(|directory| directory.manifest.is_some());
        let ticks = sealed.flat_map(|directory| directory.files.values().flatten().flatten());
        kept.extend(ticks.map(|(_, tick)| tick.user[0]));
        let only = file.acknowledged.difference(&kept).next();
        ensure(Oracle::Snapshots, only.is_none(), || {
            let snapshot = &file.saved.offer.snapshot;
            let tick = only.map(|id| name(*id));
            format!("{snapshot} was deleted, and no other file has {tick:?}")
        })
    }
}
