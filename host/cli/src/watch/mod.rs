//! `zepto-host watch`: prints the ticks of subscriptions as they arrive, and their events.

mod books;
mod missed;
mod position_file;
pub(crate) mod watched;

use core::time::Duration;
use std::path::PathBuf;

use clap::Args;
use futures_util::future::select_all;
use jiff::tz::TimeZone;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};
use zepto_client::market::Venue;
use zepto_client::subscriber::Event;
use zepto_client::{Client, ClientError, Subscriber};
use zepto_console::argument::{TableArgs, WrittenTime, parse_time, parse_zone, show_time_in};
use zepto_console::failure::Failure;
use zepto_console::remark;
use zepto_console::signal::Signals;

use crate::cluster::ClusterArgs;
use crate::gaps::GapArgs;
use crate::printer::{Printed, Style, TickPrinter, print};
use crate::query::market::BookName;
use crate::selection::{ChosenTable, KindArgs};
use crate::star::StarArgs;
use crate::ucx::TransportArgs;
use missed::Missed;
use position_file::PositionFile;
use watched::Watched;

/// Time from an event until its position is saved.
const SAVE_AFTER: Duration = Duration::from_millis(200);
/// Time after a signal to finish the output and save its position.
const END_WITHIN: Duration = Duration::from_secs(5);

/// Print the ticks or rows of symbols as they arrive
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host watch spot:BTCUSDT spot:ETHUSDT --kinds trade
  zepto-host watch 'spot:*' --from 2024-08-08T23:55:00Z --json --limit 1000
  zepto-host watch 'spot:*' --csv --position-file spot.position >> spot.csv
  zepto-host watch spot:BTCUSDT --book --depth 5

A prefix also covers symbols that appear later. --json prints a line for each tick, and --csv a
header and such lines, both as `export` writes them. Events, such as ticks that were lost or a node
that is missing, go to standard error. Ctrl-C ends the command with exit code 0.")]
pub struct WatchArgs {
    /// Names of symbols, or prefixes such as 'spot:*'; '*' is all symbols
    #[arg(required = true, value_name = "SYMBOL")]
    pub symbols: Vec<String>,
    /// How they are read
    #[command(flatten)]
    pub star: StarArgs,
    /// The table
    #[command(flatten)]
    pub table: TableArgs,
    /// The kinds
    #[command(flatten)]
    pub kinds: KindArgs,
    /// Begin with the stored ticks from this event time on; 0 is all [default: only new ticks]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<WrittenTime>,
    /// Time zone of --from, if it is written without one, and of times in text output
    /// [default: UTC]
    #[arg(long, value_name = "ZONE", value_parser = parse_zone)]
    pub timezone: Option<TimeZone>,
    /// End after this many ticks, rows or books
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
    /// Save in this file how far the output is, and continue from there. After a crash, output that
    /// is appended to a file is cut back to that position; a pipe gets the last ticks again
    #[arg(long, value_name = "FILE")]
    pub position_file: Option<PathBuf>,
    /// Print the books after each change instead; the value says what they are built from
    #[arg(long, value_enum, value_name = "TICKS")]
    #[arg(conflicts_with_all = ["csv", "from", "kinds", "position_file"])]
    pub book: Option<Option<BookName>>,
    /// Only the books of this venue, by its letter or number in the file
    #[arg(long, value_name = "CODE", requires = "book")]
    pub venue: Option<Venue>,
    /// Maximum number of levels on each side of a book [default: 10]
    #[arg(long, value_name = "N", requires = "book")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    pub depth: Option<u32>,
    /// Print CSV
    #[arg(long, conflicts_with = "json")]
    pub csv: bool,
    /// The transport
    #[command(flatten)]
    pub transport: TransportArgs,
    /// What a loss means
    #[command(flatten)]
    pub gaps: GapArgs,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

impl WatchArgs {
    pub(crate) fn zone(&self) -> TimeZone {
        self.timezone.clone().unwrap_or(TimeZone::UTC)
    }

