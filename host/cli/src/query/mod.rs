//! `zepto-host query`: sends a query to one node, which asks the owners of the data.
//!
//! The answer is exact, or an error that names the owner that failed. With `--partial`, an answer
//! may lack the results of some owners; the JSON and standard error name them. A range is read and
//! printed page by page, so its length does not matter for memory.

mod depth;
mod many;
pub(crate) mod market;
pub(crate) mod out;
pub(crate) mod records;
mod rows;
pub(crate) mod show;
mod subject;
mod summary;
mod trades;

use core::ops::Range;
use core::time::Duration;

use clap::{Args, ValueEnum};
use jiff::tz::TimeZone;
use zepto_client::query::{Bar, BarLength, Calendar, CalendarError, KindSet, Period, Session};
use zepto_client::{Client, ClientError};
use zepto_console::remark;
use zepto_store::query::TimeRange;

use crate::cluster::ClusterArgs;
use crate::gaps::GapArgs;
use crate::selection::{ChosenTable, SelectionArgs, with_help};
use crate::star::StarArgs;
use many::Asked;
use market::MarketArgs;
use out::{Destination, Out};
use show::{MissingNodes, Pages};
use subject::Subject;
use zepto_console::argument::{parse_kinds, parse_offset, parse_wait, show_time_in};
use zepto_console::failure::Failure;

/// Query a cluster through any of its nodes
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host query summary --at localhost:9000 --json
  zepto-host query vwap spot:BTCUSDT --at localhost:9000 --from 2024-08-08T23:55:00Z
  zepto-host query ohlcv spot:BTCUSDT --at localhost:9000 --interval 1d --timezone Asia/Tokyo
  zepto-host query range spot:BTCUSDT --at localhost:9000 --kinds trade --limit 20
  zepto-host query ohlcv spot:BTCUSDT --at localhost:9000 --csv > bars.csv
  zepto-host query ohlcv 'spot:*' ESU4 --at localhost:9000 --interval 1m --csv
  zepto-host query count --at localhost:9000
  zepto-host query book spot:BTCUSDT --book levels --to 2024-08-08T23:55 --depth 10
  zepto-host query depth spot:BTCUSDT --book levels --interval 1s --depth 5 --csv
  zepto-host query quotes EURUSD --interval 1s --csv
  zepto-host query quotes IBM --venue N
  zepto-host query ohlcv IBM --interval 1mo --session 09:30-16:00 --timezone America/New_York
  zepto-host query ohlcv IBM --extended-hours
  zepto-host query ohlcv EURUSD --price mid --fill previous
  zepto-host query trades ESU4 --with-quotes --tolerance 1s --after 1s,5s --csv
  zepto-host query rows 'ES*' --table bars_1m --last --csv

