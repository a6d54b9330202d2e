//! Copies of partitions that another node owns: how they are filled and repaired.
//!
//! Earlier ticks wait or are stored in their place. None of them count before all have arrived.

use super::super::terms::LaneOrigin;
use super::{Ledger, refusal};
use crate::replicate::incoming::{IncomingCopy, Pages};
use zepto_core::defect::Defect;
use zepto_core::limits::FIRST_SEQUENCE_MAX;
use zepto_core::slot::{self, Expired, Slot};
use zepto_core::{Incarnation, NodeId, PartitionId, Refusal};
use zepto_journal::Record;

impl Ledger {
    /// A lane begins to fill a copy. The old ticks from sequence `from` on are dropped, unless they
    /// were fetched and it `fetches` again.
    pub fn begin_fill(
        &mut self,
        partition: PartitionId,
        lane: &LaneOrigin,
        (from, unsettled, next): (u64, u64, u64),
        fetches: Option<u64>,
    ) -> Result<(), Refusal> {
        if next == 0 || next > FIRST_SEQUENCE_MAX || unsettled > next || from > unsettled {
            return Err(Refusal::Malformed);
        }
        self.is_latest(partition, lane)?;
        let fetched = self.partitions[partition].fetched.min(unsettled);
        let deleted = self.deleted(partition);
        let tail = if let Some(index) = fetches
            && fetched >= from.max(2)
            && self.deletions.has_all_after(deleted)
        {
            let index =
                if Defect::FillRevivesDeleted.planted() { index } else { index.min(deleted) };
            self.continue_after(partition, index);
            Some(fetched)
        } else if from > 1 {
            self.begin_catching_up(partition, from)?;
            Some(from)
        } else {
            self.close(partition);
            let epoch = self.epoch(partition);
            self.store.open_partition(partition, epoch, 1).map_err(|error| refusal(&error))?;
            self.partitions[partition].deleted = fetches.unwrap_or(epoch.0);
            self.record_open(partition);
            self.record(Record::Fill { partition, from: 1 });
            None
        };
        self.note_owner(partition, lane);
        let mut fill = IncomingCopy::new(lane.number, next, 0, unsettled);
        (fill.tail, fill.is_offered) = (tail, from > 1);
        self.partitions[partition].fetched = fetches.map_or(0, |_| tail.unwrap_or(1));
        if fetches.is_some() {
            fill.pages = Some(Pages::default());
            self.partitions.set_kept(partition, true);
        }
        self.partitions.begin_fill(partition, fill);
        self.counters.fills_begun += 1;
        Ok(())
    }

    /// A lane begins to repair an in-sync copy, which may lack unsettled ticks. The ticks here must
    /// be the first ones of the owner. That is certain if they came from this owner, or are just
    /// the settled ones; otherwise, both must have the same length.
    pub fn begin_repair(
        &mut self,
        partition: PartitionId,
        lane: &LaneOrigin,
        next: u64,
        unsettled: u64,
    ) -> Result<(), Refusal> {
        self.is_latest(partition, lane)?;
        if self.is_new_copy(partition) || self.partitions[partition].is_kept() {
            // An incomplete copy cannot be repaired.
            return Err(Refusal::OutOfOrder);
        }
        // An earlier repair does not count unless all of it has arrived.
        self.partitions.end_fill(partition);
        let mine = self.store.next_sequence(partition).ok_or(Refusal::OutOfOrder)?;
        let same = self.owner_of(partition) == Some((lane.node, lane.incarnation));
        let fits = same && (unsettled..=next).contains(&mine);
        if !fits && mine != next && mine != unsettled {
            return Err(Refusal::OutOfOrder);
        }
        self.note_owner(partition, lane);
        self.partitions
            .begin_fill(partition, IncomingCopy::new(lane.number, next, mine, unsettled));
        let epoch = self.epoch(partition);
        self.partitions[partition].deleted = self.partitions[partition].deleted.min(epoch.0);
        Ok(())
    }

    /// The owner whose ticks this copy has.
    fn owner_of(&self, partition: PartitionId) -> Option<(NodeId, Incarnation)> {
        self.partitions.get(partition)?.origin.map(|origin| (origin.node, origin.incarnation))
    }

