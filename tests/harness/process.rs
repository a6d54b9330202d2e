//! A child process with its output captured. Signals go to its process id.

use super::{SOON, binary, eventually};
use core::time::Duration;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::ffi::OsStr;
use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::Builder;

/// Lines of each log that a failed test prints.
const LOG_LINES: usize = 40;

/// The bytes that a process has written to one of its outputs.
#[derive(Debug, Default)]
struct Captured {
    bytes: Vec<u8>,
    closed: bool,
}

type Output = Arc<Mutex<Captured>>;

/// A running process. Dropping it kills the process.
#[derive(Debug)]
pub struct Process {
    child: Child,
    /// The arguments, for messages.
    label: String,
    stdout: Output,
    stderr: Output,
}

/// A process that has ended, with its output.
#[derive(Debug)]
pub struct Ended {
    /// The exit status.
    pub status: ExitStatus,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
    label: String,
}

/// A command with `zepto-host` and these arguments.
pub fn zepto_host<S: AsRef<OsStr>>(arguments: impl IntoIterator<Item = S>) -> Command {
    let mut command = Command::new(binary::path());
    // A command that names no node must not reach one that runs on this machine.
    command.args(arguments).env("ZEPTO_AT", "no-address");
    command
}

/// Runs `zepto-host` to its end.
#[track_caller]
pub fn run<S: AsRef<OsStr>>(arguments: impl IntoIterator<Item = S>, limit: Duration) -> Ended {
    Process::spawn(zepto_host(arguments)).wait(limit)
}

impl Process {
    /// Starts a command. Its standard input is a pipe that stays open until the drop.
    #[track_caller]
    pub fn spawn(mut command: Command) -> Self {
        let arguments = command.get_args().map(|argument| argument.to_string_lossy());
        let label = arguments.collect::<Vec<_>>().join(" ");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // No colours, whatever terminal the tests run in.
        command.env("NO_COLOR", "1");
        let mut child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let stdout = capture(child.stdout.take().expect("a pipe"));
        let stderr = capture(child.stderr.take().expect("a pipe"));
        Self { child, label, stdout, stderr }
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal. The child was not reaped yet, so no other process has its id.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.id().cast_signed()).expect("an id is not zero");
        kill_process(pid, signal).unwrap_or_else(|error| panic!("{}: {error}", self.label));
    }

    /// The pipe to standard input. The caller writes to it and closes it.
    pub fn take_stdin(&mut self) -> ChildStdin {
        self.child.stdin.take().expect("standard input was not taken before")
    }

    /// Closes the pipe to standard input, as happens when the parent process ends.
    pub fn close_stdin(&mut self) {
        drop(self.child.stdin.take());
    }

    /// Whether the process has not ended yet.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("a child").is_none()
    }

    /// Standard output so far.
    pub fn stdout(&self) -> String {
        text(&self.stdout)
    }

    /// Standard error so far.
    pub fn stderr(&self) -> String {
        text(&self.stderr)
    }

    /// Waits until standard error contains these words.
    #[track_caller]
    pub fn wait_for(&self, words: &str, limit: Duration) {
        let what = format!("{} prints {words:?}", self.label);
        let stderr = || self.stderr();
        if !stderr().contains(words) {
            let until = super::now() + limit;
            while !stderr().contains(words) {
                assert!(super::now() < until, "not within {limit:?}: {what}:\n{}", stderr());
                super::pause(super::POLL_INTERVAL);
            }
        }
    }

    /// Waits until the process has ended and no child of it holds its outputs open.
    ///
    /// # Panics
    /// When the process does not end in time, or has panicked.
    #[track_caller]
    pub fn wait(self, limit: Duration) -> Ended {
        let ended = self.wait_for_any_end(limit);
        let Ended { label, stderr, .. } = &ended;
        assert!(!stderr.contains("panicked at"), "{label} panicked:\n{stderr}");
        ended
    }

    /// Like [`Self::wait`], but the process may have panicked.
    #[track_caller]
    pub fn wait_for_any_end(mut self, limit: Duration) -> Ended {
        let begun = super::now();
        let status = loop {
            if let Some(status) = self.child.try_wait().expect("a child") {
                break status;
            }
            assert!(
                super::now() - begun < limit,
                "still running after {limit:?}: {}\nstdout: {}\nstderr: {}",
                self.label,
                self.stdout(),
                self.stderr()
            );
            super::pause(super::POLL_INTERVAL);
        };
        let left = format!("{}: no process holds its outputs open", self.label);
        let is_closed = |output: &Output| lock(output).closed.then_some(());
        eventually(&left, SOON, || is_closed(&self.stdout).and(is_closed(&self.stderr)));
        let stdout = self.stdout();
        let stderr = self.stderr();
        Ended { status, stdout, stderr, label: self.label.clone() }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let status = self.child.try_wait();
        if std::thread::panicking() {
            let state = status.iter().flatten().next().map_or("running".into(), |s| s.to_string());
            eprintln!("--- {} ({state})\n{}", self.label, last_lines(&self.stderr()));
        }
        if matches!(status, Ok(None)) {
            // The process may end before the kill, which then fails.
            drop(self.child.kill());
            drop(self.child.wait());
        }
    }
}

