//! Where the ticks of a partition come from once it has no running copy, and which files are
//! obsolete. A disk may be old and still pass every checksum, so what it offers is weighed against
//! the other disks.
//!
//! | the ticks come from | decided in |
//! |---|---|
//! | the journal of a holder that was in sync | `choice` |
//! | several journals, if the best one has damaged chunks | [`holes`] |
//! | the best journal that is there, if an operator gives up the missing nodes | `offline` |
//! | a journal that turns up later, and has more | `surplus` |
//! | a snapshot | [`restore`] |
//! | nowhere, which stays on record | [`losses`] |
//!
//! [`fate`] tells a shard what becomes of the copies in its journal, and [`files`] and [`rotation`]
//! tell a node which snapshots it may delete.
//!
//! # Example: all copies crash
//!
//! 1. Node a owns a partition, and b is its replica. Both have written the acknowledged ticks up to
//!    100 to their journals, and synced those up to 90.
//! 2. The machine of a loses power, and the process of b is killed. When the log learns that these
//!    incarnations have ended, it notes both as *eligible holders*.
//! 3. Node a starts first, and offers its journal, which ends with tick 90. Its condition is
//!    `Short`, because the machine has booted. Node b may have more, so the partition stays
//!    offline.
//! 4. Node b starts. The kernel has kept its writes, so its condition is `Whole`: b becomes the
//!    owner, and no acknowledged tick is lost.
//! 5. Node b *releases* a before it takes a tick or begins a fill. Otherwise a could become the
//!    owner after the next crash, without the new ticks.
//! 6. Node a keeps the ticks that its journal calls settled, and gets the later ones from b.
//!
//! If an operator gives up b after step 3, the partition is *shortened*: it goes on from a with a
//! new base epoch, because the sequences from 91 on are used again. The log records a loss.

pub(crate) mod choice;
pub mod disks;
pub mod fate;
pub mod files;
pub mod fork;
mod history;
pub mod holes;
pub mod losses;
mod offline;
pub mod restore;
pub mod rotation;
mod surplus;
pub mod unfinished;

pub use offline::Forecast;

use crate::space::SpaceReport;
use crate::topology::{Event, FeedPositions, MemberState, Placement, Refused};
use disks::DiskReport;
use fork::Fork;
use losses::{InheritedLoss, Losses};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use surplus::Evidence;
use zepto_abi::{Epoch, Incarnation, NodeId};
use zepto_core::lost_times::LostTimes;

/// What the log knows about disks and losses. Empty in a cluster of an earlier version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// Index of the entry from which the log keeps this, or zero.
    since: u64,
    evidence: Evidence,
    /// The losses that no operator has cleared.
    pub losses: Losses,
    /// Index of the last [`RecoveryStep::Restore`] since the losses were cleared, or zero.
    pub restored: u64,
    /// The disks that need an operator.
    pub disks: BTreeMap<NodeId, DiskReport>,
    /// Where the log has gone on without a lost majority, the oldest first. Snapshots of the log
    /// store this field separately.
    #[serde(skip)]
    pub forks: Vec<Fork>,
    /// What members have told of their last power cuts. Snapshots store it separately, too.
    #[serde(skip)]
    pub unsynced: BTreeMap<NodeId, Unsynced>,
}

/// The ticks that an incarnation may have acknowledged, but not synced, when it ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unsynced {
    /// The incarnation.
    pub incarnation: Incarnation,
    /// The event times of these ticks.
    pub times: LostTimes,
}

/// An entry of the log about a disk or a loss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoveryStep {
    /// A joining member has its journal, but not the control log that belongs to it. Its ticks may
    /// follow decisions that the cluster does not know.
    NewLog(NodeId, Incarnation),
    /// A member tells what is wrong with its disk, if anything.
    Disk(NodeId, Incarnation, Option<DiskReport>),
    /// The leader adds what it knows about the losses of an entry.
    Describe {
        /// The entry.
        index: u64,
        /// When the losses were noticed: milliseconds since 1970, UTC.
        at_ms: u64,
        /// The ticks that the emptied partitions had at the last count.
        ticks: Option<u64>,
    },
    /// An operator clears the losses up to an index of the log.
    Clear(u64),
    /// Ticks come back without the numbers by which feeds know them. A feed that has lost rows
    /// cannot tell any more which ones are missing; once the losses are cleared, none is.
    Restore,
    /// A member goes on without a majority that may have taken or deleted ticks without it.
    Alone(NodeId),
    /// A member tells how full its disk is.
    Space(NodeId, Incarnation, SpaceReport),
    /// A joining member tells which ticks the end of its journal may lack.
    Unsynced(NodeId, Incarnation, Unsynced),
    /// A snapshot is restored that lacks ticks.
    Inherit(InheritedLoss),
}

