//! The search for the first tick that a book needs.

use super::source::book_kinds;
use super::{BookKind, Venue};
use crate::query::{KindSet, Series, time_range};
use crate::scan::{Selection, TimeRange};
use crate::{Client, ClientError, Kind, Tick};
use std::collections::BTreeMap;
use zepto_core::counting::Counting;
use zepto_market::{
    Builder, Extras, Hole, SIDE_REPEATS_AFTER_NS, SnapshotCount, VENUE_LAPSES_AFTER_NS,
    effective_ns, is_of_snapshot,
};
use zepto_protocol::message::Questions;
use zepto_store::reading::Wanted;

/// A venue whose last clear is this much older than another one's has most likely gone, and must
/// not make every later query read from there on. If it has not, its book lacks its beginning.
const CLEARS_APART_NS_MAX: u64 = 31 * 86_400_000_000_000;

/// A book that begins where its venues lapse begins at a multiple of this. So its images stay
/// useful for a while.
const VENUES_BEGIN_EVERY_NS: u64 = 3_600_000_000_000;
/// Best prices whose last changes are so close together have few ticks between them.
const SIDES_NEAR_NS: u64 = 60_000_000_000;

/// Where the ticks of a book begin.
pub(super) struct Beginning {
    pub first_ns: u64,
    /// Whether the ticks from there on are known to be too few for an image.
    pub is_near: bool,
}

/// Finds the time from which ticks must be read to build a book. Starting too early gives the same
/// book.
pub(super) struct Search<'a> {
    pub client: &'a Client,
    pub series: &'a Series,
}

