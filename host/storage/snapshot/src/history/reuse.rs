//! Takes the files of a day from an earlier snapshot. They become hard links, so each snapshot
//! stays complete when others are deleted.

use super::day::Day;
use super::index;
use super::plan::{FileSet, Plan};
use crate::disk::sync_directory;
use crate::file::{Stamp, open_checked_in_steps};
use crate::manifest::FileEntry;
use crate::schema::Numbers;
use crate::write::{Writer, directory_of};
use crate::{SnapshotError, directory};
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use zepto_core::partitions::Partitions;

/// The days of earlier snapshots.
#[derive(Debug, Default)]
pub struct Earlier {
    /// By the digests of their ticks.
    sets: BTreeMap<String, Stored>,
    /// By day: what the newest sets have of each partition, the newest first.
    contents: BTreeMap<u64, Vec<Day>>,
    /// Why indexes could not be read.
    pub(super) flaws: Vec<String>,
}

/// The files of a [`FileSet`].
#[derive(Debug)]
struct Stored {
    /// The newest snapshot that has them.
    snapshot: PathBuf,
    /// The number of newer snapshots.
    age: usize,
    files: Vec<FileEntry>,
}

impl Earlier {
    /// What the complete snapshots of a cluster have in a base directory.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn find(base: &Path, cluster: u128) -> Result<Self, SnapshotError> {
        let mut earlier = Self::default();
        let cluster = format!("{cluster:032x}");
        let mut wants_index = true;
        let all = directory::list(base)?;
        for (age, manifest) in all.iter().rev().filter(|it| it.cluster == cluster).enumerate() {
            let snapshot = base.join(&manifest.name);
            for part in manifest.here() {
                for files in part.files.chunk_by(|a, b| a.day_digest == b.day_digest) {
                    let Some(digest) = files[0].day_digest.clone() else { continue };
                    let set = || Stored { snapshot: snapshot.clone(), age, files: files.to_vec() };
                    earlier.sets.entry(digest).or_insert_with(set);
                }
            }
            // The snapshot of a stop may have few of the node's partitions.
            if wants_index && earlier.read_index(&snapshot) && manifest.stop.is_none() {
                wants_index = false;
            }
        }
        Ok(earlier)
    }

    /// Returns whether the snapshot has an index.
    fn read_index(&mut self, snapshot: &Path) -> bool {
        let read = index::read(snapshot).map_err(|error| self.flaws.push(error.to_string()));
        let days = read.unwrap_or_default();
        let has_index = !days.is_empty();
        days.into_iter().for_each(|day| self.contents.entry(day.number).or_default().push(day));
        has_index
    }

    /// By day: the newest sets whose files have one of some types of columns.
    pub(super) fn take_sets(&mut self, types: &[Numbers]) -> BTreeMap<u64, Vec<FileSet>> {
        let contents = core::mem::take(&mut self.contents);
        let set = |content| Some(FileSet { digest: self.find_files(&content, types)?, content });
        let sets = |contents: Vec<Day>| contents.into_iter().filter_map(set).collect();
        contents.into_iter().map(|(day, contents)| (day, sets(contents))).collect()
    }

    /// The digest of the files that have exactly some ticks, and one of some types of columns.
    /// Newer files go first, because they may have replaced damaged ones.
    pub(super) fn find_files(&self, content: &Day, types: &[Numbers]) -> Option<String> {
        let found = types.iter().filter_map(|it| self.sets.get_key_value(&content.digest(*it)));
        found.min_by_key(|(_, stored)| stored.age).map(|(digest, _)| digest.clone())
    }

    /// Adds the reused files of a plan to those of a writer. If some cannot be used, the plan
    /// writes their ticks instead.
    pub(super) fn reuse(
        &self,
        plan: &mut Plan,
        own: &Partitions,
        now_ms: u64,
        writer: &mut Writer<'_>,
    ) -> Result<(), SnapshotError> {
        if plan.reused.is_empty() {
            return Ok(());
        }
        let directory = writer.target.directory.join(directory_of(plan.rest.number));
        zepto_private::folder(&directory).map_err(SnapshotError::file(&directory))?;
        for set in core::mem::take(&mut plan.reused) {
            let Stored { snapshot, files, .. } = &self.sets[&set.digest];
            let needed = set.content.shares().iter().filter(|share| own.contains(share.partition));
            let ticks: u64 = needed.clone().map(|share| share.ticks).sum();
            let linked: Result<Vec<_>, _> =
                files.iter().map(|file| link(snapshot, file, now_ms, writer)).collect();
            match linked {
                Ok(files) => {
                    writer.progress.ticks += ticks;
                    writer.progress.reused_bytes += files.iter().map(|it| it.bytes).sum::<u64>();
                    writer.written.files.extend(files);
                    plan.reused.push(set);
                }
                Err(stopped @ SnapshotError::Stopped(_)) => return Err(stopped),
                // Links that the manifest does not name are removed when the snapshot becomes
                // visible.
                Err(error) => {
                    writer.written.not_reused.push(error.to_string());
                    writer.progress.unwritten += ticks;
                    needed.for_each(|share| plan.rest.add(*share));
                }
            }
        }
        sync_directory(&directory)?;
        writer.report()
    }
}

/// Links a file of the snapshot in `from`, and checks all its bytes if that is due.
fn link(
    from: &Path,
    file: &FileEntry,
    now_ms: u64,
    writer: &mut Writer<'_>,
) -> Result<FileEntry, SnapshotError> {
    let old = from.join(&file.path);
    let to = writer.target.directory;
    let linked = match fs::hard_link(&old, to.join(&file.path)) {
        Ok(()) => from,
        // An earlier writer of this snapshot has left the file, so check that one.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => to,
        Err(error) => return Err(SnapshotError::file(&old)(error)),
    };
    let stamp = Stamp::of(&linked.join(&file.path))?;
    if stamp.fits(file) && !file.is_due_for_check(now_ms) {
        return Ok(file.clone());
    }
    let mut step = || {
        (writer.give_way)();
        writer.report()
    };
    open_checked_in_steps(linked, file, &mut step)?;
    Ok(FileEntry { checked: Some(stamp.checked(now_ms)), ..file.clone() })
}
