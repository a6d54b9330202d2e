//! `zepto-host transform run`: runs a plugin over stored ticks and prints its output, or over live
//! ones and stores it.

mod live;
mod replay;

use core::time::Duration;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use zepto_client::Client;
use zepto_client::message::ClientKey;
use zepto_client::query::Series;
use zepto_client::scan::Selection;
use zepto_client::tables::{Fields, TableRef};
use zepto_console::argument::{WrittenTime, parse_time, parse_wait};
use zepto_console::failure::Failure;
use zepto_console::remark;
use zepto_console::signal::Signals;
use zepto_core::size::Size;
use zepto_plugin::direct::Transform;
use zepto_plugin::file::PluginFile;
use zepto_plugin::stock;

use crate::cluster::ClusterArgs;
use crate::gaps::GapArgs;
use crate::plugin::{Cause, LimitChanges, Sandbox, unnamed};
use crate::selection::{ChosenTable, KindArgs, SelectionArgs, with_help};
use crate::star::StarArgs;
pub(crate) use replay::OutputPrinter;

const COMMAND: &str = "transform run";
/// Time for a node to answer. A failover may take three times as long.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// Derive ticks or rows with a plugin, live or in a replay
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Example:
  zepto-host transform run bars.wasm 'spot:*' --replay --csv")]
pub struct TransformArgs {
    /// The subcommand
    #[command(subcommand)]
    command: TransformCommand,
}

#[derive(Clone, Debug, Subcommand)]
enum TransformCommand {
    Run(RunArgs),
}

/// The order in which a live transform gets its input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Order {
    /// At once; only the ticks of one symbol are in order
    Arrival,
    /// That of a replay, after --wait
    Time,
}

/// Run a transform, and store its output once or print it
#[derive(Args, Clone, Debug)]
#[command(after_help = r#"Examples:
  zepto-host transform run bars.wasm 'spot:*' --config '{"volume": 100}' --replay --csv
  zepto-host transform run bars.wasm 'spot:*' --name bars --into bars_1m --state bars-state
  zepto-host transform run mine.wasm ES NQ --name mine --into signals --state mine-state \
      --from 2024-08-08 --order time

With --replay, it prints the output for the stored ticks, and ends. Otherwise it runs until Ctrl-C,
and the same command continues where it ended, also after a crash. A second runner with the same
name takes over from the first."#)]
#[command(mut_args = with_help(
    "from",
    "Begin with the stored ticks from this event time on; 0 is all [default: all in a replay, and \
     otherwise only new ticks]"
))]
#[command(mut_args = with_help("to", "End of a replay (exclusive)"))]
struct RunArgs {
    /// The transform, .wasm or .so; bars.wasm needs no file
    #[arg(value_name = "FILE")]
    module: PathBuf,
    /// Names of symbols, or prefixes such as 'spot:*'; '*' is all symbols
    #[arg(required = true, value_name = "SYMBOL")]
    symbols: Vec<String>,
    #[command(flatten)]
    star: StarArgs,
    #[command(flatten)]
    selection: SelectionArgs,
    #[command(flatten)]
    kinds: KindArgs,
    /// Configuration of the transform, in JSON
    #[arg(long, value_name = "JSON|@FILE", default_value = "", hide_default_value = true)]
    config: String,
    /// Limits of the transform [default: mem=1GiB,event=10s,msg=64MiB]
    #[arg(long, value_name = "LIMITS", value_parser = unnamed::<LimitChanges>)]
    #[arg(default_value = "", hide_default_value = true)]
    limit: LimitChanges,
    /// Run native code, which is not limited
    #[arg(long)]
    allow_native: bool,
    /// Run over the stored ticks, print the output, and store nothing
    #[arg(long, conflicts_with = "LiveArgs")]
    replay: bool,
    /// Print the output of a replay as CSV
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    #[command(flatten)]
    gaps: GapArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(flatten)]
    live: LiveArgs,
}

