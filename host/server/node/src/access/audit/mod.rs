//! The audit log: lines of JSON in ASCII about commands, jobs, reads, rights and denials.

mod changes;
mod commands;
mod reads;
mod sink;

pub(super) use changes::{of_certificate, of_changes};
pub(super) use commands::name_of;

use super::AccessError;
use crate::config::Config;
use crate::context::Joined;
use core::time::Duration;
use jiff::Timestamp;
use reads::Reads;
use serde_json::{Value, json};
use sink::Sink;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::{Mutex, OnceLock};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use zepto_cluster::topology::{Event, Placement};
use zepto_control::{ControlLog, State};
use zepto_core::lock::Lock;

/// Lines that wait for the disk.
const WAITING_LINES: usize = 1024;
/// Time for the disk to take the line of a command.
const SYNC_WITHIN: Duration = Duration::from_secs(4);
/// Denials of one identity that get a line in an hour. Further ones are counted.
const DENIALS_PER_HOUR: u64 = 100;
/// A repeated login is logged once in this many minutes. `LOGINS_REMEMBERED` bounds the memory.
const LOGIN_MINUTES: u64 = 10;
const LOGINS_REMEMBERED: usize = 1 << 14;
/// Time for which reads are collected.
const READS_EVERY: Duration = Duration::from_secs(5);

/// The denials of one identity.
#[derive(Default)]
struct Denials {
    /// Those with a line in this hour.
    logged: u64,
    /// Those without one, since their last count.
    unlogged: u64,
}

/// A line to write, with a channel if the sender waits for the sync.
struct Line {
    text: String,
    synced: Option<oneshot::Sender<()>>,
}

/// The key by which repeated events are recognised and logged only once.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Visit {
    pub event: &'static str,
    pub identity: String,
    pub machine: IpAddr,
}

pub(crate) struct Audit {
    sink: Sink,
    node: String,
    lines: mpsc::Sender<Line>,
    waiting: tokio::sync::Mutex<mpsc::Receiver<Line>>,
    denials: Mutex<BTreeMap<String, Denials>>,
    reads: Mutex<Reads>,
    visits: Mutex<BTreeSet<Visit>>,
    problem: Mutex<Option<String>>,
}

impl Audit {
    pub(super) fn new(config: &Config) -> Self {
        let (lines, waiting) = mpsc::channel(WAITING_LINES);
        let node = config.node_id.clone();
        Self {
            sink: Sink::new(config),
            node,
            lines,
            waiting: waiting.into(),
            denials: Mutex::default(),
            reads: Mutex::default(),
            visits: Mutex::default(),
            problem: Mutex::default(),
        }
    }

    /// Checks that the file can be opened.
    pub fn check(&self) -> Result<(), AccessError> {
        self.sink.append("", false).map_err(|error| self.failed(error))
    }

    /// Why the last write has failed.
    pub(super) fn problem(&self) -> Option<String> {
        self.problem.locked().clone()
    }

    /// Writes the lines. Never returns.
    pub(super) async fn run(&self, joined: &OnceLock<Joined>) {
        let writing = async {
            let mut waiting = self.waiting.lock().await;
            let mut lines = Vec::new();
            while waiting.recv_many(&mut lines, WAITING_LINES).await > 0 {
                self.write(core::mem::take(&mut lines)).await;
            }
        };
        let counting = async {
            for minute in 1..=u64::MAX {
                sleep(Duration::from_mins(1)).await;
                self.visits.locked().retain(|_| minute % LOGIN_MINUTES != 0);
                let lines = self.count_denials(minute % 60 == 0);
                lines.into_iter().for_each(|line| self.note("more_denied", line));
            }
        };
        let reading = async {
            loop {
                sleep(READS_EVERY).await;
                if let Some(joined) = joined.get() {
                    self.write_reads(joined.log.state()).await;
                }
            }
        };
        tokio::join!(writing, counting, reading);
    }

