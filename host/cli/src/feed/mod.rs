//! `zepto-host feed`: sends files of ticks to a running cluster, and reports the result.
//!
//! Ticks go through shared memory to nodes on the same machine, and over RPC to others. Each tick
//! carries its row number in the first user word, so that a range query shows which rows arrived.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use indicatif::ProgressBar;
use zepto_client::{Client, ClientError, Durability, FeedPosition, ProducerOptions};

use crate::{cluster, progress, retention};
use zepto_console::argument::TableArgs;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::input::InputArgs;
use zepto_console::secret::SecretArgs;
use zepto_console::signal::Signals;
use zepto_core::limits::FEED_POSITIONS_MAX;
use zepto_feed::{Feed, FeedError, Options};
use zepto_load::inputs::{self, Input};
use zepto_load::pump::{self, Gauges, Target};
use zepto_load::retention::Watch;
use zepto_load::start::{self, Earlier, Start, StartError};

mod preview;
mod report;

/// Send files of ticks to a running cluster
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host feed ticks.csv.zst --to 10.0.0.1:9000 --to 10.0.0.2:9000
  zepto-host feed BTCUSDT-trades.zip --format binance --symbol BTCUSDT --to localhost:9000
  zepto-host feed export.csv --columns time=when,price=last --dry-run
  zepto-host feed trades/ --timezone America/New_York --to localhost:9000
  zepto-host feed stream.jsonl --columns time=T,symbol=s,price=p,size=q --to localhost:9000
  live | zepto-host feed - --to localhost:9000

Files are CSV, JSON Lines, Parquet or DBN (Databento), plain or compressed with zstd, gzip or zip.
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
    #[arg(long, value_name = "ADDR", default_values_t = cluster::addresses())]
    #[arg(hide_default_value = true)]
    pub to: Vec<String>,
    /// Show the first rows as they would be stored, and how the file is read; send nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Send all rows, also those that an earlier feed of the same file has stored
    #[arg(long)]
    pub again: bool,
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
    /// file continues where it was
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub skip_rows: u64,
    /// Print the result as one JSON object for each file
    #[arg(long)]
    pub json: bool,
    /// The cluster secret
    #[command(flatten)]
    pub secret: SecretArgs,
    /// How the file is read
    #[command(flatten)]
    pub reading: InputArgs,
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
    fn options(&self) -> Options {
        Options { keeps_first_word: true, may_grow: !self.complete, ..self.reading.options() }
    }

    async fn durability(&self, client: &Client) -> Result<Durability, ClientError> {
        Ok(match if self.memory_only { Level::Memory } else { self.durability } {
            // A row that is lost with its owner is never sent again, and no sync would notice it.
            Level::Memory if client.has_journal().await? => Durability::Replicated,
            Level::Memory => Durability::Memory,
            Level::Replicated => Durability::Replicated,
            Level::Synced => Durability::Synced,
        })
    }
}

/// Runs the command.
///
/// # Errors
/// Some rows were not acknowledged, or no node answers.
pub async fn run(args: FeedArgs) -> Result<(), Failure> {
    let files = inputs::files(&args.files).map_err(unreadable)?;
    if files.len() > FEED_POSITIONS_MAX && !args.again && !args.dry_run {
        let [files, most] = [files.len(), FEED_POSITIONS_MAX].map(|n| format::count(n as u64));
        let why = format!(
            "there are {files} files, and the cluster remembers {most}, so a repetition would \
             store rows twice; feed a part of them at a time, or add --again to send all rows"
        );
        return Err(Failure::failed("feed", why));
    }
    let empty = |error| eprintln!("zepto-host: {error}; going on with the other files");
    let inputs = inputs::check(files, &args.options(), empty).map_err(unreadable)?;
    let lacks_line =
        if args.dry_run { show_all(inputs, &args)? } else { send_all(inputs, &args).await? };
    match lacks_line {
        true => Err(Failure::failed("feed", "a last line is left out; --complete sends it")),
        false => Ok(()),
    }
}

fn unreadable(error: FeedError) -> Failure {
    Failure::failed("feed", error)
}

/// Shows the files. Returns whether a line would be left out of one that may be complete.
fn show_all(inputs: Vec<Input>, args: &FeedArgs) -> Result<bool, Failure> {
    inputs.into_iter().try_fold(false, |lacks_line, input| {
        let path = input.path.clone();
        let mut feed = input.open(&args.options()).map_err(unreadable)?;
        preview::show(&path, &mut *feed, args)?;
        Ok(report::unfinished(&path, &*feed) || lacks_line)
    })
}

