//! `zepto-host feed`: sends files of ticks to a running cluster, and reports the result.
//!
//! Ticks go through shared memory to nodes on the same machine, and over RPC to others. Each tick
//! carries its row number in the first user word, so that a range query shows which rows arrived.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde_json::json;
use zepto_client::{Client, ClientError, Durability, FeedPosition, ProducerOptions};

use crate::{cluster, progress, retention};
use zepto_console::argument::{TableArgs, show_kind, show_time};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::input::InputArgs;
use zepto_console::pumped::{report_skipped, unacknowledged};
use zepto_console::secret::SecretArgs;
use zepto_console::signal::Signals;
use zepto_console::table::{Table, or_dash};
use zepto_feed::decimal::Units;
use zepto_feed::{self as feed, Feed, FeedError, ProgressUnit, Row};
use zepto_load::pump::{self, Gauges, PumpError, Pumped, SendError, Target};
use zepto_load::retention::Watch;
use zepto_load::start::{self, Earlier, Start, StartError};
use zepto_store::query::NO_PRICE;

/// Rows that `--dry-run` shows.
const ROWS_SHOWN: usize = 10;

/// Send files of ticks to a running cluster
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host feed ticks.csv.zst --to 10.0.0.1:9000 --to 10.0.0.2:9000
  zepto-host feed BTCUSDT-trades.zip --format binance --symbol BTCUSDT --to localhost:9000
  zepto-host feed export.csv --columns time=when,price=last --dry-run
  live | zepto-host feed - --to localhost:9000

Files are CSV or DBN (Databento), plain or compressed with zstd, gzip or zip. The columns of a CSV
file are found by their names; --dry-run shows how, and the first rows. A time in another unit than
its column promises is an error.
Exit code 0 means that every row was acknowledged and, in a cluster with a journal, is on the disks.
That holds for every --durability: with a journal, memory is raised to replicated.")]
pub struct FeedArgs {
    /// CSV or DBN files; - is standard input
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
    fn options(&self) -> feed::Options {
        feed::Options { keeps_first_word: true, ..self.reading.options() }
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
    if args.dry_run {
        return args.files.iter().try_for_each(|file| preview(file, &args));
    }
    // A file that cannot be read is reported before anything is sent.
    let mut feeds = Vec::new();
    for file in &args.files {
        match feed::open(file, &args.options()) {
            Ok(feed) => feeds.push((file, feed)),
            // Some vendors have an empty file for a day without trades.
            Err(error @ FeedError::Empty { .. }) if args.files.len() > 1 => {
                eprintln!("zepto-host: {error}; going on with the other files");
            }
            Err(error) => return Err(Failure::failed("feed", error)),
        }
    }
    let mut signals = Signals::listen()?;
    let doing = format!("feed to {}", args.to.join(", "));
    let client = cluster::connect(("feed", &doing), (&args.to, &args.secret), &mut signals).await?;
    let (mut first_row, mut skip_rows) = (args.rows_from, args.skip_rows);
    for (file, feed) in feeds {
        cluster::wait_for_return(&client, &doing, &mut signals).await?;
        let from = match feed.progress().total {
            Some(_) if skip_rows == 0 => start(&args, &client, file).await?,
            _ => None,
        };
        let table = args.table.table;
        let target = Target { table, first_row, skip_rows, from, rows_per_s: None };
        first_row += send(&args, &client, feed, target, &mut signals).await?;
        skip_rows = 0;
    }
    Ok(())
}

/// Says where the feed of a file starts. `None` if a node of the cluster runs a program that keeps
/// no positions.
async fn start(
    args: &FeedArgs,
    client: &Client,
    file: &Path,
) -> Result<Option<FeedPosition>, Failure> {
    let (options, name) = (args.options(), file.display());
    let found = start::find(client, (file, &options), args.table.table, args.again).await;
    let Start { from, earlier, is_inside_line } = match found {
        Ok(start) => start,
        Err(StartError::Cluster(ClientError::Unsupported(_))) => return Ok(None),
        Err(StartError::Cluster(error)) => {
            return Err(Failure::of_client("feed: positions of earlier feeds", &error));
        }
        Err(StartError::Feed(error)) => return Err(Failure::failed("feed", error)),
    };
    match earlier {
        Earlier::Nothing => {}
        Earlier::Changed => eprintln!(
            "zepto-host: {name} has changed since it was fed: it is a new feed, and all its rows \
             are sent, also those that are stored already"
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
             more characters now; the row keeps its old values"
        );
    }
    Ok(Some(from))
}

fn open(file: &Path, args: &FeedArgs) -> Result<Box<dyn Feed>, Failure> {
    feed::open(file, &args.options()).map_err(|error| Failure::failed("feed", error))
}

/// Sends one file; returns the number of its rows.
async fn send(
    args: &FeedArgs,
    client: &Client,
    mut feed: Box<dyn Feed>,
    target: Target,
    signals: &mut Signals,
) -> Result<u64, Failure> {
    let amount = match feed.progress().unit {
        ProgressUnit::Bytes => progress::BYTES,
        ProgressUnit::Rows => progress::COUNT,
    };
    let bar = progress::bar(feed.progress().total, amount);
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
        format!("{sent} rows sent, {acked} acknowledged, ")
    };
    let (pumped, feed, watch) = progress::while_sending((&bar, message), signals, send).await?;
    let reported = report(args, &pumped, &*feed, target.from, &watch);
    cluster::explain_refusals(client, &pumped.account, reported).await.map(|()| pumped.rows)
}