    /// The time of `--from`.
    fn start_ns(&self) -> Result<Option<u64>, Failure> {
        let from_ns = self.from.map(|from| from.nanoseconds(&self.zone())).transpose();
        from_ns.map_err(|why| Failure::Usage(format!("watch: --from: {why}")))
    }
}

/// Runs the command.
///
/// # Errors
/// The arguments are invalid, no node answers, or the output cannot be written.
pub async fn run(args: WatchArgs) -> Result<(), Failure> {
    let zone = args.zone();
    args.start_ns()?;
    let file = args.position_file.as_deref().map(PositionFile::open).transpose()?;
    let mut signals = Signals::listen()?;
    let cluster = &args.cluster;
    let doing = args.cluster.doing("watch");
    let watched = async {
        let client = cluster.connect("watch", &doing, &mut signals).await?;
        let client = args.transport.apply(client, &doing).await?;
        let stop = Notify::new();
        let interrupted = async {
            signals.next().await;
            if file.is_some() {
                stop.notify_one();
                signals.unless_interrupted(sleep(END_WITHIN)).await?;
                remark!("zepto-host: warning: ended before the last position was saved");
            }
            Ok(())
        };
        tokio::select! {
            end = watch(&args, &client, zone, file.as_ref(), &stop) => end,
            end = interrupted => end,
        }
    };
    match watched.await {
        Err(Failure::Interrupted) => Ok(()),
        end => end,
    }
}

async fn watch(
    args: &WatchArgs,
    client: &Client,
    zone: TimeZone,
    file: Option<&PositionFile>,
    stop: &Notify,
) -> Result<(), Failure> {
    let client = &args.gaps.client(client);
    let watched = Watched::find(args, client).await?;
    let series = watched.series();
    let doing = args.cluster.doing("watch");
    if args.book.is_some() {
        let shown = books::watch(args, client, watched.table.number, watched.symbols, &zone);
        return args.gaps.check(client, series.as_ref(), &doing, "book", shown).await;
    }
    let saved = file.map_or(&[][..], |file| &file.positions);
    let subscribers = watched.subscribe(args, client, saved).await?;
    let printing = Printing {
        command: "watch",
        table: &watched.table,
        csv: args.csv,
        limit: args.limit,
        gaps: args.gaps,
        cluster: &args.cluster,
    };
    let shown = show(&printing, client, subscribers, zone, file, stop);
    if args.from.is_none() {
        return shown.await;
    }
    args.gaps.check(client, series.as_ref(), &doing, "output", shown).await
}

/// How a command prints the ticks of its subscribers.
pub(crate) struct Printing<'a> {
    /// The name of the command, for errors.
    pub command: &'static str,
    pub table: &'a ChosenTable,
    pub csv: bool,
    pub limit: Option<u64>,
    pub gaps: GapArgs,
    pub cluster: &'a ClusterArgs,
}

/// The next event, and the index of its subscriber.
pub(crate) async fn next_of_any(subscribers: &mut [Subscriber]) -> (Event, usize) {
    // Rotate the subscribers, so that a busy one does not starve the others.
    subscribers.rotate_left(1);
    let next = subscribers.iter_mut().map(|subscriber| Box::pin(subscriber.next()));
    let (event, index, _) = select_all(next).await;
    (event, index)
}

/// The batch of ticks in which `--limit` was reached. The saved position must not skip its rest.
struct LastBatch {
    /// The index of its subscriber.
    subscriber: usize,
    /// How many of its ticks were printed.
    printed: usize,
}

