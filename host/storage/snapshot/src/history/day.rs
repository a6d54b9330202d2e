//! The ticks of a day, told apart by partition.

use crate::schema::Numbers;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::PartitionId;

/// The ticks that one partition has on one day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Share {
    pub partition: PartitionId,
    pub ticks: u64,
    /// The wrapping sum over its series. It covers their names, and is the same in all copies.
    #[serde(with = "postcard::fixint::le")]
    pub digest: u64,
}

/// The ticks that some partitions have on one day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Day {
    /// Days since 1970.
    pub number: u64,
    /// In order of their partitions. None is empty.
    shares: Vec<Share>,
}

impl Day {
    pub fn new(number: u64) -> Self {
        Self { number, shares: Vec::new() }
    }

    pub fn shares(&self) -> &[Share] {
        &self.shares
    }

    pub fn is_empty(&self) -> bool {
        self.shares.is_empty()
    }

    pub fn ticks(&self) -> u64 {
        self.shares.iter().fold(0, |sum, share| sum.saturating_add(share.ticks))
    }

    pub fn share_of(&self, partition: PartitionId) -> Option<Share> {
        Some(self.shares[self.place_of(partition).ok()?])
    }

    pub fn has(&self, partition: PartitionId) -> bool {
        self.place_of(partition).is_ok()
    }

    pub fn add(&mut self, more: Share) {
        match self.place_of(more.partition) {
            Ok(place) => {
                let share = &mut self.shares[place];
                share.ticks += more.ticks;
                share.digest = share.digest.wrapping_add(more.digest);
            }
            Err(place) => self.shares.insert(place, more),
        }
    }

    /// Takes out the partitions that another day has.
    pub fn remove_all(&mut self, other: &Self) {
        self.shares.retain(|share| !other.has(share.partition));
    }

    /// See [`FileEntry::day_digest`](crate::manifest::FileEntry::day_digest). It covers the types
    /// of the columns, because other programs want the same ones in all files.
    pub fn digest(&self, Numbers { is_long, has_nulls }: Numbers) -> String {
        let digest = self.shares.iter().fold(0u64, |sum, share| sum.wrapping_add(share.digest));
        let words = [self.number, self.ticks(), digest, is_long.into(), has_nulls.into()];
        format!("{:016x}", hash(words))
    }

    fn place_of(&self, partition: PartitionId) -> Result<usize, usize> {
        self.shares.binary_search_by_key(&partition, |share| share.partition)
    }
}

pub(super) fn hash<const N: usize>(words: [u64; N]) -> u64 {
    xxh3_64(words.map(u64::to_le_bytes).as_flattened())
}
