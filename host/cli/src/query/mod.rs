//! `zepto-host query`: sends a query to one node, which asks the owners of the data.
//!
//! The answer is exact, or an error that names the owner that failed. With `--partial`, an answer
//! may lack the results of some owners; the JSON and standard error name them. A range is read and
//! printed page by page, so `--limit` bounds its length, not memory.

mod bars;
mod calendar;
mod show;

use core::time::Duration;
use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use jiff::tz::TimeZone;
use zepto_client::message::{
    Answer, AnswerBody, Gaps, Missing, PartialResult, Query, QueryKind, Request, Response,
    SeriesQuery,
};
use zepto_client::{ask_once, unexpected};
use zepto_core::limits::RANGE_ROWS_MAX;
use zepto_core::slot;
use zepto_store::query::{KindSet, Summary, TimeRange};

use crate::gaps;
use calendar::{BarLength, Calendar, parse_bar_length};
use show::MissingNodes;
use zepto_console::argument::{
    TableArgs, WrittenTime, parse_interval, parse_kinds, parse_time, parse_wait, parse_zone,
};
use zepto_console::failure::Failure;
use zepto_console::secret::SecretArgs;

/// Query a cluster through any of its nodes
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host query summary --at localhost:9000 --json
  zepto-host query vwap spot:BTCUSDT --at localhost:9000 --from 2024-08-08T23:55:00Z
  zepto-host query ohlcv spot:BTCUSDT --at localhost:9000 --interval 1d --timezone Asia/Tokyo
  zepto-host query range spot:BTCUSDT --at localhost:9000 --kinds trade --limit 20
  zepto-host query count --at localhost:9000

Times are RFC 3339, such as 2024-08-08T23:55:00Z, 2024-08-08T23:55 or 2024-08-08, or nanoseconds
since 1970; seconds, milliseconds and microseconds since 1970 are refused. A range includes --from
but not --to. vwap, ohlcv and last use only trades unless --kinds is given. Ticks of size 0 count,
but have no price. Prices and sizes in JSON are integers in units of 1e-9. An answer about several
symbols is not a snapshot of one moment.")]
pub struct QueryArgs {
    /// The query
    #[arg(value_enum)]
    pub query: QueryName,
    /// Name of the symbol; without it, summary and count cover all symbols
    pub symbol: Option<String>,
    /// Address of a node, host:port
    #[arg(long, value_name = "ADDR")]
    pub at: String,
    /// The table
    #[command(flatten)]
    pub table: TableArgs,
    /// Start of the time range (inclusive)
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<WrittenTime>,
    /// End of the time range (exclusive)
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub to: Option<WrittenTime>,
    /// Time zone of times that are written without one, of bars, and of times in text output, such
    /// as America/New_York [default: UTC]
    #[arg(long, value_name = "ZONE", value_parser = parse_zone)]
    pub timezone: Option<TimeZone>,
    /// Length of an ohlcv bar: 500ms, 1s, 1m, 1h, 1d, 1w (from Monday) [default: 1m]
    #[arg(long, value_name = "LENGTH", value_parser = parse_bar_length)]
    pub interval: Option<BarLength>,
    /// Begin ohlcv bars this much later than at the full interval, midnight or Monday: 9h30m
    #[arg(long, value_name = "LENGTH", value_parser = parse_interval)]
    pub offset: Option<u64>,
    /// Maximum number of bars (ohlcv) or ticks (range) [default: 1000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
    /// Kinds of ticks to include: trade, bid, ask, fill, clear, other, 0 to 254, or all
    #[arg(long, value_name = "KIND,...", value_parser = parse_kinds)]
    pub kinds: Option<KindSet>,
    /// Accept an answer that lacks the nodes that failed; it names them
    #[arg(long)]
    pub partial: bool,
    /// How long to wait for an answer
    #[arg(long, value_name = "LENGTH", default_value = "30s", value_parser = parse_wait)]
    pub timeout: Duration,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    /// The cluster secret
    #[command(flatten)]
    pub secret: SecretArgs,
}

/// The queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum QueryName {
    /// Counts, extremes, volume and vwap per symbol
    Summary,
    /// Number of ticks
    Count,
    /// The last tick
    Last,
    /// Volume-weighted average price, rounded down to 1e-9
    Vwap,
    /// Bars: open, high, low, close, volume
    Ohlcv,
    /// The ticks themselves, in order
    Range,
}

const LIMIT_DEFAULT: u64 = 1000;
const INTERVAL_DEFAULT: BarLength = BarLength::Interval(60_000_000_000);

impl QueryArgs {
    fn zone(&self) -> TimeZone {
        self.timezone.clone().unwrap_or(TimeZone::UTC)
    }

