//! The bytes of a snapshot: the whole topology after one entry.
//!
//! They are one byte for the format, a digest of the rest, the cluster version, all parts of the
//! topology, and the symbol names in order of their ids. The first name is empty if no symbol has
//! its id. The format is stable, on disk and on the wire. [`read`] also knows the earlier ones.
//!
//! There may be millions of names, and they never change. So the file of the log has them in blocks
//! of their own, and each is written once ([`split`], [`join`]).

mod read;

pub(crate) use read::decode;

use core::ops::Range;
use serde::{Deserialize, Serialize};
use zepto_cluster::topology::Topology;
use zepto_core::decoding;
use zepto_core::hash::digest;
use zepto_core::limits::SNAPSHOT_BYTES_MAX;
use zepto_core::symbols::Symbols;
use zepto_core::version::Version;

const FORMAT: u8 = 4;
const HEAD: usize = 9;
/// Only in the file: the number of names, and all that is before the names.
const SPLIT: u8 = 5;
const SPLIT_HEAD: usize = 5;
/// Names in a block; the last one may have fewer.
pub(crate) const BLOCK_NAMES: u32 = 1 << 16;

/// Why bytes are not a valid snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SnapshotError {
    /// Too short or too long.
    #[error("a snapshot has {HEAD} to {SNAPSHOT_BYTES_MAX} bytes, this one has {0}")]
    Length(usize),
    /// Written by another version of zepto.
    #[error("the snapshot has format {0}, which this program does not know")]
    Format(u8),
    /// The cluster has a version that this program does not know.
    #[error(
        "the cluster has version {0}, which this program does not know; install the release that \
         the other nodes have"
    )]
    Upgraded(Version),
    /// The bytes are not those that were written.
    #[error("the snapshot is damaged")]
    Digest,
    /// Not a valid topology.
    #[error("the snapshot is not a valid topology: {0}")]
    Malformed(String),
}

/// Encodes a topology in one piece: what [`join`] makes of the parts in the file.
#[cfg(test)]
pub(crate) fn encode(topology: &Topology) -> Result<Vec<u8>, SnapshotError> {
    let mut bytes = vec![0; HEAD];
    bytes[0] = FORMAT;
    bytes = extend_without_names(bytes, topology)?;
    append(&mut bytes, &topology.symbols.len())?;
    bytes.extend(encode_names(&topology.symbols, 0..topology.symbols.len())?);
    seal(bytes)
}

/// Appends all that is before the names.
fn extend_without_names(mut bytes: Vec<u8>, topology: &Topology) -> Result<Vec<u8>, SnapshotError> {
    let Topology { placement, version, feeds, balancing, jobs, placed, snapshots, .. } = topology;
    let journals = &*placement.journals;
    append(&mut bytes, &(version, placement, feeds.iter().len() as u32))?;
    for position in feeds.iter() {
        append(&mut bytes, position)?;
    }
    append(&mut bytes, &(balancing, placed, &**jobs, &**snapshots, topology.copies_are_open))?;
    append(&mut bytes, &(&*placement.auto_restores, journals, &*placement.deletions))?;
    append(&mut bytes, &(&*topology.deploys, &topology.strategy))?;
    append(&mut bytes, &(&*placement.recovery, &placement.drained, &topology.writers))?;
    append(&mut bytes, &(&journals.holes, &journals.unfinished))?;
    append(&mut bytes, &(journals.has_history, &journals.history, &topology.claims))?;
    append(&mut bytes, &(&*placement.unkept, &placement.recovery.forks))?;
    append(&mut bytes, &(&topology.writers.sessions, &*topology.mixtures))?;
    append(&mut bytes, &(&placement.spaces, &*topology.tables))?;
    let extents = Vec::from_iter(placement.recovery.losses.iter().map(|loss| &loss.extent));
    append(&mut bytes, &(extents, &placement.recovery.unsynced))?;
    Ok(bytes)
}

