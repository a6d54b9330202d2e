//! A store with history: when it evicts ticks, and which ones.
//!
//! Only ticks that are saved and settled leave the memory, those with the oldest event times first.
//! Three eighths of the memory stay free for the ticks that come until a checkpoint has saved them.

pub(crate) mod evict;
pub(crate) mod image;
pub(crate) mod mask;

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use zepto_core::time::Nanos;

use zepto_abi::PartitionId;

use crate::Store;
use crate::cold::{Cold, Saved};
use crate::partition::Partition;

/// The cache of cold ticks gets the memory limit divided by this number.
const CACHE_PART: u64 = 16;
/// Sequences that one step evicts, and more for each series of their partition.
const STEP_SEQUENCES: u64 = 1 << 15;
const STEP_SEQUENCES_PER_SERIES: u64 = 256;
/// The time without an eviction, and the bytes beyond the limit, from which a store that has no
/// room refuses ticks after all. Readers or unsettled ticks may hold its memory.
const STALLED_AFTER: Duration = Duration::from_secs(5);
const OVERDRAFT_BYTES: u64 = 32 << 20;

#[derive(Debug)]
pub(crate) struct History {
    /// A limit for the held bytes, besides that of the memory.
    hot_bytes_max: u64,
    /// By partition.
    copies: Vec<Evictable>,
    /// The partitions with ticks to evict, by the event times of these.
    queue: BTreeSet<(u64, PartitionId)>,
    /// All bytes that were ever evicted.
    pub(crate) evicted_bytes: u64,
    /// Since when the store has no room, and no eviction is coming.
    stalled: Option<Nanos>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Evictable {
    /// The ticks below this sequence are on all copies.
    settled: u64,
    /// The event time under which the partition is in the queue, if it is.
    time_ns: Option<u64>,
}

/// The next ticks that a partition evicts. They are all in one slice.
struct EvictionStep {
    /// The latest event time of the slice.
    latest_ns: u64,
    /// The border after the step.
    border: u64,
}

impl Store {
    /// From now on, retention drops nothing. Saved ticks are evicted when the memory is short, and
    /// beyond the limit of retention in bytes.
    pub fn keep_history(&mut self) {
        if self.has_history() {
            return;
        }
        let hot_bytes_max = self.shared.retention().bytes_max.unwrap_or(u64::MAX);
        let copies = vec![Evictable::default(); self.partitions.len()];
        self.shared.budget.force(self.cache_bytes() + size_of_val(&copies[..]) as u64);
        self.shared.has_history.store(true, Relaxed);
        self.expiry.end();
        self.history = Some(History {
            hot_bytes_max,
            copies,
            queue: BTreeSet::new(),
            evicted_bytes: 0,
            stalled: None,
        });
    }

    /// Sets the held bytes beyond which ticks are evicted, if the store has history.
    pub fn evict_beyond(&mut self, bytes: u64) {
        self.history.iter_mut().for_each(|history| history.hot_bytes_max = bytes);
    }

    /// See [`Self::keep_history`].
    #[inline]
    pub fn has_history(&self) -> bool {
        self.history.is_some()
    }

    /// The bytes that a store with history leaves to the cache of its
    /// [`Slices`](crate::cold::Slices).
    pub fn cache_bytes(&self) -> u64 {
        self.shared.budget.max() / CACHE_PART
    }

    /// The saved ticks of an open partition.
    pub fn cold(&self, id: PartitionId) -> Option<Arc<Cold>> {
        self.open_partition_at(id)?.cold()
    }

    /// The sequence from which the ticks of a partition are in memory.
    pub fn border(&self, id: PartitionId) -> u64 {
        self.cold(id).map_or(1, |cold| cold.border)
    }

    /// Records which ticks of an open partition are saved on disk, and the number of its cold
    /// ticks. The border must be that of the rows in memory.
    pub fn set_saved(&mut self, id: PartitionId, saved: Saved, border: u64, ticks: u64) {
        if let Some(partition) = self.partitions[id.0 as usize].shared.clone() {
            self.set_cold(&partition, Some(Cold::new(saved, border, ticks)));
        }
    }

    /// Notes that the ticks of a partition below a sequence are on all copies.
    pub fn note_settled(&mut self, id: PartitionId, end: u64) {
        if let Some(history) = &mut self.history {
            let copy = &mut history.copies[id.0 as usize];
            copy.settled = end;
            if copy.time_ns.is_none() {
                self.enqueue(id);
            }
        }
    }

    /// A partition loses its ticks from a sequence on.
    pub(crate) fn unsettle(&mut self, id: PartitionId, end: u64) {
        if let Some(copy) = self.history.as_mut().map(|it| &mut it.copies[id.0 as usize]) {
            copy.settled = copy.settled.min(end);
        }
    }

