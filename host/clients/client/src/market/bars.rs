//! Bars of quotes and of stored bars, and bars for the intervals that have none.

use super::quotes::Changes;
use super::{BookKind, Flaws, Limit, MarketError, PAGE_ROWS, Quote};
use crate::query::{Aggregate, Bar, Bars, Calendar, Edge, Series, SessionFilter, time_range};
use crate::rows::bars::{StoredBar, StoredBars};
use crate::scan::TimeRange;
use crate::tables::Table;
use crate::{Client, ClientError};
use core::ops::RangeBounds;
use std::collections::VecDeque;

/// What an interval without a price gets. Such a bar has ticks and volume only from trades whose
/// sale conditions set no price.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fill {
    /// A bar whose four prices are the last one before it, also from before the range.
    Previous,
    /// A bar without prices.
    Empty,
}

/// A price of a [`Quote`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotePrice {
    /// The best bid.
    Bid,
    /// The best ask.
    Ask,
    /// [`Quote::mid`].
    Mid,
}

impl QuotePrice {
    fn of(self, quote: &Quote) -> Option<Edge> {
        let price = match self {
            Self::Bid => quote.bid?.0,
            Self::Ask => quote.ask?.0,
            Self::Mid => quote.mid()?,
        };
        Some(Edge { time_ns: quote.time_ns, sequence: 0, price })
    }
}

/// Which bars [`Client::bars_with`] gives. By default, they are those of [`Client::bars`].
#[derive(Clone, Copy, Debug, Default)]
pub struct BarOptions {
    /// If set, each interval of the range has a bar. An open range is filled only from the first to
    /// the last bar that has a price or volume.
    pub fill: Option<Fill>,
    /// If set, the bars are made of this price of the [quotes](Client::quotes). They count quotes,
    /// and have no volume.
    pub price: Option<QuotePrice>,
    /// What the book of these quotes is built from.
    pub book: Option<BookKind>,
    /// The most bars.
    pub limit: Option<u64>,
}

/// Reads bars in order. It holds one page at a time.
#[derive(Debug)]
pub struct BarReader {
    source: Source,
    gaps: Option<Gaps>,
    limit: Limit,
}

#[derive(Debug)]
enum Source {
    Owner(Box<Bars>),
    Quotes(Box<QuoteBars>),
    Rows(Box<RowBars>),
}

impl Client {
    /// The bars of a range, also of quotes or without gaps.
    ///
    /// In a table with the fields open, high, low and close, and perhaps volume, it makes longer
    /// bars of the rows. Each row counts for the interval of its time. Such bars count rows, and
    /// have no vwap.
    ///
    /// # Errors
    /// Those of a query, and for quotes those of a [scan](Client::scan).
    pub async fn bars_with(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
        calendar: Calendar,
        BarOptions { fill, price, book, limit }: BarOptions,
    ) -> Result<BarReader, MarketError> {
        let series = series.into();
        let times = time_range(range);
        let limit = Limit::new(limit);
        let mut gaps = fill.map(|fill| Gaps::new(fill, calendar.clone(), times));
        let source = if let Some(price) = price {
            // Boxed, or bars of trades would copy the large state of a book for each symbol.
            let changes = Box::pin(Changes::begin(self, &series, times, book)).await?;
            Source::Quotes(Box::new(QuoteBars {
                client: self.clone(),
                series,
                book,
                changes,
                price,
                intervals: Intervals { calendar, open: None },
                session: SessionFilter::default(),
            }))
        } else if let Some(table) = self.table_of_bars(series.table).await? {
            let bars = Box::pin(StoredBars::begin(self, &table, &series, times)).await?;
            Source::Rows(Box::new(RowBars {
                client: self.clone(),
                series,
                table,
                bars,
                intervals: Intervals { calendar, open: None },
                session: SessionFilter::default(),
            }))
        } else {
            if let Some(gaps) = gaps.as_mut().filter(|it| it.repeats && times.from_ns > 0) {
                gaps.previous = self.last_price_before(&series, times.from_ns, &calendar).await?;
            }
            let bars = self.bars(series, times.from_ns..times.to_ns, calendar);
            // One bar beyond the limit gives `next_start_ns`.
            Source::Owner(Box::new(bars.limit(limit.left.saturating_add(1))))
        };
        Ok(BarReader { source, gaps, limit })
    }

    /// The definition of a table with fields. The symbols of one cut share the request.
    async fn table_of_bars(&self, number: u16) -> Result<Option<Table>, ClientError> {
        let ask = || self.table_with_fields(number);
        match &self.at_cut {
            Some(at_cut) => at_cut.with_fields.get_or_try_init(ask).await.cloned(),
            None => ask().await,
        }
    }

    /// The last price before a time that counts in a calendar.
    async fn last_price_before(
        &self,
        series: &Series,
        mut to_ns: u64,
        calendar: &Calendar,
    ) -> Result<Option<Edge>, ClientError> {
        while let Some(last) = self.aggregate(series.clone(), ..to_ns).await?.last {
            if SessionFilter::default().passes(calendar, last.time_ns) {
                return Ok(Some(last));
            }
            let Some(closed_ns) = calendar.last_close(last.time_ns) else { break };
            let after = TimeRange { from_ns: closed_ns, to_ns };
            if let Some(close) = self.closing_auction(series, calendar, after).await?.last {
                return Ok(Some(close));
            }
            to_ns = closed_ns;
        }
        Ok(None)
    }
}

