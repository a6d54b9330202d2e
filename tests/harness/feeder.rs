//! A feed without an end: load for tests in which something happens to a node.

use super::process::{Ended, Process, zepto_host};
use super::{Host, LONG, SOON, data, eventually, pause};
use core::time::Duration;
use rustix::process::Signal;
use std::io::Write;
use std::process::ChildStdin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Builder, JoinHandle};

/// Rows of one write.
const ROWS: u64 = 500;
/// Rows that come as fast as the cluster takes them. Without this limit, a fast machine fills the
/// memory of a node, which has room for 26 million, while a test waits for something else.
const FAST_ROWS: u64 = 10_000_000;
/// Pause after each later write: at most 4.5 million rows in [`LONG`].
const SLOW_PAUSE: Duration = Duration::from_millis(20);

/// `zepto-host feed -` with an endless stream of rows on standard input.
#[derive(Debug)]
pub struct Feeder {
    /// The process.
    pub process: Process,
    is_over: Arc<AtomicBool>,
    writer: JoinHandle<u64>,
}

impl Feeder {
    /// Starts a feed at full speed, and waits until `node` has stored some of its rows.
    #[track_caller]
    pub fn start(node: &Host) -> Self {
        Self::begin(node, FAST_ROWS)
    }

    /// Like [`Self::start`], but slow from the first row on, for tests with little room.
    #[track_caller]
    pub fn start_slowly(node: &Host) -> Self {
        Self::begin(node, 0)
    }

    /// Starts a slow feed without waiting, for a node that takes no rows.
    #[track_caller]
    pub fn spawn(node: &Host) -> Self {
        Self::launch(node, 0)
    }

    #[track_caller]
    fn begin(node: &Host, fast_rows: u64) -> Self {
        let rows = || node.status()["store"]["rows"].as_u64().expect("a number");
        let before = rows();
        let feeder = Self::launch(node, fast_rows);
        eventually("the feed has begun", SOON, || (rows() > before).then_some(()));
        feeder
    }

    #[track_caller]
    fn launch(node: &Host, fast_rows: u64) -> Self {
        let mut process =
            Process::spawn(zepto_host(["feed", "-", "--to", &node.address, "--json"]));
        let input = process.take_stdin();
        let is_over = Arc::new(AtomicBool::new(false));
        let until = Arc::clone(&is_over);
        let writer =
            Builder::new().name("feeder".into()).spawn(move || write(input, fast_rows, &until));
        Self { process, is_over, writer: writer.expect("a thread") }
    }

    /// Ends the input and waits for the process. Also returns the number of rows that it got.
    #[track_caller]
    pub fn finish(self) -> (Ended, u64) {
        self.is_over.store(true, Ordering::Release);
        let ended = self.process.wait(LONG);
        (ended, self.writer.join().expect("the writer does not panic"))
    }

    /// Sends a signal while the input continues, and waits for the process.
    #[track_caller]
    pub fn interrupt(self, signal: Signal) -> Ended {
        self.process.signal(signal);
        let ended = self.process.wait(LONG);
        self.writer.join().expect("the writer does not panic");
        ended
    }
}

/// Writes whole rows until the feed is over or its process has ended. Returns their number.
fn write(mut input: ChildStdin, fast_rows: u64, is_over: &AtomicBool) -> u64 {
    let mut written = 0;
    let mut text = data::HEADER.to_owned();
    while !is_over.load(Ordering::Acquire) {
        let rows = written..written + ROWS;
        text.extend(
            rows.map(|row| format!("{},S{},trade,{},2\n", data::START_NS + row, row % 50, row + 1)),
        );
        if input.write_all(text.as_bytes()).is_err() {
            break;
        }
        text.clear();
        written += ROWS;
        if written > fast_rows {
            pause(SLOW_PAUSE);
        }
    }
    written
}
