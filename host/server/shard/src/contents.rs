//! Counts the ticks of partitions and sums up their checksums, so that two nodes can compare their
//! copies. Another thread than the shard's reads the ticks.

use crate::ledger::Ledger;
use zepto_core::copying::{Contents, ContentsOf};
use zepto_core::slot;
use zepto_store::PartitionImage;

/// The ticks of a partition, ready to be counted.
#[derive(Debug)]
pub struct Uncounted {
    image: PartitionImage,
    from: u64,
    to: u64,
}

impl Uncounted {
    /// The contents of a partition. `None` if this shard does not hold all of them now.
    pub(crate) fn new(ledger: &Ledger, of: &ContentsOf) -> Option<Self> {
        let partition = of.partition;
        if !ledger.is_complete(partition) || ledger.has_undeleted(partition) {
            return None;
        }
        let (from, to) = match of.range {
            Some(range) => range,
            None => {
                let end = ledger.owns(partition).then(|| ledger.unsettled(partition))?;
                let kept = ledger.store().kept_from(partition)?;
                // Retention goes on, so the oldest ticks would soon be missing.
                let safe = if kept <= 1 { kept } else { kept + end.saturating_sub(kept) / 2 };
                // No copy can read a cold hole, so the comparison begins behind the last one.
                let cold = ledger.store().cold(partition);
                let holes = cold.iter().flat_map(|cold| &cold.saved.holes);
                let readable = holes.map(|hole| hole.range().end).fold(safe, u64::max);
                (readable.max(end.saturating_sub(of.newest)).min(end), end)
            }
        };
        let image = ledger.store().image(partition, false)?;
        (from <= to && to <= image.end).then_some(Self { image, from, to })
    }

    /// Reads all ticks. `None` if retention has dropped some, or cold ones cannot be read.
    pub fn count(self) -> Option<Contents> {
        let Self { image, from, to } = self;
        let cold = image
            .cold
            .digest(from..to)
            .inspect_err(|error| tracing::warn!(%error, "cannot compare a copy"));
        let mut kept_from = image.kept_from;
        let (mut ticks, mut checksum) = cold.ok()?;
        for rows in image.into_series().iter().map(|series| series.rows()) {
            kept_from = kept_from.max(rows.left.expired_below);
            rows.ticks(&(from..to)).for_each(|tick| {
                ticks += 1;
                checksum = checksum.wrapping_add(slot::digest(&slot::slot_of(&tick)));
            });
        }
        (from == to || kept_from <= from.max(1)).then_some(Contents { from, to, ticks, checksum })
    }
}
