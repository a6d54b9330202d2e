//! The last ticks before a time. A few come in one round trip. For more, the client
//! searches for their start by counting.

use crate::query::{KindSet, Series, time_range};
use crate::scan::{Extent, Selection, TimeRange};
use crate::{Client, ClientError, Tick};
use core::ops::RangeBounds;
use std::collections::VecDeque;
use zepto_store::reading::TailSearch;

/// Reading this many surplus ticks is faster than another count.
const SPARE_TICKS: u64 = 4096;
/// A bundle asks for twice the ticks and so many more, because some may not count.
const SURPLUS_TICKS: usize = 16;

impl Client {
    /// Up to `count` ticks at the end of a range, the oldest first. The last of them is that of
    /// [`Client::last`]: by default they are trades that set the last price.
    ///
    /// # Errors
    /// Those of a [scan](Client::scan).
    pub async fn last_n(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
        count: usize,
    ) -> Result<Vec<Tick>, ClientError> {
        let counts = |tick: &Tick| self.counting.may_be_last(tick);
        self.last_matching(series.into(), time_range(range), count, counts).await
    }

    /// As [`Self::last_n`], for the ticks that pass a filter.
    #[doc(hidden)]
    pub async fn last_matching(
        &self,
        Series { table, symbol, kinds }: Series,
        times: TimeRange,
        count: usize,
        filter: impl Fn(&Tick) -> bool,
    ) -> Result<Vec<Tick>, ClientError> {
        let kinds = kinds.unwrap_or(KindSet::TRADES);
        let selection = Selection { table, kinds, times, ..Selection::of(&*symbol) };
        let passes = |tick: &Tick| filter(tick) && self.counting.has_venue_of(tick.user);
        let asked = count.saturating_mul(2).saturating_add(SURPLUS_TICKS);
        if let Some(tail) = self.bundled_tail(&selection, asked).await? {
            let mut found = Vec::from_iter(tail.ticks().map(|(_, tick)| tick).filter(passes));
            if found.len() >= count || tail.len() < asked {
                found.drain(..found.len().saturating_sub(count));
                return Ok(found);
            }
        }
        match self.search_last(selection.clone(), count, &passes).await {
            Err(ClientError::Gap(_)) => {}
            found => return found,
        }
        // The search looks at all times, but a loss before the ticks that it finds does no harm.
        let found = self.allowing_gaps().search_last(selection.clone(), count, &passes).await?;
        let first = found.first().filter(|_| found.len() == count);
        let from_ns = first.map_or(times.from_ns, |tick| tick.event_time_ns);
        self.scan(Selection { times: TimeRange { from_ns, ..times }, ..selection }).await?;
        Ok(found)
    }

    /// Finds the start of the last ticks by counting, and reads from there.
    async fn search_last(
        &self,
        selection: Selection,
        count: usize,
        passes: &impl Fn(&Tick) -> bool,
    ) -> Result<Vec<Tick>, ClientError> {
        let mut extent = Extent::of(self, None, selection).await?;
        let Some(span) = extent.spans.first() else { return Ok(Vec::new()) };
        let id = span.id;
        let mut left = time_range(span.first_ns..=span.last_ns);
        let mut all = VecDeque::new();
        // It doubles, so that ticks which rarely pass take few rounds.
        let mut least = 1;
        while all.len() < count && left.last_ns().is_some() {
            let wanted = count - all.len();
            let mut search = TailSearch::new(left, least.max(wanted as u64), SPARE_TICKS);
            while let Some(times) = search.question() {
                search.answer(times, extent.count(times).await?);
            }
            let from_ns = search.start_ns();
            least = least.saturating_mul(2);
            extent.begin(TimeRange { from_ns, ..left }, id);
            let mut found = VecDeque::new();
            while let Some(block) = extent.next_block().await? {
                found.extend(block.ticks().map(|(_, tick)| tick).filter(passes));
                found.drain(..found.len().saturating_sub(wanted));
            }
            found.into_iter().rev().for_each(|tick| all.push_front(tick));
            if from_ns == left.from_ns {
                break;
            }
            left.to_ns = from_ns;
        }
        Ok(all.into())
    }
}
