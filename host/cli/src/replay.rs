//! `zepto-host replay`: prints the stored ticks of many symbols in the order of their times.

use core::time::Duration;

use clap::Args;
use tokio::sync::Notify;
use zepto_client::market::Speed;
use zepto_client::query::Series;
use zepto_client::scan::{Selection, TimeRange};
use zepto_client::{Client, Subscriber, SubscriberOptions};
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::remark;
use zepto_console::signal::Signals;

use crate::cluster::ClusterArgs;
use crate::gaps::GapArgs;
use crate::printer::{TickPrinter, print};
use crate::selection::{KindArgs, SelectionArgs, with_help};
use crate::star::StarArgs;
use crate::watch::{self, Printing};

/// Print stored ticks of many symbols, merged by time
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host replay spot:BTCUSDT spot:ETHUSDT --kinds trade --speed 10
  zepto-host replay 'spot:*' --from 2024-08-08T23:55 --to 2024-08-09 --csv | ./backtest
  zepto-host replay 'spot:*' --from 2024-08-09 --follow

Equal times are in the order of the symbols' names, so each run prints the same. The output is that
of `watch`. For a file, `export --order time` is faster.")]
#[command(mut_args = with_help(
    "timezone",
    "Time zone of times that are written without one, and of times in text output [default: UTC]"
))]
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
    /// After the stored ticks, print all others as they arrive, until Ctrl-C
    #[arg(long, conflicts_with = "to")]
    pub follow: bool,
    /// The table and the event times
    #[command(flatten)]
    pub selection: SelectionArgs,
    /// The kinds
    #[command(flatten)]
    pub kinds: KindArgs,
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
    let times = args.selection.nonempty_range("replay")?;
    let mut signals = Signals::listen()?;
    let cluster = &args.cluster;
    let doing = args.cluster.doing("replay");
    let client = cluster.connect("replay", &doing, &mut signals).await?.within(args.timeout);
    match signals.unless_interrupted(replay(&args, &client, times)).await {
        Err(Failure::Interrupted) if args.follow => Ok(()),
        end => end?,
    }
}

async fn replay(args: &ReplayArgs, client: &Client, times: TimeRange) -> Result<(), Failure> {
    let cluster = &args.cluster;
    let table = cluster.explain("replay", client.table_number(args.selection.table()).await)?;
    let parts = cluster.explain("replay", args.star.resolve(client, table, &args.symbols).await)?;
    if args.follow && parts.len() > 1 {
        remark!("zepto-host: warning: only a prefix that stands alone covers later symbols");
    }
    let symbols = cluster.explain("replay", client.join_symbols(parts).await)?;
    let series = Series::only(table, core::slice::from_ref(&symbols));
    let kinds = args.kinds.selected();
    let selection = Selection { table, times, kinds, ..Selection::of(symbols) };
    let work = async {
        if args.follow {
            return follow(args, client, selection).await;
        }
        let mut replay = cluster.explain("replay", client.replay(selection).await)?;
        if let Some(speed) = args.speed {
            replay = replay.at_speed(speed);
        }
        let mut printer =
            TickPrinter::begin(args.csv, cluster.json, args.selection.zone(), false).await?;
        printer.names = replay.names().clone();
        let limit = args.limit.unwrap_or(u64::MAX);
        let mut count = 0;
        while count < limit
            && let Some(ticks) = cluster.explain("replay", replay.next_ticks().await)?
        {
            let ticks = &ticks[..(limit - count).min(ticks.len() as u64) as usize];
            print(printer.text(ticks)).await?;
            count += ticks.len() as u64;
        }
        if count == 0 {
            remark!("zepto-host: no tick is selected");
        }
        Ok(())
    };
    args.gaps.check(client, series.as_ref(), &cluster.doing("replay"), "replay", work).await
}

async fn follow(args: &ReplayArgs, client: &Client, selection: Selection) -> Result<(), Failure> {
    let ReplayArgs { csv, limit, gaps, ref cluster, speed, .. } = *args;
    let Selection { table, symbols, times, kinds, .. } = selection;
    let options = SubscriberOptions {
        table,
        kinds,
        from_ns: Some(times.from_ns),
        ..SubscriberOptions::of(symbols)
    };
    let subscriber = cluster.explain("replay", client.replay_and_follow(options).await)?;
    let subscribers = vec![speed.into_iter().fold(subscriber, Subscriber::at_speed)];
    let printing = Printing { command: "replay", csv, limit, gaps, cluster };
    watch::show(&printing, client, subscribers, args.selection.zone(), None, &Notify::new()).await
}
