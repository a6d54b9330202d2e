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
    /// The copy fetches the ticks below this sequence.
    pub frontier: u64,
    /// `None` until the copy was told a frontier.
    told: Option<Told>,
    /// As of the last request: the end of the copy, and the ticks that it has stored.
    pub reached: u64,
    stored: u64,
    /// The smallest lag of the copy so far, in sequences.
    behind_min: u64,
    /// Whether the last page reaches the frontier, which then stays if it can.
    is_near: bool,
    pub is_too_slow: bool,
    /// Whether the copy needs no further page.
    pub is_over: bool,
}

/// The control records that have announced the frontier to a copy.
#[derive(Clone, Copy, Debug)]
struct Told {
    /// The epoch of the last record.
    epoch: Epoch,
    /// The index of the slot after the first record.
    first_end: u64,
}

impl Supply {
    pub fn new(attempt: u64, base_epoch: Epoch, frontier: u64) -> Self {
        Self {
            attempt,
            base_epoch,
            frontier,
            told: None,
            reached: 1,
            stored: 0,
            behind_min: u64::MAX,
            is_near: false,
            is_too_slow: false,
            is_over: false,
        }
    }

    /// Whether the replica has acknowledged the first frontier record, and thus all slots before
    /// it.
    pub fn is_confirmed(&self, acknowledged: u64) -> bool {
        self.told.is_some_and(|told| told.first_end <= acknowledged)
    }

    /// The frontier that the copy has to be told, while so many ticks of its lane wait. A new epoch
    /// may have ended the fill there, and then the copy refuses the record.
    pub fn due(
        &self,
        ledger: &Ledger,
        partition: PartitionId,
        waiting: usize,
        size: PageSize,
    ) -> Option<u64> {
        let most = if self.is_near { FILL_WAITING_MAX / 2 } else { size.ticks as usize / 2 };
        if waiting >= most
            && let Some(next) = ledger.store().next_sequence(partition)
            && let Some(frontier) = ledger.own_watermark(partition)
            && frontier > self.frontier.midpoint(next)
        {
            return Some(frontier);
        }
        self.told.is_none_or(|told| told.epoch != ledger.epoch(partition)).then_some(self.frontier)
    }

    /// The record that tells the copy a [due](Self::due) frontier, for the slot with this index.
    pub fn tell(
        &mut self,
        partition: PartitionId,
        below: u64,
        epoch: Epoch,
        index: u64,
    ) -> Control {
        self.is_near &= below == self.frontier;
        self.frontier = below;
        let first_end = self.told.map_or(index + 1, |told| told.first_end);
        self.told = Some(Told { epoch, first_end });
        Control::Fetch { partition, below, attempt: self.attempt }
    }

    /// Answers a request for a page. `pace` is the rate limit, which applies only to copies made
    /// for balancing.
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
            ledger.store().image(partition, false).filter(|_| is_current).ok_or(NoPage::End)?;
        let new = stored.unwrap_or(0).min(self.frontier).saturating_sub(self.stored);
        ledger.counters_mut().rows_copied += new;
        self.stored += new;
        self.reached = from.clamp(self.reached, self.frontier);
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
        Ok(Draft { fetch, image, size, page, is_optional, holes: Vec::new() })
    }
}
