//! Reads the topology from the file of a voter that does not run.

use super::disk::Disk;
use super::snapshot;
use super::types::Payload;
use crate::entry;
use crate::file::{LogError, open_copy};
use std::path::Path;
use zepto_cluster::topology::Topology;

/// The topology after the entries that are certainly committed. The file is not changed.
///
/// # Errors
/// The file cannot be read, is damaged, or is that of a later release.
pub fn read_topology(path: &Path) -> Result<Topology, LogError> {
    let disk = Disk::opened(open_copy(path)?)?;
    let committed = disk.load()?.committed.map_or(0, |last| last.index);
    let mut topology = match disk.snapshot()? {
        Some((_, bytes)) => snapshot::decode(&bytes.0)?,
        None => Topology::empty(),
    };
    for entry in disk.read(topology.placement.index + 1..u64::MAX, usize::MAX)? {
        let index = entry.log_id.index;
        let placement = &topology.placement;
        // No other leader can have replaced the entries of an only member.
        if index != placement.index + 1 || index > committed && placement.members.len() > 1 {
            break;
        }
        match entry.payload {
            Payload::Normal(bytes) => {
                let command = entry::decode(&bytes.0);
                let command = command.map_err(|error| LogError::Damaged(error.to_string()))?;
                topology.apply(index, entry::digest(&bytes.0), &command);
            }
            Payload::Blank | Payload::Membership(_) => topology.pass(index),
        }
    }
    Ok(topology)
}
