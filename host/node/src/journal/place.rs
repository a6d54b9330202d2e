//! The folder of the journal. The data directory notes where it was: a folder that is not mounted
//! looks like a lost disk, and the cluster would go on without its ticks.

use crate::config::Config;
use core::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use zepto_journal::{Folder, Found};

/// The file in the data directory. It has the configured folder, or is empty for the default one.
const NOTE: &str = "journal.folder";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

pub(super) struct Place {
    pub dir: PathBuf,
    data_dir: PathBuf,
    is_configured: bool,
}

impl Place {
    pub fn new(config: &Config) -> Self {
        let (dir, data_dir) = (config.journal_dir(), config.data_dir.clone());
        Self { dir, data_dir, is_configured: config.journal.dir.is_some() }
    }

    /// An error with the folder that it is about.
    pub fn describe(&self, error: &dyn Display) -> String {
        format!("the journal in {}: {error}", self.dir.display())
    }

    /// Reads the root of the journal. Blocks on the disk.
    ///
    /// # Errors
    /// What is wrong with the folder, and what to do.
    pub fn find(&self, node: &str) -> Result<Found, String> {
        // Without a boot id, every start counts as one after a loss of power.
        let boot = fs::read_to_string(BOOT_ID).unwrap_or_default();
        let (dir, note) = (self.dir.display(), self.data_dir.join(NOTE));
        let found = Found::read(Arc::new(Folder::new(&self.dir)), node, boot.trim());
        let found = found.map_err(|error| self.describe(&error))?;
        let earlier = match fs::read_to_string(&note) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
            read => read.map_err(|error| format!("cannot read {}: {error}", note.display()))?,
        };
        if !found.is_empty() || (earlier.is_empty() && !self.is_configured) {
            return Ok(found);
        }
        let earlier = if earlier.is_empty() { "the data directory" } else { &earlier };
        Err(format!(
            "there is no journal in {dir}, but this node had one in {earlier}; mount the folder or \
             move the files there; to start without its ticks, remove {}",
            note.display()
        ))
    }

    /// Creates the folder. Blocks on the disk.
    pub fn make(&self) -> Result<(), String> {
        let made = Folder::new(&self.dir).make();
        made.map_err(|error| format!("cannot create the folder {}: {error}", self.dir.display()))
    }

    /// Notes the folder, once it has a journal. Blocks on the disk.
    pub fn note(&self) -> Result<(), String> {
        let text = if self.is_configured { self.dir.display().to_string() } else { String::new() };
        let note = self.data_dir.join(NOTE);
        if fs::read_to_string(&note).is_ok_and(|noted| noted == text) {
            return Ok(());
        }
        let written = File::create(&note).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            File::open(&self.data_dir)?.sync_all()
        });
        written.map_err(|error| format!("cannot write {}: {error}", note.display()))
    }
}
