//! `zepto-host feed`: sends files of ticks to a running cluster, and reports the result.
//!
//! Ticks go through shared memory to nodes on the same machine, and over RPC to others. Each tick
//! carries its row number in the first user word, so that a range query shows which rows arrived.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use zepto_client::blocking::Blocking;
use zepto_client::tables::{Table, TableRef};
use zepto_client::{Client, Durability};
use zepto_console::remark;

use crate::plugin::{DecoderArgs, LoadedDecoder};
use crate::selection::ChosenTable;
use crate::ucx::TransportArgs;
use crate::{cluster, progress};
use zepto_console::argument::{TableArgs, addresses};
use zepto_console::failure::Failure;
use zepto_console::feed::{Outcome, Plan};
use zepto_console::format;
use zepto_console::input::InputArgs;
use zepto_console::overlap::OverlapArgs;
use zepto_console::pumped::report_skipped;
use zepto_console::secret::SecretArgs;
use zepto_console::signal::Signals;
use zepto_feed::{Options, Target};
use zepto_load::inputs::Input;
use zepto_load::pump::{Gauges, PumpError};
use zepto_load::route::Choices;

pub(crate) mod preview;

/// Send files of ticks or rows to a running cluster
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host feed ticks.csv.zst --to 10.0.0.1:9000 --to 10.0.0.2:9000
  zepto-host feed BTCUSDT-trades.zip --format binance --symbol BTCUSDT --to localhost:9000
  zepto-host feed export.csv --columns time=when,price=last --dry-run
  zepto-host feed trades/ --timezone America/New_York --to localhost:9000
  zepto-host feed stream.jsonl --columns time=T,symbol=s,price=p,size=q --to localhost:9000
  zepto-host feed month.csv --overlap skip --to localhost:9000
  zepto-host feed corrected-day.csv --overlap replace --to localhost:9000
  zepto-host feed bars.parquet --table bars_1m --to localhost:9000
  zepto-host feed day.itch.gz --decoder itch.wasm --date 2019-01-30 --to localhost:9000
  live | zepto-host feed - --to localhost:9000

Files are CSV, JSON Lines, Parquet, DBN (Databento) or InfluxDB's line protocol, plain or compressed
with zstd, gzip or zip. A plugin reads other formats: see --decoder.
Columns are found by their names; --dry-run shows how, which are ignored, and the first rows. A time
in another unit than its column promises is an error.
Exit code 0 means that every row was acknowledged and, in a cluster with a journal, is on the disks.
That holds for every --durability: with a journal, memory is raised to replicated.")]
pub struct FeedArgs {
    /// Files, or folders of them; - is standard input
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Address of a node, host:port; may be repeated, and one answer is enough [default: $ZEPTO_AT,
    /// or 127.0.0.1:9000]
    #[arg(long, value_name = "ADDR", default_values_t = addresses())]
    #[arg(hide_default_value = true)]
    pub to: Vec<String>,
    /// Show the first rows as they would be stored, and how the file is read; send nothing. With
    /// --overlap replace, also count the ticks that would be deleted
    #[arg(long)]
    pub dry_run: bool,
    /// Send all rows, also those that an earlier feed of the same file has stored
    #[arg(long)]
    pub again: bool,
    /// What happens to ticks of the same times
    #[command(flatten)]
    pub overlap: OverlapArgs,
    /// Send a last line without its end, although the file may still be written
    #[arg(long)]
    pub complete: bool,
    /// When a row is acknowledged
    #[arg(long, value_enum, value_name = "LEVEL", default_value_t = Level::Replicated)]
    pub durability: Level,
    /// The same as --durability memory
    #[arg(long, conflicts_with = "durability")]
    pub memory_only: bool,
    /// The table
    #[command(flatten)]
    pub table: TableArgs,
    /// Number of the first row; each tick carries its row number in the first user word, unless
    /// the file is an export
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub rows_from: u64,
    /// Rows at the beginning of the first file that are not sent; needed only for a pipe, because a
    /// file continues where it was. Take the number from the error: a row with more than five
    /// fields counts several times
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub skip_rows: u64,
    /// Print the result as one JSON object for each file
    #[arg(long)]
    pub json: bool,
    /// The transport
    #[command(flatten)]
    pub transport: TransportArgs,
    /// The cluster secret
    #[command(flatten)]
    pub secret: SecretArgs,
    /// How the file is read
    #[command(flatten)]
    pub reading: InputArgs,
    /// The plugin that reads the file
    #[command(flatten)]
    pub decoding: DecoderArgs,
}

/// The levels of durability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Level {
    /// Once its owner has it in memory; only in a cluster without a journal
    Memory,
    /// Once all copies have it, and have written it to their journals if there are any
    Replicated,
    /// Once it is on the disks of all copies; needs a journal
    Synced,
}

