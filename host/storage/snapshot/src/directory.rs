//! The directories of snapshots below a base directory.
//!
//! While a snapshot is written, its directory has a hidden name. One rename makes it visible. If
//! several nodes share the base directory, each of them may do every step: the first one succeeds,
//! and the others find it done.

use crate::SnapshotError;
use crate::disk::{create_directories, exists, files_below, found, is_absent, sync_directory};
use crate::manifest::{self, Manifest, Part};
use jiff::Timestamp;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;
use zepto_core::NodeId;
use zepto_core::limits::SNAPSHOT_LABEL_MAX;

/// In the directory of a snapshot that is being written: the name of the folder.
const FOLDER: &str = "folder";
/// Beside [`FOLDER`]: a directory with a file for each further node that has come to write there.
const SHARED: &str = "shared";
/// Beside [`FOLDER`]: the directory in which the writers agree on the files that they reuse.
pub(crate) const BALLOTS: &str = "ballots";
/// Begins the label of the snapshot of a stop. The id of the node follows.
const STOP: &str = "stop";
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

/// The name of the snapshot that a node writes when it stops.
pub fn name_of_stop(time_ms: u64, node: NodeId) -> String {
    name_of(time_ms, &format!("{STOP}{node}"))
}

/// The node in a name of [`name_of_stop`]. Only the name tells it until the manifest is written.
pub fn stopping_node(name: &str) -> Option<NodeId> {
    label_of(name).strip_prefix(STOP)?.parse().ok().map(NodeId)
}

/// Whether a name can be that of a directory on every system.
pub fn is_valid_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    !name.is_empty()
        && name.len() <= SNAPSHOT_LABEL_MAX + 20
        && name.chars().all(is_plain)
        && !name.starts_with('.')
}

/// Whether a name begins with a time, as those of [`name_of`] do.
fn is_dated(name: &str) -> bool {
    let time = name.split_once('-').map_or(name, |(time, _)| time);
    let shape = time.chars().map(|c| if c.is_ascii_digit() { '0' } else { c });
    is_valid_name(name) && shape.eq("00000000T000000Z".chars())
}

/// The directory of a snapshot that is being written.
pub fn partial(base: &Path, name: &str) -> PathBuf {
    base.join(format!(".{name}.partial"))
}