Times are RFC 3339, such as 2024-08-08T23:55:00Z, 2024-08-08T23:55 or 2024-08-08, or nanoseconds
since 1970; seconds, milliseconds and microseconds since 1970 are refused. A range includes --from
but not --to. vwap, ohlcv and last use only trades unless --kinds is given. Ticks of size 0 count,
but have no price, and US trades count for what their sale conditions allow. Prices and sizes in
JSON are integers in units of 1e-9. A summary or count of all symbols is not a snapshot of one
moment. Lists and prefixes are read at one cut, and have a line of JSON for each symbol.
Rows have a line of JSON each, with their numbers as in CSV.")]
#[command(mut_args = with_help(
    "timezone",
    "Time zone of times that are written without one, of bars, and of times in text output, such \
     as America/New_York [default: UTC]"
))]
pub struct QueryArgs {
    /// The query
    #[arg(value_enum)]
    pub query: QueryName,
    /// Name of the symbol; without it, summary, count and rows cover all symbols. ohlcv, depth,
    /// quotes, trades, last and rows also take several names, and prefixes such as 'spot:*'
    #[arg(value_name = "SYMBOL")]
    pub symbols: Vec<String>,
    /// What a star means
    #[command(flatten)]
    pub star: StarArgs,
    /// The table and the event times
    #[command(flatten)]
    pub selection: SelectionArgs,
    /// Length of a bar, or time between books or quotes: 500ms, 1s, 1m, 1h, 1d, 1w (from Monday),
    /// 1mo [default: 1m; for quotes, each change]
    #[arg(long, value_name = "LENGTH")]
    pub interval: Option<Period>,
    /// Begin intervals this much later than at the full interval, midnight or Monday: 9h30m
    #[arg(long, value_name = "LENGTH", value_parser = parse_offset)]
    pub offset: Option<u64>,
    /// Only these hours of each day count for intervals, in --timezone: 09:30-16:00, or
    /// 09:30-11:30,13:00-15:00. Bars of trades also have the closing auction
    #[arg(long, value_name = "HOURS")]
    pub session: Option<Session>,
    /// Maximum number of bars (ohlcv), books (depth), quotes, trades, rows, or ticks (range) of
    /// each symbol [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
    /// Only the last of the rows of each symbol
    #[arg(long, conflicts_with = "limit")]
    pub last: bool,
    /// Kinds of ticks to include: trade, bid, ask, fill, clear, other, 0 to 254, or all
    #[arg(long, value_name = "KIND,...", value_parser = parse_kinds)]
    pub kinds: Option<KindSet>,
    /// Books, quotes and their bars
    #[command(flatten)]
    pub market: MarketArgs,
    /// The quotes of trades
    #[command(flatten)]
    pub join: trades::JoinArgs,
    /// Print CSV: exact decimals, and times in UTC. `feed` reads that of range and last
    #[arg(long, conflicts_with = "json")]
    pub csv: bool,
    /// Accept an answer that lacks the nodes that failed; it names them
    #[arg(long)]
    pub partial: bool,
    /// How long to wait for an answer
    #[arg(long, value_name = "LENGTH", default_value = "30s", value_parser = parse_wait)]
    pub timeout: Duration,
    /// What a loss means
    #[command(flatten)]
    pub gaps: GapArgs,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// The queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum QueryName {
    /// Counts, extremes, volume and vwap per symbol
    Summary,
    /// Number of ticks or rows
    Count,
    /// The last tick, or the last --count
    Last,
    /// Volume-weighted average price, rounded down to 1e-9
    Vwap,
    /// Bars: open, high, low, close, volume
    Ohlcv,
    /// The ticks themselves, in order
    Range,
    /// The order book from all ticks before --to
    Book,
    /// The best levels of the order book at each --interval
    Depth,
    /// The best bid and ask, at each change or at each --interval
    Quotes,
    /// The trades with their sides and ids, and --with-quotes
    Trades,
    /// The rows of a table with fields
    Rows,
}

const INTERVAL_DEFAULT: Period = Period::Length(BarLength::Interval(60_000_000_000));

impl QueryArgs {
    fn zone(&self) -> TimeZone {
        self.selection.zone()
    }

    /// Whether the query asks for the last tick of a symbol that it names in full.
    pub(crate) fn is_for_one_tick(&self) -> bool {
        let is_one_name = matches!(&self.symbols[..], [name] if !name.ends_with('*'));
        self.query == QueryName::Last && self.market.count.is_none() && is_one_name
    }

    pub(crate) fn times(&self) -> Result<TimeRange, Failure> {
        self.selection.times.range(&self.zone()).map_err(|why| usage(&why.to_string()))
    }

    fn calendar(&self) -> Result<Calendar, Failure> {
        let length = self.interval.unwrap_or(INTERVAL_DEFAULT);
        let offset = Duration::from_nanos(self.offset.unwrap_or(0));
        let zone = self.zone();
        let calendar = Calendar::of(length, offset, zone.iana_name().unwrap_or("UTC"));
        let calendar = calendar.map(|it| self.session.into_iter().fold(it, Calendar::during));
        calendar.map_err(|why| match why {
            CalendarError::Offset => usage(
                "--offset must be shorter than --interval: write how long after the full interval, \
                 midnight or Monday a bar begins",
            ),
            why => usage(&why.to_string()),
        })
    }

    pub(crate) fn failure(&self, error: &ClientError) -> Failure {
        Failure::of_client(&self.cluster.doing("query"), error)
    }
}

fn usage(text: &str) -> Failure {
    Failure::Usage(format!("query: {text}"))
}

/// Runs the command.
///
/// # Errors
/// The arguments are invalid, no node answers, or an owner failed.
pub async fn run(args: QueryArgs) -> Result<(), Failure> {
    check(&args)?;
    answer(&args, args.cluster.client()?, args.csv.then(Destination::standard)).await
}

