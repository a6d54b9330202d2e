//! The bars and the spread of a chart, and the times that it covers.

use crate::Subject;
use crate::book::BOOK_ENTRIES_MAX;
use crate::subject::invalid;
use crate::text::{decimal, note, or_note, seconds, time};
use core::time::Duration;
use serde_json::{Value, json};
use tokio::time::timeout;
use zepto_client::market::{BarOptions, BookKind, MarketError, Quote, QuoteOptions, QuotePrice};
use zepto_client::query::{Bar, Calendar, KindSet, UsualInterval};
use zepto_client::scan::TimeRange;
use zepto_client::{Client, ClientError, Kind, Refusal};

/// The bars of a chart that does not say its width.
const POINTS_DEFAULT: u64 = 120;
/// The most intervals of a chart.
const POINTS_MAX: u64 = 1000;
/// An interval is chosen so that a bar has about this many ticks, or the chart has only a few bars.
/// Bars of single ticks are specks.
const TICKS_PER_BAR: u64 = 5;
const POINTS_OF_FEW_TICKS: u64 = 30;
/// The time that a chart without a start and an interval covers at most.
const RECENT_NS: u64 = 2 * 3600 * 1_000_000_000;
/// After this time, the spread is shown as far as it is known. It needs every change of the book.
const SPREAD_WITHIN: Duration = Duration::from_secs(4);

/// The times of a chart, and its intervals.
struct Window {
    times: TimeRange,
    calendar: Calendar,
    interval: String,
    /// Whether it ends before the chosen range, which has too many intervals.
    is_cut: bool,
}

impl Subject {
    /// The bars. A symbol with only best prices gets those of its mid price.
    ///
    /// # Errors
    /// Those of a query.
    pub async fn bars(&self, client: &Client) -> Result<Value, ClientError> {
        let Some(window) = self.window(client).await? else {
            return Ok(note("There are no ticks in this range."));
        };
        let Window { times: TimeRange { from_ns, to_ns }, calendar, interval, is_cut } = window;
        let length_s = seconds(calendar.length_ns());
        let options = self.bar_options(client).await?;
        let read = async {
            let mut reader =
                client.bars_with(self.series(None), from_ns..to_ns, calendar, options).await?;
            let all = reader.all().await?;
            let bars = Vec::from_iter(all.iter().filter_map(bar));
            if bars.is_empty() && all.iter().any(|it| it.aggregate.size > 0) {
                return Ok(note("The sale conditions of these trades let none set a price."));
            }
            Ok(json!({ "bars": bars, "is_of_quotes": options.price.is_some() }))
        };
        let mut answer = match or_note(read.await) {
            // The rows of the table are no bars.
            Err(ClientError::Refused { reason: Refusal::Malformed, text }) => note(&text),
            answer => answer?,
        };
        answer["window"] = json!({
            "from": time(from_ns), "to": time(to_ns), "interval": interval, "seconds": length_s,
            "is_cut": is_cut,
        });
        Ok(answer)
    }

    /// The spread at the start of each interval.
    ///
    /// # Errors
    /// Those of a scan.
    pub async fn spread(&self, client: &Client) -> Result<Value, ClientError> {
        let mut samples = Vec::new();
        let sampled = timeout(SPREAD_WITHIN, self.sample(client, &mut samples)).await;
        or_note(sampled.unwrap_or(Ok(false)).map(|is_whole| {
            let sample =
                |it: &Quote| json!({ "time": seconds(it.time_ns), "spread": spread_of(it) });
            json!({ "samples": Vec::from_iter(samples.iter().map(sample)), "is_whole": is_whole })
        }))
    }

    /// Adds the quote of each interval. Returns false if the book has become too large.
    async fn sample(&self, client: &Client, samples: &mut Vec<Quote>) -> Result<bool, MarketError> {
        let Some(Window { times, calendar, .. }) = self.window(client).await? else {
            return Ok(true);
        };
        let options = QuoteOptions { book: self.book, every: Some(calendar), limit: None };
        let range = times.from_ns..times.to_ns;
        let mut quotes = client.quotes(self.series(None), range, options).await?;
        while quotes.entries() <= BOOK_ENTRIES_MAX {
            let Some(page) = quotes.next_page().await? else { return Ok(true) };
            samples.extend(page);
        }
        Ok(false)
    }

