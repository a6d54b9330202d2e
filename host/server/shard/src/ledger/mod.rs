//! The ticks that are stored here, and the role of this shard for every partition.
//!
//! Only this module changes the store, so that the journal learns of every change.
//! [`Ledger::check`] states the invariants.
//!
//! | file | job |
//! |---|---|
//! | `admit`, `gate` | decide whether a tick of a producer is taken |
//! | `append` | stores new ticks, as owner or replica |
//! | `watermarks` | makes ticks readable, and knows which ones may be unsettled |
//! | `change`, `role` | follow the view |
//! | `copy`, `fill`, `pages` | fill and repair replicas, through a [`CopyWriter`] |
//! | `journal` | records the changes |
//! | `kept` | decides about the copies that a start has brought back |
//! | `restores` | follows automatic restores from snapshots |
//! | `deletions`, `retention`, `space` | remove ticks, and watch memory and disk |
//! | `partitions` | has one record for each partition |

mod admit;
mod append;
mod change;
mod check;
mod copy;
mod deletions;
mod fill;
mod gate;
mod journal;
mod kept;
mod pages;
mod partitions;
mod restores;
mod retention;
pub(crate) mod role;
mod space;
mod watermarks;

pub(super) use append::{Appended, Binding};
pub(super) use fill::CopyWriter;
pub(super) use retention::Retention;

use crate::ledger::role::PartitionRole;
use crate::replicate::incoming::Laps;
use crate::subscribers::recent::Recent;
use crate::terms::LaneEnd;
use partitions::Partitions;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zepto_cluster::topology::deletions::Deletions;
use zepto_cluster::view::View;
use zepto_core::counters::ShardCounters;
use zepto_core::dedupe::{Producers, Sequences};
use zepto_core::slot::{self, Slot};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, PartitionId, Refusal};
use zepto_journal::Recorder;
use zepto_store::{Store, StoreError};

/// A producer that a lane has bound.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bound {
    /// The shard's index of the producer.
    pub index: u32,
    /// The number of the lane that bound the producer. The binding is void once the producer has
    /// opened a newer lane.
    pub lane: u32,
}

/// The store of a shard, with the journal and the records that must change together with it.
pub(super) struct Ledger {
    store: Store,
    /// The last stored sequence of each producer, by which duplicates are found.
    producers: Producers,
    /// The view that the roles are from.
    view: Option<Arc<View>>,
    counters: ShardCounters,
    laps: Laps,
    journal: Option<Recorder>,
    recent: Recent,
    /// Whether something has begun to wait for a release, until the shard reports it.
    has_new_demand: bool,
    /// The copies that were told to fetch pages, until the fetcher takes them.
    unfetched: Vec<PartitionId>,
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
    /// The block of the journal that has all records from before the installed view.
    installed_block: u64,
    deletions: Arc<Deletions>,
    /// The copies that have deletions to carry out.
    undeleted: BTreeSet<PartitionId>,
    /// Whether the node is stopping, so that new ticks are refused.
    draining: bool,
}

/// The deduplication state of a producer; `None` if the producer has opened a newer lane. The old
/// lane must store nothing more, because the producer may already have learned through the new lane
/// that a tick is refused.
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
            partitions: Partitions::default(),
            uncommitted: BTreeSet::new(),
            shown_early: BTreeMap::new(),
            replicated: false,
            marked: Vec::new(),
            installed_block: 0,
            deletions: Arc::default(),
            undeleted: BTreeSet::new(),
            draining: false,
        }
    }

    #[inline(always)]
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The installed view; `None` before the first one.
    #[inline(always)]
    pub fn view(&self) -> Option<&Arc<View>> {
        self.view.as_ref()
    }

    #[inline(always)]
    pub fn journal(&self) -> Option<&Recorder> {
        self.journal.as_ref()
    }

    /// For polls, syncs and the repair of holes. The ledger itself records what it changes.
    #[inline(always)]
    pub fn journal_mut(&mut self) -> Option<&mut Recorder> {
        self.journal.as_mut()
    }

    #[inline(always)]
    pub fn producers(&self) -> &Producers {
        &self.producers
    }

    /// For lanes, which bind and unbind their producers.
    #[inline(always)]
    pub fn producers_mut(&mut self) -> &mut Producers {
        &mut self.producers
    }

    #[inline(always)]
    pub fn counters(&self) -> &ShardCounters {
        &self.counters
    }

    #[inline(always)]
    pub fn counters_mut(&mut self) -> &mut ShardCounters {
        &mut self.counters
    }

    /// The queue from which subscribers take the appended ticks.
    #[inline(always)]
    pub fn recent_mut(&mut self) -> &mut Recent {
        &mut self.recent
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

    /// The partition of a slot.
    pub fn partition_of(&self, slot: &Slot) -> PartitionId {
        let (table, symbol) = slot::series_of(slot);
        let bits = self.partitions.count().trailing_zeros().max(1) as u8;
        zepto_core::hash::partition_of(table, symbol, bits)
    }

    pub fn debug_state(&self) -> String {
        format!("{:?}", self.partitions)
    }

    /// Whether any batch may have to wait before it is settled.
    pub fn batches_wait(&self) -> bool {
        self.replicated || self.journal.is_some()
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
    use zepto_core::{Kind, ProducerId, Tick};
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
        one.role = role;
        one.epoch = Epoch(3);
        one.base_epoch = Epoch(3);
        one.began = Epoch(3);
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
            let new = ledger.check_tick(&slots[0], partition, Some(Bound { index, lane: 0 }))?;
            let places = &mut [Target { series: Some(series), partition, sequence: 0 }];
            let mut run = Run { slots, places };
            let appended = new.map(|bound| ledger.append_owned(&mut run, bound, |_, _| true));
            ledger.check();
            Ok(appended.map(|appended| appended.count))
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