impl Ended {
    /// Checks the exit code. If it is wrong, the panic shows all output.
    #[track_caller]
    pub fn code(self, expected: i32) -> Self {
        let Self { status, stdout, stderr, label } = &self;
        let matches = status.code() == Some(expected);
        assert!(
            matches,
            "{status}, expected code {expected}: {label}\nstdout: {stdout}\nstderr: {stderr}"
        );
        self
    }

    /// The number of acknowledged rows in the report of a feed.
    ///
    /// # Panics
    /// When the numbers of the report do not add up, or contradict the exit code.
    #[track_caller]
    pub fn acknowledged(&self) -> u64 {
        let report = self.last_json();
        let number = |key: &str| report[key].as_u64().expect("a number");
        let refused = report["refused"].as_object().expect("an object");
        let refused: u64 = refused.values().filter_map(Value::as_u64).sum();
        let sum = number("acked") + refused + number("unknown") + number("not_sent");
        assert_eq!(sum, number("sent"), "every row has one outcome: {report}");
        if sum > number("acked") {
            assert_ne!(self.status.code(), Some(0), "not every row was acknowledged: {report}");
        }
        number("acked")
    }

    /// Checks that this signal ended the process.
    #[track_caller]
    pub fn killed_by(self, signal: Signal) -> Self {
        assert_eq!(self.status.signal(), Some(signal.as_raw()), "{}: {self:?}", self.label);
        self
    }

    /// Checks that standard error contains all of these words, in upper or lower case.
    #[track_caller]
    pub fn reports(self, words: &[&str]) -> Self {
        for word in words {
            let found = self.stderr.to_lowercase().contains(&word.to_lowercase());
            assert!(found, "{}: no {word:?} in standard error:\n{}", self.label, self.stderr);
        }
        self
    }

    /// Standard output as one JSON value.
    #[track_caller]
    pub fn json(&self) -> Value {
        parse(&self.stdout).unwrap_or_else(|| panic!("{}: no JSON: {}", self.label, self.stdout))
    }

    /// The last line of standard output as a JSON value.
    #[track_caller]
    pub fn last_json(&self) -> Value {
        let last = self.stdout.trim_end().lines().last().unwrap_or_default();
        parse(last).unwrap_or_else(|| panic!("{}: no JSON at the end: {last}", self.label))
    }
}

/// The end of a log, for the report of a failure.
pub(super) fn last_lines(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
}

fn parse(text: &str) -> Option<Value> {
    serde_json::from_str(text).ok()
}

fn lock(output: &Output) -> std::sync::MutexGuard<'_, Captured> {
    output.lock().unwrap_or_else(PoisonError::into_inner)
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&lock(output).bytes).into_owned()
}

/// Reads a pipe to its end in a thread, so that the process never waits for a full pipe.
fn capture(mut pipe: impl Read + Send + 'static) -> Output {
    let output = Output::default();
    let inside = Arc::clone(&output);
    let reader = Builder::new().name("output".into()).spawn(move || {
        let mut part = [0; 4096];
        while let Ok(length @ 1..) = pipe.read(&mut part) {
            lock(&inside).bytes.extend_from_slice(&part[..length]);
        }
        lock(&inside).closed = true;
    });
    // The thread ends with the pipe.
    drop(reader.expect("a thread"));
    output
}
