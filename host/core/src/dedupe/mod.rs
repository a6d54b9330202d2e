//! Stores every tick once. For each producer and partition, the tick after the last one is new, the
//! last one and those before it are duplicates, and a gap is refused.
//!
//! A producer numbers its ticks *per partition* without gaps, so one number for each pair covers
//! all ticks that it ever sent. The lane carries the low half of a sequence; the last accepted one
//! completes it, if both are less than 2^31 apart.

use crate::defect::Defect;
use crate::limits::{PARTITION_BITS_MAX, PRODUCERS_PER_SHARD_MAX, REMEMBERED_PRODUCERS_MAX};
use crate::time::Nanos;
use core::time::Duration;
use hashbrown::HashMap;
use std::collections::BTreeSet;
use zepto_abi::{Epoch, PartitionId, ProducerId, Refusal};

/// What the owner does with a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The next tick: append it and remember its sequence.
    New,
    /// A tick that is already stored: settle it again, store nothing.
    Duplicate,
    /// Refuse the tick.
    Refused(Refusal),
}

/// Compares the low half of a sequence with the last accepted one.
#[inline(always)]
pub const fn judge(last: u64, sequence_low: u32) -> Verdict {
    let distance = sequence_low.wrapping_sub(last as u32);
    if distance == 1 {
        Verdict::New
    } else if last == 0 {
        // The producer is unknown here: it expired, or the partition lost its data.
        Verdict::Refused(Refusal::UnknownProducer)
    } else if distance == 0 || distance > i32::MAX as u32 {
        Verdict::Duplicate
    } else {
        Verdict::Refused(Refusal::OutOfOrder)
    }
}

/// Raises the last sequence to the next one with this low half, which an owner has accepted.
#[inline(always)]
pub const fn advance(last: &mut u64, sequence_low: u32) {
    *last += sequence_low.wrapping_sub(*last as u32) as u64;
}

/// Partitions whose sequences are allocated together, when a producer first sends to one of them.
const PAGE: usize = 512;

/// The last accepted sequences of one producer, by partition.
#[derive(Debug)]
pub struct Sequences {
    producer: ProducerId,
    /// When the producer was last bound or unbound, for expiry.
    seen: Nanos,
    /// The producer is only known from a journal, so it counts as idle. `seen` gives its order.
    is_replayed: bool,
    /// The producer has sent to this shard itself, not only through an owner.
    is_direct: bool,
    /// Number of lanes in which the producer is bound now.
    lanes: u32,
    /// The producer's current lane: the newest one that introduced it.
    session: u32,
    /// The fencing token of the current lane, or zero.
    token: Epoch,
    pages: Vec<Option<Box<[u64; PAGE]>>>,
}

impl Sequences {
    fn new(producer: ProducerId, seen: Nanos) -> Self {
        Self {
            producer,
            seen,
            is_replayed: false,
            is_direct: false,
            lanes: 0,
            session: 0,
            token: Epoch(0),
            pages: Vec::new(),
        }
    }

    /// A sort key that puts the least recently seen producer first.
    fn age_order(&self) -> impl Ord + use<> {
        (self.lanes > 0, !self.is_replayed, self.seen)
    }

    fn is_idle(&self, now: Nanos) -> bool {
        self.lanes == 0 && (self.is_replayed || now.since(self.seen) >= Producers::IDLE)
    }

