//! `zepto-host query trades`: trades with their sides and ids, and with their quotes.

use core::time::Duration;

use clap::Args;
use jiff::tz::TimeZone;
use serde_json::{Value, json};
use zepto_abi::Tick;
use zepto_client::market::word::{conditions_of, id_of, side_of};
use zepto_client::market::{JoinOptions, Quote, TradeOptions, Venue};
use zepto_client::query::Eligibility;
use zepto_console::argument::{parse_wait, show_time_in};
use zepto_console::failure::Failure;
use zepto_console::table::{Table, or_dash};
use zepto_export::records::{Cell, Column, Holds};
use zepto_store::query::{TimeRange, price_of};

use super::records::{self, Heading};
use super::show::{MissingNodes, Pages, price, quote_json, size};
use super::subject::Subject;
use super::{QueryArgs, QueryName, market};

/// The flags that give trades their quotes and conditions.
#[derive(Args, Clone, Debug)]
pub struct JoinArgs {
    /// Give each trade the best bid and ask from before its time
    #[arg(long)]
    pub with_quotes: bool,
    /// Add the venue and the sale conditions of each trade, and what it counts for
    #[arg(long)]
    pub with_conditions: bool,
    /// Leave a quote out if the last tick of its book is older than this
    #[arg(long, value_name = "LENGTH", requires = "with_quotes", value_parser = parse_wait)]
    pub tolerance: Option<Duration>,
    /// Add the quotes at these times after each trade, for markouts: 1s,5s
    #[arg(long, value_name = "LENGTH,...", requires = "with_quotes", value_delimiter = ',')]
    #[arg(value_parser = parse_wait)]
    pub after: Vec<Duration>,
}

/// A trade, and its quotes.
struct Row {
    trade: Tick,
    /// With `--with-quotes`: the quote before the trade, and one for each time of `--after`.
    quotes: Vec<Quote>,
    /// With `--with-conditions`.
    sale: Option<SaleColumns>,
}

struct SaleColumns {
    venue: Option<String>,
    conditions: Option<String>,
    eligibility: Eligibility,
}

impl SaleColumns {
    const HEADINGS: [Heading; 5] = [
        ("venue", Holds::Text),
        ("conditions", Holds::Text),
        ("sets_last", Holds::Flag),
        ("sets_high_low", Holds::Flag),
        ("adds_volume", Holds::Flag),
    ];

    fn of(trade: &Tick) -> Self {
        Self {
            venue: Venue::of(trade).map(|venue| venue.to_string()),
            conditions: conditions_of(trade).map(|conditions| conditions.to_string()),
            eligibility: Eligibility::of(trade),
        }
    }

    fn cells(&self) -> impl Iterator<Item = Cell> {
        let Eligibility { last, range, volume } = self.eligibility;
        let texts = [&self.venue, &self.conditions].map(|it| it.clone().map(Cell::Text).into());
        texts.into_iter().chain([last, range, volume].map(Cell::Flag))
    }

    fn counts_for(&self) -> String {
        let Eligibility { last, range, volume } = self.eligibility;
        let all = [(last, "last"), (range, "high/low"), (volume, "volume")];
        let names = Vec::from_iter(all.iter().filter(|(is, _)| *is).map(|(_, name)| *name));
        if names.is_empty() { "nothing".into() } else { names.join(", ") }
    }
}

/// Refuses flags that the query would ignore.
pub(super) fn check(args: &QueryArgs) -> Result<(), &'static str> {
    match args.query == QueryName::Trades {
        false if args.join.with_quotes => Err("--with-quotes is only for trades"),
        false if args.join.with_conditions => Err("--with-conditions is only for trades"),
        true if args.kinds.is_some() => Err("trades take no --kinds; use range"),
        _ => Ok(()),
    }
}

fn join_options(args: &QueryArgs) -> Option<JoinOptions> {
    let JoinArgs { with_quotes, tolerance, after, .. } = args.join.clone();
    with_quotes.then(|| JoinOptions { book: args.market.kind(), tolerance, after })
}

/// The columns of the records.
pub(super) fn columns(args: &QueryArgs) -> Vec<Column> {
    use Holds::{Count, Decimal, Text, Time};
    let of_trade = [("price", Decimal), ("size", Decimal), ("side", Text), ("id", Count)];
    let of_sale = if args.join.with_conditions { &SaleColumns::HEADINGS[..] } else { &[] };
    let mut columns = records::columns(&[&[records::SYMBOL, records::TIME], &of_trade, of_sale]);
    for ending in join_options(args).as_ref().map(JoinOptions::endings).unwrap_or_default() {
        let named = |it: Column| Column { name: format!("{}{ending}", it.name).into(), ..it };
        let of_quote = records::columns(&[&[("quote_time", Time)], &records::SIDES]);
        columns.extend(of_quote.into_iter().map(named));
    }
    columns
}

