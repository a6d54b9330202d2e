//! The *index* of a writer tells which partitions its files have, day by day.
//!
//! Only later writers read it, so the manifest does not name it. Without it, they reuse a day only
//! if it has exactly the same partitions as before.

use super::day::Day;
use crate::SnapshotError;
use crate::disk::{files_below, found, sync_directory};
use crate::write::Target;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use xxhash_rust::xxh3::xxh3_64;

/// The directory of the indexes, below that of the snapshot.
const DIRECTORY: &str = "days";

/// Writes an index, followed by its checksum.
pub(super) fn write(target: Target<'_>, days: &[&Day]) -> Result<(), SnapshotError> {
    let directory = target.directory.join(DIRECTORY);
    let path = directory.join(format!("{}.index", target.prefix));
    let write = || {
        let mut bytes = postcard::to_stdvec(days).map_err(io::Error::other)?;
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        fs::create_dir_all(&directory)?;
        let mut file = File::create(&path)?;
        file.write_all(&bytes)?;
        file.sync_all()
    };
    write().map_err(SnapshotError::file(&path))?;
    sync_directory(&directory)
}

/// The days in all indexes of a snapshot.
pub(super) fn read(snapshot: &Path) -> Result<Vec<Day>, SnapshotError> {
    let mut all = Vec::new();
    for path in files_below(&snapshot.join(DIRECTORY))? {
        let Some(bytes) = found(&path, fs::read(&path))? else { continue };
        let days = bytes
            .split_last_chunk()
            .filter(|(body, checksum)| xxh3_64(body).to_le_bytes() == **checksum)
            .and_then(|(body, _)| postcard::from_bytes::<Vec<Day>>(body).ok());
        all.extend(days.ok_or_else(|| SnapshotError::damaged(&path, "its checksum differs"))?);
    }
    Ok(all)
}
