//! The ticks that are stored here, and the role of this shard for every partition.
//!
//! This file decides about ticks, and `append` stores them.
//! `copy` fills and repairs copies of other nodes' partitions, `change`
//! follows the view, and `returns` the return of ticks from snapshots. `journal` has the copies
//! that a start has brought back, and `deletions` removes ticks. Every change of the store is
//! recorded. `pages` stores what new copies fetch. `partitions` has one record for each partition.

mod append;
mod change;
mod copy;
mod deletions;
mod journal;
mod pages;
mod partitions;
mod retention;
mod returns;
pub(crate) mod role;

pub(super) use append::{Appended, Binding};

use crate::ledger::role::PartitionRole;
use crate::replicate::incoming::Laps;
use crate::subscribers::recent::Recent;
use crate::terms::LaneEnd;
use partitions::Partitions;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zepto_cluster::topology::deletions::Deletions;
use zepto_cluster::topology::writers::Numbers;
use zepto_cluster::view::View;
use zepto_core::counters::ShardCounters;
use zepto_core::dedupe::{Producers, Sequences, Verdict, advance, judge};
use zepto_core::defect::Defect;
use zepto_core::slot::{self, Slot};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, PartitionId, ProducerId, Refusal};
use zepto_journal::Recorder;
use zepto_store::{SeriesIndex, Store, StoreError};

/// A producer that a lane has bound.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bound {
    /// The shard's index of the producer.
    pub index: u32,
    /// The lane that bound it. It does not count once the producer has opened a newer one.
    pub lane: u32,
}

pub(super) struct Ledger {
    pub store: Store,
    pub producers: Producers,
    /// The view that the roles are from.
    pub view: Option<Arc<View>>,
    pub counters: ShardCounters,
    pub laps: Laps,
    pub journal: Option<Recorder>,
    pub recent: Recent,
    /// Whether a producer has asked for a release since this was last cleared.
    pub has_new_demand: bool,
    /// The copies that were told to fetch since this was last cleared.
    pub unfetched: Vec<PartitionId>,
    /// The partitions whose fills wait until some cold ticks were read.
    pub unchecked: BTreeSet<PartitionId>,
    /// By partition and base epoch: the index of the last loss on record, and the last
    /// sequence that an operator may have given up then.
    pub discarded: BTreeMap<(PartitionId, Epoch), (u64, u64)>,
    partitions: Partitions,
    /// The partitions that have a commit watermark.
    uncommitted: BTreeSet<PartitionId>,
    /// The owned partitions whose ticks a stop has made readable before they were settled, each
    /// with the end of the settled ones.
    shown_early: BTreeMap<PartitionId, u64>,
    /// Whether any partition owned here has replicas.
    replicated: bool,
    /// Partitions whose end belongs to the next batch, although it adds no tick to them.
    marked: Vec<PartitionId>,
    /// The partition at which [`Self::settle_copies`] continues.
    next_copy: usize,
    /// Whether partitions are short of copies since a member has failed.
    replaces_lost_copies: bool,
    /// The block of the journal that has all ticks from before the view.
    installed_block: u64,
    deletions: Arc<Deletions>,
    /// The copies that have deletions to carry out.
    undeleted: BTreeSet<PartitionId>,
    draining: bool,
}

/// The sequences of a producer, unless it has replaced this lane: it may already have learned
/// through the new lane that a tick of this one is refused.
#[inline(always)]
fn current(producers: &mut Producers, bound: Bound) -> Option<&mut Sequences> {
    producers.get_mut(bound.index).filter(|sequences| sequences.is_current_lane(bound.lane))
}

impl Ledger {
    pub fn new(store: Store) -> Self {
        Self {
            store,
            producers: Producers::default(),
            view: None,
            counters: ShardCounters::default(),
            laps: Laps::default(),
            journal: None,
            recent: Recent::default(),
            has_new_demand: false,
            unfetched: Vec::new(),
            unchecked: BTreeSet::new(),
            discarded: BTreeMap::new(),
            partitions: Partitions::default(),
            uncommitted: BTreeSet::new(),
            shown_early: BTreeMap::new(),
            replicated: false,
            marked: Vec::new(),
            next_copy: 0,
            replaces_lost_copies: false,
            installed_block: 0,
            deletions: Arc::default(),
            undeleted: BTreeSet::new(),
            draining: false,
        }
    }

