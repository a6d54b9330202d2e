//! A disk in memory that keeps no more than a real one promises.
//!
//! When the power is cut, any of the sectors and names that were not synced may be there, whatever
//! their order was. The disk can also be full, fail a call, refuse descriptors, flip a bit, and end
//! its process in the middle of a call. Other programs can remove, replace and cut its files, and
//! put a backup back.

use crate::rng::Rng;
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use zepto_core::lock::Lock;
use zepto_journal::{Disk, DiskFile};

/// Bytes that reach the disk together or not at all.
const SECTOR_BYTES: usize = 512;

/// A disk with one folder. Clones are the same disk.
#[derive(Clone)]
pub struct SimDisk(Arc<Mutex<State>>);

/// What happens to a call that changes the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    /// The process is killed in it. A write is torn, and no later call has an effect.
    Kill,
    /// It fails. A sync drops the bytes, and the next one succeeds, as on Linux.
    Error,
    /// It finds no room, although it may only overwrite.
    NoRoom,
}

struct State {
    rng: Rng,
    /// By number, also those without a name.
    files: Vec<File>,
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    unsynced_names: Vec<Renaming>,
    /// The bytes that the files may have together.
    capacity: u64,
    /// The calls that are left before a mishap.
    due: Option<(u64, Mishap)>,
    /// The calls that are left before another program removes all files.
    swept: Option<u64>,
    is_halted: bool,
    has_refused: bool,
    /// How many reads succeed, and how many fail after them.
    bad_reads: (u64, u64),
    /// The descriptors that the system still gives.
    descriptors: u64,
    mounts: u64,
    opened: u64,
    listed: u64,
}

/// What another program does to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meddling {
    /// It removes it.
    Remove,
    /// It puts a copy in its place.
    Replace,
    /// It empties it, as a rotation of logs does.
    Empty,
}

impl Meddling {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Remove, Self::Replace, Self::Empty];
}

/// The files of a folder at some moment.
pub type Backup = BTreeMap<String, Vec<u8>>;

/// The same with the numbers of the files.
pub struct Snapshot(BTreeMap<String, usize>, pub Backup);

#[derive(Default)]
struct File {
    cached: Vec<u8>,
    durable: Vec<u8>,
    /// Offsets and bytes, each within one sector.
    unsynced: Vec<(usize, Vec<u8>)>,
}

/// A file is created, renamed or removed.
struct Renaming {
    file: usize,
    from: Option<String>,
    to: Option<String>,
}

struct OpenFile {
    disk: SimDisk,
    file: usize,
}

impl SimDisk {
    /// An empty disk without a limit.
    pub fn new(rng: Rng) -> Self {
        Self(Arc::new(Mutex::new(State {
            rng,
            files: Vec::new(),
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            unsynced_names: Vec::new(),
            capacity: u64::MAX,
            due: None,
            swept: None,
            is_halted: false,
            has_refused: false,
            bad_reads: (0, 0),
            descriptors: u64::MAX,
            mounts: 1,
            opened: 0,
            listed: 0,
        })))
    }

    /// Plans a mishap after some more calls that change the disk, in place of an earlier plan.
    pub fn plan(&self, mishap: Option<(u64, Mishap)>) {
        self.0.locked().due = mishap;
    }

    /// Lets another program remove all files after some more calls. Returns whether an earlier such
    /// plan was still to come.
    pub fn plan_sweep(&self, calls: Option<u64>) -> bool {
        core::mem::replace(&mut self.0.locked().swept, calls).is_some()
    }

    /// Leaves only this many bytes free; `None` ends the limit.
    pub fn leave_free(&self, bytes: Option<u64>) {
        let mut state = self.0.locked();
        state.capacity = bytes.map_or(u64::MAX, |bytes| state.used() + bytes);
    }

    /// Gives only so many more descriptors; `None` ends the limit. Returns how many were left.
    pub fn leave_descriptors(&self, count: Option<u64>) -> u64 {
        core::mem::replace(&mut self.0.locked().descriptors, count.unwrap_or(u64::MAX))
    }

    /// How often the folder was listed.
    pub fn listed(&self) -> u64 {
        self.0.locked().listed
    }

    /// How often a file was opened.
    pub fn opened(&self) -> u64 {
        self.0.locked().opened
    }

    /// Whether the process was killed in a call.
    pub fn is_halted(&self) -> bool {
        self.0.locked().is_halted
    }

    /// Whether the disk has given its process a reason to fail.
    pub fn has_refused(&self) -> bool {
        let state = self.0.locked();
        state.has_refused || state.capacity < u64::MAX
    }

    /// Another process begins to use the disk.
    pub fn reopen(&self) {
        let mut state = self.0.locked();
        (state.is_halted, state.has_refused) = (false, false);
    }