/// Prints ticks and events up to the limit, or until `stop`.
pub(crate) async fn show(
    args: &Printing<'_>,
    client: &Client,
    mut subscribers: Vec<Subscriber>,
    zone: TimeZone,
    file: Option<&PositionFile>,
    stop: &Notify,
) -> Result<(), Failure> {
    let has_header = file.map_or(Ok(false), PositionFile::rewind_output)?;
    let recorded = file.and_then(|file| file.fields).filter(|_| has_header && args.csv);
    let table = as_recorded(args.table, recorded);
    let fields = table.with_fields.as_ref().map(|table| table.fields.len());
    let save = |all: &[Subscriber]| {
        file.map_or(Ok(()), |file| file.save(all.iter().map(Subscriber::position), fields, false))
    };
    save(&subscribers)?;
    remark!("zepto-host: watching; Ctrl-C ends it");
    let style = Style::new(args.csv, args.cluster.json, zone);
    let mut printer = TickPrinter::begin(client, &table, style, has_header).await?;
    let mut left = args.limit.unwrap_or(u64::MAX);
    let mut behind = subscribers.len();
    let mut missed = Missed::default();
    let mut save_at = None;
    let mut last_batch = None;
    while left > 0 {
        if save_at.take_if(|at| *at <= Instant::now()).is_some() {
            save(&subscribers)?;
        }
        let (event, index) = tokio::select! {
            next = next_of_any(&mut subscribers) => next,
            () = missed.end_period() => continue,
            () = sleep_until(save_at.unwrap_or_else(Instant::now)), if save_at.is_some() => {
                continue;
            }
            () = stop.notified() => break,
        };
        save_at = save_at.or_else(|| file.map(|_| Instant::now() + SAVE_AFTER));
        match event {
            Event::Ticks => {
                let ticks = subscribers[index].ticks();
                let ids = ticks.iter().map(|tick| tick.symbol);
                args.cluster.explain(args.command, printer.learn_names(client, ids).await)?;
                let Printed { text, lines, ticks: printed } =
                    args.cluster.explain(args.command, printer.format(ticks, left).await)?;
                print(text).await?;
                left -= lines;
                last_batch = (left == 0).then_some(LastBatch { subscriber: index, printed });
            }
            Event::CaughtUp if behind > 1 => behind -= 1,
            Event::CaughtUp => remark!("zepto-host: all stored ticks are shown; new ones follow"),
            // No position is saved behind the gap, so the next run meets it again.
            Event::Gap(gap) if !args.gaps.allow_gaps => {
                let gap = ClientError::Gap(gap.describe(&printer.names));
                return args.cluster.explain(args.command, Err(gap));
            }
            Event::Denied(why) => {
                save(&subscribers)?;
                return args.cluster.explain(args.command, Err(ClientError::Denied(why)));
            }
            Event::Failed(why) => {
                save(&subscribers)?;
                return Err(Failure::failed(&args.cluster.doing(args.command), why));
            }
            Event::Gap(gap) if missed.shows(&gap) => {
                // The warning is printed even if the name of the symbol cannot be found.
                drop(printer.learn_names(client, gap.symbol.into_iter()).await);
                remark!("zepto-host: warning: {}", gap.describe(&printer.names));
            }
            event => print_notice(&event, &printer.style.zone),
        }
    }
    let positions = subscribers.iter().enumerate().map(|(index, subscriber)| match &last_batch {
        Some(last) if last.subscriber == index => subscriber.position_after(last.printed),
        _ => subscriber.position(),
    });
    file.map_or(Ok(()), |file| file.save(positions, fields, true))
}

/// The table with only the `recorded` fields, which the header of a CSV file names.
fn as_recorded(table: &ChosenTable, recorded: Option<usize>) -> ChosenTable {
    let mut table = table.clone();
    if let Some((table, count)) = table.with_fields.as_mut().zip(recorded)
        && let Some(added) = table.fields.get(count)
    {
        remark!(
            "zepto-host: warning: the output keeps its columns, without the field {} and later \
             ones; append to a new file to get them",
            added.name
        );
        table.fields.truncate(count);
    }
    table
}

/// Prints an event that needs no action to standard error.
fn print_notice(event: &Event, zone: &TimeZone) {
    match event {
        Event::Interrupted(why) => remark!("zepto-host: waiting: {why}"),
        Event::Deleted(deletion) => {
            let text = deletion.describe(|time_ns| show_time_in(time_ns, zone));
            remark!("zepto-host: warning: {text}");
        }
        Event::UnknownDeletions => {
            remark!("zepto-host: warning: {}", Event::UNKNOWN_DELETIONS)
        }
        Event::Resumed => remark!("zepto-host: ticks arrive again"),
        _ => {}
    }
}
