//! The automatic restore of ticks: which partitions wait for ticks from snapshots, and what brings
//! them back.
//!
//! A partition that begins empty again *awaits* its ticks. Until the automatic restore ends, it
//! takes only the ticks of its [`Part`], so it never holds anything that is not in a file. That is
//! what makes the restore safe to interrupt: a stop has nothing to save, and after a kill the same
//! part is sent again. A part always has the same producer id, so owners store each of its ticks
//! once.
//!
//! The log also keeps the [`History`] of each partition. It tells which files the ticks in memory
//! come from, and so which files a newer one may replace. A file is placed in that history by the
//! index of the log at which it was cut.

mod step;

pub use step::{AutoRestoreStep, Outcome, shortened};

use super::restores::{RestoreEnd, RestorePart};
use super::{Assignment, FeedPosition, Member, Placement};
use crate::paged::Paged;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId, ProducerId};
use zepto_core::defect::Defect;
pub use zepto_core::feeds::FeedNumbers;
use zepto_core::hash::digest;
use zepto_core::limits::IN_SYNC_MAX;
use zepto_core::partitions::Partitions;

/// The automatic restore that is running, and the history of all partitions. Empty before
/// [`RETURNS`](crate::replay::EarlierVersions::RETURNS).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutoRestores {
    /// By partition.
    pub(crate) histories: Paged<History>,
    /// Index of the last entry that changed what is awaited or sent.
    pub changed: u64,
    /// When the first part was assigned: milliseconds since 1970, UTC.
    pub begun_ms: u64,
    /// What the leader waits for, or empty.
    pub waits_for: String,
    /// What nodes send, have sent, or could not send.
    pub parts: Vec<Part>,
    /// How far feeds were according to all parts that were sent.
    feeds: Option<Vec<FeedPosition>>,
    /// The row numbers of feeds from earlier automatic restores, each with the log index at which
    /// its restore ended.
    numbers: Vec<(u64, FeedNumbers)>,
    /// The last parts whose ticks partitions took, also of earlier automatic restores; the oldest
    /// first.
    checked: Vec<ProducerId>,
}

/// Where the ticks of a partition come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// The partition has all ticks of the files from this index on. Older files may have others.
    pub origin: u64,
    /// If the partition was restored: its ticks came from a file with this index or a later one.
    pub source: Option<u64>,
    /// The file from which the partition was restored.
    pub returned: Option<Returned>,
    /// When the partition was last known to take ticks.
    pub served: Served,
    /// The ticks that the partition waits for.
    pub awaited: Option<Awaited>,
}

/// The file from which the ticks of a partition were restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returned {
    /// The node that has sent the ticks.
    pub node: NodeId,
    /// A digest of the name of the snapshot.
    name: u64,
    /// See [`Source::is_newest`].
    pub is_newest: bool,
}

impl Returned {
    fn of(source: &Source) -> Self {
        let name = digest(source.snapshot.as_bytes());
        Self { node: source.node, name, is_newest: source.is_newest }
    }

    /// Whether the snapshot has this name.
    pub fn is(&self, snapshot: &str) -> bool {
        self.name == digest(snapshot.as_bytes())
    }
}

/// The last entry that gave a partition another copy or owner while it could take ticks. A node
/// that stopped before it has not saved all ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// Its index.
    pub index: u64,
    /// The owner, if it may have stopped without seeing the entry.
    pub by: Option<(NodeId, Incarnation)>,
    /// The nodes with a copy then: those that may have saved the ticks since.
    pub holders: [NodeId; IN_SYNC_MAX],
}

/// The ticks that a partition had before it began empty again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Awaited {
    /// The first index of a file that may have the ticks.
    pub from: u64,
    /// The index at which the ticks left the memory. Later files do not have them.
    pub to: u64,
    /// See [`History::served`].
    pub served: Served,
    /// Whether the ticks left the memory while the ticks of other partitions were still being
    /// restored.
    pub is_interrupted: bool,
    /// Whether the partition has taken other ticks meanwhile, and so must not be emptied. It goes
    /// on taking them until a part is assigned to it.
    pub is_mixed: bool,
    /// If the ticks are from before the cluster version with automatic restores: the index from
    /// which on files may have only some of them.
    pub inherited: Option<u64>,
}