    fn times(&self) -> Result<TimeRange, Failure> {
        let zone = self.zone();
        let read = |flag, time: Option<WrittenTime>, default| match time {
            Some(time) => time.nanoseconds(&zone).map_err(|why| usage(&format!("{flag}: {why}"))),
            None => Ok(default),
        };
        let from_ns = read("--from", self.from, 0)?;
        Ok(TimeRange { from_ns, to_ns: read("--to", self.to, TimeRange::NO_END)? })
    }

    fn calendar(&self) -> Result<Calendar, Failure> {
        let length = self.interval.unwrap_or(INTERVAL_DEFAULT);
        Calendar::new(length, self.offset.unwrap_or(0), self.zone()).map_err(|why| usage(&why))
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
    let before = ask_gaps(&args).await?;
    let warn = |text: &str| eprintln!("zepto-host: warning: the answer may be incomplete: {text}");
    // A known gap comes first, because the output may end early.
    let known = gaps::describe(&before).inspect(|text| warn(text));
    match (args.query, args.symbol.clone()) {
        (QueryName::Summary | QueryName::Count, None) => all_symbols(&args).await,
        (QueryName::Ohlcv, Some(symbol)) => bars::bars(&args, &symbol).await,
        (QueryName::Range, Some(symbol)) => range(&args, &symbol).await,
        (_, Some(symbol)) => one_symbol(&args, &symbol).await,
        (_, None) => Err(usage("SYMBOL is missing")),
    }?;
    if known.is_none() {
        // Partitions may have come back empty meanwhile.
        match ask_gaps(&args).await {
            Ok(after) => gaps::describe_between(&before, &after).iter().for_each(|text| warn(text)),
            Err(failure) => warn(&format!("the check for lost ticks failed: {failure}")),
        }
    }
    Ok(())
}

/// The acknowledged ticks that an answer would lack now.
async fn ask_gaps(args: &QueryArgs) -> Result<Gaps, Failure> {
    let series = args.symbol.clone().map(|symbol| (args.table.table, symbol));
    let request = Request::Gaps { series };
    let response = ask_once(&args.at, args.secret.read()?, &request, args.timeout).await;
    gaps::of(response).map_err(|error| Failure::of_client(&doing(args), &error))
}

/// Refuses flags that the query would ignore.
fn check(args: &QueryArgs) -> Result<(), Failure> {
    let refuse = |text: &str| Err(usage(text));
    let over_all = matches!(args.query, QueryName::Summary | QueryName::Count);
    if args.symbol.is_none() && !over_all {
        return refuse("this query is about one symbol; add its name");
    }
    let selects = args.from.is_some() || args.to.is_some() || args.kinds.is_some();
    if args.symbol.is_none() && (selects || args.timezone.is_some()) {
        return refuse(
            "--from, --to, --timezone and --kinds need a SYMBOL; without one, all ticks count",
        );
    }
    if (args.interval.is_some() || args.offset.is_some()) && args.query != QueryName::Ohlcv {
        return refuse("--interval and --offset are only for ohlcv");
    }
    if args.limit.is_some() && !matches!(args.query, QueryName::Ohlcv | QueryName::Range) {
        return refuse("--limit is only for ohlcv and range");
    }
    if args.kinds.is_some() && args.query == QueryName::Summary {
        return refuse("a summary includes every kind; use count or vwap with --kinds");
    }
    if args.times()?.last_ns().is_none() {
        return refuse("--from is not before --to, so the range is empty");
    }
    if args.query == QueryName::Ohlcv {
        args.calendar()?;
    }
    Ok(())
}

fn doing(args: &QueryArgs) -> String {
    format!("query at {}", args.at)
}

async fn ask(args: &QueryArgs, ask: QueryKind) -> Result<Answer, Failure> {
    let request = Request::Query(Query { ask, partial: args.partial });
    let secret = args.secret.read()?;
    let answer = match ask_once(&args.at, secret, &request, args.timeout).await {
        Ok(Response::Answer(answer)) => Ok(answer),
        Ok(other) => Err(unexpected(&other)),
        Err(error) => Err(error),
    };
    answer.map_err(|error| Failure::of_client(&doing(args), &error))
}

/// The result of the owner, or the nodes that failed.
async fn ask_series(
    args: &QueryArgs,
    symbol: &str,
    range: TimeRange,
    of: SeriesQuery,
) -> Result<Result<PartialResult, Vec<Missing>>, Failure> {
    let series =
        QueryKind::Series { table: args.table.table, symbol: symbol.to_owned(), range, of };
    let answer = ask(args, series).await?;
    match answer.body {
        AnswerBody::Series(Some(part)) => Ok(Ok(part)),
        AnswerBody::Series(None) => Ok(Err(answer.missing)),
        AnswerBody::Summaries(_) => Err(wrong_answer(args)),
    }
}

fn wrong_answer(args: &QueryArgs) -> Failure {
    Failure::failed(&doing(args), "the answer does not match the query")
}

/// Queries a summary or a count of all symbols of the table.
async fn all_symbols(args: &QueryArgs) -> Result<(), Failure> {
    let answer = ask(args, QueryKind::Summary).await?;
    let AnswerBody::Summaries(rows) = answer.body else { return Err(wrong_answer(args)) };
    let mut others = BTreeMap::<u16, u64>::new();
    let mut answers = BTreeMap::<String, Summary>::new();
    for (table, name, summary) in rows {
        if table == args.table.table {
            answers.entry(name).or_default().merge(&summary);
        } else {
            *others.entry(table).or_default() += 1;
        }
    }
    for (table, symbols) in others {
        eprintln!(
            "zepto-host: {symbols} symbols of table {table} are not shown; add --table {table}"
        );
    }
    let missing = MissingNodes::warn(answer.missing);
    match args.query {
        QueryName::Count => {
            let ticks = answers.values().map(|summary| summary.ticks).sum();
            show::count(args, None, Some(ticks), &missing)
        }
        _ => show::summary(args, &answers, &missing),
    }
}

/// Runs a query about one symbol that has a single result.
async fn one_symbol(args: &QueryArgs, symbol: &str) -> Result<(), Failure> {
    let kinds = args.kinds.unwrap_or(KindSet::TRADES);
    let of = match args.query {
        QueryName::Last => SeriesQuery::Last(kinds),
        QueryName::Vwap => SeriesQuery::Aggregate(kinds),
        QueryName::Count if args.kinds.is_some() => SeriesQuery::Aggregate(kinds),
        _ => SeriesQuery::Summary,
    };
    let (part, missing) = match ask_series(args, symbol, args.times()?, of).await? {
        Ok(part) => (Some(part), MissingNodes::default()),
        Err(missing) => (None, MissingNodes::warn(missing)),
    };
    match (args.query, part) {
        (QueryName::Summary, Some(PartialResult::Summary(summary))) => {
            show::summary(args, &BTreeMap::from([(symbol.to_owned(), summary)]), &missing)
        }
        (QueryName::Summary, None) => show::summary(args, &BTreeMap::new(), &missing),
        (QueryName::Count, Some(PartialResult::Summary(summary))) => {
            show::count(args, Some(symbol), Some(summary.ticks), &missing)
        }
        (QueryName::Count, Some(PartialResult::Aggregate(some))) => {
            show::count(args, Some(symbol), Some(some.count), &missing)
        }
        (QueryName::Count, None) => show::count(args, Some(symbol), None, &missing),
        (QueryName::Vwap, Some(PartialResult::Aggregate(aggregate))) => {
            show::vwap(args, symbol, Some(&aggregate), &missing)
        }
        (QueryName::Vwap, None) => show::vwap(args, symbol, None, &missing),
        (QueryName::Last, Some(PartialResult::Last(last))) => {
            show::last(args, symbol, last.as_ref().map(slot::tick_of), &missing)
        }
        (QueryName::Last, None) => show::last(args, symbol, None, &missing),
        _ => Err(wrong_answer(args)),
    }
}

async fn range(args: &QueryArgs, symbol: &str) -> Result<(), Failure> {
    let kinds = args.kinds.unwrap_or(KindSet::ALL);
    let mut left = args.limit.unwrap_or(LIMIT_DEFAULT);
    let (times, mut after) = (args.times()?, None);
    let mut show = show::Ticks::new(args, symbol);
    loop {
        // Kinds are filtered here, so a page may have fewer ticks than requested.
        let wanted = if kinds == KindSet::ALL { left } else { RANGE_ROWS_MAX as u64 };
        let limit = wanted.min(RANGE_ROWS_MAX as u64) as u32;
        match ask_series(args, symbol, times, SeriesQuery::Range { after, limit }).await? {
            Ok(PartialResult::Range { ticks, next }) => {
                let ticks = ticks.iter().map(slot::tick_of).filter(|t| kinds.contains(t.kind));
                let mut ticks: Vec<_> = ticks.collect();
                let is_cut = ticks.len() as u64 > left;
                ticks.truncate(usize::try_from(left).unwrap_or(usize::MAX));
                show.page(&ticks)?;
                left -= ticks.len() as u64;
                match next {
                    Some(next) if left > 0 && after < Some(next) => after = Some(next),
                    next => return show.end(is_cut || next.is_some(), &MissingNodes::default()),
                }
            }
            Ok(_) => return Err(wrong_answer(args)),
            Err(missing) => return show.end(false, &MissingNodes::warn(missing)),
        }
    }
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

    fn args(line: &str) -> Result<QueryArgs, String> {
        let words = ["query"].into_iter().chain(line.split(' '));
        let line = Line::try_parse_from(words).map_err(|error| error.to_string())?;
        check(&line.query).map_err(|error| error.to_string())?;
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
            ("median A --at h:1", "vwap"),
            ("summary", "--at"),
        ];
        for (line, text) in cases {
            let error = args(line).unwrap_err();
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
            let error = args(&format!("vwap A --at h:1 {flag} {time}")).unwrap_err();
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
