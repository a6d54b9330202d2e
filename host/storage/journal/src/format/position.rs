//! The file that says how far the log of a shard was written, and how far it was synced.
//!
//! Without this file, a log that has lost its end would look like one whose writer was killed. Each
//! position has a sector of its own. After the synced position come the identity of this file and
//! that of its mount, which show that the journal was copied or mounted again. Earlier programs
//! neither write nor read the two identities. Each number is followed by its checksum.

use crate::disk::{Disk, DiskFile, Stamp};
use crate::error::{JournalError, Result};
use crate::format::names::Stream;
use std::sync::{Arc, Mutex};
use zepto_core::lock::Lock;

/// The offsets of the two identities, and the length of the file.
const IDENTITY: usize = 528;
const MOUNT: usize = 544;
const BYTES: usize = 560;

/// One of the two positions, as its offset in the file.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Mark {
    /// The written position is valid only while the kernel's page cache survives, so not after a
    /// reboot or remount.
    Written = 0,
    Synced = 512,
}

/// The file of a running shard.
pub(crate) struct Positions {
    stream: Stream,
    open: Mutex<Open>,
}

struct Open {
    file: Arc<dyn DiskFile>,
    stamp: Stamp,
    bytes: [u8; BYTES],
}

impl Open {
    /// Replaces the position file by a new file with the two positions in `bytes`.
    fn create(disk: &(dyn Disk + 'static), stream: Stream, mut bytes: [u8; BYTES]) -> Result<Self> {
        let name = format!("{}.new", stream.position());
        let file = disk.create(&name).map_err(JournalError::disk("create", &name))?;
        put(&mut bytes, stream, IDENTITY, Stamp::of(&name, &*file)?.identity);
        put(&mut bytes, stream, MOUNT, disk.mount());
        file.write_at(&bytes, 0).map_err(JournalError::disk("write", &name))?;
        file.sync().map_err(JournalError::disk("sync", &name))?;
        let stamp = Stamp::of(&name, &*file)?;
        disk.sync_names()?;
        disk.commit(&stream.position())?;
        Ok(Self { file, stamp, bytes })
    }
}

impl Positions {
    /// Replaces the position file by a new file that says: written and synced up to `position`.
    pub fn begin(disk: &(dyn Disk + 'static), stream: Stream, position: u64) -> Result<Self> {
        let mut bytes = [0; BYTES];
        for mark in [Mark::Written, Mark::Synced] {
            put(&mut bytes, stream, mark as usize, position);
        }
        Ok(Self { stream, open: Mutex::new(Open::create(disk, stream, bytes)?) })
    }

    pub fn set(&self, mark: Mark, position: u64) -> Result<()> {
        let Open { file, bytes, .. } = &mut *self.open.locked();
        let written = file.write_at(put(bytes, self.stream, mark as usize, position), mark as u64);
        written.map_err(|error| JournalError::disk("write", &self.stream.position())(error))
    }

    /// Notes how far the log is synced, and syncs this file if asked. After an error, the call can
    /// be repeated.
    pub fn set_synced(&self, position: u64, syncs: bool) -> Result<()> {
        self.set(Mark::Synced, position)?;
        let file = Arc::clone(&self.open.locked().file);
        let synced = if syncs { file.sync() } else { Ok(()) };
        synced.map_err(|error| JournalError::disk("sync", &self.stream.position())(error))
    }

    /// Whether the folder still has the file.
    pub fn is_there(&self, disk: &(dyn Disk + 'static)) -> Result<bool> {
        let stamp = self.open.locked().stamp;
        Ok(disk.find(&self.stream.position(), stamp)?.is_some())
    }

    /// Whether all numbers in the file are intact.
    pub fn is_sound(&self, disk: &(dyn Disk + 'static)) -> Result<bool> {
        let open = self.open.locked();
        disk.is_sound(&self.stream.position(), |bytes| {
            let all = [Mark::Written as usize, Mark::Synced as usize, IDENTITY, MOUNT];
            bytes.len() == open.bytes.len()
                && all.iter().all(|at| get(bytes, self.stream, *at).is_some())
        })
    }

    /// Writes the file again.
    pub fn restore(&self, disk: &(dyn Disk + 'static)) -> Result<()> {
        let mut open = self.open.locked();
        // The old file may have been moved away with its folder, and be put back when it is
        // outdated. Invalidate its identity, so that a start would treat it as a copy.
        let Open { file, stamp, bytes } = &mut *open;
        let other = put(bytes, self.stream, IDENTITY, !stamp.identity);
        if let Err(error) = file.write_at(other, IDENTITY as u64).and_then(|()| file.sync()) {
            tracing::debug!(%error, "a lost file of positions cannot be marked as a copy");
        }
        *open = Open::create(disk, self.stream, open.bytes)?;
        Ok(())
    }
}

/// The file as a start finds it.
pub(crate) struct SavedPositions {
    stream: Stream,
    bytes: Vec<u8>,
    /// Whether it is another file than the one that the node wrote to.
    pub is_copy: bool,
    /// Whether its file system was mounted again since.
    pub is_remounted: bool,
}

impl SavedPositions {
    pub fn read(disk: &(dyn Disk + 'static), stream: Stream, name: &str) -> Result<Self> {
        let bytes = disk.read(name)?;
        let differs = |offset, now| {
            now != 0 && get(&bytes, stream, offset).is_some_and(|then| ![0, now].contains(&then))
        };
        let is_copy = differs(IDENTITY, disk.stamp(name)?.identity);
        let is_remounted = differs(MOUNT, disk.mount());
        Ok(Self { stream, bytes, is_copy, is_remounted })
    }

    pub fn get(&self, mark: Mark) -> Result<u64> {
        let damaged = || JournalError::damaged(&self.stream.position(), "its checksum is wrong");
        get(&self.bytes, self.stream, mark as usize).ok_or_else(damaged)
    }
}

fn encode(stream: Stream, number: u64) -> [u8; 16] {
    (u128::from(!stream.seed(number)) << 64 | u128::from(number)).to_le_bytes()
}

/// Writes a number at an offset, and returns its bytes.
fn put(all: &mut [u8; BYTES], stream: Stream, offset: usize, number: u64) -> &[u8] {
    let bytes = &mut all[offset..][..16];
    bytes.copy_from_slice(&encode(stream, number));
    bytes
}

/// The number at an offset, if it is intact.
fn get(all: &[u8], stream: Stream, offset: usize) -> Option<u64> {
    let found: &[u8; 16] = all.get(offset..)?.first_chunk()?;
    let number = u64::from_le_bytes(*found.first_chunk()?);
    (*found == encode(stream, number)).then_some(number)
}
