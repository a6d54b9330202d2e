//! The best levels of a book at each interval, from one pass over its ticks.

use super::source::OpenBook;
use super::{BookKind, Flaws, Level, Limit, MarketError, PAGE_ROWS};
use crate::query::{Calendar, KindSet, Series, time_range};
use crate::scan::{Scan, TimeRange};
use crate::{Client, Tick};
use core::ops::RangeBounds;
use std::collections::VecDeque;
use zepto_market::{BookError, Builder};

/// Which books [`Client::depths`] gives.
#[derive(Clone, Copy, Debug, Default)]
pub struct DepthOptions {
    /// What the book is built from, where the ticks do not say it.
    pub book: Option<BookKind>,
    /// The most levels on each side; all without it.
    pub levels: Option<usize>,
    /// The most intervals.
    pub limit: Option<u64>,
}

/// The best levels of the book of all ticks before a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Depth {
    /// The start of an interval.
    pub time_ns: u64,
    /// The highest first.
    pub bids: Vec<Level>,
    /// The lowest first.
    pub asks: Vec<Level>,
}

/// A level of a [`Depth`], as a row of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DepthRow {
    /// The start of its interval.
    pub time_ns: u64,
    /// `bid` or `ask`.
    pub side: &'static str,
    /// Its place on that side, from 1 on.
    pub rank: u64,
    /// The level.
    pub level: Level,
}

impl Depth {
    /// The bids, and then the asks.
    pub fn rows(&self) -> impl Iterator<Item = DepthRow> {
        let time_ns = self.time_ns;
        [("bid", &self.bids), ("ask", &self.asks)].into_iter().flat_map(move |(side, levels)| {
            (1..).zip(levels).map(move |(rank, &level)| DepthRow { time_ns, side, rank, level })
        })
    }
}

/// Reads depths in order. It holds the book, and one page at a time.
#[derive(Debug)]
pub struct Depths {
    scan: Scan,
    sampler: Sampler,
    limit: Limit,
    failure: Option<MarketError>,
    allows_gaps: bool,
}

impl Client {
    /// The book at the start of each interval in a range of times, as [`Client::book`] gives it.
    /// The intervals are those of [`QuoteOptions::every`](super::QuoteOptions::every).
    ///
    /// # Errors
    /// Those of a [scan](Client::scan).
    pub async fn depths(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
        every: Calendar,
        DepthOptions { book, levels, limit }: DepthOptions,
    ) -> Result<Depths, MarketError> {
        let times = time_range(range);
        let OpenBook { builder, scan, mixed_ns, .. } =
            self.open_book(&series.into(), KindSet::NONE, times, book).await?;
        let sampler = Sampler {
            next_ns: every.next_opening(times.from_ns.saturating_sub(1)),
            calendar: every,
            times,
            levels: levels.unwrap_or(usize::MAX),
            builder: builder.mixed_from(mixed_ns),
            ticks: VecDeque::new(),
            has_all: false,
            flaws: Flaws::default(),
        };
        Ok(Depths {
            scan,
            sampler,
            limit: Limit::new(limit),
            failure: None,
            allows_gaps: self.allows_gaps,
        })
    }
}

impl Depths {
    /// The next page, which may be empty; `None` after the last one.
    ///
    /// # Errors
    /// Those of [`Client::book`]. Later calls give the same error.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Depth>>, MarketError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        if self.limit.next_ns.is_some() || self.sampler.due_ns().is_none() {
            return Ok(None);
        }
        if self.sampler.ticks.is_empty() && !self.sampler.has_all {
            let block = self.scan.next_block().await?;
            self.sampler.has_all = block.is_none();
            self.sampler.ticks.extend(block.iter().flat_map(|it| it.ticks()).map(|(_, tick)| tick));
        }
        let page = self.sampler.page().map_err(MarketError::from);
        let page =
            page.and_then(|it| super::check_sound(self.flaws(), self.allows_gaps).map(|()| it));
        let page = page.inspect_err(|error| self.failure = Some(error.clone()))?;
        Ok(Some(self.limit.apply(page, |depth| depth.time_ns)))
    }

    /// The depths of all remaining pages.
    ///
    /// # Errors
    /// Those of a page.
    pub async fn all(&mut self) -> Result<Vec<Depth>, MarketError> {
        let mut all = Vec::new();
        while let Some(page) = self.next_page().await? {
            all.extend(page);
        }
        Ok(all)
    }

    /// After the last page: the first time beyond the limit, if there is one.
    pub fn next_ns(&self) -> Option<u64> {
        self.limit.next_ns
    }

    /// The flaws of the books so far.
    pub fn flaws(&self) -> Flaws {
        self.sampler.flaws
    }
}

/// Looks at a book between its ticks.
#[derive(Debug)]
struct Sampler {
    calendar: Calendar,
    times: TimeRange,
    levels: usize,
    builder: Builder,
    /// The ticks that the builder has not had yet, and whether no others follow.
    ticks: VecDeque<Tick>,
    has_all: bool,
    /// The time of the next depth. The builder has no tick from there on.
    next_ns: Option<u64>,
    flaws: Flaws,
}

impl Sampler {
    fn due_ns(&self) -> Option<u64> {
        self.next_ns.filter(|next_ns| self.times.contains(*next_ns))
    }

    /// Goes on until it needs more ticks, or the page is full.
    fn page(&mut self) -> Result<Vec<Depth>, BookError> {
        let mut page = Vec::new();
        let mut rows = 0;
        while rows < PAGE_ROWS
            && let Some(time_ns) = self.due_ns()
        {
            while let Some(tick) = self.ticks.pop_front_if(|tick| tick.event_time_ns < time_ns) {
                self.builder.add(&tick, &mut |_| ())?;
            }
            if self.ticks.is_empty() && !self.has_all {
                break;
            }
            let depth = self.sample(time_ns)?;
            rows += depth.as_ref().map_or(1, |it| 1 + it.bids.len() + it.asks.len());
            page.extend(depth);
        }
        Ok(page)
    }

    /// The depth at a time, unless the book has had no tick yet. It also finds the next time.
    fn sample(&mut self, time_ns: u64) -> Result<Option<Depth>, BookError> {
        let book = self.builder.book_before(time_ns)?;
        let depth = book.changed_ns().map(|_| {
            self.flaws.merge(book.flaws());
            let bids = book.bids().take(self.levels).collect();
            Depth { time_ns, bids, asks: book.asks().take(self.levels).collect() }
        });
        let tick_ns = self.ticks.front().map(|tick| tick.event_time_ns);
        let change_ns = tick_ns.into_iter().chain(self.builder.next_snapshot_ns()).min();
        let after_ns = match depth {
            None => change_ns,
            Some(_) if self.times.to_ns == TimeRange::NO_END => change_ns.map(|_| time_ns),
            Some(_) => Some(time_ns),
        };
        self.next_ns = after_ns.and_then(|it| self.calendar.next_opening(it.max(time_ns)));
        Ok(depth)
    }
}
