//! Processes, files and permissions on this machine.

use std::fs;
use std::path::Path;
use std::process::Command;

/// A running process, as listed in /proc.
#[derive(Clone, Debug)]
pub struct Running {
    /// The process id.
    pub pid: u32,
    /// The arguments, beginning with the program.
    pub arguments: Vec<String>,
}

impl Running {
    /// The value that follows an option.
    pub fn option(&self, name: &str) -> Option<&str> {
        let place = self.arguments.iter().position(|argument| argument == name)?;
        self.arguments.get(place + 1).map(String::as_str)
    }
}

/// The running children of a process.
pub fn children(parent: u32) -> Vec<Running> {
    let entries = fs::read_dir("/proc").expect("a kernel with /proc").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    pids.filter(|pid| parent_of(*pid) == Some(parent)).filter_map(read).collect()
}

fn parent_of(pid: u32) -> Option<u32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name is in brackets and may contain any character. State and parent follow it.
    let mut rest = stat.rsplit_once(')')?.1.split_whitespace();
    let state = rest.next()?;
    let parent = rest.next()?.parse().ok()?;
    (state != "Z").then_some(parent)
}

fn read(pid: u32) -> Option<Running> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let arguments = line.split(|byte| *byte == 0).filter(|argument| !argument.is_empty());
    let arguments = arguments.map(|argument| String::from_utf8_lossy(argument).into_owned());
    Some(Running { pid, arguments: arguments.collect() })
}

/// Whether a process runs.
pub fn is_running(pid: u32) -> bool {
    parent_of(pid).is_some()
}

/// The names in a directory.
pub fn entries(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("a directory").flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Names of shared regions of zepto. There must be none, since its regions have no names.
pub fn segments_left() -> Vec<String> {
    let mut names = entries(Path::new("/dev/shm"));
    names.retain(|name| name.contains("zepto"));
    names
}

/// Whether the tests run as root, which may make namespaces.
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Whether a command exists and succeeds.
pub fn works(program: &str, arguments: &[&str]) -> bool {
    let output = Command::new(program).args(arguments).output();
    output.is_ok_and(|output| output.status.success())
}

/// Whether nodes use UCX where a test does not choose the transport, as under `run.sh long ucx`.
pub fn is_over_ucx() -> bool {
    std::env::var_os("ZEPTO_TRANSPORT").is_some_and(|transport| transport == "ucx")
}

/// Whether a line of a node's log is an error.
pub fn is_error(line: &str) -> bool {
    is_error_over(std::env::var("UCX_TLS").ok().as_deref(), line)
}

/// The same for a node with this `UCX_TLS`. What UCX says about shared memory without TCP is
/// expected, see docs/reference/ucx.md.
pub fn is_error_over(transports: Option<&str>, line: &str) -> bool {
    let is_expected = transports == Some("shm") && line.contains("no peer failure handler");
    line.contains("ERROR") && !is_expected
}

/// Gives the processes of a mount namespace a boot id that no other has, and runs the arguments.
const APART: &str = "cd /proc/sys/kernel/random; mount --bind uuid boot_id && cd / && exec \"$@\"";

/// The same command as if on another machine: it shares memory with no other process.
pub fn apart(command: &Command) -> Command {
    let mut apart = Command::new("unshare");
    apart.args(["--mount", "sh", "-c", APART, "sh"]);
    apart.arg(command.get_program()).args(command.get_args());
    apart
}

/// Whether [`apart`] works here. Otherwise reports that a test is skipped.
pub fn can_run_apart() -> bool {
    let works = works("unshare", &["--mount", "sh", "-c", APART, "sh", "true"]);
    if !works {
        super::skipped("nodes without shared memory: they need root and unshare");
    }
    works
}
