//! The last ticks before a time. Owners scan only forward, so the client searches for the start
//! time by counting the ticks in candidate ranges.

use crate::query::{KindSet, Series, time_range};
use crate::scan::{Extent, Selection, TimeRange};
use crate::{Client, ClientError, Tick};
use core::ops::RangeBounds;
use std::collections::VecDeque;

/// Reading this many surplus ticks is faster than another count.
const SPARE_TICKS: u64 = 4096;
/// The first length of time whose ticks are counted, and the factor by which it grows.
const FIRST_NS: u64 = 1_000_000;
const GROWTH: u64 = 16;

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
        let mut extent = Extent::of(self, None, selection).await?;
        let Some(span) = extent.spans.first() else { return Ok(Vec::new()) };
        let id = span.id;
        let mut left = time_range(span.first_ns..=span.last_ns);
        let mut all = VecDeque::new();
        // It doubles, so that ticks which rarely pass take few rounds.
        let mut least = 1;
        while all.len() < count && left.last_ns().is_some() {
            let wanted = count - all.len();
            let from_ns = beginning(&mut extent, left, least.max(wanted as u64)).await?;
            least = least.saturating_mul(2);
            extent.begin(TimeRange { from_ns, ..left }, id);
            let mut found = VecDeque::new();
            while let Some(block) = extent.next_block().await? {
                let ticks = block.ticks().map(|(_, tick)| tick);
                found.extend(
                    ticks.filter(|tick| filter(tick) && self.counting.has_venue_of(tick.user)),
                );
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

/// Finds a start time after which `times` has at least `wanted` ticks, but not many more. Returns
/// the start of `times` if the whole range has too few.
async fn beginning(extent: &mut Extent, times: TimeRange, wanted: u64) -> Result<u64, ClientError> {
    // The range has enough ticks from `early_ns` on, if at all, and too few from `late_ns` on.
    let mut early_ns = times.from_ns;
    let mut late_ns = times.to_ns;
    let mut step_ns = FIRST_NS;
    while late_ns - early_ns > 1 {
        let from_ns = late_ns - step_ns.min((late_ns - early_ns) / 2);
        match extent.count(TimeRange { from_ns, ..times }).await?.checked_sub(wanted) {
            None => {
                late_ns = from_ns;
                step_ns = step_ns.saturating_mul(GROWTH);
            }
            Some(spare) if spare > wanted.max(SPARE_TICKS) && from_ns > early_ns => {
                early_ns = from_ns
            }
            Some(_) => return Ok(from_ns),
        }
    }
    Ok(early_ns)
}
