//! How far feeds got, as the control log and the manifests of snapshots keep it.

use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, PartitionId, ProducerId};

/// Knows when each partition last began without its earlier ticks. The placement does.
pub trait BaseEpochs {
    /// The base epoch of a partition, if there is such a partition.
    fn base_epoch_of(&self, partition: PartitionId) -> Option<Epoch>;

    /// The base epochs of all partitions.
    fn base_epochs(&self) -> impl Iterator<Item = Epoch>;
}

/// How far a feed got. Table, first row, bytes and checksum identify the feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPosition {
    /// The feed: 64 random bits. They are also the id of every producer that sends it.
    pub feed: ProducerId,
    /// The table that it was fed into.
    pub table: u16,
    /// A checksum of the first row: with other options, the same input gives other rows.
    pub first_row: u64,
    /// Number of bytes from the start of the input, after decompression. An input with the same
    /// bytes continues here. They may include rows that are sent next: if the program is killed,
    /// and one of these rows is changed, the position no longer fits.
    pub bytes: u64,
    /// A checksum of these bytes.
    pub checksum: u64,
    /// Number of rows from the start of the input that were all acknowledged.
    pub rows: u64,
    /// Index of the topology when the last producer of the feed began. A partition that began empty
    /// later has lost rows of the feed.
    pub since: Epoch,
}

impl FeedPosition {
    /// The checksum of a position without bytes that says: the cluster has some rows of the input,
    /// and only a comparison shows which.
    pub const TO_COMPARE: u64 = 1;

    /// Whether all partitions still have their rows of the feed.
    pub fn is_whole(&self, placement: &impl BaseEpochs) -> bool {
        placement.base_epochs().all(|base| base <= self.since)
    }

    /// Whether a partition still has its rows of the feed.
    pub fn is_kept(&self, partition: PartitionId, placement: &impl BaseEpochs) -> bool {
        placement.base_epoch_of(partition).is_some_and(|base| base <= self.since)
    }
}

/// How many rows of a feed partitions have. A feed that continues sends the rows after its
/// position again, and owners recognise them by these numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedNumbers {
    /// The feed.
    pub feed: ProducerId,
    /// The number of its last row in each partition that has any.
    pub last: Vec<(PartitionId, u64)>,
}
