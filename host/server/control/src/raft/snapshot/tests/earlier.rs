//! Makes the snapshots that earlier releases wrote, for the tests of their reader.

use super::super::read::{BY_VERSION, SPLIT_BY_VERSION, WITHOUT_VERSION};
use super::super::{HEAD, SnapshotError, Split, append, encode_names, seal};
use zepto_cluster::replay::EarlierVersions;
use zepto_cluster::topology::Topology;
use zepto_core::version::Version;

pub fn encode(topology: &Topology) -> Result<Vec<u8>, SnapshotError> {
    let mut bytes = vec![0; HEAD];
    bytes[0] = if topology.version > Version::FIRST { BY_VERSION } else { WITHOUT_VERSION };
    bytes = extend_without_names(bytes, topology)?;
    append(&mut bytes, &topology.symbols.len())?;
    bytes.extend(encode_names(&topology.symbols, 0..topology.symbols.len())?);
    seal(bytes)
}

pub fn split(topology: &Topology) -> Result<Split, SnapshotError> {
    let names = topology.symbols.len();
    let mut bytes = vec![SPLIT_BY_VERSION];
    bytes.extend(names.to_le_bytes());
    Ok(Split { bytes: extend_without_names(bytes, topology)?, names })
}

/// Appends all that is before the names.
fn extend_without_names(mut bytes: Vec<u8>, topology: &Topology) -> Result<Vec<u8>, SnapshotError> {
    let Topology { placement, version, feeds, balancing, jobs, placed, snapshots, .. } = topology;
    if *version > Version::FIRST {
        append(&mut bytes, version)?;
    }
    append(&mut bytes, placement)?;
    if *version >= Version::FEED_POSITIONS {
        append(&mut bytes, &(feeds.iter().len() as u32))?;
        for position in feeds.iter() {
            append(&mut bytes, position)?;
        }
        append(&mut bytes, balancing)?;
    }
    if *version >= Version::JOBS {
        append(&mut bytes, &(placed, &**jobs))?;
    }
    if *version >= Version::SNAPSHOTS {
        append(&mut bytes, &**snapshots)?;
    }
    if *version >= Version::COPIES {
        append(&mut bytes, &topology.copies_are_open)?;
    }
    if *version >= Version::RETURNS {
        append(&mut bytes, &*placement.auto_restores)?;
    }
    if *version >= Version::JOURNAL {
        let both = (&*placement.journals, &*placement.deletions);
        append(&mut bytes, &both)?;
    }
    if *version >= Version::PLUGINS {
        let both = (&*topology.deploys, &topology.strategy);
        append(&mut bytes, &both)?;
    }
    if *version >= Version::DISKS {
        let both = (&*placement.recovery, &placement.drained);
        append(&mut bytes, &both)?;
    }
    if *version >= Version::WRITERS {
        append(&mut bytes, &topology.writers)?;
    }
    if *version >= Version::CHUNKS {
        let both = (&placement.journals.holes, &placement.journals.unfinished);
        append(&mut bytes, &both)?;
    }
    if *version >= Version::HISTORY {
        let both = (placement.journals.has_history, &placement.journals.history);
        append(&mut bytes, &both)?;
    }
    if *version >= Version::ROLES {
        append(&mut bytes, &topology.claims)?;
    }
    if *version >= Version::CHECKS {
        append(&mut bytes, &*placement.unkept)?;
        append(&mut bytes, &placement.recovery.forks)?;
        append(&mut bytes, &topology.writers.sessions)?;
        append(&mut bytes, &*topology.mixtures)?;
        append(&mut bytes, &placement.spaces)?;
        append(&mut bytes, &*topology.tables)?;
    }
    Ok(bytes)
}