    /// Forgets some or all of what was not synced.
    pub fn cut_power(&self) {
        let State { rng, files, names, durable_names, unsynced_names, .. } = &mut *self.0.locked();
        let kept_ppm = *rng.pick(&[0, 0, 500_000, 900_000]);
        for renaming in unsynced_names.drain(..).filter(|_| rng.chance(kept_ppm)) {
            renaming.apply(durable_names);
        }
        names.clone_from(durable_names);
        for file in files {
            file.unsynced.retain(|_| rng.chance(kept_ppm));
            file.sync();
            // The length may have reached the disk without the bytes.
            if rng.chance(kept_ppm) {
                file.durable.resize(file.durable.len().max(file.cached.len()), 0);
            }
            file.cached.clone_from(&file.durable);
        }
    }

    /// Flips a bit of a file, and returns its name.
    pub fn flip_bit(&self) -> Option<String> {
        self.flip_bit_in("")
    }

    /// The same among the files with an ending.
    pub fn flip_bit_in(&self, ending: &str) -> Option<String> {
        let State { rng, files, names, .. } = &mut *self.0.locked();
        let all: Vec<_> = names
            .iter()
            .filter(|(name, it)| name.ends_with(ending) && !files[**it].durable.is_empty())
            .collect();
        let (name, file) = *all.get(rng.below(all.len().max(1) as u64) as usize)?;
        let File { cached, durable, .. } = &mut files[*file];
        let byte = rng.below(durable.len() as u64) as usize;
        let bit = 1 << rng.below(8);
        durable[byte] ^= bit;
        cached[byte] ^= bit;
        Some(name.clone())
    }

    /// Lets `count` reads fail after some good ones. Returns how many were still to fail before.
    pub fn fail_reads(&self, after: u64, count: u64) -> u64 {
        core::mem::replace(&mut self.0.locked().bad_reads, (after, count)).1
    }

    /// The disk drops out, and is mounted again.
    pub fn remount(&self) {
        self.cut_power();
        self.0.locked().mounts += 1;
    }

    /// Copies all files.
    pub fn backup(&self) -> Backup {
        let State { names, files, .. } = &*self.0.locked();
        names.iter().map(|(name, file)| (name.clone(), files[*file].cached.clone())).collect()
    }

    /// Replaces all files.
    pub fn put_back(&self, backup: Backup) {
        let mut state = self.0.locked();
        state.names.clear();
        backup.into_iter().for_each(|(name, bytes)| state.add(name, bytes));
        state.sync_names();
    }

    /// Takes a snapshot of the volume.
    pub fn snapshot(&self) -> Snapshot {
        let backup = self.backup();
        Snapshot(self.0.locked().names.clone(), backup)
    }

    /// Rolls the volume back. Its files are the same ones as then, and its mount stays.
    pub fn roll_back(&self, Snapshot(names, backup): Snapshot) {
        let mut state = self.0.locked();
        for (file, bytes) in names.values().zip(backup.into_values()) {
            state.files[*file] =
                File { cached: bytes.clone(), durable: bytes, unsynced: Vec::new() };
        }
        state.names = names;
        state.sync_names();
    }

    /// Changes a file behind the back of its process.
    pub fn meddle(&self, name: &str, meddling: Meddling) {
        let state = &mut *self.0.locked();
        let file = state.names[name];
        match meddling {
            Meddling::Remove => drop(state.names.remove(name)),
            Meddling::Replace => state.add(name.into(), state.files[file].cached.clone()),
            Meddling::Empty => state.files[file] = File::default(),
        }
        state.sync_names();
    }

    fn handle(&self, file: usize) -> Arc<dyn DiskFile> {
        Arc::new(OpenFile { disk: self.clone(), file })
    }
}

impl State {
    fn add(&mut self, name: String, bytes: Vec<u8>) {
        self.names.insert(name, self.files.len());
        self.files.push(File { cached: bytes.clone(), durable: bytes, unsynced: Vec::new() });
    }

    fn sync_names(&mut self) {
        self.unsynced_names.clear();
        self.durable_names = self.names.clone();
    }

    /// Counts a read.
    fn read(&mut self) -> io::Result<()> {
        match &mut self.bad_reads {
            (_, 0) => {}
            (0, count) => {
                *count -= 1;
                self.has_refused = true;
                return Err(Errno::IO.into());
            }
            (after, _) => *after -= 1,
        }
        Ok(())
    }

    fn take_descriptor(&mut self) -> io::Result<()> {
        self.descriptors = self.descriptors.checked_sub(1).ok_or(Errno::MFILE)?;
        Ok(())
    }

    fn used(&self) -> u64 {
        let files = std::collections::BTreeSet::from_iter(self.names.values());
        files.into_iter().map(|file| self.files[*file].cached.len() as u64).sum()
    }

    fn free(&self) -> u64 {
        self.capacity.saturating_sub(self.used())
    }

    /// Counts a call that changes the disk, and returns its mishap.
    fn begin_call(&mut self) -> io::Result<Option<Mishap>> {
        if self.is_halted {
            return Err(error_of(Mishap::Kill));
        }
        if self.swept == Some(0) {
            self.names.clear();
            self.sync_names();
        }
        self.swept = self.swept.and_then(|calls| calls.checked_sub(1));
        let mishap = self.due.take_if(|(calls, _)| *calls == 0).map(|(_, mishap)| mishap);
        self.due.iter_mut().for_each(|(calls, _)| *calls -= 1);
        self.is_halted = mishap == Some(Mishap::Kill);
        self.has_refused |= mishap.is_some();
        Ok(mishap)
    }

