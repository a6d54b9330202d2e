//! Calls the oracles after every step and at the end.

use super::machine::{Machine, ShardHandle};
use super::oracle::conservation::Conservation;
use super::oracle::durability::partition_of;
use super::oracle::{
    Content, Failure, Oracle, Verdict, duplicates, fence, levels, order, retention, stored,
};
use super::watch::Seen;
use super::world::{Event, World};
use std::sync::Arc;
use zepto_cluster::view::{View, shard_of};
use zepto_core::slot::{Control, Expired, slot_of};
use zepto_core::{NodeId, PartitionId};
use zepto_shard::fetch::Fetched;
use zepto_store::Retention;

impl World {
    /// Passes to the oracles which slots the node has settled in its last step.
    pub(super) fn observe(&mut self, node: usize, index: usize) -> Verdict {
        let seen = self.watch.observe(&self.network);
        if seen.is_empty() {
            return Ok(());
        }
        let Some(process) = &self.machines[node].process else { return Ok(()) };
        let by = Arc::clone(self.log.view(process.shards[index].shard.view_index()));
        let now = self.now();
        for seen in seen {
            self.network.trace.note(|| format!("{now:>12} {}", seen.describe(self.plan.bits)));
            match seen {
                Seen::Settled { node, producer, memory_only, slot } => {
                    let partition = partition_of(&slot, self.plan.bits);
                    self.writer.settled(node, partition, by.placement())?;
                    self.conservation.settled(producer, slot[6]);
                    if self.plan.has_nights {
                        self.note_acknowledged(producer, slot[6], partition);
                    }
                    if self.plan.journals.is_some() {
                        self.note_level(producer, &slot, partition, by.index());
                    }
                    if !memory_only && !self.plan.has_journal_faults() {
                        self.durability.settled(&slot, partition, by.placement())?;
                    }
                }
                Seen::Replicated { node, incarnation, from, epoch, slot } => {
                    let partition = partition_of(&slot, self.plan.bits);
                    // With a journal, a replica acknowledges later, when it may have another view.
                    if self.plan.journals.is_none() {
                        fence::replicated(node, &slot, partition, epoch, by.placement())?;
                    }
                    self.durability.replicated(node, incarnation, &slot);
                    self.durability.replicated(from.0, from.1, &slot);
                }
                Seen::Backfilled { node, incarnation, from, slot } => {
                    self.durability.replicated(node, incarnation, &slot);
                    self.durability.replicated(from.0, from.1, &slot);
                }
                Seen::Control { node, control: Control::BeginFill { .. }, refused: false }
                    if core::mem::take(&mut self.sever_next_backfill) =>
                {
                    self.sever_backfill(node);
                }
                Seen::Control { node, control: Control::Expired { ticks, .. }, refused: false } => {
                    self.note_expired(node, ticks)
                }
                Seen::Refused { .. } | Seen::Control { .. } => {}
            }
        }
        Ok(())
    }

    fn note_expired(&mut self, node: NodeId, ticks: Expired) {
        let may_empty = self.plan.retention.bytes_max.is_some();
        let ids = retention::expired(ticks, &self.feeders[0].series, self.plan.bits, may_empty);
        let incarnation = self.machines[node.0 as usize - 1].incarnation;
        self.durability.expired(node, incarnation, &ids);
    }

    /// Tells the oracle of a page that a node has got from another one.
    pub(super) fn note_fetched(&mut self, node: usize, from: NodeId, fetched: &Fetched) {
        for Machine { id, incarnation, .. } in
            [node, from.0 as usize - 1].map(|it| &self.machines[it])
        {
            fetched
                .ticks
                .iter()
                .for_each(|tick| self.durability.replicated(*id, *incarnation, &slot_of(tick)));
        }
        for ticks in fetched.page.retained.iter().flat_map(|retained| &retained.expired) {
            self.note_expired(self.machines[node].id, *ticks);
        }
    }

    /// Tells the oracle what a shard has stored if it is about to learn of more copies.
    pub(super) fn note_copies(&mut self, node: usize, index: usize) {
        let Some(process) = &self.machines[node].process else { return };
        let shard = &process.shards[index].shard;
        let copies = self.log.view(shard.view_index()).placement().copies;
        if (1..self.machines[node].view.load().placement().copies).contains(&copies) {
            for partition in (0..1 << self.plan.bits).map(PartitionId) {
                self.durability.stored_under(copies, &stored(shard.store(), partition));
            }
        }
    }

    /// Checks a node after a new view: ticks that it assumes to be settled must be settled, in all
    /// partitions that it now owns.
    pub(super) fn check_promoted(&self, node: usize, index: usize, earlier: u64) -> Verdict {
        let Some(process) = &self.machines[node].process else { return Ok(()) };
        if self.plan.copies == 1 || self.plan.journals.is_some() {
            // No other node has a copy, or the ticks come from a journal and not through a lane.
            return Ok(());
        }
        let me = self.machines[node].id;
        let bits = self.plan.bits;
        let handle = &process.shards[index];
        let now = self.log.view(handle.shard.view_index());
        let owns = |view: &View, partition| {
            view.placement().assignment(partition).is_some_and(|a| a.owner() == Some(me))
        };
        let promoted = (0..1 << bits).map(PartitionId).filter(|partition| {
            owns(now, *partition) && !(earlier > 0 && owns(self.log.view(earlier), *partition))
        });
        for partition in promoted {
            let Some(unsettled) = handle.shard.unsettled(partition) else { continue };
            let Some(content) = Content::read(&handle.reader, partition, bits) else { continue };
            let settled = content.ticks.iter().filter(|tick| tick.sequence < unsettled);
            // The owner acknowledges ticks of memory-only producers before they are copied.
            let is_copied = |id: u64| !self.plan.producers[(id >> 32) as usize - 1].memory_only;
            let ids = settled.map(|tick| tick.user[0]).filter(|id| is_copied(*id));
            self.durability.assumed_settled(ids, partition, now.placement())?;
        }
        Ok(())
    }