impl FeedArgs {
    async fn connect(&self, doing: &str, signals: &mut Signals) -> Result<Client, Failure> {
        let client = cluster::connect("feed", doing, &self.to, &self.secret, signals).await?;
        self.transport.apply(client, doing).await
    }

    fn plan(&self) -> Result<Plan, Failure> {
        let may_grow = !self.complete;
        let plan = Plan::new(Choices {
            options: Options { keeps_first_word: true, may_grow, ..self.reading.options() },
            // Only a cluster knows the number of a name, and the fields.
            table: 0,
            overlap: self.overlap.overlap.unwrap_or_default(),
            replaced_times: self
                .overlap
                .replaced_times(self.reading.timezone.as_ref())
                .map_err(of_feed)?,
            again: self.again,
            is_once: false,
            outnumbers_positions: false,
            first_row: self.rows_from,
            skip_rows: self.skip_rows,
        });
        let mut plan = plan.map_err(|why| Failure::Usage(format!("feed: {why}")))?;
        // A dry run leaves no positions, so it takes any number of files.
        plan.choices.again |= self.dry_run;
        plan.durability = match if self.memory_only { Level::Memory } else { self.durability } {
            Level::Memory => Durability::Memory,
            Level::Replicated => Durability::Replicated,
            Level::Synced => Durability::Synced,
        };
        Ok(plan)
    }
}

/// Runs the command.
///
/// # Errors
/// Some rows were not acknowledged, or no node answers.
pub async fn run(args: FeedArgs) -> Result<(), Failure> {
    let mut plan = args.plan()?;
    let loaded = args.decoding.load().await.map_err(of_feed)?;
    plan.choices.options.decoder = loaded.as_ref().map(LoadedDecoder::decoder);
    let has_one_date = loaded.is_some() && args.reading.date.is_some();
    if has_one_date && zepto_load::inputs::files(&args.files).is_ok_and(|files| files.len() > 1) {
        let why = "--date would put all these files on one day; feed each alone, with its date";
        return Err(Failure::Usage(format!("feed: {why}")));
    }
    if args.dry_run {
        plan.choices.options.target = target_of(preview::table_with_fields(&args).await);
        let inputs = plan.inputs(&args.files, &say).map_err(of_feed)?;
        return preview::run(plan, inputs, &args).await;
    }
    let doing = format!("feed to {}", args.to.join(", "));
    // Table 0 has no fields, so its files are checked before a node has to answer.
    if args.table.table == TableRef::default() {
        let inputs = plan.inputs(&args.files, &say).map_err(of_feed)?;
        let mut signals = Signals::listen()?;
        let client = args.connect(&doing, &mut signals).await?;
        return send_all(plan, inputs, &args, &client, &doing, signals).await;
    }
    let mut signals = Signals::listen()?;
    let client = args.connect(&doing, &mut signals).await?;
    // The definition of the table may come with such a restore.
    cluster::wait_for_automatic_restore(&client, &doing, &mut signals).await?;
    let chosen = signals.unless_interrupted(ChosenTable::find(&client, &args.table.table)).await?;
    let chosen = chosen.map_err(|error| Failure::of_client(&doing, &error))?;
    plan.choices.table = chosen.number;
    plan.choices.options.target = target_of(chosen.with_fields);
    let files = args.files.clone();
    // A pipe may be silent, and a file of rows is read to its end, so a signal must end the wait.
    let check = tokio::task::spawn_blocking(move || plan.inputs(&files, &say).map(|it| (plan, it)));
    let checked = signals.unless_interrupted(check).await?;
    let (plan, inputs) = checked.map_err(|it| Failure::failed("feed", it))?.map_err(of_feed)?;
    send_all(plan, inputs, &args, &client, &doing, signals).await
}

