//! `zepto-host export`: scans one cut of the cluster, and writes its ticks to a file or a stream.

pub mod journal;
mod output;

use core::cell::Cell;
use core::time::Duration;
use std::io::Write;

use clap::{Args, ValueEnum};
use indicatif::ProgressBar;
use serde_json::json;
use zepto_client::Client;
use zepto_client::query::Series;
use zepto_client::scan::{Selection, Symbols, block_of};
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::remark;
use zepto_console::signal::Signals;
use zepto_export::{Content, ExportError, Format, Output, Writer};

use crate::cluster::ClusterArgs;
use crate::gaps::GapArgs;
use crate::progress;
use crate::query::out::{Destination, unwritten};
use crate::selection::{ChosenTable, KindArgs, SelectionArgs, with_help};
use crate::star::StarArgs;
use output::OutputArgs;

/// Write ticks or rows to a CSV, JSON Lines or Parquet file
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host export -o ticks.parquet
  zepto-host export 'spot:*' --kinds trade --from 2024-08-08 --to 2024-08-09 -o trades.csv
  zepto-host export spot:BTCUSDT --format jsonl | jq .price

The export has the ticks of one moment. Times are UTC, and prices and sizes exact decimals. `feed`
reads the CSV back to the same ticks. A file gets its name only when it is complete.
With a file, --json prints the result as JSON; without one, it means --format jsonl.")]
#[command(mut_args = with_help(
    "timezone",
    "Time zone of --from and --to, if they are written without one [default: UTC]"
))]
pub struct ExportArgs {
    /// Names of symbols, or prefixes such as 'spot:*' [default: all symbols]
    #[arg(value_name = "SYMBOL")]
    pub symbols: Vec<String>,
    /// How they are read
    #[command(flatten)]
    pub star: StarArgs,
    /// The file
    #[command(flatten)]
    pub file: OutputArgs,
    /// The table and the event times
    #[command(flatten)]
    pub selection: SelectionArgs,
    /// The kinds
    #[command(flatten)]
    pub kinds: KindArgs,
    /// The order of the ticks
    #[arg(long, value_enum, default_value = "symbol")]
    pub order: Order,
    /// How long to wait for a node; a failover may take three times as long
    #[arg(long, value_name = "LENGTH", default_value = "30s", value_parser = parse_wait)]
    pub timeout: Duration,
    /// What a loss means
    #[command(flatten)]
    pub gaps: GapArgs,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// The orders of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Order {
    /// The ticks of a symbol are together, by time; the symbols are in no particular order
    Symbol,
    /// All symbols are merged by time, as in `replay`
    Time,
}

/// Runs the command.
///
/// # Errors
/// The arguments are invalid, not all ticks were read, or not all were written.
pub async fn run(args: ExportArgs) -> Result<(), Failure> {
    args.selection.nonempty_range("export")?;
    let mut signals = Signals::listen()?;
    let output = signals.unless_interrupted(args.file.open()).await??;
    let format = args.file.format(&output, args.cluster.json)?;
    let cluster = &args.cluster;
    let doing = args.cluster.doing("export");
    let client = cluster.connect("export", &doing, &mut signals).await?.within(args.timeout);
    let client = args.gaps.client(&client);
    let is_stream = output.is_stream();
    let written = async {
        let table = ChosenTable::find(&client, args.selection.table()).await;
        let table = cluster.explain("export", table)?;
        export(&args, &client, &table, output, format).await.map(|count| (count, table))
    };
    let (count, table) = signals.unless_interrupted(written).await??;
    let Some(path) = args.file.path().map(|path| path.display().to_string()) else { return Ok(()) };
    let sentence = format!("{} written to {path}", format::counted(count, table.unit()));
    // The stream may be standard output under another name, where the sentence would end up among
    // the ticks.
    if is_stream && !cluster.json {
        return Ok(());
    }
    cluster.print(&json!({"file": path, table.units(): count}), &sentence)
}

