//! Whether a file may still grow, so that a last line without its end may be half a line.

use core::time::Duration;
use std::fs::{self, File};
use std::io::Seek;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::sync::Arc;

use super::options::Options;
use super::source::Source;

/// A file with an unterminated last line counts as complete only after it has been unchanged for
/// this long. It may have a writer that `/proc` does not show, as on another machine.
pub const SETTLES_AFTER: Duration = Duration::from_secs(1);
/// The link to an open file has this permission if the file is open for writing.
const WRITES: u32 = 0o200;

/// A last line without its end, which a feed has left out because the file may still grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unfinished {
    /// The line, counted from 1.
    pub line: u64,
    /// Whether a process has the file open for writing. Otherwise it was seen to grow.
    pub has_writer: bool,
}

/// Decides whether to hold back an unterminated last line.
pub(crate) struct Growth {
    /// `None` if the input is complete at its end, as pipes and compressed files are.
    file: Option<Arc<File>>,
    /// The length of the file when it was opened.
    bytes: Option<u64>,
    unfinished: Option<Unfinished>,
}

impl Growth {
    pub(crate) fn of(source: &Source, options: &Options) -> Self {
        let file = source.plain.clone().filter(|_| options.may_grow);
        Self { file, bytes: source.total_bytes, unfinished: None }
    }

    pub(crate) fn unfinished(&self) -> Option<Unfinished> {
        self.unfinished
    }

    /// Whether a last line without its end is left out.
    #[cold]
    pub(crate) fn holds_back(&mut self, line: u64) -> bool {
        if let (Some(file), None) = (&self.file, self.unfinished) {
            // Look for a writer before the length: one that writes and exits in between still shows
            // in the length.
            let has_writer = has_writer(file);
            let is_held = has_writer || grows(file, self.bytes);
            self.unfinished = is_held.then_some(Unfinished { line, has_writer });
        }
        self.unfinished.is_some()
    }
}

/// Whether a fully read file has changed from its initial length `bytes`. Waits up to
/// [`SETTLES_AFTER`] for a recently modified file to grow.
#[expect(clippy::disallowed_methods, reason = "a writer on another machine wakes nobody")]
fn grows(mut file: &File, bytes: Option<u64>) -> bool {
    let Ok(read) = file.stream_position() else { return false };
    let Ok(meta) = file.metadata() else { return false };
    if meta.len() != read || bytes.is_some_and(|bytes| bytes != read) {
        return true;
    }
    if let Ok(changed) = meta.modified() {
        // The clock of a file server may be ahead.
        let age = changed.elapsed().unwrap_or_else(|ahead| ahead.duration());
        std::thread::sleep(SETTLES_AFTER.saturating_sub(age));
    }
    file.metadata().is_ok_and(|meta| meta.len() != read)
}

/// Whether any process visible in `/proc` has the file open for writing. That includes the current
/// process, because a Python program may record and feed at once.
fn has_writer(file: &File) -> bool {
    let Ok(own) = file.metadata() else { return false };
    let Ok(processes) = fs::read_dir("/proc") else { return false };
    let descriptors =
        processes.flatten().filter_map(|one| fs::read_dir(one.path().join("fd")).ok());
    descriptors.flatten().flatten().any(|link| {
        link.metadata().is_ok_and(|link| link.permissions().mode() & WRITES != 0)
            && fs::metadata(link.path())
                .is_ok_and(|to| (to.dev(), to.ino()) == (own.dev(), own.ino()))
    })
}
