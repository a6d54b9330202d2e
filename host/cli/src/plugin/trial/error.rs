//! Why a trial fails. In the messages, "it" is the plugin, whose file is named before them.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use thiserror::Error;
use zepto_console::format::seconds;
use zepto_message::Malformed;
use zepto_plugin::manager::NoReply;

use crate::plugin::Cause;
use crate::plugin::flags::FlagError;

/// Why `plugin try` fails. Fields named `last_error` have the text of the plugin's report.
#[derive(Debug, Error)]
pub(super) enum TrialError {
    // The arguments and their files.
    #[error("no temporary directory: {0}")]
    TemporaryDirectory(#[source] io::Error),
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    ConfigFile(#[from] FlagError),
    #[error(transparent)]
    MalformedExample(serde_json::Error),
    #[error("{}: {source}; `plugin try --help` has an example", path.display())]
    MalformedCluster { path: PathBuf, source: serde_json::Error },
    #[error("no cluster has a partition {0}")]
    ImpossiblePartition(u64),
    #[error("there is no node {0:?} in the event")]
    UnknownNode(String),
    #[error(transparent)]
    Snapshot(Cause),

    // Any plugin.
    #[error(transparent)]
    Start(Cause),
    #[error("it is not {0}; `plugin check` shows its kinds")]
    OtherKind(&'static str),
    #[error("it is of no kind that can be tried")]
    NoKind,
    #[error("it has failed: {last_error}")]
    Fault { last_error: String },
    // No colon: `last_error` begins with "at its stop: ".
    #[error("it has failed {last_error}")]
    FaultAtStop { last_error: String },
    #[error("it has stopped")]
    Stopped,

    // Discovery.
    #[error(
        "as discovery, it has not answered within {}; --wait gives it more time",
        seconds(*within)
    )]
    DiscoverySilent { within: Duration },
    #[error(
        "as discovery, it has not answered within {}; its last error: {last_error}",
        seconds(*within)
    )]
    DiscoveryFailed { within: Duration, last_error: String },

    // A migration strategy.
    #[error("it refuses to plan: {0}")]
    RefusesToPlan(#[source] NoReply),
    #[error("it gives no plan: {0}")]
    NoPlan(#[source] NoReply),
    #[error("a node would refuse the plan: {0}")]
    InvalidPlan(#[source] Cause),

    // A decoder or a transform.
    #[error("a decoder or a transform needs an input; name a file with --input")]
    NoInput,
    #[error("--input is only for a decoder or a transform")]
    InputOfOtherKind,
    #[error(transparent)]
    OnInput(Cause),

    // Snapshot hooks.
    #[error("{event}: {source}")]
    DuringEvent { event: &'static str, source: Box<Self> },
    #[error("{event}: {source}")]
    NoAnswer { event: &'static str, source: NoReply },
    #[error("{event}: its veto is malformed: {source}")]
    MalformedVeto { event: &'static str, source: Malformed },
    #[error("{event}: {last_error}")]
    HookFailed { event: &'static str, last_error: String },
    // The hook has vetoed the event `kept`, which asks whether it has stored the snapshot.
    #[error("kept: {why}")]
    NotKept { why: String },
    #[error("it still works after {}; --wait gives it more time", seconds(*within))]
    StillWorking { within: Duration },
}

impl TrialError {
    pub fn of_file(path: &Path, source: io::Error) -> Self {
        Self::File { path: path.to_owned(), source }
    }

    /// Adds the name of the snapshot event that the plugin was handling.
    pub fn during(self, event: &'static str) -> Self {
        Self::DuringEvent { event, source: Box::new(self) }
    }
}
