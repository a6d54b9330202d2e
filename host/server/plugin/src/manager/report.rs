//! The report about a plugin, for `status`, metrics and operators.

use crate::context::REFUSALS;
use crate::instance::FaultKind;
use crate::loader::Loaded;
use crate::runner::Tally;
use crate::verdict::kind_names;
use core::fmt;
use std::collections::BTreeMap;
use zepto_core::env::Env;
use zepto_core::time::Nanos;

/// The state of a plugin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// Not opened yet.
    #[default]
    Starting,
    /// It gets events.
    Running,
    /// A new version gets events; the previous one is kept open.
    Probation,
    /// It failed and restarts after a pause.
    Restarting,
    /// It failed too often. Its last good answer stays in use.
    Failed,
    /// It was stopped.
    Stopped,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Probation => "probation",
            Self::Restarting => "restarting",
            Self::Failed => "failed",
            Self::Stopped => "stopped",
        })
    }
}

/// The report about a plugin.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Its name on this node.
    pub name: String,
    /// Its state.
    pub state: State,
    /// The path of its file.
    pub file: String,
    /// Hash of the file.
    pub sha256: String,
    /// `wasm` or `native`.
    pub target: &'static str,
    /// Its own name and version.
    pub version: String,
    /// Its kinds.
    pub kinds: Vec<&'static str>,
    /// `FLAG_*` of its descriptor.
    pub flags: u32,
    /// The minor version of the header that it was built with.
    pub minor: u16,
    /// New configurations that it has accepted.
    pub configurations: u64,
    /// Events delivered.
    pub events: u64,
    /// Events that it answered with an error.
    pub errors: u64,
    /// Total time in its handlers, ns.
    pub event_ns: u64,
    /// Longest time in a handler, ns.
    pub event_ns_max: u64,
    /// Faults of its instances, by kind.
    pub faults: BTreeMap<FaultKind, u64>,
    /// Starts after a fault.
    pub restarts: u64,
    /// New versions taken into service.
    pub reloads: u64,
    /// New versions that failed on probation.
    pub rollbacks: u64,
    /// Datagrams that were dropped or not sent.
    pub dropped: u64,
    /// Answers that were held.
    pub held: u64,
    /// Questions that were not answered in time.
    pub unanswered: u64,
    /// Counters of the current instance.
    pub tally: Tally,
    /// Refused calls of earlier instances.
    pub refusals_before: BTreeMap<&'static str, u64>,
    /// Its last error.
    pub last_error: String,
    /// When that happened, or else the error in `tally`: milliseconds since 1970, UTC.
    pub error_ms: u64,
    /// Whether that error is a fault in the handler of `STOP`.
    pub has_faulted_at_stop: bool,
    /// Only for a discovery plugin.
    pub discovery: Option<DiscoveryReport>,
}

/// The report about the answers of a discovery plugin.
#[derive(Clone, Debug, Default)]
pub struct DiscoveryReport {
    /// Known nodes, without this node.
    pub nodes: usize,
    /// When the last good answer came.
    pub answered: Option<Nanos>,
    /// The answer that is held back, if there is one.
    pub held: Option<HeldReport>,
}

/// An answer of discovery that is held back because it removes too many nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldReport {
    /// The number of nodes that the answer removes.
    pub removes: usize,
    /// The number of nodes that are known.
    pub known: usize,
    /// Whether only an operator can confirm the answer.
    pub wants_operator: bool,
}

impl Report {
    /// Describes the loaded file.
    pub(super) fn set_loaded(&mut self, loaded: &Loaded) {
        self.file = loaded.path.display().to_string();
        self.sha256 = loaded.sha256.to_string();
        self.target = loaded.target().text();
        self.version = format!("{} {}", loaded.info.name, loaded.info.version);
        self.kinds = kind_names(loaded.info.kinds);
        self.flags = loaded.info.flags;
        self.minor = loaded.info.abi_minor;
    }

    pub(super) fn set_error(&mut self, text: String, env: &dyn Env) {
        self.last_error = text;
        self.error_ms = env.wall_ms();
    }

    /// The last error of the plugin or of its calls, with the time in its first line; or empty.
    pub fn dated_error(&self) -> String {
        let text = if self.last_error.is_empty() { &self.tally.error } else { &self.last_error };
        match jiff::Timestamp::from_second((self.error_ms / 1000).cast_signed()) {
            Ok(at) if !text.is_empty() => {
                let (first, rest) = text.split_at(text.find('\n').unwrap_or(text.len()));
                format!("{first} (at {at}){rest}")
            }
            _ => text.clone(),
        }
    }

    /// Refused calls of all instances, for every reason.
    pub fn refusals(&self) -> BTreeMap<&'static str, u64> {
        let mut all = BTreeMap::from(REFUSALS.map(|reason| (reason, 0)));
        for (reason, count) in self.refusals_before.iter().chain(&self.tally.refusals) {
            *all.entry(reason).or_default() += count;
        }
        all
    }

    /// Adds the refused calls of an ended instance to those of earlier instances.
    pub(super) fn end_tally(&mut self) {
        self.refusals_before = self.refusals();
        self.tally = Tally::default();
    }
}
