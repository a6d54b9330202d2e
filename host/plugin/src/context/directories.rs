//! The directories of snapshots that an instance was told, and whose files it may send.

use core::mem::offset_of;
use std::collections::VecDeque;
use std::path::{Component, Path};
use zepto_abi::plugin::{MSG_BYTES, Snap};
use zepto_message::Message;

/// Directories that are remembered. The node repeats those that a plugin still needs.
const DIRECTORIES_MAX: usize = 4096;

/// The directories, the one that was told last at the end.
#[derive(Debug, Default)]
pub(super) struct Directories(VecDeque<String>);

impl Directories {
    /// Notes the directory in the body of an event about a snapshot, if it has one.
    pub fn note(&mut self, body: &[u8]) {
        let fields = Message::expect(body, MSG_BYTES);
        let told = fields.and_then(|fields| fields.text(offset_of!(Snap, directory)));
        let Some(told) = told.ok().filter(|told| !told.is_empty()) else { return };
        self.0.retain(|known| known != told);
        if self.0.len() == DIRECTORIES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(told.to_owned());
    }

    /// The directory that a path lies below, by its text.
    pub fn above(&self, path: &str) -> Option<&Path> {
        let is_plain = |rest: &Path| rest.components().all(|c| matches!(c, Component::Normal(_)));
        let mut all = self.0.iter().rev().map(Path::new);
        all.find(|directory| Path::new(path).strip_prefix(directory).is_ok_and(is_plain))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_message::{SnapDetails, SnapFiles};

    #[test]
    fn only_paths_below_a_told_directory_are_found() {
        let mut directories = Directories::default();
        directories.note(&zepto_message::Snap::default().write());
        assert_eq!(directories.above("etc/passwd"), None, "an event without a directory");
        let files = SnapFiles { directory: "/s/one", ..SnapFiles::default() };
        let snap = zepto_message::Snap::default();
        directories.note(&snap.write_all(&SnapDetails::default(), &files));
        assert_eq!(directories.above("/s/one/ticks/x"), Some("/s/one".as_ref()));
        for path in ["/s/one/../two/x", "/s/one2/x", "/s/x", "s/one/x", ""] {
            assert_eq!(directories.above(path), None, "{path}");
        }
    }
}
