//! The root of a journal: whose it is, which files are the current ones, and how its last writer
//! has ended.

use crate::disk::Disk;
use crate::error::{JournalError, Result};
use crate::format::names::{ROOT, Stream};
use crate::format::sealed::{FORMAT, Unsealed, seal, unseal};
use crate::repair::carry;
use serde::{Deserialize, Serialize};
use zepto_core::journaled::IncarnationRecord;
use zepto_core::limits::{PARTITION_BITS_MAX, SHARDS_MAX};

/// The fields never change within a format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Root {
    pub cluster: u128,
    /// The text id of the node.
    pub node: String,
    /// The cluster has 2^bits partitions.
    pub bits: u8,
    pub generation: u64,
    /// Shards of the generation; zero until a first one is complete.
    pub shards: u16,
    /// The incarnations whose ticks the files have, the oldest first.
    pub incarnations: Vec<IncarnationRecord>,
    /// The boot id of the machine during the last incarnation; empty if it was unknown.
    pub boot: String,
    /// Whether the last incarnation has synced everything and stopped.
    pub is_stopped: bool,
    /// Generations and shards whose files are set aside. They are renamed, and never removed,
    /// unless the current generation has the same file.
    pub damaged: Vec<(u64, u16)>,
}

impl Root {
    pub fn read(disk: &(dyn Disk + 'static)) -> Result<Unsealed<Self>> {
        let root: Unsealed<Self> = unseal(ROOT, &disk.read(ROOT)?)?;
        let Self { bits, shards, generation, .. } = root.value;
        let fits = (1..=PARTITION_BITS_MAX).contains(&bits)
            && (shards == 0 || shards.is_power_of_two() && shards <= SHARDS_MAX)
            && root.value.damaged.iter().all(|(damaged, _)| *damaged != generation);
        if fits {
            Ok(root)
        } else {
            Err(JournalError::damaged(ROOT, "no cluster has such numbers"))
        }
    }

    pub fn check_node(&self, node: &str) -> Result<()> {
        if self.node == node {
            Ok(())
        } else {
            Err(JournalError::Foreign(format!("node {:?}", self.node)))
        }
    }

    pub fn check_cluster(&self, cluster: u128) -> Result<()> {
        if self.cluster == cluster {
            Ok(())
        } else {
            Err(JournalError::Foreign(format!("cluster {:032x}", self.cluster)))
        }
    }

    pub fn write(&self, disk: &(dyn Disk + 'static)) -> Result<()> {
        disk.replace(ROOT, &seal(ROOT, FORMAT, self)?).map(drop)
    }

    /// Removes the files of other generations. Call it once this root is on the disk: then the
    /// current generation has all that could be read of them.
    pub fn tidy(&self, disk: &(dyn Disk + 'static)) -> Result<()> {
        assert!(self.shards > 0, "only a complete generation replaces the others");
        for &(generation, shard) in &self.damaged {
            let names = disk.names()?;
            let names = names.iter().map(String::as_str).collect();
            carry::release(disk, &names, Stream { generation, shard }, self.generation)?;
        }
        let names = disk.names()?;
        for name in &names {
            match Stream::of(name) {
                Some((stream, _)) if self.damaged.contains(&(stream.generation, stream.shard)) => {
                    disk.set_aside(name, &names)?;
                }
                Some((stream, _)) if stream.generation != self.generation => disk.delete(name)?,
                _ => {}
            }
        }
        Ok(())
    }
}
