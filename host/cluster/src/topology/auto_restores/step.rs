//! How entries of the log advance and end an automatic restore. Part of `apply`.

use super::super::copies::Tally;
use super::super::jobs::JobId;
use super::super::restores::{Restore, RestoreEnd, RestorePart};
use super::super::{Event, FeedPosition, Member, Placement, Refused, Topology};
use super::{AutoRestores, Awaited, FeedNumbers, Part, PartStage, Returned, Served, Source};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_abi::{Epoch, PartitionId, ProducerId};
use zepto_core::defect::Defect;
use zepto_core::hash::mix;
use zepto_core::limits::{FEED_NUMBERS_MAX, PARTITION_BITS_MAX, RETURN_TEXT_CHARS_MAX};
use zepto_core::partitions::Partitions;

/// Parts that the log remembers after their end.
const CHECKED_MAX: usize = 256;

/// A step of an automatic restore, as an entry of the log. `seen` is [`AutoRestores::changed`] as
/// the leader knew it: a step that comes late is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AutoRestoreStep {
    /// Tells nodes what to send. Partitions that have ticks of another part begin empty.
    Assign {
        /// [`AutoRestores::changed`] as the leader knew it.
        seen: u64,
        /// The time of the proposal: milliseconds since 1970, UTC.
        at_ms: u64,
        /// One for each new part.
        sources: Vec<Source>,
    },
    /// Says what the leader waits for; an empty text for nothing.
    Wait(String),
    /// A node tells how far it is with a part.
    Report {
        /// See [`Part::producer`].
        part: ProducerId,
        /// The index of the log when the node began this attempt.
        begun: u64,
        /// How the attempt went.
        outcome: Outcome,
    },
    /// Ends the automatic restore. Partitions whose parts were not sent have lost their ticks.
    End {
        /// [`AutoRestores::changed`] as the leader knew it.
        seen: u64,
        /// The time of the proposal.
        at_ms: u64,
        /// The operator who has cancelled it, or empty.
        cancelled_by: String,
    },
    /// Gives offline partitions to running nodes, because other nodes have saved their ticks.
    Resume {
        /// The index of the placement in which they were offline.
        seen: u64,
        /// The partitions.
        partitions: Partitions,
    },
}

/// What a node tells about a part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// Its files are intact, and nothing is in the way.
    Checked,
    /// The node waits for this, and tries again.
    Waits(String),
    /// All its ticks are acknowledged.
    Sent {
        /// The number of ticks.
        ticks: u64,
        /// How far feeds were when the snapshot was made.
        feeds: Vec<FeedPosition>,
        /// The rows of feeds among the ticks.
        numbers: Vec<FeedNumbers>,
    },
    /// These partitions cannot be sent, for this reason.
    Failed(Partitions, String),
}

type Result = core::result::Result<Vec<Event>, Refused>;

fn invalid(text: &str) -> Result {
    Err(Refused::Invalid(text.to_owned()))
}

/// As much of a text as the log keeps.
pub fn shortened(text: &str) -> String {
    text.chars().take(RETURN_TEXT_CHARS_MAX).collect()
}

/// The id of the part with a number in an entry of the log.
fn producer(epoch: Epoch, number: usize) -> ProducerId {
    ProducerId(mix(mix(epoch.0) ^ number as u64))
}

