//! When a batch from a producer's lane is settled: once every replica lane that it was written to
//! has acknowledged it.
//!
//! This takes O(replica lanes) per batch and no bitmaps: acknowledgements are cumulative, so one
//! position for each replica lane is enough.

use crate::defect::Defect;
use core::num::NonZeroU64;
use std::collections::VecDeque;
use zepto_abi::PartitionId;

/// A batch that waits for its replicas.
#[derive(Debug)]
struct Batch {
    /// Slots of the producer's lane below this index are in this batch or in an earlier one.
    end: u64,
    /// How many entries of [`Settling::tails`] belong to the batch.
    tails: usize,
    /// How many entries of [`Settling::marks`] belong to the batch.
    marks: usize,
}

/// The batches of one producer's lane that wait for their replicas, oldest first. It allocates only
/// when more of them wait than ever before.
#[derive(Debug, Default)]
pub struct Settling {
    batches: VecDeque<Batch>,
    /// Of all batches, in order: a replica lane, and the position that it must acknowledge.
    tails: VecDeque<(u32, u64)>,
    /// Of all batches, in order: a partition, and the sequence to which its watermark may rise.
    /// [`Self::forget`] clears the sequence.
    marks: VecDeque<(PartitionId, Option<NonZeroU64>)>,
}

impl Settling {
    /// Adds a batch that was appended here and written to the lanes of its replicas. It ends at
    /// slot `end` of the producer's lane. A tail is (replica lane, position that its replica must
    /// acknowledge). A mark is (partition, end of its sequences): the watermark may rise to it.
    pub fn note(
        &mut self,
        end: u64,
        tails: impl IntoIterator<Item = (u32, u64)>,
        marks: impl IntoIterator<Item = (PartitionId, u64)>,
    ) {
        debug_assert!(self.batches.back().is_none_or(|last| last.end <= end));
        let tails_before = self.tails.len();
        let marks_before = self.marks.len();
        self.tails.extend(tails);
        self.marks
            .extend(marks.into_iter().map(|(partition, end)| (partition, NonZeroU64::new(end))));
        let tails = self.tails.len() - tails_before;
        let marks = self.marks.len() - marks_before;
        self.batches.push_back(Batch { end, tails, marks });
    }

    /// Returns how far the lane is settled now, if further than before. `acknowledged` gives the
    /// acknowledged position of a replica lane, and `u64::MAX` for a lane that is gone. Marks go to
    /// `raise` first: the watermark rises before the acknowledgement leaves.
    pub fn settled(
        &mut self,
        acknowledged: impl Fn(u32) -> u64,
        mut raise: impl FnMut(PartitionId, u64),
    ) -> Option<u64> {
        let mut end = None;
        while let Some(batch) = self.batches.front() {
            let mut tails = self.tails.range(..batch.tails);
            let confirmed = tails.all(|&(lane, tail)| acknowledged(lane) >= tail);
            if !confirmed && !Defect::AckBeforeReplicas.planted() {
                break;
            }
            end = Some(batch.end);
            self.tails.drain(..batch.tails);
            for (partition, sequence) in self.marks.drain(..batch.marks) {
                sequence.into_iter().for_each(|sequence| raise(partition, sequence.get()));
            }
            self.batches.pop_front();
        }
        end
    }

    /// Removes the marks of partitions for which `is_void` holds. Their ticks are sent again, and
    /// marked then.
    pub fn forget(&mut self, mut is_void: impl FnMut(PartitionId) -> bool) {
        for (partition, sequence) in &mut self.marks {
            sequence.take_if(|_| is_void(*partition));
        }
    }

    /// Number of waiting batches.
    pub fn len(&self) -> usize {
        self.batches.len()
    }

    /// Whether no batch waits.
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(settling: &mut Settling, end: u64, tails: Vec<(u32, u64)>) {
        settling.note(end, tails, [(PartitionId(3), end)]);
    }

    fn settled(settling: &mut Settling, acknowledged: impl Fn(u32) -> u64) -> Option<u64> {
        let mut raised = None;
        let end = settling.settled(acknowledged, |partition, to| {
            assert_eq!(partition, PartitionId(3));
            raised = Some(to);
        });
        assert_eq!(raised, end, "the watermark follows");
        end
    }

    #[test]
    fn batch_waits_for_every_replica() {
        let mut settling = Settling::default();
        note(&mut settling, 10, vec![(0, 5), (1, 7)]);
        note(&mut settling, 20, vec![(0, 9)]);
        assert_eq!(settled(&mut settling, |_| 5), None);
        assert_eq!(settled(&mut settling, |lane| [5, 7][lane as usize]), Some(10));
        assert_eq!(settled(&mut settling, |lane| [8, 7][lane as usize]), None);
        assert_eq!(settled(&mut settling, |_| 9), Some(20));
        assert!(settling.is_empty());
    }

    #[test]
    fn batches_settle_in_order() {
        let mut settling = Settling::default();
        note(&mut settling, 10, vec![(0, 5)]);
        note(&mut settling, 20, vec![]);
        assert_eq!(settled(&mut settling, |_| 0), None);
        assert_eq!(settled(&mut settling, |_| 5), Some(20));
    }
}