    #[inline]
    pub fn role(&self, partition: PartitionId) -> PartitionRole {
        self.partitions.get(partition).map_or(PartitionRole::Outside, |one| one.role)
    }

    /// The epoch of a partition in the installed view.
    pub fn epoch(&self, partition: PartitionId) -> Epoch {
        self.partitions.get(partition).map_or(Epoch(0), |one| one.epoch)
    }

    /// The base epoch of a partition in the installed view.
    pub fn base_epoch(&self, partition: PartitionId) -> Epoch {
        self.partitions.get(partition).map_or(Epoch(0), |one| one.base_epoch)
    }

    /// Whether ticks of a partition may settle here.
    pub fn owns(&self, partition: PartitionId) -> bool {
        self.role(partition).settles()
    }

    /// Whether the view is from before the first symbol. The log may then have given any partition
    /// to another node, without a freeze.
    #[inline]
    pub fn is_blank(&self) -> bool {
        self.view.as_ref().is_some_and(|view| view.placement().is_blank)
    }

    /// Whether new ticks wait for a view with their symbols.
    #[inline]
    pub fn awaits_symbols(&self) -> bool {
        self.is_blank() && !self.draining && !Defect::BlankOwnerTakesTicks.planted()
    }

    /// The partition of a slot.
    pub fn partition_of(&self, slot: &Slot) -> PartitionId {
        let (table, symbol) = slot::series_of(slot);
        let bits = self.partitions.count().trailing_zeros().max(1) as u8;
        zepto_core::hash::partition_of(table, symbol, bits)
    }

    /// The series and the partition of a tick. An existing series knows its partition, so only a
    /// new one needs the hash.
    pub fn find(&mut self, slot: &Slot) -> Result<(SeriesIndex, PartitionId), Refusal> {
        let (table, symbol) = slot::series_of(slot);
        match self.store.series(table, symbol) {
            Some(series) => Ok((series, self.store.partition_of(series))),
            None => self.create(slot),
        }
    }

    #[cold]
    fn create(&mut self, slot: &Slot) -> Result<(SeriesIndex, PartitionId), Refusal> {
        let partition = self.partition_of(slot);
        match self.role(partition) {
            PartitionRole::SoleOwner | PartitionRole::Owner => {
                if self.store.is_full() {
                    return Err(Refusal::Overloaded);
                }
            }
            PartitionRole::Replica | PartitionRole::Filling => {}
            _ => return Err(Refusal::NotOwner),
        }
        let (table, symbol) = slot::series_of(slot);
        let series = self.store.create_series(table, symbol).map_err(|error| refusal(&error))?;
        Ok((series, partition))
    }

    /// Whether a tick needs memory here: this shard takes the ticks of its partition and its
    /// producer, and has not stored it.
    #[cold]
    pub fn needs_room(
        &mut self,
        slot: &Slot,
        partition: PartitionId,
        producer: Option<Bound>,
    ) -> bool {
        let Ok(bound) = self.admit(partition, producer) else { return false };
        current(&mut self.producers, bound).is_some_and(|sequences| {
            judge(sequences.last(partition), slot::producer_of(slot).1) != Verdict::Duplicate
        })
    }

    /// Checks that this shard takes ticks of a partition from a producer.
    #[inline(always)]
    fn admit(&mut self, partition: PartitionId, producer: Option<Bound>) -> Result<Bound, Refusal> {
        let role = self.role(partition);
        if !role.takes() || self.draining {
            return Err(self.refusal_of(role));
        }
        let bound = producer.ok_or(Refusal::UnknownProducer)?;
        if self.is_open(partition, bound) { Ok(bound) } else { Err(Refusal::NotReady) }
    }

    /// Checks a tick of an owned partition. Returns its producer, unless it is stored already.
    pub fn check(
        &mut self,
        slot: &Slot,
        partition: PartitionId,
        producer: Option<Bound>,
    ) -> Result<Option<Bound>, Refusal> {
        let bound = self.admit(partition, producer)?;
        let sequences = current(&mut self.producers, bound).ok_or(Refusal::UnknownProducer)?;
        match judge(sequences.last(partition), slot::producer_of(slot).1) {
            Verdict::New => Ok(Some(bound)),
            Verdict::Duplicate => Ok(None),
            Verdict::Refused(reason) => Err(reason),
        }
    }

