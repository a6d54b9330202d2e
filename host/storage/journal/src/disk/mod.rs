//! The calls that reach the folder of a journal.

pub(crate) mod folder;

use crate::error::{JournalError, Result};
use crate::format::names::DAMAGED;
use rustix::io::Errno;
use std::io;
use std::sync::Arc;

/// How often a read is tried.
const ATTEMPTS: usize = 3;

/// One folder with files. Changes of the folder and of each file may be lost until they are synced.
pub trait Disk: Send + Sync {
    /// The names of all files.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates an empty file, replacing any file with this name.
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens a file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Renames a file, replacing any file with the new name.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Gives a file a further name. Not every file system can.
    fn link(&self, _existing: &str, _new: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes the names of the files durable. It needs no new descriptor, because it also runs where
    /// an error fails the journal.
    fn sync(&self) -> io::Result<()>;
    /// Bytes that can still be written.
    fn free(&self) -> io::Result<u64>;
    /// A number that changes when the file system is mounted again; zero if that cannot be seen.
    fn mount(&self) -> u64 {
        0
    }
    /// Creates the folder again if it was removed, and locks it if it was replaced.
    fn reclaim(&self) -> io::Result<()> {
        Ok(())
    }
}

/// An open file of a [`Disk`].
pub trait DiskFile: Send + Sync {
    /// Its length in bytes.
    fn size(&self) -> io::Result<u64>;
    /// A number that stays when the file is renamed, and that a copy of it does not have.
    fn identity(&self) -> io::Result<u64>;
    /// Fills the buffer from an offset.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    /// Writes all bytes at an offset.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Makes its bytes and its length durable.
    fn sync(&self) -> io::Result<()>;
    /// Drops its cached bytes. After a failed sync, the cache may contain bytes that never reached
    /// the disk.
    fn drop_cache(&self) -> io::Result<()>;
}

/// The identity and size of a file, to detect later that it was replaced or truncated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub identity: u64,
    pub size: u64,
}

impl Stamp {
    pub fn of(name: &str, file: &dyn DiskFile) -> Result<Self> {
        let stamp = retry(|| Ok(Self { identity: file.identity()?, size: file.size()? }));
        stamp.map_err(JournalError::disk("examine", name))
    }
}

impl dyn Disk {
    /// The stamp of a file that should be there.
    pub(crate) fn stamp(&self, name: &str) -> Result<Stamp> {
        Stamp::of(name, &*retry(|| self.open(name)).map_err(JournalError::disk("open", name))?)
    }

    /// Opens a file, unless it was removed, replaced or cut since it had a stamp.
    pub(crate) fn find(&self, name: &str, stamp: Stamp) -> Result<Option<Arc<dyn DiskFile>>> {
        let file = match self.open(name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(JournalError::disk("open", name))?,
        };
        let now = Stamp::of(name, &*file)?;
        Ok((now.identity == stamp.identity && now.size >= stamp.size).then_some(file))
    }

    pub(crate) fn names(&self) -> Result<Vec<String>> {
        retry(|| self.list()).map_err(JournalError::disk("list", "the folder"))
    }

    pub(crate) fn sync_names(&self) -> Result<()> {
        self.sync().map_err(JournalError::disk("sync", "the folder"))
    }

    pub(crate) fn delete(&self, name: &str) -> Result<()> {
        match self.remove(name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(JournalError::disk("remove", name)),
        }
    }

    /// Renames a damaged file so that it is kept for the operator. `names` lists the files in the
    /// folder.
    pub(crate) fn set_aside(&self, name: &str, names: &[String]) -> Result<()> {
        let aside = format!("{DAMAGED}{name}");
        // Do not overwrite a file that was set aside under this name before: it may be less
        // damaged.
        if names.contains(&aside) {
            return Ok(());
        }
        self.rename(name, &aside).map_err(JournalError::disk("rename", name))
    }