    /// Fails if a later lane of the same owner has sent records about the partition. The owner has
    /// given up what an earlier lane still delivers, so it must not undo newer records.
    pub fn is_latest(&self, partition: PartitionId, lane: &LaneOrigin) -> Result<(), Refusal> {
        let from = (lane.node, lane.incarnation);
        let later =
            |seen: &LaneOrigin| (seen.node, seen.incarnation) == from && seen.number > lane.number;
        let outdated =
            self.partitions.get(partition).and_then(|one| one.origin.as_ref()).is_some_and(later);
        if outdated { Err(Refusal::StaleEpoch) } else { Ok(()) }
    }

    /// The copy has the ticks of this owner. A received commit watermark applies until the owner
    /// sends another one.
    pub fn note_owner(&mut self, partition: PartitionId, lane: &LaneOrigin) {
        self.partitions[partition].origin = Some(*lane);
    }

    /// Fails unless this lane fills the copy.
    pub fn is_filled_by(&self, partition: PartitionId, lane: u32) -> Result<(), Refusal> {
        match self.partitions.fill(partition) {
            Some(fill) if fill.lane == lane || Defect::LateRowsTaken.planted() => Ok(()),
            _ => Err(Refusal::StaleEpoch),
        }
    }

    /// Notes the last sequence that the owner has stored for a producer.
    pub fn accepted(
        &mut self,
        partition: PartitionId,
        lane: u32,
        producer: Option<u32>,
        last: u64,
    ) -> Result<(), Refusal> {
        self.is_filled_by(partition, lane)?;
        let producer = producer.ok_or(Refusal::UnknownProducer)?;
        if Defect::DedupeAheadOfContent.planted()
            && let Some(sequences) = self.producers.get_mut(producer)
        {
            sequences.accept(partition, last);
        }
        if let Some(fill) = self.partitions.fill_mut(partition) {
            fill.accepted.insert(producer, last);
        }
        Ok(())
    }

    /// Takes an earlier tick of a copy that is being filled.
    pub fn take_row(
        &mut self,
        slot: &Slot,
        partition: PartitionId,
        lane: u32,
    ) -> Result<(), Refusal> {
        self.is_filled_by(partition, lane)?;
        let Some(fill) = self.partitions.fill_mut(partition) else {
            return Err(Refusal::StaleEpoch);
        };
        if slot[0] >= fill.start {
            return Err(Refusal::OutOfOrder);
        }
        fill.rows += 1;
        self.counters.rows_filled += 1;
        let mut row = *slot;
        if Defect::SwitchWithoutComparison.planted() && row[0] % 4 == 3 && fill.kept == 0 {
            // The comparison would find that this tick is missing.
            return Ok(());
        }
        if Defect::CopyWithoutIdentity.planted() && fill.kept == 0 {
            row[0] = fill.rows;
        }
        if row[0] < fill.kept {
            if !Defect::RepairAppendsTwice.planted() {
                return Ok(());
            }
            row[0] = fill.next;
            fill.next += 1;
        }
        if row[0] >= fill.unsettled {
            return if self.partitions.hold(partition, row) {
                Ok(())
            } else {
                Err(Refusal::LimitReached)
            };
        }
        let is_new = fill.kept == 0;
        self.cut_tail(partition)?;
        self.backfill(&row, is_new)
    }

    /// Stores an earlier tick. A new copy may be of any size, so a full store takes none of it.
    pub(super) fn backfill(&mut self, row: &Slot, is_new_copy: bool) -> Result<(), Refusal> {
        if is_new_copy && self.disk_refuses() {
            return Err(Refusal::Overloaded);
        }
        let room = if is_new_copy { self.store.check_room_for_copy() } else { Ok(()) };
        let stored = room.and_then(|()| self.store.backfill(&slot::tick_of(row)));
        stored.map_err(|error| refusal(&error))?;
        self.journal.iter_mut().for_each(|journal| journal.row(row));
        Ok(())
    }

