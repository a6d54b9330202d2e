//! Begins the queued backfills and repairs of a lane, and sends their records.

use super::{Allowance, Job, Need, Queue, Queued, Stage};
use crate::fetch::{PageSize, Supply};
use crate::ledger::Ledger;
use crate::replicate::send::lane::SendLane;
use core::time::Duration;
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_core::limits::{FILL_BATCH, FILL_RECENT_MAX, FILL_WAITING_MAX};
use zepto_core::slot::{self, BeginFill, Control, Slot};
use zepto_core::time::Nanos;
use zepto_transport::Transport;

/// Pause after a step that had nothing to send, for each copy that fetches. A step looks at all of
/// them, and a move has hundreds.
const REST_FOR: Duration = Duration::from_micros(2);

/// The ticks that a backfill or repair brings.
struct Extent {
    /// A copy that catches up keeps its own ticks below this sequence. Zero for any other.
    from: u64,
    /// The ticks from this sequence on go first, through the lane.
    unsettled: u64,
    /// Whether the copy fetches the earlier ticks in pages.
    fetches: bool,
    /// See [`Job::counts_when_complete`].
    counts_when_complete: bool,
}

impl<T: Transport> SendLane<T> {
    /// Sends part of what the copies lack, as far as there is room, and returns the number of
    /// slots. Adds partitions to `changed` if their copies begin, or count from now on.
    pub fn fill(
        &mut self,
        ledger: &mut Ledger,
        now: Nanos,
        allowance: &mut Allowance<'_>,
        changed: &mut Vec<PartitionId>,
    ) -> usize {
        if self.backfill.is_idle() {
            return 0;
        }
        let before = self.head();
        let limit = before + FILL_BATCH as u64;
        if self.has_slot()
            && let Some(question) = self.backfill.question(before, now)
        {
            self.push(&question.slot());
        }
        while self.head() < limit && self.begin_next(ledger, now, allowance, changed) {}
        while self.head() < limit && self.send_rows(ledger, allowance, changed) {}
        self.tend_supplies(ledger, allowance.pages);
        let sent = (self.head() - before) as usize;
        if sent > 0 {
            self.publish();
        } else {
            let fetching = self.backfill.jobs.values().filter_map(Job::supply).count();
            self.backfill.rests_until = now.after(REST_FOR * fetching as u32);
        }
        sent
    }

    /// Tells the copies that fetch where their pages end, and ends the fills that need no more.
    fn tend_supplies(&mut self, ledger: &Ledger, size: PageSize) {
        let due = self.backfill.jobs.iter().filter_map(|(&partition, job)| match job.supply()? {
            Supply { is_over: true, .. } => Some((partition, None)),
            supply => {
                Some((partition, Some(supply.due(ledger, partition, self.backfill.waiting, size)?)))
            }
        });
        for (partition, frontier) in Vec::from_iter(due.take(FILL_BATCH)) {
            if !self.has_room() {
                return;
            }
            let epoch = ledger.epoch(partition);
            let next = ledger.store().next_sequence(partition).unwrap_or(1);
            self.bind(partition, epoch, next, ledger);
            let index = self.head();
            if let Some(frontier) = frontier
                && let Some(Job { stage: Stage::Fetching(supply), waiting, .. }) =
                    self.backfill.jobs.get_mut(&partition)
            {
                let record = supply.tell(partition, frontier, epoch, index);
                let left = (*waiting).min(next.saturating_sub(frontier) as usize);
                self.backfill.waiting -= core::mem::replace(waiting, left) - left;
                self.push(&record.slot());
            }
            self.advance_stage(partition);
        }
    }

    /// The queued repair, or else the backfill, that may begin now.
    fn next_due(
        &self,
        ledger: &Ledger,
        now: Nanos,
        allowance: &Allowance<'_>,
    ) -> Option<(PartitionId, Need)> {
        let has_room = self.backfill.waiting + self.backfill.expected <= FILL_WAITING_MAX / 4;
        // New ticks wait at the replica until a copy is complete. With a limit, copies take longer,
        // so there is one at a time.
        let is_optional = allowance.is_optional;
        let is_open = |(partition, job): (&PartitionId, &Job)| {
            !matches!(job.stage, Stage::Complete) && is_optional(*partition)
        };
        let is_busy = allowance.is_limited && self.backfill.jobs.iter().any(is_open);
        let due = |(partition, queued): &(&PartitionId, &Queued)| {
            ledger.epoch(**partition) > queued.beyond
                && now >= queued.from
                && !ledger.has_undeleted(**partition)
                && (queued.need.keeps() || !allowance.unchecked.contains(*partition))
                && !(is_busy && queued.need == Need::Fill && is_optional(**partition))
        };
        let Queue { repairs, fills } = &self.backfill.queued;
        let next = repairs.iter().find(due);
        let next = next.or_else(|| if has_room { fills.iter().find(due) } else { None });
        next.map(|(partition, queued)| (*partition, queued.need))
    }

