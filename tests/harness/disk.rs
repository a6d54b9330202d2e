//! The disk of a journal, which forgets what was not synced when the power is cut.
//!
//! A killed process leaves all its writes in the page cache. So the library of [`Faults`] notes
//! each sync that has ended as a line of the file `synced`:
//!
//! * `file INODE LENGTH BYTE... .` has the first bytes too, since small files are overwritten;
//! * `folder NAME INODE ... .` has the names in the folder.
//!
//! Beside it, each of these files has a link whose name is its inode. The control log is not
//! affected: it syncs every write.

use super::faults::Faults;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use zepto_sim::rng::Rng;

/// Bytes that a disk writes at once or not at all.
const SECTOR: usize = 512;
/// Bytes at the beginning of a file that are noted, as in `faults.c`.
const HEAD: usize = 1024;

/// The disk of one node, over all its starts.
#[derive(Debug)]
pub struct Disk {
    /// Its faults.
    pub faults: Faults,
    /// The folder of the journal.
    pub journal: PathBuf,
    notes: PathBuf,
}

/// What a power cut does to everything that is not synced.
#[derive(Debug)]
pub enum Unsynced {
    /// It is lost.
    Lost,
    /// Any part of it is lost, also one before another that stays.
    Torn(Rng),
}

impl Unsynced {
    fn stays(&mut self) -> bool {
        self.part_of(1) == 1
    }

    fn part_of(&mut self, whole: usize) -> usize {
        match self {
            Self::Lost => 0,
            Self::Torn(rng) => rng.below(whole as u64 + 1) as usize,
        }
    }
}

/// What the syncs have covered.
#[derive(Default)]
struct Synced {
    /// The inode of each name.
    names: BTreeMap<String, u64>,
    /// The length and the first bytes of each inode.
    files: BTreeMap<u64, (usize, Vec<u8>)>,
}

impl Synced {
    fn parse(notes: &str) -> Self {
        let mut synced = Self::default();
        let number = |word: &str| word.parse::<u64>().expect("a number");
        for line in notes.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["file", inode, length, ref head @ .., "."] => {
                    let head = head.iter().map(|byte| number(byte) as u8).collect();
                    synced.files.insert(number(inode), (number(length) as usize, head));
                }
                ["folder", ref names @ .., "."] => {
                    let names = names.chunks(2).map(|pair| (pair[0].into(), number(pair[1])));
                    synced.names = names.collect();
                }
                _ => {}
            }
        }
        synced
    }

    /// What is left of the bytes of a file.
    fn left(&self, inode: u64, mut bytes: Vec<u8>, unsynced: &mut Unsynced) -> Vec<u8> {
        let (length, head) = self.files.get(&inode).cloned().unwrap_or_default();
        let length = length.min(bytes.len());
        bytes.truncate(length + unsynced.part_of(bytes.len() - length));
        if unsynced.stays() {
            let hole = length + unsynced.part_of(bytes.len() - length);
            bytes[hole..].iter_mut().take(SECTOR).for_each(|byte| *byte = 0);
        }
        if !unsynced.stays() {
            bytes.splice(..head.len().min(bytes.len()), head);
        }
        bytes
    }
}

impl Disk {
    /// A disk for the journal in a folder. It makes `directory` for its own files.
    #[track_caller]
    pub fn new(directory: &Path, journal: &Path) -> Self {
        let notes = directory.join("notes");
        fs::create_dir_all(&notes).expect("a directory");
        Self { faults: Faults::new(directory), journal: journal.into(), notes }
    }

    /// Puts the journal of a node on this disk.
    pub fn apply(&self, command: &mut Command) {
        self.faults.apply(command);
        command.env("ZEPTO_TEST_JOURNAL", &self.journal).env("ZEPTO_TEST_DISK", &self.notes);
    }

    /// Gives the machine a new boot id. Its node then shares memory with no other process.
    #[track_caller]
    pub fn boot(&self) {
        let id = fs::read("/proc/sys/kernel/random/uuid").expect("a kernel with /proc");
        fs::write(self.notes.join("boot_id"), id).expect("a file");
    }

