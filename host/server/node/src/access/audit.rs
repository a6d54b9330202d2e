//! The audit log: a line of JSON before and after each command, and one for each denial.
//!
//! The file is opened for each write, so it can be renamed at any time. Lines are ASCII.

use super::{AccessError, Caller};
use crate::config::Config;
use crate::service::refusal::refused;
use core::fmt::Write as _;
use core::time::Duration;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use zepto_cluster::topology::writers::{Scope, WriterStep};
use zepto_core::Refusal;
use zepto_core::lock::Lock;
use zepto_protocol::message::{DeployRequest, Operation, Request, Response, Role, SnapshotRequest};
use zepto_protocol::real::random;
use zepto_rpc::HandlerError;

/// Lines that wait for the disk.
const WAITING_LINES: usize = 1024;
/// Time for the disk to take the line of a command.
const SYNC_WITHIN: Duration = Duration::from_secs(4);
/// Denials of one identity that get a line in a minute. Further ones are counted.
const DENIALS_PER_MINUTE: u64 = 100;
/// A repeated login is logged once in this many minutes. `LOGINS_REMEMBERED` bounds the memory.
const LOGIN_MINUTES: u64 = 10;
const LOGINS_REMEMBERED: usize = 1 << 14;
/// Bytes of the arguments of a command. The names of one deletion fit.
const ARGUMENT_BYTES: usize = 1 << 20;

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
    path: PathBuf,
    node: String,
    lines: mpsc::Sender<Line>,
    waiting: tokio::sync::Mutex<mpsc::Receiver<Line>>,
    denials: Mutex<BTreeMap<String, u64>>,
    visits: Mutex<BTreeSet<Visit>>,
    problem: Mutex<Option<String>>,
}

impl Audit {
    pub(super) fn new(config: &Config) -> Self {
        let path = config.audit_file.clone().unwrap_or_else(|| config.data_dir.join("audit.log"));
        let (lines, waiting) = mpsc::channel(WAITING_LINES);
        let node = config.node_id.clone();
        Self {
            path,
            node,
            lines,
            waiting: waiting.into(),
            denials: Mutex::default(),
            visits: Mutex::default(),
            problem: Mutex::default(),
        }
    }

    /// Checks that the file can be opened.
    pub fn check(&self) -> Result<(), AccessError> {
        append(&self.path, "", false).map_err(|error| self.failed(error))
    }

    /// Why the last write has failed.
    pub(super) fn problem(&self) -> Option<String> {
        self.problem.locked().clone()
    }

    /// Writes the lines. Never returns.
    pub(super) async fn run(&self) {
        let writing = async {
            let mut waiting = self.waiting.lock().await;
            let mut lines = Vec::new();
            while waiting.recv_many(&mut lines, WAITING_LINES).await > 0 {
                self.write(core::mem::take(&mut lines)).await;
            }
        };
        let counting = async {
            for minute in 1u64.. {
                sleep(Duration::from_mins(1)).await;
                self.visits.locked().retain(|_| minute % LOGIN_MINUTES != 0);
                let all = core::mem::take(&mut *self.denials.locked()).into_iter();
                for (identity, count) in all.filter(|(_, count)| *count > DENIALS_PER_MINUTE) {
                    let identity = Some(identity).filter(|name| !name.is_empty());
                    self.note(
                        "more_denied",
                        json!({ "identity": identity, "count": count - DENIALS_PER_MINUTE }),
                    );
                }
            }
        };
        tokio::join!(writing, counting);
    }

