//! The queries that the client answers from scans: books, quotes, and the last ticks.

use clap::{Args, ValueEnum};
use serde_json::{Value, json};
use zepto_client::market::{
    BarOptions, Book, BookKind, Fill, Flaws, Level, QuoteOptions, QuotePrice, Venue,
};
use zepto_client::query::{KindSet, TradeRule};
use zepto_console::argument::show_time_in;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::remark;
use zepto_console::table::{Table, or_dash};
use zepto_store::query::TimeRange;

use super::show::{MissingNodes, Pages, number, price, size};
use super::subject::Subject;
use super::{QueryArgs, QueryName, records};

/// Ticks that are printed at once.
const PAGE_TICKS: usize = 1000;
const RULES: &str = "--extended-hours or --all-trades counts more trades";

/// The flags of these queries, and of bars that need more than an owner gives.
#[derive(Args, Clone, Copy, Debug)]
pub struct MarketArgs {
    /// What a book is built from; needed where the ticks do not say it, or say several
    #[arg(long, value_enum, value_name = "TICKS")]
    pub book: Option<BookName>,
    /// Only this venue, by its letter or number in the file [default: all, with their best prices]
    #[arg(long, value_name = "CODE")]
    pub venue: Option<Venue>,
    /// Count every trade for prices and volume, whatever its sale conditions say
    #[arg(long)]
    pub all_trades: bool,
    /// Let US trades from before and after the regular hours set prices, too
    #[arg(long, conflicts_with = "all_trades")]
    pub extended_hours: bool,
    /// Maximum number of levels on each side of a book [default: all for book, 10 for depth]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub depth: Option<u32>,
    /// Make bars of the best quotes instead of trades
    #[arg(long, value_enum)]
    pub price: Option<PriceName>,
    /// Give each interval a bar
    #[arg(long, value_enum)]
    pub fill: Option<FillName>,
    /// Number of ticks of last, the oldest first
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub count: Option<u32>,
}

/// The values of `--book`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum BookName {
    /// Each bid or ask is the best price of its side
    Top,
    /// Each bid or ask is the new size of a price; with size 0, the level is gone
    Levels,
    /// The events of single orders, as in Databento's mbo
    Orders,
}

/// The values of `--price`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum PriceName {
    /// The best bid
    Bid,
    /// The best ask
    Ask,
    /// The middle of both
    Mid,
}

/// The values of `--fill`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum FillName {
    /// One without ticks repeats the last price
    Previous,
    /// One without ticks has no prices
    Empty,
}

impl From<BookName> for BookKind {
    fn from(name: BookName) -> Self {
        match name {
            BookName::Top => BookKind::Top,
            BookName::Levels => BookKind::Levels,
            BookName::Orders => BookKind::Orders,
        }
    }
}

impl MarketArgs {
    pub(super) fn kind(&self) -> Option<BookKind> {
        self.book.map(Into::into)
    }

    pub(super) fn trades(&self) -> TradeRule {
        match (self.all_trades, self.extended_hours) {
            (true, _) => TradeRule::All,
            (_, true) => TradeRule::ExtendedHours,
            _ => TradeRule::Eligible,
        }
    }

    pub(super) fn bars(&self, limit: u64) -> BarOptions {
        let fill = self.fill.map(|name| match name {
            FillName::Previous => Fill::Previous,
            FillName::Empty => Fill::Empty,
        });
        let price = self.price.map(|name| match name {
            PriceName::Bid => QuotePrice::Bid,
            PriceName::Ask => QuotePrice::Ask,
            PriceName::Mid => QuotePrice::Mid,
        });
        BarOptions { fill, price, book: self.kind(), limit: Some(limit) }
    }
}

