//! The best bid and ask of a symbol: at each change, or at each interval.

use super::source::OpenBook;
use super::{Book, BookKind, Flaws, Limit, MarketError, PAGE_ROWS, Quote};
use crate::Client;
use crate::query::{Calendar, KindSet, Series, time_range};
use crate::scan::{Scan, TimeRange};
use core::ops::RangeBounds;
use std::collections::VecDeque;
use zepto_market::Builder;

/// Which quotes [`Client::quotes`] gives.
#[derive(Clone, Debug, Default)]
pub struct QuoteOptions {
    /// What the book is built from, where the ticks do not say it.
    pub book: Option<BookKind>,
    /// With it, there is a quote at the start of each interval, from the ticks before that time.
    /// They run from the first tick to the end of the range, or else to just after the last change.
    /// With a session, an interval starts at its first moment in that.
    pub every: Option<Calendar>,
    /// The most quotes.
    pub limit: Option<u64>,
}

/// Reads quotes in order. It holds the book, and one page at a time.
#[derive(Debug)]
pub struct Quotes {
    changes: Changes,
    samples: Option<Samples>,
    limit: Limit,
}

impl Client {
    /// The quotes in a range of times. All ticks of one time change the quote together. The kinds
    /// of the series do not count.
    ///
    /// # Errors
    /// Those of a [scan](Client::scan).
    pub async fn quotes(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
        QuoteOptions { book, every, limit }: QuoteOptions,
    ) -> Result<Quotes, MarketError> {
        let times = time_range(range);
        let changes = Changes::begin(self, &series.into(), times, book).await?;
        let samples = every.map(|calendar| Samples::new(calendar, times));
        Ok(Quotes { changes, samples, limit: Limit::new(limit) })
    }
}

impl Quotes {
    /// The next page, which may be empty; `None` after the last one.
    ///
    /// # Errors
    /// Those of [`Client::book`]. Later calls give the same error.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Quote>>, MarketError> {
        let page = match &mut self.samples {
            _ if self.limit.next_ns.is_some() => None,
            None => self.changes.next_page().await?,
            Some(samples) => {
                if samples.changes.is_empty() && !samples.has_all {
                    let page = self.changes.next_page().await?;
                    samples.take(self.changes.before, page);
                }
                samples.page()
            }
        };
        Ok(page.map(|page| self.limit.apply(page, |quote| quote.time_ns)))
    }

    /// The quotes of all remaining pages.
    ///
    /// # Errors
    /// Those of a page.
    pub async fn all(&mut self) -> Result<Vec<Quote>, MarketError> {
        let mut all = Vec::new();
        while let Some(page) = self.next_page().await? {
            all.extend(page);
        }
        Ok(all)
    }

    /// The orders and levels of the book that it holds.
    #[doc(hidden)]
    pub fn entries(&self) -> usize {
        self.changes.builder.iter().flatten().map(Builder::entries).sum()
    }

    /// After the last page: the time of the first quote beyond the limit, if there is one.
    pub fn next_ns(&self) -> Option<u64> {
        self.limit.next_ns
    }

    /// Whether each quote so far is that of a book that [had its beginning](Book::has_beginning).
    pub fn has_beginning(&self) -> bool {
        self.flaws().has_beginning()
    }

    /// The flaws of the books behind the quotes so far.
    pub fn flaws(&self) -> Flaws {
        self.changes.flaws
    }
}

/// The changes of the quote in a range.
#[derive(Debug)]
pub(super) struct Changes {
    scan: Scan,
    times: TimeRange,
    /// `Ok(None)` after the last tick.
    builder: Result<Option<Builder>, MarketError>,
    last: Quote,
    /// The quote just before the range. Final only after a non-empty page or the last page.
    pub before: Option<Quote>,
    pub flaws: Flaws,
    allows_gaps: bool,
}

impl Changes {
    pub async fn begin(
        client: &Client,
        series: &Series,
        times: TimeRange,
        kind: Option<BookKind>,
    ) -> Result<Self, MarketError> {
        let OpenBook { builder, scan, mixed_ns, .. } =
            client.open_book(series, KindSet::NONE, times, kind).await?;
        let builder = Ok(Some(builder.mixed_from(mixed_ns)));
        Ok(Self {
            scan,
            times,
            builder,
            last: Quote::default(),
            before: None,
            flaws: Flaws::default(),
            allows_gaps: client.allows_gaps,
        })
    }