    /// The owner has dropped ticks before it sent them. Older ticks of their series must go too.
    pub fn expired(
        &mut self,
        partition: PartitionId,
        lane: u32,
        ticks: Expired,
    ) -> Result<(), Refusal> {
        self.is_filled_by(partition, lane)?;
        self.cut_tail(partition)?;
        let Expired { table, symbol, below } = ticks;
        let series = self.store.backfill_series(table, symbol).map_err(|error| refusal(&error))?;
        let Some(fill) = self.partitions.fill_mut(partition) else {
            return Err(Refusal::StaleEpoch);
        };
        if self.store.partition_of(series) != partition || below > fill.start {
            return Err(Refusal::Malformed);
        }
        if fill.kept == 0 && below <= fill.unsettled {
            self.drop_expired(ticks);
        } else if below > fill.kept {
            fill.expired.insert((table, symbol), below);
        }
        Ok(())
    }

    /// Drops all that a new copy has of a series.
    pub(super) fn drop_expired(&mut self, ticks: Expired) {
        if !Defect::CopyKeepsExpired.planted() {
            self.store.drop_series(ticks);
        }
        self.store.note_expired(ticks);
        self.record(Record::Expired(ticks));
    }

    /// All rows have arrived. The waiting ticks are stored behind them.
    pub fn end_fill(
        &mut self,
        partition: PartitionId,
        lane: u32,
        rows: u64,
    ) -> Result<(), Refusal> {
        self.is_filled_by(partition, lane)?;
        let Some(fill) = self.partitions.fill(partition) else { return Err(Refusal::StaleEpoch) };
        if fill.rows != rows {
            self.cancel_fill(partition, lane);
            return Err(Refusal::OutOfOrder);
        }
        self.check_pages(partition)?;
        self.cut_tail(partition)?;
        let Some(mut fill) = self.partitions.end_fill(partition) else {
            return Err(Refusal::StaleEpoch);
        };
        fill.drop_expired();
        for (&(table, symbol), &below) in &fill.expired {
            self.store.drop_series(Expired { table, symbol, below });
            self.record(Record::Expired(Expired { table, symbol, below }));
        }
        if fill.kept > 0 {
            // A copy that may be in sync takes all ticks or none: half of them cannot be removed
            // again, and without the old ones, settled ticks would have one copy less.
            self.store.ensure_room(fill.waiting_rows()).map_err(|error| refusal(&error))?;
        }
        fill.waiting.sort_by_key(|row| row[0]);
        for row in &fill.waiting {
            if let Err(reason) = self.backfill(row, fill.kept == 0) {
                self.abandon(partition, &fill);
                return Err(reason);
            }
        }
        self.store.resume(partition, fill.next).map_err(|error| refusal(&error))?;
        for ((table, symbol), below) in fill.expired {
            self.store.note_expired(Expired { table, symbol, below });
        }
        for (index, last) in fill.accepted {
            let Some(sequences) = self.producers.get_mut(index) else { continue };
            sequences.accept(partition, last);
            if let Some(journal) = &mut self.journal {
                journal.introduce(index, sequences.producer());
                journal.record(Record::Accepted { index, partition, last });
            }
        }
        if fill.kept != fill.next {
            self.record(Record::Filled { partition, end: fill.next });
        }
        self.partitions.set_kept(partition, false);
        self.apply_deletions(partition);
        Ok(())
    }

    /// A fill has failed. A new copy frees its memory. An offered one may have the only sound
    /// history, so it stays.
    pub(super) fn abandon(&mut self, partition: PartitionId, fill: &IncomingCopy) {
        if fill.is_offered { self.drop_loose_rows(partition, fill) } else { self.close(partition) }
    }

    /// Drops the rows that a failed fill has stored behind the end of a copy that stays. They would
    /// never be evicted.
    fn drop_loose_rows(&mut self, partition: PartitionId, fill: &IncomingCopy) {
        let has_rows = fill.tail.is_none() && self.store.has_history();
        if let Some(end) = self.store.next_sequence(partition).filter(|_| has_rows)
            && let Err(reason) = self.cut_back(partition, end)
        {
            tracing::error!(%partition, %reason, "cannot cut off the rows of a fill");
        }
    }

