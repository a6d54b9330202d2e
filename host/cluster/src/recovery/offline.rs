//! Partitions without a running copy, and how they go on. Part of `apply`.

use super::choice::Absent;
use crate::topology::Event;
use crate::topology::copies::{Tally, count};
use crate::topology::{Assignment, Member, Placement, Refused};
use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, NodeId, PartitionId};
use zepto_core::partitions::Partitions;

/// What would become of the offline partitions if an operator gave up their missing holders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forecast {
    /// The partitions that would go on from the journal of a running node.
    pub shortened: Partitions,
    /// The most ticks that these journals have of them.
    pub ticks: u64,
    /// The partitions that would begin empty, and get what snapshots have.
    pub emptied: Partitions,
}

impl Placement {
    /// Tries [`Command::Recover`](crate::topology::Command::Recover) on a copy.
    pub fn forecast_recovery(&self) -> Forecast {
        let offline: Partitions = self.offline().collect();
        if offline.is_empty() {
            return Forecast::default();
        }
        let mut after = self.clone();
        after.choose_owners(Epoch(self.index + 1), None, Absent::GivenUp);
        let emptied: Partitions = after.offline().collect();
        let shortened = offline.without(&emptied);
        let ticks = shortened.iter().filter_map(|partition| {
            Some(self.journals.offered(after.assignment(partition)?.owner()?, partition)?.end - 1)
        });
        Forecast { ticks: ticks.fold(0, u64::saturating_add), shortened, emptied }
    }

    /// Whether a partition has fewer whole copies than declared.
    pub fn is_short_of_copies(&self, partition: PartitionId) -> bool {
        self.assignment(partition).is_some_and(|it| it.in_sync().count() < usize::from(self.copies))
            || self.is_repairing(partition)
    }

    /// Offline partitions: the owner is gone, and no other member was in sync.
    pub fn offline(&self) -> impl Iterator<Item = PartitionId> + '_ {
        let partitions = self.assignments.iter().zip((0u32..).map(PartitionId));
        let gone = |owner: NodeId| !self.member(owner).is_some_and(Member::takes_part);
        partitions.filter(move |(a, _)| a.owner().is_some_and(gone)).map(|(_, p)| p)
    }

    /// An operator gives up the missing holders of the offline partitions. These go on from the
    /// best journal, or begin empty elsewhere.
    pub(crate) fn recover(&mut self, epoch: Epoch, partitions: u32) -> Result<Vec<Event>, Refused> {
        let offline: Vec<PartitionId> = self.offline().collect();
        if offline.is_empty() || offline.len() != partitions as usize {
            let text = format!("{} partitions are offline, not {partitions}", offline.len());
            return Err(Refused::Invalid(text));
        }
        self.check_takers()?;
        let mut events = self.choose_owners(epoch, None, Absent::GivenUp);
        let offline: Vec<PartitionId> = self.offline().collect();
        events.extend(self.reassign_offline(epoch, &offline)?);
        self.give_up_absent_holders(&offline);
        Ok(events)
    }

    pub(crate) fn check_takers(&self) -> Result<(), Refused> {
        if self.members.iter().any(Member::can_hold) {
            Ok(())
        } else {
            Err(Refused::Invalid("no active member can take the partitions".into()))
        }
    }

    /// Gives the partitions whose last running copy is gone to eligible holders, and counts those
    /// that stay offline.
    pub(crate) fn resume_without(
        &mut self,
        epoch: Epoch,
        gone: NodeId,
        tally: &mut Tally,
    ) -> Vec<Event> {
        let events = self.choose_owners(epoch, None, Absent::Awaited);
        if !events.is_empty() {
            let left = self.owned_by(gone).count();
            tally.offline = Vec::from_iter((left > 0).then_some((gone, left)));
            self.prefer_offered(epoch, |_| false, tally);
            self.spread(epoch, tally);
        }
        events
    }

    /// Gives offline partitions to active members, where they begin empty and await their ticks.
    pub(crate) fn reassign_offline(
        &mut self,
        epoch: Epoch,
        offline: &[PartitionId],
    ) -> Result<Vec<Event>, Refused> {
        self.check_takers()?;
        self.await_ticks(epoch, offline);
        let mut lost = Vec::new();
        for partition in offline {
            count(&mut lost, self.assignments[partition.0 as usize].copies[0]);
        }
        let lost = lost.into_iter();
        let lost = lost.map(|(node, partitions)| Event::DataLost { node, partitions });
        Ok(lost.chain(self.assign_again(epoch, offline)).collect())
    }

    /// Forgets who has held these partitions, and spreads them over the active members.
    pub(crate) fn assign_again(&mut self, epoch: Epoch, partitions: &[PartitionId]) -> Vec<Event> {
        for partition in partitions {
            self.release(*partition);
            self.assignments[partition.0 as usize] = Assignment::NOBODY;
        }
        let mut tally = Tally::default();
        self.spread(epoch, &mut tally);
        tally.events()
    }
}
