//! A node of the demo: a child process that never outlives the demo.

use core::time::Duration;
use std::path::PathBuf;
use std::process::ExitStatus;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tokio::process::Child;
use tokio::time::timeout;

use zepto_console::failure::Failure;
use zepto_console::launch::log_tail;

/// Time for a node to stop after the end of its standard input. It hands over its partitions,
/// writes a checkpoint and waits for open requests, which takes over ten seconds on a busy machine.
const STOP_WITHIN: Duration = Duration::from_secs(60);

/// A node of the demo.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) name: String,
    /// Empty until it serves.
    pub(super) address: String,
    /// The address of its web page, if it has one.
    pub(super) admin: Option<String>,
    pub(super) child: Child,
    pub(super) log: PathBuf,
    /// The node was killed or paused on purpose, so its end is not a failure.
    pub(super) is_victim: bool,
}

impl Node {
    /// The exit status, if the process has ended.
    pub(super) fn exit(&mut self) -> std::io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Sends a signal to the process.
    pub(super) fn signal(&self, signal: Signal) -> Result<(), Failure> {
        let doing = format!("demo: cannot signal {}", self.name);
        let pid = self.pid().ok_or_else(|| Failure::failed(&doing, "the process has ended"))?;
        kill_process(pid, signal).map_err(|error| Failure::failed(&doing, error))
    }

    /// Whether all threads of the process are stopped; one that syncs a file stops late. If the
    /// demo is killed, the kernel sends SIGHUP and SIGCONT to the node's orphaned process group,
    /// but only if the process has stopped completely by then.
    pub(super) fn is_paused(&self) -> bool {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        self.pid().is_some_and(|pid| matches!(waitid(WaitId::Pid(pid), options), Ok(Some(_))))
    }

    /// The process id, which is valid until the exit status has been read.
    fn pid(&self) -> Option<Pid> {
        Pid::from_raw(self.child.id()?.cast_signed())
    }

    /// The failure of a node that ended unexpectedly.
    pub(super) fn ended(&self, status: Option<std::io::Result<ExitStatus>>) -> Failure {
        let how = match status {
            Some(Ok(status)) => format!("died: {status}"),
            Some(Err(error)) => format!("cannot be watched: {error}"),
            None => "closed its output but still runs".to_owned(),
        };
        Failure::Failed(format!("demo: {} {how}{}", self.name, log_tail(&self.log)))
    }

    /// Ends the standard input, waits, and kills the process if it does not stop.
    pub(super) async fn stop(mut self) -> Result<(), Failure> {
        if self.is_victim {
            // A paused process would not notice the end of its input.
            let killed = self.child.kill().await;
            return killed.map_err(|error| Failure::failed("demo: cannot kill a node", error));
        }
        drop(self.child.stdin.take());
        let late = match timeout(STOP_WITHIN, self.child.wait()).await {
            Ok(Ok(status)) if status.success() => return Ok(()),
            Ok(status) => return Err(self.ended(Some(status))),
            Err(_) => format!("{} did not stop in {} s", self.name, STOP_WITHIN.as_secs()),
        };
        let killed = self.child.kill().await;
        let killed =
            killed.map_or_else(|e| format!("cannot be killed: {e}"), |()| "was killed".into());
        Err(Failure::Failed(format!("demo: {late} and {killed}{}", log_tail(&self.log))))
    }
}
