//! Which copies a node has to compare before another member becomes the owner of a partition.
//!
//! Both members tell count and checksum of the ticks that are certainly settled. If they differ,
//! the copy is dropped, and the partition stays. If retention has dropped some of these ticks from
//! the copy, the members compare newer ones.

use super::replication::Compared;
use crate::balance;
use crate::topology::{AssignmentChange, ChangeKind, MemberState, Placement};
use std::collections::BTreeMap;
use zepto_abi::{Epoch, NodeId, PartitionId};
use zepto_core::copying::{Contents, ContentsOf};
use zepto_core::defect::Defect;

/// Ticks of a partition that a leaving owner compares, so that an orderly stop takes no longer.
const NEWEST_OF_LEAVING: u64 = 1024;
/// Most partitions in one question.
const PARTITIONS_MAX: usize = 64;

/// Copies to compare with those of another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The member that will own the partitions.
    pub next_owner: NodeId,
    /// What to ask this node's own shards first.
    pub partitions: Vec<ContentsOf>,
    /// The epochs of the partitions, in the same order.
    pub epochs: Vec<Epoch>,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Both members have the same ticks.
    Equal,
    /// The copies are equal, because the partition has never had a tick.
    Empty,
    /// The members have different ticks. The owner's ticks end at this sequence.
    Different(u64),
    /// The next owner lacks some of this many newest ticks. The comparison is repeated with fewer.
    TooMany(u64),
    /// A member did not answer, or the owner could not tell: the comparison is repeated.
    Unknown,
}

impl Outcome {
    /// Compares the contents of the owner with the answer of the next owner.
    pub fn of(own: Contents, theirs: Option<Contents>) -> Self {
        match theirs {
            Some(theirs) if theirs == own && own.to <= 1 => Self::Empty,
            Some(theirs) if theirs == own => Self::Equal,
            Some(_) => Self::Different(own.to),
            None => Self::TooMany(own.to - own.from),
        }
    }
}

/// The controller of one node.
#[derive(Debug, Default)]
pub struct Comparisons {
    /// Comparisons that have begun.
    begun: BTreeMap<PartitionId, Epoch>,
    equal: Compared,
    different: BTreeMap<PartitionId, (Epoch, ChangeKind)>,
    /// Most ticks for the next attempt.
    newest: BTreeMap<PartitionId, (Epoch, u64)>,
}

impl Comparisons {
    /// The next copies to compare. Call [`Self::end`] with the result for each partition.
    pub fn begin(&mut self, placement: &Placement, me: NodeId) -> Vec<Question> {
        let is_current = |partition: &PartitionId, epoch: Epoch| {
            placement.assignment(*partition).is_some_and(|a| a.epoch == epoch)
        };
        self.begun.retain(|partition, epoch| is_current(partition, *epoch));
        self.equal.retain(|partition, (epoch, _)| is_current(partition, *epoch));
        self.different.retain(|partition, (epoch, _)| is_current(partition, *epoch));
        self.newest.retain(|partition, (epoch, _)| is_current(partition, *epoch));
        if Defect::SwitchWithoutComparison.planted() {
            return Vec::new();
        }
        let is_leaving = placement.member(me).is_some_and(|m| m.state == MemberState::Leaving);
        let newest = if is_leaving { NEWEST_OF_LEAVING } else { u64::MAX };
        let mut questions: Vec<Question> = Vec::new();
        for AssignmentChange { partition, epoch, what } in balance::switches(placement, me) {
            let ChangeKind::Switch(next_owner) = what else { continue };
            if self.begun.insert(partition, epoch) == Some(epoch) {
                continue;
            }
            let has_room = |question: &&mut Question| {
                question.next_owner == next_owner && question.partitions.len() < PARTITIONS_MAX
            };
            let newest = self.newest.get(&partition).map_or(newest, |(_, most)| newest.min(*most));
            let of = ContentsOf { partition, range: None, newest };
            match questions.iter_mut().find(has_room) {
                Some(question) => {
                    question.partitions.push(of);
                    question.epochs.push(epoch);
                }
                None => questions.push(Question {
                    next_owner,
                    partitions: vec![of],
                    epochs: vec![epoch],
                }),
            }
        }
        questions
    }

    /// A comparison has ended.
    pub fn end(
        &mut self,
        partition: PartitionId,
        epoch: Epoch,
        next_owner: NodeId,
        outcome: Outcome,
    ) {
        if self.begun.get(&partition) != Some(&epoch) {
            return;
        }
        match outcome {
            Outcome::Equal | Outcome::Empty => {
                self.equal.insert(partition, (epoch, outcome));
            }
            Outcome::Different(end) => {
                let what = ChangeKind::Rewind { node: next_owner, settled: 1, end: end.max(1) };
                self.different.insert(partition, (epoch, what));
            }
            Outcome::TooMany(ticks) if !Defect::ComparesExpired.planted() => {
                self.newest.insert(partition, (epoch, ticks / 2));
                self.begun.remove(&partition);
            }
            Outcome::TooMany(_) | Outcome::Unknown => {
                self.begun.remove(&partition);
            }
        }
    }

    /// Partitions whose next owner has the same ticks.
    pub fn equal(&self) -> &Compared {
        &self.equal
    }

    /// Changes that replace the copies that differ.
    pub fn changes(&self) -> impl Iterator<Item = AssignmentChange> + '_ {
        self.different.iter().map(|(partition, (epoch, what))| AssignmentChange {
            partition: *partition,
            epoch: *epoch,
            what: *what,
        })
    }
}
