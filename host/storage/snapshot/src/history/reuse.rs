//! Takes the files of a day from an earlier snapshot. They become hard links, so each snapshot
//! stays complete when others are deleted.

use super::count::Day;
use crate::disk::sync_directory;
use crate::file::open_checked_in_steps;
use crate::manifest::FileEntry;
use crate::schema::Numbers;
use crate::write::{Writer, directory_of};
use crate::{SnapshotError, directory};
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The days of earlier snapshots, by their digests: the newest snapshot with each, and its files.
#[derive(Debug, Default)]
pub struct Earlier(BTreeMap<String, (PathBuf, Vec<FileEntry>)>);

impl Earlier {
    /// What the complete snapshots of a cluster have in a base directory.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn find(base: &Path, cluster: u128) -> Result<Self, SnapshotError> {
        let mut days = BTreeMap::new();
        let cluster = format!("{cluster:032x}");
        for manifest in directory::list(base)?.iter().filter(|it| it.cluster == cluster) {
            let all = manifest
                .here()
                .flat_map(|part| part.files.chunk_by(|a, b| a.day_digest == b.day_digest));
            days.extend(all.filter_map(|files| {
                Some((files[0].day_digest.clone()?, (base.join(&manifest.name), files.to_vec())))
            }));
        }
        Ok(Self(days))
    }

    pub(super) fn has(&self, day: &Day, numbers: Numbers) -> bool {
        self.0.contains_key(&day.digest(numbers))
    }

    /// Adds the files of a day to those of a writer. Returns false if the day has to be written.
    pub(super) fn reuse(&self, day: &Day, writer: &mut Writer<'_>) -> Result<bool, SnapshotError> {
        let Some((from, files)) = self.0.get(&day.digest(writer.target.numbers)) else {
            return Ok(false);
        };
        let directory = writer.target.directory.join(directory_of(day.number));
        fs::create_dir_all(&directory).map_err(SnapshotError::file(&directory))?;
        match files.iter().try_for_each(|file| link(from, file, writer)) {
            Ok(()) => sync_directory(&directory)?,
            Err(stopped @ SnapshotError::Stopped(_)) => return Err(stopped),
            // Links that the manifest does not name are removed when the snapshot becomes visible.
            Err(error) => {
                writer.written.not_reused.push(error.to_string());
                writer.progress.unwritten += day.sum.ticks;
                return Ok(false);
            }
        }
        writer.progress.ticks += day.sum.ticks;
        writer.progress.reused_bytes += files.iter().map(|file| file.bytes).sum::<u64>();
        writer.written.files.extend_from_slice(files);
        Ok(true)
    }
}

/// Links a file of the snapshot in `from`, and checks all its bytes.
fn link(from: &Path, file: &FileEntry, writer: &mut Writer<'_>) -> Result<(), SnapshotError> {
    let old = from.join(&file.path);
    let to = writer.target.directory;
    let checked = match fs::hard_link(&old, to.join(&file.path)) {
        Ok(()) => from,
        // An earlier writer of this snapshot has left the file, so check that one.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => to,
        Err(error) => return Err(SnapshotError::file(&old)(error)),
    };
    let mut step = || {
        (writer.give_way)();
        writer.report()
    };
    open_checked_in_steps(checked, file, &mut step).map(drop)
}
