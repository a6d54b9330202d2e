//! The folder of a transform that runs live. It has one subfolder, `zepto-run-N`:
//!
//! | file | content |
//! |---|---|
//! | `state` | a checkpoint, and after it the log of the entries since |
//! | `old-symbols` | during a rebuild, the symbols whose old output is still to be deleted |
//! | `output` | what the transform has written, and after it the digests of the ticks since |
//! | `module.wasm` | the module, if it came with zepto, so that an upgrade does not change it |
//!
//! A runner takes the folder by renaming the subfolder to the next number. An earlier runner then
//! finds none of its paths, even if it stands still at that moment. It may still append to the file
//! that it has open, so each runner begins a new one, and looks for its subfolder after each sync.

mod frames;

use crate::authorship::Authorship;
use crate::machine::{Entry, Saved};
use frames::{Frames, Malformed, bytes_of, frame, ticks_of};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use zepto_client::scan::Symbols;
use zepto_core::fields::Fields;
use zepto_core::kinds::KindSet;

/// The first line of a file. Its number is that of the format.
const FORMAT: &[u8] = b"zepto transform 1\n";
const RUN: &str = "zepto-run-";
const STATE: &str = "state";
const OLD_SYMBOLS: &str = "old-symbols";
const OUTPUT: &str = "output";
const MODULE: &str = "module.wasm";

/// Why a folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// The system has refused something.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
    /// A file has other bytes than were written.
    #[error(
        "{} is damaged, or of a later release; begin again with --rebuild-from TIME",
        .0.display()
    )]
    Damaged(PathBuf),
    /// The subfolder of this runner is gone.
    #[error("another runner has taken over, or the folder of --state was removed")]
    Taken,
}

/// What a transform is, and what must not change while it runs. This is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    pub name: String,
    pub module_sha256: [u8; 32],
    pub config: String,
    /// The symbols as the operator has written them, sorted.
    pub words: Vec<String>,
    pub table: u16,
    pub kinds: KindSet,
    pub is_sorted: bool,
}

/// What is decided at the first start, or at a rebuild. This is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Start {
    pub definition: Definition,
    /// What its words meant then.
    pub symbols: Symbols,
    pub input_fields: Fields,
    /// The table of the output.
    pub into: u16,
    pub from_ns: Option<u64>,
    /// Whether the output replaces what the table had from that time on.
    pub is_rebuild: bool,
    /// The session of the producer's name. It tells this start from all others.
    pub session: u64,
    /// Whether the cluster is known to have that session. Until then, there are no entries.
    pub has_name: bool,
}

impl Start {
    /// Whether output for a symbol would be input again.
    pub fn reads_back(&self, name: &str) -> bool {
        self.into == self.definition.table
            && match &self.symbols {
                Symbols::All => true,
                Symbols::Named(names) => names.iter().any(|it| it == name),
                Symbols::Prefix(prefix) => name.starts_with(prefix),
            }
    }
}

/// The content of the file `state`.
#[derive(Debug, PartialEq)]
pub(crate) struct State {
    pub start: Start,
    pub saved: Saved,
    pub entries: Vec<Entry>,
}

impl State {
    /// The position after all entries.
    pub fn end(&self) -> u64 {
        self.saved.progress.position + self.entries.iter().map(Entry::steps).sum::<u64>()
    }

    fn parse(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut frames = Frames(bytes.strip_prefix(FORMAT).ok_or(Malformed)?);
        let (start, code) = frames.next::<Start>()?.ok_or(Malformed)?;
        let (mut saved, held) = frames.next::<Saved>()?.ok_or(Malformed)?;
        (saved.code, saved.held) = (code.into(), ticks_of(held));
        let mut entries = Vec::new();
        while let Some((entry, ticks)) = frames.next()? {
            entries.push(Entry { ticks: ticks_of(ticks), ..entry });
        }
        Ok(Self { start, saved, entries })
    }
}

/// The subfolder of one runner.
#[derive(Debug)]
pub(crate) struct Folder {
    run: PathBuf,
}

/// The end of the file `state`.
#[derive(Debug)]
pub(crate) struct Log {
    file: File,
    /// The size of the checkpoint before it.
    pub checkpoint_bytes: u64,
    /// The size of its entries.
    pub bytes: u64,
}

fn about(path: &Path) -> impl Fn(io::Error) -> FolderError {
    |source| FolderError::Io { path: path.into(), source }
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// The number of the subfolder, if there is one.
fn last_run(top: &Path) -> Result<Option<u64>, FolderError> {
    let entries = match fs::read_dir(top) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>).map_err(about(top))?,
    };
    let number = |entry: &fs::DirEntry| entry.file_name().to_str()?.strip_prefix(RUN)?.parse().ok();
    Ok(entries.iter().filter_map(number).max())
}

/// The file of the module that came with zepto when the transform in a folder began, if it has one.
///
/// # Errors
/// The folder cannot be read.
pub fn kept_module(top: &Path) -> Result<Option<Vec<u8>>, FolderError> {
    Folder::find(top)?.map_or(Ok(None), |folder| folder.read(MODULE))
}

impl Folder {
    fn of(top: &Path, run: u64) -> Self {
        Self { run: top.join(format!("{RUN}{run}")) }
    }

    /// The subfolder of the last runner, only to be read.
    pub fn find(top: &Path) -> Result<Option<Self>, FolderError> {
        Ok(last_run(top)?.map(|run| Self::of(top, run)))
    }

    /// Takes the folder from an earlier runner, or makes it.
    pub fn take(top: &Path) -> Result<Self, FolderError> {
        let last = last_run(top)?;
        let folder = Self::of(top, last.map_or(1, |run| run.saturating_add(1)));
        let taken = match last {
            Some(run) => fs::rename(Self::of(top, run).run, &folder.run),
            None => zepto_private::folder(&folder.run).and_then(|()| sync(&top.join(".."))),
        };
        match taken.and_then(|()| sync(top)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Err(FolderError::Taken),
            taken => taken.map(|()| folder).map_err(about(top)),
        }
    }

