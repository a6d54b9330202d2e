//! The directories of snapshots below a base directory.
//!
//! While a snapshot is written, its directory has a hidden name. One rename makes it visible. If
//! several nodes share the base directory, each of them may do every step: the first one succeeds,
//! and the others find it done.

use crate::SnapshotError;
use crate::file::sync_directory;
use crate::manifest::Manifest;
use jiff::Timestamp;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;
use zepto_core::limits::SNAPSHOT_LABEL_MAX;

/// In the directory of a snapshot that is being written: the name of the folder.
const FOLDER: &str = "folder";
/// Attempts to remove a directory into which another node may still write.
const ATTEMPTS: u32 = 5;

/// The name of a snapshot that begins at a time (milliseconds since 1970), such as
/// `20261220T081500Z-label`.
pub fn name_of(time_ms: u64, label: &str) -> String {
    let time = Timestamp::from_second((time_ms / 1000) as i64).unwrap_or_default();
    let time = time.strftime("%Y%m%dT%H%M%SZ");
    if label.is_empty() { time.to_string() } else { format!("{time}-{label}") }
}

/// The label in a name, or an empty text.
pub fn label_of(name: &str) -> &str {
    name.split_once('-').map_or("", |(_, label)| label)
}

/// Whether a name can be that of a directory on every system.
pub fn is_valid_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    !name.is_empty()
        && name.len() <= SNAPSHOT_LABEL_MAX + 20
        && name.chars().all(is_plain)
        && !name.starts_with('.')
}

/// The directory of a snapshot that is being written.
pub fn partial(base: &Path, name: &str) -> PathBuf {
    base.join(format!(".{name}.partial"))
}

/// Creates the directory of a snapshot that is being written, and returns the name of its folder:
/// `own`, unless another node has named it already.
///
/// # Errors
/// The system refuses it.
pub fn begin(base: &Path, name: &str, own: &str) -> Result<String, SnapshotError> {
    let directory = partial(base, name);
    fs::create_dir_all(&directory).map_err(SnapshotError::file(&directory))?;
    let path = directory.join(FOLDER);
    match File::create_new(&path) {
        Ok(mut file) => {
            let written = file.write_all(own.as_bytes()).and_then(|()| file.sync_all());
            written.map_err(SnapshotError::file(&path))?;
            Ok(own.to_owned())
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            // The other node may not have written it yet.
            for _ in 0..ATTEMPTS {
                let mut text = String::new();
                let read = File::open(&path).and_then(|mut file| file.read_to_string(&mut text));
                read.map_err(SnapshotError::file(&path))?;
                if text.len() == own.len() {
                    return Ok(text);
                }
                pause();
            }
            Err(SnapshotError::damaged(&path, "another node has not named the folder"))
        }
        Err(error) => Err(SnapshotError::file(&path)(error)),
    }
}

/// Waits a moment for another node, which works in the same directory.
#[expect(clippy::disallowed_methods, reason = "this runs on threads that may block")]
fn pause() {
    sleep(Duration::from_millis(100));
}

/// Writes the manifest of a snapshot that is still hidden. Other files stay: a late manifest may
/// not know them.
///
/// # Errors
/// The system refuses it.
pub fn seal(base: &Path, manifest: &Manifest) -> Result<(), SnapshotError> {
    manifest.write(&partial(base, &manifest.name))
}

/// Removes the files of a hidden snapshot that do not belong to it.
fn clean(directory: &Path, manifest: &Manifest) -> Result<(), SnapshotError> {
    let files = manifest.here().flat_map(|part| &part.files);
    let known: BTreeSet<PathBuf> = files.map(|file| directory.join(&file.path)).collect();
    for entry in ["ticks", "symbols"].map(|entry| directory.join(entry)) {
        if entry.exists() {
            keep_only(&entry, &known)?;
        }
    }
    Ok(())
}

/// Removes all files below a directory that are not known, and syncs what is left.
fn keep_only(directory: &Path, known: &BTreeSet<PathBuf>) -> Result<(), SnapshotError> {
    let failed = |error| SnapshotError::file(directory)(error);
    for entry in fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.is_dir() {
            keep_only(&path, known)?;
        } else if !known.contains(&path) {
            ignore_missing(fs::remove_file(&path)).map_err(SnapshotError::file(&path))?;
        }
    }
    sync_directory(directory)
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Makes a snapshot visible, with the files that its manifest names. Returns whether it is in this
/// base directory.
///
/// # Errors
/// The system refuses it.
pub fn publish(base: &Path, name: &str) -> Result<bool, SnapshotError> {
    let (from, to) = (partial(base, name), base.join(name));
    if !from.join(crate::manifest::FILE).exists() {
        // This node has written nothing, or another one that shares the directory was faster.
        if to.exists() {
            remove_hidden(&from)?;
        }
        return Ok(to.exists());
    }
    match Manifest::read(&from).and_then(|manifest| clean(&from, &manifest)) {
        // Another node was faster just now. After any other error, the files stay.
        Err(_) if !from.exists() => return Ok(to.exists()),
        cleaned => cleaned?,
    }
    ignore_missing(fs::remove_file(from.join(FOLDER))).map_err(SnapshotError::file(&from))?;
    ignore_missing(fs::rename(&from, &to)).map_err(SnapshotError::file(&to))?;
    sync_directory(base)?;
    Ok(to.exists())
}

