//! Passes acknowledgements, losses and the contents of stores to the oracles.

use crate::lanes::send;
use crate::oracle::levels::{Cause, Level, Moment, agree};
use crate::oracle::{Content, Failure, Oracle, Verdict, ensure};
use crate::parts::reader_of;
use crate::plan::MS;
use crate::world::World;
use std::collections::BTreeSet;
use std::sync::mpsc::sync_channel;
use zepto_cluster::topology::{Applied, Command, Event};
use zepto_cluster::view::shard_of;
use zepto_core::slot::{self, Slot};
use zepto_core::{NodeId, PartitionId};
use zepto_journal::AsideFile;
use zepto_shard::{ShardCommand, cut};

/// Milliseconds within which the replicas of a cluster at rest have all ticks.
const AGREE_WITHIN_MS: u32 = 200;

impl World {
    /// An owner has acknowledged a tick under the view with this index.
    pub(crate) fn note_level(
        &mut self,
        producer: usize,
        slot: &Slot,
        partition: PartitionId,
        index: u64,
    ) {
        let plan = self.plan.producers[producer];
        if !plan.memory_only {
            let level = if plan.is_synced { Level::Synced } else { Level::Replicated };
            self.journals.levels.acknowledged(&slot::tick_of(slot), partition, level, index);
        }
    }

    /// Notes the partitions of which the last entry reports that they may lack ticks.
    ///
    /// # Panics
    /// If nothing has happened that could cost ticks: the schedule has found a defect.
    pub(super) fn note_losses(&mut self, command: &Command, applied: &Applied) {
        let Applied::Changed(events) = applied else { return };
        self.note_switches(command);
        let levels = &mut self.journals.levels;
        let index = self.log.index();
        self.log.assignments().for_each(|(id, assignment)| levels.placed(id, &assignment, index));
        let reports = |event: &Event| {
            matches!(
                event,
                Event::DataLost { .. } | Event::Shortened { .. } | Event::Overtaken { .. }
            )
        };
        if !events.iter().any(reports) {
            return;
        }
        if matches!(command, Command::Recover { .. }) || !self.journals.are_complete {
            levels.allow(Cause::Damage);
        }
        self.lost_data = true;
        self.journals.is_overtaken |= events.iter().any(|it| matches!(it, Event::Overtaken { .. }));
        for (partition, _) in self.log.assignments().filter(|(_, it)| it.base_epoch.0 == index) {
            let is_empty = self.log.placement().began(partition).0 == index;
            let cause = if is_empty { Cause::Damage } else { Cause::PowerCut };
            assert!(
                levels.reported(partition, index, cause),
                "{command:?} loses ticks: {events:?}"
            );
        }
    }

    fn content_at(&self, node: NodeId, partition: PartitionId) -> Option<Content> {
        let process = self.machines[node.0 as usize - 1].process.as_ref()?;
        // A promoted copy shows its last ticks only once it has the view.
        let reader = reader_of(process)(partition);
        let epoch = self.log.placement().assignment(partition)?.epoch;
        Content::read(reader, partition, self.plan.bits)
            .filter(|_| reader.epoch(partition) == Some(epoch))
    }

    /// Checks all copies of a cluster that is at rest.
    pub(crate) fn check_copies(&mut self) -> Verdict {
        let mut contents = self.agreed_contents();
        for _ in 0..AGREE_WITHIN_MS {
            if contents.is_ok() {
                break;
            }
            self.run_for(MS)?;
            contents = self.agreed_contents();
        }
        let contents = contents?;
        let levels = &self.journals.levels;
        for content in &contents {
            self.check_partition(content)?;
            let now = Moment { count: levels.count(), index: self.log.index() };
            levels.check(content, now, self.has_retention())?;
        }
        self.check_survival(&contents)?;
        self.check_rot(&contents)?;
        self.durability.at_end(&contents, true)?;
        // A damaged log may have lost the record that took a refused tick back.
        let sound = contents.iter().filter(|it| !levels.is_damaged(it.partition));
        let sound = Vec::from_iter(sound.cloned());
        for feeder in self.feeders.iter().filter(|feeder| feeder.is_done()) {
            if feeder.plan.is_feed && !self.has_retention() {
                // A named producer cannot go back before its position when synced ticks are lost.
                let is_damaged = |(id, _)| levels.is_damaged(id);
                let named =
                    feeder.named.as_ref().filter(|_| self.log.assignments().any(is_damaged));
                let first = named.map_or(0, |writer| writer.position) + 1;
                levels.check_feed((first..=feeder.sent).map(|row| feeder.id_of(row)), &contents)?;
            }
            let refused = feeder.producer.account().refused;
            let has_cause = self.lost_data || self.journals.may_refuse || feeder.plan.memory_only;
            ensure(Oracle::Conservation, has_cause || refused.is_empty(), || {
                format!("producer {} has refusals without a cause: {refused:?}", feeder.number)
            })?;
            let outcomes = feeder.accepted.iter().zip(1..);
            let outcomes = outcomes.map(|(id, ticket)| (*id, feeder.producer.outcome(ticket)));
            // An owner that lacks ticks refuses the next ones, which a better copy may have.
            let may_auto_restore = self.journals.is_overtaken || levels.is_rolled_back;
            if !feeder.plan.is_feed && (refused.is_empty() || !may_auto_restore) {
                self.conservation.tickets(feeder.number, outcomes, &sound, true)?;
            }
        }
        Ok(())
    }

    fn check_survival(&self, contents: &[Content]) -> Verdict {
        let levels = &self.journals.levels;
        let mut aside = BTreeSet::new();
        for site in &self.journals.sites {
            for file in AsideFile::all(&site.disk).expect("a folder") {
                let read = file.read(&site.disk, |name, tick| {
                    aside.insert(tick.user[0]);
                    name == tick.symbol.to_string()
                });
                assert!(read.is_ok() || site.is_meddled, "{read:?}");
            }
        }
        let is_quiet = aside.is_empty() && self.log.placement().recovery.losses.iter().count() == 0;
        ensure(Oracle::Survival, is_quiet || levels.has_cause(), || "a false alarm".into())?;
        // Retention does not say what it has dropped.
        let may_be_deleted = |tick: &_| self.has_retention() || levels.is_selected(tick);
        levels.survival.check(contents, &aside, self.log.placement(), may_be_deleted)
    }

    /// What the owners have, if all replicas have the same. They are asked to show it next time.
    fn agreed_contents(&self) -> Result<Vec<Content>, Failure> {
        let mut contents = Vec::new();
        let mut verdict = Ok(());
        for (partition, assignment) in self.log.assignments() {
            let content = assignment.owner().and_then(|owner| self.content_at(owner, partition));
            let Some(content) = content else {
                let text = || format!("the owner has not opened partition {partition}");
                verdict = verdict.and(ensure(Oracle::Durability, false, text));
                continue;
            };
            for replica in assignment.replicas() {
                let end = cut::watermark(self.log.placement(), partition, Some(content.watermark));
                let raise = ShardCommand::RaiseWatermark(Vec::from_iter(end), sync_channel(1).0);
                let machine = &self.machines[replica.0 as usize - 1];
                send(machine, shard_of(partition, self.plan.shards), raise);
                let copy = self.content_at(replica, partition);
                verdict = verdict.and(agree(&content, replica, copy, self.has_retention()));
            }
            contents.push(content);
        }
        verdict.map(|()| contents)
    }
}