/// Answers a query that is [checked](check): as records, or else as text or JSON on standard
/// output.
pub(crate) async fn answer(
    args: &QueryArgs,
    client: &Client,
    to: Option<Destination>,
) -> Result<(), Failure> {
    let client = args.gaps.client(client).within(args.timeout).at_venue(args.market.venue);
    let client = client.with_trades(args.market.trades());
    let client = &if args.partial { client.partial() } else { client };
    let wants_rows = args.query == QueryName::Rows;
    let chosen = ChosenTable::find_for(client, args.selection.table(), wants_rows).await;
    let chosen = chosen.map_err(|error| args.failure(&error))?;
    rows::check(args, &chosen)?;
    let table = chosen.number;
    let asked = Asked::of(args, client, table).await?;
    let records = to.zip(records::content(args, &chosen)).map(|(to, all)| Out::new(to, all));
    let out = records.as_ref();
    if let Asked::One(series) = &asked
        && args.is_for_one_tick()
        && !args.gaps.allow_gaps
    {
        let series = series.clone();
        last(&Subject { args, client, out, series, among: None }).await?;
        return records.map_or(Ok(()), Out::finish);
    }
    // Boxed, or a request for the last tick would copy the state of all other queries.
    let answer = Box::pin(async {
        match &asked {
            _ if args.query == QueryName::Rows => {
                rows::show(args, client, table, &asked, out).await
            }
            _ if args.query == QueryName::Count && chosen.with_fields.is_some() => {
                rows::count(args, client, table, &asked).await
            }
            Asked::All => all_symbols(args, client, table, out).await,
            Asked::Many(symbols) => many::show(args, client, table, symbols, out).await,
            Asked::One(series) => {
                let series = series.clone();
                one_symbol(&Subject { args, client, out, series, among: None }).await
            }
        }
    });
    let series = if let Asked::One(series) = &asked { Some(series) } else { None };
    args.gaps.check(client, series, &args.cluster.doing("query"), "answer", answer).await?;
    records.map_or(Ok(()), Out::finish)
}

/// Refuses flags that the query would ignore.
pub(crate) fn check(args: &QueryArgs) -> Result<(), Failure> {
    let refuse = |text: &str| Err(usage(text));
    many::check(args)?;
    let SelectionArgs { times, timezone, .. } = &args.selection;
    let selects = times.from.is_some() || times.to.is_some() || args.kinds.is_some();
    let is_rows = args.query == QueryName::Rows;
    if args.last && !is_rows {
        return refuse("--last is only for rows; the query `last` gives the last tick");
    }
    if args.symbols.is_empty() && !is_rows && (selects || timezone.is_some()) {
        return refuse(
            "--from, --to, --timezone and --kinds need a SYMBOL; without one, all ticks count",
        );
    }
    let has_intervals =
        matches!(args.query, QueryName::Ohlcv | QueryName::Depth | QueryName::Quotes);
    if (args.interval.is_some() || args.offset.is_some() || args.session.is_some())
        && !has_intervals
    {
        return refuse("--interval, --offset and --session are only for ohlcv, depth and quotes");
    }
    let is_list = has_intervals || matches!(args.query, QueryName::Range | QueryName::Trades);
    if args.limit.is_some() && !is_list && !is_rows {
        return refuse("--limit is only for ohlcv, depth, quotes, trades, rows and range");
    }
    market::check(args).and_then(|()| trades::check(args)).map_err(usage)?;
    if args.kinds.is_some() && args.query == QueryName::Summary {
        return refuse("a summary includes every kind; use count or vwap with --kinds");
    }
    if args.times()?.last_ns().is_none() {
        return refuse("--from is not before --to, so the range is empty");
    }
    if has_intervals {
        args.calendar()?;
    }
    Ok(())
}

/// Queries a summary or a count of all symbols of the table.
async fn all_symbols(
    args: &QueryArgs,
    client: &Client,
    table: u16,
    out: Option<&Out>,
) -> Result<(), Failure> {
    client.check_table(table).await.map_err(|error| args.failure(&error))?;
    let not_shown = |other: u16, symbols: u64| {
        if other != table && symbols > 0 {
            remark!(
                "zepto-host: {symbols} symbols of table {other} are not shown; add --table {other}"
            );
        }
    };
    if args.query == QueryName::Count {
        let totals = client.totals().await.map_err(|error| args.failure(&error))?;
        totals.tables.iter().for_each(|(other, count)| not_shown(*other, count.symbols));
        let ticks = totals.tables.get(&table).map_or(0, |count| count.ticks);
        return show::count(args, None, Some(ticks), &MissingNodes::warn(totals.missing));
    }
    let mut answer = client.summaries().await.map_err(|error| args.failure(&error))?;
    for rows in answer.rows.chunk_by(|a, b| a.0 == b.0) {
        not_shown(rows[0].0, rows.len() as u64);
    }
    answer.rows.retain(|(other, ..)| *other == table);
    answer.rows.dedup_by(|(_, name, more), (_, first, summary)| {
        (name == first).then(|| summary.merge(more)).is_some()
    });
    summary::show(args, out, &answer.rows, &MissingNodes::warn(answer.missing))
}