/// Removes a snapshot, complete or not. Returns whether there was one.
///
/// # Errors
/// The system refuses it.
pub fn remove(base: &Path, name: &str) -> Result<bool, SnapshotError> {
    let (visible, hidden) = (base.join(name), partial(base, name));
    let existed = visible.exists();
    if !existed && !hidden.exists() {
        // A base directory that is read-only, or is a file, refuses even to rename a missing name.
        return Ok(false);
    }
    // A snapshot that is half removed must not look complete.
    ignore_missing(fs::rename(&visible, &hidden)).map_err(SnapshotError::file(&visible))?;
    remove_hidden(&hidden)?;
    Ok(existed)
}

fn remove_hidden(directory: &Path) -> Result<(), SnapshotError> {
    for attempt in 1.. {
        match ignore_missing(fs::remove_dir_all(directory)) {
            Ok(()) => break,
            Err(error) if attempt == ATTEMPTS => return Err(SnapshotError::file(directory)(error)),
            Err(_) => pause(),
        }
    }
    Ok(())
}

/// The manifests of all complete snapshots in a base directory, the oldest first.
///
/// # Errors
/// The directory cannot be read. One that does not exist has no snapshots.
pub fn list(base: &Path) -> Result<Vec<Manifest>, SnapshotError> {
    let names = names(base, |name| (!name.starts_with('.')).then(|| name.to_owned()))?;
    let mut found: Vec<Manifest> =
        names.iter().filter_map(|name| Manifest::read(&base.join(name)).ok()).collect();
    found.sort_by(|a, b| (a.cut_ms, &a.name).cmp(&(b.cut_ms, &b.name)));
    Ok(found)
}

/// The names of snapshots that are not complete.
///
/// # Errors
/// As for [`list`].
pub fn unfinished(base: &Path) -> Result<Vec<String>, SnapshotError> {
    names(base, |name| Some(name.strip_prefix('.')?.strip_suffix(".partial")?.to_owned()))
}

fn names(
    base: &Path,
    wanted: impl Fn(&str) -> Option<String>,
) -> Result<Vec<String>, SnapshotError> {
    let entries = match fs::read_dir(base) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(SnapshotError::file(base))?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(SnapshotError::file(base))?;
        names.extend(entry.file_name().to_str().and_then(&wanted));
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::{FORMAT, FileEntry, Part};

    #[test]
    fn names_sort_by_time() {
        assert_eq!(name_of(1_766_218_500_123, ""), "20251220T081500Z");
        assert_eq!(name_of(0, "before-upgrade"), "19700101T000000Z-before-upgrade");
        for name in ["", ".", "..", "a/b", ".hidden", "a b"] {
            assert!(!is_valid_name(name), "{name:?}");
        }
        assert!(is_valid_name(&name_of(u64::MAX, "v1.2_x")));
        assert_eq!((label_of(&name_of(0, "a-b")), label_of(&name_of(0, ""))), ("a-b", ""));
    }

    /// Nodes look in every base directory that a command has named, even by mistake.
    #[test]
    fn unusable_base_has_nothing_to_remove() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(begin(file.path(), "n", "aa").is_err());
        assert!(!remove(file.path(), "n").unwrap());
    }

    #[test]
    fn snapshot_is_visible_only_when_complete() {
        let base = tempfile::tempdir().unwrap();
        let base = base.path();
        assert_eq!(begin(base, "n", "aa").unwrap(), "aa");
        assert_eq!(begin(base, "n", "bb").unwrap(), "aa", "both nodes see the same folder");
        let ticks = partial(base, "n").join("ticks");
        fs::create_dir(&ticks).unwrap();
        for file in ["kept", "of-a-dead-node"] {
            fs::write(ticks.join(file), "x").unwrap();
        }
        assert!(!publish(base, "n").unwrap(), "there is no manifest yet");
        assert_eq!((list(base).unwrap().len(), unfinished(base).unwrap()), (0, vec!["n".into()]));
        let files = vec![FileEntry { path: "ticks/kept".into(), ..FileEntry::default() }];
        let part = Part { folder: "aa".into(), files, ..Part::default() };
        let (name, folder) = ("n".to_owned(), "aa".to_owned());
        let manifest =
            Manifest { format: FORMAT, name, folder, parts: vec![part], ..Manifest::default() };
        seal(base, &manifest).unwrap();
        for _ in 0..2 {
            assert!(publish(base, "n").unwrap());
        }
        begin(base, "n", "cc").unwrap();
        assert!(publish(base, "n").unwrap(), "a late writer leaves nothing");
        assert_eq!(list(base).unwrap(), [manifest]);
        assert!(unfinished(base).unwrap().is_empty());
        let left = names(&base.join("n/ticks"), |name| Some(name.to_owned())).unwrap();
        assert_eq!(left, ["kept"]);
        assert!(remove(base, "n").unwrap() && !remove(base, "n").unwrap());
        assert_eq!(fs::read_dir(base).unwrap().count(), 0);
        assert!(list(&base.join("absent")).unwrap().is_empty());
    }
}