impl Search<'_> {
    pub fn selection(&self, kinds: KindSet, times: TimeRange) -> Selection {
        Selection { table: self.series.table, kinds, times, ..Selection::of(&*self.series.symbol) }
    }

    /// The last tick of any venue.
    pub async fn last(&self, kinds: KindSet, to_ns: u64) -> Result<Option<Tick>, ClientError> {
        self.last_at(None, kinds, to_ns).await
    }

    async fn last_at(
        &self,
        venue: Option<Venue>,
        kinds: KindSet,
        to_ns: u64,
    ) -> Result<Option<Tick>, ClientError> {
        if to_ns == 0 {
            return Ok(None);
        }
        let series = Series { kinds: Some(kinds), ..self.series.clone() };
        self.client.at_venue(venue).last(series, ..to_ns).await
    }

    /// The questions that usually follow for the book throughout some times, and for the ticks of
    /// the kinds in `more`: those of [`Self::last`], and the scan if it needs no image.
    pub fn likely_questions(
        &self,
        times: TimeRange,
        kind: Option<BookKind>,
        more: KindSet,
    ) -> Questions {
        let to_ns = times.from_ns;
        let wanted = Wanted::last(Counting { venue: None, ..self.client.counting });
        let last = |kinds, to_ns| self.selection(kinds, time_range(..to_ns)).question(wanted);
        let earlier: &[u8] = match kind {
            _ if to_ns == 0 => &[],
            None => &[Kind::CLEAR, Kind::OTHER, Kind::BID, Kind::ASK],
            Some(BookKind::Top) => &[Kind::BID, Kind::ASK],
            Some(_) => &[Kind::CLEAR],
        };
        let any = kind.map(|_| last(BookKind::changes(kind), TimeRange::NO_END));
        let first = earlier.iter().map(|kind| last(KindSet::of(*kind), to_ns)).chain(any).collect();
        let scan = self.selection(book_kinds(kind).union(more), times);
        let needs_no_image = to_ns == 0 || matches!(kind, None | Some(BookKind::Top));
        let then = needs_no_image.then(|| scan.question(scan.ticks()));
        Questions { first, then, with_notes: true }
    }

    /// The last tick of a kind that changes its book, or an earlier one. That may be a restated
    /// one, if none is earlier: it may hide a change of its own time.
    async fn last_change(&self, kind: u8, mut to_ns: u64) -> Result<Option<Tick>, ClientError> {
        let mut restated = None;
        loop {
            match self.last(KindSet::of(kind), to_ns).await? {
                Some(tick) if Extras::of(&tick).is_restated => {
                    to_ns = tick.event_time_ns;
                    restated = Some(tick);
                }
                found => return Ok(found.or(restated)),
            }
        }
    }

    /// See [`Hole::is_continued`].
    pub async fn is_continued(
        &self,
        hole: &Hole,
        kinds: KindSet,
        kind: Option<BookKind>,
    ) -> Result<bool, ClientError> {
        let later = self.selection(kinds, time_range(hole.last_ns + 1..));
        let block = self.client.uncounted_scan(None, later).await?.next_block().await?;
        let mut ticks = block.iter().flat_map(|it| it.ticks()).map(|(_, tick)| tick).peekable();
        let Some(&first) = ticks.peek().filter(|it| it.sequence < hole.sequence) else {
            return Ok(false);
        };
        let mut builder = Builder::new(kind);
        let mut same_time = ticks.take_while(|it| it.event_time_ns == first.event_time_ns);
        let added = same_time.try_for_each(|tick| builder.add(&tick, &mut |_| ()));
        let book = added.and_then(|()| builder.end(u64::MAX, &mut |_| ()));
        Ok(!is_of_snapshot(&first) && !book.is_ok_and(|it| it.has_beginning()))
    }

    /// The beginning of the book at a time.
    pub async fn beginning(
        &self,
        to_ns: u64,
        kind: Option<BookKind>,
    ) -> Result<Beginning, ClientError> {
        if kind != Some(BookKind::Top)
            && let Some(clear) = self.last_change(Kind::CLEAR, to_ns).await?
        {
            let first_ns = self.first_after_clear_ns(clear, to_ns, kind).await?;
            return Ok(Beginning { first_ns, is_near: false });
        }
        let may_be_top = match kind {
            None => {
                let other = self.last(KindSet::of(Kind::OTHER), to_ns).await?;
                other.is_none_or(|tick| BookKind::of(&tick).is_none())
            }
            Some(kind) => kind == BookKind::Top,
        };
        if !may_be_top {
            return Ok(Beginning { first_ns: 0, is_near: false });
        }
        let last = async |kind| self.last_change(kind, to_ns).await;
        let both = Vec::from_iter(last(Kind::BID).await?.into_iter().chain(last(Kind::ASK).await?));
        let is_top = both.iter().all(|tick| BookKind::of(tick).or(kind) == Some(BookKind::Top));
        let times = || both.iter().map(|tick| tick.event_time_ns);
        let mut first_ns = times().min().filter(|_| is_top).unwrap_or(0);
        if self.has_venues(&both) {
            first_ns = first_ns.min(self.first_of_venues_ns(to_ns, kind).await?);
        }
        let is_near = times().all(|time_ns| time_ns - first_ns <= SIDES_NEAR_NS);
        Ok(Beginning { first_ns, is_near })
    }

    /// The time of the first tick that a book needs whose last clear is this one.
    async fn first_after_clear_ns(
        &self,
        clear: Tick,
        to_ns: u64,
        kind: Option<BookKind>,
    ) -> Result<u64, ClientError> {
        match (kind, BookKind::of(&clear)) {
            _ if Extras::of(&clear).is_restated => Ok(0),
            (Some(kind), Some(said)) if kind != said => Ok(0),
            (_, Some(said)) if self.has_venues(&[clear]) => {
                let cleared_ns = self.first_of_clears_ns(to_ns, said).await?;
                Ok(cleared_ns.min(self.first_of_venues_ns(to_ns, kind).await?))
            }
            (_, Some(BookKind::Orders)) => self.first_of_clears_ns(to_ns, BookKind::Orders).await,
            _ => Ok(clear.event_time_ns),
        }
    }

    /// Whether other venues than those of these ticks may count.
    fn has_venues(&self, ticks: &[Tick]) -> bool {
        self.client.counting.venue.is_some() || ticks.iter().any(|tick| Venue::of(tick).is_some())
    }

    /// A time after which each venue that has not lapsed has a tick, and both of its best prices.
    /// A chosen venue never lapses, because its book has no ticks of the others.
    async fn first_of_venues_ns(
        &self,
        to_ns: u64,
        kind: Option<BookKind>,
    ) -> Result<u64, ClientError> {
        let last = self.last_at(self.client.counting.venue, book_kinds(kind), to_ns).await?;
        let last_ns = last.map_or(to_ns, |tick| tick.event_time_ns);
        let first_ns = last_ns.saturating_sub(VENUE_LAPSES_AFTER_NS + SIDE_REPEATS_AFTER_NS);
        Ok(first_ns - first_ns % VENUES_BEGIN_EVERY_NS)
    }

    /// The earliest among the last clears of all venues. Snapshots of orders take effect in another
    /// order than that of their event times, so each clear is examined.
    async fn first_of_clears_ns(&self, to_ns: u64, kind: BookKind) -> Result<u64, ClientError> {
        let times = time_range(..to_ns);
        let mut last = BTreeMap::<Option<Venue>, Tick>::new();
        let mut first_ns = u64::MAX;
        let counts = |clear: &Tick| {
            BookKind::of(clear) == Some(kind)
                && !Extras::of(clear).is_restated
                && self.client.counting.has_venue_of(clear.user)
        };
        let clears = self.selection(KindSet::of(Kind::CLEAR), times);
        let mut scan = self.client.uncounted_scan(None, clears).await?;
        while let Some(block) = scan.next_block().await? {
            for clear in block.ticks().map(|(_, clear)| clear).filter(counts) {
                if times.contains(effective_ns(&clear)) {
                    let last = last.entry(Venue::of(&clear)).or_insert(clear);
                    *last = core::cmp::max_by_key(*last, clear, effective_ns);
                } else {
                    first_ns = first_ns.min(clear.event_time_ns);
                }
            }
        }
        let Some(newest_ns) = last.values().map(effective_ns).max() else { return Ok(0) };
        for clear in last.into_values() {
            if newest_ns - effective_ns(&clear) > CLEARS_APART_NS_MAX {
                continue;
            }
            if !self.precedes_its_orders(clear).await? {
                return Ok(0);
            }
            first_ns = first_ns.min(clear.event_time_ns);
        }
        Ok(first_ns)
    }

    /// Whether no order of a snapshot is older than its clear, as in Databento's files.
    async fn precedes_its_orders(&self, clear: Tick) -> Result<bool, ClientError> {
        if !is_of_snapshot(&clear) {
            return Ok(true);
        }
        let times = time_range(clear.event_time_ns..=effective_ns(&clear));
        let orders = self.selection(KindSet::of(Kind::OTHER), times);
        let mut scan = self.client.uncounted_scan(None, orders).await?;
        let mut count = SnapshotCount::new(clear);
        while !count.is_whole()
            && let Some(block) = scan.next_block().await?
        {
            block.ticks().for_each(|(_, tick)| count.add(&tick));
            block.recycle();
        }
        Ok(count.is_whole())
    }
}