/// Creates the directory of a snapshot that is being written, and returns the name of its folder:
/// `own`, unless another node has named it already.
///
/// # Errors
/// A file system call fails.
pub fn begin(base: &Path, name: &str, own: &str) -> Result<String, SnapshotError> {
    let directory = partial(base, name);
    create_directories(&directory)?;
    let path = directory.join(FOLDER);
    match zepto_private::create_new(&path) {
        Ok(mut file) => {
            let written = file.write_all(own.as_bytes()).and_then(|()| file.sync_all());
            written.map_err(SnapshotError::file(&path))?;
            Ok(own.to_owned())
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            create_directories(&directory.join(SHARED))?;
            let shared = directory.join(SHARED).join(own);
            zepto_private::create(&shared).map_err(SnapshotError::file(&shared))?;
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

/// The name of the folder of a snapshot that is being written, if it has one yet.
///
/// # Errors
/// A file system call fails.
pub fn folder_of(base: &Path, name: &str) -> Result<Option<String>, SnapshotError> {
    let path = partial(base, name).join(FOLDER);
    Ok(found(&path, fs::read_to_string(&path))?.filter(|text| !text.is_empty()))
}

/// Whether several nodes have [begun](begin) a snapshot in the same directory.
///
/// # Errors
/// A file system call fails.
pub fn is_shared(base: &Path, name: &str) -> Result<bool, SnapshotError> {
    exists(&partial(base, name).join(SHARED))
}

/// The number of nodes that have [begun](begin) a snapshot in its hidden directory.
pub(crate) fn writers(directory: &Path) -> Result<usize, SnapshotError> {
    Ok(1 + files_below(&directory.join(SHARED))?.len())
}

/// Whether a name is taken, by a snapshot that is complete or not.
///
/// # Errors
/// A file system call fails.
pub fn is_taken(base: &Path, name: &str) -> Result<bool, SnapshotError> {
    Ok(exists(&base.join(name))? || exists(&partial(base, name))?)
}

/// Waits a moment for another node, which works in the same directory.
#[expect(clippy::disallowed_methods, reason = "this runs on threads that may block")]
pub(crate) fn pause() {
    sleep(Duration::from_millis(100));
}

/// Writes the manifest of a snapshot that is still hidden. Other files stay: a late manifest may
/// not know them.
///
/// # Errors
/// A file system call fails, or [`SnapshotError::Doubled`].
pub fn seal(base: &Path, manifest: &Manifest) -> Result<(), SnapshotError> {
    let directory = partial(base, &manifest.name);
    let has_doubles = |part: &Part| {
        part.leftover_rows > 0 && (part.leftovers.is_empty() || !part.other_nodes.is_empty())
    };
    if manifest.here().any(has_doubles) {
        return Err(SnapshotError::Doubled(directory));
    }
    manifest.write(&directory)
}

/// Removes the files of a hidden snapshot that do not belong to it.
fn clean(directory: &Path) -> Result<(), SnapshotError> {
    let manifest = Manifest::read(directory)?;
    for path in unlisted_files(directory, &manifest)? {
        found(&path, fs::remove_file(&path))?;
        path.parent().map_or(Ok(()), sync_directory)?;
    }
    for notes in [BALLOTS, SHARED].map(|name| directory.join(name)) {
        found(&notes, fs::remove_dir_all(&notes))?;
    }
    let folder = directory.join(FOLDER);
    found(&folder, fs::remove_file(&folder)).map(drop)
}

/// The files among the ticks and totals of a snapshot that its manifest does not name.
pub(crate) fn unlisted_files(
    directory: &Path,
    manifest: &Manifest,
) -> Result<Vec<PathBuf>, SnapshotError> {
    let files = manifest.here().flat_map(|part| &part.files);
    let known: BTreeSet<PathBuf> = files.map(|file| directory.join(&file.path)).collect();
    let mut all = files_below(&directory.join("ticks"))?;
    all.extend(files_below(&directory.join("symbols"))?);
    all.retain(|path| !known.contains(path));
    Ok(all)
}

/// Makes a snapshot visible, with the files that its manifest names. Returns false if this base
/// directory has no manifest of it, neither hidden nor visible; [`discard`] removes what is left.
///
/// # Errors
/// A file system call fails. The files stay, and a later call may succeed.
pub fn publish(base: &Path, name: &str) -> Result<bool, SnapshotError> {
    let from = partial(base, name);
    let to = base.join(name);
    if exists(&from.join(manifest::FILE))? {
        let renamed =
            clean(&from).and_then(|()| fs::rename(&from, &to).map_err(SnapshotError::file(&to)));
        // Another node that shares the directory may have been faster just now.
        if renamed.is_err() && (exists(&from)? || !exists(&to)?) {
            renamed?;
        }
    } else if exists(&to)? {
        // Another node was faster, and this one has gone on writing.
        discard(base, name)?;
    } else {
        return Ok(false);
    }
    sync_directory(base)?;
    Ok(true)
}

/// Removes a snapshot, complete or not. Returns whether there was a complete one. Other things in
/// the base directory stay, whatever the name.
///
/// # Errors
/// A file system call fails.
pub fn remove(base: &Path, name: &str) -> Result<bool, SnapshotError> {
    let visible = base.join(name);
    let proof = if is_dated(name) { visible.clone() } else { visible.join(manifest::FILE) };
    let existed = exists(&proof)?;
    discard(base, name)?;
    if existed {
        // A snapshot that is half removed must not look complete, not even after a loss of power.
        let hidden = partial(base, name);
        found(&visible, fs::rename(&visible, &hidden))?;
        sync_directory(base)?;
        // Remove the manifest first: as long as it exists, `publish` could make the snapshot
        // visible again.
        found(&hidden, fs::remove_file(hidden.join(manifest::FILE)))?;
        found(&hidden, File::open(&hidden).and_then(|hidden| hidden.sync_all()))?;
        discard(base, name)?;
    }
    Ok(existed)
}

/// Removes the hidden directory of a snapshot. A visible one stays.
///
/// # Errors
/// A file system call fails.
pub fn discard(base: &Path, name: &str) -> Result<(), SnapshotError> {
    let hidden = partial(base, name);
    for attempt in 1.. {
        match fs::remove_dir_all(&hidden) {
            Ok(()) => break,
            Err(error) if is_absent(&error) => break,
            Err(error) if attempt == ATTEMPTS => return Err(SnapshotError::file(&hidden)(error)),
            Err(_) => pause(),
        }
    }
    Ok(())
}

/// The visible snapshots in a base directory.
#[derive(Debug, Default)]
pub struct Survey {
    /// The manifests of those that can be read, the oldest first.
    pub manifests: Vec<Manifest>,
    /// The names of the others, in order, and why: the manifest is missing, damaged or too new, or
    /// the system fails. They may have ticks. Plain files are not among them, nor are directories
    /// that [`name_of`] has not named.
    pub unreadable: Vec<(String, SnapshotError)>,
}

/// Looks at all visible snapshots in a base directory. `None` if it does not exist.
///
/// # Errors
/// The directory cannot be read.
pub fn survey(base: &Path) -> Result<Option<Survey>, SnapshotError> {
    let Some(names) = names(base)? else { return Ok(None) };
    let mut survey = Survey::default();
    for name in names.into_iter().filter(|name| !name.starts_with('.')) {
        let directory = base.join(&name);
        match Manifest::read(&directory) {
            Ok(manifest) => survey.manifests.push(manifest),
            Err(_) if !is_dated(&name) => {}
            Err(error) => match found(&directory, fs::symlink_metadata(&directory)) {
                // It was removed just now.
                Ok(None) => {}
                Ok(Some(entry)) if entry.is_file() => {}
                Ok(Some(_)) | Err(_) => survey.unreadable.push((name, error)),
            },
        }
    }
    survey.manifests.sort_by(|a, b| (a.cut_ms, &a.name).cmp(&(b.cut_ms, &b.name)));
    Ok(Some(survey))
}

/// The manifests of all complete snapshots in a base directory that can be read, the oldest first.
/// [`survey`] also names the others.
///
/// # Errors
/// The directory cannot be read. One that does not exist has no snapshots.
pub fn list(base: &Path) -> Result<Vec<Manifest>, SnapshotError> {
    Ok(survey(base)?.unwrap_or_default().manifests)
}

/// The names of snapshots that are not complete.
///
/// # Errors
/// As for [`list`].
pub fn unfinished(base: &Path) -> Result<Vec<String>, SnapshotError> {
    let inner = |name: String| Some(name.strip_prefix('.')?.strip_suffix(".partial")?.to_owned());
    Ok(names(base)?.into_iter().flatten().filter_map(inner).collect())
}

/// The names in a directory; `None` if it does not exist.
fn names(base: &Path) -> Result<Option<BTreeSet<String>>, SnapshotError> {
    let entries = match fs::read_dir(base) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        entries => entries.map_err(SnapshotError::file(base))?,
    };
    let mut names = BTreeSet::new();
    for entry in entries {
        let entry = entry.map_err(SnapshotError::file(base))?;
        names.extend(entry.file_name().to_str().map(str::to_owned));
    }
    Ok(Some(names))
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

    /// A link to itself makes every system call fail that follows it, also for root.
    fn make_fail(path: &Path) {
        std::os::unix::fs::symlink(path, path).unwrap();
    }

    #[test]
    fn failed_system_call_is_not_absence() {
        let top = tempfile::tempdir().unwrap();
        let top = top.path();
        let failing = top.join("failing");
        make_fail(&failing);
        make_fail(&partial(top, "n"));
        let is_failure = |error| matches!(error, SnapshotError::File { .. });
        assert!(is_failure(publish(top, "n").unwrap_err()));
        assert!(is_failure(publish(&failing, "n").unwrap_err()));
        assert!(is_failure(remove(&failing, "n").unwrap_err()));
        assert!(is_failure(survey(&failing).unwrap_err()));
        assert!(is_failure(Manifest::read(&failing).unwrap_err()));
    }

    #[test]
    fn survey_names_snapshots_that_cannot_be_read() {
        let base = tempfile::tempdir().unwrap();
        let base = base.path();
        assert!(survey(&base.join("absent")).unwrap().is_none());
        let names = ["good", "missing", "damaged", "failing"].map(|label| name_of(0, label));
        for name in names.iter().map(String::as_str).chain(["lost+found", "notes"]) {
            fs::create_dir(base.join(name)).unwrap();
        }
        fs::write(base.join(name_of(0, "packed.tar")), "").unwrap();
        let [good, missing, damaged, failing] = names;
        Manifest { format: FORMAT, ..Manifest::default() }.write(&base.join(good)).unwrap();
        fs::write(base.join(&damaged).join(manifest::FILE), "{").unwrap();
        make_fail(&base.join(&failing).join(manifest::FILE));
        let Survey { manifests, unreadable } = survey(base).unwrap().unwrap();
        assert_eq!(manifests.len(), 1);
        assert!(unreadable.iter().map(|(name, _)| name).eq([&damaged, &failing, &missing]));
        assert!(remove(base, &missing).unwrap(), "an operator can delete it");
        assert!(!remove(base, "notes").unwrap() && base.join("notes").exists());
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
        let name = "n".to_owned();
        let folder = "aa".to_owned();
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
        assert_eq!(names(&base.join("n/ticks")).unwrap(), Some(["kept".into()].into()));
        assert!(remove(base, "n").unwrap() && !remove(base, "n").unwrap());
        assert_eq!(fs::read_dir(base).unwrap().count(), 0);
        assert!(list(&base.join("absent")).unwrap().is_empty());
    }
}
