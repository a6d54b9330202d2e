//! Faults of the system that a test switches on in a running process: disks that do not sync, no
//! more threads, a clock that jumps.

use super::process::Process;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;

/// A library that stands between the process and the C library.
const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/harness/faults.c");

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
}

/// The number of faults.
const FAULTS: usize = Fault::ShardClockError as usize + 1;

/// The faults of one process.
#[derive(Debug)]
pub struct Faults(File);

impl Faults {
    /// Starts a command whose system can fail. `directory` holds the files that this needs.
    #[track_caller]
    pub fn spawn(mut command: Command, directory: &Path) -> (Process, Self) {
        let [library, values] = ["faults.so", "faults"].map(|name| directory.join(name));
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-O1", "-o"]).arg(&library).args([SOURCE, "-ldl"]);
        assert!(compiler.status().expect("a C compiler").success(), "{SOURCE} does not compile");
        fs::write(&values, [0; FAULTS * size_of::<i64>()]).expect("a writable directory");
        command.env("LD_PRELOAD", library).env("ZEPTO_TEST_FAULTS", &values);
        let file = File::options().write(true).open(values).expect("it was just written");
        (Process::spawn(command), Self(file))
    }

    /// Sets a fault from now on. Zero ends it.
    #[track_caller]
    pub fn set(&self, fault: Fault, value: i64) {
        let place = fault as u64 * size_of::<i64>() as u64;
        self.0.write_all_at(&value.to_ne_bytes(), place).expect("a writable file");
    }
}