    async fn bar_options(&self, client: &Client) -> Result<BarOptions, ClientError> {
        let mut options = BarOptions::default();
        if self.row_table(client).await?.is_none()
            && client.last(self.series(None), ..).await?.is_none()
        {
            let quotes = self.series(Some(KindSet::of(Kind::BID).union(KindSet::of(Kind::ASK))));
            let last = client.last(quotes, ..).await?;
            if last.is_some_and(|it| BookKind::of(&it).or(self.book) == Some(BookKind::Top)) {
                options.price = Some(QuotePrice::Mid);
                options.book = Some(BookKind::Top);
            }
        }
        Ok(options)
    }

    /// An open end of the range is that of the ticks; `None` if there are none.
    async fn window(&self, client: &Client) -> Result<Option<Window>, ClientError> {
        let points = self.points.unwrap_or(POINTS_DEFAULT).clamp(2, POINTS_MAX);
        let chosen = self.interval.as_deref().map(calendar_of).transpose()?;
        let TimeRange { mut from_ns, mut to_ns } = self.times;
        if to_ns == TimeRange::NO_END {
            let Some(last_ns) = self.last_ns(client).await? else { return Ok(None) };
            to_ns = last_ns.saturating_add(1).min(TimeRange::NO_END - 1);
        }
        if !self.has_start {
            let span_ns =
                chosen.as_ref().map_or(RECENT_NS, |it| it.length_ns().saturating_mul(points - 1));
            from_ns = to_ns.saturating_sub(span_ns);
        }
        let is_fixed = self.has_start && self.times.to_ns != TimeRange::NO_END;
        let summary = client.summary(self.series(None), from_ns..to_ns).await?;
        if !is_fixed {
            from_ns = summary.first_time_ns.unwrap_or(from_ns);
        }
        let events = if summary.trades.count > 0 { summary.trades.count } else { summary.ticks };
        let points = points.min((events / TICKS_PER_BAR).max(POINTS_OF_FEW_TICKS));
        let usual = || UsualInterval::fitting(to_ns - from_ns, points, 0).name.to_owned();
        let interval = self.interval.clone().unwrap_or_else(usual);
        let calendar = calendar_of(&interval)?;
        if !is_fixed {
            from_ns = calendar.start_of(from_ns).max(self.times.from_ns);
        }
        let end_ns = from_ns.saturating_add(calendar.length_ns().saturating_mul(POINTS_MAX));
        let is_cut = end_ns < to_ns;
        if is_cut {
            to_ns = calendar.start_of(end_ns);
        }
        Ok(Some(Window { times: TimeRange { from_ns, to_ns }, calendar, interval, is_cut }))
    }

    /// The time of the last tick. Without a start, a trade counts first, so that there are bars.
    async fn last_ns(&self, client: &Client) -> Result<Option<u64>, ClientError> {
        let preferred = if self.has_start { None } else { Some(KindSet::TRADES) };
        for kinds in preferred.into_iter().chain([KindSet::ALL]) {
            let series = self.series(Some(kinds));
            if let [last] = client.last_matching(series, self.times, 1, |_| true).await?[..] {
                return Ok(Some(last.event_time_ns));
            }
        }
        Ok(None)
    }
}

fn calendar_of(interval: &str) -> Result<Calendar, ClientError> {
    let calendar = interval.parse().and_then(|period| Calendar::of(period, Duration::ZERO, "UTC"));
    calendar.map_err(|why| invalid(why.to_string()))
}

/// The ask less the bid, if there are both.
pub(crate) fn spread_of(quote: &Quote) -> Option<String> {
    let ((bid, _), (ask, _)) = quote.bid.zip(quote.ask)?;
    decimal(i128::from(ask) - i128::from(bid))
}

fn bar(Bar { start_ns, aggregate: all }: &Bar) -> Option<Value> {
    Some(json!({
        "time": seconds(*start_ns),
        "open": decimal(all.first?.price), "high": decimal(all.high?), "low": decimal(all.low?),
        "close": decimal(all.last?.price), "volume": decimal(all.size),
    }))
}
