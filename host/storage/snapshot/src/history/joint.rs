//! Lets the writers in one directory agree on the earlier files that they reuse together.
//!
//! After a move, an earlier file has partitions of several writers. The directory must have each
//! tick once, so either all of them reuse the file, or all write their ticks again. Each knows only
//! whether its own partitions have changed. So:
//!
//! 1. Each writer leaves a *ballot*: its partitions, and the sets of files in which they have
//!    changed.
//! 2. A writer that shares sets with others waits until all their partitions or all living
//!    writers have a ballot, but not forever: a node may hang.
//! 3. It proposes a *verdict*: the sets for whose partitions it has ballots, and none against. The
//!    first verdict holds for all writers, also for later ones.
//!
//! If a writer cannot follow the verdict, the directory has ticks twice, and is not
//! [sealed](crate::directory::seal).

use super::count::Counted;
use super::plan::{FileSet, Rules};
use crate::SnapshotError;
use crate::directory::{BALLOTS, pause, writers};
use crate::disk::{exists, files_below, found, read_checked, write_checked};
use crate::write::Writer;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use zepto_core::partitions::Partitions;

/// The ending of a ballot's file, and the name of the verdict's.
const BALLOT: &str = "ballot";
const VERDICT: &str = "verdict";

/// The digests of the sets that all their writers reuse.
pub(super) type Verdict = BTreeSet<String>;

#[derive(Serialize, Deserialize)]
struct Ballot {
    /// The same in all ballots of one writer.
    voter: String,
    partitions: Partitions,
    /// The digests of the sets in which some of these have changed.
    changed: BTreeSet<String>,
}

/// Tells when a writer stops waiting for ballots.
#[derive(Clone, Copy)]
pub(super) struct Patience<'a> {
    pub is_late: &'a dyn Fn() -> bool,
    pub dead_writers: &'a dyn Fn() -> usize,
}

/// Votes on the `earlier` sets of each day, and returns the verdict.
pub(super) fn agree(
    earlier: &BTreeMap<u64, Vec<FileSet>>,
    days: &[Counted],
    rules: Rules<'_>,
    Patience { is_late, dead_writers }: Patience<'_>,
    writer: &mut Writer<'_>,
) -> Result<Verdict, SnapshotError> {
    let directory = writer.target.directory.join(BALLOTS);
    let draft = directory.join(writer.target.prefix);
    let sets = || earlier.values().flatten();
    let has_changed = |set: &&FileSet| {
        let day = days.binary_search_by_key(&set.content.number, |it| it.day.number).ok();
        rules.unchanged_ticks(&set.content, day.map(|place| &days[place].day)).is_none()
    };
    let changed = sets().filter(has_changed).map(|set| set.digest.clone()).collect();
    let voter = writer.target.writer().to_owned();
    write_checked(&draft, &Ballot { voter, partitions: rules.own.clone(), changed })?;
    fs::rename(&draft, draft.with_extension(BALLOT)).map_err(SnapshotError::file(&draft))?;

    if !sets().any(|set| set.is_shared_by(rules.own)) {
        return Ok(Verdict::new());
    }
    let awaited: Partitions = sets().flat_map(FileSet::partitions).collect();
    let verdict = directory.join(VERDICT);
    let mut ballots = BTreeMap::new();
    loop {
        if let Some(verdict) = read_checked(&verdict)? {
            return Ok(verdict);
        }
        read_new_ballots(&directory, &mut ballots)?;
        let voted: Partitions = ballots.values().flat_map(|it| it.partitions.iter()).collect();
        let voters = BTreeSet::from_iter(ballots.values().map(|ballot| &ballot.voter));
        if awaited.without(&voted).is_empty()
            || voters.len() + dead_writers() >= writers(writer.target.directory)?
            || is_late()
        {
            write_checked(&draft, &decide(earlier, &Vec::from_iter(ballots.values()), &voted))?;
            // If the link fails, another writer was first, or no file can be reused anyway.
            if let Err(error) = fs::hard_link(&draft, &verdict)
                && !exists(&verdict)?
            {
                writer.written.not_reused.push(error.to_string());
            }
            found(&draft, fs::remove_file(&draft))?;
            return Ok(read_checked(&verdict)?.unwrap_or_default());
        }
        writer.report()?;
        pause();
    }
}

fn read_new_ballots(
    directory: &Path,
    ballots: &mut BTreeMap<PathBuf, Ballot>,
) -> Result<(), SnapshotError> {
    for path in files_below(directory)? {
        if path.extension().is_some_and(|it| it == BALLOT) && !ballots.contains_key(&path) {
            ballots.extend(read_checked(&path)?.map(|ballot| (path, ballot)));
        }
    }
    Ok(())
}

/// The verdict on the sets of each day. `voted` are the partitions of all ballots.
fn decide(
    earlier: &BTreeMap<u64, Vec<FileSet>>,
    ballots: &[&Ballot],
    voted: &Partitions,
) -> Verdict {
    let is_accepted = |set: &&FileSet| {
        set.partitions().all(|partition| voted.contains(partition))
            && !ballots.iter().any(|ballot| ballot.changed.contains(&set.digest))
    };
    let mut verdict = Verdict::new();
    for sets in earlier.values() {
        let mut taken = BTreeSet::new();
        // The oldest sets are those of a whole snapshot. Later ones, from stops, overlap each
        // other.
        for set in sets.iter().rev().filter(is_accepted) {
            if !set.partitions().any(|partition| taken.contains(&partition)) {
                taken.extend(set.partitions());
                verdict.insert(set.digest.clone());
            }
        }
    }
    verdict
}