    pub async fn next_page(&mut self) -> Result<Option<Vec<Quote>>, MarketError> {
        let Self { scan, times, builder: state, last, before, flaws, allows_gaps } = self;
        let Some(builder) = state.as_mut().map_err(|error| error.clone())? else { return Ok(None) };
        let block = scan.next_block().await?;
        let mut page = Vec::new();
        let mut note = |book: &Book| {
            let quote = book.quote();
            let is_early = quote.time_ns < times.from_ns;
            if is_early {
                *flaws = book.flaws()
            } else {
                flaws.merge(book.flaws())
            }
            if (quote.bid, quote.ask) != (last.bid, last.ask) {
                *last = quote;
                if is_early {
                    // An image does not tell when the quote has last changed.
                    *before = Some(Quote { time_ns: times.from_ns - 1, ..quote });
                } else {
                    page.push(quote);
                }
            }
        };
        let added = match &block {
            Some(block) => block.ticks().try_for_each(|(_, tick)| builder.add(&tick, &mut note)),
            None => {
                let builder = core::mem::replace(builder, Builder::new(None));
                *state = Ok(None);
                builder.end(times.last_ns().unwrap_or(0), &mut note).map(drop)
            }
        };
        added.inspect_err(|error| *state = Err((*error).into()))?;
        // Before the range, a snapshot may still mend the book.
        if !page.is_empty() || block.is_none() {
            super::check_sound(*flaws, *allows_gaps).inspect_err(|it| *state = Err(it.clone()))?;
        }
        Ok(Some(page))
    }
}

/// Makes a quote for each interval out of the changes.
#[derive(Debug)]
struct Samples {
    calendar: Calendar,
    times: TimeRange,
    changes: VecDeque<Quote>,
    has_all: bool,
    /// The last change before the next sample.
    standing: Option<Quote>,
    /// The time of the next sample; `None` before the first change, and after the end of time.
    next_ns: Option<u64>,
}

impl Samples {
    fn new(calendar: Calendar, times: TimeRange) -> Self {
        let changes = VecDeque::new();
        Self { calendar, times, changes, has_all: false, standing: None, next_ns: None }
    }

    /// Takes the next page of the changes in the range, and the last change before the range.
    fn take(&mut self, before: Option<Quote>, page: Option<Vec<Quote>>) {
        self.has_all = page.is_none();
        self.changes.extend(page.into_iter().flatten());
        if self.standing.is_none() && (self.has_all || !self.changes.is_empty()) {
            let before = before.filter(|quote| quote.present().is_some());
            self.standing = before.or_else(|| self.changes.pop_front());
            let after_ns = |first: Quote| first.time_ns.max(self.times.from_ns.saturating_sub(1));
            self.next_ns =
                self.standing.and_then(|first| self.calendar.next_opening(after_ns(first)));
        }
    }

    fn page(&mut self) -> Option<Vec<Quote>> {
        let mut page = Vec::new();
        while page.len() < PAGE_ROWS {
            let Some(time_ns) = self.next_ns.filter(|next_ns| self.times.contains(*next_ns)) else {
                self.changes.clear();
                break;
            };
            while let Some(change) = self.changes.pop_front_if(|it| it.time_ns < time_ns) {
                self.standing = Some(change);
            }
            if self.changes.is_empty() && !self.has_all {
                break;
            }
            page.extend(self.standing.map(|standing| Quote { time_ns, ..standing }));
            let is_last = self.changes.is_empty() && self.times.to_ns == TimeRange::NO_END;
            self.next_ns = self.calendar.next_opening(time_ns).filter(|_| !is_last);
        }
        Some(page).filter(|page| !page.is_empty() || !self.has_all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::BarLength;
    use core::time::Duration;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn each_sample_is_the_last_change_before_its_time(
            times in prop::collection::btree_set(0..100u64, 0..12),
            from_ns in 0..120u64, to_ns in prop::option::of(0..120u64), rows in 1..5usize,
        ) {
            let range = TimeRange { from_ns, to_ns: to_ns.unwrap_or(TimeRange::NO_END) };
            let change =
                |&time_ns: &u64| Quote { time_ns, bid: Some((1, time_ns.into())), ask: None };
            let all = Vec::from_iter(times.range(..range.to_ns).map(change));
            let (early, within) = all.split_at(all.partition_point(|it| it.time_ns < from_ns));
            let calendar = Calendar::new(BarLength::Interval(7), Duration::ZERO, "UTC").unwrap();
            let mut samples = Samples::new(calendar, range);
            let mut found = Vec::new();
            for page in within.chunks(rows).map(|page| Some(page.to_vec())).chain([None]) {
                samples.take(early.last().copied(), page);
                found.extend(samples.page().unwrap_or_default());
            }
            prop_assert_eq!(samples.page(), None);
            let last_ns = all.last().map_or(0, |last| from_ns.max(last.time_ns + 1));
            let before = |time_ns| all.iter().rfind(|it| it.time_ns < time_ns);
            let sample = |time_ns| Some(Quote { time_ns, ..*before(time_ns)? });
            let expected = (from_ns..to_ns.unwrap_or(last_ns + 7)).filter(|it| it % 7 == 0);
            prop_assert_eq!(found, Vec::from_iter(expected.filter_map(sample)));
        }
    }
}