impl Recovery {
    /// Checks the rules that a snapshot of the log may break.
    ///
    /// # Errors
    /// The broken rule.
    pub fn check(&self, placement: &Placement) -> Result<(), &'static str> {
        let lost = self.losses.iter().flat_map(|loss| loss.partitions.iter());
        let mut all = lost.chain(self.evidence.partitions());
        if all.all(|partition| placement.assignment(partition).is_some()) {
            Ok(())
        } else {
            Err("a loss of a partition that does not exist")
        }
    }
}

impl Placement {
    /// The index from which the log weighs journals and records losses, if it does.
    pub fn records_since(&self) -> Option<u64> {
        let own = self.recovery.since;
        let journals = self.journals.since;
        (own > 0 && journals > 0).then(|| own.max(journals))
    }

    pub(crate) fn begin_recovery(&mut self) {
        Arc::make_mut(&mut self.recovery).since = self.index + 1;
    }

    pub(crate) fn step_recovery(
        &mut self,
        step: &RecoveryStep,
        feeds: &mut FeedPositions,
        symbols: u32,
    ) -> Result<Vec<Event>, Refused> {
        if let RecoveryStep::NewLog(node, incarnation)
        | RecoveryStep::Disk(node, incarnation, _)
        | RecoveryStep::Unsynced(node, incarnation, _)
        | RecoveryStep::Space(node, incarnation, _) = *step
        {
            let member = self.member(node).ok_or(Refused::NoMember(node))?;
            let is_late =
                matches!(step, RecoveryStep::NewLog(..)) && member.state != MemberState::Joining;
            if member.incarnation != incarnation || is_late {
                return Err(Refused::Outdated { node, incarnation });
            }
        }
        if let RecoveryStep::Inherit(InheritedLoss { partitions, .. }) = step
            && (partitions.is_empty() || partitions.iter().any(|id| self.assignment(id).is_none()))
        {
            return Err(Refused::Invalid("a loss of a partition that does not exist".into()));
        }
        let recovery = Arc::make_mut(&mut self.recovery);
        match *step {
            RecoveryStep::Unsynced(node, _, told) => drop(recovery.unsynced.insert(node, told)),
            RecoveryStep::Inherit(ref loss) => {
                recovery.losses.inherit(self.index + 1, loss.clone())
            }
            RecoveryStep::NewLog(node, _) => recovery.evidence.note_new_log(node),
            RecoveryStep::Disk(node, _, None) => drop(recovery.disks.remove(&node)),
            RecoveryStep::Disk(node, _, Some(ref report)) => {
                report.check()?;
                recovery.disks.insert(node, report.clone());
            }
            RecoveryStep::Space(node, _, report) => drop(self.spaces.insert(node, report)),
            RecoveryStep::Describe { index, at_ms, ticks } => {
                recovery.losses.describe(index, at_ms, ticks);
            }
            RecoveryStep::Restore => recovery.restored = self.index + 1,
            RecoveryStep::Alone(node) => self.go_on_alone(node, symbols),
            RecoveryStep::Clear(index) => {
                if index >= recovery.restored {
                    feeds.renew(Epoch(0), Epoch(core::mem::take(&mut recovery.restored)));
                }
                recovery.losses.clear(index.min(self.index));
                return Ok(vec![Event::LossesCleared]);
            }
        }
        Ok(Vec::new())
    }

    /// Forgets all about the disk of a member that was removed.
    pub(crate) fn forget_disk(&mut self, node: NodeId) {
        let recovery = Arc::make_mut(&mut self.recovery);
        recovery.disks.remove(&node);
        recovery.unsynced.remove(&node);
        self.spaces.remove(&node);
        recovery.evidence.forget(node);
        self.forget_unfinished(node);
    }
}
