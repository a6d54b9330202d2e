//! New copies that fetch their earlier ticks.
//!
//! Pages come in order of sequence, so after each one the copy is a beginning of the owner's. It is
//! kept like one from a journal, and the next fill goes on after its settled ticks.

use super::super::fetch::Fetched;
use super::{Ledger, refusal};
use crate::ledger::role::PartitionRole;
use crate::replicate::incoming::{IncomingCopy, Pages};
use core::ops::Range;
use zepto_cluster::topology::Placement;
use zepto_core::defect::Defect;
use zepto_core::fetch::{Fetch, Purpose, Retained};
use zepto_core::slot::{self, Expired};
use zepto_core::{NodeId, PartitionId, Refusal};
use zepto_journal::Record;

impl Ledger {
    /// The index of the log up to which a copy has carried out the deletions.
    pub fn deleted(&self, partition: PartitionId) -> u64 {
        self.partitions[partition].deleted
    }

    /// The sequence below which every later owner has the ticks of this one; zero if unknown.
    pub fn lasting(&self, partition: PartitionId) -> u64 {
        // A node that saves its ticks shows all of them.
        let knows = self.owns(partition) && !self.is_unreleased(partition) && !self.draining;
        if knows { self.unsettled(partition) } else { 0 }
    }

    /// Whether fetched ticks are of use in the next placement: the owner comes from a copy that
    /// was in sync, and not from a journal, which may be older than it seems.
    pub(super) fn goes_on_fetching(
        &self,
        partition: PartitionId,
        (role, next): (PartitionRole, &Placement),
    ) -> bool {
        let has_same_history = || {
            let before = self.view.as_ref()?.placement();
            let old = before.assignment(partition)?;
            let new = next.assignment(partition)?;
            let owner = next.member(new.owner()?)?;
            let is_same = before.member(owner.id)?.incarnation == owner.incarnation;
            Some(is_same && old.holds(owner.id) && old.base_epoch == new.base_epoch)
        };
        self.partitions[partition].fetched > 0
            && role == PartitionRole::Filling
            && has_same_history() == Some(true)
    }

    fn pages(&mut self, partition: PartitionId) -> Option<&mut Pages> {
        self.partitions.fill_mut(partition)?.pages.as_mut()
    }

    /// The owner tells where the pages of a fill end.
    pub fn fetch_below(
        &mut self,
        partition: PartitionId,
        lane: u32,
        (below, attempt): (u64, u64),
    ) -> Result<(), Refusal> {
        self.is_filled_by(partition, lane)?;
        let fill = self
            .partitions
            .fill_mut(partition)
            .filter(|it| (it.unsettled..=it.next).contains(&below));
        fill.and_then(|fill| fill.pages.as_mut()).ok_or(Refusal::Malformed)?.attempt =
            Some(attempt);
        self.partitions.raise_frontier(partition, below);
        self.unfetched.push(partition);
        Ok(())
    }

    /// The request for the next page of a fill on this node.
    pub fn next_page(&self, node: NodeId, partition: PartitionId) -> Option<(NodeId, Fetch)> {
        let fill = self.partitions.fill(partition)?;
        let &Pages { attempt, stored, failure, .. } = fill.pages.as_ref()?;
        let owner = self.partitions[partition].origin?;
        let purpose = Purpose::Fill {
            attempt: (owner.incarnation, attempt?),
            node,
            stored,
            has_failed: failure.is_some(),
        };
        Some((
            owner.node,
            Fetch { partition, from: fill.tail.or(self.store.next_sequence(partition))?, purpose },
        ))
    }

    /// Stores up to so many further ticks of that page. Returns whether the page is over.
    pub fn store_page(&mut self, partition: PartitionId, fetched: &Fetched, ticks: usize) -> bool {
        let Some(from) = self.pages(partition).map(|pages| pages.done) else { return true };
        let to = fetched.ticks.len().min(from + ticks);
        let stored = self.store_part(partition, fetched, from..to);
        let Some(pages) = self.pages(partition) else { return true };
        (pages.done, pages.failure) = (to, stored.err());
        if to == fetched.ticks.len() {
            (pages.done, pages.stored) = (0, Some(pages.stored.unwrap_or(0) + to as u64));
        }
        pages.done == 0 || stored.is_err()
    }

    fn store_part(
        &mut self,
        partition: PartitionId,
        Fetched { ticks, page }: &Fetched,
        part: Range<usize>,
    ) -> Result<(), Refusal> {
        self.cut_tail(partition)?;
        if let Some(retained) = page.retained.as_ref().filter(|_| part.start == 0) {
            self.follow_retention(partition, retained)?;
        }
        ticks[part.clone()]
            .iter()
            .try_for_each(|tick| self.backfill(&slot::slot_of(tick), true))?;
        self.counters.rows_filled += part.len() as u64;
        if part.end < ticks.len() {
            return Ok(());
        }
        self.store.resume(partition, page.to).map_err(|error| refusal(&error))?;
        self.record(Record::Filled { partition, end: page.to });
        let end = page.settled.min(page.to);
        if (1..end).contains(&self.partitions[partition].fetched) {
            self.partitions[partition].fetched = end;
            self.record(Record::Settled { partition, end });
        }
        self.record(Record::Fill { partition, from: page.to });
        Ok(())
    }

    /// Drops the series of which the owner may have dropped the next ticks.
    fn follow_retention(
        &mut self,
        partition: PartitionId,
        retained: &Retained,
    ) -> Result<(), Refusal> {
        let image = self.store.image(partition, false).ok_or(Refusal::NotOwner)?;
        let below = image.end;
        let is_broken = |key| {
            retained.unbroken.binary_search(&key).is_err() && !Defect::PageKeepsRemoved.planted()
        };
        let broken = image.into_rows(is_broken).into_iter().filter(|rows| rows.left.first < below);
        let broken =
            broken.map(|rows| Expired { table: rows.key().0, symbol: rows.key().1, below });
        for ticks in broken.chain(retained.expired.iter().copied()) {
            self.store
                .backfill_series(ticks.table, ticks.symbol)
                .map_err(|error| refusal(&error))?;
            self.drop_expired(ticks);
        }
        Ok(())
    }

    /// Fails unless a fill that ends has all its pages.
    pub(super) fn check_pages(&mut self, partition: PartitionId) -> Result<(), Refusal> {
        let Some(IncomingCopy { pages: Some(pages), unsettled, .. }) =
            self.partitions.fill(partition)
        else {
            return Ok(());
        };
        let can_delete = self.deletions.has_all_after(self.deleted(partition));
        let has_all =
            pages.stored.is_some() && self.store.next_sequence(partition) == Some(*unsettled);
        let Some(reason) =
            pages.failure.or((!has_all || !can_delete).then_some(Refusal::OutOfOrder))
        else {
            return Ok(());
        };
        if let Some(fill) = self.partitions.end_fill(partition) {
            self.abandon(partition, &fill);
        }
        Err(reason)
    }
}