    /// A lane from an owner is gone. A copy that it was repairing stays as it was before; an
    /// incomplete copy is dropped.
    pub fn forget_receive_lane(&mut self, lane: u32) {
        for partition in self.partitions.ids() {
            self.cancel_fill(partition, lane);
        }
    }

    /// Ends a backfill or repair by a lane, and drops the copy if it is incomplete. One that was
    /// catching up or fetching stays, so that the next attempt goes on with it.
    pub fn cancel_fill(&mut self, partition: PartitionId, lane: u32) {
        if self.partitions.fill(partition).is_none_or(|fill| fill.lane != lane) {
            return;
        }
        match self.partitions.end_fill(partition).filter(|fill| fill.kept == 0) {
            Some(fill) if self.partitions[partition].is_kept() => {
                self.drop_loose_rows(partition, &fill)
            }
            Some(_) => self.close(partition),
            None => {}
        }
        self.apply_deletions(partition);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{P, row, with_role};
    use super::*;
    use crate::ledger::role::PartitionRole;

    fn lane(number: u32) -> LaneOrigin {
        LaneOrigin { number, node: NodeId(1), incarnation: Incarnation(1) }
    }

    #[test]
    fn replaced_lane_cannot_change_copy() {
        let (mut ledger, symbol) = with_role(PartitionRole::Filling);
        ledger.begin_fill(P, &lane(1), (0, 3, 3), None).unwrap();
        ledger.take_row(&row(symbol, 1), P, 1).unwrap();
        // The owner lost this lane, and fills the copy again through the next one.
        ledger.begin_fill(P, &lane(2), (0, 4, 4), None).unwrap();
        let stale = Err(Refusal::StaleEpoch);
        assert_eq!(ledger.take_row(&row(symbol, 2), P, 1), stale);
        assert_eq!(ledger.accepted(P, 1, Some(0), 2), stale);
        assert_eq!(ledger.end_fill(P, 1, 0), stale);
        assert_eq!(ledger.begin_fill(P, &lane(1), (0, 3, 3), None), stale);
        assert_eq!(ledger.begin_repair(P, &lane(1), 3, 3), stale);
        // The end of the old lane does not end the new backfill either.
        ledger.forget_receive_lane(1);
        (1..4).for_each(|sequence| ledger.take_row(&row(symbol, sequence), P, 2).unwrap());
        ledger.end_fill(P, 2, 3).unwrap();
        assert_eq!(ledger.store.next_sequence(P), Some(4));
    }

    /// The first repair after a switch is refused if the replica already has a later view.
    #[test]
    fn former_owner_keeps_its_copy_although_the_next_one_has_taken_ticks() {
        let (mut ledger, symbol) = with_role(PartitionRole::Replica);
        ledger.begin_fill(P, &lane(1), (0, 3, 3), None).unwrap();
        (1..3).for_each(|sequence| ledger.take_row(&row(symbol, sequence), P, 1).unwrap());
        ledger.end_fill(P, 1, 2).unwrap();
        let next = LaneOrigin { node: NodeId(2), ..lane(2) };
        let differs = Err(Refusal::OutOfOrder);
        assert_eq!(ledger.begin_repair(P, &next, 5, 2), differs, "its last tick may be another");
        assert_eq!(ledger.begin_repair(P, &next, 5, 4), differs, "it lacks a settled tick");
        ledger.begin_repair(P, &next, 5, 3).unwrap();
        (3..5).for_each(|sequence| ledger.take_row(&row(symbol, sequence), P, 2).unwrap());
        ledger.end_fill(P, 2, 2).unwrap();
        assert_eq!(ledger.store.next_sequence(P), Some(5));
    }

    #[test]
    fn freeze_includes_frozen_partitions() {
        let (mut ledger, _) = with_role(PartitionRole::Owner);
        assert_eq!(ledger.freeze(&[P, PartitionId(1)]), [P]);
        assert_eq!(ledger.freeze(&[P, PartitionId(1)]), [P], "its thaw was lost");
        ledger.thaw(&[P]);
        assert_eq!(ledger.role(P), PartitionRole::Owner);
    }
}