    /// Begins a backfill or repair from the queue if there is room; returns whether it took one.
    fn begin_next(
        &mut self,
        ledger: &Ledger,
        now: Nanos,
        allowance: &Allowance<'_>,
        changed: &mut Vec<PartitionId>,
    ) -> bool {
        let Some((partition, need)) = self.next_due(ledger, now, allowance) else { return false };
        let epoch = ledger.epoch(partition);
        let Some(next) = ledger.store().next_sequence(partition) else {
            // The partition is not open, so there is nothing to copy.
            self.backfill.queued.remove(partition);
            return true;
        };
        let Extent { from, unsettled, fetches, counts_when_complete } =
            self.extent(ledger, partition, need, next);
        let begun = self.head();
        let keep = need.keeps();
        let earlier = if fetches {
            let attempt = u64::from(self.number) << 48 ^ begun;
            Stage::Fetching(Supply::new(attempt, ledger.base_epoch(partition), unsettled))
        } else {
            Stage::Ending
        };
        let Some(recent) = ledger.store().copy_partition(partition, unsettled..next) else {
            self.backfill.queued.remove(partition);
            return true;
        };
        if self.fill_room() < 3 {
            return false;
        }
        self.backfill.queued.remove(partition);
        let fetches = fetches.then(|| ledger.deleted(partition));
        let begin = BeginFill { partition, epoch, next, unsettled, keep, from, fetches };
        self.push(&Control::BeginFill(begin).slot());
        self.push_commit_watermark(partition, ledger.commit_watermark(partition));
        self.note_bound(partition, epoch);
        let producers = ledger.producers().known_in(partition).collect();
        let stage = Stage::Unsettled(recent, Box::new(earlier));
        // In a repair, only ticks that the replica lacked wait there.
        let expected = if need.keeps() { 0 } else { (next - unsettled) as usize };
        self.backfill.expected += expected;
        let job = Job {
            need,
            begun,
            stage,
            counts_when_complete,
            producers,
            rows: 0,
            of: next - from.max(1),
            waiting: 0,
            expected,
        };
        self.backfill.jobs.insert(partition, job);
        self.advance_stage(partition);
        changed.push(partition);
        true
    }

    /// Decides which of the ticks below `next` a copy gets, and how.
    fn extent(&self, ledger: &Ledger, partition: PartitionId, need: Need, next: u64) -> Extent {
        // Cold ticks never go through a lane. In-sync copies have them.
        let border = ledger.store().border(partition);
        let settled =
            if need.keeps() { border } else { border.min(ledger.recorded_settled(partition)) };
        let commit_watermark = ledger.unsettled(partition).max(settled);
        // A new copy with more unsettled ticks than `FILL_RECENT_MAX` counts only when complete.
        let unsettled = if need.keeps() {
            commit_watermark
        } else {
            commit_watermark.max(next.saturating_sub(FILL_RECENT_MAX)).max(border)
        };
        // If the owner's retention has dropped ticks beyond `from`, only pages say which of the
        // replica's old ticks may stay. A store with history cannot apply that to cold ticks. So
        // with history, such a copy starts empty.
        let kept_from = ledger.store().kept_from(partition).unwrap_or(1);
        let from = self.caught_up_from(ledger, partition).filter(|from| (2..=next).contains(from));
        let from = from
            .filter(|from| !need.keeps() && (!ledger.store().has_history() || kept_from <= *from))
            .unwrap_or(0);
        let commit_watermark = commit_watermark.max(from);
        let unsettled = unsettled.max(from);
        let fetches = !need.keeps() && unsettled > 1 && from < unsettled.max(kept_from);
        Extent { from, unsettled, fetches, counts_when_complete: unsettled > commit_watermark }
    }

    /// The sequence from which the replica lacks ticks, if its journal has the earlier ones.
    fn caught_up_from(&self, ledger: &Ledger, partition: PartitionId) -> Option<u64> {
        let placement = ledger.view()?.placement();
        let copy = placement.journals.offered(self.to.node, partition)?;
        let from = placement.catches_up_from(self.to.node, partition);
        let from = from.or(Defect::FillMixesHistories.planted().then_some(copy.end))?;
        Some(if Defect::UnsettledTailKept.planted() { copy.end } else { from })
    }

