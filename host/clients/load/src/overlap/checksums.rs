//! Compares an input with the stored ticks by checksums, which needs no temporary files. The result
//! is the buckets of symbol and time in which they differ.

use super::extent::Extent;
use super::pairing::market_digest;
use super::{Names, OverlapError};
use zepto_client::blocking::Blocking;
use zepto_core::Tick;
use zepto_core::hash::mix;

const BUCKETS: usize = 1 << 16;
/// The ticks of a symbol share a bucket if their times differ only in these bits: about a second.
const PERIOD_BITS: u32 = 30;

/// Compares two sets of ticks in any order: add one, subtract the other, and test for zero. Ticks
/// must have the ids of their symbols. A feed has a sum for each bucket of time, and a restore one
/// for each series.
#[derive(Clone, Copy, Default)]
pub(crate) struct DigestSum(u64);

impl DigestSum {
    #[inline]
    pub fn add(&mut self, tick: &Tick) {
        self.0 = self.0.wrapping_add(market_digest(tick));
    }

    #[inline]
    pub fn subtract(&mut self, tick: &Tick) {
        self.0 = self.0.wrapping_sub(market_digest(tick));
    }

    #[inline]
    pub fn is_zero(self) -> bool {
        self.0 == 0
    }
}

/// For each bucket with ticks of an input: the sum of their digests, less those of stored ticks.
pub(crate) struct Checksums {
    sums: Vec<Option<DigestSum>>,
    extent: Extent,
}

fn bucket(tick: &Tick) -> usize {
    mix(u64::from(tick.symbol) << (u64::BITS - PERIOD_BITS) | tick.event_time_ns >> PERIOD_BITS)
        as usize
        % BUCKETS
}

impl Checksums {
    pub fn new() -> Self {
        Self { sums: vec![None; BUCKETS], extent: Extent::default() }
    }

    #[inline]
    pub fn add(&mut self, names: Names<'_>, tick: &Tick) {
        self.extent.add(tick);
        let tick = names.resolve(tick);
        self.sums[bucket(&tick)].get_or_insert_default().add(&tick);
    }

    /// Subtracts the stored ticks. Returns whether any bucket differs.
    pub fn subtract_stored(
        &mut self,
        cluster: Blocking<'_>,
        names: Names<'_>,
    ) -> Result<bool, OverlapError> {
        self.extent.scan(cluster, names.texts, |tick| {
            if let Some(sum) = &mut self.sums[bucket(tick)] {
                sum.subtract(tick);
            }
            Ok(())
        })?;
        Ok(self.sums.iter().flatten().any(|sum| !sum.is_zero()))
    }

    /// Whether the bucket of a tick differs. The tick has the id of its symbol.
    pub fn differ_at(&self, tick: &Tick) -> bool {
        self.sums[bucket(tick)].is_some_and(|sum| !sum.is_zero())
    }
}