    /// The producer of a feed continues after a sequence that another owner may have acknowledged.
    /// This owner may know less: it may have forgotten the producer meanwhile. If the partition has
    /// begun empty after `since`, the earlier ticks are lost, and the producer must not continue.
    pub fn continue_producer(
        &mut self,
        partition: PartitionId,
        bound: Bound,
        last: u64,
        since: Epoch,
    ) {
        let is_kept = self.base_epoch(partition) <= since;
        if !self.owns(partition) || !(is_kept || Defect::ContinuesAfterLoss.planted()) {
            return;
        }
        if let Some(sequences) = current(&mut self.producers, bound)
            && sequences.last(partition) < last
        {
            sequences.accept(partition, last);
        }
    }

    /// The number of a producer's last tick in each owned partition, or zero.
    pub fn numbers_of(&self, producer: ProducerId) -> Numbers {
        let owned = self.partitions.ids().filter(|partition| self.owns(*partition));
        owned.map(|partition| (partition, self.producers.last_of(producer, partition))).collect()
    }

    /// Lets a tick of a copy that is being filled wait for the earlier ones.
    pub fn hold(
        &mut self,
        slot: &Slot,
        partition: PartitionId,
        producer: u32,
    ) -> Result<(), Refusal> {
        let mut row = *slot;
        row[0] = self.partitions.fill(partition).map_or(0, |fill| fill.next);
        if !self.partitions.hold(partition, row) {
            return Err(Refusal::LimitReached);
        }
        if let Some(fill) = self.partitions.fill_mut(partition) {
            fill.next += 1;
            advance(fill.accepted.entry(producer).or_default(), slot::producer_of(slot).1);
        }
        self.counters.replicated += 1;
        Ok(())
    }

    /// A replica gets the tick with this sequence in a lap of a lane.
    #[inline]
    pub fn note_lap(&mut self, partition: PartitionId, lane: u32, lap: u32, sequence: u64) {
        self.partitions[partition].lap_start.note(lane, lap, sequence);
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

    /// The next batch settles a tick that an earlier batch has appended to this partition. Readers
    /// must see the tick once it is settled.
    pub fn mark(&mut self, partition: PartitionId) {
        if !self.marked.contains(&partition) {
            self.marked.push(partition);
        }
    }

    /// Makes the ticks that were appended since the last call readable where they wait for nothing.
    /// Returns how far the other watermarks may rise once the replicas and the journal have
    /// confirmed: (partition, end of its sequences).
    pub fn publish(&mut self) -> impl Iterator<Item = (PartitionId, u64)> + '_ {
        let Self { store, partitions, marked, journal, .. } = self;
        store.publish_where(|partition| {
            let role = partitions[partition].role;
            let is_final = role == PartitionRole::SoleOwner && journal.is_none();
            if role.takes() && !is_final {
                marked.push(partition);
            }
            is_final
        });
        marked.drain(..).filter_map(|partition| Some((partition, store.next_sequence(partition)?)))
    }

    pub fn debug_state(&self) -> String {
        format!("{:?}", self.partitions)
    }

    /// Panics unless the records agree with each other, the store and the journal.
    fn assert_invariants(&self) {
        assert!(self.partitions.counts_waiting());
        for id in self.partitions.ids() {
            let one = &self.partitions[id];
            let is_open = self.store.is_open(id);
            assert_eq!(one.commit_watermark.is_some(), self.uncommitted.contains(&id), "{one:?}");
            assert!(one.is_current() || is_open && !one.role.settles(), "{id}: {one:?}");
            assert!(one.is_kept() || one.aside.is_none(), "{id}: {one:?}");
            assert!(is_open || !self.undeleted.contains(&id), "{id}: {one:?}");
            assert!(
                !is_open || one.role != PartitionRole::Outside || one.is_kept(),
                "{id}: {one:?}"
            );
            if let Some(journal) = self.journal.as_ref().filter(|journal| !journal.is_sealed()) {
                assert_eq!(journal.copy(id).is_some(), is_open, "{id}: {one:?}");
            }
        }
    }