/// Refuses flags that the query would ignore.
pub(super) fn check(args: &QueryArgs) -> Result<(), &'static str> {
    let MarketArgs { book, venue, depth, price, fill, count, .. } = args.market;
    let is = |query| args.query == query;
    let has_levels = is(QueryName::Book) || is(QueryName::Depth);
    let has_book = has_levels || is(QueryName::Quotes) || price.is_some();
    let has_book = has_book || args.join.with_quotes;
    let has_figures = [QueryName::Summary, QueryName::Vwap, QueryName::Ohlcv, QueryName::Last];
    let has_figures = has_figures.contains(&args.query) && price.is_none();
    let refusals = [
        (price.is_some() && !is(QueryName::Ohlcv), "--price is only for ohlcv"),
        (fill.is_some() && !is(QueryName::Ohlcv), "--fill is only for ohlcv"),
        (depth.is_some() && !has_levels, "--depth is only for book and depth"),
        (count.is_some() && !is(QueryName::Last), "--count is only for last"),
        (
            book.is_some() && !has_book,
            "--book is only for book, depth, quotes, --price and --with-quotes",
        ),
        (venue.is_some() && is(QueryName::Range), "range has all venues; use trades or quotes"),
        (
            venue.is_some() && is(QueryName::Count) && args.symbols.is_empty(),
            "a count of one venue needs a SYMBOL; summary has those of all symbols",
        ),
        (
            args.market.trades() != TradeRule::Eligible && !has_figures,
            "--all-trades and --extended-hours are only for summary, vwap, last and bars of trades",
        ),
        (args.kinds.is_some() && has_book, "books, quotes and their bars take no --kinds"),
        (
            args.selection.times.from.is_some() && is(QueryName::Book),
            "a book has all ticks before its time; name that with --to",
        ),
        (
            (args.offset.is_some() || args.session.is_some())
                && args.interval.is_none()
                && is(QueryName::Quotes),
            "--offset and --session need --interval",
        ),
        (
            args.partial
                && (has_book || is(QueryName::Trades) || fill.is_some() || count.is_some()),
            "this query needs the owner of its symbol; leave --partial out",
        ),
    ];
    refusals.into_iter().find(|(applies, _)| *applies).map_or(Ok(()), |(_, text)| Err(text))
}

/// Warns of the flaws of a book: that it is crossed, and those that the user has allowed.
pub(super) fn warn_of(subject: &Subject<'_>, flaws: Flaws) {
    for text in flaws.warnings(|time_ns| show_time_in(time_ns, &subject.args.zone())) {
        remark!("zepto-host: warning: {}", subject.about(&text));
    }
}

/// Says why an answer is empty, if that may be because of `--venue`. Returns whether it has.
pub(super) fn note_venue(subject: &Subject<'_>) -> bool {
    let Some(venue) = subject.args.market.venue else { return false };
    subject.note(&format!(
        "the venue {venue} has no such ticks; `query book --json` lists those of a book, and \
         ticks of futures and of consolidated quotes have none"
    ));
    true
}

/// Says why an answer has no price, if that is because of sizes, sale conditions or `--venue`.
pub(super) async fn note_unpriced(subject: &Subject<'_>) -> Result<(), Failure> {
    let Subject { args, client, ref series, .. } = *subject;
    let TimeRange { from_ns, to_ns } = args.times()?;
    let is_of_quotes = series.kinds.is_some_and(|kinds| kinds != KindSet::TRADES);
    let client = client.with_trades(TradeRule::Eligible);
    let (Some(all), _) = subject.result(client.aggregate(series.clone(), from_ns..to_ns).await)?
    else {
        return Ok(());
    };
    let ticks = format::counted(all.count, "tick");
    let has_sizes = async || {
        let unlimited =
            client.with_trades(TradeRule::All).aggregate(series.clone(), from_ns..to_ns).await;
        unlimited.is_ok_and(|all| all.size > 0)
    };
    if all.count == 0 {
        note_venue(subject);
    } else if all.size == 0 && !has_sizes().await {
        let hint = if is_of_quotes {
            "for bars of quotes, write --price bid, ask or mid instead of --kinds"
        } else {
            "`query range` shows such ticks"
        };
        subject.note(&format!("no price counts, because of {ticks} of size 0; {hint}"));
    } else if all.last.is_none() {
        subject
            .note(&format!("no price counts, because of the sale conditions of {ticks}; {RULES}"));
    }
    Ok(())
}

