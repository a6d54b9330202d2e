//! Where an export goes.
//!
//! A regular file is written under a hidden name beside it, and renamed when it is complete. Pipes,
//! devices and open descriptors are written directly.

use std::fs::{self, File, Permissions};
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tempfile::TempPath;

/// Symbolic links that are followed, as in Linux.
const LINKS_MAX: usize = 40;

/// A file or a stream. Dropping it removes a file that is not complete.
#[derive(Debug)]
pub struct Output {
    file: File,
    /// The hidden and the final name of a regular file.
    names: Option<(TempPath, PathBuf)>,
}

impl Output {
    /// Standard output.
    ///
    /// # Errors
    /// The process has too many open files.
    pub fn standard() -> io::Result<Self> {
        Ok(Self { file: io::stdout().as_fd().try_clone_to_owned()?.into(), names: None })
    }

    /// Opens a path. For a FIFO, this waits for its reader.
    ///
    /// # Errors
    /// The path, or the directory of a regular file, cannot be written.
    pub fn open(path: &Path) -> io::Result<Self> {
        let Some(path) = regular(path)? else {
            return Ok(Self { file: File::options().append(true).open(path)?, names: None });
        };
        // A file that may not be written is not replaced either.
        let earlier = match File::options().write(true).open(&path) {
            Ok(earlier) => Some(earlier.metadata()?.permissions()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let mut hidden = tempfile::Builder::new();
        hidden.prefix(".zepto-export-").suffix(".part");
        hidden.permissions(earlier.clone().unwrap_or(Permissions::from_mode(0o666)));
        let (file, hidden) = hidden.tempfile_in(directory(&path))?.into_parts();
        if let Some(earlier) = earlier {
            // This restores what the umask took away. Some file systems have no permissions.
            drop(file.set_permissions(earlier));
        }
        Ok(Self { file, names: Some((hidden, path)) })
    }

    /// Whether what is written cannot be taken back.
    pub fn is_stream(&self) -> bool {
        self.names.is_none()
    }

    /// Whether the output is a terminal.
    pub fn is_terminal(&self) -> bool {
        self.file.is_terminal()
    }

    /// The file to write to.
    ///
    /// # Errors
    /// The process has too many open files.
    pub fn file(&self) -> io::Result<File> {
        self.file.try_clone()
    }

    /// Syncs a regular file and renames it to its final name. The export is then durable, so the
    /// exported ticks may be deleted from the cluster.
    ///
    /// # Errors
    /// Syncing or renaming fails. The final name never refers to a partial file.
    pub fn complete(self) -> io::Result<()> {
        let Some((hidden, path)) = self.names else { return Ok(()) };
        self.file.sync_data()?;
        hidden.persist(&path)?;
        match File::open(directory(&path)).and_then(|directory| directory.sync_all()) {
            // A write-only directory cannot be opened, and some file systems cannot sync a
            // directory.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput
                ) =>
            {
                Ok(())
            }
            synced => synced,
        }
    }
}

fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// The regular file, existing or not, to which a path leads; `None` if it leads to something else.
fn regular(path: &Path) -> io::Result<Option<PathBuf>> {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        let directory = directory(&path).canonicalize()?;
        // `/dev/stdout` and `/dev/fd/3` are open descriptors, whatever they refer to.
        if directory.starts_with("/proc") {
            break;
        }
        match fs::symlink_metadata(&path) {
            Ok(found) if found.is_symlink() => path = directory.join(fs::read_link(&path)?),
            Ok(found) if !found.is_file() => break,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => return Ok(Some(path)),
        }
    }
    Ok(None)
}
