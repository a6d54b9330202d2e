//! Leads an [automatic restore](crate::topology::auto_restores) to its end. Runs at the leader of
//! the log.
//!
//! It remembers nothing: what to do next follows from the log and from what the nodes tell about
//! their folders. So any leader goes on where the last one was. It gives ticks up only when every
//! node that may have saved them has told that it has not. Otherwise it says what it waits for.

mod choice;
mod foreign;
#[cfg(test)]
mod tests;

pub use super::files::Offer;

use super::files::{Folder, Saved};
use crate::topology::auto_restores::{AutoRestoreStep, Awaited, Part, Source, shortened};
use crate::topology::{Member, Placement};
use choice::{Choice, Chosen};
use core::time::Duration;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_abi::{NodeId, PartitionId};
use zepto_core::partitions::Partitions;

/// Time after the last change of members for which the leader waits for a node that it can do
/// without. Nodes that are switched on together do not start at the same moment.
pub const PATIENCE: Duration = Duration::from_secs(10);

/// Which snapshots are restored by themselves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RestorePolicy {
    /// No snapshot is restored automatically.
    Never,
    /// Only the snapshots written at an orderly stop.
    #[default]
    Stopped,
    /// The newest snapshot, also after a crash, and into a new cluster.
    Latest,
}

/// The input of one step.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    /// The newest placement.
    pub placement: &'a Placement,
    /// What members have told just now.
    pub folders: &'a BTreeMap<NodeId, Folder>,
    /// Which snapshots are restored.
    pub which: RestorePolicy,
    /// Whether this node has founded the cluster, and nothing was restored since.
    pub is_new: bool,
    /// Whether members have changed less than [`PATIENCE`] ago.
    pub is_patient: bool,
    /// The time: milliseconds since 1970, UTC.
    pub now_ms: u64,
}

/// What to propose next, if anything.
pub fn next(input: &Inputs<'_>) -> Option<AutoRestoreStep> {
    let auto_restores = &input.placement.auto_restores;
    let seen = auto_restores.changed;
    let at_ms = input.now_ms;
    let mut chosen = Chosen::default();
    let mut waits_for = if auto_restores.parts.iter().any(|part| part.source.is_foreign) {
        foreign::replace_failed(input, &mut chosen)
    } else {
        choose_own(input, &mut chosen)
    };
    if chosen.is_empty() && auto_restores.parts.is_empty() && input.is_new {
        foreign::choose(input, &mut chosen);
    }
    if !chosen.is_empty() {
        return Some(AutoRestoreStep::Assign { seen, at_ms, sources: chosen.into_sources() });
    }
    let partitions = resumable(input);
    if !partitions.is_empty() {
        return Some(AutoRestoreStep::Resume { seen: input.placement.index, partitions });
    }
    if !auto_restores.is_running() {
        return None;
    }
    let is_sending = |part: &Part| part.is_open() && input.member(part.source.node).is_some();
    if waits_for.is_none() && !auto_restores.parts.iter().any(is_sending) {
        waits_for = input.last_obstacle();
        if waits_for.is_none() {
            return Some(AutoRestoreStep::End { seen, at_ms, cancelled_by: String::new() });
        }
    }
    let why = shortened(&waits_for.unwrap_or_default());
    (why != auto_restores.waits_for).then_some(AutoRestoreStep::Wait(why))
}

/// The offline partitions of which other nodes have saved all ticks. The log waits for the node
/// that it knows last, but nodes that stop together leave in any order.
fn resumable(input: &Inputs<'_>) -> Partitions {
    let placement = input.placement;
    let is_saved = |partition: &PartitionId| {
        let (Some(assignment), Some(history)) =
            (placement.assignment(*partition), placement.auto_restores.history(*partition))
        else {
            return false;
        };
        let own = Awaited::of(assignment.base_epoch.0, u64::MAX, history.served);
        let awaited = history.awaited.unwrap_or(own);
        // Only the files of other nodes count: an owner that stopped alone has kept its ticks
        // because they did not fit elsewhere.
        let is_copy = |saved: &Saved| {
            saved.writer.is_some_and(|writer| Some(writer.node) != assignment.owner())
                && saved.offer.index >= awaited.from
                && saved.offer.partitions.contains(*partition)
        };
        let choice = || choice::choose(input, *partition, &awaited, &Chosen::default());
        !awaited.is_mixed
            && (history.awaited.is_some() || input.all_saved().any(is_copy))
            && matches!(choice(), Choice::Take(take) if take.is_whole)
    };
    let may_resume = !input.is_patient && placement.members.iter().any(Member::can_hold);
    placement.offline().filter(|_| may_resume).filter(is_saved).collect()
}