    /// The last accepted sequences that are not zero.
    pub fn all(&self) -> impl Iterator<Item = (PartitionId, u64)> + '_ {
        let pages = self.pages.iter().enumerate();
        let pages = pages.filter_map(|(number, page)| Some((number * PAGE, page.as_deref()?)));
        let all = pages.flat_map(|(first, page)| (first as u32..).map(PartitionId).zip(*page));
        all.filter(|(_, last)| *last > 0)
    }

    /// Notes that a journal has a later tick of this producer than of those with a lower `order`.
    #[inline]
    pub fn note_replayed(&mut self, order: u64) {
        self.seen = Nanos(order);
    }

    /// The producer.
    pub fn producer(&self) -> ProducerId {
        self.producer
    }

    /// Notes that a lane introduced the producer. Lanes are numbered in the order of opening. Slots
    /// that still arrive over an older lane, which the producer has given up, no longer count, not
    /// even an introduction. A lane with a later token is newer than all others.
    pub fn begin_session(&mut self, token: Epoch, lane: u32) {
        (self.token, self.session) = (self.token, self.session).max((token, lane));
    }

    /// Whether a lane is the producer's current one.
    #[inline]
    pub fn is_current_lane(&self, lane: u32) -> bool {
        self.session == lane
    }

    /// The last accepted sequence in a partition, or zero.
    #[inline]
    pub fn last(&self, partition: PartitionId) -> u64 {
        let partition = if Defect::DedupeAcrossPartitions.planted() { 0 } else { partition.0 };
        match self.pages.get(partition as usize / PAGE) {
            Some(Some(page)) => page[partition as usize % PAGE],
            _ => 0,
        }
    }

    /// Remembers an accepted sequence.
    #[inline]
    pub fn accept(&mut self, partition: PartitionId, sequence: u64) {
        *self.last_mut(partition) = sequence;
    }

    /// The last accepted sequence, to be raised.
    #[inline(always)]
    pub fn last_mut(&mut self, partition: PartitionId) -> &mut u64 {
        let partition = if Defect::DedupeAcrossPartitions.planted() { 0 } else { partition.0 };
        let page = partition as usize / PAGE;
        if self.pages.len() <= page {
            self.grow(page);
        }
        &mut self.pages[page].get_or_insert_with(|| Box::new([0; PAGE]))[partition as usize % PAGE]
    }

    /// Forgets a partition that moved away or lost its data.
    pub fn forget(&mut self, partition: PartitionId) {
        if let Some(Some(page)) = self.pages.get_mut(partition.0 as usize / PAGE) {
            page[partition.0 as usize % PAGE] = 0;
        }
    }

    #[cold]
    fn grow(&mut self, page: usize) {
        debug_assert!(page < (1 << PARTITION_BITS_MAX) / PAGE);
        self.pages.resize_with(page + 1, || None);
    }
}

/// The producers that one shard knows, each with a dense index.
#[derive(Debug)]
pub struct Producers {
    index: HashMap<u64, u32, foldhash::fast::FixedState>,
    slots: Vec<Option<Sequences>>,
    /// Most producers that may send to this shard directly. Once so many are known, a new one takes
    /// the place of an idle one.
    max: usize,
    /// Most known producers, including those whose ticks arrive only from owners.
    capacity: usize,
    /// The producers that are never forgotten.
    pinned: BTreeSet<ProducerId>,
}

impl Default for Producers {
    fn default() -> Self {
        Self::new(PRODUCERS_PER_SHARD_MAX)
    }
}

impl Producers {
    /// Time after which a producer without a lane is forgotten if its place is needed.
    pub const IDLE: Duration = Duration::from_secs(600);

    /// Room for `max` producers.
    pub fn new(max: usize) -> Self {
        let hasher = foldhash::fast::FixedState::with_seed(0x7a65_7074_6f00_0001);
        Self {
            index: HashMap::with_hasher(hasher),
            slots: Vec::new(),
            max,
            capacity: max,
            pinned: BTreeSet::new(),
        }
    }

    /// Makes room for the producers of several owners. Earlier programs refuse their indexes.
    pub fn widen(&mut self) {
        self.capacity = REMEMBERED_PRODUCERS_MAX;
    }

    /// Sets the producers that are never forgotten, however long they are idle.
    pub fn pin(&mut self, producers: impl IntoIterator<Item = ProducerId>) {
        self.pinned = producers.into_iter().collect();
    }

    /// Binds a producer in one more lane, and returns its index here. A new producer is added.
    ///
    /// # Errors
    /// `LimitReached` if producers that are in use take all places.
    pub fn bind(&mut self, producer: ProducerId, now: Nanos) -> Result<u32, Refusal> {
        let is_own = |one: &&Sequences| one.is_direct && !one.is_idle(now);
        if self.index_of(producer).is_none()
            && self.slots.iter().flatten().filter(is_own).count() >= self.max
        {
            return Err(Refusal::LimitReached);
        }
        // Half of the capacity is reserved for replicated producers: their owners cannot take back
        // the ticks that they have stored.
        let index = self.bind_within(self.max.max(self.capacity / 2), producer, now)?;
        self.get_mut(index).into_iter().for_each(|one| one.is_direct = true);
        Ok(index)
    }