    /// Whether any batch may have to wait before it is settled.
    pub fn batches_wait(&self) -> bool {
        self.replicated || self.journal.is_some()
    }

    #[cold]
    fn refusal_of(&self, role: PartitionRole) -> Refusal {
        if self.draining && matches!(role, PartitionRole::SoleOwner | PartitionRole::Owner) {
            Refusal::Draining
        } else {
            Refusal::NotOwner
        }
    }

    /// Refuses every tick from now on.
    pub fn drain(&mut self) {
        self.draining = true;
    }

    /// Reports the end of a lane, and unbinds its producers.
    pub fn close_lane(&mut self, end: &LaneEnd, bound: impl IntoIterator<Item = u32>, now: Nanos) {
        if !matches!(end, LaneEnd::HungUp) {
            tracing::warn!(%end, "a lane was closed");
        }
        self.counters.corrupt_lanes += u64::from(end.is_corrupt());
        for index in bound {
            self.producers.unbind(index, now);
        }
    }
}

fn refusal(error: &StoreError) -> Refusal {
    match error {
        StoreError::Full => Refusal::Overloaded,
        StoreError::NotOpen => Refusal::NotOwner,
        _ => Refusal::LimitReached,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::{Run, Target};
    use zepto_core::{Kind, Tick};
    use zepto_store::{Retention, StoreConfig};

    pub const P: PartitionId = PartitionId(0);

    /// A ledger with this role for one partition, which began empty at index 3, and a symbol of the
    /// partition.
    pub fn with_role(role: PartitionRole) -> (Ledger, u32) {
        let config =
            StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention: Retention::default() };
        let (store, _) = zepto_store::open(config).unwrap();
        let mut ledger = Ledger::new(store);
        ledger.partitions = Partitions::new(2);
        let one = &mut ledger.partitions[P];
        (one.role, one.epoch, one.base_epoch, one.began) = (role, Epoch(3), Epoch(3), Epoch(3));
        let symbol = (0..).find(|symbol| zepto_core::hash::partition_of(0, *symbol, 1) == P);
        (ledger, symbol.unwrap())
    }

    /// A tick with this first word.
    pub fn row(symbol: u32, first: u64) -> Slot {
        let mut slot = slot::slot_of(&Tick { symbol, kind: Kind::TRADE, ..Tick::default() });
        slot[0] = first;
        slot
    }

    #[test]
    fn forgotten_producer_continues_where_it_was() {
        let (mut ledger, symbol) = with_role(PartitionRole::SoleOwner);
        ledger.store.open_partition(P, Epoch(3), 1).unwrap();
        let index = ledger.producers.bind(ProducerId(7), Nanos(0)).unwrap();
        let take = |ledger: &mut Ledger, number| {
            let (series, partition) = ledger.find(&row(symbol, number)).unwrap();
            let slots = &mut [row(symbol, number)];
            let new = ledger.check(&slots[0], partition, Some(Bound { index, lane: 0 }))?;
            let places = &mut [Target { series: Some(series), partition, sequence: 0 }];
            Ok(new
                .map(|bound| ledger.append_owned(&mut Run { slots, places }, bound, |_, _| true).0))
        };
        let unknown = Err(Refusal::UnknownProducer);
        assert_eq!(take(&mut ledger, 11), unknown);
        let bound = |lane| Bound { index, lane };
        ledger.continue_producer(P, bound(0), 10, Epoch(2));
        assert_eq!(take(&mut ledger, 11), unknown, "the first ten ticks are lost");
        ledger.continue_producer(P, bound(1), 10, Epoch(3));
        assert_eq!(take(&mut ledger, 11), unknown, "it has another lane");
        ledger.continue_producer(PartitionId(1), bound(0), 10, Epoch(3));
        ledger.continue_producer(PartitionId(9), bound(0), 10, Epoch(3));
        assert_eq!(take(&mut ledger, 11), unknown, "they are not here");
        ledger.continue_producer(P, bound(0), 10, Epoch(3));
        assert_eq!(take(&mut ledger, 12), Err(Refusal::OutOfOrder));
        assert_eq!(take(&mut ledger, 11), Ok(Some(1)));
        ledger.continue_producer(P, bound(0), 5, Epoch(3));
        assert_eq!(take(&mut ledger, 11), Ok(None), "the owner knows better");
    }
}
