//! The *index* of a writer tells which partitions its files have, day by day.
//!
//! Only later writers read it, so the manifest does not name it. Without it, they reuse a day only
//! if it has exactly the same partitions as before.

use super::day::Day;
use crate::SnapshotError;
use crate::disk::{files_below, read_checked, sync_directory, write_checked};
use crate::write::Target;
use std::path::Path;

/// The directory of the indexes, below that of the snapshot.
const DIRECTORY: &str = "days";

pub(super) fn write(target: Target<'_>, days: &[&Day]) -> Result<(), SnapshotError> {
    let directory = target.directory.join(DIRECTORY);
    write_checked(&directory.join(format!("{}.index", target.prefix)), &days)?;
    sync_directory(&directory)
}

/// The days in all indexes of a snapshot.
pub(super) fn read(snapshot: &Path) -> Result<Vec<Day>, SnapshotError> {
    let mut all = Vec::new();
    for path in files_below(&snapshot.join(DIRECTORY))? {
        all.extend(read_checked::<Vec<Day>>(&path)?.unwrap_or_default());
    }
    Ok(all)
}