    /// Counts a call that has no effect if it has a mishap.
    fn call(&mut self) -> io::Result<()> {
        self.begin_call()?.map_or(Ok(()), |mishap| Err(error_of(mishap)))
    }

    fn find(&self, name: &str) -> io::Result<usize> {
        self.names.get(name).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn rename(&mut self, file: usize, from: Option<&str>, to: Option<&str>) {
        let renaming = Renaming { file, from: from.map(Into::into), to: to.map(Into::into) };
        renaming.apply(&mut self.names);
        self.unsynced_names.push(renaming);
    }
}

fn error_of(mishap: Mishap) -> io::Error {
    match mishap {
        Mishap::Kill => io::Error::other("the process was killed"),
        Mishap::Error => Errno::IO.into(),
        Mishap::NoRoom => Errno::NOSPC.into(),
    }
}

impl Renaming {
    fn apply(&self, names: &mut BTreeMap<String, usize>) {
        names.retain(|name, file| (Some(name), *file) != (self.from.as_ref(), self.file));
        names.extend(self.to.clone().map(|name| (name, self.file)));
    }
}

impl File {
    fn write(&mut self, mut bytes: &[u8], mut offset: usize) {
        while !bytes.is_empty() {
            let (piece, rest) =
                bytes.split_at(bytes.len().min(SECTOR_BYTES - offset % SECTOR_BYTES));
            put(&mut self.cached, offset, piece);
            self.unsynced.push((offset, piece.to_vec()));
            (bytes, offset) = (rest, offset + piece.len());
        }
    }

    fn sync(&mut self) {
        for (offset, bytes) in self.unsynced.drain(..) {
            put(&mut self.durable, offset, &bytes);
        }
    }
}

fn put(file: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    file.resize(file.len().max(offset + bytes.len()), 0);
    file[offset..][..bytes.len()].copy_from_slice(bytes);
}

impl Disk for SimDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let mut state = self.0.locked();
        state.take_descriptor()?;
        state.listed += 1;
        Ok(state.names.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.0.locked();
        state.take_descriptor()?;
        state.call()?;
        let file = state.files.len();
        state.files.push(File::default());
        state.rename(file, None, Some(name));
        Ok(self.handle(file))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.0.locked();
        state.take_descriptor()?;
        state.opened += 1;
        Ok(self.handle(state.find(name)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.0.locked();
        state.call()?;
        state.find(from).map(|file| state.rename(file, Some(from), Some(to)))
    }

    fn link(&self, existing: &str, new: &str) -> io::Result<()> {
        let mut state = self.0.locked();
        state.call()?;
        state.find(existing).map(|file| state.rename(file, None, Some(new)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.0.locked();
        state.call()?;
        state.find(name).map(|file| state.rename(file, Some(name), None))
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.0.locked();
        state.call()?;
        state.sync_names();
        Ok(())
    }

    fn free(&self) -> io::Result<u64> {
        Ok(self.0.locked().free())
    }

    fn mount(&self) -> u64 {
        self.0.locked().mounts
    }
}

impl DiskFile for OpenFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.disk.0.locked().files[self.file].cached.len() as u64)
    }

    fn identity(&self) -> io::Result<u64> {
        Ok(self.file as u64 + 1)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let mut state = self.disk.0.locked();
        state.read()?;
        let mut rest = state.files[self.file].cached.get(offset as usize..).unwrap_or_default();
        io::Read::read_exact(&mut rest, buffer)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut state = self.disk.0.locked();
        let mishap = state.begin_call()?;
        let size = state.files[self.file].cached.len() as u64;
        let room = state.free().saturating_add(size).saturating_sub(offset);
        let mut count = room.min(bytes.len() as u64);
        if mishap.is_some() {
            // A write is torn between two sectors.
            let end = offset + state.rng.below(count + 1);
            count = (end - end % SECTOR_BYTES as u64).saturating_sub(offset);
        }
        state.files[self.file].write(&bytes[..count as usize], offset as usize);
        match mishap {
            Some(mishap) => Err(error_of(mishap)),
            None if count == bytes.len() as u64 => Ok(()),
            None => {
                state.has_refused = true;
                Err(Errno::NOSPC.into())
            }
        }
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.disk.0.locked();
        let mishap = state.begin_call()?;
        let file = &mut state.files[self.file];
        match mishap {
            None => file.sync(),
            Some(Mishap::Error | Mishap::NoRoom) => file.unsynced.clear(),
            Some(Mishap::Kill) => {}
        }
        mishap.map_or(Ok(()), |mishap| Err(error_of(mishap)))
    }

    fn drop_cache(&self) -> io::Result<()> {
        let mut state = self.disk.0.locked();
        let File { cached, durable, unsynced } = &mut state.files[self.file];
        cached.clone_from(durable);
        unsynced.iter().for_each(|(offset, bytes)| put(cached, *offset, bytes));
        Ok(())
    }
}
