//! Runs `zepto-host` in real processes, as users do, with a deadline on every wait.
//!
//! Invariant: every process that a test starts ends with the test, even if the test panics or is
//! killed: nodes end when the pipe to their standard input closes.

pub mod binary;
pub mod cluster;
pub mod data;
pub mod disk;
pub mod dns;
pub mod faults;
pub mod feeder;
pub mod host;
pub mod network;
pub mod preload;
pub mod process;
pub mod profile;
pub mod proxy;
pub mod remedy;
pub mod s3;
mod setup;
pub mod site;
pub mod small_disk;
pub mod system;

pub use cluster::Cluster;
pub use feeder::Feeder;
pub use host::Host;
pub use process::{Ended, Process, run};
pub use site::Site;

use core::time::Duration;
use std::io::Write;
use std::time::Instant;

/// Time limit for anything that is normally immediate, on a busy machine.
pub const SOON: Duration = Duration::from_secs(30);
/// Time limit for work that takes seconds on an idle machine: moving millions of ticks, or starting
/// nodes that compile plugins.
pub const LONG: Duration = Duration::from_secs(180);
/// Time between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The same after a long wait: many checks start a process.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(400);

/// The variable that names a secret file.
pub const SECRET_VARIABLE: &str = "ZEPTO_CLUSTER_SECRET_FILE";

/// The time of the real clock.
#[expect(clippy::disallowed_methods, reason = "real processes live in real time")]
pub fn now() -> Instant {
    Instant::now()
}

/// Sleeps.
#[expect(clippy::disallowed_methods, reason = "real processes live in real time")]
pub fn pause(time: Duration) {
    std::thread::sleep(time);
}

/// Reports what is not tested on this machine, even if the test harness captures output.
pub fn skipped(why: &str) {
    // One write, so that lines of parallel tests do not mix.
    drop(std::io::stderr().write_all(format!("SKIPPED: {why}\n").as_bytes()));
}

/// Repeats a check until it returns a result.
///
/// # Panics
/// When there is no result within the limit. `what` describes the awaited state.
#[track_caller]
pub fn eventually<T>(what: &str, limit: Duration, mut check: impl FnMut() -> Option<T>) -> T {
    let begun = now();
    loop {
        if let Some(found) = check() {
            return found;
        }
        let waited = now() - begun;
        assert!(waited < limit, "timed out after {limit:?}, waiting for: {what}");
        pause((waited / 10).clamp(POLL_INTERVAL, POLL_INTERVAL_MAX));
    }
}
