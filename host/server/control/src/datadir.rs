//! The data directory, which identifies the node, its cluster and its incarnation.
//!
//! It has a lock file, `identity.toml`, `member.toml`, and the control log in `control.redb`. A
//! directory is used only if it is empty or belongs to this node. The directory of another node,
//! cluster, version or program is refused, and no directory is ever wiped. The identity is replaced
//! by writing a new file, syncing it and renaming it, so a crash leaves the old one or the new one.

mod identity;
mod member;
mod shards;

pub use identity::IdentityError;
pub use member::MemberFile;

use identity::Identity;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use zepto_core::Incarnation;
use zepto_core::limits::{CONFIG_BYTES_MAX, NODE_NAME_BYTES_MAX};

const LOCK_FILE: &str = "zepto.lock";
const IDENTITY_FILE: &str = "identity.toml";
const IDENTITY_NEW_FILE: &str = "identity.toml.new";
/// The end of the name of a file that is being written.
const NEW: &str = ".new";
/// The name of the control log in a data directory.
pub const LOG_FILE: &str = "control.redb";
/// Begins the name of a control log whose decisions the cluster lacks.
const FORKED_LOG: &str = "control.redb.forked-";
/// Where `fsck` puts the files that it recovers: in the root of each ext4 file system.
const RECOVERED: &str = "lost+found";

/// The data directory of this process. No other process can open it while this value lives.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    identity: Identity,
    lock: LockFile,
}

/// Unlocks when it is dropped. Closing is not enough while a forked child has the file open.
#[derive(Debug)]
struct LockFile {
    file: File,
    /// The process that took the lock. A child shares the lock, and must not release it.
    process: u32,
}

impl Drop for LockFile {
    fn drop(&mut self) {
        if self.process == std::process::id()
            && let Err(error) = self.file.unlock()
        {
            tracing::debug!(%error, "cannot unlock the data directory");
        }
    }
}

/// Recognizes the directory that a process holds.
#[derive(Clone, Debug)]
pub struct Held {
    path: PathBuf,
    /// Device and number of the lock file.
    lock: (u64, u64),
}

impl Held {
    /// Checks that the directory is still there. Blocks on the disk.
    ///
    /// # Errors
    /// It was removed, moved or replaced, or the system cannot access it.
    pub fn check(&self) -> Result<()> {
        let path = self.path.join(LOCK_FILE);
        match fs::metadata(&path) {
            Ok(found) if (found.dev(), found.ino()) == self.lock => Ok(()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(io_error("access", &path)(error))
            }
            _ => Err(DataDirError::Removed(self.path.clone())),
        }
    }
}

/// Why a data directory cannot be used. Its contents are unchanged, and an operator has to act.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The path is not a directory.
    #[error("{}: not a directory", .0.display())]
    NotADirectory(PathBuf),
    /// The directory has files, but no identity.
    #[error(
        "{}: not a zepto data directory: it is not empty and has no {IDENTITY_FILE}",
        .0.display()
    )]
    Foreign(PathBuf),
    /// Another process uses it.
    #[error("{}: in use by another zepto-host", .0.display())]
    InUse(PathBuf),
    /// Another process has removed it, or put another one in its place.
    #[error(
        "{}: the data directory was removed or replaced while the node ran; put it back if it \
         still exists, and start the node again",
        .0.display()
    )]
    Removed(PathBuf),
    /// The identity file is damaged.
    #[error("{}: {error}", .path.display())]
    Corrupt {
        /// The identity file.
        path: PathBuf,
        /// What is wrong with it, and in which line.
        error: IdentityError,
    },
    /// Written by another version of zepto.
    #[error(
        "{}: has version {found}, this build knows version {}",
        .path.display(), identity::VERSION
    )]
    Version {
        /// The identity file.
        path: PathBuf,
        /// Its version.
        found: u64,
    },
    /// The directory belongs to another node.
    #[error("{}: belongs to node {found:?}, this is node {wanted:?}", .path.display())]
    OtherNode {
        /// The directory.
        path: PathBuf,
        /// The node that it belongs to.
        found: String,
        /// This node.
        wanted: String,
    },
    /// The directory belongs to another cluster.
    #[error("{}: belongs to cluster {found:032x}, not to {wanted:032x}", .path.display())]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The cluster that it belongs to.
        found: u128,
        /// The cluster to join.
        wanted: u128,
    },
    /// A node name, cluster id or incarnation that is not allowed.
    #[error("{0}")]
    Invalid(String),
    /// The system refused: a read-only or full disk, missing permissions.
    #[error("cannot {action} {}: {source}", .path.display())]
    Io {
        /// The action that failed.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
}

type Result<T> = core::result::Result<T, DataDirError>;