    /// Binds a producer whose ticks this shard gets as a replica. It may take any free place.
    ///
    /// # Errors
    /// As for [`Self::bind`].
    pub fn bind_replicated(&mut self, producer: ProducerId, now: Nanos) -> Result<u32, Refusal> {
        self.bind_within(self.capacity, producer, now)
    }

    fn bind_within(
        &mut self,
        room: usize,
        producer: ProducerId,
        now: Nanos,
    ) -> Result<u32, Refusal> {
        if let Some(&index) = self.index.get(&producer.0) {
            if let Some(Some(sequences)) = self.slots.get_mut(index as usize) {
                sequences.seen = now;
                sequences.is_replayed = false;
                sequences.lanes += 1;
            }
            return Ok(index);
        }
        let index = self.free_place(room, now).ok_or(Refusal::LimitReached)?;
        self.index.insert(producer.0, index);
        self.slots[index as usize] = Some(Sequences { lanes: 1, ..Sequences::new(producer, now) });
        Ok(index)
    }

    /// Puts a producer from a journal at an index, in place of the one that was there. Returns its
    /// sequences, which are empty; `None` if there is no such index.
    pub fn replay(&mut self, index: u32, producer: ProducerId) -> Option<&mut Sequences> {
        let place = Some(index as usize).filter(|place| *place < REMEMBERED_PRODUCERS_MAX)?;
        if self.slots.len() <= place {
            self.slots.resize_with(place + 1, || None);
        }
        if let Some(old) = self.slots[place].take() {
            self.index.remove(&old.producer.0);
        }
        if let Some(earlier) = self.index.insert(producer.0, index) {
            self.slots[earlier as usize] = None;
        }
        let sequences = Sequences { is_replayed: true, ..Sequences::new(producer, Nanos(0)) };
        Some(self.slots[place].insert(sequences))
    }

