//! The bytes of a snapshot: the whole topology after one entry.
//!
//! They are one byte for the format, a digest of the rest, the placement, and all symbol names in
//! order of their ids. Format 2 has the cluster version before the placement. From version 3 on, it
//! has the feed positions and the state of the balancing after the placement, from version 4 on
//! also the jobs, from version 5 on the snapshots of ticks, from version 6 on whether the number of
//! copies is still open, from version 10 on automatic restores, from version 11 on journals and
//! deletions, from version 12 on deploys and the state of the strategy, from version 15 on losses,
//! disks and drains, from version 17 on the writers that must be alone, from version 18 on holes
//! and unfinished fills, from version 19 on history, from version 24 on the claims of identities,
//! and from version 26 on forks, the sessions of named producers with the age of their ticks,
//! mixed books, and how full the disks are.
//! From version 6 on, the first name may be empty: no symbol has its id. Clusters of
//! version 1 use format 1, because their members may know no other. The format is stable, on disk
//! and on the wire. A snapshot is not trusted more than a message: [`decode`] returns only a
//! topology that obeys every rule.
//!
//! There may be millions of names, and they never change. So the file of the log has them in blocks
//! of their own, and each is written once ([`split`], [`join`]). This begins with
//! `Version::EXCHANGE_NAMES`, when no node can go back to a program that cannot read blocks.

use core::ops::Range;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use zepto_cluster::recovery::Recovery;
use zepto_cluster::topology::auto_restores::AutoRestores;
use zepto_cluster::topology::deletions::Deletions;
use zepto_cluster::topology::deploys::Deploys;
use zepto_cluster::topology::jobs::Jobs;
use zepto_cluster::topology::journals::Journals;
use zepto_cluster::topology::snapshots::Snapshots;
use zepto_cluster::topology::{Balancing, FeedPosition, FeedPositions, Placement, Topology};
use zepto_core::decoding;
use zepto_core::hash::digest;
use zepto_core::limits::{FEED_POSITIONS_MAX, SNAPSHOT_BYTES_MAX, SYMBOLS_MAX};
use zepto_core::symbols::Symbols;
use zepto_core::version::Version;

/// The format for clusters of version 1.
const FIRST: u8 = 1;
/// The format that has the cluster version.
const NEWEST: u8 = 2;
const HEAD: usize = 9;
/// Only in the file: the number of names, and all that is before the names in format 2.
const SPLIT: u8 = 3;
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
    #[error("the snapshot has format {0}, this program knows formats {FIRST} to {NEWEST}")]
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

