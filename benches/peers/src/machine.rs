//! Cores, clocks and child processes.

use crate::compare::Settings;
use crate::failure::{self, Context as _};
use rustix::process::{Signal, set_parent_process_death_signal};
use rustix::thread::{CpuSet, sched_setaffinity};
use serde_json::json;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The core of the side that measures.
pub const NEAR: usize = 1;
/// The core of the other side.
pub const FAR: usize = 0;
/// The machine counts as quiet while other processes use at most this share of the CPU time.
const QUIET: f64 = 0.1;
/// The field of [`status`] that counts how often a thread fell asleep.
pub const SLEEPS: &str = "voluntary_ctxt_switches";

/// Pins this thread to a core, if the machine has that core.
pub fn pin(core: usize) {
    let mut cores = CpuSet::new();
    cores.set(core);
    if let Err(error) = sched_setaffinity(None, &cores) {
        eprintln!("cannot pin to core {core}: {error}");
    }
}

/// Pins this process and its children to the same two cores.
pub fn pin_to_two_cores() {
    let mut cores = CpuSet::new();
    cores.set(NEAR);
    cores.set(FAR);
    if let Err(error) = sched_setaffinity(None, &cores) {
        eprintln!("cannot pin to cores {FAR} and {NEAR}: {error}");
    }
}

/// Parses the length of a measurement.
pub fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (0.01..=30.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("not a number from 0.01 to 30")
}

/// The shares of the CPU time that other processes used before the measurements.
#[derive(Default)]
pub struct Disturbance(Vec<f64>);

impl Disturbance {
    /// Looks at the machine, while nothing of the bench runs.
    pub fn look(&mut self) {
        self.0.extend(used_by_others());
    }

    /// Warns if other processes used the CPU.
    pub fn print(&self, settings: Settings) {
        let turns = self.0.len();
        let most = self.0.iter().copied().fold(0.0, f64::max);
        let disturbed = self.0.iter().filter(|share| **share > QUIET).count();
        if settings.json {
            let others = json!({ "turns": turns, "disturbed": disturbed, "most": most });
            println!("{}", json!({ "others": others }));
        } else if disturbed > 0 {
            println!(
                "\nthe figures are unreliable: before {disturbed} of {turns} measurements, other \
                 processes used more than {:.0} % of the CPU time, up to {:.0} %",
                QUIET * 100.0,
                most * 100.0
            );
        }
    }
}

/// The share of the CPU time that other processes use. `None` if the kernel does not report it.
fn used_by_others() -> Option<f64> {
    let (idle, total) = core_times()?;
    std::thread::sleep(Duration::from_millis(300));
    let (idle_then, total_then) = core_times()?;
    let total = total_then.checked_sub(total).filter(|total| *total > 0)?;
    Some(1.0 - idle_then.saturating_sub(idle) as f64 / total as f64)
}

/// The idle time and the total time of all cores.
fn core_times() -> Option<(u64, u64)> {
    let text = std::fs::read_to_string("/proc/stat").ok()?;
    let times = text.lines().next()?.split_whitespace().skip(1).map(str::parse);
    let times = times.collect::<Result<Vec<u64>, _>>().ok()?;
    // Idle, and idle while waiting for a disk.
    Some((times.get(3)? + times.get(4)?, times.iter().sum()))
}

/// A number from the status of a process or thread, whose directory is below /proc.
pub fn status(dir: &str, field: &str) -> failure::Result<u64> {
    let text = std::fs::read_to_string(format!("{dir}/status")).doing(dir)?;
    let value = text.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().nth(1));
    value.unwrap_or_default().parse().doing(field)
}

/// How often those threads of a process fell asleep whose names begin with `threads`.
pub fn sleeps(process: u32, threads: &str) -> failure::Result<u64> {
    let tasks = std::fs::read_dir(format!("/proc/{process}/task")).doing("the threads")?;
    // A thread may end meanwhile.
    let sleeps = tasks.flatten().filter_map(|task| {
        let name = std::fs::read_to_string(task.path().join("comm")).ok()?;
        status(task.path().to_str()?, SLEEPS).ok().filter(|_| name.starts_with(threads))
    });
    Ok(sleeps.sum())
}

/// Runs work that consists of `operations` operations. Returns the nanoseconds per operation.
pub fn time<R>(operations: usize, work: impl FnOnce() -> R) -> f64 {
    let begun = Instant::now();
    std::hint::black_box(work());
    begun.elapsed().as_nanos() as f64 / operations as f64
}

/// A child that runs the other side of a measurement. It ends with this process or when dropped.
pub struct OtherSide(Child);

impl OtherSide {
    /// Starts this program with `serve WHAT NAME`.
    pub fn start(what: &str, name: &str) -> Self {
        let program = std::env::current_exe().expect("this program has a path");
        let mut command = Command::new(program);
        command.args(["serve", what, name]).stdin(Stdio::null());
        Self(command.spawn().expect("a child"))
    }
}

impl Drop for OtherSide {
    fn drop(&mut self) {
        // The child may have ended by itself.
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// Prepares the child process of an [`OtherSide`].
pub fn prepare_other_side() {
    pin(FAR);
    if let Err(error) = set_parent_process_death_signal(Some(Signal::KILL)) {
        eprintln!("this child may outlive its parent: {error}");
    }
}

/// A unique name.
pub fn unique(what: &str) -> String {
    static NUMBER: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    let number = NUMBER.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    format!("zepto-peers-{what}-{}-{number}", std::process::id())
}