    /// All producers with their indexes, the one that was seen longest ago first.
    pub fn by_age(&self) -> Vec<(u32, &Sequences)> {
        let all = (0..).zip(&self.slots).filter_map(|(index, slot)| Some((index, slot.as_ref()?)));
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|(_, one)| one.age_order());
        all
    }

    /// Unbinds a producer when its lane is gone.
    pub fn unbind(&mut self, index: u32, now: Nanos) {
        if let Some(Some(sequences)) = self.slots.get_mut(index as usize) {
            sequences.seen = now;
            sequences.lanes = sequences.lanes.saturating_sub(1);
        }
    }

    /// The sequences of a bound producer.
    #[inline]
    pub fn get_mut(&mut self, index: u32) -> Option<&mut Sequences> {
        self.slots.get_mut(index as usize)?.as_mut()
    }

    /// The index of a producer, if it is known.
    pub fn index_of(&self, producer: ProducerId) -> Option<u32> {
        self.index.get(&producer.0).copied()
    }

    /// The last accepted sequence of a producer in a partition, or zero.
    pub fn last_of(&self, producer: ProducerId, partition: PartitionId) -> u64 {
        let slot = self.index_of(producer).and_then(|index| self.slots.get(index as usize));
        slot.and_then(Option::as_ref).map_or(0, |sequences| sequences.last(partition))
    }

    /// Keeps a producer from being forgotten for another [`Self::IDLE`].
    pub fn keep(&mut self, producer: ProducerId, now: Nanos) {
        if let Some(sequences) = self.index_of(producer).and_then(|index| self.get_mut(index)) {
            sequences.seen = now;
            sequences.is_replayed = false;
        }
    }

    /// Forgets a partition for every producer.
    pub fn forget(&mut self, partition: PartitionId) {
        for sequences in self.slots.iter_mut().flatten() {
            sequences.forget(partition);
        }
    }

    /// The indexes of all producers with ticks in a partition.
    pub fn known_in(&self, partition: PartitionId) -> impl Iterator<Item = u32> + '_ {
        let slots = self.slots.iter().zip(0u32..);
        let known = move |sequences: &Sequences| sequences.last(partition) > 0;
        slots.filter(move |(slot, _)| slot.as_ref().is_some_and(known)).map(|(_, index)| index)
    }

    /// Number of known producers.
    pub fn len(&self) -> usize {
        self.index.len()
    }

    /// Whether no producer is known.
    pub fn is_empty(&self) -> bool {
        self.index.is_empty()
    }

    fn free_place(&mut self, room: usize, now: Nanos) -> Option<u32> {
        if let Some(index) = self.slots.iter().position(Option::is_none) {
            return Some(index as u32);
        }
        if self.slots.len() >= self.max
            && let Some(idle) = self.longest_idle(now)
        {
            return self.index.remove(&idle.0);
        }
        (self.slots.len() < room).then(|| {
            self.slots.push(None);
            self.slots.len() as u32 - 1
        })
    }

    fn longest_idle(&self, now: Nanos) -> Option<ProducerId> {
        let may_go = |one: &&Sequences| one.is_idle(now) && !self.pinned.contains(&one.producer);
        Some(self.slots.iter().flatten().filter(may_go).min_by_key(|one| one.age_order())?.producer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn pinned_producer_is_never_forgotten() {
        let mut producers = Producers::new(2);
        producers.pin([ProducerId(1)]);
        for id in 1..10 {
            let now = Nanos(0).after(Producers::IDLE * id);
            let index = producers.bind(ProducerId(id.into()), now).unwrap();
            producers.unbind(index, now);
        }
        assert_eq!(producers.index_of(ProducerId(1)), Some(0));
    }

    #[test]
    fn duplicates_and_gaps_are_detected() {
        assert_eq!(judge(0, 1), Verdict::New);
        assert_eq!(judge(7, 7), Verdict::Duplicate);
        assert_eq!(judge(7, 1), Verdict::Duplicate);
        assert_eq!(judge(7, 9), Verdict::Refused(Refusal::OutOfOrder));
        assert_eq!(judge(0, 9), Verdict::Refused(Refusal::UnknownProducer));
        assert_eq!(judge(200_000, 1), Verdict::Duplicate, "a feed may begin again");
        assert_eq!(judge(0, u32::MAX), Verdict::Refused(Refusal::UnknownProducer));
    }

    proptest! {
        #[test]
        fn low_half_is_enough(last in 1u64..1 << 40, back in 0u64..1 << 31) {
            prop_assert_eq!(judge(last, (last + 1) as u32), Verdict::New);
            if back <= last {
                prop_assert_eq!(judge(last, (last - back) as u32), Verdict::Duplicate);
            }
            prop_assert_eq!(judge(last, (last + 2 + back) as u32),
                Verdict::Refused(Refusal::OutOfOrder));
        }
    }

    #[test]
    fn partitions_have_separate_sequences() {
        let mut producers = Producers::default();
        let index = producers.bind(ProducerId(5), Nanos(0)).unwrap();
        let sequences = producers.get_mut(index).unwrap();
        sequences.accept(PartitionId(1), 10);
        sequences.accept(PartitionId(4000), 3);
        assert_eq!(sequences.last(PartitionId(1)), 10);
        assert_eq!(sequences.last(PartitionId(4000)), 3);
        assert_eq!(sequences.last(PartitionId(2)), 0);
    }

    #[test]
    fn only_idle_producers_are_replaced() {
        let mut producers = Producers::new(2);
        let day = Nanos::from_millis(86_400_000);
        let kept = producers.bind(ProducerId(1), Nanos(0)).unwrap();
        let idle = producers.bind(ProducerId(2), Nanos(0)).unwrap();
        assert_eq!(producers.bind(ProducerId(3), day), Err(Refusal::LimitReached));
        producers.unbind(idle, Nanos(0));
        assert_eq!(producers.bind(ProducerId(3), Nanos(1)), Err(Refusal::LimitReached));
        assert_eq!(producers.bind(ProducerId(3), day), Ok(idle));
        assert_eq!(producers.bind(ProducerId(1), day), Ok(kept));
    }

    #[test]
    fn producers_of_other_owners_take_no_place_of_own_ones() {
        let mut producers = Producers::new(2);
        producers.widen();
        assert!((1..=5).all(|id| producers.bind_replicated(ProducerId(id), Nanos(0)).is_ok()));
        let own = [6, 7, 8, 1].map(|id| producers.bind(ProducerId(id), Nanos(0)).is_ok());
        assert_eq!(own, [true, true, false, true]);
        producers.unbind(3, Nanos(0));
        assert_eq!(
            producers.bind_replicated(ProducerId(9), Nanos(0).after(Producers::IDLE)),
            Ok(3)
        );
        assert_eq!(producers.index_of(ProducerId(4)), None);
    }
}