/// Sends the files. Returns whether a line was left out of one that may be complete.
async fn send_all(inputs: Vec<Input>, args: &FeedArgs) -> Result<bool, Failure> {
    let mut signals = Signals::listen()?;
    let doing = format!("feed to {}", args.to.join(", "));
    let client = cluster::connect(("feed", &doing), (&args.to, &args.secret), &mut signals).await?;
    let (count, total) = (inputs.len(), inputs.iter().map(|input| input.bytes).sum());
    let (mut first_row, mut skip_rows) = (args.rows_from, args.skip_rows);
    let (mut done, mut lacks_line) = (0, false);
    for (index, input) in inputs.into_iter().enumerate() {
        cluster::wait_for_return(&client, &doing, &mut signals).await?;
        let (path, bytes, mut options) = (input.path.clone(), input.bytes, args.options());
        let from = match bytes {
            Some(_) if skip_rows == 0 => start(args, &client, &path, &mut options).await?,
            _ => None,
        };
        let feed = input.open(&options).map_err(unreadable)?;
        let table = args.table.table;
        let target = Target { table, first_row, skip_rows, from, rows_per_s: None };
        // The bar goes on where that of the last file has ended.
        let bar = progress::bar(total, progress::BYTES).with_position(done);
        let turn = Turn { path: &path, number: index + 1, count, bar };
        let (rows, lacks) = send(args, &client, (feed, turn), target, &mut signals).await?;
        (first_row, skip_rows) = (first_row + rows, 0);
        (done, lacks_line) = (done + bytes.unwrap_or(0), lacks_line || lacks);
    }
    Ok(lacks_line)
}

/// Says where the feed of a file starts, and sets its direction. `None` if a node of the cluster
/// runs a program that keeps no positions.
async fn start(
    args: &FeedArgs,
    client: &Client,
    file: &Path,
    options: &mut Options,
) -> Result<Option<FeedPosition>, Failure> {
    let name = file.display();
    let found = start::find(client, (file, options), args.table.table, args.again).await;
    let Start { from, earlier, is_inside_line, direction } = match found {
        Ok(start) => start,
        Err(StartError::Cluster(ClientError::Unsupported(_))) => return Ok(None),
        Err(StartError::Cluster(error)) => {
            return Err(Failure::of_client("feed: positions of earlier feeds", &error));
        }
        Err(StartError::Feed(error)) => return Err(unreadable(error)),
    };
    options.direction = direction;
    match earlier {
        Earlier::Nothing => {}
        Earlier::Changed => eprintln!(
            "zepto-host: {name} has changed since it was fed, or other flags give other rows: it \
             is a new feed, and all its rows are sent, also those that are stored already"
        ),
        Earlier::Lost => eprintln!(
            "zepto-host: {name} was fed before; rows that may be lost since are sent again"
        ),
        Earlier::Stored => eprintln!(
            "zepto-host: {name} continues after row {}, the last one that was stored; use --again \
             to send all rows",
            format::count(from.rows),
        ),
    }
    if is_inside_line {
        eprintln!(
            "zepto-host: {name}: the last stored row came from a line without an end, which has \
             more characters now; the row keeps its old values: delete the rows of the file, and \
             feed it with --again"
        );
    }
    Ok(Some(from))
}

/// The place of a file among those of the command.
struct Turn<'a> {
    path: &'a Path,
    /// Counted from 1.
    number: usize,
    count: usize,
    bar: ProgressBar,
}

/// Sends one file. Returns the number of its rows, and whether it may lack its last one.
async fn send(
    args: &FeedArgs,
    client: &Client,
    (mut feed, Turn { path, number, count, bar }): (Box<dyn Feed>, Turn<'_>),
    target: Target,
    signals: &mut Signals,
) -> Result<(u64, bool), Failure> {
    let options = ProducerOptions { feed: target.from, ..Default::default() };
    let producer = async { client.producer_for(args.durability(client).await?, options).await };
    let producer = producer.await.map_err(|error| Failure::of_client("feed", &error))?;
    let mut watch = Watch::begin(client, &target).await;
    // A pipe may never end.
    let reports_early = feed.progress().total.is_none();
    let send = move |gauges: &Gauges| {
        let pumped = pump::pump(producer, &mut *feed, target, gauges, |sent| {
            if watch.note(sent.rows) && reports_early {
                retention::report(&watch);
            }
        });
        (pumped, feed, watch)
    };
    let message = |gauges: &Gauges| {
        let [sent, acked] = [gauges.sent(), gauges.settled()].map(format::count);
        let file = if count > 1 { format!("file {number} of {count}: ") } else { String::new() };
        format!("{file}{sent} rows sent, {acked} acknowledged, ")
    };
    let (pumped, feed, watch) = progress::while_sending((&bar, message), signals, send).await?;
    let lacks_line = report::unfinished(path, &*feed);
    let reported = report::result((args, path, count == 1), &pumped, &*feed, target.from, &watch);
    cluster::explain_refusals(client, &pumped.account, reported).await?;
    Ok((pumped.rows, lacks_line))
}
