//! Bars of any calendar, made of the equal intervals that owners answer with.
//!
//! An owner knows only bars that begin at multiples of their length in UTC. So the client asks for
//! shorter ones that add up to those of the [`Calendar`], and merges them page by page.

use super::{Bar, Calendar, Selection, Series, SessionFilter, mismatch};
use crate::{Client, ClientError};
use core::ops::RangeBounds;
use zepto_core::limits::BARS_MAX;
use zepto_store::query as stored;

/// Reads the bars that have prices or volume, in order. It holds one page at a time.
#[derive(Clone, Debug)]
pub struct Bars {
    selection: Selection,
    merge: Merge,
    then: Then,
}

impl Client {
    /// The bars of a range. Nothing is asked before the first page.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    /// use zepto_client::query::Calendar;
    ///
    /// // The trading day of futures begins at 17:00 in Chicago, in summer and in winter.
    /// let days = Calendar::new("1d".parse()?, Duration::from_hours(17), "America/Chicago")?;
    /// for bar in client.bars("ES", .., days).all().await? {
    ///     println!("{} {:?}", bar.start_ns, bar.aggregate.high);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn bars(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
        calendar: Calendar,
    ) -> Bars {
        let selection = Selection::new(self, series.into(), range);
        let then = Then::Ask { from_ns: selection.range.from_ns };
        Bars { selection, merge: Merge::new(calendar, u64::MAX), then }
    }
}

impl Bars {
    /// Ends after this many bars.
    #[must_use]
    pub fn limit(mut self, bars: u64) -> Self {
        self.merge.left = bars;
        self
    }

    /// After the last page: the start of the first bar beyond the limit, if there is one.
    pub fn next_start_ns(&self) -> Option<u64> {
        if let Then::End { next_ns } = self.then { next_ns } else { None }
    }

    /// The next page, which may be empty; `None` after the last one. After an error, the same page
    /// can be asked for again.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Bar>>, ClientError> {
        let Then::Ask { from_ns } = self.then else { return Ok(None) };
        let of = &mut self.selection;
        let merge = &mut self.merge;
        of.range.from_ns = from_ns;
        let stored::Bars { mut bars, next_start_ns: next_ns } =
            of.bars(merge.calendar.unit_ns(), merge.limit()).await?;
        if next_ns.is_some_and(|next_ns| next_ns <= from_ns) {
            return Err(mismatch());
        }
        if merge.calendar.has_session() {
            Box::pin(of.add_auctions(&merge.calendar, &mut bars, next_ns)).await?;
        }
        let next_ns = next_ns.and_then(|next_ns| merge.calendar.first_counted(next_ns));
        let page = merge.add(bars, next_ns.filter(|next_ns| of.range.contains(*next_ns)));
        self.then = page.then;
        Ok(Some(page.bars))
    }

    /// The bars of all remaining pages.
    pub async fn all(&mut self) -> Result<Vec<Bar>, ClientError> {
        let mut all = Vec::new();
        while let Some(page) = self.next_page().await? {
            all.extend(page);
        }
        Ok(all)
    }
}

/// Merges the bars of an owner into those of a calendar. It keeps one bar between two pages.
#[derive(Clone, Debug)]
struct Merge {
    calendar: Calendar,
    /// Number of bars that the user still wants.
    left: u64,
    /// The last bar, if the next page may add to it.
    open: Option<Bar>,
}

/// Complete bars, and what follows them.
struct Page {
    bars: Vec<Bar>,
    then: Then,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Then {
    /// The owner has more bars from this time on.
    Ask { from_ns: u64 },
    /// The bars are exhausted or the limit is reached. `next_ns` is the start of the first bar
    /// beyond the limit, if any.
    End { next_ns: Option<u64> },
}

impl Merge {
    fn new(calendar: Calendar, limit: u64) -> Self {
        Self { calendar, left: limit, open: None }
    }

    /// The number of bars to ask the owner for.
    fn limit(&self) -> u32 {
        let ratio = self.calendar.length_ns() / self.calendar.unit_ns();
        self.left.saturating_mul(ratio).clamp(1, BARS_MAX as u64) as u32
    }

