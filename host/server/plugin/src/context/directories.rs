//! The directories of snapshots that an instance was told, and whose files it may send.

use crate::http::Written;
use std::collections::{BTreeMap, VecDeque};
use std::path::{Component, Path, PathBuf};
use zepto_message::SnapFiles;

/// Directories that are remembered, and the files of all but the last one. The node repeats those
/// that a plugin still needs.
const DIRECTORIES_MAX: usize = 4096;
const FILES_MAX: usize = 1 << 18;

/// The directories with their files, the one that was told last at the end.
#[derive(Debug, Default)]
pub(super) struct Directories(VecDeque<(String, BTreeMap<PathBuf, Written>)>);

impl Directories {
    /// Notes the directory in the body of an event about a snapshot, if it has one.
    pub fn note(&mut self, body: &[u8]) {
        let told = SnapFiles::read(body, u32::MAX);
        let Some(told) = told.ok().filter(|told| !told.directory.is_empty()) else { return };
        let known = self.0.iter().position(|(known, _)| known == told.directory);
        // An event may name only some of the files.
        let (_, mut files) = known.and_then(|at| self.0.remove(at)).unwrap_or_default();
        files.extend(told.files.iter().filter_map(|file| {
            let checksum = u64::from_str_radix(file.checksum, 16).ok()?;
            Some((file.path.into(), Written { bytes: file.bytes, checksum }))
        }));
        while self.0.len() >= DIRECTORIES_MAX
            || self.0.iter().map(|(_, files)| files.len()).sum::<usize>() > FILES_MAX
        {
            self.0.pop_front();
        }
        self.0.push_back((told.directory.to_owned(), files));
    }

    /// The directory that a path lies below, by its text, and what was told about that file.
    pub fn above(&self, path: &str) -> Option<(&Path, Option<Written>)> {
        self.0.iter().rev().find_map(|(directory, files)| {
            let rest = Path::new(path).strip_prefix(directory).ok()?;
            let is_plain = rest.components().all(|c| matches!(c, Component::Normal(_)));
            is_plain.then(|| (Path::new(directory), files.get(rest).copied()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_message::SnapDetails;

    #[test]
    fn only_paths_below_a_told_directory_are_found() {
        let mut directories = Directories::default();
        directories.note(&zepto_message::Snap::default().write());
        assert_eq!(directories.above("etc/passwd"), None, "an event without a directory");
        let files = SnapFiles { directory: "/s/one", ..SnapFiles::default() };
        let snap = zepto_message::Snap::default();
        directories.note(&snap.write_all(&SnapDetails::default(), &files));
        assert_eq!(directories.above("/s/one/ticks/x"), Some(("/s/one".as_ref(), None)));
        for path in ["/s/one/../two/x", "/s/one2/x", "/s/x", "s/one/x", ""] {
            assert_eq!(directories.above(path), None, "{path}");
        }
    }
}