impl BarReader {
    /// The next page, which may be empty; `None` after the last one.
    ///
    /// # Errors
    /// Those of a query, and for quotes those of [`Client::book`].
    pub async fn next_page(&mut self) -> Result<Option<Vec<Bar>>, MarketError> {
        if self.limit.next_ns.is_some() {
            return Ok(None);
        }
        let page = match &mut self.gaps {
            None => self.source.next_page().await?,
            Some(gaps) => {
                if gaps.bars.is_empty() && !gaps.has_all {
                    let page = self.source.next_page().await?;
                    gaps.take(self.source.before(), page);
                }
                if gaps.seeks_previous {
                    let previous = self.source.last_price_before(gaps.times.from_ns);
                    gaps.previous = Box::pin(previous).await?;
                    gaps.seeks_previous = false;
                }
                gaps.page()
            }
        };
        Ok(page.map(|page| self.limit.apply(page, |bar| bar.start_ns)))
    }

    /// The bars of all remaining pages.
    ///
    /// # Errors
    /// Those of a page.
    pub async fn all(&mut self) -> Result<Vec<Bar>, MarketError> {
        let mut all = Vec::new();
        while let Some(page) = self.next_page().await? {
            all.extend(page);
        }
        Ok(all)
    }

    /// After the last page: the start of the first bar beyond the limit, if there is one.
    pub fn next_start_ns(&self) -> Option<u64> {
        self.limit.next_ns
    }

    /// For bars of quotes, as [`Quotes::has_beginning`](super::Quotes::has_beginning).
    pub fn has_beginning(&self) -> bool {
        self.flaws().has_beginning()
    }

    /// For bars of quotes, as [`Quotes::flaws`](super::Quotes::flaws).
    pub fn flaws(&self) -> Flaws {
        match &self.source {
            Source::Owner(_) | Source::Rows(_) => Flaws::default(),
            Source::Quotes(bars) => bars.changes.flaws,
        }
    }
}

impl Source {
    async fn next_page(&mut self) -> Result<Option<Vec<Bar>>, MarketError> {
        match self {
            Self::Owner(bars) => Ok(bars.next_page().await?),
            Self::Quotes(bars) => bars.next_page().await,
            Self::Rows(bars) => Ok(bars.next_page().await?),
        }
    }

    /// Searches the last price before a time. That of an owner's bars was sought at the beginning.
    async fn last_price_before(&self, time_ns: u64) -> Result<Option<Edge>, MarketError> {
        match self {
            Self::Owner(_) => Ok(None),
            Self::Quotes(bars) => bars.last_price_before(time_ns).await,
            Self::Rows(bars) => Ok(bars.last_price_before(time_ns).await?),
        }
    }

    /// The price of the last quote before the range, if that is known to count.
    fn before(&self) -> Option<Edge> {
        let Self::Quotes(bars) = self else { return None };
        bars.price.of(&bars.changes.before?).filter(|_| !bars.intervals.calendar.has_session())
    }
}

/// An aggregate without volume that has only one price.
fn flat(edge: Edge, count: u64) -> Aggregate {
    let first = Some(edge);
    let high = Some(edge.price);
    Aggregate { count, first, last: first, high, low: high, ..Aggregate::default() }
}

/// Sums up prices that come in order of time.
#[derive(Debug)]
struct Intervals {
    calendar: Calendar,
    /// The last bar, and the start of the next interval.
    open: Option<(Bar, Option<u64>)>,
}

impl Intervals {
    /// The sums of the interval with this time. Appends the bar before it, if that has ended.
    fn at(&mut self, time_ns: u64, page: &mut Vec<Bar>) -> &mut Aggregate {
        let ended = self.open.take_if(|(_, end_ns)| end_ns.is_some_and(|it| time_ns >= it));
        page.extend(ended.map(|(bar, _)| bar));
        let (bar, _) = self.open.get_or_insert_with(|| {
            let start_ns = self.calendar.start_of(time_ns);
            (Bar { start_ns, aggregate: Aggregate::default() }, self.calendar.next_start(time_ns))
        });
        &mut bar.aggregate
    }

    /// The page with the last bar, unless that was taken.
    fn end(&mut self) -> Option<Vec<Bar>> {
        self.open.take().map(|(bar, _)| vec![bar])
    }
}

#[derive(Debug)]
struct RowBars {
    client: Client,
    series: Series,
    table: Table,
    bars: StoredBars,
    intervals: Intervals,
    session: SessionFilter,
}