impl DataDir {
    /// Opens a node's data directory. Creates it (mode 0700) if it does not exist, and uses it if
    /// it is empty. Blocks on the disk.
    ///
    /// # Errors
    /// It is not this node's, or the disk refuses; see [`DataDirError`].
    pub fn open(path: &Path, node: &str) -> Result<Self> {
        check_name(node)?;
        create_directory(path)?;
        // Check before anything is written, so that a foreign directory stays unchanged.
        if find_identity(path, node)?.is_none() && !is_fresh(path)? {
            return Err(DataDirError::Foreign(path.to_owned()));
        }
        let lock = lock(path)?;
        // Read it again: the last holder of the lock may have written it meanwhile.
        let identity = match find_identity(path, node)? {
            Some(identity) => identity,
            None => {
                let identity = Identity { node: node.into(), cluster: None, incarnation: 0 };
                write_identity(path, &identity)?;
                identity
            }
        };
        Ok(Self { path: path.to_owned(), identity, lock })
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The node's name.
    pub fn node(&self) -> &str {
        &self.identity.node
    }

    /// What a later check needs to recognize the directory.
    ///
    /// # Errors
    /// The lock file cannot be accessed.
    pub fn held(&self) -> Result<Held> {
        let lock = self.lock.file.metadata();
        let lock = lock.map_err(io_error("access", &self.path.join(LOCK_FILE)))?;
        Ok(Held { path: self.path.clone(), lock: (lock.dev(), lock.ino()) })
    }

    /// The cluster that the node joined; `None` before that.
    pub fn cluster(&self) -> Option<u128> {
        self.identity.cluster
    }

    /// The incarnation of the last start; zero before the first.
    pub fn incarnation(&self) -> Incarnation {
        Incarnation(self.identity.incarnation)
    }

    /// The weight and the zone that the node gave itself when it last joined.
    pub fn member_file(&self) -> MemberFile {
        MemberFile { directory: self.path.clone() }
    }

    /// Where this node keeps the control log.
    pub fn log_path(&self) -> PathBuf {
        self.path.join(LOG_FILE)
    }

    /// Renames the control log, so that the next start begins with an empty one. Returns its path.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn put_log_aside(&self) -> Result<PathBuf> {
        let aside = self.path.join(format!("{FORKED_LOG}{}", self.incarnation()));
        fs::rename(self.log_path(), &aside).map_err(io_error("rename", &self.log_path()))?;
        sync_directory(&self.path).map(|()| aside)
    }

    /// Whether this node keeps a control log.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn has_log(&self) -> Result<bool> {
        exists(&self.log_path())
    }

    /// Issues the incarnation of this start, which is on disk on return. It is above every earlier
    /// one and at least the current time in milliseconds, so that it grows even if the directory
    /// was lost.
    ///
    /// # Errors
    /// It cannot be written. None was issued, and the earlier one stays valid.
    pub fn next_incarnation(&mut self, now_unix_ms: u64) -> Result<Incarnation> {
        let next = self.identity.incarnation.saturating_add(1).max(now_unix_ms);
        if next > identity::INCARNATION_MAX {
            return Err(DataDirError::Invalid(format!("incarnation {next} is out of range")));
        }
        self.replace(Identity { incarnation: next, ..self.identity.clone() })?;
        Ok(Incarnation(next))
    }

    /// Notes the cluster that the node joined. Setting the same cluster again is allowed.
    ///
    /// # Errors
    /// The directory belongs to another cluster, or cannot be written.
    pub fn set_cluster(&mut self, cluster: u128) -> Result<()> {
        if cluster == 0 {
            return Err(DataDirError::Invalid("cluster id 0 is not valid".into()));
        }
        match self.identity.cluster {
            Some(found) if found == cluster => Ok(()),
            Some(found) => {
                let path = self.path.clone();
                Err(DataDirError::OtherCluster { path, found, wanted: cluster })
            }
            None => self.replace(Identity { cluster: Some(cluster), ..self.identity.clone() }),
        }
    }

    fn replace(&mut self, identity: Identity) -> Result<()> {
        write_identity(&self.path, &identity)?;
        self.identity = identity;
        Ok(())
    }
}

/// The control logs that were [put aside](DataDir::put_log_aside) in a directory, the oldest first.
///
/// # Errors
/// The directory cannot be read.
pub fn forked_logs(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut logs = Vec::new();
    for entry in fs::read_dir(directory).map_err(io_error("read", directory))? {
        let entry = entry.map_err(io_error("read", directory))?;
        if entry.file_name().to_string_lossy().starts_with(FORKED_LOG) {
            logs.push(entry.path());
        }
    }
    logs.sort();
    Ok(logs)
}