pub(super) async fn last(subject: &Subject<'_>, count: u32) -> Result<(), Failure> {
    let Subject { args, client, ref series, .. } = *subject;
    let TimeRange { from_ns, to_ns } = args.times()?;
    let ticks = client.last_n(series.clone(), from_ns..to_ns, count as usize).await;
    let ticks = ticks.map_err(|error| args.failure(&error))?;
    if ticks.is_empty() {
        note_unpriced(subject).await?;
    }
    let mut show = Pages::of_ticks(subject);
    ticks.chunks(PAGE_TICKS).try_for_each(|page| show.ticks(page))?;
    show.end("count", ticks.len().into(), None, &MissingNodes::default())
}

pub(super) async fn quotes(subject: &Subject<'_>) -> Result<(), Failure> {
    let Subject { args, client, ref series, .. } = *subject;
    let TimeRange { from_ns, to_ns } = args.times()?;
    let every = args.interval.map(|_| args.calendar()).transpose()?;
    let options = QuoteOptions { book: args.market.kind(), every, limit: args.limit };
    let failed = |error| subject.failure(&error);
    let mut quotes =
        client.quotes(series.clone(), from_ns..to_ns, options).await.map_err(failed)?;
    let mut show = Pages::of_quotes(subject);
    let mut is_empty = true;
    while let Some(page) = quotes.next_page().await.map_err(failed)? {
        is_empty &= page.is_empty();
        show.quotes(&page)?;
    }
    let has_more = quotes.next_ns().is_some();
    warn_of(subject, quotes.flaws());
    if is_empty {
        note_venue(subject);
    }
    let more =
        has_more.then(|| "more quotes follow; raise --limit or narrow --from and --to".into());
    show.end("more", has_more.into(), more, &MissingNodes::default())
}

pub(super) async fn book(subject: &Subject<'_>) -> Result<(), Failure> {
    let Subject { args, client, ref series, .. } = *subject;
    let book = client.book(series.clone(), ..args.times()?.to_ns, args.market.kind()).await;
    let book = book.map_err(|error| subject.failure(&error))?;
    warn_of(subject, book.flaws());
    let is_empty = book.bids().chain(book.asks()).next().is_none();
    if is_empty && (book.changed_ns().is_some() || !note_venue(subject)) {
        remark!("zepto-host: the book is empty; if it should not be, check --to and --book");
    }
    let depth = args.market.depth.map_or(usize::MAX, |depth| depth as usize);
    if let Some(out) = subject.out {
        let levels = book_rows(&book, depth).map(|(side, rank, it)| records::level(side, rank, it));
        return out.write(|encoder| encoder.records(levels));
    }
    format::print(&if args.cluster.json {
        format!("{}\n", book_json(&series.symbol, &book, depth))
    } else {
        book_table(&book, depth)
    })
}

pub(crate) fn book_json(symbol: &str, book: &Book, depth: usize) -> Value {
    let mut venues = Vec::from_iter(book.venues());
    venues.sort_unstable();
    json!({
        "symbol": symbol,
        "time_ns": book.changed_ns(),
        "has_beginning": book.has_beginning(),
        "is_crossed": book.flaws().crossed_ns.is_some(),
        "venues": Value::from_iter(venues.iter().map(Venue::to_string)),
        "bids": Value::from_iter(book.bids().take(depth).map(level_json)),
        "asks": Value::from_iter(book.asks().take(depth).map(level_json)),
    })
}

/// Each level with its side, and its rank there from 1 on.
fn book_rows(book: &Book, depth: usize) -> impl Iterator<Item = (&'static str, u64, Level)> {
    let bids = (1..).zip(book.bids().take(depth)).map(|(rank, level)| ("bid", rank, level));
    bids.chain((1..).zip(book.asks().take(depth)).map(|(rank, level)| ("ask", rank, level)))
}

pub(crate) fn book_table(book: &Book, depth: usize) -> String {
    Table::of(book_rows(book, depth))
        .left("SIDE", |(side, ..)| *side)
        .right("LEVEL", |(_, at, _)| *at)
        .right("PRICE", |(.., level)| price(Some(level.price)))
        .right("SIZE", |(.., level)| size(level.size))
        .right("ORDERS", |(.., level)| or_dash(level.orders))
        .text()
}

pub(super) fn level_json(level: Level) -> Value {
    json!({"price_1e9": level.price, "size_1e9": number(level.size), "orders": level.orders})
}