    /// Fails if a later runner has taken the folder.
    pub fn check(&self) -> Result<(), FolderError> {
        let is_there = self.run.try_exists().map_err(about(&self.run))?;
        if is_there { Ok(()) } else { Err(FolderError::Taken) }
    }

    /// The checkpoint and the log, if a transform has begun here.
    pub fn state(&self) -> Result<Option<State>, FolderError> {
        let Some(bytes) = self.read(STATE)? else { return Ok(None) };
        State::parse(&bytes).map(Some).map_err(|Malformed| self.damaged(STATE))
    }

    /// Replaces the checkpoint, and begins an empty log.
    pub fn checkpoint(&self, start: &Start, saved: &Saved) -> Result<Log, FolderError> {
        let held = bytes_of(&saved.held);
        let heads = [frame(start, &saved.code), frame(saved, &held)];
        let parts = [FORMAT, &heads[0], &saved.code, &heads[1], &held];
        let checkpoint_bytes = parts.iter().map(|part| part.len() as u64).sum();
        Ok(Log { file: self.replace(STATE, &parts)?, checkpoint_bytes, bytes: 0 })
    }

    /// Appends an entry. Once this has succeeded, every later runner finds it.
    pub fn append(&self, log: &mut Log, entry: &Entry) -> Result<(), FolderError> {
        let ticks = bytes_of(&entry.ticks);
        let bytes = [frame(entry, &ticks), ticks].concat();
        let synced = log.file.write_all(&bytes).and_then(|()| log.file.sync_data());
        log.bytes += bytes.len() as u64;
        self.check()?;
        synced.map_err(|error| about(&self.run.join(STATE))(error))
    }

    pub fn old_symbols(&self) -> Result<BTreeSet<String>, FolderError> {
        let bytes = self.read(OLD_SYMBOLS)?.unwrap_or_default();
        match Frames(bytes.strip_prefix(FORMAT).unwrap_or_default()).next() {
            Ok(Some((symbols, _))) => Ok(symbols),
            _ => Err(self.damaged(OLD_SYMBOLS)),
        }
    }

    pub fn keep_old_symbols(&self, symbols: &BTreeSet<String>) -> Result<(), FolderError> {
        self.replace(OLD_SYMBOLS, &[FORMAT, &frame(symbols, &[])]).map(drop)
    }

    /// What the transform had written when that was last kept, and the digests noted since. Without
    /// a sound file it is known to have written nothing, so a rebuild deletes nothing unasked.
    pub fn authorship(&self) -> Result<(Authorship, Vec<u64>), FolderError> {
        let bytes = self.read(OUTPUT)?.unwrap_or_default();
        let mut frames = Frames(bytes.strip_prefix(FORMAT).unwrap_or_default());
        let Ok(Some((authorship, _))) = frames.next() else { return Ok(Default::default()) };
        let mut since = Vec::new();
        while let Ok(Some((digests, _))) = frames.next::<Vec<u64>>() {
            since.extend(digests);
        }
        Ok((authorship, since))
    }

    /// Replaces what [`Self::authorship`] reads, and returns the file for [`Self::note_output`].
    pub fn keep_authorship(&self, all: &Authorship, since: &[u64]) -> Result<File, FolderError> {
        self.replace(OUTPUT, &[FORMAT, &frame(all, &[]), &frame(&since, &[])])
    }

    /// Notes the digests of ticks before they are sent. It does not sync: after a power cut, the
    /// next runner notes them again from the log.
    pub fn note_output(&self, mut file: &File, digests: &[u64]) -> Result<(), FolderError> {
        let written = file.write_all(&frame(&digests, &[]));
        self.check()?;
        written.map_err(|error| about(&self.run.join(OUTPUT))(error))
    }

    /// Keeps a module for [`kept_module`], or none.
    pub fn keep_module(&self, bytes: Option<&[u8]>) -> Result<(), FolderError> {
        let path = self.run.join(MODULE);
        match bytes {
            Some(bytes) => self.replace(MODULE, &[bytes]).map(drop),
            None => remove(&path).map_err(about(&path)),
        }
    }

    fn damaged(&self, name: &str) -> FolderError {
        self.check().err().unwrap_or_else(|| FolderError::Damaged(self.run.join(name)))
    }

    /// Reads a file, and syncs it: its writer may have been killed before it could.
    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, FolderError> {
        let path = self.run.join(name);
        let mut file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return self.check().map(|()| None);
            }
            file => file.map_err(about(&path))?,
        };
        let mut bytes = Vec::new();
        let read = file.read_to_end(&mut bytes).and_then(|_| file.sync_data());
        read.and_then(|()| sync(&self.run)).map_err(about(&path))?;
        Ok(Some(bytes))
    }

    /// Gives a file this content in one step, and returns it for appending.
    fn replace(&self, name: &str, parts: &[&[u8]]) -> Result<File, FolderError> {
        let new = self.run.join("new");
        let write = || {
            // An earlier runner may have a file of this name open.
            remove(&new)?;
            let mut file = zepto_private::create_new(&new)?;
            parts.iter().try_for_each(|part| file.write_all(part))?;
            file.sync_all()?;
            fs::rename(&new, self.run.join(name))?;
            sync(&self.run).map(|()| file)
        };
        write().or_else(|error| self.check().and(Err(about(&new)(error))))
    }
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
        .or_else(|it| if it.kind() == ErrorKind::NotFound { Ok(()) } else { Err(it) })
}

#[cfg(test)]
mod tests;
