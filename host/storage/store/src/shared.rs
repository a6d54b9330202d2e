//! What the writer and the readers share: the open partitions and their watermarks.
//!
//! Watermarks are in an array of their own, because every batch raises some hundred of them. A
//! partition may be closed and reopened between two loads, so a reader checks that its partition
//! and its watermark belong together.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};

use arc_swap::ArcSwapOption;
use zepto_abi::PartitionId;

use crate::Retention;
use crate::counters::Counters;
use crate::memory::budget::Budget;
use crate::partition::Partition;
use crate::pause::pause;

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) partition_bits: u8,
    retention: Retention,
    /// Ticks are evicted instead of dropped.
    pub(crate) has_history: AtomicBool,
    partitions: Box<[ArcSwapOption<Partition>]>,
    /// By partition, the first sequence that readers do not see.
    watermarks: Box<[AtomicU64]>,
    pub(crate) counters: Counters,
    pub(crate) budget: Arc<Budget>,
}

impl Shared {
    /// Bytes per partition, open or not.
    pub(crate) const PARTITION_BYTES: usize =
        size_of::<ArcSwapOption<Partition>>() + size_of::<AtomicU64>();

    pub(crate) fn new(partition_bits: u8, retention: Retention, budget: Arc<Budget>) -> Self {
        let count = 1 << partition_bits;
        Self {
            partition_bits,
            retention,
            has_history: AtomicBool::new(false),
            partitions: std::iter::repeat_with(ArcSwapOption::empty).take(count).collect(),
            watermarks: std::iter::repeat_with(AtomicU64::default).take(count).collect(),
            counters: Counters::default(),
            budget,
        }
    }

    /// The limits beyond which ticks are dropped.
    pub(crate) fn retention(&self) -> Retention {
        if self.has_history.load(Relaxed) { Retention::default() } else { self.retention }
    }

    /// An open partition and its watermark. The rows below the watermark are visible to the caller.
    pub(crate) fn partition(&self, id: PartitionId) -> Option<(Arc<Partition>, u64)> {
        let slot = self.partitions.get(id.0 as usize)?;
        loop {
            let partition = slot.load_full()?;
            pause();
            let watermark = self.watermark(id);
            pause();
            // The slot is emptied before a later opening stores its watermark. So a reader that
            // sees the later watermark also sees that the slot has changed.
            if slot.load().as_ref().is_some_and(|again| Arc::ptr_eq(again, &partition)) {
                return Some((partition, watermark));
            }
        }
    }

    /// Opens a partition that is not open (writer only).
    pub(crate) fn open(&self, partition: Arc<Partition>, watermark: u64) {
        let index = partition.id.0 as usize;
        self.watermarks[index].store(watermark, Release);
        pause();
        self.partitions[index].store(Some(partition));
    }

    /// Closes a partition (writer only).
    pub(crate) fn close(&self, id: PartitionId) {
        self.partitions[id.0 as usize].store(None);
    }

    pub(crate) fn watermark(&self, id: PartitionId) -> u64 {
        self.watermarks[id.0 as usize].load(Acquire)
    }

    /// Hides the rows of a partition from a sequence on, which are being cut off (writer only).
    pub(crate) fn lower_watermark(&self, id: PartitionId, watermark: u64) {
        self.watermarks[id.0 as usize].fetch_min(watermark, Release);
    }

    /// Raises the watermark of an open partition, and never lowers it (writer only).
    #[inline]
    pub(crate) fn raise_watermark(&self, id: PartitionId, watermark: u64) {
        let current = &self.watermarks[id.0 as usize];
        if watermark > current.load(Relaxed) {
            current.store(watermark, Release);
        }
    }
}