fn check_name(node: &str) -> Result<()> {
    let text = node.chars().all(|c| !c.is_control() && !c.is_whitespace());
    if node.is_empty() || node.len() > NODE_NAME_BYTES_MAX || !text {
        let text = "a node id has 1 to 64 bytes without white space";
        return Err(DataDirError::Invalid(text.into()));
    }
    Ok(())
}

fn create_directory(path: &Path) -> Result<()> {
    match fs::metadata(path) {
        Ok(found) if found.is_dir() => return Ok(()),
        Ok(_) => return Err(DataDirError::NotADirectory(path.to_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(io_error("access", path)(error)),
    }
    zepto_private::folder(path).map_err(io_error("create", path))?;
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => sync_directory(parent),
        _ => Ok(()),
    }
}

/// Whether a directory is empty, or has only the files of an interrupted first start. The root of a
/// new ext4 volume counts as empty, although it has a directory for recovered files.
fn is_fresh(path: &Path) -> Result<bool> {
    let fail = io_error("read", path);
    let mut names = Vec::new();
    for entry in fs::read_dir(path).map_err(&fail)? {
        let entry = entry.map_err(&fail)?;
        if entry.file_name() == RECOVERED && entry.file_type().map_err(&fail)?.is_dir() {
            continue;
        }
        names.push(entry.file_name());
        if names.len() > 2 {
            return Ok(false);
        }
    }
    let ours = |name: &std::ffi::OsString| name == LOCK_FILE || name == IDENTITY_NEW_FILE;
    Ok(names.is_empty() || (names.iter().any(|name| name == LOCK_FILE) && names.iter().all(ours)))
}

fn lock(directory: &Path) -> Result<LockFile> {
    let path = directory.join(LOCK_FILE);
    let file = zepto_private::file().read(true).open(&path).map_err(io_error("open", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(LockFile { file, process: std::process::id() }),
        Err(TryLockError::WouldBlock) => Err(DataDirError::InUse(directory.to_owned())),
        Err(TryLockError::Error(error)) => Err(io_error("lock", &path)(error)),
    }
}

/// The identity in a directory, if there is one. It must be this node's.
fn find_identity(directory: &Path, node: &str) -> Result<Option<Identity>> {
    let path = directory.join(IDENTITY_FILE);
    let Some(bytes) = read_small(&path)? else { return Ok(None) };
    let identity = parse_identity(&path, &bytes)?;
    if identity.node != node {
        let found = identity.node;
        let wanted = node.to_owned();
        return Err(DataDirError::OtherNode { path: directory.to_owned(), found, wanted });
    }
    Ok(Some(identity))
}

/// The bytes of a file, at most one more than it may have; `None` if it does not exist.
fn read_small(path: &Path) -> Result<Option<Vec<u8>>> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error("open", path)(error)),
    };
    let mut bytes = Vec::new();
    let read = file.take(CONFIG_BYTES_MAX + 1).read_to_end(&mut bytes);
    read.map_err(io_error("read", path))?;
    Ok(Some(bytes))
}

fn parse_identity(path: &Path, bytes: &[u8]) -> Result<Identity> {
    let corrupt = |error| DataDirError::Corrupt { path: path.to_owned(), error };
    if bytes.len() as u64 > CONFIG_BYTES_MAX {
        return Err(corrupt(IdentityError::TooLarge));
    }
    Identity::parse(bytes).map_err(|error| match error {
        IdentityError::Version(found) => DataDirError::Version { path: path.to_owned(), found },
        error => corrupt(error),
    })
}

fn write_identity(directory: &Path, identity: &Identity) -> Result<()> {
    replace_file(directory, IDENTITY_FILE, &identity.render())
}

/// Writes a new file, syncs it and renames it.
fn replace_file(directory: &Path, name: &str, text: &str) -> Result<()> {
    let new = directory.join(format!("{name}{NEW}"));
    let fail = io_error("write", &new);
    let mut file = zepto_private::create(&new).map_err(&fail)?;
    file.write_all(text.as_bytes()).map_err(&fail)?;
    file.sync_all().map_err(&fail)?;
    let path = directory.join(name);
    fs::rename(&new, &path).map_err(io_error("replace", &path))?;
    sync_directory(directory)
}

fn sync_directory(path: &Path) -> Result<()> {
    File::open(path).and_then(|directory| directory.sync_all()).map_err(io_error("sync", path))
}

fn exists(path: &Path) -> Result<bool> {
    path.try_exists().map_err(io_error("access", path))
}

fn io_error(action: &'static str, path: &Path) -> impl Fn(io::Error) -> DataDirError {
    let path = path.to_owned();
    move |source| DataDirError::Io { action, path: path.clone(), source }
}

#[cfg(test)]
mod tests;
