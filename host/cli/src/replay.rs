//! `zepto-host replay`: prints the stored ticks of many symbols in the order of their times.

use core::time::Duration;

use clap::Args;
use jiff::tz::TimeZone;
use zepto_client::Client;
use zepto_client::market::Speed;
use zepto_client::query::{KindSet, Series};
use zepto_client::scan::{Selection, TimeRange};
use zepto_console::argument::{TableArgs, parse_kinds, parse_wait, parse_zone};
use zepto_console::failure::Failure;
use zepto_console::signal::Signals;

use crate::cluster::{self, ClusterArgs};
use crate::gaps::GapArgs;
use crate::shown::{Shown, print};
use crate::star::StarArgs;
use crate::times::{self, TimeArgs};

/// Print stored ticks of many symbols, merged by time
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host replay spot:BTCUSDT spot:ETHUSDT --kinds trade --speed 10
  zepto-host replay 'spot:*' --from 2024-08-08T23:55 --to 2024-08-09 --csv | ./backtest

Equal times are in the order of the symbols' names, so each run prints the same. The output is that
of `watch`. For a file, `export --order time` is faster.")]
pub struct ReplayArgs {
    /// Names of symbols, or prefixes such as 'spot:*'; '*' is all symbols
    #[arg(required = true, value_name = "SYMBOL")]
    pub symbols: Vec<String>,
    /// How they are read
    #[command(flatten)]
    pub star: StarArgs,
    /// Keep the pauses between the ticks, so many times as fast [default: no pauses]
    #[arg(long, value_name = "FACTOR")]
    pub speed: Option<Speed>,
    /// The table
    #[command(flatten)]
    pub table: TableArgs,
    /// The event times
    #[command(flatten)]
    pub times: TimeArgs,
    /// Time zone of times that are written without one, and of times in text output [default: UTC]
    #[arg(long, value_name = "ZONE", value_parser = parse_zone)]
    pub timezone: Option<TimeZone>,
    /// Kinds of ticks to include: trade, bid, ask, fill, clear, other, 0 to 254 [default: all]
    #[arg(long, value_name = "KIND,...", value_parser = parse_kinds)]
    pub kinds: Option<KindSet>,
    /// End after this many ticks
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
    /// Print CSV
    #[arg(long, conflicts_with = "json")]
    pub csv: bool,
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

/// Runs the command.
///
/// # Errors
/// The arguments are invalid, not all ticks were read, or the output cannot be written.
pub async fn run(args: ReplayArgs) -> Result<(), Failure> {
    let zone = args.timezone.clone().unwrap_or(TimeZone::UTC);
    let times = times::selected(args.times, &zone);
    let times = times.map_err(|why| Failure::Usage(format!("replay: {why}")))?;
    let mut signals = Signals::listen()?;
    let cluster = &args.cluster;
    let doing = args.cluster.doing("replay");
    let client = cluster::connect(("replay", &doing), (&cluster.at, &cluster.secret), &mut signals);
    let client = client.await?.within(args.timeout);
    signals.unless_interrupted(replay(&args, &client, times, zone)).await?
}

async fn replay(
    args: &ReplayArgs,
    client: &Client,
    times: TimeRange,
    zone: TimeZone,
) -> Result<(), Failure> {
    let cluster = &args.cluster;
    let table = args.table.table;
    let parts = cluster.explain("replay", args.star.resolve(client, table, &args.symbols).await)?;
    let symbols = cluster.explain("replay", client.join_symbols(parts).await)?;
    let series = Series::only(table, core::slice::from_ref(&symbols));
    let kinds = args.kinds.unwrap_or(KindSet::ALL);
    let selection = Selection { table, times, kinds, ..Selection::of(symbols) };
    let work = async {
        let mut replay = cluster.explain("replay", client.replay(selection).await)?;
        if let Some(speed) = args.speed {
            replay = replay.at_speed(speed);
        }
        let mut shown = Shown::begin((args.csv, cluster.json), zone, false).await?;
        shown.names = replay.names().clone();
        let limit = args.limit.unwrap_or(u64::MAX);
        let mut count = 0;
        while count < limit
            && let Some(ticks) = cluster.explain("replay", replay.next_ticks().await)?
        {
            let ticks = &ticks[..(limit - count).min(ticks.len() as u64) as usize];
            print(shown.text(ticks)).await?;
            count += ticks.len() as u64;
        }
        if count == 0 {
            eprintln!("zepto-host: no tick is selected");
        }
        Ok(())
    };
    args.gaps.check(client, series.as_ref(), &cluster.doing("replay"), "replay", work).await
}
