//! System calls for files and directories. One that fails is never taken for "does not exist".

use crate::SnapshotError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64;

/// Whether an error is the answer that there is nothing at a path.
pub(crate) fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// The result of a system call for a path; `None` if there is nothing at the path.
pub(crate) fn found<T>(path: &Path, result: io::Result<T>) -> Result<Option<T>, SnapshotError> {
    match result {
        Err(error) if is_absent(&error) => Ok(None),
        other => other.map(Some).map_err(SnapshotError::file(path)),
    }
}

/// Whether there is something at a path. A link counts, wherever it leads.
pub(crate) fn exists(path: &Path) -> Result<bool, SnapshotError> {
    Ok(found(path, fs::symlink_metadata(path))?.is_some())
}

/// Makes the entries of a directory durable.
pub(crate) fn sync_directory(path: &Path) -> Result<(), SnapshotError> {
    File::open(path).and_then(|directory| directory.sync_all()).map_err(SnapshotError::file(path))
}

/// Creates a directory and those on the way to it, so that they survive a loss of power.
pub(crate) fn create_directories(path: &Path) -> Result<(), SnapshotError> {
    let path = std::path::absolute(path).map_err(SnapshotError::file(path))?;
    let mut parents = Vec::new();
    for (directory, parent) in path.ancestors().zip(path.ancestors().skip(1)) {
        if exists(directory)? {
            break;
        }
        parents.push(parent);
    }
    zepto_private::folder(&path).map_err(SnapshotError::file(&path))?;
    parents.into_iter().try_for_each(sync_directory)
}

/// All entries below a directory, recursively, except directories. A missing directory counts as
/// empty.
pub(crate) fn files_below(directory: &Path) -> Result<Vec<PathBuf>, SnapshotError> {
    let mut files = Vec::new();
    for entry in found(directory, fs::read_dir(directory))?.into_iter().flatten() {
        let entry = entry.map_err(SnapshotError::file(directory))?;
        let path = entry.path();
        match found(&path, entry.file_type())? {
            Some(kind) if kind.is_dir() => files.extend(files_below(&path)?),
            Some(_) => files.push(path),
            None => {}
        }
    }
    Ok(files)
}

/// Writes a value in postcard, followed by its checksum, and syncs it. Creates the directory.
pub(crate) fn write_checked(path: &Path, value: &impl Serialize) -> Result<(), SnapshotError> {
    let write = || {
        let mut bytes = postcard::to_vec(value).map_err(io::Error::other)?;
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        path.parent().map_or(Ok(()), zepto_private::folder)?;
        let mut file = zepto_private::create(path)?;
        file.write_all(&bytes)?;
        file.sync_all()
    };
    write().map_err(SnapshotError::file(path))
}

/// Reads what [`write_checked`] has written; `None` if there is no such file.
pub(crate) fn read_checked<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, SnapshotError> {
    let Some(bytes) = found(path, fs::read(path))? else { return Ok(None) };
    let value = bytes
        .split_last_chunk()
        .filter(|(body, checksum)| xxh3_64(body).to_le_bytes() == **checksum)
        .and_then(|(body, _)| postcard::from_bytes(body).ok());
    value.map(Some).ok_or_else(|| SnapshotError::damaged(path, "its checksum differs"))
}