/// Shows how a file is read, and its first rows.
fn preview(file: &Path, args: &FeedArgs) -> Result<(), Failure> {
    let mut feed = open(file, args)?;
    let mut rows = Vec::new();
    let mut end = Ok(1);
    while rows.len() < ROWS_SHOWN && matches!(end, Ok(1..)) {
        let missing = ROWS_SHOWN - rows.len();
        end = feed.next_batch(&mut rows, missing);
    }
    rows.truncate(ROWS_SHOWN);
    if args.json {
        let facts: serde_json::Map<_, _> =
            feed.facts().into_iter().map(|(name, text)| (name.to_owned(), json!(text))).collect();
        let shown = |row: &Row| {
            json!({
                "event_time_ns": row.event_time_ns,
                "receive_time_ns": row.receive_time_ns,
                "symbol": feed.names()[row.symbol as usize],
                "kind": show_kind(row.kind),
                "price": price(row).map(|_| row.price),
                "size": row.size,
            })
        };
        let rows: Vec<_> = rows.iter().map(shown).collect();
        let object = json!({"file": file.display().to_string(), "read": facts, "rows": rows});
        format::print(&format!("{object}\n"))?;
    } else {
        let mut text = format!("{}\n", file.display());
        for (name, fact) in feed.facts() {
            text += &format!("  {name}: {fact}\n");
        }
        let table = Table::of(&rows)
            .left("TIME", |row| show_time(row.event_time_ns))
            .left("SYMBOL", |row| &*feed.names()[row.symbol as usize])
            .left("KIND", |row| show_kind(row.kind))
            .right("PRICE", |row| or_dash(price(row)))
            .right("SIZE", |row| Units(row.size.into()));
        format::print(&format!("{text}{}", table.text()))?;
    }
    report_skipped(&*feed);
    end.map(|_| ()).map_err(|error| Failure::failed("feed", error))
}

/// The price of a row, if it has any.
fn price(row: &Row) -> Option<String> {
    let has_price = row.flags & NO_PRICE == 0 || row.price != 0;
    has_price.then(|| Units(row.price.into()).to_string())
}

