//! One Parquet file that is written once, synced, and known by its size and checksum.

use crate::disk::found;
use crate::manifest::{Checked, FileEntry};
use crate::{SnapshotError, schema};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;
use xxhash_rust::xxh3::Xxh3;

/// Bytes that are read at a time for a checksum.
const CHUNK_BYTES: usize = 1 << 20;

/// A file that counts and sums up what is written to it.
pub(crate) struct Summed {
    file: File,
    bytes: u64,
    sum: Xxh3,
}

impl Write for Summed {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        let written = self.file.write(buffer)?;
        self.bytes += written as u64;
        self.sum.update(&buffer[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// A Parquet file in progress.
pub(crate) struct ParquetFile {
    /// Below the directory of the snapshot.
    name: String,
    path: PathBuf,
    pub(crate) writer: SerializedFileWriter<Summed>,
    /// Rows written so far.
    pub(crate) rows: u64,
}

impl ParquetFile {
    /// Creates a file at `name` below a directory, with the directories on the way.
    pub(crate) fn create(
        directory: &Path,
        name: String,
        schema: Arc<Type>,
    ) -> Result<Self, SnapshotError> {
        let path = directory.join(&name);
        if let Some(parent) = path.parent() {
            zepto_private::folder(parent).map_err(SnapshotError::file(parent))?;
        }
        let file = zepto_private::create(&path).map_err(SnapshotError::file(&path))?;
        let summed = Summed { file, bytes: 0, sum: Xxh3::new() };
        let wrong = SnapshotError::parquet(&path);
        let properties = schema::properties().map_err(&wrong)?;
        let writer = SerializedFileWriter::new(summed, schema, properties).map_err(&wrong)?;
        drop(wrong);
        Ok(Self { name, path, writer, rows: 0 })
    }

    /// The path, for errors.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Bytes written so far.
    pub(crate) fn bytes(&self) -> u64 {
        self.writer.bytes_written() as u64
    }

    /// Completes the file and syncs it.
    pub(crate) fn finish(self) -> Result<FileEntry, SnapshotError> {
        let Self { name, path, writer, rows } = self;
        let summed = writer.into_inner().map_err(SnapshotError::parquet(&path))?;
        summed.file.sync_all().map_err(SnapshotError::file(&path))?;
        let checksum = format!("{:016x}", summed.sum.digest());
        Ok(FileEntry { path: name, bytes: summed.bytes, checksum, rows, ..FileEntry::default() })
    }
}

/// What tells without reading a file that no program has written to it.
#[derive(Clone, Copy)]
pub(crate) struct Stamp {
    bytes: u64,
    modified_us: u64,
}

impl Stamp {
    pub fn of(path: &Path) -> Result<Self, SnapshotError> {
        let metadata = fs::metadata(path).map_err(SnapshotError::file(path))?;
        let modified = metadata.modified().map_err(SnapshotError::file(path))?;
        let since = modified.duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(Self { bytes: metadata.len(), modified_us: since.as_micros() as u64 })
    }

    /// Whether the file had this stamp when it was last known to be intact.
    pub fn fits(self, entry: &FileEntry) -> bool {
        self.bytes == entry.bytes
            && entry.checked.is_some_and(|checked| checked.modified_us == self.modified_us)
    }

    /// The note that the file is intact now.
    pub fn checked(self, at_ms: u64) -> Checked {
        Checked { at_ms, modified_us: self.modified_us }
    }
}

/// Opens a file of a snapshot, if it has the size and the checksum of its entry. The file is then
/// in the cache of the system, as far as it fits, so its reader does not wait for the disk again.
pub(crate) fn open_checked(directory: &Path, entry: &FileEntry) -> Result<File, SnapshotError> {
    open_checked_in_steps(directory, entry, &mut || Ok(()))
}

/// Like [`open_checked`], with a call of `step` after each read. Its error stops the work.
pub(crate) fn open_checked_in_steps(
    directory: &Path,
    entry: &FileEntry,
    step: &mut dyn FnMut() -> Result<(), SnapshotError>,
) -> Result<File, SnapshotError> {
    let path = directory.join(&entry.path);
    let missing = || SnapshotError::damaged(&path, "the file is missing");
    let mut file = found(&path, File::open(&path))?.ok_or_else(missing)?;
    let (bytes, checksum) = measure(&mut file, &path, step)?;
    if (bytes, &checksum) != (entry.bytes, &entry.checksum) {
        let advice = match Stamp::of(&path)?.fits(entry) {
            true => " (`touch` the file, so that the next snapshot does not reuse it)",
            false => "",
        };
        let why = format!(
            "it was changed since the snapshot was made: {bytes} bytes with checksum {checksum}, \
             expected {} and {}{advice}",
            entry.bytes, entry.checksum
        );
        return Err(SnapshotError::damaged(&path, why));
    }
    Ok(file)
}

/// The size and the checksum of a file.
fn measure(
    file: &mut File,
    path: &Path,
    step: &mut dyn FnMut() -> Result<(), SnapshotError>,
) -> Result<(u64, String), SnapshotError> {
    let mut bytes = 0;
    let mut sum = Xxh3::new();
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let read = file.read(&mut buffer).map_err(SnapshotError::file(path))?;
        if read == 0 {
            return Ok((bytes, format!("{:016x}", sum.digest())));
        }
        bytes += read as u64;
        sum.update(&buffer[..read]);
        step()?;
    }
}