/// Sets the digest of complete bytes.
fn seal(mut bytes: Vec<u8>) -> Result<Vec<u8>, SnapshotError> {
    if bytes.len() > SNAPSHOT_BYTES_MAX {
        return Err(SnapshotError::Length(bytes.len()));
    }
    let sum = digest(&bytes[HEAD..]).to_le_bytes();
    bytes[1..HEAD].copy_from_slice(&sum);
    Ok(bytes)
}

/// Encodes the names with these ids.
pub(crate) fn encode_names(symbols: &Symbols, ids: Range<u32>) -> Result<Vec<u8>, SnapshotError> {
    let mut bytes = Vec::new();
    for id in ids {
        append(&mut bytes, symbols.name(id).unwrap_or_default())?;
    }
    Ok(bytes)
}

/// A snapshot as the file stores it.
#[derive(Clone)]
pub(crate) struct Split {
    pub bytes: Vec<u8>,
    /// The number of names that `bytes` leaves out, and that the file must have in its blocks.
    pub names: u32,
}

/// Encodes a topology for the file.
pub(crate) fn split(topology: &Topology) -> Result<Split, SnapshotError> {
    let names = topology.symbols.len();
    let mut bytes = vec![SPLIT];
    bytes.extend(names.to_le_bytes());
    Ok(Split { bytes: extend_without_names(bytes, topology)?, names })
}

/// Makes the bytes of a snapshot from what the file has. `block` returns a block of names: how many
/// there are, and their bytes. There may be more of them than when the snapshot was made.
pub(crate) fn join<E: From<SnapshotError>>(
    stored: &[u8],
    block: impl FnMut(u32) -> Result<(u32, Vec<u8>), E>,
) -> Result<Vec<u8>, E> {
    let Some(SplitHead { format, names, rest }) = take_split(stored) else {
        return Ok(stored.to_vec());
    };
    let mut bytes = vec![0; HEAD];
    bytes[0] = format;
    bytes.extend(rest);
    append(&mut bytes, &names)?;
    read_names(stored, block, |names| bytes.extend(names))?;
    Ok(seal(bytes)?)
}

/// Passes the encoded names that [`join`] needs to `each`, block by block.
pub(crate) fn read_names<E: From<SnapshotError>>(
    stored: &[u8],
    mut block: impl FnMut(u32) -> Result<(u32, Vec<u8>), E>,
    mut each: impl FnMut(&[u8]),
) -> Result<(), E> {
    let names = take_split(stored).map_or(0, |head| head.names);
    for number in 0..names.div_ceil(BLOCK_NAMES) {
        let wanted = (names - number * BLOCK_NAMES).min(BLOCK_NAMES);
        let (count, block) = block(number)?;
        if count < wanted {
            return Err(malformed(format!("block {number} of its names has only {count}")).into());
        }
        let mut rest = block.as_slice();
        if count > wanted {
            for _ in 0..wanted {
                rest = take::<&str>(rest)?.1;
            }
            rest = &block[..block.len() - rest.len()];
        }
        each(rest);
    }
    Ok(())
}

/// The start of a stored snapshot that is split.
struct SplitHead<'a> {
    /// The format of the whole snapshot.
    format: u8,
    /// The number of names that it leaves out.
    names: u32,
    rest: &'a [u8],
}

fn take_split(stored: &[u8]) -> Option<SplitHead<'_>> {
    let (&[split, a, b, c, d], rest) = stored.split_first_chunk::<SPLIT_HEAD>()?;
    let format = read::format_of_split(split)?;
    Some(SplitHead { format, names: u32::from_le_bytes([a, b, c, d]), rest })
}

fn append(bytes: &mut Vec<u8>, value: &(impl Serialize + ?Sized)) -> Result<(), SnapshotError> {
    postcard::to_extend(value, bytes).map_err(malformed)
}

fn take<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), SnapshotError> {
    decoding::take(bytes).map_err(malformed)
}

fn malformed(error: impl ToString) -> SnapshotError {
    SnapshotError::Malformed(error.to_string())
}

#[cfg(test)]
mod tests;
