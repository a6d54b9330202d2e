//! In a cluster of an earlier version, copies fetch nothing. Their settled ticks go through the
//! lane, after the unsettled ones of all copies.

use super::{Backfill, Stage};
use crate::ledger::Ledger;
use core::ops::Range;
use zepto_core::PartitionId;

/// The stage that sends the ticks with these sequences; `None` if the partition is not open.
pub(super) fn earlier_rows(
    ledger: &Ledger,
    partition: PartitionId,
    sequences: Range<u64>,
) -> Option<Stage> {
    ledger.store().copy_partition(partition, sequences).map(Stage::Earlier)
}

impl Backfill {
    /// The copies in [`Stage::Earlier`].
    pub(super) fn with_earlier_rows(&self) -> impl Iterator<Item = PartitionId> {
        self.jobs.iter().filter(|(_, job)| matches!(job.stage, Stage::Earlier(_))).map(|it| *it.0)
    }
}