    /// The memory available for ticks and series: the limit, minus the cache and fixed allocations.
    #[inline]
    pub fn hot_room(&self) -> u64 {
        self.shared.budget.max().saturating_sub(self.cache_bytes() + self.fixed_bytes())
    }

    /// The bytes that would be held if none had been evicted.
    #[inline]
    pub fn grown(&self) -> u64 {
        self.held() + self.history.as_ref().map_or(0, |it| it.evicted_bytes)
    }

    /// Whether a store with history is nearly full, so that new ticks should wait for an eviction.
    #[inline]
    pub fn is_tight(&self) -> bool {
        self.has_history() && !self.shared.budget.has_room_for(self.shared.budget.max() / 16)
    }

    /// Lets a store with history exceed its limit instead of refusing ticks, unless it has stalled.
    /// Call it before each round, and begin no batch of new ticks while it
    /// [awaits](Self::awaits_room) room.
    pub fn watch_room(&mut self, now: Nanos, is_evicting: bool) {
        let Some(History { stalled, .. }) = &mut self.history else { return };
        let budget = &self.shared.budget;
        *stalled = (!budget.has_room_for(0) && !is_evicting).then(|| stalled.unwrap_or(now));
        let is_near = budget.used().saturating_sub(budget.max()) < OVERDRAFT_BYTES;
        budget.is_elastic.store(
            stalled.is_none_or(|since| is_near && now.since(since) < STALLED_AFTER),
            Relaxed,
        );
    }

    /// Whether a store with history has no room, but expects an eviction. New ticks then wait,
    /// whereas a [full](Self::is_full) store refuses them.
    #[must_use]
    #[inline]
    pub fn awaits_room(&self) -> bool {
        self.has_history() && !self.shared.budget.has_room_for(0) && !self.is_full()
    }

    /// Whether some ticks in memory are saved and settled.
    #[inline]
    pub fn can_evict(&self) -> bool {
        self.history.as_ref().is_some_and(|history| !history.queue.is_empty())
    }

    /// Evicts some ticks if there are too many, or if that `is_urgent`. Returns whether it did.
    #[inline]
    pub fn evict_surplus(&mut self, is_urgent: bool) -> bool {
        let Some(History { queue, hot_bytes_max, .. }) = &self.history else { return false };
        let has_surplus = is_urgent || self.held() > (self.hot_room() / 8 * 5).min(*hot_bytes_max);
        let Some(&(_, id)) = queue.first().filter(|_| has_surplus) else { return false };
        match self.next_step(id) {
            // If the system has no memory to copy the segments at the border, the next call tries
            // again.
            Some(step) => self.evict(id, step.border).is_ok(),
            None => {
                self.enqueue(id);
                true
            }
        }
    }

    /// `None` unless the partition has ticks in memory that are saved and settled.
    fn next_step(&self, id: PartitionId) -> Option<EvictionStep> {
        let cold = self.cold(id)?;
        let settled = self.history.as_ref()?.copies[id.0 as usize].settled;
        let end = settled.min(cold.saved.end);
        let slice = cold.saved.since(cold.border).next()?.within(&(cold.border..end))?;
        let series = u64::from(self.partitions[id.0 as usize].series);
        let most = slice.sequences.0 + STEP_SEQUENCES + series * STEP_SEQUENCES_PER_SERIES;
        Some(EvictionStep { latest_ns: slice.times.1, border: slice.range().end.min(most) })
    }

    fn enqueue(&mut self, id: PartitionId) {
        let next = self.next_step(id).map(|step| step.latest_ns);
        let Some(History { copies, queue, .. }) = &mut self.history else { return };
        if let Some(before) = core::mem::replace(&mut copies[id.0 as usize].time_ns, next) {
            queue.remove(&(before, id));
        }
        queue.extend(next.map(|time_ns| (time_ns, id)));
    }

    pub(crate) fn set_cold(&mut self, partition: &Partition, cold: Option<Arc<Cold>>) {
        let before = partition.cold();
        partition.set_cold(cold);
        self.note_cold(partition.id, before);
    }

    /// Follows a change of the saved ticks of a partition.
    pub(crate) fn note_cold(&mut self, id: PartitionId, before: Option<Arc<Cold>>) {
        let [before, now] = [before, self.cold(id)].map(|it| it.map_or(0, |cold| cold.ticks));
        let counter = &self.shared.counters.cold;
        counter.set(counter.get().saturating_add(now).saturating_sub(before));
        self.enqueue(id);
    }
}
