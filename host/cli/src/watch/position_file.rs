//! The file from which `watch` continues.
//!
//! Ticks are printed first, and their position is saved later, so a crash skips none. If the output
//! is a regular file, its length is saved with the position, and the next run cuts it back to that.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::{self, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;
use zepto_client::subscriber::Position;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::remark;
use zepto_export::Output;

/// The content, as JSON.
#[derive(Default, Serialize, Deserialize)]
struct Saved {
    positions: Vec<String>,
    /// The length of the output at these positions. `None` for a stream, and after an orderly end.
    output: Option<Length>,
    /// The number of fields in the output, if it has rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fields: Option<usize>,
}

/// The length of one particular file.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Length {
    bytes: u64,
    /// A hash of the length, the inode and the creation time, so that no other file is ever
    /// truncated.
    checksum: u64,
}

impl Length {
    fn of(file: &Metadata, bytes: u64) -> Self {
        let created = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let text = format!("{} {} {bytes}", file.ino(), created.unwrap_or_default().as_nanos());
        Self { bytes, checksum: xxh3_64(text.as_bytes()) }
    }
}

pub(crate) struct PositionFile {
    path: PathBuf,
    /// What the last run has saved; empty for the first one.
    pub positions: Vec<Position>,
    /// The number of fields that the last run has printed, if it had rows.
    pub fields: Option<usize>,
    length: Option<Length>,
    /// Standard output, if it is a regular file.
    output: Option<File>,
    _lock: File,
}

/// Does something with the file, and names it in an error.
fn about<T>(path: &Path, work: impl FnOnce() -> io::Result<T>) -> Result<T, Failure> {
    let doing = || format!("watch: --position-file {}", path.display());
    work().map_err(|error| Failure::failed(&doing(), error))
}

fn read(path: &Path) -> io::Result<Saved> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Saved::default()),
        file => io::BufReader::new(file?),
    };
    match serde_json::from_reader::<_, Saved>(file) {
        Ok(saved) if !saved.positions.is_empty() => Ok(saved),
        Err(error) if error.is_io() => Err(error.into()),
        _ => Err(io::Error::other("it has no position; to begin without one, name a new file")),
    }
}

impl PositionFile {
    /// Locks and reads the file, which need not exist.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        about(path, || {
            let path = path.canonicalize().or_else(|_| std::path::absolute(path))?;
            if path.exists() && !path.is_file() {
                return Err(io::Error::other("it is no regular file"));
            }
            let lock = path.with_added_extension("lock");
            let lock = File::options().create(true).append(true).open(lock)?;
            lock.try_lock().map_err(|error| match error {
                TryLockError::WouldBlock => io::Error::other("another watch uses it; end that one"),
                TryLockError::Error(error) => error,
            })?;
            let Saved { positions, output: length, fields } = read(&path)?;
            let positions = positions.iter().map(|text| text.parse().map_err(io::Error::other));
            let positions = positions.collect::<io::Result<_>>()?;
            let output = Output::standard()?.file()?;
            let output = output.metadata()?.is_file().then_some(output);
            Ok(Self { path, positions, fields, length, output, _lock: lock })
        })
    }

    /// Removes what the last run has printed after its position. Returns whether the output is a
    /// file that has lines already.
    pub fn rewind_output(&self) -> Result<bool, Failure> {
        let Some(mut output) = self.output.as_ref() else { return Ok(false) };
        let file = output.metadata()?;
        let saved = self.length.filter(|saved| *saved == Length::of(&file, saved.bytes));
        let kept = saved.map_or(file.len(), |saved| saved.bytes.min(file.len()));
        output.seek(SeekFrom::Start(kept))?;
        if kept < file.len() {
            output.set_len(kept)?;
            let bytes = format::counted(file.len() - kept, "byte");
            remark!("zepto-host: removed {bytes} after the saved position from the output");
        }
        Ok(kept > 0)
    }

    /// Syncs the output, and then replaces the position file atomically. With `is_last` it saves no
    /// length, so the next run truncates nothing.
    pub fn save(
        &self,
        positions: impl Iterator<Item = Position>,
        fields: Option<usize>,
        is_last: bool,
    ) -> Result<(), Failure> {
        let positions = positions.map(|it| it.to_string()).collect();
        let mut saved = Saved { positions, output: None, fields };
        if let Some(output) = &self.output {
            output.sync_data()?;
            let file = output.metadata()?;
            saved.output = (!is_last).then(|| Length::of(&file, file.len()));
        }
        about(&self.path, || {
            // Always the same name, so that crashes leave no files behind.
            let new = self.path.with_added_extension("new");
            let mut file = File::create(&new)?;
            file.write_all((serde_json::to_string(&saved)? + "\n").as_bytes())?;
            file.sync_data()?;
            fs::rename(new, &self.path)?;
            self.path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
        })
    }
}