/// Encodes a topology.
pub(crate) fn encode(topology: &Topology) -> Result<Vec<u8>, SnapshotError> {
    let mut bytes = vec![0; HEAD];
    bytes[0] = if topology.version > Version::FIRST { NEWEST } else { FIRST };
    bytes = extend_without_names(bytes, topology)?;
    append(&mut bytes, &topology.symbols.len())?;
    bytes.extend(encode_names(&topology.symbols, 0..topology.symbols.len())?);
    seal(bytes)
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
    if topology.version < Version::EXCHANGE_NAMES {
        return Ok(Split { bytes: encode(topology)?, names: 0 });
    }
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
    let Some((names, rest)) = take_split(stored) else { return Ok(stored.to_vec()) };
    let mut bytes = vec![0; HEAD];
    bytes[0] = NEWEST;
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
    let names = take_split(stored).map_or(0, |(names, _)| names);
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

/// The number of names that a stored snapshot leaves out, if it is split.
fn take_split(stored: &[u8]) -> Option<(u32, &[u8])> {
    let (&[SPLIT, a, b, c, d], rest) = stored.split_first_chunk::<SPLIT_HEAD>()? else {
        return None;
    };
    Some((u32::from_le_bytes([a, b, c, d]), rest))
}

/// Decodes and checks a topology.
pub(crate) fn decode(bytes: &[u8]) -> Result<Topology, SnapshotError> {
    let (version, body) = take_head(bytes)?;
    let (mut topology, body) = take_without_names(body, version)?;
    let rest = take_names(body, &mut topology)?;
    match rest.len() {
        0 => Ok(topology),
        rest => Err(malformed(format!("{rest} bytes follow it"))),
    }
}

/// Checks the length, the format and the digest, and reads the cluster version. Like all `take`
/// functions, it also returns the bytes that follow.
fn take_head(bytes: &[u8]) -> Result<(Version, &[u8]), SnapshotError> {
    if bytes.len() > SNAPSHOT_BYTES_MAX {
        return Err(SnapshotError::Length(bytes.len()));
    }
    let (head, body) = bytes.split_at_checked(HEAD).ok_or(SnapshotError::Length(bytes.len()))?;
    if !(FIRST..=NEWEST).contains(&head[0]) {
        return Err(SnapshotError::Format(head[0]));
    }
    if head[1..] != digest(body).to_le_bytes() {
        return Err(SnapshotError::Digest);
    }
    let (version, body) = match head[0] {
        FIRST => (Version::FIRST, body),
        _ => take::<Version>(body)?,
    };
    if !(Version::FIRST..=Version::NEWEST).contains(&version) {
        return Err(SnapshotError::Upgraded(version));
    }
    Ok((version, body))
}

/// Reads and checks what [`extend_without_names`] has written after the version.
fn take_without_names(body: &[u8], version: Version) -> Result<(Topology, &[u8]), SnapshotError> {
    let (placement, mut body) = take::<Placement>(body)?;
    placement.check().map_err(malformed)?;
    let mut topology = Topology { placement, version, ..Topology::empty() };
    if version >= Version::FEED_POSITIONS {
        (topology.feeds, body) = take_feeds(body)?;
        (topology.balancing, body) = take::<Balancing>(body)?;
    }
    if version >= Version::JOBS {
        let jobs: Jobs;
        ((topology.placed, jobs), body) = take::<(u64, Jobs)>(body)?;
        jobs.check(&topology.placement).map_err(malformed)?;
        topology.jobs = Arc::new(jobs);
    }
    if version >= Version::SNAPSHOTS {
        let snapshots: Snapshots;
        (snapshots, body) = take::<Snapshots>(body)?;
        snapshots.check(&topology.placement).map_err(malformed)?;
        topology.snapshots = Arc::new(snapshots);
    }
    if version >= Version::COPIES {
        (topology.copies_are_open, body) = take::<bool>(body)?;
    }
    if version >= Version::RETURNS {
        let auto_restores: AutoRestores;
        (auto_restores, body) = take::<AutoRestores>(body)?;
        auto_restores.check(&topology.placement).map_err(malformed)?;
        topology.placement.auto_restores = Arc::new(auto_restores);
    }
    if version >= Version::JOURNAL {
        let ((journals, deletions), rest) = take::<(Journals, Deletions)>(body)?;
        journals.check(&topology.placement).map_err(malformed)?;
        deletions.check(&topology.placement).map_err(malformed)?;
        topology.placement.journals = Arc::new(journals);
        topology.placement.deletions = Arc::new(deletions);
        body = rest;
    }
    if version >= Version::PLUGINS {
        let deploys: Deploys;
        ((deploys, topology.strategy), body) = take(body)?;
        deploys.check().map_err(malformed)?;
        topology.deploys = Arc::new(deploys);
    }
    if version >= Version::DISKS {
        let recovery: Recovery;
        ((recovery, topology.placement.drained), body) = take(body)?;
        recovery.check(&topology.placement).map_err(malformed)?;
        topology.placement.recovery = Arc::new(recovery);
    }
    if version >= Version::WRITERS {
        (topology.writers, body) = take(body)?;
        topology.writers.check(&topology.placement).map_err(malformed)?;
        topology.placement.tokens = topology.writers.tokens();
    }
    if version >= Version::CHUNKS {
        let placement = &mut topology.placement;
        let journals = Arc::make_mut(&mut placement.journals);
        ((journals.holes, journals.unfinished), body) = take(body)?;
        if version >= Version::HISTORY {
            ((journals.has_history, journals.history), body) = take(body)?;
        }
        placement.journals.check(placement).map_err(malformed)?;
    }
    if version >= Version::ROLES {
        (topology.claims, body) = take(body)?;
    }
    if version >= Version::CHECKS {
        (*Arc::make_mut(&mut topology.placement.unkept), body) = take(body)?;
        (Arc::make_mut(&mut topology.placement.recovery).forks, body) = take(body)?;
        (topology.writers.sessions, body) = take(body)?;
        (*Arc::make_mut(&mut topology.mixtures), body) = take(body)?;
        (topology.placement.spaces, body) = take(body)?;
        (*Arc::make_mut(&mut topology.tables), body) = take(body)?;
    }
    Ok((topology, body))
}

/// Adds the symbol names to a topology that has none.
fn take_names<'a>(body: &'a [u8], topology: &mut Topology) -> Result<&'a [u8], SnapshotError> {
    let version = topology.version;
    let (count, mut body) = take::<u32>(body)?;
    if count > SYMBOLS_MAX {
        return Err(malformed("too many symbols"));
    }
    if count > 0
        && version >= Version::COPIES
        && let ("", rest) = take::<&str>(body)?
    {
        topology.symbols = Symbols::from_one();
        body = rest;
    }
    topology.symbols.reserve(body.len().min(count as usize), body.len());
    for id in topology.symbols.len()..count {
        let (name, rest) = take::<&str>(body)?;
        body = rest;
        if topology.symbols.intern(name, version).map_err(malformed)? != id {
            return Err(malformed(format!("two symbols are called {name}")));
        }
    }
    topology.placement.is_blank = topology.symbols.is_blank();
    Ok(body)
}

fn take_feeds(body: &[u8]) -> Result<(FeedPositions, &[u8]), SnapshotError> {
    let (count, mut body) = take::<u32>(body)?;
    if count as usize > FEED_POSITIONS_MAX {
        return Err(malformed("too many feed positions"));
    }
    let mut positions = Vec::new();
    for _ in 0..count {
        let (position, rest) = take::<FeedPosition>(body)?;
        positions.push(position);
        body = rest;
    }
    let feeds = FeedPositions::restore(positions);
    Ok((feeds.ok_or_else(|| malformed("a feed has two positions"))?, body))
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