/// Runs a query about one symbol.
async fn one_symbol(subject: &Subject<'_>) -> Result<(), Failure> {
    let Subject { args, client, .. } = *subject;
    let symbol = &subject.series.symbol;
    let series = subject.series.clone();
    let TimeRange { from_ns, to_ns } = args.times()?;
    let range = from_ns..to_ns;
    let limit = args.limit.unwrap_or(u64::MAX);
    match args.query {
        QueryName::Summary => {
            let (summary, missing) = subject.result(client.summary(series, range).await)?;
            let named = summary.map(|summary| (subject.series.table, symbol.clone(), summary));
            summary::show(args, subject.out, named.as_slice(), &missing)
        }
        QueryName::Count => {
            let (ticks, missing) = subject.result(client.count(series, range).await)?;
            show::count(args, Some(symbol), ticks, &missing)
        }
        QueryName::Vwap => {
            let (aggregate, missing) = subject.result(client.aggregate(series, range).await)?;
            show::vwap(args, symbol, aggregate.as_ref(), &missing)
        }
        QueryName::Last => match args.market.count {
            Some(count) => market::last(subject, count).await,
            None => last(subject).await,
        },
        QueryName::Book => market::book(subject).await,
        QueryName::Depth => depth::show(subject).await,
        QueryName::Quotes => market::quotes(subject).await,
        QueryName::Trades => trades::show(subject).await,
        QueryName::Ohlcv => bars(subject, range, limit).await,
        QueryName::Range => ticks(subject, range, limit).await,
        QueryName::Rows => unreachable!("rows are printed for all their symbols at once"),
    }
}

/// Prints the last tick.
async fn last(subject: &Subject<'_>) -> Result<(), Failure> {
    let TimeRange { from_ns, to_ns } = subject.args.times()?;
    let last = subject.client.last(subject.series.clone(), from_ns..to_ns).await;
    let (last, missing) = subject.result(last)?;
    if last == Some(None) {
        market::note_unpriced(subject).await?;
    }
    show::last(subject, last.flatten(), &missing)
}

/// Prints up to `limit` bars, page by page.
async fn bars(subject: &Subject<'_>, range: Range<u64>, limit: u64) -> Result<(), Failure> {
    let Subject { args, client, ref series, .. } = *subject;
    let calendar = args.calendar()?;
    let zone = args.zone();
    let length = (calendar.period() != Period::Month).then(|| calendar.length_ns());
    let mut show = Pages::of_bars(subject, length);
    let bars = client.bars_with(series.clone(), range, calendar, args.market.bars(limit));
    let mut bars = bars.await.map_err(|error| subject.failure(&error))?;
    let mut has_prices = false;
    let missing = loop {
        let page = match subject.result(bars.next_page().await)? {
            (Some(Some(page)), _) => page,
            (_, missing) => break missing,
        };
        has_prices |= page
            .iter()
            .any(|Bar { aggregate, .. }| aggregate.count > 0 && aggregate.high.is_some());
        show.bars(&page)?;
    };
    market::warn_of(subject, bars.flaws());
    if !has_prices && missing.0.is_empty() {
        match args.market.price {
            None => market::note_unpriced(subject).await?,
            Some(_) => drop(market::note_venue(subject)),
        }
    }
    let more = bars
        .next_start_ns()
        .map(|next| show_time_in(next, &zone))
        .map(|next| format!("more bars follow; continue with --from {next}, or raise --limit"));
    show.end("next_start_ns", bars.next_start_ns().into(), more, &missing)
}