/// A snapshot in the folder of a node, and the partitions that are restored from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// The node.
    pub node: NodeId,
    /// The snapshot.
    pub snapshot: String,
    /// Index of the log entry of its cut.
    pub index: u64,
    /// The time of the cut: milliseconds since 1970, UTC.
    pub cut_ms: u64,
    /// The partitions.
    pub partitions: Partitions,
    /// Whether another cluster made the snapshot. Then these are the partitions of that cluster.
    pub is_foreign: bool,
    /// Whether the snapshot has all ticks that were acknowledged.
    pub is_whole: bool,
    /// Whether no other file has later ticks.
    pub is_newest: bool,
}

/// What one node sends from one snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The id under which its ticks are sent. It also identifies the part.
    pub producer: ProducerId,
    /// What is sent.
    pub source: Source,
    /// Whether its files were found to be intact. From then on, partitions take its ticks.
    pub is_checked: bool,
    /// How far the part is.
    pub stage: PartStage,
}

/// How far a part is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartStage {
    /// Its node sends it, or waits for what the text names.
    Open(String),
    /// All its ticks are acknowledged.
    Sent {
        /// The number of ticks.
        ticks: u64,
        /// The rows of feeds among the sent ticks.
        numbers: Vec<FeedNumbers>,
    },
    /// The part cannot be sent, for this reason.
    Failed(String),
}

impl Awaited {
    /// The ticks that a partition took between two indexes of the log.
    pub fn of(from: u64, to: u64, served: Served) -> Self {
        Self { from, to, served, is_interrupted: false, is_mixed: false, inherited: None }
    }
}

impl Part {
    /// Whether the part may have ticks of a partition of this cluster.
    pub fn feeds(&self, partition: PartitionId) -> bool {
        self.source.is_foreign || self.source.partitions.contains(partition)
    }

    /// What the log keeps about the part after the automatic restore has ended.
    pub fn record(&self) -> RestorePart {
        let end = match &self.stage {
            PartStage::Open(_) => None,
            PartStage::Sent { ticks, .. } => Some(RestoreEnd::Complete(*ticks)),
            PartStage::Failed(why) => Some(RestoreEnd::Failed(why.clone())),
        };
        RestorePart { end, ..RestorePart::of(&self.source) }
    }

    /// Whether its node has to send the part.
    pub fn is_open(&self) -> bool {
        matches!(self.stage, PartStage::Open(_))
    }

    /// Whether the part cannot be sent.
    pub fn has_failed(&self) -> bool {
        matches!(self.stage, PartStage::Failed(_))
    }
}

impl AutoRestores {
    pub(crate) fn new(histories: Vec<History>, changed: u64) -> Self {
        Self { histories: histories.into(), changed, ..Self::default() }
    }

    /// The history of a partition.
    pub fn history(&self, partition: PartitionId) -> Option<&History> {
        self.histories.get(partition.0 as usize)
    }

    /// The ticks that a partition waits for.
    pub fn awaits(&self, partition: PartitionId) -> Option<&Awaited> {
        self.history(partition)?.awaited.as_ref()
    }

    /// All partitions that wait for ticks.
    pub fn awaited(&self) -> impl Iterator<Item = (PartitionId, &Awaited)> {
        let all = (0..).map(PartitionId).zip(self.histories.iter());
        all.filter_map(|(partition, history)| Some((partition, history.awaited.as_ref()?)))
    }

    /// Whether any partition waits for ticks.
    pub fn is_running(&self) -> bool {
        self.awaited().next().is_some()
    }

    /// The parts that have ticks of a partition, failed ones included.
    pub fn parts_of(&self, partition: PartitionId) -> impl Iterator<Item = &Part> {
        self.parts.iter().filter(move |part| part.feeds(partition))
    }

    /// The part with a producer id.
    pub fn part(&self, producer: ProducerId) -> Option<&Part> {
        self.parts.iter().find(|part| part.producer == producer)
    }

    /// Whether a partition takes only the ticks of the automatic restore.
    pub fn is_closed(&self, partition: PartitionId) -> bool {
        let has_part = || self.parts_of(partition).next().is_some();
        self.awaits(partition).is_some_and(|awaited| !awaited.is_mixed || has_part())
    }

    /// The partitions that take only the ticks of the automatic restore.
    pub fn closed(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.awaited().map(|(partition, _)| partition).filter(|p| self.is_closed(*p))
    }

