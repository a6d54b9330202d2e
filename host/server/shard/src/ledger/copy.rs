//! Copies of partitions that another node owns: how far they are, and which lane may write to them.

use super::{CopyWriter, Ledger};
use crate::terms::LaneOrigin;
use zepto_core::defect::Defect;
use zepto_core::{Incarnation, NodeId, PartitionId, Refusal};

impl Ledger {
    /// The writer that fills or repairs the copy of a partition.
    #[inline]
    pub fn copy_mut(&mut self, partition: PartitionId) -> CopyWriter<'_> {
        CopyWriter { ledger: self, partition }
    }

    /// The owner whose ticks this copy has.
    pub(super) fn owner_of(&self, partition: PartitionId) -> Option<(NodeId, Incarnation)> {
        self.partitions.get(partition)?.origin.map(|origin| (origin.node, origin.incarnation))
    }

    /// Fails if a later lane of the same owner has sent records about the partition. The owner has
    /// given up what an earlier lane still delivers, so it must not undo newer records.
    pub fn check_latest_lane(
        &self,
        partition: PartitionId,
        lane: &LaneOrigin,
    ) -> Result<(), Refusal> {
        let from = (lane.node, lane.incarnation);
        let later =
            |seen: &LaneOrigin| (seen.node, seen.incarnation) == from && seen.number > lane.number;
        let outdated =
            self.partitions.get(partition).and_then(|one| one.origin.as_ref()).is_some_and(later);
        if outdated { Err(Refusal::StaleEpoch) } else { Ok(()) }
    }

    /// Records that the copy's ticks come from the owner at the other end of `lane`. A received
    /// commit watermark applies until the owner sends another one.
    pub fn note_owner(&mut self, partition: PartitionId, lane: &LaneOrigin) {
        self.partitions[partition].origin = Some(*lane);
    }

    /// Fails unless this lane fills the copy.
    pub fn check_filled_by(&self, partition: PartitionId, lane: u32) -> Result<(), Refusal> {
        match self.partitions.fill(partition) {
            Some(fill) if fill.lane == lane || Defect::LateRowsTaken.planted() => Ok(()),
            _ => Err(Refusal::StaleEpoch),
        }
    }

    /// A lane from an owner is gone. A copy that it was repairing stays as it was before; an
    /// incomplete copy is dropped.
    pub fn forget_receive_lane(&mut self, lane: u32) {
        for partition in self.partitions.ids() {
            self.copy_mut(partition).cancel_fill(lane);
        }
    }

    /// Whether ticks of a copy are still arriving or waiting.
    pub fn is_incoming(&self, partition: PartitionId) -> bool {
        self.partitions.get(partition).is_some_and(|one| one.is_incoming())
    }

    /// Whether a copy is here, gets no earlier ticks, and is not just kept from the journal.
    pub fn is_complete(&self, partition: PartitionId) -> bool {
        self.store.is_open(partition)
            && self.partitions.get(partition).is_some_and(|one| one.is_current())
    }

    /// Whether a copy is being filled, rather than repaired.
    pub fn is_new_copy(&self, partition: PartitionId) -> bool {
        self.partitions.fill(partition).is_some_and(|fill| fill.kept == 0)
    }

    /// The sequence of a replica's next tick; `None` if this lane may not send one.
    pub fn next_of(&self, partition: PartitionId, lane: u32) -> Option<u64> {
        match self.partitions.fill(partition) {
            Some(fill) => (fill.lane == lane).then_some(fill.next),
            None => self.store.next_sequence(partition),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{P, row, with_role};
    use super::*;
    use crate::ledger::role::PartitionRole;
    use zepto_core::dedupe::Producers;
    use zepto_core::slot::BeginFill;
    use zepto_core::time::Nanos;
    use zepto_core::{Epoch, ProducerId};

    /// Runs one step of a fill, and checks the invariants.
    fn step<T>(ledger: &mut Ledger, step: impl FnOnce(&mut CopyWriter<'_>) -> T) -> T {
        let result = step(&mut ledger.copy_mut(P));
        ledger.check();
        result
    }

    /// Begins a fill from nothing, whose ticks below `next` are all settled.
    fn fill_below(next: u64) -> BeginFill {
        BeginFill {
            partition: P,
            epoch: Epoch(3),
            next,
            unsettled: next,
            keep: false,
            from: 0,
            fetches: None,
        }
    }

    fn lane(number: u32) -> LaneOrigin {
        LaneOrigin { number, node: NodeId(1), incarnation: Incarnation(1) }
    }

    #[test]
    fn replaced_lane_cannot_change_copy() {
        let (mut ledger, symbol) = with_role(PartitionRole::Filling);
        step(&mut ledger, |copy| copy.begin_fill(&lane(1), fill_below(3))).unwrap();
        step(&mut ledger, |copy| copy.take_row(&row(symbol, 1), 1)).unwrap();
        // The owner lost this lane, and fills the copy again through the next one.
        step(&mut ledger, |copy| copy.begin_fill(&lane(2), fill_below(4))).unwrap();
        let stale = Err(Refusal::StaleEpoch);
        assert_eq!(step(&mut ledger, |copy| copy.take_row(&row(symbol, 2), 1)), stale);
        assert_eq!(step(&mut ledger, |copy| copy.accepted(1, Some(0), 2)), stale);
        assert_eq!(step(&mut ledger, |copy| copy.end_fill(1, 0)), stale);
        assert_eq!(step(&mut ledger, |copy| copy.begin_fill(&lane(1), fill_below(3))), stale);
        assert_eq!(step(&mut ledger, |copy| copy.begin_repair(&lane(1), 3, 3)), stale);
        // The end of the old lane does not end the new backfill either.
        ledger.forget_receive_lane(1);
        ledger.check();
        (1..4).for_each(|sequence| {
            step(&mut ledger, |copy| copy.take_row(&row(symbol, sequence), 2)).unwrap()
        });
        step(&mut ledger, |copy| copy.end_fill(2, 3)).unwrap();
        assert_eq!(ledger.store.next_sequence(P), Some(4));
    }

    #[test]
    fn producer_that_gets_a_place_during_a_fill_inherits_no_sequence() {
        let (mut ledger, _) = with_role(PartitionRole::Filling);
        ledger.producers = Producers::new(1);
        let place = ledger.producers.bind_replicated(ProducerId(7), Nanos(0)).unwrap();
        step(&mut ledger, |copy| copy.begin_fill(&lane(1), fill_below(1))).unwrap();
        step(&mut ledger, |copy| copy.accepted(1, Some(place), 5)).unwrap();
        ledger.producers.close_replicated(place, Nanos(0));
        assert_eq!(ledger.producers.bind_replicated(ProducerId(8), Nanos(0)), Ok(place));
        step(&mut ledger, |copy| copy.end_fill(1, 0)).unwrap();
        assert_eq!(ledger.producers.last_of(ProducerId(8), P), 0);
    }

    /// The first repair after a switch is refused if the replica already has a later view.
    #[test]
    fn former_owner_keeps_its_copy_although_the_next_one_has_taken_ticks() {
        let (mut ledger, symbol) = with_role(PartitionRole::Filling);
        step(&mut ledger, |copy| copy.begin_fill(&lane(1), fill_below(3))).unwrap();
        (1..3).for_each(|sequence| {
            step(&mut ledger, |copy| copy.take_row(&row(symbol, sequence), 1)).unwrap()
        });
        step(&mut ledger, |copy| copy.end_fill(1, 2)).unwrap();
        ledger.partitions[P].role = PartitionRole::Replica;
        let next = LaneOrigin { node: NodeId(2), ..lane(2) };
        let differs = Err(Refusal::OutOfOrder);
        assert_eq!(
            step(&mut ledger, |copy| copy.begin_repair(&next, 5, 2)),
            differs,
            "its last tick may be another"
        );
        assert_eq!(
            step(&mut ledger, |copy| copy.begin_repair(&next, 5, 4)),
            differs,
            "it lacks a settled tick"
        );
        step(&mut ledger, |copy| copy.begin_repair(&next, 5, 3)).unwrap();
        (3..5).for_each(|sequence| {
            step(&mut ledger, |copy| copy.take_row(&row(symbol, sequence), 2)).unwrap()
        });
        step(&mut ledger, |copy| copy.end_fill(2, 2)).unwrap();
        assert_eq!(ledger.store.next_sequence(P), Some(5));
    }

    #[test]
    fn freeze_includes_frozen_partitions() {
        let (mut ledger, _) = with_role(PartitionRole::Owner);
        assert_eq!(ledger.freeze(&[P, PartitionId(1)]), [P]);
        assert_eq!(ledger.freeze(&[P, PartitionId(1)]), [P], "its thaw was lost");
        ledger.check();
        ledger.thaw(&[P]);
        ledger.check();
        assert_eq!(ledger.role(P), PartitionRole::Owner);
    }
}