impl Topology {
    pub(in super::super) fn step_auto_restore(
        &mut self,
        epoch: Epoch,
        step: &AutoRestoreStep,
    ) -> Result {
        let auto_restores = &self.placement.auto_restores;
        match step {
            _ if !self.placement.has_histories() => invalid("the cluster version has no returns"),
            AutoRestoreStep::Assign { seen, .. } | AutoRestoreStep::End { seen, .. }
                if *seen != auto_restores.changed =>
            {
                invalid("the return has changed meanwhile")
            }
            AutoRestoreStep::Assign { at_ms, sources, .. } => {
                self.placement.assign(epoch, *at_ms, sources)
            }
            AutoRestoreStep::Resume { seen, partitions } => {
                let placement = &self.placement;
                let is_same =
                    |p: &PartitionId| placement.assignments[p.0 as usize].epoch.0 <= *seen;
                let offline = placement.offline().filter(|p| partitions.contains(*p));
                let offline: Vec<PartitionId> = offline.filter(is_same).collect();
                if offline.len() != partitions.len() {
                    return invalid("the partitions are not offline any more");
                }
                self.placement.reassign_offline(epoch, &offline)
            }
            _ if !auto_restores.is_running() => invalid("no ticks are returning"),
            AutoRestoreStep::Wait(why) => {
                let why = shortened(why);
                Arc::make_mut(&mut self.placement.auto_restores).waits_for.clone_from(&why);
                Ok(Event::return_waits(why))
            }
            AutoRestoreStep::Report { part, begun, outcome } => {
                self.placement.report(epoch, *part, *begun, outcome)
            }
            AutoRestoreStep::End { at_ms, cancelled_by, .. } => {
                Ok(self.end_return(epoch, *at_ms, cancelled_by))
            }
        }
    }

    fn end_return(&mut self, epoch: Epoch, at_ms: u64, cancelled_by: &str) -> Vec<Event> {
        let before = Arc::clone(&self.placement.auto_restores);
        let sent = |partition| {
            let mut parts = before.parts_of(partition).filter(|part| !part.has_failed()).peekable();
            let first = parts.peek().copied();
            first.filter(|_| parts.all(|part| !part.is_open()))
        };
        // Partitions without their ticks begin empty with this entry, and feeds continue as of the
        // entry before. So feeds send again the rows of exactly these partitions.
        let is_lost = |(partition, awaited): &(PartitionId, &Awaited)| {
            !before.parts.is_empty() && !awaited.is_mixed && sent(*partition).is_none()
        };
        let lost: Vec<PartitionId> = before.awaited().filter(is_lost).map(|(p, _)| p).collect();
        let is_decided =
            |partition| sent(partition).is_some() || lost.binary_search(&partition).is_ok();
        let positions = before.feeds.as_deref().unwrap_or_default();
        self.feeds.bring_back(Epoch(epoch.0 - 1), positions, &self.placement, is_decided);
        let mut tally = Tally::default();
        self.placement.begin_empty(epoch, &lost, &mut tally);
        let mut histories = before.histories.clone();
        for (partition, awaited) in before.awaited() {
            let history = &mut histories[partition.0 as usize];
            let base_epoch = self.placement.assignments[partition.0 as usize].base_epoch.0;
            let source = sent(partition).map(|part| &part.source).filter(|one| !one.is_foreign);
            history.origin = match source.filter(|source| source.is_newest) {
                Some(source) => history.origin.min(source.index),
                None if Defect::LossReplacesFiles.planted() => history.origin,
                None => base_epoch,
            };
            history.source = source.map(|source| {
                if source.index >= awaited.from {
                    awaited.from
                } else {
                    history.source.unwrap_or(u64::MAX).min(source.index)
                }
            });
            history.returned = source.map(Returned::of);
            history.awaited = None;
        }
        let numbers = self.placement.kept_numbers(epoch);
        let changed = epoch.0;
        let checked = before.checked.clone();
        self.placement.auto_restores = Arc::new(AutoRestores {
            histories,
            changed,
            numbers,
            checked,
            ..AutoRestores::default()
        });
        let why = match cancelled_by {
            "" => "its node was removed from the cluster".to_owned(),
            by => shortened(&format!("{by} has cancelled the return")),
        };
        let mut parts: Vec<RestorePart> = before.parts.iter().map(Part::record).collect();
        for part in &mut parts {
            part.end.get_or_insert_with(|| RestoreEnd::Failed(why.clone()));
        }
        let mut events = Vec::new();
        if !cancelled_by.is_empty() {
            events.push(Event::AutoRestoreCancelled(shortened(cancelled_by)));
        }
        if let Some(first) = before.parts.first() {
            let at_ms = if before.begun_ms == 0 { at_ms } else { before.begun_ms };
            let id = JobId(epoch.0);
            let is_foreign = first.source.is_foreign;
            let restores = &mut Arc::make_mut(&mut self.snapshots).restores;
            restores.push(Restore { id, at_ms, is_foreign, parts });
            events.push(Event::AutoRestoreEnded);
        }
        events.extend(tally.events());
        events
    }
}