    /// The producers whose ticks a closed partition takes.
    pub fn senders(&self, partition: PartitionId) -> impl Iterator<Item = ProducerId> + '_ {
        let sending = self.parts_of(partition).filter(|part| part.is_checked && !part.has_failed());
        sending.map(|part| part.producer)
    }

    /// The producers of parts that are over. Their nodes may not know it yet, and an open partition
    /// would store their ticks beside those of a feed or of another part.
    pub fn retired(&self) -> impl Iterator<Item = ProducerId> + '_ {
        let checked = self.checked.iter().copied().filter(|_| !Defect::RetiredPartSends.planted());
        checked.filter(|producer| self.part(*producer).is_none())
    }

    /// Checks the rules that a snapshot of the log may break.
    ///
    /// # Errors
    /// The broken rule.
    pub fn check(&self, placement: &Placement) -> Result<(), &'static str> {
        let is_valid = [0, placement.assignments.len()].contains(&self.histories.len());
        if is_valid { Ok(()) } else { Err("the return has other partitions") }
    }
}

impl Placement {
    /// The first index of a file whose ticks a partition is known to have.
    pub fn origin(&self, partition: PartitionId) -> u64 {
        let since = || self.assignment(partition).map_or(u64::MAX, |one| one.base_epoch.0);
        self.auto_restores.history(partition).map_or_else(since, |history| history.origin)
    }

    /// The numbers of a feed's last rows that came back with the ticks of partitions.
    pub fn returned_numbers(&self, feed: ProducerId) -> impl Iterator<Item = (PartitionId, u64)> {
        let own =
            self.auto_restores.numbers.iter().filter(move |(_, numbers)| numbers.feed == feed);
        own.flat_map(|(ended, numbers)| {
            numbers.last.iter().copied().filter(|(partition, _)| self.is_older(*partition, *ended))
        })
    }

