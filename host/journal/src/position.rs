//! The file that says how far the log of a shard was written, and how far it was synced.
//!
//! Without it, a log that has lost its end would look like one whose writer was killed. Each
//! position has a sector of its own, and is followed by its checksum.

use crate::disk::{Disk, DiskFile};
use crate::error::{JournalError, Result};
use crate::names::Stream;
use std::sync::Arc;

/// One of the two positions, as its offset in the file.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Mark {
    /// It counts only as long as the machine has not restarted.
    Written = 0,
    Synced = 512,
}

pub(crate) struct Positions {
    stream: Stream,
    file: Arc<dyn DiskFile>,
}

impl Positions {
    /// Replaces the file by one that has both marks at a position.
    pub fn begin(disk: &(dyn Disk + 'static), stream: Stream, position: u64) -> Result<Self> {
        let (name, mark) = (stream.position(), bytes(stream, position));
        let mut all = vec![0; Mark::Synced as usize];
        all[..mark.len()].copy_from_slice(&mark);
        all.extend(mark);
        disk.replace(&name, &all)?;
        Ok(Self { stream, file: disk.open(&name).map_err(JournalError::disk("open", &name))? })
    }

    pub fn read(disk: &(dyn Disk + 'static), stream: Stream, mark: Mark) -> Result<u64> {
        let all = disk.read(&stream.position())?;
        let found = all.get(mark as usize..).and_then(<[u8]>::first_chunk::<16>);
        let position = |found: &[u8; 16]| {
            let position = u64::from_le_bytes(*found.first_chunk()?);
            (*found == bytes(stream, position)).then_some(position)
        };
        let damaged = || JournalError::damaged(&stream.position(), "its checksum is wrong");
        found.and_then(position).ok_or_else(damaged)
    }

    pub fn set(&self, mark: Mark, position: u64) -> Result<()> {
        let written = self.file.write_at(&bytes(self.stream, position), mark as u64);
        written.map_err(|error| JournalError::disk("write", &self.stream.position())(error))
    }

    pub fn sync(&self) -> Result<()> {
        self.file.sync().map_err(JournalError::disk("sync", &self.stream.position()))
    }
}

fn bytes(stream: Stream, position: u64) -> [u8; 16] {
    (u128::from(!stream.seed(position)) << 64 | u128::from(position)).to_le_bytes()
}
