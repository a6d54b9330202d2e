//! `zepto-host replay`: prints the stored ticks of many symbols in the order of their times.

use core::time::Duration;
use std::collections::BTreeMap;

use clap::Args;
use tokio::sync::Notify;
use zepto_client::market::{MergedReplay, Replay, Speed};
use zepto_client::query::Series;
use zepto_client::scan::{Selection, TimeRange};
use zepto_client::tables::TableRef;
use zepto_client::{Client, Subscriber, SubscriberOptions};
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::remark;
use zepto_console::signal::Signals;

use crate::cluster::ClusterArgs;
use crate::gaps::GapArgs;
use crate::printer::{Printed, Style, TickPrinter, print};
use crate::selection::{ChosenTable, KindArgs, SelectionArgs, with_help};
use crate::star::StarArgs;
use crate::watch::{self, Printing};

/// The output of a merged replay that is printed at once.
const OUTPUT_BYTES: usize = 64 << 10;

/// Print stored ticks or rows of many symbols, merged by time
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host replay spot:BTCUSDT spot:ETHUSDT --kinds trade --speed 10
  zepto-host replay 'spot:*' --from 2024-08-08T23:55 --to 2024-08-09 --csv | ./backtest
  zepto-host replay 'spot:*' --from 2024-08-09 --follow
  zepto-host replay ES --with-rows signals --json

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
    /// Merge the rows of this table in, after the ticks of their time; needs --json
    #[arg(long, value_name = "TABLE", requires = "json", conflicts_with_all = ["csv", "follow"])]
    pub with_rows: Option<TableRef>,
    /// End after this many ticks or rows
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
    let client = &args.gaps.client(client);
    let chosen =
        cluster.explain("replay", ChosenTable::find(client, args.selection.table()).await)?;
    let table = chosen.number;
    let parts = cluster.explain("replay", args.star.resolve(client, table, &args.symbols).await)?;
    if args.follow && parts.len() > 1 {
        remark!("zepto-host: warning: only a prefix that stands alone covers later symbols");
    }
    let symbols = cluster.explain("replay", client.join_symbols(parts).await)?;
    let series = Series::only(table, core::slice::from_ref(&symbols));
    let kinds = chosen.kinds("replay", args.kinds)?;
    let selection = Selection { table, times, kinds, ..Selection::of(symbols) };
    let work = async {
        let left = match &args.with_rows {
            _ if args.follow => return follow(args, client, &chosen, selection).await,
            Some(rows) => merged(args, client, &chosen, selection, rows).await?,
            None => alone(args, client, &chosen, selection).await?,
        };
        if left == args.limit() {
            remark!("zepto-host: no {} is selected", chosen.unit());
        }
        Ok(())
    };
    // The rows of another table may have gaps of their own.
    let series = series.filter(|_| args.with_rows.is_none());
    args.gaps.check(client, series.as_ref(), &cluster.doing("replay"), "replay", work).await
}

impl ReplayArgs {
    fn limit(&self) -> u64 {
        self.limit.unwrap_or(u64::MAX)
    }

    async fn printer(
        &self,
        client: &Client,
        table: &ChosenTable,
        names: &BTreeMap<u32, String>,
    ) -> Result<TickPrinter, Failure> {
        let style = Style::new(self.csv, self.cluster.json, self.selection.zone());
        let mut printer = TickPrinter::begin(client, table, style, false).await?;
        printer.names = names.clone();
        Ok(printer)
    }
}

/// Prints the replay of one table. Returns what is left of the limit.
async fn alone(
    args: &ReplayArgs,
    client: &Client,
    table: &ChosenTable,
    selection: Selection,
) -> Result<u64, Failure> {
    let cluster = &args.cluster;
    let replay = cluster.explain("replay", client.replay(selection).await)?;
    let mut replay = args.speed.into_iter().fold(replay, Replay::at_speed);
    let mut printer = args.printer(client, table, replay.names()).await?;
    let mut left = args.limit();
    while left > 0
        && let Some(ticks) = cluster.explain("replay", replay.next_ticks().await)?
    {
        let Printed { text, lines, .. } =
            cluster.explain("replay", printer.format(ticks, left).await)?;
        print(text).await?;
        left -= lines;
    }
    Ok(left)
}

/// As [`alone`], with the rows that the same symbols and times have in another table.
async fn merged(
    args: &ReplayArgs,
    client: &Client,
    table: &ChosenTable,
    selection: Selection,
    other: &TableRef,
) -> Result<u64, Failure> {
    let cluster = &args.cluster;
    let other = cluster.explain("replay", client.row_table(other).await)?;
    if other.number == table.number {
        return Err(Failure::Usage("replay: --with-rows names the table of --table again".into()));
    }
    let rows = Selection { table: other.number, ..selection.clone() }.of_rows();
    let replay = cluster.explain("replay", client.replay_merged(selection, rows).await)?;
    let mut replay = args.speed.into_iter().fold(replay, MergedReplay::at_speed);
    let other = ChosenTable { number: other.number, with_fields: Some(other) };
    let mut own = args.printer(client, table, replay.names()).await?;
    let mut of_rows = args.printer(client, &other, replay.names()).await?;
    let mut left = args.limit();
    let mut output = String::new();
    let end = async {
        while left > 0
            && let Some(ticks) = cluster.explain("replay", replay.next_ticks().await)?
        {
            let printer = if ticks[0].table == table.number { &mut own } else { &mut of_rows };
            let printed = cluster.explain("replay", printer.format(ticks, left).await)?;
            output += &printed.text;
            left -= printed.lines;
            // The tables may take turns after each tick.
            if args.speed.is_some() || output.len() >= OUTPUT_BYTES {
                print(core::mem::take(&mut output)).await?;
            }
        }
        Ok::<(), Failure>(())
    }
    .await;
    print(output).await?;
    end.map(|()| left)
}

async fn follow(
    args: &ReplayArgs,
    client: &Client,
    chosen: &ChosenTable,
    selection: Selection,
) -> Result<(), Failure> {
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
    let printing = Printing { command: "replay", table: chosen, csv, limit, gaps, cluster };
    watch::show(&printing, client, subscribers, args.selection.zone(), None, &Notify::new()).await
}
