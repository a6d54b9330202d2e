//! The files in a folder, in the order of their names.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use walkdir::{DirEntry, WalkDir};

use super::error::{FeedError, HeaderError};

/// The log folders of Delta Lake and Hudi. Such tables keep outdated files, so reading every file
/// would feed deleted or duplicate rows.
const TABLE_LOGS: [&str; 2] = ["_delta_log", ".hoodie"];

/// The files that a path stands for: itself, or all below a folder. As in other programs, names
/// that begin with a point or an underscore are left out, such as `_SUCCESS`.
///
/// # Errors
/// A folder cannot be read, has no files, or is a table with a log.
pub fn files(path: &Path) -> Result<Vec<PathBuf>, FeedError> {
    if path.as_os_str() == "-" || !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let refused = |path: &Path, reason| FeedError::header(path.display().to_string(), reason);
    let is_shown = |entry: &DirEntry| {
        entry.depth() == 0 || !matches!(entry.file_name().as_encoded_bytes(), [b'.' | b'_', ..])
    };
    let walk = WalkDir::new(path).follow_links(true).sort_by_key(|entry| key(entry.file_name()));
    let mut files = Vec::new();
    for entry in walk.into_iter().filter_entry(is_shown) {
        let entry = entry.map_err(|error| {
            let file = error.path().unwrap_or(path).display().to_string();
            let source = error.into_io_error();
            FeedError::Open {
                file,
                source: source.unwrap_or(std::io::Error::other("a loop of links")),
            }
        })?;
        if entry.file_type().is_file() {
            files.push(entry.into_path());
        } else if TABLE_LOGS.iter().any(|log| entry.path().join(log).exists()) {
            let reason = HeaderError::TableWithLog;
            return Err(refused(entry.path(), reason));
        }
    }
    if files.is_empty() { Err(refused(path, HeaderError::EmptyFolder)) } else { Ok(files) }
}

/// Orders numbers in names by their value: `part-2` is before `part-10`.
fn key(name: &OsStr) -> Vec<(usize, Vec<u8>)> {
    let runs = name.as_encoded_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.map(|run| (if run[0].is_ascii_digit() { run.len() } else { 0 }, run.to_vec())).collect()
}
