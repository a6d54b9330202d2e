//! The receiving side of a fill in which a new copy fetches its earlier ticks from the owner, one
//! *page* per request. Later ticks arrive over the owner's lane and wait until the fill ends.
//!
//! Pages come in order of sequence, so after each page the copy is a prefix of the owner's copy. If
//! the fill is interrupted, the copy is kept as if it came from a journal, and the next fill goes
//! on after its settled ticks.
//!
//! The owner may have a cold hole that no copy can repair. The new copy then *inherits* it, so that
//! the other ticks of the partition can move, and readers of the hole fail there as well.

use super::{CopyWriter, Ledger, refusal};
use crate::fetch::{Fetched, Request};
use crate::ledger::role::PartitionRole;
use crate::replicate::incoming::{IncomingCopy, Inheriting, Pages};
use core::ops::Range;
use zepto_cluster::topology::Placement;
use zepto_core::defect::Defect;
use zepto_core::fetch::{Fetch, Purpose, Retained};
use zepto_core::slot::{self, Expired};
use zepto_core::{NodeId, PartitionId, Refusal};
use zepto_journal::Record;

impl Ledger {
    /// Whether fetched ticks are of use in the next placement: the owner comes from a copy that
    /// was in sync, and not from a journal, which may be older than it seems.
    pub(super) fn goes_on_fetching(
        &self,
        partition: PartitionId,
        role: PartitionRole,
        next: &Placement,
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

    /// The request for the next page of a fill on this node.
    pub fn next_page(&self, node: NodeId, partition: PartitionId) -> Option<Request> {
        let fill = self.partitions.fill(partition)?;
        let &Pages { attempt, stored, failure, .. } = fill.pages.as_ref()?;
        let owner = self.partitions[partition].origin?;
        let purpose = Purpose::Fill {
            attempt: (owner.incarnation, attempt?),
            node,
            stored,
            has_failed: failure.is_some(),
        };
        let from = fill.tail.or(self.store.next_sequence(partition))?;
        Some(Request { node: owner.node, fetch: Fetch { partition, from, purpose } })
    }

    /// Whether a copy was told to fetch since the last call of [`Self::take_unfetched`].
    #[inline]
    pub fn has_unfetched(&self) -> bool {
        !self.unfetched.is_empty()
    }

    /// The copies that were told to fetch since the last call.
    pub fn take_unfetched(&mut self) -> impl Iterator<Item = PartitionId> {
        self.unfetched.drain(..)
    }
}

impl CopyWriter<'_> {
    fn pages(&mut self) -> Option<&mut Pages> {
        self.fill_mut()?.pages.as_mut()
    }

    /// Handles the owner's instruction to fetch the ticks with sequences below `below` as pages.
    pub fn fetch_below(&mut self, lane: u32, below: u64, attempt: u64) -> Result<(), Refusal> {
        let partition = self.partition;
        self.ledger.check_filled_by(partition, lane)?;
        let fill = self
            .ledger
            .partitions
            .fill_mut(partition)
            .filter(|it| (it.unsettled..=it.next).contains(&below));
        fill.and_then(|fill| fill.pages.as_mut()).ok_or(Refusal::Malformed)?.attempt =
            Some(attempt);
        self.ledger.partitions.raise_frontier(partition, below);
        self.ledger.unfetched.push(partition);
        Ok(())
    }

    /// Stores at most `ticks` more ticks of the answer to [`Ledger::next_page`]. Returns whether
    /// the page is over: stored completely, or failed.
    pub fn store_page(&mut self, fetched: &Fetched, ticks: usize) -> bool {
        let Some(from) = self.pages().map(|pages| pages.done) else { return true };
        let to = fetched.ticks.len().min(from + ticks);
        let stored = self.store_part(fetched, from..to);
        let Some(pages) = self.pages() else { return true };
        pages.done = to;
        pages.failure = stored.err();
        if to == fetched.ticks.len() {
            pages.done = 0;
            pages.stored = Some(pages.stored.unwrap_or(0) + to as u64);
        }
        pages.done == 0 || stored.is_err()
    }

