//! Fills and repairs the copy of a partition that another node owns.
//!
//! A *fill* brings a new or outdated copy all ticks that it lacks. A *repair* brings an in-sync
//! copy the unsettled ones. The owner sends `BeginFill`, then earlier ticks as rows, mixed with new
//! ticks, and then `Filled`. Settled rows are stored at once. All others wait, and are stored in
//! order at the end.

use super::partitions::Partition;
use super::role::PartitionRole;
use super::{Ledger, refusal};
use crate::replicate::incoming::{IncomingCopy, LapStart, Pages};
use crate::terms::LaneOrigin;
use std::collections::BTreeMap;
use zepto_core::ProducerId;
use zepto_core::dedupe::advance;
use zepto_core::defect::Defect;
use zepto_core::limits::FIRST_SEQUENCE_MAX;
use zepto_core::slot::{self, BeginFill, Expired, Slot};
use zepto_core::{PartitionId, Refusal};
use zepto_journal::Record;

/// Writes to the copy of one partition what its owner sends for a fill or a repair.
pub(crate) struct CopyWriter<'a> {
    pub(super) ledger: &'a mut Ledger,
    pub(super) partition: PartitionId,
}

impl CopyWriter<'_> {
    pub(super) fn state(&mut self) -> &mut Partition {
        &mut self.ledger.partitions[self.partition]
    }

    /// The running fill or repair.
    pub(super) fn fill(&self) -> Option<&IncomingCopy> {
        self.ledger.partitions.fill(self.partition)
    }

    pub(super) fn fill_mut(&mut self) -> Option<&mut IncomingCopy> {
        self.ledger.partitions.fill_mut(self.partition)
    }

    /// A lane begins to fill the copy. The copy starts from the first of these that applies:
    ///
    /// 1. the settled pages of an interrupted fill, if the new one fetches, too;
    /// 2. its own ticks below `begin.from`, if the owner lets it catch up;
    /// 3. nothing, although its unsettled ticks stay until the owner's arrive.
    ///
    /// The caller has checked that the role is `Filling`.
    pub fn begin_fill(&mut self, lane: &LaneOrigin, begin: BeginFill) -> Result<(), Refusal> {
        let partition = self.partition;
        let role = self.ledger.role(partition);
        assert_eq!(role, PartitionRole::Filling, "a fill must not replace an in-sync copy");
        let BeginFill { from, unsettled, next, fetches, .. } = begin;
        if next == 0 || next > FIRST_SEQUENCE_MAX || unsettled > next || from > unsettled {
            return Err(Refusal::Malformed);
        }
        self.ledger.check_latest_lane(partition, lane)?;
        let fetched = self.state().fetched.min(unsettled);
        let deleted = self.ledger.deleted(partition);
        let tail = if let Some(index) = fetches
            && fetched >= from.max(2)
            && self.ledger.deletions.has_all_after(deleted)
        {
            let index =
                if Defect::FillRevivesDeleted.planted() { index } else { index.min(deleted) };
            self.continue_after(index);
            Some(fetched)
        } else if from > 1 {
            self.begin_catching_up(from)?;
            Some(from)
        } else if self.has_only_a_tail() {
            self.begin_catching_up(1)?;
            Some(1)
        } else {
            self.ledger.close(partition);
            let epoch = self.ledger.epoch(partition);
            self.ledger
                .store
                .open_partition(partition, epoch, 1)
                .map_err(|error| refusal(&error))?;
            self.state().deleted = fetches.unwrap_or(epoch.0);
            self.ledger.record_open(partition);
            self.ledger.record(Record::Fill { partition, from: 1 });
            None
        };
        self.ledger.note_owner(partition, lane);
        let mut fill = IncomingCopy::new(lane.number, next, 0, unsettled);
        fill.tail = tail;
        fill.is_offered = from > 1 || tail == Some(1);
        self.state().fetched = fetches.map_or(0, |_| tail.unwrap_or(1));
        if fetches.is_some() {
            fill.pages = Some(Pages::default());
            self.ledger.partitions.set_kept(partition, true);
        }
        self.ledger.partitions.begin_fill(partition, fill);
        self.ledger.counters.fills_begun += 1;
        Ok(())
    }

    /// Whether the copy was kept with ticks of the owner's history, none of which is settled.
    fn has_only_a_tail(&self) -> bool {
        let ledger = &*self.ledger;
        let partition = self.partition;
        let state = &ledger.partitions[partition];
        let Some(journal) = &ledger.journal else { return false };
        let can_catch_up = journal.copy(partition).is_some_and(|copy| {
            copy.settled == 1
                && copy.base_epoch == ledger.base_epoch(partition)
                && ledger.deletions.has_all_after(copy.deleted)
        });
        can_catch_up
            && state.is_kept()
            && state.aside.is_none()
            && journal.holes(partition).is_empty()
            && ledger.store.next_sequence(partition) > Some(1)
    }

    /// Begins to catch up: the copy keeps its ticks below `from`, which must be settled.
    fn begin_catching_up(&mut self, from: u64) -> Result<(), Refusal> {
        let partition = self.partition;
        let epoch = self.ledger.epoch(partition);
        let copy =
            self.ledger.journal.as_ref().and_then(|journal| journal.copy(partition)).copied();
        let base_epoch = self.ledger.base_epoch(partition);
        let aside = self.state().aside;
        let shares = |earlier| {
            self.ledger
                .view
                .as_ref()
                .and_then(|view| view.placement().shared_below(partition, earlier))
                >= Some(from)
                && aside.is_none_or(|aside| earlier != base_epoch && aside.from >= from)
        };
        let copy = copy.filter(|copy| {
            shares(copy.base_epoch)
                && (copy.settled >= from || Defect::UnsettledTailKept.planted())
                && self.ledger.deletions.has_all_after(copy.deleted)
                || Defect::FillMixesHistories.planted()
        });
        let copy = copy.ok_or(Refusal::OutOfOrder)?;
        if aside.is_some() || copy.base_epoch != base_epoch {
            self.ledger.set_aside(partition);
            self.ledger.cut_back(partition, from)?;
        }
        self.continue_after(copy.deleted.min(epoch.0));
        if copy.base_epoch != base_epoch {
            // Earlier deletions may name sequences that the partition has used again.
            if !self.ledger.delete_up_to(partition, base_epoch.0) {
                return Err(Refusal::Overloaded);
            }
            self.ledger.record(Record::Rebase { partition, base_epoch });
        }
        Ok(())
    }

    /// Keeps a copy for a fill, at whose end it carries out the deletions after an index.
    fn continue_after(&mut self, index: u64) {
        let partition = self.partition;
        self.ledger.partitions.set_kept(partition, true);
        self.state().deleted = index;
        self.ledger.record(Record::Deleted { partition, index });
        self.state().received_watermark = None;
        self.state().lap_start = LapStart::default();
        self.ledger.set_epoch(partition, self.ledger.epoch(partition));
    }

    /// Cuts off the [tail](crate::replicate::incoming::IncomingCopy::tail) of a copy, before a fill
    /// changes it.
    pub(super) fn cut_tail(&mut self) -> Result<(), Refusal> {
        let partition = self.partition;
        if let Some(from) = self.fill().and_then(|fill| fill.tail) {
            self.ledger.cut_back(partition, from)?;
            self.fill_mut().into_iter().for_each(|fill| fill.tail = None);
        }
        Ok(())
    }

    /// A lane begins to repair an in-sync copy, which may lack unsettled ticks. The ticks here must
    /// be the first ones of the owner. That is certain if they came from this owner, or are just
    /// the settled ones; otherwise, both must have the same length.
    pub fn begin_repair(
        &mut self,
        lane: &LaneOrigin,
        next: u64,
        unsettled: u64,
    ) -> Result<(), Refusal> {
        let partition = self.partition;
        self.ledger.check_latest_lane(partition, lane)?;
        if self.ledger.is_new_copy(partition) || self.state().is_kept() {
            // An incomplete copy cannot be repaired.
            return Err(Refusal::OutOfOrder);
        }
        // An earlier repair does not count unless all of it has arrived.
        self.ledger.partitions.end_fill(partition);
        let mine = self.ledger.store.next_sequence(partition).ok_or(Refusal::OutOfOrder)?;
        let same = self.ledger.owner_of(partition) == Some((lane.node, lane.incarnation));
        let fits = same && (unsettled..=next).contains(&mine);
        if !fits && mine != next && mine != unsettled {
            return Err(Refusal::OutOfOrder);
        }
        self.ledger.note_owner(partition, lane);
        self.ledger
            .partitions
            .begin_fill(partition, IncomingCopy::new(lane.number, next, mine, unsettled));
        let epoch = self.ledger.epoch(partition);
        self.state().deleted = self.state().deleted.min(epoch.0);
        Ok(())
    }

    /// Notes the last sequence that the owner has stored for a producer.
    pub fn accepted(&mut self, lane: u32, producer: Option<u32>, last: u64) -> Result<(), Refusal> {
        let partition = self.partition;
        self.ledger.check_filled_by(partition, lane)?;
        let sequences = producer.and_then(|index| self.ledger.producers.get_mut(index));
        let sequences = sequences.ok_or(Refusal::UnknownProducer)?;
        if Defect::DedupeAheadOfContent.planted() {
            sequences.accept(partition, last);
        }
        let producer = sequences.producer();
        if let Some(fill) = self.fill_mut() {
            fill.accepted.insert(producer, last);
        }
        Ok(())
    }

    /// Buffers a new tick of a copy that is being filled, until the earlier ticks have arrived.
    pub fn hold(&mut self, slot: &Slot, producer: u32) -> Result<(), Refusal> {
        let partition = self.partition;
        let producer = self.ledger.producers.get_mut(producer);
        let producer = producer.ok_or(Refusal::UnknownProducer)?.producer();
        let mut row = *slot;
        row[0] = self.fill().map_or(0, |fill| fill.next);
        if !self.ledger.partitions.hold(partition, row) {
            return Err(Refusal::LimitReached);
        }
        if let Some(fill) = self.fill_mut() {
            fill.next += 1;
            advance(fill.accepted.entry(producer).or_default(), slot::producer_of(slot).1);
        }
        self.ledger.counters.replicated += 1;
        Ok(())
    }

    /// Takes an earlier tick of a copy that is being filled.
    pub fn take_row(&mut self, slot: &Slot, lane: u32) -> Result<(), Refusal> {
        let partition = self.partition;
        self.ledger.check_filled_by(partition, lane)?;
        let Some(fill) = self.ledger.partitions.fill_mut(partition) else {
            return Err(Refusal::StaleEpoch);
        };
        if slot[0] >= fill.start {
            return Err(Refusal::OutOfOrder);
        }
        fill.rows += 1;
        self.ledger.counters.rows_filled += 1;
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
            return if self.ledger.partitions.hold(partition, row) {
                Ok(())
            } else {
                Err(Refusal::LimitReached)
            };
        }
        let is_new = fill.kept == 0;
        self.cut_tail()?;
        self.backfill(&row, is_new)
    }

    /// Stores an earlier tick. A new copy may be of any size, so a full store refuses its rows.
    pub(super) fn backfill(&mut self, row: &Slot, is_new_copy: bool) -> Result<(), Refusal> {
        if is_new_copy && self.ledger.disk_refuses() {
            return Err(Refusal::Overloaded);
        }
        let room = if is_new_copy { self.ledger.store.check_room_for_copy() } else { Ok(()) };
        let stored = room.and_then(|()| self.ledger.store.backfill(&slot::tick_of(row)));
        stored.map_err(|error| refusal(&error))?;
        self.ledger.journal.iter_mut().for_each(|journal| journal.row(row));
        Ok(())
    }

    /// The owner has dropped ticks before it sent them. Older ticks of their series must go too.
    pub fn expired(&mut self, lane: u32, ticks: Expired) -> Result<(), Refusal> {
        let partition = self.partition;
        self.ledger.check_filled_by(partition, lane)?;
        self.cut_tail()?;
        let Expired { table, symbol, below } = ticks;
        let series =
            self.ledger.store.backfill_series(table, symbol).map_err(|error| refusal(&error))?;
        let Some(fill) = self.ledger.partitions.fill_mut(partition) else {
            return Err(Refusal::StaleEpoch);
        };
        if self.ledger.store.partition_of(series) != partition || below > fill.start {
            return Err(Refusal::Malformed);
        }
        if fill.kept == 0 && below <= fill.unsettled {
            self.drop_expired(ticks)?;
        } else if below > fill.kept {
            fill.expired.insert((table, symbol), below);
        }
        Ok(())
    }

    /// Drops all that a new copy has of a series.
    pub(super) fn drop_expired(&mut self, ticks: Expired) -> Result<(), Refusal> {
        if !Defect::CopyKeepsExpired.planted() {
            self.ledger.store.drop_series(ticks).map_err(|error| refusal(&error))?;
        }
        self.ledger.store.note_expired(ticks);
        self.ledger.record(Record::Expired(ticks));
        Ok(())
    }

    /// All rows have arrived. The waiting ticks are stored behind them.
    pub fn end_fill(&mut self, lane: u32, rows: u64) -> Result<(), Refusal> {
        let partition = self.partition;
        self.ledger.check_filled_by(partition, lane)?;
        let Some(fill) = self.fill() else { return Err(Refusal::StaleEpoch) };
        if fill.rows != rows {
            self.cancel_fill(lane);
            return Err(Refusal::OutOfOrder);
        }
        self.check_pages()?;
        self.cut_tail()?;
        let Some(mut fill) = self.ledger.partitions.end_fill(partition) else {
            return Err(Refusal::StaleEpoch);
        };
        self.store_waiting(&mut fill)?;
        self.ledger.store.resume(partition, fill.next).map_err(|error| refusal(&error))?;
        for ((table, symbol), below) in fill.expired {
            self.ledger.store.note_expired(Expired { table, symbol, below });
        }
        self.adopt_producers(fill.accepted);
        if fill.kept != fill.next {
            self.ledger.record(Record::Filled { partition, end: fill.next });
        }
        self.ledger.partitions.set_kept(partition, false);
        self.ledger.apply_deletions(partition);
        Ok(())
    }

    /// Stores the rows that have waited for the end of a fill, unless the owner has dropped them.
    fn store_waiting(&mut self, fill: &mut IncomingCopy) -> Result<(), Refusal> {
        fill.drop_expired();
        for (&(table, symbol), &below) in &fill.expired {
            let ticks = Expired { table, symbol, below };
            self.ledger.store.drop_series(ticks).map_err(|error| refusal(&error))?;
            self.ledger.record(Record::Expired(ticks));
        }
        if fill.kept > 0 {
            // A copy that may be in sync takes all ticks or none: half of them cannot be removed
            // again, and without the old ones, settled ticks would have one copy less.
            self.ledger.store.ensure_room(fill.waiting_rows()).map_err(|error| refusal(&error))?;
        }
        fill.waiting.sort_by_key(|row| row[0]);
        for row in &fill.waiting {
            if let Err(reason) = self.backfill(row, fill.kept == 0) {
                self.abandon(fill);
                return Err(reason);
            }
        }
        Ok(())
    }

    /// Takes over the last sequences of the producers, now that the copy has their ticks.
    fn adopt_producers(&mut self, accepted: BTreeMap<ProducerId, u64>) {
        let partition = self.partition;
        for (producer, last) in accepted {
            // A producer may have closed and been forgotten meanwhile.
            let Some(index) = self.ledger.producers.index_of(producer) else { continue };
            let Some(sequences) = self.ledger.producers.get_mut(index) else { continue };
            sequences.accept(partition, last);
            if let Some(journal) = &mut self.ledger.journal {
                journal.introduce(index, producer);
                journal.record(Record::Accepted { index, partition, last });
            }
        }
    }

    /// Cleans up after a failed fill. A new copy is dropped to free its memory. A copy that this
    /// node has offered from its journal stays, because its older ticks may be damaged everywhere
    /// else.
    pub(super) fn abandon(&mut self, fill: &IncomingCopy) {
        if fill.is_offered { self.drop_loose_rows(fill) } else { self.drop_copy() }
    }

    /// Drops the copy after its fill has failed.
    fn drop_copy(&mut self) {
        let partition = self.partition;
        assert!(!self.ledger.owns(partition), "a fill must not drop owned partition {partition}");
        self.ledger.close(partition);
    }

    /// Drops the rows that a failed fill has stored behind the end of a copy that stays. They would
    /// never be evicted.
    fn drop_loose_rows(&mut self, fill: &IncomingCopy) {
        let partition = self.partition;
        let has_rows = fill.tail.is_none() && self.ledger.store.has_history();
        if let Some(end) = self.ledger.store.next_sequence(partition).filter(|_| has_rows)
            && let Err(reason) = self.ledger.cut_back(partition, end)
        {
            tracing::error!(%partition, %reason, "cannot cut off the rows of a fill");
        }
    }

    /// Ends a backfill or repair by a lane, and drops the copy if it is incomplete. A copy that was
    /// catching up or fetching stays, so that the next attempt goes on with it.
    pub fn cancel_fill(&mut self, lane: u32) {
        let partition = self.partition;
        if self.fill().is_none_or(|fill| fill.lane != lane) {
            return;
        }
        match self.ledger.partitions.end_fill(partition).filter(|fill| fill.kept == 0) {
            Some(fill) if self.state().is_kept() => self.drop_loose_rows(&fill),
            Some(_) => self.drop_copy(),
            None => {}
        }
        self.ledger.apply_deletions(partition);
    }
}
