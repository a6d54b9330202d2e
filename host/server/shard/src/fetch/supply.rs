//! The owner's side of a fill whose earlier ticks are fetched.
//!
//! The copy fetches the ticks below a *frontier*, while later ones wait in its memory. When many
//! wait, the frontier rises: the copy drops them, and fetches them, too. So however long that
//! takes, no producer waits.

use super::{Draft, PageSize};
use crate::ledger::Ledger;
use crate::replicate::send::pace::Pace;
use zepto_core::fetch::{Fetch, NoPage, Page, Purpose};
use zepto_core::limits::FILL_WAITING_MAX;
use zepto_core::slot::Control;
use zepto_core::{Epoch, PartitionId};

/// Ticks by which a copy may fall further behind until it counts as too slow.
const FALLS_BEHIND_MAX: u64 = 1 << 20;

/// What the owner knows about one such copy.
#[derive(Debug)]
pub(crate) struct Supply {
    attempt: u64,
    base_epoch: Epoch,
    pub frontier: u64,
    /// The epoch of the last record, and the slot after the first one.
    told: Option<(Epoch, u64)>,
    /// As of the last request: the end of the copy, and the ticks that it has stored.
    pub reached: u64,
    stored: u64,
    /// The fewest sequences that it has ever lacked.
    behind_min: u64,
    /// Whether the last page reaches the frontier, which then stays if it can.
    is_near: bool,
    pub is_too_slow: bool,
    /// Whether it needs no further page.
    pub is_over: bool,
}

impl Supply {
    pub fn new(attempt: u64, base_epoch: Epoch, frontier: u64) -> Self {
        let (told, stored, is_near, is_too_slow, is_over) = Default::default();
        Self {
            attempt,
            base_epoch,
            frontier,
            told,
            reached: 1,
            stored,
            behind_min: u64::MAX,
            is_near,
            is_too_slow,
            is_over,
        }
    }

    /// Whether the copy has taken all that came before the first record.
    pub fn is_confirmed(&self, acknowledged: u64) -> bool {
        self.told.is_some_and(|(_, end)| end <= acknowledged)
    }

    /// The frontier that the copy has to be told, while so many ticks of its lane wait. A new epoch
    /// may have ended the fill there, and then the copy refuses the record.
    pub fn due(
        &self,
        (ledger, partition): (&Ledger, PartitionId),
        waiting: usize,
        size: PageSize,
    ) -> Option<u64> {
        let most = if self.is_near { FILL_WAITING_MAX / 2 } else { size.ticks as usize / 2 };
        if waiting >= most
            && let Some(next) = ledger.store.next_sequence(partition)
            && let Some(frontier) = ledger.own_watermark(partition)
            && frontier > self.frontier.midpoint(next)
        {
            return Some(frontier);
        }
        self.told.is_none_or(|(epoch, _)| epoch != ledger.epoch(partition)).then_some(self.frontier)
    }

    /// The record with such a frontier, for the slot with this index.
    pub fn tell(
        &mut self,
        partition: PartitionId,
        below: u64,
        (epoch, index): (Epoch, u64),
    ) -> Control {
        self.is_near &= below == self.frontier;
        (self.frontier, self.told) = (below, Some((epoch, self.told.map_or(index + 1, |it| it.1))));
        Control::Fetch { partition, below, attempt: self.attempt }
    }

    /// Answers a request. Only an optional copy has a pace.
    pub fn draft(
        &mut self,
        ledger: &mut Ledger,
        fetch: Fetch,
        mut size: PageSize,
        pace: Option<&mut Pace>,
    ) -> Result<Draft, NoPage> {
        let Fetch { partition, from, purpose: Purpose::Fill { attempt, stored, has_failed, .. } } =
            fetch
        else {
            return Err(NoPage::End);
        };
        let is_current =
            (attempt.1, ledger.base_epoch(partition)) == (self.attempt, self.base_epoch);
        let image =
            ledger.store.image(partition, false).filter(|_| is_current).ok_or(NoPage::End)?;
        let new = stored.unwrap_or(0).min(self.frontier).saturating_sub(self.stored);
        ledger.counters.rows_copied += new;
        (self.stored, self.reached) = (self.stored + new, from.clamp(self.reached, self.frontier));
        self.is_over |=
            has_failed || from > self.frontier || from == self.frontier && stored.is_some();
        if self.is_over {
            return Err(NoPage::End);
        }
        let left = self.frontier - from;
        let behind = image.end.saturating_sub(self.reached);
        self.behind_min = self.behind_min.min(behind);
        self.is_too_slow = behind - self.behind_min > FALLS_BEHIND_MAX;
        let is_optional = pace.is_some();
        if let Some(pace) = pace {
            size.ticks = pace.take_page(size.ticks.min(left)).ok_or(NoPage::Later)?;
        }
        self.is_near = left <= size.ticks;
        let page = Page {
            to: self.frontier,
            deleted: ledger.deleted(partition),
            settled: ledger.lasting(partition),
            ..Page::default()
        };
        Ok(Draft { fetch, image, size, page, is_optional })
    }
}