/// Chooses files for the partitions that need one. Returns what the others wait for.
fn choose_own<'a>(input: &Inputs<'a>, chosen: &mut Chosen<'a>) -> Option<String> {
    let auto_restores = &input.placement.auto_restores;
    let mut waits_for = None;
    for (partition, awaited) in auto_restores.awaited() {
        let part = auto_restores.parts_of(partition).find(|part| !part.has_failed());
        let obstacle = part.and_then(|part| input.obstacle(part));
        // A partition that has also taken new ticks cannot be emptied to begin again with another
        // file.
        let is_bound = awaited.is_mixed && auto_restores.has_begun(partition);
        let is_removed =
            part.is_some_and(|part| part.is_open() && input.member(part.source.node).is_none());
        let stays = part.is_some() && !is_removed && (obstacle.is_none() || input.is_patient);
        if stays || is_bound {
            waits_for = waits_for.or(obstacle);
            continue;
        }
        let is_as_good = |source: &Source, other: &choice::Take<'_>| {
            other.is_whole || (!source.is_whole && other.saved.offer.index >= source.index)
        };
        match choice::choose(input, partition, awaited, chosen) {
            Choice::Take(take)
                if is_removed || part.is_none_or(|part| is_as_good(&part.source, &take)) =>
            {
                chosen.add(partition, &take);
            }
            Choice::Wait(why) => waits_for = waits_for.or(obstacle).or(Some(why)),
            Choice::Take(_) | Choice::Nothing => waits_for = waits_for.or(obstacle),
        }
    }
    waits_for
}

impl<'a> Inputs<'a> {
    fn member(&self, node: NodeId) -> Option<&'a Member> {
        self.placement.member(node)
    }

    /// The snapshots of all nodes that have answered.
    pub(crate) fn all_saved(&self) -> impl Iterator<Item = &'a Saved> + use<'a> {
        self.folders.values().flat_map(|folder| &folder.saved)
    }

    pub(crate) fn saved(&self, source: &Source) -> Option<&'a Saved> {
        let folder = self.folders.get(&source.node)?;
        folder.saved.iter().find(|saved| saved.offer.snapshot == source.snapshot)
    }

    /// Whether a member has not told what it has.
    fn is_missing(&self, node: NodeId) -> bool {
        self.member(node).is_some() && !self.folders.contains_key(&node)
    }

    /// Whether a part has failed that was to send a partition from a snapshot.
    fn has_failed(&self, saved: &Saved, partition: PartitionId) -> bool {
        let mut failed = self.placement.auto_restores.parts.iter().filter(|part| part.has_failed());
        failed.any(|Part { source, .. }| {
            (source.node, &source.snapshot) == (saved.offer.node, &saved.offer.snapshot)
                && source.partitions.contains(partition)
        })
    }

    /// What keeps a node from sending a part.
    fn obstacle(&self, part: &Part) -> Option<String> {
        let Source { node, snapshot, .. } = &part.source;
        self.member(*node).filter(|_| part.is_open())?;
        if self.is_missing(*node) {
            return Some(self.for_node(*node));
        }
        match self.saved(&part.source) {
            Some(saved) => saved.absence.as_ref().map(|why| self.for_folder(*node, why)),
            None => Some(self.for_folder(*node, &format!("snapshot {snapshot} is not there"))),
        }
    }

    /// Why an automatic restore whose parts are all sent does not end yet. After the end, a kill
    /// would lose the ticks like any others.
    fn last_obstacle(&self) -> Option<String> {
        let auto_restores = &self.placement.auto_restores;
        let mut all = (0..).map(PartitionId).zip(&self.placement.assignments);
        let missing = all.find_map(|(partition, assignment)| {
            let owner = assignment.owner().filter(|owner| self.is_missing(*owner))?;
            let is_needed = auto_restores.parts_of(partition).any(|part| !part.has_failed());
            // The partitions of a node that starts late join this automatic restore.
            (is_needed || (self.is_patient && !auto_restores.parts.is_empty())).then_some(owner)
        });
        missing.map(|node| self.for_node(node))
    }

    fn name(&self, node: NodeId) -> &'a str {
        self.member(node).map_or("", |member| &member.name)
    }

    fn for_node(&self, node: NodeId) -> String {
        format!("node {}, which may have ticks; start it", self.name(node))
    }

    fn for_folder(&self, node: NodeId, why: &str) -> String {
        for_folder(self.name(node), why)
    }
}

/// Says that an automatic restore waits for the folder of a node.
pub fn for_folder(node: &str, why: &str) -> String {
    format!("the folder of node {node} ({why}); mount or repair it")
}
