//! Stores every tick once. For each producer and partition, the tick after the last one is new, the
//! last one and those before it are duplicates, and a gap is refused.
//!
//! A producer numbers its ticks *per partition* without gaps, so one number for each pair covers
//! all ticks that it ever sent. The lane carries the low half of a sequence; the last accepted one
//! completes it, if both are less than 2^31 apart.

mod places;

pub use places::{IdentityKey, Producers};

use crate::defect::Defect;
use crate::limits::PARTITION_BITS_MAX;
use crate::time::Nanos;
use places::Usage;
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
    usage: Usage,
    /// The producer's current lane: the newest one that introduced it.
    lane: u32,
    /// The fencing token of the current lane, or zero.
    token: Epoch,
    pages: Vec<Option<Box<[u64; PAGE]>>>,
}

impl Sequences {
    fn new(producer: ProducerId, usage: Usage) -> Self {
        Self { producer, usage, lane: 0, token: Epoch(0), pages: Vec::new() }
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
        self.usage.seen = Nanos(order);
    }

    /// The producer.
    pub fn producer(&self) -> ProducerId {
        self.producer
    }

    /// Notes that a lane introduced the producer. Lanes are numbered in the order of opening. Slots
    /// that still arrive over an older lane, which the producer has given up, no longer count, not
    /// even an introduction. A lane with a later token is newer than all others.
    pub fn adopt_lane(&mut self, token: Epoch, lane: u32) {
        (self.token, self.lane) = (self.token, self.lane).max((token, lane));
    }

    /// Whether a lane is the producer's current one.
    #[inline]
    pub fn is_current_lane(&self, lane: u32) -> bool {
        self.lane == lane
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

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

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
}
