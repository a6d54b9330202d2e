//! The bars, the book and the newest ticks of one symbol. Prices and sizes are exact decimal text.

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};
use zepto_client::market::{BarOptions, BookError, BookKind, Level, MarketError, QuotePrice, word};
use zepto_client::query::{Bar, Calendar, CalendarError, KindSet, Series, price_of, show_kind};
use zepto_client::scan::TimeRange;
use zepto_client::tables::{TableError, TableRef, refused};
use zepto_client::{Client, ClientError, Kind, Tick};
use zepto_feed::decimal::Units;

/// How many bars, ticks, and levels of each side the page shows.
const BARS: u64 = 120;
const TICKS: usize = 20;
const DEPTH: usize = 10;
/// Most orders and levels of a book, because the book is built in the node's memory.
const BOOK_ENTRIES_MAX: usize = 500_000;

/// The query string of a request about a symbol.
#[derive(Debug, Deserialize)]
pub struct SymbolQuery {
    /// The name.
    pub symbol: String,
    /// The table, as it was given.
    #[serde(default, rename = "table")]
    given: TableRef,
    /// Its number, after [`Self::find_table`].
    #[serde(skip)]
    number: u16,
    interval: Option<String>,
    book: Option<BookName>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum BookName {
    Top,
    Levels,
    Orders,
}

impl SymbolQuery {
    /// Looks up the table, and returns its number. Call it before any question.
    ///
    /// # Errors
    /// No table has the name. One that the reader may not see gives the same error.
    pub async fn find_table(
        &mut self,
        client: &Client,
        may_see: impl Fn(u16) -> bool,
    ) -> Result<u16, ClientError> {
        self.number = client.table_number(&self.given).await?;
        match &self.given {
            TableRef::Name(name) if !may_see(self.number) => {
                Err(refused(&TableError::Unknown(name.clone())))
            }
            _ => Ok(self.number),
        }
    }

    fn series(&self, kinds: Option<KindSet>) -> Series {
        Series { table: self.number, symbol: self.symbol.clone(), kinds }
    }

    fn book_kind(&self) -> Option<BookKind> {
        self.book.map(|name| match name {
            BookName::Top => BookKind::Top,
            BookName::Levels => BookKind::Levels,
            BookName::Orders => BookKind::Orders,
        })
    }

    /// The calendar of its bars, in UTC.
    ///
    /// # Errors
    /// The interval is no length of a bar.
    pub fn calendar(&self) -> Result<Calendar, CalendarError> {
        Calendar::new(self.interval.as_deref().unwrap_or("1m").parse()?, Default::default(), "UTC")
    }

    /// The newest ticks, and what answers about the symbol may lack.
    ///
    /// # Errors
    /// Those of a query.
    pub async fn ticks(&self, client: &Client) -> Result<Value, ClientError> {
        let series = self.series(Some(KindSet::ALL));
        let gaps = client.check_gaps(Some(&series)).await?;
        let ticks = client.last_matching(series, TimeRange::ALL, TICKS, |_| true).await?;
        let warning = gaps.end().await.or(gaps.known);
        Ok(json!({ "ticks": Vec::from_iter(ticks.iter().rev().map(tick)), "warning": warning }))
    }

    /// The bars up to the last trade. A symbol with only best prices gets those of its mid price.
    ///
    /// # Errors
    /// Those of a query.
    pub async fn bars(&self, client: &Client, calendar: Calendar) -> Result<Value, ClientError> {
        let mut options = BarOptions { limit: Some(BARS), ..BarOptions::default() };
        let mut last = client.last(self.series(None), ..).await?;
        if last.is_none() {
            let quotes = self.series(Some(KindSet::of(Kind::BID).union(KindSet::of(Kind::ASK))));
            let is_top = |it: &Tick| BookKind::of(it).or(self.book_kind()) == Some(BookKind::Top);
            last = client.last(quotes, ..).await?.filter(is_top);
            options.price = Some(QuotePrice::Mid);
            options.book = Some(BookKind::Top);
        }
        let Some(last) = last else {
            return Ok(note("Bars need trades with a size, or ticks that are best prices."));
        };
        let length_ns = calendar.length_ns();
        let from_ns = last.event_time_ns.saturating_sub(length_ns.saturating_mul(BARS - 1));
        let times = calendar.start_of(from_ns)..;
        let read = async {
            client.bars_with(self.series(None), times, calendar, options).await?.all().await
        };
        or_note(read.await.map(|bars| {
            json!({
                "bars": Vec::from_iter(bars.iter().filter_map(bar)),
                "seconds": length_ns as f64 / 1e9,
                "is_of_quotes": options.price.is_some(),
            })
        }))
    }

    /// The best levels of the book.
    ///
    /// # Errors
    /// Those of a scan.
    pub async fn book(&self, client: &Client) -> Result<Value, ClientError> {
        let series = self.series(None);
        let kind = self.book_kind();
        let book = client.bounded_book(series, ..u64::MAX, kind, BOOK_ENTRIES_MAX).await;
        or_note(book.map(|book| {
            json!({
                "bids": best_levels(book.bids()),
                "asks": best_levels(book.asks()),
                "changed": book.changed_ns().map(time),
                "has_beginning": book.has_beginning(),
            })
        }))
    }
}

/// Ticks that give no book are an answer, not a failure of the cluster.
fn or_note(answer: Result<Value, MarketError>) -> Result<Value, ClientError> {
    let text = match answer {
        Ok(answer) => return Ok(answer),
        Err(MarketError::Client(error)) => return Err(error),
        Err(MarketError::Book(why @ (BookError::TopOrLevels | BookError::Mixed))) => {
            format!("Choose the kind of book: {why}.")
        }
        Err(why) => format!("There is no book: {why}."),
    };
    Ok(note(&text))
}

/// An answer that has an explanation in place of data.
fn note(text: &str) -> Value {
    json!({ "note": text })
}

fn decimal(units: impl TryInto<i128>) -> Option<String> {
    Some(Units(units.try_into().ok()?).to_string())
}

fn time(time_ns: u64) -> String {
    format!("{:.9}", Timestamp::from_nanosecond(time_ns.into()).unwrap_or(Timestamp::MAX))
}

/// The kind of a tick. The events of orders share one kind, so their marks name them.
fn kind_name(tick: &Tick) -> String {
    let is_order_event = tick.kind == Kind::OTHER && BookKind::of(tick) == Some(BookKind::Orders);
    match is_order_event.then(|| word::parts(tick.user[1]).0) {
        Some(word::mark::ADD) => "add".into(),
        Some(word::mark::MODIFY) => "modify".into(),
        Some(word::mark::CANCEL) => "cancel".into(),
        _ => show_kind(tick.kind),
    }
}

fn tick(tick: &Tick) -> Value {
    json!({
        "time": time(tick.event_time_ns), "kind": kind_name(tick), "side": word::side_of(tick),
        "price": price_of(tick).and_then(decimal), "size": decimal(tick.size),
    })
}

fn bar(Bar { start_ns, aggregate: all }: &Bar) -> Option<Value> {
    Some(json!({
        "time": *start_ns as f64 / 1e9,
        "open": decimal(all.first?.price), "high": decimal(all.high?), "low": decimal(all.low?),
        "close": decimal(all.last?.price), "volume": decimal(all.size),
    }))
}

fn best_levels(side: impl Iterator<Item = Level>) -> Vec<Value> {
    side.take(DEPTH).map(level).collect()
}

fn level(level: Level) -> Value {
    json!({ "price": decimal(level.price), "size": decimal(level.size), "orders": level.orders })
}