    /// The feeds that have [`Self::returned_numbers`].
    pub fn returned_feeds(&self) -> impl Iterator<Item = ProducerId> + '_ {
        self.auto_restores.numbers.iter().map(|(_, numbers)| numbers.feed)
    }

    /// Whether every partition has its rows of a feed, or awaits them.
    pub fn has_rows(&self, position: &FeedPosition) -> bool {
        (0..).map(PartitionId).zip(&self.assignments).all(|(partition, assignment)| {
            let awaited = self.auto_restores.awaits(partition).filter(|awaited| !awaited.is_mixed);
            awaited.map_or(assignment.base_epoch.0, |awaited| awaited.from) <= position.since.0
        })
    }

    /// Whether a partition was last empty before an entry of the log.
    fn is_older(&self, partition: PartitionId, index: u64) -> bool {
        self.assignment(partition).is_some_and(|assignment| assignment.base_epoch.0 < index)
    }

    /// Whether the log keeps the history of partitions.
    pub(crate) fn has_histories(&self) -> bool {
        !self.auto_restores.histories.is_empty()
    }

    /// Notes that a partition takes ticks with the copies that it has now. See [`Served::by`].
    pub(crate) fn note_served(
        &mut self,
        epoch: Epoch,
        partition: usize,
        by: Option<(NodeId, Incarnation)>,
    ) {
        let assignment = self.assignments[partition];
        let owner = assignment.owner().and_then(|owner| self.member(owner));
        let is_proposed = by.is_some() && !Defect::EarlierStopIsWhole.planted();
        if self.has_histories() && (is_proposed || owner.is_some_and(Member::is_active)) {
            let served = Served { index: epoch.0, by, holders: assignment.copies };
            Arc::make_mut(&mut self.auto_restores).histories[partition].served = served;
        }
    }

    /// Notes the partitions that an entry lets take ticks with a copy that is still being filled. A
    /// node that has stopped before stays a holder: its file may be the best one, though not whole.
    pub(super) fn note_counted_fills(&mut self, epoch: Epoch) {
        let copies = usize::from(self.copies);
        for partition in 0..self.auto_restores.histories.len() {
            if let Some(one) = self.assignments.get(partition).filter(|one| one.epoch == epoch)
                && (one.in_sync().count() + 1..=one.count()).contains(&copies)
                && let Some(owner) = one.owner().and_then(|owner| self.member(owner))
                && owner.is_active()
            {
                let by = Some((owner.id, owner.incarnation));
                let served =
                    &mut Arc::make_mut(&mut self.auto_restores).histories[partition].served;
                served.index = epoch.0;
                served.by = by;
            }
        }
    }

    /// The partitions that have enough copies to take ticks without a node.
    pub(super) fn spared_by(&self, node: NodeId) -> Vec<usize> {
        let is_spared =
            |one: &Assignment| one.holds(node) && one.in_sync().count() > usize::from(self.copies);
        (0..self.assignments.len()).filter(|one| is_spared(&self.assignments[*one])).collect()
    }

    /// Notes that partitions go on without a node that has stopped, if their owners stay.
    pub(super) fn note_spared(&mut self, epoch: Epoch, partitions: &[usize]) {
        for &partition in partitions.iter().filter(|_| !Defect::EarlierStopIsWhole.planted()) {
            let owner = self.assignments[partition].owner().and_then(|owner| self.member(owner));
            let by = owner.filter(|owner| owner.is_active()).map(|one| (one.id, one.incarnation));
            self.note_served(epoch, partition, by);
        }
    }

    /// Notes that the last copies of partitions are gone, so that they await their ticks. Call it
    /// before they begin empty.
    pub(crate) fn await_ticks(&mut self, epoch: Epoch, partitions: &[PartitionId]) {
        if !self.has_histories() || partitions.is_empty() {
            return;
        }
        let is_interrupted = !self.auto_restores.parts.is_empty();
        let auto_restores = Arc::make_mut(&mut self.auto_restores);
        let is_foreign = auto_restores.parts.iter().any(|part| part.source.is_foreign);
        let mut began_again = Vec::new();
        for partition in partitions {
            let Assignment { base_epoch, .. } = self.assignments[partition.0 as usize];
            let history = &mut auto_restores.histories[partition.0 as usize];
            let new =
                Awaited { is_interrupted, ..Awaited::of(base_epoch.0, epoch.0, history.served) };
            history.awaited = Some(match history.awaited {
                _ if Defect::AutoRestoreForgotten.planted() => new,
                // The partition's new ticks may have been saved, so the choice of a file begins
                // again.
                Some(old) if old.is_mixed && !is_foreign => {
                    began_again.push(*partition);
                    Awaited { to: new.to, is_mixed: false, ..old }
                }
                Some(old) => old,
                None => new,
            });
        }
        if Defect::AutoRestoreForgotten.planted() {
            began_again = partitions.to_vec();
        }
        auto_restores.take_from_parts(&began_again.into_iter().collect());
        for part in &mut auto_restores.parts {
            if !part.has_failed() && partitions.iter().any(|partition| part.feeds(*partition)) {
                part.stage = PartStage::Open(String::new());
            }
        }
        auto_restores.changed = epoch.0;
    }

    /// Notes that a partition may have lost some of its ticks: earlier files may have more, and an
    /// automatic restore has to send its parts again.
    pub(crate) fn note_shortened(&mut self, epoch: Epoch, partition: PartitionId) {
        let auto_restores = Arc::make_mut(&mut self.auto_restores);
        let Some(history) = auto_restores.histories.get_mut(partition.0 as usize) else { return };
        if history.awaited.is_none() {
            history.origin = epoch.0;
            return;
        }
        let parts = auto_restores.parts.iter_mut();
        for part in parts.filter(|part| !part.has_failed() && part.feeds(partition)) {
            part.stage = PartStage::Open(String::new());
        }
        auto_restores.changed = epoch.0;
    }

    /// Notes that an operator does not wait for the nodes that are not running.
    pub(crate) fn give_up_absent_holders(&mut self, partitions: &[PartitionId]) {
        let absent: Vec<NodeId> =
            self.members.iter().filter(|member| !member.takes_part()).map(|one| one.id).collect();
        for partition in partitions {
            let history =
                Arc::make_mut(&mut self.auto_restores).histories.get_mut(partition.0 as usize);
            let Some(awaited) = history.and_then(|history| history.awaited.as_mut()) else {
                return;
            };
            let holders = awaited.served.holders.iter_mut();
            holders.filter(|node| absent.contains(node)).for_each(|node| *node = NodeId(0));
        }
    }
}

impl AutoRestores {
    /// Takes partitions away from the parts that were to send them.
    fn take_from_parts(&mut self, taken: &Partitions) {
        for part in self.parts.iter_mut().filter(|part| !part.has_failed()) {
            part.source.partitions = part.source.partitions.without(taken);
        }
        self.parts.retain(|part| !part.source.partitions.is_empty());
    }
}