    /// Adds a page of the owner, after which more bars begin at `next_ns`.
    fn add(&mut self, mut merged: Vec<Bar>, next_ns: Option<u64>) -> Page {
        let mut session = SessionFilter::default();
        merged.retain_mut(|bar| {
            let counts = session.passes(&self.calendar, bar.start_ns);
            bar.start_ns = self.calendar.start_of(bar.start_ns);
            counts
        });
        merged.splice(..0, self.open.take());
        merged.dedup_by(|part, bar| {
            (part.start_ns == bar.start_ns).then(|| bar.aggregate.merge(&part.aggregate)).is_some()
        });
        let next_start_ns = next_ns.map(|next_ns| self.calendar.start_of(next_ns));
        self.open = merged.pop_if(|last| Some(last.start_ns) == next_start_ns);
        merged.retain(|Bar { aggregate, .. }| aggregate.first.is_some() || aggregate.size > 0);
        let wanted = usize::try_from(self.left).unwrap_or(usize::MAX).min(merged.len());
        let beyond = merged.get(wanted).map(|bar| bar.start_ns);
        merged.truncate(wanted);
        self.left -= wanted as u64;
        let then = match next_ns {
            Some(from_ns) if self.left > 0 => Then::Ask { from_ns },
            _ => Then::End { next_ns: beyond.or(next_start_ns) },
        };
        Page { bars: merged, then }
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;
    use std::collections::BTreeMap;

    use jiff::civil::{Weekday, date};
    use jiff::tz::TimeZone;
    use jiff::{SignedDuration, Timestamp};
    use proptest::prelude::*;
    use zepto_core::{Epoch, Kind, PartitionId, Tick};
    use zepto_store::query::{Aggregate, Edge, KindSet, TimeRange};
    use zepto_store::{Retention, StoreConfig, StoreReader};

    use super::*;
    use crate::query::BarLength;

    const MINUTE_NS: u64 = 60_000_000_000;
    const HOUR_NS: u64 = 60 * MINUTE_NS;
    const DAYS_AROUND: i64 = 20;

    /// A time zone, and a moment at which its clocks may change: forwards and back, by half an
    /// hour, at midnight, and (a minute after this moment) at 00:01.
    const CHANGES: [(&str, &str); 9] = [
        ("UTC", "2024-08-08T00:00Z"),
        ("Asia/Kathmandu", "2024-08-08T00:00Z"),
        ("America/New_York", "2024-03-10T07:00Z"),
        ("America/New_York", "2024-11-03T06:00Z"),
        ("Australia/Lord_Howe", "2024-04-06T15:00Z"),
        ("Australia/Lord_Howe", "2024-10-05T15:30Z"),
        ("America/Sao_Paulo", "2018-02-18T02:00Z"),
        ("America/Sao_Paulo", "2018-11-04T03:00Z"),
        ("America/St_Johns", "2010-11-07T02:30Z"),
    ];

    /// The starts of all bars around a moment, found by looking at the clock every five minutes.
    fn starts(length: BarLength, shift_ns: u64, zone: &TimeZone, moment: Timestamp) -> Vec<u64> {
        let shift = SignedDuration::from_nanos(shift_ns as i64);
        let first = moment - SignedDuration::from_hours(24 * DAYS_AROUND);
        let mut starts: Vec<u64> = Vec::new();
        let mut latest = zone.to_datetime(first).date();
        for count in 0..2 * DAYS_AROUND as i32 * 24 * 12 {
            let time = first + SignedDuration::from_mins(5) * count;
            let time_ns = time.as_nanosecond() as u64;
            let clock = zone.to_datetime(time) - shift;
            let is_later_date = clock.date() > latest;
            latest = latest.max(clock.date());
            let begins = match length {
                BarLength::Interval(length_ns) => {
                    let since_1970 = clock.duration_since(date(1970, 1, 1).at(0, 0, 0, 0));
                    let is_full = since_1970.as_nanos() % i128::from(length_ns) == 0;
                    is_full || starts.last().is_some_and(|start| time_ns - start >= length_ns)
                }
                BarLength::Day => is_later_date,
                BarLength::Week => is_later_date && clock.date().weekday() == Weekday::Monday,
            };
            if begins {
                starts.push(time_ns);
            }
        }
        starts
    }

    fn store_of(ticks: &[Tick]) -> StoreReader {
        let config =
            StoreConfig { partition_bits: 1, bytes_max: 16 << 20, retention: Retention::default() };
        let (mut store, reader) = zepto_store::open(config).unwrap();
        for partition in [0, 1].map(PartitionId) {
            store.open_partition(partition, Epoch(1), 1).unwrap();
        }
        let series = store.create_series(0, 0).unwrap();
        for tick in ticks {
            store.append(series, tick).unwrap();
        }
        store.publish();
        reader
    }

    /// Asks for up to `limit` bars, like [`Bars`], from an owner with pages of `page_max` bars.
    fn ask(
        reader: &StoreReader,
        calendar: &Calendar,
        mut from_ns: u64,
        limit: u64,
        page_max: usize,
    ) -> (Vec<Bar>, Option<u64>) {
        let interval = calendar.unit_ns();
        let mut merge = Merge::new(calendar.clone(), limit);
        let mut bars = Vec::new();
        loop {
            let range = TimeRange { from_ns, ..TimeRange::ALL };
            let limit = merge.limit() as usize;
            let answer =
                reader.ohlcv(0, 0, range, interval, &KindSet::TRADES, limit.min(page_max)).unwrap();
            let page = merge.add(answer.bars, answer.next_start_ns);
            bars.extend(page.bars);
            match page.then {
                Then::Ask { from_ns: next_ns } => from_ns = next_ns,
                Then::End { next_ns } => return (bars, next_ns),
            }
        }
    }

    const LENGTHS: [&str; 9] = ["5m", "30m", "1h", "2h", "4h", "5h", "36h", "1d", "1w"];
    const SHIFTS_NS: [u64; 3] = [0, 9 * HOUR_NS + 30 * MINUTE_NS, 17 * HOUR_NS];

    /// Trades and bids in the ten days before and after a moment, many of them close to it.
    fn ticks(moment: Timestamp) -> impl Strategy<Value = Vec<Tick>> {
        const NEAR: i64 = 3 * HOUR_NS as i64;
        let distance = prop_oneof![-NEAR..NEAR, -80 * NEAR..80 * NEAR];
        let kind = prop_oneof![1 => Just(Kind::BID), 3 => Just(Kind::TRADE)];
        let tick = (distance, kind, -5i64..50, 0u64..5);
        let tick = tick.prop_map(move |(distance_ns, kind, price, size)| {
            let event_time_ns = (moment.as_nanosecond() as i64 + distance_ns) as u64;
            Tick { event_time_ns, kind, price, size, ..Tick::default() }
        });
        prop::collection::vec(tick, 0..150)
    }

    fn case() -> impl Strategy<Value = (&'static str, Timestamp, Vec<Tick>)> {
        prop::sample::select(&CHANGES[..]).prop_flat_map(|(zone, moment)| {
            let moment = moment.parse().unwrap();
            (Just(zone), Just(moment), ticks(moment))
        })
    }

    proptest! {
        /// Asked for part by part, each part from where the last one ended.
        #[test]
        fn bars_are_aggregates_of_their_ticks(
            (zone, moment, ticks) in case(),
            length in prop::sample::select(&LENGTHS[..]),
            shift_ns in prop::sample::select(&SHIFTS_NS[..]),
            limit in 1u64..20,
            page_max in 1usize..50,
        ) {
            let length: BarLength = length.parse().unwrap();
            let shift_ns = shift_ns % length.nanoseconds();
            let starts = starts(length, shift_ns, &TimeZone::get(zone).unwrap(), moment);
            let mut expected: BTreeMap<u64, Aggregate> = BTreeMap::new();
            for (sequence, tick) in (1..).zip(&ticks).filter(|(_, tick)| tick.kind == Kind::TRADE) {
                let time_ns = tick.event_time_ns;
                let start = starts[starts.partition_point(|start| *start <= time_ns) - 1];
                let edge = Edge { time_ns, sequence, price: tick.price };
                expected.entry(start).or_default().add(edge, tick.size);
            }
            expected.retain(|_, aggregate| aggregate.size > 0);
            let expected = expected.into_iter();
            let expected = expected.map(|(start_ns, aggregate)| Bar { start_ns, aggregate });

            let reader = store_of(&ticks);
            let calendar = Calendar::new(length, Duration::from_nanos(shift_ns), zone).unwrap();
            let mut bars = Vec::new();
            let mut next_ns = Some(0);
            while let Some(from_ns) = next_ns {
                let (part, then_ns) = ask(&reader, &calendar, from_ns, limit, page_max);
                prop_assert!(part.len() as u64 <= limit);
                prop_assert!(then_ns.is_none() || part.len() as u64 == limit);
                bars.extend(part);
                next_ns = then_ns;
            }
            prop_assert_eq!(bars, expected.collect::<Vec<_>>());
        }
    }
}