impl Placement {
    fn assign(&mut self, epoch: Epoch, at_ms: u64, sources: &[Source]) -> Result {
        let Some(first) = sources.first() else { return invalid("nothing returns") };
        let is_foreign = first.is_foreign;
        let auto_restores = &self.auto_restores;
        let mut kinds = sources.iter().chain(auto_restores.parts.iter().map(|part| &part.source));
        if kinds.any(|source| source.is_foreign != is_foreign) {
            return invalid("the ticks of two clusters cannot return together");
        }
        let is_absent = |one: &&Source| !self.member(one.node).is_some_and(Member::takes_part);
        if let Some(source) = sources.iter().find(is_absent) {
            return Err(Refused::NoMember(source.node));
        }
        let count: usize = sources.iter().map(|source| source.partitions.len()).sum();
        let all = sources.iter().flat_map(|source| source.partitions.iter());
        let all: Partitions = all.take(1 << PARTITION_BITS_MAX).collect();
        if all.len() != count {
            return invalid("a partition returns from two snapshots");
        }
        let begun: Vec<PartitionId> = all.iter().filter(|p| auto_restores.has_begun(*p)).collect();
        let is_mixed = |p: &PartitionId| auto_restores.awaits(*p).is_none_or(|one| one.is_mixed);
        if begun.iter().any(|partition| is_foreign || is_mixed(partition))
            || (!is_foreign
                && all.iter().any(|partition| auto_restores.awaits(partition).is_none()))
        {
            return invalid("a partition has other ticks");
        }
        let mut tally = Tally::default();
        if !Defect::SourcesAreMixed.planted() {
            self.begin_empty(epoch, &begun, &mut tally);
        }
        let auto_restores = Arc::make_mut(&mut self.auto_restores);
        auto_restores.take_from_parts(&all);
        for (number, source) in sources.iter().enumerate() {
            let producer = producer(epoch, number);
            let stage = PartStage::Open(String::new());
            auto_restores.parts.push(Part {
                producer,
                source: source.clone(),
                is_checked: false,
                stage,
            });
        }
        for history in auto_restores.histories.iter_mut().filter(|_| is_foreign) {
            let nothing = Awaited::of(epoch.0, epoch.0, Served::default());
            history.awaited = Some(Awaited { is_mixed: true, ..nothing });
        }
        auto_restores.begun_ms =
            if auto_restores.begun_ms == 0 { at_ms } else { auto_restores.begun_ms };
        auto_restores.changed = epoch.0;
        auto_restores.waits_for = String::new();
        Ok([Event::RestoreBegan(all.len())].into_iter().chain(tally.events()).collect())
    }