pub(crate) fn target_of(with_fields: Option<Table>) -> Target {
    with_fields.map_or(Target::Ticks, |table| Target::Rows(table.fields))
}

fn of_feed(failure: Failure) -> Failure {
    failure.during("feed")
}

fn say(message: String) {
    remark!("zepto-host: {message}");
}

/// Names the ignored columns of a file, unless an earlier file of the command had them, too.
fn report_ignored(sent: &Outcome, reported: &mut BTreeSet<String>) {
    const SHOWN_MAX: usize = 20;
    let mut columns = sent.feed.ignored_columns();
    columns.retain(|name| reported.insert(name.clone()));
    let more = if columns.len() > SHOWN_MAX { " and more" } else { "" };
    columns.truncate(SHOWN_MAX);
    if !columns.is_empty() {
        say(format!("{}: ignored columns: `{}`{more}", sent.name, columns.join("`, `")));
    }
}

async fn send_all(
    mut plan: Plan,
    inputs: Vec<Input>,
    args: &FeedArgs,
    client: &Client,
    doing: &str,
    mut signals: Signals,
) -> Result<(), Failure> {
    let count = inputs.len();
    let total = inputs.iter().map(|input| input.length).sum();
    let mut done = 0;
    let mut ignored = BTreeSet::new();
    let mut later = inputs.into_iter();
    while let Some(input) = later.next() {
        let number = count - later.len();
        cluster::wait_for_automatic_restore(client, doing, &mut signals).await?;
        let bytes = input.length.unwrap_or(0);
        // The bar goes on where that of the last file has ended.
        let bar = progress::bar(total, progress::BYTES).with_position(done);
        let file = if count > 1 { format!("file {number} of {count}: ") } else { String::new() };
        let message = |gauges: &Gauges| {
            let [sent, acked] = [gauges.sent(), gauges.settled()].map(format::count);
            format!("{file}{sent} rows sent, {acked} acknowledged, ")
        };
        let shown = bar.clone();
        let sender = client.clone();
        let send = move |gauges: &Gauges| {
            let cluster = Blocking { client: &sender, gauges };
            let sent =
                plan.send(cluster, input, later.as_slice(), &|text| shown.suspend(|| say(text)));
            sent.map(|sent| (plan, later, sent)).map_err(of_feed)
        };
        let sent;
        (plan, later, sent) = progress::while_sending(&bar, message, &mut signals, send).await??;
        report_ignored(&sent, &mut ignored);
        report_skipped(&*sent.feed);
        format::print(&match (args.json, count) {
            (true, _) => format!("{}\n", sent.json()),
            (_, 1) => format!("{}\n", sent.sentence()),
            _ => format!("{}: {}\n", sent.name, sent.sentence()),
        })?;
        // The error about a malformed file names it already.
        let lacks_name = count > 1 && !matches!(sent.pumped.end, Err(PumpError::Feed(_)));
        let named =
            |failure: Failure| if lacks_name { failure.during(&sent.name) } else { failure };
        sent.check(client).await.map_err(named).map_err(of_feed)?;
        done += bytes;
    }
    Ok(())
}