    /// The files of the journal whose names end like this, the longest first.
    #[track_caller]
    pub fn files(&self, ending: &str) -> Vec<(u64, PathBuf)> {
        let entries = fs::read_dir(&self.journal).expect("a journal").flatten();
        let named = entries.filter(|entry| entry.file_name().to_string_lossy().ends_with(ending));
        let sized = named.filter_map(|entry| Some((entry.metadata().ok()?.len(), entry.path())));
        let mut files: Vec<_> = sized.collect();
        files.sort_by(|a, b| b.cmp(a));
        files
    }

    /// Removes the files whose names end like this, as a clean-up job does.
    #[track_caller]
    pub fn remove_files(&self, ending: &str) {
        for (_, file) in self.files(ending) {
            assert!(fs::remove_file(&file).is_ok() || !file.exists(), "{}", file.display());
        }
    }

    /// Flips a bit of a file in place, unless the file is gone. `place` chooses a byte from the
    /// length.
    #[track_caller]
    pub fn flip_bit(&self, file: &Path, place: impl FnOnce(u64) -> u64) {
        let opened = fs::File::options().read(true).write(true).open(file);
        let Ok(opened) = opened else { return assert!(!file.exists()) };
        let place = place(opened.metadata().expect("a file").len());
        let mut byte = [0];
        opened.read_exact_at(&mut byte, place).expect("a byte");
        opened.write_all_at(&[byte[0] ^ 1], place).expect("a file");
    }

    /// Cuts the power of a node that was killed, and boots its machine again, without faults.
    #[track_caller]
    pub fn cut_power(&self, mut unsynced: Unsynced) {
        let notes = fs::read_to_string(self.notes.join("synced")).expect("a journal that syncs");
        let synced = Synced::parse(&notes);
        let mut names: BTreeSet<String> = synced.names.keys().cloned().collect();
        names.extend(super::system::entries(&self.journal));
        // A file keeps its inode, or the node would take it for a copy.
        let mut left = Vec::new();
        let mut inodes = BTreeSet::new();
        let next = self.notes.with_extension("next");
        fs::create_dir(&next).expect("a directory");
        for name in names {
            let path = match synced.names.get(&name) {
                _ if unsynced.stays() => self.journal.join(&name),
                Some(inode) => self.notes.join(inode.to_string()),
                None => continue,
            };
            if let Ok(metadata) = path.metadata() {
                let bytes = fs::read(&path).expect("a file");
                if inodes.insert(metadata.ino()) {
                    fs::hard_link(path, next.join(&name)).expect("a link");
                }
                left.push((name, synced.left(metadata.ino(), bytes, &mut unsynced)));
            }
        }
        self.replace(&next, left);
        self.faults.clear();
        self.boot();
    }

    /// Makes `next` the journal's folder, gives it these files, and notes them as synced.
    fn replace(&self, next: &Path, files: Vec<(String, Vec<u8>)>) {
        for directory in [&self.journal, &self.notes] {
            fs::remove_dir_all(directory).expect("a directory");
            fs::create_dir(directory).expect("a directory");
        }
        fs::rename(next, &self.journal).expect("an empty directory");
        for (name, bytes) in files {
            fs::write(self.journal.join(name), bytes).expect("a file");
        }
        self.sync();
    }

    /// Notes the files as synced, after a test has replaced all of them.
    #[track_caller]
    pub fn sync(&self) {
        let mut notes = String::new();
        let mut folder = "folder".to_owned();
        for name in super::system::entries(&self.journal) {
            let path = self.journal.join(&name);
            let bytes = fs::read(&path).expect("a file");
            let inode = path.metadata().expect("a file").ino();
            fs::hard_link(path, self.notes.join(inode.to_string())).expect("a link");
            let head: String = bytes.iter().take(HEAD).map(|byte| format!(" {byte}")).collect();
            notes += &format!("file {inode} {}{head} .\n", bytes.len());
            folder += &format!(" {name} {inode}");
        }
        fs::write(self.notes.join("synced"), notes + &folder + " .").expect("a file");
    }
}
