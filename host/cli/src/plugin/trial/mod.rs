//! `zepto-host plugin try`: runs a plugin as a node would, without a cluster, and shows what it
//! answers.

mod cluster;
mod decoder;
mod discovery;
mod error;
mod hook;
mod running;
mod snapshot;
mod strategy;
mod transform;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use jiff::civil::Date;
use serde_json::Value;
use zepto_abi::plugin::{KIND_DISCOVERY, KIND_MIGRATION, KIND_SNAPSHOT, KIND_TRANSFORM};
use zepto_client::tables::Fields;
use zepto_plugin::grant::Grant;
use zepto_plugin::stock;

use super::Sandbox;
use super::flags::{LimitChanges, unnamed};
use super::new::Kind;
use error::TrialError;
use running::{Running, TrialHost};
use snapshot::Snapshot;
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::signal::Signals;

/// Run a plugin without a cluster
#[derive(Args, Clone, Debug)]
#[command(after_help = concat!(r#"Examples:
  zepto-host plugin try mine.wasm --config @config.json
  zepto-host plugin try migrate-load.wasm --event plan.json
  zepto-host plugin try snapshot-veto.wasm --snapshot snapshots/20261220T081500Z
  zepto-host plugin try itch.wasm --input day.itch.gz --date 2019-01-30
  zepto-host plugin try bars.wasm --input trades.csv

The plugin runs as on a node: its timers fire, and what is granted is really carried out. Its log
lines go to standard error. Exit code 1 means that it failed, or that a node would refuse its
answer.

Discovery runs until its first answer, for at most 10 s, and the nodes are shown.

Snapshot hooks get the events of one snapshot, which is made up unless --snapshot names one. Nothing
is deleted or restored. A veto is shown, and is no failure.

A decoder reads all of --input as in a feed. Its first ticks are shown, and all are counted.

A transform gets the ticks of --input as in a replay. Its first output is shown, and all is counted.
It runs twice, in batches of different sizes, and fails if that changes its output.