impl RowBars {
    /// Reads all earlier rows, since any of them may lack a close or lie outside the session.
    async fn last_price_before(&self, time_ns: u64) -> Result<Option<Edge>, ClientError> {
        let Self { client, table, series, intervals, .. } = self;
        let mut earlier = StoredBars::begin(client, table, series, time_range(..time_ns)).await?;
        let mut last = None;
        let mut session = SessionFilter::default();
        while let Some(bars) = earlier.next_page().await? {
            let counted = bars.iter().filter(|it| session.passes(&intervals.calendar, it.time_ns));
            last = counted.filter_map(StoredBar::close).last().or(last);
        }
        Ok(last)
    }

    async fn next_page(&mut self) -> Result<Option<Vec<Bar>>, ClientError> {
        let Some(bars) = self.bars.next_page().await? else { return Ok(self.intervals.end()) };
        let mut page = Vec::new();
        for bar in bars {
            if self.session.passes(&self.intervals.calendar, bar.time_ns) {
                bar.add_to(self.intervals.at(bar.time_ns, &mut page));
            }
        }
        Ok(Some(page))
    }
}

#[derive(Debug)]
struct QuoteBars {
    client: Client,
    series: Series,
    book: Option<BookKind>,
    changes: Changes,
    price: QuotePrice,
    intervals: Intervals,
    session: SessionFilter,
}

impl QuoteBars {
    /// Reads all earlier quotes. That is needed only if the last of them lacks a side, or may lie
    /// outside the session.
    async fn last_price_before(&self, time_ns: u64) -> Result<Option<Edge>, MarketError> {
        let mut earlier =
            Changes::begin(&self.client, &self.series, time_range(..time_ns), self.book).await?;
        let calendar = &self.intervals.calendar;
        let mut last = None;
        let mut session = SessionFilter::default();
        while let Some(quotes) = earlier.next_page().await? {
            let counted = quotes.iter().filter(|it| session.passes(calendar, it.time_ns));
            last = counted.filter_map(|quote| self.price.of(quote)).last().or(last);
        }
        Ok(last)
    }

    async fn next_page(&mut self) -> Result<Option<Vec<Bar>>, MarketError> {
        let Some(quotes) = self.changes.next_page().await? else {
            return Ok(self.intervals.end());
        };
        let mut page = Vec::new();
        for edge in quotes.iter().filter_map(|quote| self.price.of(quote)) {
            if self.session.passes(&self.intervals.calendar, edge.time_ns) {
                self.intervals.at(edge.time_ns, &mut page).merge(&flat(edge, 1));
            }
        }
        Ok(Some(page))
    }
}

/// Puts bars between those that have prices.
#[derive(Debug)]
struct Gaps {
    repeats: bool,
    calendar: Calendar,
    times: TimeRange,
    bars: VecDeque<Bar>,
    has_all: bool,
    previous: Option<Edge>,
    /// Whether the first bar has to repeat a price that is not known yet.
    seeks_previous: bool,
    has_begun: bool,
    /// The first moment of the next bar that counts; `None` while it is unknown, and after the
    /// end of time.
    next_ns: Option<u64>,
}

impl Gaps {
    fn new(fill: Fill, calendar: Calendar, times: TimeRange) -> Self {
        Self {
            repeats: fill == Fill::Previous,
            next_ns: calendar.first_counted(times.from_ns).filter(|_| times.from_ns > 0),
            calendar,
            times,
            bars: VecDeque::new(),
            has_all: false,
            previous: None,
            seeks_previous: false,
            has_begun: false,
        }
    }

    /// Takes the next page of bars, and the last price before the range if that is known by now.
    fn take(&mut self, before: Option<Edge>, page: Option<Vec<Bar>>) {
        self.has_all = page.is_none();
        self.bars.extend(page.into_iter().flatten());
        if !self.has_begun && (self.has_all || !self.bars.is_empty()) {
            self.has_begun = true;
            self.previous = self.previous.or(before);
            let first_ns = self.bars.front().map(|bar| bar.start_ns);
            self.next_ns = self.next_ns.or_else(|| self.calendar.first_counted(first_ns?));
            let begins_with_gap = first_ns != self.next_ns.map(|it| self.calendar.start_of(it));
            self.seeks_previous = self.repeats && begins_with_gap && self.previous.is_none();
        }
    }

    fn page(&mut self) -> Option<Vec<Bar>> {
        let mut page = Vec::new();
        let to_ns = self.times.to_ns;
        let fills_end = self.has_all && to_ns != TimeRange::NO_END;
        while page.len() < PAGE_ROWS
            && let Some(next_ns) = self.next_ns
            && (!self.bars.is_empty() || fills_end && next_ns < to_ns)
        {
            let start_ns = self.calendar.start_of(next_ns);
            let stored = self.bars.pop_front_if(|bar| bar.start_ns <= start_ns);
            let mut bar = stored.unwrap_or(Bar { start_ns, aggregate: Aggregate::default() });
            if let Some(edge) = self.previous.filter(|_| self.repeats)
                && bar.aggregate.last.is_none()
            {
                bar.aggregate.merge(&flat(edge, 0));
            }
            self.previous = bar.aggregate.last;
            self.next_ns = self.calendar.next_opening(next_ns);
            page.push(bar);
        }
        Some(page).filter(|page| !page.is_empty() || !self.has_all)
    }
}