/// Prints up to `limit` ticks, page by page.
async fn ticks(subject: &Subject<'_>, range: Range<u64>, limit: u64) -> Result<(), Failure> {
    let mut show = Pages::of_ticks(subject);
    let mut ticks = subject.client.ticks(subject.series.clone(), range).limit(limit);
    let (has_more, missing) = loop {
        match subject.result(ticks.next_page().await)? {
            (Some(Some(page)), _) => show.ticks(&page)?,
            (page, missing) => break (page.is_some() && ticks.has_more(), missing),
        }
    };
    let more = "more ticks follow; raise --limit or narrow --from and --to";
    show.end("more", has_more.into(), has_more.then(|| more.into()), &missing)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        query: QueryArgs,
    }

    fn args(line: &str) -> Result<QueryArgs, Box<dyn core::error::Error>> {
        let words = ["query"].into_iter().chain(line.split(' '));
        let line = Line::try_parse_from(words)?;
        check(&line.query)?;
        Ok(line.query)
    }

    #[test]
    fn ignored_flags_are_refused() {
        let cases = [
            ("last --at h:1", "one symbol"),
            ("summary --at h:1 --from 2024-08-08T00:00:00Z", "need a SYMBOL"),
            ("count --at h:1 --kinds bid", "need a SYMBOL"),
            ("vwap A --at h:1 --interval 1s", "--interval"),
            ("vwap A --at h:1 --limit 5", "--limit"),
            ("summary A --at h:1 --kinds bid", "--kinds"),
            ("range A --at h:1 --from 0 --to 0", "empty"),
            ("range A --at h:1 --limit 0", "0"),
            ("range A --at h:1 --from yesterday", "RFC 3339"),
            ("range A --at h:1 --from 2024-08-09 --to 2024-08-08", "empty"),
            ("count --at h:1 --timezone Asia/Tokyo", "need a SYMBOL"),
            ("vwap A --at h:1 --from 2024-03-10T02:30 --timezone US/Eastern", "--from: 2024-"),
            ("vwap A --at h:1 --timezone Mars", "America/New_York"),
            ("vwap A --at h:1 --offset 1s", "--offset"),
            ("ohlcv A --at h:1 --offset 1m", "shorter than --interval"),
            ("ohlcv A --at h:1 --interval 60", "unit"),
            ("summary --at h:1 --csv --json", "--csv"),
            ("book A --at h:1 --from 2024-08-08", "--to"),
            ("book A --at h:1 --kinds bid", "--kinds"),
            ("book A --at h:1 --depth 0", "0"),
            ("quotes A --at h:1 --depth 5", "only for book"),
            ("quotes A --at h:1 --offset 1s", "need --interval"),
            ("quotes A --at h:1 --session 09:30-16:00", "need --interval"),
            ("vwap A --at h:1 --session 09:30-16:00", "--session"),
            ("ohlcv A --at h:1 --session 09:30", "two different times"),
            ("ohlcv A --at h:1 --interval 3mo", "1mo"),
            ("depth A --at h:1 --kinds bid", "--kinds"),
            ("quotes A --at h:1 --partial", "--partial"),
            ("ohlcv A --at h:1 --book top", "--price"),
            ("ohlcv A --at h:1 --price mid --kinds bid", "--kinds"),
            ("range A --at h:1 --fill empty", "only for ohlcv"),
            ("range A --at h:1 --count 2", "only for last"),
            ("book A B --at h:1", "takes one symbol"),
            ("vwap A --at h:1 --star name", "--star is only"),
            ("median A --at h:1", "vwap"),
        ];
        for (line, text) in cases {
            let error = args(line).unwrap_err().to_string();
            assert!(error.contains(text), "{line}: {error}");
        }
    }

    #[test]
    fn time_in_wrong_unit_names_flag() {
        for (flag, time, unit) in [
            ("--from", "1723161300", "seconds"),
            ("--to", "1723161360000", "milliseconds"),
            ("--to", "1723161360000000", "microseconds"),
        ] {
            let error = args(&format!("vwap A --at h:1 {flag} {time}")).unwrap_err().to_string();
            let expected = format!("invalid value '{time}' for '{flag} <TIME>': is in {unit}");
            assert!(error.contains(&expected), "{error}");
        }
    }

    #[test]
    fn valid_arguments_are_accepted() {
        for line in [
            "summary --at h:1 --json",
            "count --at h:1 --partial",
            "count A --at h:1 --kinds trade,200",
            "last A --at h:1 --kinds all",
            "vwap A --at h:1 --from 2024-08-08T00:00:00Z --to 1723161599999231384",
            "vwap A --at h:1 --from 0",
            "vwap A --at h:1 --from 2024-08-08T09:30 --timezone America/New_York",
            "ohlcv A --at h:1 --interval 500ms --limit 10",
            "ohlcv A --at h:1 --interval 1d --offset 9h30m --timezone America/New_York",
            "ohlcv A --at h:1 --interval 1w --offset 161h",
            "range A --at [::1]:9000 --table 3 --limit 5",
        ] {
            assert!(args(line).is_ok(), "{line}");
        }
    }
}