    /// Runs `check` on a file as it is on disk, bypassing the page cache. A file that the device
    /// cannot read fails the check, because it would keep the node from starting.
    pub(crate) fn passes(
        &self,
        name: &str,
        check: impl Fn(&dyn DiskFile) -> io::Result<bool>,
    ) -> Result<bool> {
        let checked = retry(|| {
            let file = self.open(name)?;
            file.drop_cache().and_then(|()| check(&*file))
        });
        checked.or_else(|error| match error.kind() {
            io::ErrorKind::NotFound => Ok(false),
            _ if Errno::from_io_error(&error) == Some(Errno::IO) => Ok(false),
            _ => Err(unreadable(name, error)),
        })
    }

    /// Like `passes`, for a check of all bytes.
    pub(crate) fn is_sound(&self, name: &str, check: impl Fn(&[u8]) -> bool) -> Result<bool> {
        self.passes(name, |file| Ok(check(&all_bytes(file)?)))
    }

    /// All bytes of a file that should be there.
    pub(crate) fn read(&self, name: &str) -> Result<Vec<u8>> {
        retry(|| all_bytes(&*self.open(name)?)).map_err(|error| unreadable(name, error))
    }

    /// Reads `length` bytes from an offset, or fewer if the file ends before.
    pub(crate) fn read_part(
        &self,
        name: &str,
        offset: u64,
        length: u64,
        bytes: &mut Vec<u8>,
    ) -> io::Result<()> {
        retry(|| {
            let file = self.open(name)?;
            bytes.resize(file.size()?.saturating_sub(offset).min(length) as usize, 0);
            file.read_at(bytes, offset)
        })
    }

    /// Writes a new file and syncs it, but not its name.
    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<Stamp> {
        let file = self.create(name).map_err(JournalError::disk("create", name))?;
        file.write_at(bytes, 0).map_err(JournalError::disk("write", name))?;
        file.sync().map_err(JournalError::disk("sync", name))?;
        Stamp::of(name, &*file)
    }

    /// Replaces a file, so that a crash leaves the old one or the new one.
    pub(crate) fn replace(&self, name: &str, bytes: &[u8]) -> Result<Stamp> {
        self.commit_or_repeat(name, bytes, self.prepare(name, bytes)?)
    }

    /// Commits the file with this stamp. If another program has removed it since it was prepared,
    /// it is written once more.
    pub(crate) fn commit_or_repeat(&self, name: &str, bytes: &[u8], stamp: Stamp) -> Result<Stamp> {
        match self.commit(name) {
            Err(JournalError::Disk { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                let stamp = self.prepare(name, bytes)?;
                self.commit(name).map(|()| stamp)
            }
            committed => committed.map(|()| stamp),
        }
    }

    /// Writes the file that will replace another one. Files that were created before have durable
    /// names afterwards.
    pub(crate) fn prepare(&self, name: &str, bytes: &[u8]) -> Result<Stamp> {
        let stamp = self.write(&format!("{name}.new"), bytes)?;
        self.sync_names().map(|()| stamp)
    }

    /// Replaces a file by the one that was prepared.
    pub(crate) fn commit(&self, name: &str) -> Result<()> {
        self.rename(&format!("{name}.new"), name).map_err(JournalError::disk("replace", name))?;
        self.sync_names()
    }
}

fn all_bytes(file: &dyn DiskFile) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.size()? as usize];
    file.read_at(&mut bytes, 0).map(|()| bytes)
}

/// The error for a file that cannot be read. Only one that is missing counts as damaged.
pub(crate) fn unreadable(name: &str, source: io::Error) -> JournalError {
    match source.kind() {
        io::ErrorKind::NotFound => JournalError::damaged(name, "it is missing"),
        _ => JournalError::Unreadable { name: name.to_owned(), source },
    }
}

/// Retries a failed call, because an I/O error may be transient.
pub(crate) fn retry<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    (1..ATTEMPTS).find_map(|_| call().ok()).map_or_else(call, Ok)
}
