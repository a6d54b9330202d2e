//! The table of the producers that a shard knows, and when one gives up its place.
//!
//! A shard needs a producer's sequences while that producer may send a tick again:
//!
//! | the producer | keeps its place |
//! |---|---|
//! | has a lane here, its own or that of an owner | yes |
//! | has a name | always |
//! | has lost a lane without closing | for [`Producers::IDLE`], in which it may return |
//! | has closed, or is only known from the journal | until a newcomer needs it |
//!
//! Closing gives up only the claim of the lane that says so. Example: a feed closes, and a second
//! command continues it under the same id and crashes. A replica may hear of the two in either
//! order, since they come from different owners. It waits for the second command in both cases.

use super::Sequences;
use crate::limits::{PRODUCERS_PER_SHARD_MAX, REMEMBERED_PRODUCERS_MAX};
use crate::time::Nanos;
use core::time::Duration;
use hashbrown::HashMap;
use std::collections::BTreeSet;
use zepto_abi::{PartitionId, ProducerId, Refusal};

/// Stands for the identity that a producer has logged in with: a digest of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdentityKey(pub u64);

/// How a producer uses its place.
#[derive(Debug)]
pub(super) struct Usage {
    /// When the producer was last bound or unbound. For one from a journal, only its order.
    pub seen: Nanos,
    source: Source,
    /// Number of lanes in which the producer is bound now.
    lanes: u32,
    /// Until then, the producer may return after a lane that ended without closing.
    awaited_until: Nanos,
    /// Whether the lane that let it go last has closed it.
    has_closed: bool,
    /// Whether the place has not been used since the journal was read.
    is_replayed: bool,
}

/// From where a shard knows a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// Only from an owner or from the journal, or it has closed its own lane.
    Copied,
    /// It sends to this shard itself, perhaps as an identity that has only a share of the places.
    Direct(Option<IdentityKey>),
}

impl Usage {
    const UNUSED: Self = Self {
        seen: Nanos(0),
        source: Source::Copied,
        lanes: 0,
        awaited_until: Nanos(0),
        has_closed: false,
        is_replayed: false,
    };

    /// A sort key that puts the least recently seen producer first.
    fn age_order(&self) -> impl Ord + use<> {
        (self.lanes > 0, !self.is_replayed, self.seen)
    }

    fn is_idle(&self, now: Nanos) -> bool {
        self.lanes == 0 && now >= self.awaited_until
    }

    fn see(&mut self, now: Nanos) {
        self.seen = now;
        self.is_replayed = false;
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
        Self { capacity: REMEMBERED_PRODUCERS_MAX, ..Self::new(PRODUCERS_PER_SHARD_MAX) }
    }
}

impl Producers {
    /// Time for which a producer keeps its place after it has lost a lane without closing.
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

    /// Sets the producers that are never forgotten, however long they are idle.
    pub fn pin(&mut self, producers: impl IntoIterator<Item = ProducerId>) {
        self.pinned = producers.into_iter().collect();
    }

    /// Binds a producer in one more lane, and returns its index here. A new producer is added.
    ///
    /// # Errors
    /// `LimitReached` if producers that are in use take all places.
    pub fn bind(&mut self, producer: ProducerId, now: Nanos) -> Result<u32, Refusal> {
        self.bind_as(producer, None, now)
    }

    /// As [`Self::bind`], but an `identity` gets at most half of the places.
    ///
    /// # Errors
    /// `LimitReached` if producers that are in use take all places, or those of the identity.
    pub fn bind_as(
        &mut self,
        producer: ProducerId,
        identity: Option<IdentityKey>,
        now: Nanos,
    ) -> Result<u32, Refusal> {
        if self.index_of(producer).is_none() && !self.admits_newcomer(identity, now) {
            return Err(Refusal::LimitReached);
        }
        // Half of the capacity is reserved for replicated producers: their owners cannot take back
        // the ticks that they have stored.
        let index = self.bind_within(self.max.max(self.capacity / 2), producer, now)?;
        if let Some(usage) = self.usage_mut(index) {
            usage.source = Source::Direct(identity);
            usage.has_closed = false;
        }
        Ok(index)
    }

    fn admits_newcomer(&self, identity: Option<IdentityKey>, now: Nanos) -> bool {
        let in_use = || self.slots.iter().flatten().filter(|one| !one.usage.is_idle(now));
        let direct = in_use().filter(|one| one.usage.source != Source::Copied);
        let of_identity = in_use().filter(|one| one.usage.source == Source::Direct(identity));
        direct.count() < self.max && (identity.is_none() || of_identity.count() < self.max / 2)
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
        let index = match self.index_of(producer) {
            Some(index) => index,
            None => {
                let index = self.free_place(room, now).ok_or(Refusal::LimitReached)?;
                self.index.insert(producer.0, index);
                self.slots[index as usize] = Some(Sequences::new(producer, Usage::UNUSED));
                index
            }
        };
        if let Some(usage) = self.usage_mut(index) {
            usage.see(now);
            usage.lanes += 1;
        }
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
        let sequences = Sequences::new(producer, Usage { is_replayed: true, ..Usage::UNUSED });
        Some(self.slots[place].insert(sequences))
    }