    /// The lines that tell how many denials have got none.
    fn count_denials(&self, is_new_hour: bool) -> Vec<Value> {
        let mut lines = Vec::new();
        let mut all = self.denials.locked();
        for (identity, denials) in all.iter_mut().filter(|(_, denials)| denials.unlogged > 0) {
            let identity = Some(identity).filter(|name| !name.is_empty());
            let count = core::mem::take(&mut denials.unlogged);
            lines.push(json!({ "identity": identity, "count": count }));
        }
        if is_new_hour {
            all.clear();
        }
        lines
    }

    /// Logs what was only collected so far, and waits until it is on the disk.
    pub async fn flush(&self, state: &State) {
        self.write_reads(state).await;
        for line in self.count_denials(false) {
            self.sync("more_denied", line).await;
        }
    }

    /// Logs the reads so far, and waits until they are on the disk.
    async fn write_reads(&self, state: &State) {
        let reads = core::mem::take(&mut *self.reads.locked());
        let mut lines = Vec::from_iter(reads.lines(state));
        // Half of the queue stays for other lines.
        while let Some(last) = lines.pop() {
            let some = lines.split_off(lines.len().saturating_sub(WAITING_LINES / 2));
            some.into_iter().for_each(|line| self.note("read", line));
            self.sync("read", last).await;
        }
    }

    /// Logs the jobs that an entry of the control log has ended.
    pub fn note_jobs(&self, index: u64, events: &[Event], placement: &Placement) {
        let lines = events.iter().filter_map(|event| changes::of_event(index, event, placement));
        lines.for_each(|line| self.note("job", line));
    }

    async fn write(&self, lines: Vec<Line>) {
        let text = String::from_iter(lines.iter().flat_map(|line| [&line.text, "\n"]));
        let sink = self.sink.clone();
        let syncs = lines.iter().any(|line| line.synced.is_some());
        let written = tokio::task::spawn_blocking(move || sink.append(&text, syncs)).await;
        let problem =
            written.unwrap_or_else(|it| Err(it.into())).err().map(|it| self.failed(it).to_string());
        self.problem.locked().clone_from(&problem);
        for Line { text, synced } in lines {
            if let Some(problem) = &problem {
                tracing::error!("{problem}; it lacks {text}");
            } else if synced.is_some_and(|synced| synced.send(()).is_err()) {
                tracing::debug!("a line of the audit log was synced late");
            }
        }
    }

    fn failed(&self, source: io::Error) -> AccessError {
        AccessError::Audit { path: self.sink.path.clone(), source }
    }

    fn send(&self, event: &str, mut line: Value, synced: Option<oneshot::Sender<()>>) {
        line["time"] = json!(format!("{:.6}", Timestamp::now()));
        line["node"] = json!(self.node);
        line["event"] = json!(event);
        if let Err(full) = self.lines.try_send(Line { text: in_ascii(&line), synced }) {
            tracing::error!("the audit log is too slow; it lacks {}", full.into_inner().text);
        }
    }

    /// Adds a line, without waiting.
    pub(super) fn note(&self, event: &str, line: Value) {
        self.send(event, line, None);
    }

    /// Adds the line of a denial without waiting, unless its identity has had too many this hour.
    pub(super) fn note_denial(&self, identity: &str, line: Value) {
        let mut all = self.denials.locked();
        let denials = all.entry(identity.into()).or_default();
        if denials.logged < DENIALS_PER_HOUR {
            denials.logged += 1;
            self.note("denied", line);
        } else {
            denials.unlogged += 1;
        }
    }

    /// Adds a line; returns whether it is on the disk.
    async fn sync(&self, event: &str, line: Value) -> bool {
        let (synced, done) = oneshot::channel();
        self.send(event, line, Some(synced));
        matches!(timeout(SYNC_WITHIN, done).await, Ok(Ok(())))
    }

    pub(super) fn is_new(&self, visit: Visit) -> bool {
        let mut visits = self.visits.locked();
        if visits.len() >= LOGINS_REMEMBERED {
            visits.clear();
        }
        visits.insert(visit)
    }
}

/// Escapes all but printable ASCII, so that a user's text cannot end a line or control a terminal.
fn in_ascii(line: &Value) -> String {
    let mut text = String::new();
    for unit in line.to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => text.push(byte.into()),
            _ => text += &format!("\\u{unit:04x}"),
        }
    }
    text
}