pub(super) async fn show(subject: &Subject<'_>) -> Result<(), Failure> {
    let Subject { args, client, ref series, .. } = *subject;
    let TimeRange { from_ns, to_ns } = args.times()?;
    let quotes = join_options(args);
    let endings = quotes.as_ref().map(JoinOptions::endings).unwrap_or_default();
    let options = TradeOptions { quotes, limit: args.limit };
    let failed = |error| subject.failure(&error);
    let mut trades =
        client.trades(series.clone(), from_ns..to_ns, options).await.map_err(failed)?;
    let mut show = Pages::new(subject, "\"trades\"");
    let mut is_empty = true;
    while let Some(page) = trades.next_page().await.map_err(failed)? {
        is_empty &= page.trades.is_empty();
        let quotes = |at: usize| page.quotes.iter().map(|all| all[at]).collect();
        let row = |(at, trade): (usize, &Tick)| {
            let sale = args.join.with_conditions.then(|| SaleColumns::of(trade));
            Row { trade: *trade, quotes: quotes(at), sale }
        };
        let rows = Vec::from_iter(page.trades.iter().enumerate().map(row));
        let object = |row: &Row| object(row, &endings);
        show.page(&rows, object, record, |rows, zone| table(rows, &endings, zone))?;
    }
    market::warn_of(subject, trades.flaws());
    if is_empty {
        market::note_venue(subject);
    }
    let has_more = trades.next_ns().is_some();
    let more = "more trades follow; raise --limit or narrow --from and --to";
    show.end("more", has_more.into(), has_more.then(|| more.into()), &MissingNodes::default())
}

fn object(Row { trade, quotes, sale }: &Row, endings: &[String]) -> Value {
    let mut object = json!({
        "time_ns": trade.event_time_ns,
        "sequence": trade.sequence,
        "price_1e9": price_of(trade),
        "size_1e9": trade.size,
        "side": side_of(trade),
        "id": id_of(trade),
    });
    if let Some(SaleColumns { venue, conditions, eligibility }) = sale {
        object["venue"] = json!(venue);
        object["conditions"] = json!(conditions);
        object["sets_last"] = eligibility.last.into();
        object["sets_high_low"] = eligibility.range.into();
        object["adds_volume"] = eligibility.volume.into();
    }
    for (quote, ending) in quotes.iter().zip(endings) {
        object[format!("quote{ending}")] = quote.present().map_or(Value::Null, quote_json);
    }
    object
}

fn record(symbol: &str, Row { trade, quotes, sale }: &Row) -> Vec<Cell> {
    let mut cells = vec![
        Cell::text(symbol),
        Cell::Time(trade.event_time_ns),
        records::price(price_of(trade)),
        Cell::size(trade.size.into()),
        side_of(trade).map(Cell::text).into(),
        id_of(trade).map(Cell::Count).into(),
    ];
    cells.extend(sale.iter().flat_map(SaleColumns::cells));
    for quote in quotes {
        cells.push(quote.present().map(|it| Cell::Time(it.time_ns)).into());
        cells.extend(records::sides(quote));
    }
    cells
}

fn table<'a>(rows: &'a [Row], endings: &[String], zone: &TimeZone) -> Table<&'a Row> {
    let mut table = Table::of(rows)
        .left("TIME                          ", |row| show_time_in(row.trade.event_time_ns, zone))
        .right("PRICE", |row| price(price_of(&row.trade)))
        .right("SIZE", |row| size(row.trade.size.into()))
        .left("SIDE", |row| or_dash(side_of(&row.trade)))
        .right("ID", |row| or_dash(id_of(&row.trade)));
    if rows.iter().any(|row| row.sale.is_some()) {
        let text = |row: &Row, of: fn(&SaleColumns) -> Option<String>| {
            or_dash(row.sale.as_ref().and_then(of))
        };
        table = table
            .left("VENUE", |row| text(row, |sale| sale.venue.clone()))
            .left("CONDITIONS", |row| text(row, |sale| sale.conditions.clone()))
            .left("COUNTS FOR", |row| text(row, |sale| Some(sale.counts_for())));
    }
    for (at, ending) in endings.iter().enumerate() {
        let ending = ending.replace('_', " +");
        table = table
            .right(&format!("BID{ending}"), |row| price(row.quotes[at].bid.map(|it| it.0)))
            .right(&format!("ASK{ending}"), |row| price(row.quotes[at].ask.map(|it| it.0)));
    }
    table
}
