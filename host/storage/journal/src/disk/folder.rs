//! A folder of the file system as the [`Disk`] of a journal.

use crate::disk::{Disk, DiskFile};
use rustix::fs::{Advice, fadvise, major, minor, statfs, statvfs};
use std::fs::{self, File, Metadata, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;
use zepto_core::hash::mix;
use zepto_core::lock::Lock;

/// The types of tmpfs and ramfs.
const IN_MEMORY: [u32; 2] = [0x0102_1994, 0x8584_58f6];
/// File systems that have a directory in `/sys/fs` with the name of each mounted device.
const LISTED_BY_DEVICE: [&str; 3] = ["ext4", "xfs", "f2fs"];

/// A folder of the file system. A missing folder is treated as empty.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    is_writable: bool,
    /// The open folder, while it is locked. The folder itself is locked, because another program
    /// could remove a lock file.
    lock: Mutex<Option<Locked>>,
}

/// Unlocks when it is dropped. Closing is not enough while a forked child has the folder open.
#[derive(Debug)]
struct Locked {
    folder: Arc<File>,
    /// The process that took the lock. A child shares the lock, and must not release it.
    process: u32,
}

impl Drop for Locked {
    fn drop(&mut self) {
        if self.process == std::process::id()
            && let Err(error) = self.folder.unlock()
        {
            tracing::debug!(%error, "cannot unlock the folder of the journal");
        }
    }
}

impl Folder {
    /// The folder at a path.
    pub fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), is_writable: true, lock: Mutex::default() }
    }

    /// Like [`Self::new`], but opens files only for reading.
    pub fn read_only(path: &Path) -> Self {
        Self { is_writable: false, ..Self::new(path) }
    }

    /// Creates the folder if it does not exist.
    ///
    /// # Errors
    /// The folder cannot be created, or a parent cannot be synced.
    pub fn make(&self) -> io::Result<()> {
        let path = std::path::absolute(&self.path)?;
        let new = path.ancestors().take_while(|folder| !folder.exists()).count();
        zepto_private::folder(&path)?;
        path.ancestors().skip(1).take(new).try_for_each(|parent| File::open(parent)?.sync_all())
    }

    /// Locks the folder, if it exists. Only readers can share it.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if the folder is locked elsewhere, or any other I/O error.
    pub fn lock(&self) -> io::Result<()> {
        if self.held().is_some() {
            return Ok(());
        }
        let folder = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            opened => Arc::new(opened?),
        };
        match if self.is_writable { folder.try_lock() } else { folder.try_lock_shared() } {
            Err(TryLockError::WouldBlock) => return Err(io::ErrorKind::WouldBlock.into()),
            // Some network file systems lock no folders.
            Err(error) => tracing::warn!(%error, "cannot lock {}", self.path.display()),
            Ok(()) => {}
        }
        *self.lock.locked() = Some(Locked { folder, process: std::process::id() });
        Ok(())
    }

    /// The locked folder, unless another one has taken its path.
    fn held(&self) -> Option<Arc<File>> {
        let folder = Arc::clone(&self.lock.locked().as_ref()?.folder);
        let is_at_path =
            identity_of(&folder.metadata().ok()?) == identity_of(&fs::metadata(&self.path).ok()?);
        is_at_path.then_some(folder)
    }

    /// Lets others lock the folder.
    pub fn unlock(&self) {
        self.lock.locked().take();
    }

    /// Whether the files are only in memory, so that a sync does nothing for them.
    pub fn is_in_memory(&self) -> bool {
        statfs(&self.path).is_ok_and(|system| IN_MEMORY.contains(&(system.f_type as u32)))
    }

    fn file(&self, name: &str, is_new: bool) -> io::Result<Arc<dyn DiskFile>> {
        let mut options = zepto_private::file();
        options.read(true).write(self.is_writable).create(is_new).truncate(is_new);
        Ok(Arc::new(options.open(self.path.join(name))?))
    }

    /// Runs `call`, and retries it after recreating the folder if that was removed. A missing
    /// parent is not recreated: then a whole volume or data directory is gone, and the operator may
    /// put it back.
    fn within<T>(&self, call: impl Fn() -> io::Result<T>) -> io::Result<T> {
        let has_parent = || self.path.with_file_name(".").exists();
        match call() {
            Err(error) if error.kind() == io::ErrorKind::NotFound && has_parent() => {
                self.make().and_then(|()| call())
            }
            done => done,
        }
    }
}

impl Disk for Folder {
    fn list(&self) -> io::Result<Vec<String>> {
        let name = |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().display().to_string());
        match fs::read_dir(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            entries => entries?.map(name).collect(),
        }
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.within(|| self.file(name, true))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.file(name, false)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn link(&self, existing: &str, new: &str) -> io::Result<()> {
        fs::hard_link(self.path.join(existing), self.path.join(new))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        match self.held() {
            Some(folder) => folder.sync_all(),
            None => self.within(|| File::open(&self.path))?.sync_all(),
        }
    }

    fn free(&self) -> io::Result<u64> {
        // With the dot, a file in place of the folder is an error.
        let disk = self.within(|| Ok(statvfs(self.path.join("."))?))?;
        // Some file systems report no size. Treat them as unlimited.
        Ok(if disk.f_blocks == 0 { u64::MAX } else { disk.f_bavail.saturating_mul(disk.f_frsize) })
    }

    /// The inode of a directory in `/sys` that lives as long as the cache of the file system. The
    /// id of the mount would not do: containers and services get new ones at every start.
    fn mount(&self) -> u64 {
        let Ok(device) = fs::metadata(&self.path).map(|folder| folder.dev()) else { return 0 };
        let number = format!("{}:{}", major(device), minor(device));
        let block = fs::read_link(format!("/sys/dev/block/{number}")).unwrap_or_default();
        let of_block = block.file_name().into_iter().flat_map(|name| {
            LISTED_BY_DEVICE.map(|system| format!("/sys/fs/{system}/{}", name.display()))
        });
        // NFS and FUSE have no block device, but are listed in `/sys/class/bdi`.
        let mut all = of_block.chain([format!("/sys/class/bdi/{number}")]);
        all.find_map(|path| fs::metadata(path).ok()).as_ref().map_or(0, Metadata::ino)
    }

    fn reclaim(&self) -> io::Result<()> {
        self.within(|| fs::metadata(&self.path))?;
        let is_locked = self.lock.locked().is_some();
        if is_locked { self.lock() } else { Ok(()) }
    }
}

/// Combines the inode number and the creation time, because inode numbers are reused, and not every
/// file system records the creation time.
fn identity_of(file: &Metadata) -> u64 {
    let created = file.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    mix(file.ino()) ^ created.unwrap_or_default().as_nanos() as u64
}

impl DiskFile for File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn identity(&self) -> io::Result<u64> {
        Ok(identity_of(&self.metadata()?))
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