    fn store_part(
        &mut self,
        Fetched { ticks, page, holes }: &Fetched,
        part: Range<usize>,
    ) -> Result<(), Refusal> {
        let partition = self.partition;
        let can_inherit = self.ledger.store.has_history() && self.state().fetched > 0;
        let inherits = can_inherit && self.ledger.journal.is_some();
        if !holes.is_empty() && !inherits {
            return Err(Refusal::OutOfOrder);
        }
        self.cut_tail()?;
        if let Some(retained) = page.retained.as_ref().filter(|_| part.start == 0) {
            self.follow_retention(retained)?;
        }
        ticks[part.clone()]
            .iter()
            .try_for_each(|tick| self.backfill(&slot::slot_of(tick), true))?;
        self.ledger.counters.rows_filled += part.len() as u64;
        if part.end < ticks.len() {
            return Ok(());
        }
        self.ledger.store.resume(partition, page.to).map_err(|error| refusal(&error))?;
        // A replay counts rows only after `Filled`, so each page is a fill of its own in the
        // journal.
        self.ledger.record(Record::Filled { partition, end: page.to });
        if holes.is_empty() {
            self.settle_pages(page.settled.min(page.to));
        }
        self.ledger.record(Record::Fill { partition, from: page.to });
        if let Some(journal) = self.ledger.journal.as_mut().filter(|_| !holes.is_empty()) {
            journal.inherit(partition, holes.clone());
            let saving = Inheriting::Saving { end: page.to };
            self.pages().into_iter().for_each(|pages| pages.inheriting = Some(saving));
        }
        Ok(())
    }

    fn settle_pages(&mut self, end: u64) {
        // `fetched` is where an interrupted fill resumes. Zero means that it must not resume.
        if (1..end).contains(&self.state().fetched) {
            self.state().fetched = end;
            self.ledger.record(Record::Settled { partition: self.partition, end });
        }
    }

    /// Goes on with the holes of the last page. Returns whether the next page has to wait for that.
    pub fn inherit_holes(&mut self) -> bool {
        let partition = self.partition;
        let Some(stage) = self.pages().and_then(|pages| pages.inheriting) else { return false };
        let Ledger { journal: Some(journal), store, .. } = &mut *self.ledger else { return false };
        let next = match stage {
            Inheriting::Saving { end } => match journal.evict_inherited(store, partition, end) {
                Some(checkpoint) => {
                    self.settle_pages(end);
                    Some(Inheriting::Settling { checkpoint })
                }
                None => Some(stage),
            },
            Inheriting::Settling { checkpoint } => (journal.saved() < checkpoint).then_some(stage),
        };
        self.pages().into_iter().for_each(|pages| pages.inheriting = next);
        next.is_some()
    }

    /// Applies the owner's retention before a page is stored. If the owner has no tick of a series
    /// before the page, it may have dropped later ones too. The copy then drops its earlier ticks
    /// of that series, so that no gap arises.
    fn follow_retention(&mut self, retained: &Retained) -> Result<(), Refusal> {
        let partition = self.partition;
        let image = self.ledger.store.image(partition, false).ok_or(Refusal::NotOwner)?;
        let below = image.end;
        let is_broken = |key| {
            retained.unbroken.binary_search(&key).is_err() && !Defect::PageKeepsRemoved.planted()
        };
        let broken = image.into_rows(is_broken).into_iter().filter(|rows| rows.left.first < below);
        let broken =
            broken.map(|rows| Expired { table: rows.key().0, symbol: rows.key().1, below });
        for ticks in broken.chain(retained.expired.iter().copied()) {
            self.ledger
                .store
                .backfill_series(ticks.table, ticks.symbol)
                .map_err(|error| refusal(&error))?;
            self.drop_expired(ticks)?;
        }
        Ok(())
    }

    /// At the end of a fill: abandons it and fails if a page is missing or has failed, or if a
    /// deletion that the copy still has to apply is no longer known.
    pub(super) fn check_pages(&mut self) -> Result<(), Refusal> {
        let partition = self.partition;
        let Some(IncomingCopy { pages: Some(pages), unsettled, .. }) = self.fill() else {
            return Ok(());
        };
        let can_delete = self.ledger.deletions.has_all_after(self.ledger.deleted(partition));
        let has_all = pages.stored.is_some()
            && pages.inheriting.is_none()
            && self.ledger.store.next_sequence(partition) == Some(*unsettled);
        let Some(reason) =
            pages.failure.or((!has_all || !can_delete).then_some(Refusal::OutOfOrder))
        else {
            return Ok(());
        };
        if let Some(fill) = self.ledger.partitions.end_fill(partition) {
            self.abandon(&fill);
        }
        Err(reason)
    }
}