A migration strategy is asked for a plan. Without --event, the cluster is this one; all but ids and
owners may be left out, and zp_partition_of knows the symbols that are listed:
"#, include_str!("example.json")))]
pub struct TrialArgs {
    /// The plugin, .wasm or .so
    pub file: PathBuf,
    /// What to try, if the plugin is of several kinds
    #[arg(long, conflicts_with_all = ["event", "snapshot"])]
    pub kind: Option<Kind>,
    /// For a strategy: the cluster, in JSON
    #[arg(long, value_name = "FILE", conflicts_with = "snapshot")]
    pub event: Option<PathBuf>,
    /// For hooks: the directory of a snapshot
    #[arg(long, value_name = "DIR")]
    pub snapshot: Option<PathBuf>,
    /// For a decoder: the file to decode; for a transform: one that `feed` reads; - is standard
    /// input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["event", "snapshot", "wait", "grant"])]
    pub input: Option<PathBuf>,
    /// For a transform of rows: the fields of the input, as for `table create`
    #[arg(long, value_name = "FIELD,...", requires = "input")]
    pub fields: Option<Fields>,
    /// For an input with times of day: their date
    #[arg(long, value_name = "YYYY-MM-DD", requires = "input")]
    pub date: Option<Date>,
    /// How long discovery runs, hooks may work on the snapshot [default: 60s], or a strategy runs
    /// before it is asked
    #[arg(long, value_name = "LENGTH", value_parser = parse_wait)]
    pub wait: Option<Duration>,
    /// Configuration of the plugin, in JSON
    #[arg(long, value_name = "JSON|@FILE", default_value = "", hide_default_value = true)]
    pub config: String,
    /// What the plugin may do, as for a node; may be repeated
    #[arg(long, value_name = "GRANT", value_parser = unnamed::<Grant>)]
    pub grant: Vec<Grant>,
    /// Limits of the plugin [default: mem=8MiB,event=50ms,msg=4MiB,nodes=10000; of a decoder
    /// or a transform, mem=1GiB,event=10s,msg=64MiB]
    #[arg(long, value_name = "LIMITS", value_parser = unnamed::<LimitChanges>)]
    #[arg(default_value = "", hide_default_value = true)]
    pub limit: LimitChanges,
    /// The id that the plugin is told for its node
    #[arg(long, value_name = "ID", default_value = "try")]
    pub node_id: String,
    /// The address that the plugin is told for its node
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9000")]
    pub address: String,
    /// A seed that the plugin is told; may be repeated
    #[arg(long, value_name = "HOST:PORT")]
    pub seed: Vec<String>,
    /// Run native code, which is not limited
    #[arg(long)]
    pub allow_native: bool,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// What a trial has found, for people and for programs.
struct Shown {
    text: String,
    json: Value,
}

/// Runs the command.
///
/// # Errors
/// The plugin fails, or gives no answer that a node would accept.
pub async fn try_plugin(args: TrialArgs) -> Result<(), Failure> {
    let failed = |error| Failure::failed(&format!("plugin try {}", args.file.display()), error);
    let mut signals = Signals::listen()?;
    let shown = signals.unless_interrupted(run(&args)).await?.map_err(failed)?;
    format::print(&if args.json { format!("{}\n", shown.json) } else { shown.text })
}

async fn run(args: &TrialArgs) -> Result<Shown, TrialError> {
    match (&args.input, args.kind) {
        (Some(input), None | Some(Kind::Decoder | Kind::Transform)) => {
            return run_on(input, args).await;
        }
        (Some(_), Some(_)) => return Err(TrialError::InputOfOtherKind),
        (None, Some(Kind::Decoder | Kind::Transform)) => return Err(TrialError::NoInput),
        (None, _) => {}
    }
    let cluster = cluster::Cluster::read(args.event.as_deref())?;
    let directory = tempfile::tempdir().map_err(TrialError::TemporaryDirectory)?;
    let snapshot = match &args.snapshot {
        Some(path) => Snapshot::read(path)?,
        None => Snapshot::make_up(&directory.path().join("snapshots"), &args.node_id)
            .map_err(|error| TrialError::of_file(directory.path(), error))?,
    };
    let host = TrialHost::new(args, directory.path(), &snapshot.directory)?;
    let running = host.start(cluster.partitions_by_symbol()?).await?;
    let shown = match kind_of(args, &running)? {
        Kind::Discovery => discovery::run(&running, args.wait).await,
        Kind::Strategy => strategy::run(&running, &cluster, args.wait).await,
        Kind::Hook => hook::run(&running, &snapshot, args).await,
        Kind::Decoder | Kind::Transform => Err(TrialError::NoInput),
    };
    running.plugins.stop().await;
    let report = running.report();
    if report.has_faulted_at_stop {
        return shown.and(Err(TrialError::FaultAtStop { last_error: report.last_error }));
    }
    shown
}

/// Tries a decoder or a transform.
async fn run_on(input: &Path, args: &TrialArgs) -> Result<Shown, TrialError> {
    let sandbox = Sandbox::new(&args.limit, args.allow_native).map_err(TrialError::Start)?;
    let file = stock::open(&args.file).map_err(|error| TrialError::Start(error.into()))?;
    let kinds = sandbox.examine(file.clone()).await.map_err(TrialError::Start)?.kinds;
    if args.kind.map_or(kinds & (1 << KIND_TRANSFORM) != 0, |kind| kind == Kind::Transform) {
        transform::run(sandbox, file, input, args).await
    } else {
        decoder::run(sandbox, file, input, args).await
    }
}

/// The kind that the arguments ask for, or else the first that the plugin has.
fn kind_of(args: &TrialArgs, running: &Running) -> Result<Kind, TrialError> {
    let all = [
        (Kind::Strategy, KIND_MIGRATION, args.event.is_some(), "a migration strategy"),
        (Kind::Hook, KIND_SNAPSHOT, args.snapshot.is_some(), "a plugin with snapshot hooks"),
        (Kind::Discovery, KIND_DISCOVERY, false, "a discovery plugin"),
    ];
    let has = |bit: u32| running.handle.kinds & (1 << bit) != 0;
    let asked = all.iter().find(|(kind, _, has_input, _)| *has_input || args.kind == Some(*kind));
    match asked.or_else(|| all.iter().find(|(_, bit, ..)| has(*bit))) {
        Some((kind, bit, ..)) if has(*bit) => Ok(*kind),
        Some((.., what)) => Err(TrialError::OtherKind(what)),
        None => Err(TrialError::NoKind),
    }
}