    /// Sends rows of one copy: first of a repair, then of one that does not count yet. Returns
    /// whether it sent any.
    fn send_rows(
        &mut self,
        ledger: &mut Ledger,
        allowance: &mut Allowance<'_>,
        changed: &mut Vec<PartitionId>,
    ) -> bool {
        let room = self.fill_room();
        if room < 3 {
            return false;
        }
        let unsettled = |job: &Job| matches!(job.stage, Stage::Unsettled(..));
        let may_go =
            |partition: &PartitionId| allowance.ticks > 0 || !(allowance.is_optional)(*partition);
        let ending = |job: &Job| matches!(job.stage, Stage::Ending);
        let jobs = &self.backfill.jobs;
        let next = jobs
            .iter()
            .find(|(_, job)| unsettled(job) && job.need.keeps())
            .or_else(|| jobs.iter().find(|(partition, job)| unsettled(job) && may_go(partition)))
            .or_else(|| jobs.iter().find(|(partition, job)| ending(job) && may_go(partition)))
            .map(|(partition, _)| *partition);
        let Some(partition) = next else { return false };
        let is_optional = (allowance.is_optional)(partition);
        let epoch = ledger.epoch(partition);
        let next = ledger.store().next_sequence(partition).unwrap_or(1);
        let before = self.head();
        // The epoch may have changed since the beginning.
        self.bind(partition, epoch, next, ledger);
        self.send_accepted(partition, ledger);
        let room = self.fill_room();
        if room < 3 {
            return self.head() > before;
        }
        let mut rows: Vec<Slot> = Vec::new();
        let allowed = if is_optional { allowance.ticks } else { usize::MAX };
        let max = FILL_BATCH.min(room as usize - 2).min(allowed);
        let give = |tick: &zepto_core::Tick| rows.push(slot::slot_of(tick));
        let Some(job) = self.backfill.jobs.get_mut(&partition) else { return false };
        let expired = match &mut job.stage {
            Stage::Unsettled(copy, _) => copy.read(max, give),
            Stage::Ending => None,
            Stage::Fetching(_) | Stage::Sent(_) | Stage::Complete => return false,
        };
        job.rows += rows.len() as u64;
        if is_optional {
            allowance.ticks -= rows.len();
        }
        job.waiting += rows.len();
        self.backfill.waiting += rows.len();
        let sent = rows.len().min(job.expected);
        job.expected -= sent;
        self.backfill.expected -= sent;
        ledger.counters_mut().rows_copied += rows.len() as u64;
        if !rows.is_empty() {
            let digest = rows.iter().fold(0, |sum: u64, row| sum.wrapping_add(slot::digest(row)));
            let count = rows.len() as u32;
            self.push(&Control::Rows { partition, count, digest }.slot());
            rows.iter().for_each(|row| self.push(row));
        }
        if let Some(ticks) = expired {
            self.push(&Control::Expired { partition, ticks }.slot());
        }
        let counts = self.advance_stage(partition);
        if counts {
            changed.push(partition);
        }
        counts || self.head() > before
    }

    /// Sends the last sequences of producers, as far as there is room. They are the current ones,
    /// because newer ticks have already gone through this lane.
    fn send_accepted(&mut self, partition: PartitionId, ledger: &mut Ledger) {
        while self.fill_room() >= 3 {
            let job = self.backfill.jobs.get_mut(&partition);
            let Some(index) = job.and_then(|job| job.producers.pop()) else { return };
            let Some(sequences) = ledger.producers_mut().get_mut(index) else { continue };
            let last = sequences.last(partition);
            self.introduce(index, sequences.producer());
            self.push(&Control::Accepted { index, partition, last }.slot());
        }
    }

    /// Moves a copy to its next stage if this one is done; returns whether it counts from now on.
    fn advance_stage(&mut self, partition: PartitionId) -> bool {
        let Some(mut job) = self.backfill.jobs.remove(&partition) else { return false };
        let was_unsettled = matches!(job.stage, Stage::Unsettled(..));
        job.stage = match job.stage {
            Stage::Unsettled(copy, earlier)
                if copy.is_done() && job.producers.is_empty() && !job.need.keeps() =>
            {
                *earlier
            }
            stage => stage,
        };
        let is_all_sent = match &job.stage {
            Stage::Unsettled(copy, _) => {
                copy.is_done() && job.producers.is_empty() && job.need.keeps()
            }
            Stage::Ending => true,
            Stage::Fetching(supply) => supply.is_over,
            Stage::Sent(_) | Stage::Complete => false,
        };
        if is_all_sent && self.has_room() {
            self.push(&Control::Filled { partition, rows: job.rows }.slot());
            job.stage = Stage::Sent(self.head());
        }
        let counts = was_unsettled && !matches!(job.stage, Stage::Unsettled(..));
        if counts {
            // Retention may have dropped some of these rows.
            self.backfill.expected -= core::mem::take(&mut job.expected);
        }
        self.backfill.jobs.insert(partition, job);
        counts
    }
}
