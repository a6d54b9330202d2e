//! Creates all files and folders that zepto keeps, so that only their owner can use them. What a
//! user asks for by name, such as an export, follows the umask instead.
#![forbid(unsafe_code)]

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

/// Creates a folder, and those on the way to it. Existing ones stay as they are.
///
/// # Errors
/// Those of the system.
pub fn folder(path: impl AsRef<Path>) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// The options that open a file for writing, and create it if it is missing.
pub fn file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true).mode(0o600);
    options
}

/// Creates a file, or empties it.
///
/// # Errors
/// Those of the system.
pub fn create(path: impl AsRef<Path>) -> io::Result<File> {
    file().truncate(true).open(path)
}

/// Creates a file that does not exist yet.
///
/// # Errors
/// Those of the system.
pub fn create_new(path: impl AsRef<Path>) -> io::Result<File> {
    file().create_new(true).open(path)
}

/// Gives a file this content, without a sync.
///
/// # Errors
/// Those of the system.
pub fn write(path: impl AsRef<Path>, bytes: impl AsRef<[u8]>) -> io::Result<()> {
    create(path)?.write_all(bytes.as_ref())
}