/// Writes the whole export, and returns the number of its ticks or rows.
async fn export(
    args: &ExportArgs,
    client: &Client,
    chosen: &ChosenTable,
    mut output: Output,
    format: Format,
) -> Result<u64, Failure> {
    let scans = Scans::of(args, client, chosen).await?;
    let write = async |to: &Output, format| {
        let file = to.file().map_err(|error| args.file.failure(error.into()))?;
        let shown = || progress::bar(Some(0), progress::COUNT);
        scans
            .write(file, format, if to.is_terminal() { ProgressBar::hidden() } else { shown() })
            .await
    };
    let exported = scans.check_gaps(args.file.write(&mut output, format, write)).await?;
    args.file.on_output(|| output.complete()).await?;
    exported.whole(args)
}

/// Writes an export to another place than its arguments name, where it cannot begin again.
pub(crate) async fn send(
    args: &ExportArgs,
    client: &Client,
    chosen: &ChosenTable,
    to: Destination,
) -> Result<(), Failure> {
    let scans = Scans::of(args, client, chosen).await?;
    let write =
        async { scans.write(to.file, to.format, ProgressBar::hidden()).await?.map_err(unwritten) };
    scans.check_gaps(write).await?.whole(args).map(drop)
}

/// The counts of an export.
struct Exported {
    /// Ticks or rows that were written.
    ticks: u64,
    /// Selected ticks that retention dropped before they were read.
    missed: u64,
}

impl Exported {
    /// The ticks or rows that were written, unless some are missing.
    fn whole(self, args: &ExportArgs) -> Result<u64, Failure> {
        if self.missed == 0 {
            return Ok(self.ticks);
        }
        let why = format!(
            "the export lacks {} that retention dropped before their symbols were read; read \
             faster, or begin later with --from; or else the identity has lost symbols meanwhile",
            format::counted(self.missed, "tick")
        );
        Err(Failure::failed(&args.cluster.doing("export"), why))
    }
}

/// What an export reads.
struct Scans<'a> {
    args: &'a ExportArgs,
    client: &'a Client,
    content: Content,
    /// Set if it reads only one.
    series: Option<Series>,
    selections: Vec<Selection>,
    /// The ticks that were read so far.
    ticks: Cell<u64>,
}

impl<'a> Scans<'a> {
    /// Finds what the arguments select in a table.
    async fn of(
        args: &'a ExportArgs,
        client: &'a Client,
        chosen: &ChosenTable,
    ) -> Result<Self, Failure> {
        let cluster = &args.cluster;
        let table = chosen.number;
        let times = args.selection.nonempty_range("export")?;
        let kinds = chosen.kinds("export", args.kinds)?;
        let content = match &chosen.with_fields {
            Some(_) if !args.file.with.is_empty() => return Err(chosen.refuse("export", "--with")),
            Some(table) => Content::Rows(table.fields.clone().into()),
            None => Content::Ticks(args.file.extras()),
        };
        let parts =
            cluster.explain("export", args.star.resolve(client, table, &args.symbols).await)?;
        let symbols = match args.order {
            Order::Symbol => parts,
            Order::Time => vec![cluster.explain("export", client.join_symbols(parts).await)?],
        };
        let series = Series::only(table, &symbols);
        let of = |symbols| Selection { table, times, kinds, ..Selection::of(symbols) };
        let selections = symbols.into_iter().map(of).collect();
        Ok(Self { args, client, content, series, selections, ticks: Cell::new(0) })
    }

    /// Runs `work`, with a warning of the gaps that the user has allowed.
    async fn check_gaps(
        &self,
        work: impl Future<Output = Result<Exported, Failure>>,
    ) -> Result<Exported, Failure> {
        let doing = self.args.cluster.doing("export");
        self.args.gaps.check(self.client, self.series.as_ref(), &doing, "export", work).await
    }

