//! Oracles: each file checks one guarantee.
//!
//! Oracles see the slots that were settled in lanes, the accounts of the producers after every
//! step, and the stores as readers see them. They never rely on what the code under test reports
//! about itself.

pub mod conservation;
pub mod duplicates;
pub mod durability;
pub mod fence;
pub mod levels;
pub mod order;
pub mod reading;
pub mod retention;
pub mod snapshots;
pub mod subscriptions;
pub mod survival;
pub mod writer;

use super::feeder::{MIXED, symbols, symbols_of};
use zepto_core::hash::partition_of;
use zepto_core::{PartitionId, Tick};
use zepto_store::query::TimeRange;
use zepto_store::{ColdImage, Store, StoreReader};

/// The oracle that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Oracle {
    /// Acknowledged ticks stay readable.
    Durability,
    /// Each partition has one writer in each epoch.
    OneWriter,
    /// Replicas accept no ticks of another epoch.
    Fence,
    /// Every accepted tick has exactly one outcome, and the counts are right.
    Conservation,
    /// No tick is stored twice.
    Duplicates,
    /// Each producer's order is kept, sequences have no gaps, and the watermark hides later ticks.
    Order,
    /// The cluster recovers within a bounded time after the faults.
    Liveness,
    /// An assertion of the code under test, or a rule of the topology.
    Assertion,
    /// Snapshots are complete and exact, or invisible.
    Snapshots,
    /// Retention drops only the oldest ticks of a series.
    Retention,
    /// A scan has exactly the ticks below its cut.
    Scans,
    /// A subscriber gets each tick once and in order, or is told why not.
    Subscriptions,
    /// Deleted ticks never return.
    Deletion,
    /// No node destroys an acknowledged tick that is intact on a disk.
    Survival,
    /// Full memory refuses ticks, and nothing else.
    Memory,
    /// If the ticks fit onto the disks, moves end and new ticks are taken.
    Space,
    /// The failure detector finds crashes in time, and has no false timeouts.
    Detection,
}

/// A broken guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The oracle.
    pub oracle: Oracle,
    /// What the oracle found.
    pub message: String,
}

impl core::fmt::Display for Failure {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{:?}: {}", self.oracle, self.message)
    }
}

/// Result of an oracle.
pub type Verdict = Result<(), Failure>;

/// Fails unless something holds.
pub fn ensure(oracle: Oracle, holds: bool, message: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(Failure { oracle, message: message() }) }
}

/// The content of one partition, as a reader sees it.
#[derive(Clone)]
pub struct Content {
    /// The partition.
    pub partition: PartitionId,
    /// First sequence that readers do not see.
    pub watermark: u64,
    /// The ticks by sequence.
    pub ticks: Vec<Tick>,
}

impl Content {
    /// Reads a partition of a store with 2^`bits` partitions; `None` if it is not open there, or
    /// cannot be read.
    pub fn read(reader: &StoreReader, partition: PartitionId, bits: u8) -> Option<Self> {
        let watermark = reader.watermark(partition)?;
        let mut ticks = Vec::new();
        for symbol in symbols(bits).into_iter().chain(symbols_of(MIXED, bits)) {
            if partition_of(0, symbol, bits) == partition {
                // Every schedule has far fewer ticks than one page.
                let page = reader.range(0, symbol, TimeRange::ALL, None, 1 << 16).ok()?;
                ticks.extend(page.ticks);
            }
        }
        ticks.sort_unstable_by_key(|tick| tick.sequence);
        Some(Self { partition, watermark, ticks })
    }
}

/// All intact ticks of a partition in a store, also those that readers do not see.
pub fn stored(store: &Store, partition: PartitionId) -> Vec<Tick> {
    let Some(image) = store.image(partition, false) else { return Vec::new() };
    let mut all = Vec::from_iter(
        image.cold.intact(ColdImage::ALL_SERIES, (0, u64::MAX), 1).flatten().flatten(),
    );
    all.extend(image.into_rows(|_| true));
    all.iter().flat_map(|rows| rows.ticks(&(0..u64::MAX))).collect()
}

/// A name for messages: the number of the producer and of its tick.
pub fn name(id: u64) -> String {
    format!("tick {}:{}", id >> 32, id & 0xFFFF_FFFF)
}
