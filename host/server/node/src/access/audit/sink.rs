//! Where the lines of the audit log go: a file that rotates by size, or standard output.

use crate::config::Config;
use jiff::Timestamp;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// The `audit_file` that means standard output.
const STANDARD_OUTPUT: &str = "-";
/// The time in the name of a full file, after the name of the log and a dot.
const STAMP: &str = "%Y%m%dT%H%M%S%.6fZ";

#[derive(Clone)]
pub(super) struct Sink {
    pub path: PathBuf,
    /// Bytes from which a file is full.
    bytes_max: u64,
    /// How many full files stay; `None` for all.
    keep: Option<u32>,
    /// A node that knows only the cluster secret keeps no log.
    is_on: bool,
}

impl Sink {
    pub fn new(config: &Config) -> Self {
        let path = config.audit_file.clone().unwrap_or_else(|| config.data_dir.join("audit.log"));
        Self {
            path,
            bytes_max: config.audit_bytes.0,
            keep: config.audit_keep,
            is_on: config.has_logins(),
        }
    }

    /// Appends whole lines. The file is opened each time, so it can be renamed at any time.
    pub fn append(&self, text: &str, syncs: bool) -> io::Result<()> {
        if !self.is_on {
            return Ok(());
        }
        if self.path == Path::new(STANDARD_OUTPUT) {
            let mut output = io::stdout().lock();
            return output.write_all(text.as_bytes()).and_then(|()| output.flush());
        }
        // A link or a device belongs to somebody who rotates it.
        let is_full = fs::symlink_metadata(&self.path)
            .is_ok_and(|file| file.is_file() && file.len() >= self.bytes_max);
        if is_full && let Err(error) = self.rotate() {
            tracing::warn!(path = %self.path.display(), %error, "cannot rotate the audit log");
        }
        let mut file = zepto_private::file().append(true).open(&self.path)?;
        let before = file.metadata()?;
        if before.is_file() && before.len() == 0 {
            File::open(self.folder())?.sync_all()?;
        }
        match file.write_all(text.as_bytes()) {
            written if !before.is_file() => written,
            // Half a line would spoil the next one.
            Err(error) => file.set_len(before.len()).and(Err(error)),
            Ok(()) if syncs => file.sync_all(),
            Ok(()) => Ok(()),
        }
    }

    fn folder(&self) -> &Path {
        self.path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Renames the full file, and removes those that the operator does not want to keep.
    fn rotate(&self) -> io::Result<()> {
        let prefix = format!("{}.", self.path.file_name().unwrap_or_default().display());
        let full = self.folder().join(format!("{prefix}{}", Timestamp::now().strftime(STAMP)));
        File::open(&self.path)?.sync_all()?;
        fs::rename(&self.path, full)?;
        let Some(keep) = self.keep else { return Ok(()) };
        let mut all = Vec::new();
        for entry in fs::read_dir(self.folder())? {
            let name = entry?.file_name();
            let stamp = name.to_str().and_then(|name| name.strip_prefix(&prefix));
            if stamp.is_some_and(|stamp| jiff::fmt::strtime::parse(STAMP, stamp).is_ok()) {
                all.push(name);
            }
        }
        all.sort();
        all.iter()
            .rev()
            .skip(keep as usize)
            .try_for_each(|it| fs::remove_file(self.folder().join(it)))
    }
}