    fn report(&mut self, epoch: Epoch, id: ProducerId, begun: u64, outcome: &Outcome) -> Result {
        let parts = &self.auto_restores.parts;
        let Some(place) = parts.iter().position(|part| part.producer == id && part.is_open())
        else {
            return invalid("this part of the return has ended");
        };
        if matches!(outcome, Outcome::Sent { .. }) && !self.keeps_sent(&parts[place], begun) {
            return invalid("a partition has lost the ticks that were sent");
        }
        let auto_restores = Arc::make_mut(&mut self.auto_restores);
        let part = &mut auto_restores.parts[place];
        let node = part.source.node;
        let snapshot = part.source.snapshot.clone();
        let events = match outcome {
            Outcome::Checked => {
                auto_restores.checked.extend((!part.is_checked).then_some(id));
                auto_restores
                    .checked
                    .drain(..auto_restores.checked.len().saturating_sub(CHECKED_MAX));
                part.is_checked = true;
                part.stage = PartStage::Open(String::new());
                Vec::new()
            }
            Outcome::Waits(why) => {
                part.stage = PartStage::Open(shortened(why));
                return Ok(Event::return_waits(shortened(why)));
            }
            Outcome::Sent { ticks, feeds, numbers } => {
                part.stage = PartStage::Sent { ticks: *ticks, numbers: numbers.clone() };
                auto_restores.feeds = Some(earliest(auto_restores.feeds.take(), feeds));
                vec![Event::RestoreEnded(node, snapshot, RestoreEnd::Complete(*ticks))]
            }
            Outcome::Failed(partitions, why) => {
                let rest = part.source.partitions.without(partitions);
                let mut failed = Part { stage: PartStage::Failed(shortened(why)), ..part.clone() };
                failed.source.partitions = part.source.partitions.without(&rest);
                failed.producer = producer(epoch, 0);
                part.source.partitions = rest;
                auto_restores.parts.push(failed);
                auto_restores.parts.retain(|part| !part.source.partitions.is_empty());
                vec![Event::RestoreEnded(node, snapshot, RestoreEnd::Failed(shortened(why)))]
            }
        };
        auto_restores.changed = epoch.0;
        Ok(events)
    }

    /// Whether no partition of a part was emptied or shortened after the log index `begun`.
    pub fn keeps_sent(&self, part: &Part, begun: u64) -> bool {
        let mut all = (0..).map(PartitionId).zip(&self.assignments);
        all.all(|(partition, one)| one.base_epoch.0 <= begun || !part.feeds(partition))
    }

    /// The numbers of feeds that the log keeps after the end of an automatic restore, the newest
    /// first.
    fn kept_numbers(&self, epoch: Epoch) -> Vec<(u64, FeedNumbers)> {
        let mut kept: Vec<(u64, FeedNumbers)> = Vec::new();
        for part in self.auto_restores.parts.iter().filter(|part| !part.source.is_foreign) {
            let PartStage::Sent { numbers, .. } = &part.stage else { continue };
            for FeedNumbers { feed, last } in numbers {
                let own = last.iter().copied().filter(|(partition, _)| part.feeds(*partition));
                match kept.iter_mut().find(|(_, known)| known.feed == *feed) {
                    Some((_, known)) => known.last.extend(own),
                    None => kept.push((epoch.0, FeedNumbers { feed: *feed, last: own.collect() })),
                }
            }
        }
        kept.extend(self.auto_restores.numbers.iter().cloned());
        let mut room = if Defect::FeedNumbersForgotten.planted() { 0 } else { FEED_NUMBERS_MAX };
        kept.retain_mut(|(ended, numbers)| {
            numbers.last.retain(|(partition, _)| self.is_older(*partition, *ended));
            let left = room.checked_sub(numbers.last.len());
            room = left.unwrap_or(room);
            left.is_some() && !numbers.last.is_empty()
        });
        kept
    }
}

impl AutoRestores {
    /// Whether ticks of a partition may have been sent. The partition is numbered like those of the
    /// parts.
    pub fn has_begun(&self, partition: PartitionId) -> bool {
        self.parts.iter().any(|part| part.is_checked && part.source.partitions.contains(partition))
    }
}

/// The feeds that all snapshots know, each at its earliest position.
fn earliest(known: Option<Vec<FeedPosition>>, more: &[FeedPosition]) -> Vec<FeedPosition> {
    let Some(known) = known else { return more.to_vec() };
    let more: BTreeMap<ProducerId, &FeedPosition> =
        more.iter().map(|one| (one.feed, one)).collect();
    let earlier = |one: FeedPosition| {
        let other = **more.get(&one.feed)?;
        Some(if other.rows < one.rows { other } else { one })
    };
    known.into_iter().filter_map(earlier).collect()
}
