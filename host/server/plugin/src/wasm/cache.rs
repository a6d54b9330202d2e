//! A cache of compiled modules in a directory of the host. Its files are run as machine code, so a
//! directory or file that other users may access is not used.
//!
//! Processes may share the directory without a lock: a file gets its name when it is complete, and
//! ends with its own hash.

use crate::file::Sha256;
use core::hash::{Hash, Hasher};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_NOW, utimensat};
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;
use wasmtime::{Engine, Module};
use zepto_core::limits::PLUGINS_MAX;

/// Permission bits of users other than the owner.
const OTHERS: u32 = 0o077;
/// Files that are kept: enough for two versions of each plugin.
const FILES_MAX: usize = 2 * PLUGINS_MAX;
/// The times of a file that is used at this moment.
const USED_NOW: Timestamps = {
    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    Timestamps { last_access: now, last_modification: now }
};

/// A directory of compiled modules.
#[derive(Debug)]
pub struct Cache {
    directory: PathBuf,
    /// Part of each file name: a hash of the compiler's version and settings.
    version: String,
}

impl Cache {
    /// Opens the directory, and creates it if it does not exist. If other users may access it,
    /// empties it and takes it back: Kubernetes gives the group of a pod access to its volume.
    ///
    /// # Errors
    /// When it belongs to another user.
    pub fn open(directory: &Path, engine: &Engine) -> io::Result<Self> {
        zepto_private::folder(directory)?;
        if check_owner(directory).is_err() && !fs::symlink_metadata(directory)?.is_symlink() {
            fs::set_permissions(directory, Permissions::from_mode(0o700))?;
            for file in fs::read_dir(directory)? {
                fs::remove_file(file?.path())?;
            }
        }
        check_owner(directory)?;
        let mut bytes = Bytes(Vec::new());
        engine.precompile_compatibility_hash().hash(&mut bytes);
        let version = Sha256::of(&bytes.0).to_string();
        Ok(Self { directory: directory.to_owned(), version: version[..16].to_owned() })
    }

    fn path(&self, sha256: Sha256) -> PathBuf {
        self.directory.join(format!("{sha256}-{}.compiled", self.version))
    }

    /// The compiled form of a module, if it is in the cache and not damaged.
    pub fn get(&self, engine: &Engine, sha256: Sha256) -> Option<Module> {
        let path = self.path(sha256);
        check_owner(&path).ok()?;
        let bytes = fs::read(&path).ok()?;
        let (code, hash) = bytes.split_last_chunk::<32>()?;
        if Sha256::of(code).0 != *hash {
            tracing::warn!(path = %path.display(), "a compiled module is damaged; compiling again");
            return None;
        }
        if let Err(error) = utimensat(CWD, &path, &USED_NOW, AtFlags::empty()) {
            tracing::debug!(%error, "cannot mark a compiled module as used");
        }
        // SAFETY: `put` wrote these bytes after `Module::serialize`: their hash matches, and owner
        // and mode of file and directory exclude writes by other users. wasmtime refuses modules
        // of another version or configuration.
        let module = unsafe { Module::deserialize(engine, code) };
        module.map_err(|error| tracing::debug!(%error, "a compiled module is not used")).ok()
    }

    /// Stores the compiled form of a module. If that fails, the next start compiles it again.
    pub fn put(&self, sha256: Sha256, module: &Module) {
        let path = self.path(sha256);
        let written = module.serialize().map_err(io::Error::other).and_then(|mut code| {
            let hash = Sha256::of(&code);
            code.extend(hash.0);
            self.make_room()?;
            let mut file = NamedTempFile::new_in(&self.directory)?;
            file.write_all(&code)?;
            file.as_file().sync_data()?;
            file.persist(&path)?;
            Ok(())
        });
        if let Err(error) = written {
            tracing::warn!(%error, path = %path.display(), "cannot store a compiled module");
        }
    }

    /// Removes the files that were unused for the longest time, so that one more fits. Their
    /// modules can be compiled again.
    fn make_room(&self) -> io::Result<()> {
        let mut files = Vec::new();
        for file in fs::read_dir(&self.directory)? {
            let file = file?;
            if let Some(metadata) = unless_gone(file.metadata())? {
                files.push((metadata.modified()?, file.path()));
            }
        }
        files.sort();
        for (_, path) in files.iter().rev().skip(FILES_MAX - 1) {
            unless_gone(fs::remove_file(path))?;
        }
        Ok(())
    }
}

/// The result of a call, or `None` if another process has removed the file.
fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Fails if another user owns a file or directory, or may access it.
fn check_owner(path: &Path) -> io::Result<()> {
    let meta = fs::symlink_metadata(path)?;
    let own = rustix::process::geteuid().as_raw();
    if meta.uid() == own && meta.mode() & OTHERS == 0 && !meta.is_symlink() {
        return Ok(());
    }
    let text = format!(
        "owner {} and mode {:03o}; only this user may have access (mode 700)",
        meta.uid(),
        meta.mode() & 0o777
    );
    Err(io::Error::new(io::ErrorKind::PermissionDenied, text))
}

/// Collects the bytes to hash.
struct Bytes(Vec<u8>);

impl Hasher for Bytes {
    fn finish(&self) -> u64 {
        0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0.extend(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_versions_do_not_fill_the_disk() {
        let scratch = tempfile::tempdir().unwrap();
        let engine = Engine::default();
        let module = Module::new(&engine, b"\0asm\x01\0\0\0").unwrap();
        let cache = Cache::open(scratch.path(), &engine).unwrap();
        for version in 0..FILES_MAX + 2 {
            let sha256 = Sha256::of(&version.to_le_bytes());
            cache.put(sha256, &module);
            assert!(cache.get(&engine, sha256).is_some());
        }
        assert_eq!(fs::read_dir(scratch.path()).unwrap().count(), FILES_MAX);
    }

    #[test]
    fn module_in_use_outlasts_newer_ones() {
        let scratch = tempfile::tempdir().unwrap();
        let engine = Engine::default();
        let module = Module::new(&engine, b"\0asm\x01\0\0\0").unwrap();
        let cache = Cache::open(scratch.path(), &engine).unwrap();
        let version = |number: u64| Sha256::of(&number.to_le_bytes());
        for number in 0..FILES_MAX as u64 {
            cache.put(version(number), &module);
            let stored = std::time::UNIX_EPOCH + core::time::Duration::from_secs(number);
            fs::File::open(cache.path(version(number))).unwrap().set_modified(stored).unwrap();
        }
        assert!(cache.get(&engine, version(0)).is_some());
        cache.put(version(1000), &module);
        assert!(cache.get(&engine, version(0)).is_some());
        assert!(cache.get(&engine, version(1)).is_none());
    }

    #[test]
    fn directory_is_taken_back_from_the_group() {
        let scratch = tempfile::tempdir().unwrap();
        let engine = Engine::default();
        let directory = scratch.path().join("plugins");
        let module = Module::new(&engine, b"\0asm\x01\0\0\0").unwrap();
        let sha256 = Sha256::of(b"a");
        let cache = Cache::open(&directory, &engine).unwrap();
        cache.put(sha256, &module);
        assert!(cache.get(&engine, sha256).is_some());
        fs::set_permissions(&directory, Permissions::from_mode(0o2770)).unwrap();
        let cache = Cache::open(&directory, &engine).unwrap();
        assert_eq!(fs::metadata(&directory).unwrap().mode() & 0o777, 0o700);
        assert!(cache.get(&engine, sha256).is_none(), "others could have renamed this file");
        cache.put(sha256, &module);
        assert!(cache.get(&engine, sha256).is_some());
    }
}
