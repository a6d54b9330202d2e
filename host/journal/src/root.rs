//! The root of a journal: whose it is, which files are the current ones, and how its last writer
//! has ended.

use crate::disk::Disk;
use crate::error::{JournalError, Result};
use crate::names::{DAMAGED, ROOT, Stream};
use crate::sealed::seal;
use serde::{Deserialize, Serialize};
use zepto_core::topology::journals::Life;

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
    pub lives: Vec<Life>,
    /// The boot id of the machine during the last of them; empty if it was unknown.
    pub boot: String,
    /// Whether the last of them has synced everything and stopped.
    pub is_stopped: bool,
    /// Generations and shards whose files are damaged. They are renamed, not removed.
    pub damaged: Vec<(u64, u16)>,
}

impl Root {
    pub fn write(&self, disk: &(dyn Disk + 'static)) -> Result<()> {
        disk.replace(ROOT, &seal(ROOT, self)?)
    }

    /// Removes the files of other generations. Call it once this root is on the disk: then the
    /// current generation has all that could be read of them.
    pub fn tidy(&self, disk: &(dyn Disk + 'static)) -> Result<()> {
        for name in disk.names()? {
            match Stream::of(&name) {
                Some((stream, _)) if self.damaged.contains(&(stream.generation, stream.shard)) => {
                    let renamed = disk.rename(&name, &format!("{DAMAGED}{name}"));
                    renamed.map_err(JournalError::disk("rename", &name))?;
                }
                Some((stream, _)) if stream.generation != self.generation => disk.delete(&name)?,
                _ => {}
            }
        }
        Ok(())
    }
}
