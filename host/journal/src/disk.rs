//! The folder of a journal, and the calls that reach it.

use crate::error::{JournalError, Result};
use rustix::fs::{Advice, fadvise, statvfs};
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// One folder with files. Changes of the folder and of each file may be lost until they are synced.
pub trait Disk: Send + Sync {
    /// The names of all files.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates an empty file, in place of one with this name.
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens a file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Renames a file, in place of one with the new name.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes the names of the files durable.
    fn sync(&self) -> io::Result<()>;
    /// Bytes that can still be written.
    fn free(&self) -> io::Result<u64>;
}

/// An open file of a [`Disk`].
pub trait DiskFile: Send + Sync {
    /// Its length in bytes.
    fn size(&self) -> io::Result<u64>;
    /// Fills the buffer from an offset.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    /// Writes all bytes at an offset.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Makes its bytes and its length durable.
    fn sync(&self) -> io::Result<()>;
    /// Drops its cached bytes. After a failed sync, the cache may have what the disk has not.
    fn drop_cache(&self) -> io::Result<()>;
}

impl dyn Disk {
    pub(crate) fn names(&self) -> Result<Vec<String>> {
        self.list().map_err(JournalError::disk("list", "the folder"))
    }

    pub(crate) fn sync_names(&self) -> Result<()> {
        self.sync().map_err(JournalError::disk("sync", "the folder"))
    }

    pub(crate) fn delete(&self, name: &str) -> Result<()> {
        self.remove(name).map_err(JournalError::disk("remove", name))
    }

    /// All bytes of a file that should be there.
    pub(crate) fn read(&self, name: &str) -> Result<Vec<u8>> {
        let read = self.open(name).and_then(|file| {
            let mut bytes = vec![0; file.size()? as usize];
            file.read_at(&mut bytes, 0).map(|()| bytes)
        });
        read.map_err(|error| unreadable(name, error))
    }

    /// Writes a new file and syncs it, but not its name.
    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<()> {
        let file = self.create(name).map_err(JournalError::disk("create", name))?;
        file.write_at(bytes, 0).map_err(JournalError::disk("write", name))?;
        file.sync().map_err(JournalError::disk("sync", name))
    }

    /// Replaces a file, so that a crash leaves the old one or the new one.
    pub(crate) fn replace(&self, name: &str, bytes: &[u8]) -> Result<()> {
        self.prepare(name, bytes)?;
        self.commit(name)
    }

    /// Writes the file that will replace another one. Files that were created before have durable
    /// names afterwards.
    pub(crate) fn prepare(&self, name: &str, bytes: &[u8]) -> Result<()> {
        self.write(&format!("{name}.new"), bytes)?;
        self.sync_names()
    }

    /// Replaces a file by the one that was prepared.
    pub(crate) fn commit(&self, name: &str) -> Result<()> {
        self.rename(&format!("{name}.new"), name).map_err(JournalError::disk("replace", name))?;
        self.sync_names()
    }
}

/// The error for a file that cannot be read. One that is missing or has bad sectors is damaged.
pub(crate) fn unreadable(name: &str, error: io::Error) -> JournalError {
    if error.kind() == io::ErrorKind::NotFound {
        JournalError::damaged(name, "it is missing")
    } else if error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error()) {
        JournalError::damaged(name, error)
    } else {
        JournalError::disk("read", name)(error)
    }
}

/// A folder of the file system. One that does not exist has no files.
#[derive(Debug)]
pub struct Folder(PathBuf);

impl Folder {
    /// The folder at a path.
    pub fn new(path: &Path) -> Self {
        Self(path.to_owned())
    }

    /// Creates the folder if it does not exist.
    ///
    /// # Errors
    /// Those of the system.
    pub fn make(&self) -> io::Result<()> {
        let path = std::path::absolute(&self.0)?;
        let new = path.ancestors().take_while(|folder| !folder.exists()).count();
        DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
        path.ancestors().skip(1).take(new).try_for_each(|parent| File::open(parent)?.sync_all())
    }

    fn file(&self, name: &str, is_new: bool) -> io::Result<Arc<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(is_new).truncate(is_new).mode(0o600);
        Ok(Arc::new(options.open(self.0.join(name))?))
    }
}

impl Disk for Folder {
    fn list(&self) -> io::Result<Vec<String>> {
        let name = |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().display().to_string());
        match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            entries => entries?.map(name).collect(),
        }
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.file(name, true)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.file(name, false)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.0.join(from), self.0.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.0.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }

    fn free(&self) -> io::Result<u64> {
        let disk = statvfs(&self.0)?;
        // Some file systems tell no size.
        Ok(if disk.f_blocks == 0 { u64::MAX } else { disk.f_bavail.saturating_mul(disk.f_frsize) })
    }
}

impl DiskFile for File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_exact_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn drop_cache(&self) -> io::Result<()> {
        Ok(fadvise(self, 0, None, Advice::DontNeed)?)
    }
}