    /// All producers with their indexes, the one that was seen longest ago first.
    pub fn by_age(&self) -> Vec<(u32, &Sequences)> {
        let all = (0..).zip(&self.slots).filter_map(|(index, slot)| Some((index, slot.as_ref()?)));
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|(_, one)| one.usage.age_order());
        all
    }

    /// Unbinds a producer from a lane that has not closed it. It may send its last ticks again.
    pub fn unbind(&mut self, index: u32, now: Nanos) {
        if let Some(usage) = self.usage_mut(index) {
            usage.see(now);
            usage.lanes = usage.lanes.saturating_sub(1);
            usage.awaited_until = now.after(Self::IDLE);
            usage.has_closed = false;
        }
    }

    /// Unbinds a producer from its own lane, whose ticks it will not send again. It no longer
    /// counts against the limit of [`Self::bind`], although lanes of owners may still know it.
    pub fn close(&mut self, index: u32, now: Nanos) {
        self.close_replicated(index, now);
        if let Some(usage) = self.usage_mut(index) {
            usage.source = Source::Copied;
        }
    }

    /// Unbinds a producer from the lane of an owner that expects none of its ticks again.
    pub fn close_replicated(&mut self, index: u32, now: Nanos) {
        if let Some(usage) = self.usage_mut(index) {
            usage.see(now);
            usage.lanes = usage.lanes.saturating_sub(1);
            usage.has_closed = true;
        }
    }

    /// Whether a producer without a lane of its own may still send this shard a tick again, so that
    /// its replicas have to remember it.
    ///
    /// One that has closed is not expected, even while the lane of another owner knows it. Two
    /// shards that replicate each other would otherwise each wait for the other to let it go.
    pub fn is_expected(&self, producer: ProducerId, now: Nanos) -> bool {
        let known = self.index_of(producer).and_then(|index| self.slots[index as usize].as_ref());
        known.is_some_and(|Sequences { usage, .. }| {
            now < usage.awaited_until || usage.lanes > 0 && !usage.has_closed
        })
    }

    fn usage_mut(&mut self, index: u32) -> Option<&mut Usage> {
        Some(&mut self.get_mut(index)?.usage)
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
        if let Some(usage) = self.index_of(producer).and_then(|index| self.usage_mut(index)) {
            usage.see(now);
            usage.awaited_until = now.after(Self::IDLE);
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
            && let Some(idle) = self.next_to_forget(now)
        {
            return self.index.remove(&idle.0);
        }
        (self.slots.len() < room).then(|| {
            self.slots.push(None);
            self.slots.len() as u32 - 1
        })
    }

    /// The oldest idle producer. Once closed ones have half of the places, they only displace each
    /// other: a producer from the journal may be about to reconnect.
    fn next_to_forget(&self, now: Nanos) -> Option<ProducerId> {
        let may_go =
            |one: &&Sequences| one.usage.is_idle(now) && !self.pinned.contains(&one.producer);
        let idle = || self.slots.iter().flatten().filter(may_go);
        let only_closed = 2 * idle().filter(|one| one.usage.has_closed).count() >= self.max;
        let candidates = idle().filter(|one| one.usage.has_closed || !only_closed);
        Some(candidates.min_by_key(|one| one.usage.age_order())?.producer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let mut producers = Producers { max: 2, ..Producers::default() };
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

    const NOW: Nanos = Nanos(1);

    fn come_and_close(producers: &mut Producers, id: u64) {
        let index = producers.bind(ProducerId(id), Nanos(id)).unwrap();
        producers.close(index, Nanos(id));
    }

    #[test]
    fn closed_producers_displace_neither_an_awaited_one_nor_all_of_the_journal() {
        let mut producers = Producers::new(8);
        for index in 0..7 {
            producers.replay(index, ProducerId(1_000 + u64::from(index))).unwrap();
        }
        let crashed = producers.bind(ProducerId(2_000), NOW).unwrap();
        producers.unbind(crashed, NOW);
        (1..500).for_each(|id| come_and_close(&mut producers, id));
        let known = Vec::from_iter(producers.by_age().iter().map(|(_, one)| one.producer().0));
        assert_eq!(known, [1_004, 1_005, 1_006, 2_000, 496, 497, 498, 499]);
    }

    #[test]
    fn close_of_one_lane_does_not_end_the_wait_for_another() {
        let mut producers = Producers::new(1);
        let index = producers.bind_replicated(ProducerId(1), NOW).unwrap();
        producers.bind_replicated(ProducerId(1), NOW).unwrap();
        producers.unbind(index, NOW);
        producers.close_replicated(index, NOW);
        assert!(producers.is_expected(ProducerId(1), NOW));
        assert_eq!(producers.bind(ProducerId(2), NOW), Err(Refusal::LimitReached));
    }

    #[test]
    fn closed_producer_is_over_although_another_owner_still_knows_it() {
        let mut producers = Producers { max: 1, ..Producers::default() };
        producers.bind_replicated(ProducerId(1), NOW).unwrap();
        come_and_close(&mut producers, 1);
        assert!(!producers.is_expected(ProducerId(1), NOW));
        assert!(producers.bind(ProducerId(2), NOW).is_ok());
    }

    #[test]
    fn identity_gets_half_of_the_places() {
        let mut producers = Producers::new(4);
        let mut has_place = |id, identity| {
            producers.bind_as(ProducerId(id), Some(IdentityKey(identity)), NOW).is_ok()
        };
        assert_eq!([1, 2, 3, 1].map(|id| has_place(id, 7)), [true, true, false, true]);
        assert!(has_place(4, 8));
    }
}