    /// Checks all partitions of a node, as a reader sees them, for order and duplicates.
    pub(super) fn read(&mut self, node: usize) -> Verdict {
        if self.plan.has_nights {
            self.check_account()?
        } else {
            self.contents_of(node).iter().try_for_each(|one| self.check_partition(one))?
        }
        let pause = self.rng.within(2_000_000, 8_000_000) + self.lull();
        self.after(pause, Event::Read(node));
        Ok(())
    }

    pub(super) fn check_partition(&self, content: &Content) -> Verdict {
        if self.journals.levels.may_repeat(content.partition) {
            return Ok(());
        }
        duplicates::check(content)?;
        match self.has_retention() {
            _ if self.plan.has_journal_faults() => levels::check_order(content),
            true => retention::check(content, &self.feeders[0].series),
            false => order::check(content),
        }
    }

    pub(super) fn has_retention(&self) -> bool {
        self.plan.retention != Retention::default()
    }

    pub(super) fn contents_of(&self, node: usize) -> Vec<Content> {
        let Some(process) = &self.machines[node].process else { return Vec::new() };
        let partitions = (0..1 << self.plan.bits).map(PartitionId);
        let read = |partition| {
            let handle = &process.shards[usize::from(shard_of(partition, self.plan.shards))];
            Content::read(&handle.reader, partition, self.plan.bits)
        };
        partitions.filter_map(read).collect()
    }

    /// Fails with the state of everything that has not recovered.
    pub(super) fn unfinished(&self) -> Verdict {
        let mut stuck: Vec<String> = self
            .feeders
            .iter()
            .filter(|feeder| !feeder.is_done())
            .map(|f| {
                format!(
                    "producer {} has sent {} of {} ticks: {:?}",
                    f.number,
                    f.sent,
                    f.goal,
                    f.producer.account()
                )
            })
            .collect();
        stuck.extend(self.log.snapshots().running().map(|running| format!("{running:?}")));
        if !self.has_recovered() {
            stuck.push(format!("not recovered: {:?}", self.log.placement().assignments));
            let jobs = self.log.jobs();
            let open = jobs.open().map(|(_, one)| format!("{one:?}"));
            stuck.push(format!("open moves {:?}", open.collect::<Vec<_>>()));
            for machine in &self.machines {
                if let Some(process) = &machine.process {
                    let id = machine.id;
                    let controller = &process.controller;
                    stuck.push(format!("node {id}, {controller:?}"));
                    for ShardHandle { shard, requests, .. } in &process.shards {
                        let view = shard.view_index();
                        let state = shard.debug_state();
                        stuck.push(format!("its shard at {view}: {requests:?}, {state}"));
                    }
                }
            }
        }
        Err(Failure { oracle: Oracle::Liveness, message: stuck.join("; ") })
    }

    /// Checks the final contents with every oracle.
    pub(super) fn at_end(&self) -> Verdict {
        let mut contents = Vec::new();
        for (partition, assignment) in self.log.assignments() {
            let owner = assignment.owner().map_or(0, |owner| owner.0 as usize);
            let all = self.contents_of(owner - 1);
            let content = all.into_iter().find(|content| content.partition == partition);
            // A store without room for a partition does not open it, and refuses its ticks. If one
            // of them was acknowledged before, the check of durability fails below.
            if content.is_none() && self.has_small_stores() {
                continue;
            }
            let content = content.ok_or_else(|| Failure {
                oracle: Oracle::Durability,
                message: format!("owner {owner} has not opened partition {partition}"),
            })?;
            self.check_partition(&content)?;
            contents.push(content);
        }
        self.durability.at_end(&contents, self.lost_data || self.has_retention())?;
        if self.has_retention() {
            let may_empty = self.plan.retention.bytes_max.is_some();
            return retention::at_end(&contents, &self.feeders[0].series, may_empty);
        }
        self.check_snapshots()?;
        for feeder in self.feeders.iter().filter(|feeder| feeder.is_done()) {
            // A partition that outlives its owner's process reports no loss.
            let survives = self.plan.copies > 1 || self.plan.journals.is_some();
            let lost = self.lost_data || (feeder.plan.memory_only && survives);
            let excused = lost || self.has_small_stores();
            let account = feeder.producer.account();
            if feeder.plan.is_feed {
                Conservation::feed_at_end(feeder.number, feeder.sent, &contents)?;
            } else {
                self.conservation.at_end(feeder.number, &account, &contents, excused, lost)?;
            }
            let outcomes = feeder.accepted.iter().zip(1..);
            let outcomes = outcomes.map(|(id, ticket)| (*id, feeder.producer.outcome(ticket)));
            self.conservation.tickets(feeder.number, outcomes, &contents, lost)?;
        }
        Ok(())
    }
}