#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Running live")]
struct LiveArgs {
    /// Name of the transform in the cluster, which `producers` shows
    #[arg(long, required_unless_present = "replay")]
    name: Option<String>,
    /// Table of the output; a new name is made with the fields of the transform
    #[arg(long, value_name = "TABLE", required_unless_present = "replay")]
    into: Option<TableRef>,
    /// Folder for the state of the transform, and the log of its input
    #[arg(long, value_name = "DIR", required_unless_present = "replay")]
    state: Option<PathBuf>,
    /// Order of the input
    #[arg(long, default_value = "arrival")]
    order: Order,
    /// For how long after a tick earlier ones may still arrive
    #[arg(long, value_name = "LENGTH", default_value = "250ms", value_parser = parse_wait)]
    wait: Duration,
    /// Begin again at this event time, and replace the output from then on; for a lost folder, or
    /// a changed module or configuration
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with = "from")]
    rebuild_from: Option<WrittenTime>,
    /// Let the rebuild delete also the rows of its symbols that the folder does not know as its own
    #[arg(long, requires = "rebuild_from")]
    replace_all: bool,
    /// Save the state when the log has this size, or that of the state if it is larger
    #[arg(long, value_name = "SIZE", default_value = "16MiB")]
    max_log: Size,
    /// Serve /metrics at this address
    #[arg(long, value_name = "HOST:PORT")]
    metrics: Option<String>,
}

/// The input of a transform.
struct Source {
    selection: Selection,
    /// None for plain ticks.
    fields: Fields,
}

/// Runs the command.
///
/// # Errors
/// The arguments are invalid, the transform has failed, or its input has a gap.
pub async fn run(TransformArgs { command }: TransformArgs) -> Result<(), Failure> {
    let TransformCommand::Run(args) = command;
    let times = args.selection.nonempty_range(COMMAND)?;
    if !args.replay && (args.csv || args.selection.times.to.is_some()) {
        return Err(Failure::Usage(format!("{COMMAND}: --csv and --to need --replay")));
    }
    let mut signals = Signals::listen()?;
    let failed = |error| Failure::failed(&format!("{COMMAND} {}", args.module.display()), error);
    let mut sandbox = Sandbox::new(&args.limit, args.allow_native).map_err(failed)?;
    let loading = sandbox.load(args.file().map_err(failed)?, &args.config, Transform::load);
    let transform = signals.unless_interrupted(loading).await?.map_err(failed)?;
    let doing = args.cluster.doing(COMMAND);
    let client = if args.replay {
        args.cluster.connect("transform", &doing, &mut signals).await?
    } else {
        let program =
            ClientKey::program_of_transform(args.live.name.as_deref().unwrap_or_default());
        args.cluster.connect_patiently(&program, &doing, &mut signals).await?
    };
    let client = client.within(ANSWER_WITHIN);
    let mut source = signals.unless_interrupted(args.source(&client.patient())).await??;
    source.selection.times = times;
    let Selection { table, symbols, .. } = &source.selection;
    let series = Series::only(*table, core::slice::from_ref(symbols));
    let client = args.gaps.client(&client);
    let reads_past = args.selection.times.from.or(args.live.rebuild_from).is_some();
    if args.replay {
        let work = replay::run(&args, &client, &transform, source);
        let checked = args.gaps.check(&client, series.as_ref(), &doing, "output", work);
        return signals.unless_interrupted(checked).await?;
    }
    if reads_past {
        let (patient, nothing) = (client.patient(), async { Ok(()) });
        let checked = args.gaps.check(&patient, series.as_ref(), &doing, "output", nothing);
        signals.unless_interrupted(checked).await??;
    }
    live::run(&args, client, transform, source, &mut signals).await
}

impl RunArgs {
    /// The file of the transform. A live one keeps the version of a built-in module that it began
    /// with.
    fn file(&self) -> Result<PluginFile, Cause> {
        let file = stock::open(&self.module)?;
        let LiveArgs { state: Some(folder), rebuild_from: None, .. } = &self.live else {
            return Ok(file);
        };
        match zepto_transform::kept_module(folder)? {
            Some(kept) if *kept != *file.bytes && !self.module.exists() => {
                remark!(
                    "zepto-host: this transform goes on with the {} of an earlier release; \
                     --rebuild-from TIME changes to the new one",
                    self.module.display()
                );
                Ok(PluginFile::of(&self.module, kept.into())?)
            }
            _ => Ok(file),
        }
    }

    async fn source(&self, client: &Client) -> Result<Source, Failure> {
        let cluster = &self.cluster;
        let chosen =
            cluster.explain(COMMAND, ChosenTable::find(client, self.selection.table()).await)?;
        let table = chosen.number;
        let parts =
            cluster.explain(COMMAND, self.star.resolve(client, table, &self.symbols).await)?;
        if !self.replay && parts.len() > 1 {
            remark!("zepto-host: warning: only a prefix that stands alone covers later symbols");
        }
        let symbols = cluster.explain(COMMAND, client.join_symbols(parts).await)?;
        let kinds = chosen.kinds(COMMAND, self.kinds)?;
        Ok(Source {
            selection: Selection { table, kinds, ..Selection::of(symbols) },
            fields: chosen.with_fields.map(|table| table.fields).unwrap_or_default(),
        })
    }
}