    /// Writes all selected ticks. The outer error is one of reading, the inner one of writing.
    async fn write(
        &self,
        file: impl Write + Send + 'static,
        format: Format,
        bar: ProgressBar,
    ) -> Result<Result<Exported, ExportError>, Failure> {
        let mut writer = Writer::new(file, format, self.content.clone());
        self.ticks.set(0);
        let written = match (self.args.order, &self.selections[..]) {
            (Order::Time, [all]) => self.by_time(all, &mut writer, &bar).await?,
            _ => self.by_symbol(&mut writer, &bar).await?,
        };
        bar.finish_and_clear();
        Ok(match written {
            Ok(missed) => {
                let ticks = writer.count();
                writer.finish().await.map(|()| Exported { ticks, missed })
            }
            Err(error) => Err(error),
        })
    }

    /// Writes the ticks merged by time. The number of missed ticks that it returns is always 0,
    /// because a replay fails if retention drops some of its ticks.
    async fn by_time(
        &self,
        selection: &Selection,
        writer: &mut Writer,
        bar: &ProgressBar,
    ) -> Result<Result<u64, ExportError>, Failure> {
        let cluster = &self.args.cluster;
        if !bar.is_hidden() {
            let scan = cluster.explain("export", self.client.scan(selection.clone()).await)?;
            bar.inc_length(cluster.explain("export", scan.count().await)?);
        }
        let mut replay = cluster.explain("export", self.client.replay(selection.clone()).await)?;
        let names = replay.names().clone();
        while let Some(ticks) = cluster.explain("export", replay.next_ticks().await)? {
            if let Err(error) = writer.push(block_of(ticks, |id| names[&id].clone())).await {
                return Ok(Err(error));
            }
            self.advance(bar, ticks.len());
        }
        self.note_unmatched(&selection.symbols, bar, 0);
        Ok(Ok(0))
    }

    /// Writes the ticks symbol by symbol. Returns how many retention dropped before they were read.
    async fn by_symbol(
        &self,
        writer: &mut Writer,
        bar: &ProgressBar,
    ) -> Result<Result<u64, ExportError>, Failure> {
        let cluster = &self.args.cluster;
        // One scan takes its own cut, and asks only the owners of its symbols.
        let cut = if self.selections.len() > 1 { Some(self.client.cut().await) } else { None };
        let cut = cluster.explain("export", cut.transpose())?;
        // All scans begin before any is read, so that each notices what retention drops meanwhile.
        let mut scans = Vec::new();
        for selection in &self.selections {
            let scan = match &cut {
                Some(cut) => self.client.scan_at(cut, selection.clone()).await,
                None => self.client.scan(selection.clone()).await,
            };
            let scan = cluster.explain("export", scan)?;
            if !bar.is_hidden() {
                bar.inc_length(cluster.explain("export", scan.count().await)?);
            }
            scans.push(scan);
        }
        let mut missed = 0;
        for mut scan in scans {
            let before = self.ticks.get();
            loop {
                let next = scan.next_block().await;
                // Missed ticks are reported after the file is complete. An error here would discard
                // the file, and retention may drop its ticks too before the next attempt.
                if scan.missed() > 0 {
                    break;
                }
                let Some(block) = cluster.explain("export", next)? else { break };
                self.advance(bar, block.len());
                if let Err(error) = writer.push(block).await {
                    return Ok(Err(error));
                }
            }
            missed += scan.missed();
            self.note_unmatched(&scan.selection().symbols, bar, before);
        }
        Ok(Ok(missed))
    }

    fn advance(&self, bar: &ProgressBar, more: usize) {
        let ticks = self.ticks.get() + more as u64;
        self.ticks.set(ticks);
        bar.set_position(ticks);
        let speed = format::count(format::per_second(ticks, bar.elapsed()));
        bar.set_message(format!("{speed} ticks/s"));
    }

    /// Warns if a prefix has matched no tick. `before` is the count of ticks before its scan.
    fn note_unmatched(&self, symbols: &Symbols, bar: &ProgressBar, before: u64) {
        if let (Symbols::Prefix(prefix), true) = (symbols, self.ticks.get() == before) {
            bar.suspend(|| remark!("zepto-host: no selected tick matches '{prefix}*'"));
        }
    }
}
