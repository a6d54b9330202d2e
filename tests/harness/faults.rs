//! Faults of the system that a test switches on in a running process: disks that do not sync, no
//! more threads, a clock that jumps.

use super::process::Process;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// A fault, and its place in the file that the process reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Files cannot be synced. The value is the error of the system.
    SyncError,
    /// Syncing a file takes until this is zero again.
    SyncHangs,
    /// No thread can be started. The value is the error of the system.
    ThreadError,
    /// The clock on the wall is ahead by this many seconds.
    ClockAhead,
    /// The threads of the shards stand still until this is zero again.
    ShardsHang,
    /// The file of the control log cannot be written. The value is the error of the system.
    WriteError,
    /// The shards cannot read the clock, and panic. The value is the error of the system.
    ShardClockError,
    /// The files of the journal cannot be synced. The value is the error of the system. This fault
    /// and the next ones need a [`Disk`](super::disk::Disk).
    JournalSyncError,
    /// The files of the journal cannot be written. The value is the error of the system.
    JournalWriteError,
    /// A sync of the journal takes this many milliseconds, or until this is zero again.
    JournalSyncMillis,
    /// The journal takes this many more bytes. Then the value is [`STALLED`], and the write stands
    /// still half-way until this is zero again.
    JournalStallsAfter,
    /// The files of the journal cannot be read. The value is the error of the system.
    JournalReadError,
    /// The process is killed when it opens, renames or removes the so-manyth file of the journal.
    JournalKillsAt,
}

/// The value of [`Fault::JournalStallsAfter`] while writes stand still.
pub const STALLED: i64 = -1;

/// The number of faults.
const FAULTS: usize = Fault::JournalKillsAt as usize + 1;

/// The faults of one process, or of several that run one after another.
#[derive(Debug)]
pub struct Faults {
    directory: PathBuf,
    values: File,
}

fn compile() -> Vec<u8> {
    let directory = tempfile::tempdir().expect("a directory");
    let library = super::preload::compile("faults", directory.path());
    fs::read(library).expect("it was just written")
}

fn place(fault: Fault) -> u64 {
    fault as u64 * size_of::<i64>() as u64
}

impl Faults {
    /// No faults yet. `directory` holds the files that this needs.
    #[track_caller]
    pub fn new(directory: &Path) -> Self {
        static LIBRARY: OnceLock<Vec<u8>> = OnceLock::new();
        let [library, values] = ["faults.so", "faults"].map(|name| directory.join(name));
        fs::write(library, LIBRARY.get_or_init(compile)).expect("a writable directory");
        fs::write(&values, [0; FAULTS * size_of::<i64>()]).expect("a writable directory");
        let values = File::options().read(true).write(true).open(values);
        Self { directory: directory.into(), values: values.expect("it was just written") }
    }

    /// Starts a command whose system can fail. `directory` holds the files that this needs.
    #[track_caller]
    pub fn spawn(mut command: Command, directory: &Path) -> (Process, Self) {
        let faults = Self::new(directory);
        faults.apply(&mut command);
        (Process::spawn(command), faults)
    }

    /// Subjects a command to these faults.
    pub fn apply(&self, command: &mut Command) {
        command.env("LD_PRELOAD", self.directory.join("faults.so"));
        command.env("ZEPTO_TEST_FAULTS", self.directory.join("faults"));
    }

    /// Sets a fault from now on. Zero ends it.
    #[track_caller]
    pub fn set(&self, fault: Fault, value: i64) {
        self.values.write_all_at(&value.to_ne_bytes(), place(fault)).expect("a writable file");
    }

    /// The value of a fault. The process counts some of them down.
    #[track_caller]
    pub fn get(&self, fault: Fault) -> i64 {
        let mut value = [0; size_of::<i64>()];
        self.values.read_exact_at(&mut value, place(fault)).expect("a readable file");
        i64::from_ne_bytes(value)
    }

    /// Ends all faults.
    #[track_caller]
    pub fn clear(&self) {
        self.values.write_all_at(&[0; FAULTS * size_of::<i64>()], 0).expect("a writable file");
    }
}
