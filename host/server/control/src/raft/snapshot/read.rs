//! Reads snapshots of every format. A snapshot is not trusted more than a message: [`decode`]
//! returns only a topology that obeys every rule.
//!
//! Earlier releases wrote only the parts that the version of their cluster had, in the same order.

use super::{FORMAT, HEAD, SPLIT, SnapshotError, malformed, take};
use std::sync::Arc;
use zepto_cluster::recovery::Recovery;
use zepto_cluster::replay::EarlierVersions;
use zepto_cluster::topology::auto_restores::AutoRestores;
use zepto_cluster::topology::deletions::Deletions;
use zepto_cluster::topology::deploys::Deploys;
use zepto_cluster::topology::jobs::Jobs;
use zepto_cluster::topology::journals::Journals;
use zepto_cluster::topology::snapshots::Snapshots;
use zepto_cluster::topology::{Balancing, FeedPosition, FeedPositions, Placement, Topology};
use zepto_core::hash::digest;
use zepto_core::limits::{FEED_POSITIONS_MAX, SNAPSHOT_BYTES_MAX, SYMBOLS_MAX};
use zepto_core::symbols::Symbols;
use zepto_core::version::Version;

/// The format of clusters of version 1.
pub(super) const WITHOUT_VERSION: u8 = 1;
/// The format whose cluster version says which parts follow.
pub(super) const BY_VERSION: u8 = 2;
/// The same in the file, without the names.
pub(super) const SPLIT_BY_VERSION: u8 = 3;

struct Head {
    /// The version of the cluster.
    version: Version,
    /// The version whose parts the snapshot has.
    layout: Version,
}

/// The format of a snapshot that the file has without its names, by the first byte there.
pub(super) fn format_of_split(split: u8) -> Option<u8> {
    match split {
        SPLIT => Some(FORMAT),
        SPLIT_BY_VERSION => Some(BY_VERSION),
        _ => None,
    }
}

/// Decodes and checks a topology.
pub(crate) fn decode(bytes: &[u8]) -> Result<Topology, SnapshotError> {
    let (head, body) = take_head(bytes)?;
    let (mut topology, body) = take_without_names(body, head.layout)?;
    topology.version = head.version;
    let rest = take_names(body, &mut topology)?;
    match rest.len() {
        0 => Ok(topology),
        rest => Err(malformed(format!("{rest} bytes follow it"))),
    }
}

/// Checks the length, the format and the digest, and reads the cluster version. Like all `take`
/// functions, it also returns the bytes that follow.
fn take_head(bytes: &[u8]) -> Result<(Head, &[u8]), SnapshotError> {
    if bytes.len() > SNAPSHOT_BYTES_MAX {
        return Err(SnapshotError::Length(bytes.len()));
    }
    let (head, body) = bytes.split_at_checked(HEAD).ok_or(SnapshotError::Length(bytes.len()))?;
    if ![WITHOUT_VERSION, BY_VERSION, FORMAT].contains(&head[0]) {
        return Err(SnapshotError::Format(head[0]));
    }
    if head[1..] != digest(body).to_le_bytes() {
        return Err(SnapshotError::Digest);
    }
    let (version, body) = match head[0] {
        WITHOUT_VERSION => (Version::FIRST, body),
        _ => take::<Version>(body)?,
    };
    if !(Version::FIRST..=Version::NEWEST).contains(&version) {
        return Err(SnapshotError::Upgraded(version));
    }
    let layout = if head[0] == FORMAT { version.max(Version::SERVED) } else { version };
    Ok((Head { version, layout }, body))
}

/// Reads and checks the parts between the version and the names, as far as a version has them.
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
    if version >= Version::SERVED {
        let recovery = Arc::make_mut(&mut topology.placement.recovery);
        let extents;
        ((extents, recovery.unsynced), body) = take(body)?;
        recovery.losses.set_extents(extents);
    }
    Ok((topology, body))
}

/// Adds the symbol names to a topology that has none.
fn take_names<'a>(body: &'a [u8], topology: &mut Topology) -> Result<&'a [u8], SnapshotError> {
    let (count, mut body) = take::<u32>(body)?;
    if count > SYMBOLS_MAX {
        return Err(malformed("too many symbols"));
    }
    if count > 0
        && topology.version >= Version::COPIES
        && let ("", rest) = take::<&str>(body)?
    {
        topology.symbols = Symbols::from_one();
        body = rest;
    }
    topology.symbols.reserve(body.len().min(count as usize), body.len());
    for id in topology.symbols.len()..count {
        let (name, rest) = take::<&str>(body)?;
        body = rest;
        if topology.symbols.intern(name).map_err(malformed)? != id {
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
