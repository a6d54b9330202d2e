//! The folder of the journal. The data directory notes where it was: a folder that is not mounted
//! looks like a lost disk, and the cluster would go on without its ticks.

use super::error::OpenError;
use crate::config::Config;
use core::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zepto_journal::{Folder, Found, JournalError};

/// The file in the data directory. It has the configured folder, or is empty for the default one.
const NOTE: &str = "journal.folder";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

pub(super) struct Location {
    pub dir: PathBuf,
    pub data_dir: PathBuf,
    is_configured: bool,
    folder: Arc<Folder>,
}

/// Unlocks the folder when it is dropped. Tasks may refer to the journal for a moment longer.
pub(crate) struct FolderGuard(Arc<Folder>);

impl Drop for FolderGuard {
    fn drop(&mut self) {
        self.0.unlock();
    }
}

/// The folder that a data directory has noted, unless that is the default one.
pub(super) fn noted(data_dir: &Path) -> Option<PathBuf> {
    fs::read_to_string(data_dir.join(NOTE)).ok().filter(|dir| !dir.is_empty()).map(PathBuf::from)
}

/// When a file of a journal was last written, in nanoseconds since 1970. Errors are ignored here,
/// because the replay reports them.
pub(crate) fn last_written_ns(dir: &Path) -> Option<u64> {
    let times =
        fs::read_dir(dir).ok()?.filter_map(|file| file.ok()?.metadata().ok()?.modified().ok());
    times.max()?.duration_since(std::time::UNIX_EPOCH).ok()?.as_nanos().try_into().ok()
}

/// The warning about a folder whose files are only in memory.
pub(crate) fn in_memory_warning(dir: &Path) -> String {
    format!(
        "the journal in {} is on a file system in memory (tmpfs), so even synced ticks are lost \
         when the machine restarts; put --data-dir or [journal] dir on a disk",
        dir.display()
    )
}

impl Location {
    pub fn new(config: &Config) -> Self {
        let dir = config.journal_dir();
        let data_dir = config.data_dir.clone();
        let folder = Arc::new(Folder::new(&dir));
        Self { dir, data_dir, is_configured: config.journal.dir.is_some(), folder }
    }

    pub fn guard(&self) -> FolderGuard {
        FolderGuard(Arc::clone(&self.folder))
    }

    /// The error of a replay, which comes with advice.
    pub fn replay_failed(&self, source: JournalError) -> OpenError {
        OpenError::Replay { dir: self.dir.clone(), source }
    }

    /// Wraps a journal error from outside the replay with the folder's path.
    pub fn failed(&self, source: JournalError) -> OpenError {
        OpenError::Journal { dir: self.dir.clone(), source }
    }

    fn lock(&self) -> Result<(), OpenError> {
        self.folder.lock().map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => OpenError::InUse(self.dir.clone()),
            _ => OpenError::Folder { dir: self.dir.clone(), source: error },
        })
    }

    /// An error with the folder that it is about.
    pub fn describe(&self, error: &dyn Display) -> String {
        format!("the journal in {}: {error}", self.dir.display())
    }

    /// Locks the folder, and reads the root of the journal. Blocks on the disk.
    ///
    /// # Errors
    /// What is wrong with the folder, and what to do.
    pub fn find(&self, node: &str) -> Result<Found, OpenError> {
        // Without a boot id, every start counts as one after a loss of power.
        let boot = fs::read_to_string(BOOT_ID).unwrap_or_default();
        let note = self.data_dir.join(NOTE);
        self.lock()?;
        let found = Found::read(self.folder.clone(), node, boot.trim());
        let found = found.map_err(|error| self.replay_failed(error))?;
        let earlier = match fs::read_to_string(&note) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
            read => read.map_err(|source| OpenError::ReadNote { note: note.clone(), source })?,
        };
        if !found.is_empty() || (earlier.is_empty() && !self.is_configured) {
            return Ok(found);
        }
        let earlier = if earlier.is_empty() { "the data directory" } else { &earlier };
        Err(OpenError::Missing { dir: self.dir.clone(), earlier: earlier.into(), note })
    }

    /// Creates and locks the folder. Blocks on the disk.
    pub fn make(&self) -> Result<(), OpenError> {
        self.folder.make().map_err(|source| OpenError::Create { dir: self.dir.clone(), source })?;
        if self.folder.is_in_memory() {
            tracing::warn!("{}", in_memory_warning(&self.dir));
        }
        self.lock()
    }

    /// Notes the folder, once it has a journal. Blocks on the disk.
    pub fn note(&self) -> Result<(), OpenError> {
        let dir = std::path::absolute(&self.dir)
            .map_err(|error| OpenError::Folder { dir: self.dir.clone(), source: error })?;
        let text = if self.is_configured { dir.display().to_string() } else { String::new() };
        let note = self.data_dir.join(NOTE);
        if fs::read_to_string(&note).is_ok_and(|noted| noted == text) {
            return Ok(());
        }
        let written = zepto_private::create(&note).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            File::open(&self.data_dir)?.sync_all()
        });
        written.map_err(|source| OpenError::WriteNote { note, source })
    }
}