    async fn write(&self, lines: Vec<Line>) {
        let text = String::from_iter(lines.iter().flat_map(|line| [&line.text, "\n"]));
        let path = self.path.clone();
        let syncs = lines.iter().any(|line| line.synced.is_some());
        let written = tokio::task::spawn_blocking(move || append(&path, &text, syncs)).await;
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
        AccessError::Audit { path: self.path.clone(), source }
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

    /// Adds a line without waiting, unless an identity has had too many such lines in this minute.
    pub(super) fn note_limited(&self, identity: &str, event: &str, line: Value) {
        let count =
            *self.denials.locked().entry(identity.into()).and_modify(|it| *it += 1).or_insert(1);
        if count <= DENIALS_PER_MINUTE {
            self.note(event, line);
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

fn append(path: &Path, text: &str, syncs: bool) -> io::Result<()> {
    let mut file = File::options().append(true).create(true).mode(0o600).open(path)?;
    let before = file.metadata()?;
    match file.write_all(text.as_bytes()) {
        written if !before.is_file() => written,
        // Half a line would spoil the next one.
        Err(error) => file.set_len(before.len()).and(Err(error)),
        Ok(()) if syncs => file.sync_all(),
        Ok(()) => Ok(()),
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

/// A command whose start is in the audit log, and whose outcome is not yet.
pub(super) struct Begun<'a> {
    audit: &'a Audit,
    /// The fields of the line about the outcome; `None` once that line is sent.
    line: Option<Value>,
}

impl Begun<'_> {
    pub async fn end(mut self, answer: &Result<Vec<u8>, HandlerError>) {
        let mut line = self.line.take().unwrap_or_default();
        let (outcome, key, value) = match answer.as_deref().map(Response::decode) {
            Ok(Ok(Response::Operated { index })) => ("done", "index", json!(index)),
            Ok(Ok(Response::Version { .. })) => ("refused", "why", json!("the cluster is too old")),
            Ok(_) => ("done", "index", Value::Null),
            Err(HandlerError::Refused(_, why)) => ("refused", "why", json!(why)),
            Err(HandlerError::Unknown(why)) => ("unknown", "why", json!(why)),
        };
        line["outcome"] = json!(outcome);
        line[key] = value;
        self.audit.sync("outcome", line).await;
    }
}

/// Logs the outcome as unknown if the request is dropped by a disconnect or a timeout.
impl Drop for Begun<'_> {
    fn drop(&mut self) {
        if let Some(mut line) = self.line.take() {
            line["outcome"] = json!("unknown");
            self.audit.note("outcome", line);
        }
    }
}

impl Caller {
    /// Logs a request that changes something. If the line cannot be written, only an admin's
    /// request or a recovery proceeds: a full disk must not keep anybody from making room on it.
    pub(super) async fn note_command(
        &self,
        request: &Request,
    ) -> Result<Option<Begun<'_>>, HandlerError> {
        let Some((name, arguments)) = self.command(request) else { return Ok(None) };
        let audit = &self.access.audit;
        let line = self.line(json!({ "id": format!("{:016x}", random()), "request": name }));
        let mut first = line.clone();
        let begun = Begun { audit, line: Some(line) };
        let mut text = arguments.to_string();
        let is_long = text.len() > ARGUMENT_BYTES;
        text.truncate(text.floor_char_boundary(ARGUMENT_BYTES));
        first["arguments"] = if is_long { json!(text) } else { arguments };
        let recovers = matches!(
            request,
            Request::DecideAlone { .. } | Request::Operate(Operation::Recover { .. })
        );
        if audit.sync("command", first).await || recovers || self.role() >= Role::Admin {
            return Ok(Some(begun));
        }
        let why = audit.problem().unwrap_or_else(|| "the audit log is too slow".into());
        let refusal =
            refused(Refusal::LimitReached, &format!("{why}; ask another node, or an admin"));
        begun.end(&Err(refusal.clone())).await;
        Err(refusal)
    }

    /// The name that a writer holds, if any.
    fn producer_name(&self, holder: u64) -> Option<String> {
        self.state()?.with_topology(|all| match &all.writers.get(holder)?.0.scope {
            Scope::Name(name) => Some(name.clone()),
            Scope::Lease(_) => None,
        })
    }

    /// The name and the arguments of a request that changes something.
    fn command(&self, request: &Request) -> Option<(String, Value)> {
        let arguments = match request {
            Request::Writer(holder, WriterStep::End) => {
                let name = self.producer_name(*holder)?;
                return Some(("forget-producer".into(), json!({ "name": name })));
            }
            Request::Writer(holder, WriterStep::HandOver { identity }) => {
                let arguments = json!({ "name": self.producer_name(*holder)?, "to": identity });
                return Some(("hand-over-producer".into(), arguments));
            }
            Request::Snapshot(SnapshotRequest::MayRestore { name, path, .. }) => {
                return Some(("snapshot-restore".into(), json!({ "name": name, "path": path })));
            }
            _ if !request.is_command() => return None,
            // An upload is not logged: only the deploy that follows changes a plugin.
            Request::Deploy(DeployRequest::Upload { .. }) => return None,
            Request::DeleteBelow(deletion) => {
                let of = &deletion.selector;
                let name = |id: &u32| self.state()?.symbol_name(*id);
                let kinds = of
                    .is_narrow()
                    .then(|| Vec::from_iter((0..=255).filter(|it| of.kinds.contains(*it))));
                let arguments = json!({
                    "table": of.table,
                    "all_symbols": of.symbols.is_none(),
                    "symbols": Vec::from_iter(of.named().iter().map(name)),
                    "range": { "from_ns": of.first_ns, "to_ns": of.last_ns.saturating_add(1) },
                    "kinds": kinds,
                    "sequence": of.single.map(|tick| tick.sequence),
                });
                return Some(("delete".into(), arguments));
            }
            _ => fields(serde_json::to_value(request).unwrap_or_default()),
        };
        Some((name_of(request), arguments))
    }
}

/// Strips the enum variants around a serialized request, which leaves its fields.
fn fields(mut value: Value) -> Value {
    match value.as_object_mut().map(|all| all.iter_mut().next()) {
        Some(Some((variant, inner))) if variant.starts_with(char::is_uppercase) => {
            fields(inner.take())
        }
        Some(_) => value,
        None => json!({}),
    }
}

/// The name of a request, from those of its variants: such as `drain`, or `snapshot-delete`.
pub(super) fn name_of(request: &Request) -> String {
    match request {
        Request::Operate(inner) => variant(inner),
        Request::Snapshot(inner) => format!("snapshot-{}", variant(inner)),
        Request::History(inner) => format!("history-{}", variant(inner)),
        Request::Plugin(inner) => format!("plugin-{}", variant(inner)),
        Request::Deploy(inner) => format!("deploy-{}", variant(inner)),
        Request::Read(inner) | Request::ReadAt(_, inner) => format!("read-{}", variant(inner)),
        Request::DeleteBelow(_) => "delete".into(),
        Request::Whoami(role) => format!("act-as-{role}"),
        other => variant(other),
    }
}

fn variant(value: &impl core::fmt::Debug) -> String {
    /// Ends the formatting after the first word: the fields may have megabytes.
    struct FirstWord(String);
    impl core::fmt::Write for FirstWord {
        fn write_str(&mut self, word: &str) -> core::fmt::Result {
            for (at, letter) in word.char_indices() {
                self.0.extend((at > 0 && letter.is_uppercase()).then_some('-'));
                self.0.push(letter.to_ascii_lowercase());
            }
            Err(core::fmt::Error)
        }
    }
    let mut word = FirstWord(String::new());
    write!(word, "{value:?}").map_or(word.0, |()| String::new())
}
