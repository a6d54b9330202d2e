//! Whether a file may still grow, so that a last line without its end may be half a line.

use core::time::Duration;
use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::sync::Arc;

use super::options::Options;
use super::source::Source;

/// A file that was changed less long ago may have a writer that cannot be seen.
pub const SETTLES_AFTER: Duration = Duration::from_secs(60);
/// The link to an open file has this permission if the file is open for writing.
const WRITES: u32 = 0o200;

/// A last line without its end, which a feed has left out because the file may still grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unfinished {
    /// The line, counted from 1.
    pub line: u64,
    /// Whether a process has the file open for writing. Otherwise it was changed a moment ago.
    pub has_writer: bool,
}

/// Decides about the last line of a file.
pub(crate) struct Growth {
    /// `None` if the input is complete at its end, as pipes and compressed files are.
    file: Option<Arc<File>>,
    is_cut: bool,
    unfinished: Option<Unfinished>,
}

impl Growth {
    pub(crate) fn of(source: &Source, options: &Options) -> Self {
        let file = source.plain.clone().filter(|_| options.may_grow);
        Self { file, is_cut: false, unfinished: None }
    }

    /// Whether a file that is not known to be complete has ended within a line.
    pub(crate) fn is_cut(&self) -> bool {
        self.is_cut
    }

    pub(crate) fn unfinished(&self) -> Option<Unfinished> {
        self.unfinished
    }

    /// Whether a last line without its end is left out.
    #[cold]
    pub(crate) fn holds_back(&mut self, line: u64) -> bool {
        if let (Some(file), None) = (&self.file, self.unfinished) {
            self.is_cut = true;
            // The writer first: one that ends meanwhile leaves a new time of change.
            let has_writer = has_writer(file);
            let is_held = has_writer || is_recent(file);
            self.unfinished = is_held.then_some(Unfinished { line, has_writer });
        }
        self.unfinished.is_some()
    }
}

fn is_recent(file: &File) -> bool {
    let Ok(changed) = file.metadata().and_then(|meta| meta.modified()) else { return true };
    // The clock of a file server may be ahead.
    changed.elapsed().unwrap_or_else(|ahead| ahead.duration()) < SETTLES_AFTER
}

/// Whether one of the processes that this user may look at has the file open for writing.
fn has_writer(file: &File) -> bool {
    let (Ok(own), Ok(processes)) = (file.metadata(), fs::read_dir("/proc")) else { return false };
    let descriptors =
        processes.flatten().filter_map(|one| fs::read_dir(one.path().join("fd")).ok());
    descriptors.flatten().flatten().any(|link| {
        link.metadata().is_ok_and(|link| link.permissions().mode() & WRITES != 0)
            && fs::metadata(link.path())
                .is_ok_and(|to| (to.dev(), to.ino()) == (own.dev(), own.ino()))
    })
}