/// Prints the result. Fails unless every row was acknowledged.
fn report(
    args: &FeedArgs,
    pumped: &Pumped,
    feed: &dyn Feed,
    from: Option<FeedPosition>,
    watch: &Watch,
) -> Result<(), Failure> {
    let account = &pumped.account;
    let sent = account.accepted;
    let unknown = account.in_flight + account.parked;
    let speed = format::per_second(account.settled, pumped.elapsed);
    report_skipped(feed);
    retention::report(watch);
    if args.json {
        let refused: serde_json::Map<_, _> =
            account.refused.iter().map(|(why, n)| (why.to_string(), json!(n))).collect();
        let object = json!({
            "stored_before": from.map_or(0, |from| from.rows),
            "sent": sent,
            "acked": account.settled,
            "refused": refused,
            "unknown": pumped.unknown(),
            "not_sent": pumped.not_sent,
            "skipped": feed.skipped().total(),
            "notes": feed.notes().counts(),
            "beyond_retention": retention::json(watch),
            "ticks_per_s": speed,
            "seconds": pumped.elapsed.as_millis() as f64 / 1e3,
        });
        format::print(&format!("{object}\n"))?;
    } else {
        format::print(&format!(
            "{} rows sent, {} acknowledged, {} refused, {} unknown in {} ({} ticks/s)\n",
            format::count(sent),
            format::count(account.settled),
            format::count(account.refused_total()),
            format::count(unknown),
            format::seconds(pumped.elapsed),
            format::count(speed),
        ))?;
    }
    match &pumped.end {
        Err(PumpError::Send(SendError::Stopped)) => Err(Failure::Interrupted),
        Err(PumpError::Feed(error)) if unacknowledged(pumped).is_none() => {
            let rows = pumped.rows;
            let stored = format!("{error}; the {} rows before it are stored", format::count(rows));
            let next = match from {
                Some(_) => {
                    format!("{stored}: repair the file, and feed it again to continue there")
                }
                None => format!("{stored}; --skip-rows {rows} continues behind them"),
            };
            Err(Failure::failed("feed", next))
        }
        Err(PumpError::Send(error @ (SendError::NotSynced(_) | SendError::Lost { .. }))) => {
            let advice = match from {
                Some(_) if args.again => "run the command without --again to complete this file",
                Some(_) => "run the same command again to complete the rows",
                None => {
                    "this input cannot continue by itself, so count its rows with `zepto-host \
                     query` before you send any again"
                }
            };
            Err(Failure::failed("feed", format!("{error}; {advice}")))
        }
        Err(error) => Err(Failure::failed("feed", with_counts(error, pumped))),
        Ok(()) if pumped.rows == 0 && feed.skipped().total() > 0 => {
            Err(Failure::failed("feed", "every row was malformed, so nothing was sent"))
        }
        Ok(()) => match unacknowledged(pumped) {
            Some(unacknowledged) => Err(Failure::failed("feed", unacknowledged)),
            None => Ok(()),
        },
    }
}

fn with_counts(error: &PumpError, pumped: &Pumped) -> String {
    let acked = format::count(pumped.account.settled);
    let unacknowledged = unacknowledged(pumped)
        .map_or_else(String::new, |unacknowledged| format!(", {unacknowledged}"));
    format!("{error}; {acked} rows before it were acknowledged{unacknowledged}")
}

#[cfg(test)]
mod tests {
    use core::time::Duration;
    use std::collections::BTreeMap;

    use zepto_client::producer::Account;
    use zepto_core::Refusal;

    use super::*;

    fn pumped(account: Account, not_sent: u64) -> Pumped {
        Pumped {
            account,
            not_sent,
            ids: Vec::new(),
            rows: 0,
            elapsed: Duration::from_secs(1),
            end: Ok(()),
        }
    }

    #[test]
    fn unacknowledged_rows_have_a_reason() {
        let all = Account { accepted: 5, settled: 5, ..Account::default() };
        assert_eq!(unacknowledged(&pumped(all, 0)), None);
        let some = Account {
            accepted: 2010,
            refused: BTreeMap::from([(Refusal::Overloaded, 2000)]),
            in_flight: 5,
            parked: 5,
            parked_for: Some(Refusal::NotOwner),
            settled: 0,
        };
        let text = unacknowledged(&pumped(some, 3)).unwrap();
        assert!(text.starts_with("2,000 refused: overloaded, 7 unknown"), "{text}");
        assert!(text.ends_with("3 not sent: not the owner of the partition"), "{text}");
    }
}
