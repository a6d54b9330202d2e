//! Backfills new replicas and repairs existing ones through a lane.
//!
//! Both first send the ticks that may not be settled. A copy that has them *counts* as one of the
//! declared copies. A new copy then fetches the earlier ticks ([`Supply`]), while new ones come.
//!
//! A copy that only balances the nodes is *optional*. It follows the operator's limit, and it is
//! given up if its replica has no room, or if new ticks arrive faster than the earlier ones are
//! sent.

use super::fetch::{PageSize, Supply};
use super::ledger::Ledger;
use super::replica_lane::ReplicaLane;
use super::saved::Saved;
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_core::copying::{CopyProgress, CopyStage};
use zepto_core::defect::Defect;
use zepto_core::limits::{
    FILL_AGAIN_MS, FILL_AGAIN_MS_MAX, FILL_BATCH, FILL_RECENT_MAX, FILL_WAITING_MAX,
};
use zepto_core::slot::{self, Control, Slot};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, NodeId, PartitionId, Refusal};
use zepto_store::PartitionCopy;
use zepto_transport::Transport;

/// Attempts of a replica without room before an optional copy is given up: about a second. Only
/// replicas that cannot be asked for room get them (see [`super::room`]).
const REFUSALS_MAX: u32 = 10;
/// Pause after a step that had nothing to send, for each copy that fetches. A step looks at all of
/// them, and a move has hundreds.
const REST_FOR: Duration = Duration::from_micros(2);

/// How copies may be sent in one step.
pub(super) struct Allowance<'a> {
    /// Whether a copy only balances the nodes.
    pub is_optional: &'a dyn Fn(PartitionId) -> bool,
    /// Ticks of such copies that may be sent now.
    pub ticks: usize,
    /// Whether an operator has limited them.
    pub is_limited: bool,
    /// `None` while the cluster has a version in which copies fetch nothing.
    pub pages: Option<PageSize>,
}

/// What a copy needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// All ticks.
    Fill,
    /// The copy is in sync, but may lack unsettled ticks.
    Repair,
    /// The copy was reported as complete, so it may be in sync by now. It keeps its ticks, but may
    /// lack unsettled ones.
    RepairReported,
}

impl Need {
    /// Whether the copy keeps its ticks.
    fn keeps(self) -> bool {
        self != Self::Fill
    }

    /// Whether a copy that is being filled, or else is in sync, may need this.
    fn fits(self, is_filling: bool) -> bool {
        is_filling != (self == Self::Repair)
    }
}

/// The backfills and repairs of one lane.
#[derive(Debug, Default)]
pub(super) struct Backfill {
    pub saved: Saved,
    queued: Queue,
    jobs: BTreeMap<PartitionId, Job>,
    /// How many times in a row a replica had no room for the copy.
    failures: BTreeMap<PartitionId, u32>,
    /// Ticks that wait at the replica until their copy is complete.
    waiting: usize,
    /// Ticks that will wait there once they are sent.
    expected: usize,
    /// The time of the next step.
    pub rests_until: Nanos,
}

/// Backfills and repairs that have not started. Repairs go first: producers wait for them, while a
/// partition that gets a new copy has others.
#[derive(Debug, Default)]
struct Queue {
    repairs: BTreeMap<PartitionId, Queued>,
    fills: BTreeMap<PartitionId, Queued>,
}

impl Queue {
    fn insert(&mut self, partition: PartitionId, queued: Queued) {
        self.remove(partition);
        let part = if queued.need.keeps() { &mut self.repairs } else { &mut self.fills };
        part.insert(partition, queued);
    }

    fn remove(&mut self, partition: PartitionId) -> Option<Queued> {
        self.repairs.remove(&partition).or_else(|| self.fills.remove(&partition))
    }

    fn contains(&self, partition: PartitionId) -> bool {
        self.repairs.contains_key(&partition) || self.fills.contains_key(&partition)
    }

    fn is_empty(&self) -> bool {
        self.repairs.is_empty() && self.fills.is_empty()
    }
}

#[derive(Debug)]
struct Queued {
    need: Need,
    /// Starts once the epoch of the partition is above this one.
    beyond: Epoch,
    /// Starts at this time or later.
    from: Nanos,
}

#[derive(Debug)]
struct Job {
    need: Need,
    /// Index of the slot that began it.
    begun: u64,
    stage: Stage,
    /// Too many ticks are unsettled to wait at the replica: the copy counts only when complete.
    counts_when_complete: bool,
    /// Producers whose last sequences were not sent yet.
    producers: Vec<u32>,
    rows: u64,
    /// Ticks that the partition had when it began.
    of: u64,
    /// Rows and new ticks that wait at the replica.
    waiting: usize,
    /// Rows that will wait there once they are sent.
    expected: usize,
}

#[derive(Debug)]
enum Stage {
    /// Sends the ticks that may not be settled; the earlier ones follow. A copy that keeps its
    /// ticks counts only after the record that ends the repair.
    Unsettled(PartitionCopy, Box<Stage>),
    /// The copy fetches the earlier ticks.
    Fetching(Supply),
    /// Sends the earlier ticks. There are none unless the cluster has an earlier version.
    Earlier(PartitionCopy),
    /// Everything was sent, below this slot.
    Sent(u64),
    /// The replica has everything.
    Complete,
}

impl Job {
    fn is_unsaved(&self, saved: &Saved) -> bool {
        let lacks = |end| saved.below.is_some_and(|below| below < end);
        self.need == Need::Fill && matches!(self.stage, Stage::Sent(end) if lacks(end))
    }

    fn supply(&self) -> Option<&Supply> {
        if let Stage::Fetching(supply) = &self.stage { Some(supply) } else { None }
    }
}

impl Backfill {
    /// Follows a new view, in which a copy is being filled, is in sync, or is not this lane's.
    pub fn install(&mut self, is_filling: impl Fn(PartitionId) -> Option<bool>) {
        let fits = |partition: PartitionId, need: Need| {
            is_filling(partition).is_some_and(|is_filling| need.fits(is_filling))
        };
        // Once the copy is in sync, this is an ordinary repair.
        let is_admitted = |partition: PartitionId, need: Need| {
            need == Need::RepairReported && is_filling(partition) == Some(false)
        };
        for (partition, queued) in &mut self.queued.repairs {
            if is_admitted(*partition, queued.need) {
                queued.need = Need::Repair;
            }
        }
        for (partition, job) in &mut self.jobs {
            if is_admitted(*partition, job.need) {
                job.need = Need::Repair;
            }
        }
        self.queued.repairs.retain(|partition, queued| fits(*partition, queued.need));
        self.queued.fills.retain(|partition, queued| fits(*partition, queued.need));
        self.failures.retain(|partition, _| is_filling(*partition).is_some());
        let obsolete = self.jobs.iter().filter(|(partition, job)| !fits(**partition, job.need));
        let obsolete: Vec<PartitionId> = obsolete.map(|(partition, _)| *partition).collect();
        obsolete.into_iter().for_each(|partition| self.drop_job(partition));
    }

    /// Queues a backfill or repair, instead of one that has begun. It starts once the epoch is
    /// above `beyond`.
    pub fn queue(&mut self, partition: PartitionId, need: Need, beyond: Epoch) {
        self.drop_job(partition);
        self.queued.insert(partition, Queued { need, beyond, from: Nanos(0) });
    }

    /// Queues a refused backfill or repair again. If the replica had no room, each further attempt
    /// waits longer.
    pub fn retry(&mut self, partition: PartitionId, need: Need, reason: Refusal, now: Nanos) {
        self.drop_job(partition);
        let from = match (self.queued.remove(partition), reason) {
            // Another refusal of the same attempt, which is queued again already.
            (Some(queued), _) => queued.from,
            (None, Refusal::Overloaded | Refusal::LimitReached) => {
                let failures = self.failures.entry(partition).or_default();
                let wait_ms = (FILL_AGAIN_MS << (*failures).min(31)).min(FILL_AGAIN_MS_MAX);
                *failures = failures.saturating_add(1);
                now.after(Duration::from_millis(wait_ms))
            }
            (None, _) => Nanos(0),
        };
        self.queued.insert(partition, Queued { need, beyond: Epoch(0), from });
    }

    /// Ends the backfill or repair of a copy, whether it is queued or has begun.
    pub fn cancel(&mut self, partition: PartitionId) {
        self.queued.remove(partition);
        self.drop_job(partition);
    }

    fn drop_job(&mut self, partition: PartitionId) {
        if let Some(job) = self.jobs.remove(&partition) {
            self.waiting -= job.waiting;
            self.expected -= job.expected;
        }
    }

    /// Whether a backfill or repair of a copy is queued or was started.
    pub fn has_job(&self, partition: PartitionId) -> bool {
        self.queued.contains(partition) || self.jobs.contains_key(&partition)
    }

    /// Whether a backfill or repair of a copy is queued, or not confirmed completely.
    pub fn is_unfinished(&self, partition: PartitionId) -> bool {
        let job = self.jobs.get(&partition);
        self.queued.contains(partition)
            || job.is_some_and(|job| !matches!(job.stage, Stage::Complete))
    }

    /// Index of the slot that began the current backfill or repair of a copy.
    pub fn started_at(&self, partition: PartitionId) -> Option<u64> {
        Some(self.jobs.get(&partition)?.begun)
    }

    /// Whether a copy counts: it lacks no tick that may be unsettled.
    pub fn counts(&self, partition: PartitionId) -> bool {
        let job = self.jobs.get(&partition);
        let sent = job.is_none_or(|job| match job.stage {
            Stage::Unsettled(..) => false,
            Stage::Fetching(_) | Stage::Earlier(_) | Stage::Sent(_) => !job.counts_when_complete,
            Stage::Complete => true,
        });
        sent && !self.queued.contains(partition)
    }

    /// Whether a copy that still fetches has confirmed the ticks that were unsettled when it began.
    pub fn has_confirmed(&self, partition: PartitionId, acknowledged: u64) -> bool {
        let job = self.jobs.get(&partition).filter(|job| !job.counts_when_complete);
        job.and_then(Job::supply).is_some_and(|supply| supply.is_confirmed(acknowledged))
    }

    /// The state of a copy that fetches.
    pub fn supply(&mut self, partition: PartitionId) -> Option<&mut Supply> {
        if let Stage::Fetching(supply) = &mut self.jobs.get_mut(&partition)?.stage {
            Some(supply)
        } else {
            None
        }
    }

    /// Copies whose backfill is complete.
    pub fn complete(&self) -> impl Iterator<Item = PartitionId> + '_ {
        let is_complete = |job: &Job| {
            job.need == Need::Fill
                && (matches!(job.stage, Stage::Complete) || Defect::CountedBeforeFull.planted())
        };
        self.jobs.iter().filter(move |(_, job)| is_complete(job)).map(|(partition, _)| *partition)
    }

    /// Whether no copy needs anything.
    pub fn is_idle(&self) -> bool {
        self.queued.is_empty() && self.jobs.is_empty()
    }

    /// Whether any copy has slots that were not sent yet.
    pub fn has_unsent(&self) -> bool {
        let is_sent = |job: &Job| matches!(job.stage, Stage::Sent(_) | Stage::Complete);
        !self.queued.is_empty() || !self.jobs.values().all(is_sent)
    }

    /// Whether a new copy was sent completely, and may not be on its disk yet.
    pub fn has_unsaved(&self) -> bool {
        self.jobs.values().any(|job| job.is_unsaved(&self.saved))
    }

    /// The question about the replica's disk for the slot with this index, if one is due.
    fn question(&mut self, index: u64, now: Nanos) -> Option<Control> {
        if self.saved.below.is_some() && !self.has_unsaved() {
            return None;
        }
        let is_awaited = |job: &Job| job.counts_when_complete && job.is_unsaved(&self.saved);
        let has_more = self.jobs.values().any(|job| job.supply().is_some());
        let may_wait = has_more && !self.jobs.values().any(is_awaited);
        self.saved.question(index, now, may_wait)
    }

    /// How far the copies are that are being filled.
    pub fn progress(&self, to: NodeId) -> impl Iterator<Item = CopyProgress> + '_ {
        let queued = self.queued.fills.keys().map(move |partition| CopyProgress {
            partition: *partition,
            to,
            stage: CopyStage::Pending,
            ticks: 0,
            of: 0,
        });
        let jobs = self.jobs.iter().filter(|(_, job)| job.need == Need::Fill);
        let jobs = jobs.map(move |(partition, job)| CopyProgress {
            partition: *partition,
            to,
            stage: match job.stage {
                Stage::Unsettled(..) => CopyStage::DualWrite,
                Stage::Fetching(_) | Stage::Earlier(_) | Stage::Sent(_) => CopyStage::Copying,
                Stage::Complete => CopyStage::Complete,
            },
            ticks: match &job.stage {
                Stage::Fetching(supply) => supply.reached - 1,
                Stage::Unsettled(..) | Stage::Earlier(_) => job.rows,
                Stage::Sent(_) | Stage::Complete => job.of,
            },
            of: job.supply().map_or(job.of, |supply| supply.frontier - 1),
        });
        queued.chain(jobs)
    }

    /// The optional copy that should be given up: it would never end, or hold up producers.
    pub fn too_slow(&self, is_optional: &dyn Fn(PartitionId) -> bool) -> Option<PartitionId> {
        if self.waiting < FILL_WAITING_MAX / 4 * 3 {
            let slow =
                self.jobs.iter().filter(|(_, job)| job.supply().is_some_and(|it| it.is_too_slow));
            return slow.map(|(partition, _)| *partition).find(|partition| is_optional(*partition));
        }
        let open = self.jobs.iter().filter(|(partition, job)| {
            !matches!(job.stage, Stage::Complete) && is_optional(**partition)
        });
        open.max_by_key(|(_, job)| job.waiting).map(|(partition, _)| *partition)
    }

    /// Whether the replica has refused a copy so often that an optional one is given up.
    pub fn has_no_room(&self, partition: PartitionId) -> bool {
        self.failures.get(&partition).is_some_and(|failures| *failures >= REFUSALS_MAX)
    }

    /// Whether one more new tick may wait at the replica.
    #[inline]
    pub fn has_room(&self) -> bool {
        self.waiting < FILL_WAITING_MAX - FILL_BATCH
    }

    /// Notes that a new tick was sent to a copy.
    #[inline]
    pub fn note_tick(&mut self, partition: PartitionId) {
        if self.jobs.is_empty() {
            return;
        }
        if let Some(job) = self.jobs.get_mut(&partition)
            && !matches!(job.stage, Stage::Complete)
        {
            job.waiting += 1;
            self.waiting += 1;
        }
    }

    /// Notes how far the replica has acknowledged; returns whether a backfill is complete now. Adds
    /// copies to `counts` that count only from now on.
    pub fn acknowledge(&mut self, acknowledged: u64, counts: &mut Vec<PartitionId>) -> bool {
        let mut changed = false;
        self.saved.acknowledge(acknowledged);
        let (waiting, failures) = (&mut self.waiting, &mut self.failures);
        self.jobs.retain(|partition, job| {
            if matches!(job.stage, Stage::Sent(index) if acknowledged >= index) {
                *waiting -= core::mem::take(&mut job.waiting);
                if job.is_unsaved(&self.saved) {
                    return true;
                }
                job.stage = Stage::Complete;
                failures.remove(partition);
                if job.need == Need::RepairReported {
                    job.need = Need::Fill;
                }
                changed |= job.need == Need::Fill;
                counts.extend(job.counts_when_complete.then_some(*partition));
            }
            job.need != Need::Repair || !matches!(job.stage, Stage::Complete)
        });
        changed
    }
}

impl<T: Transport> ReplicaLane<T> {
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
        if allowance.pages.is_some()
            && self.has_slot()
            && let Some(question) = self.backfill.question(before, now)
        {
            self.push(&question.slot());
        }
        while self.head() < limit && self.begin_next(ledger, now, allowance, changed) {}
        while self.head() < limit && self.send_rows(ledger, allowance, changed) {}
        if let Some(size) = allowance.pages {
            self.tend_supplies(ledger, size);
        }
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
            supply => Some((
                partition,
                Some(supply.due((ledger, partition), self.backfill.waiting, size)?),
            )),
        });
        for (partition, frontier) in Vec::from_iter(due.take(FILL_BATCH)) {
            if !self.has_room() {
                return;
            }
            let (epoch, next) =
                (ledger.epoch(partition), ledger.store.next_sequence(partition).unwrap_or(1));
            self.bind(partition, epoch, next, ledger);
            let at = (epoch, self.head());
            if let Some(frontier) = frontier
                && let Some(Job { stage: Stage::Fetching(supply), waiting, .. }) =
                    self.backfill.jobs.get_mut(&partition)
            {
                let (record, left) = (
                    supply.tell(partition, frontier, at),
                    (*waiting).min(next.saturating_sub(frontier) as usize),
                );
                self.backfill.waiting -= core::mem::replace(waiting, left) - left;
                self.push(&record.slot());
            }
            self.advance_stage(partition);
        }
    }

    /// Begins a backfill or repair from the queue if there is room; returns whether it took one.
    fn begin_next(
        &mut self,
        ledger: &Ledger,
        now: Nanos,
        allowance: &Allowance<'_>,
        changed: &mut Vec<PartitionId>,
    ) -> bool {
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
                && (queued.need.keeps() || !ledger.unchecked.contains(*partition))
                && !(is_busy && queued.need == Need::Fill && is_optional(**partition))
        };
        let Queue { repairs, fills } = &self.backfill.queued;
        let next = repairs.iter().find(due);
        let next = next.or_else(|| if has_room { fills.iter().find(due) } else { None });
        let Some((&partition, &Queued { need, .. })) = next else { return false };
        let epoch = ledger.epoch(partition);
        let copy = |range| ledger.store.copy_partition(partition, range);
        let Some(next) = ledger.store.next_sequence(partition) else {
            // The partition is not open, so there is nothing to copy.
            self.backfill.queued.remove(partition);
            return true;
        };
        // Cold ticks never go through a lane. In-sync copies have them.
        let border = ledger.store.border(partition);
        let settled =
            if need.keeps() { border } else { border.min(ledger.recorded_settled(partition)) };
        let commit_watermark = ledger.unsettled(partition).max(settled);
        // A new copy with more unsettled ticks than `FILL_RECENT_MAX` counts only when complete.
        let unsettled = match need.keeps() {
            true => commit_watermark,
            false => commit_watermark.max(next.saturating_sub(FILL_RECENT_MAX)).max(border),
        };
        // Where retention has overtaken a copy, only pages tell which of its ticks may stay. It
        // could not follow them with cold ticks.
        let (kept_from, has_pages) =
            (ledger.store.kept_from(partition).unwrap_or(1), allowance.pages.is_some());
        let from = self.caught_up_from(ledger, partition).filter(|from| (2..=next).contains(from));
        let from = from
            .filter(|from| {
                !need.keeps() && (has_pages && !ledger.store.has_history() || kept_from <= *from)
            })
            .unwrap_or(0);
        let (commit_watermark, unsettled) = (commit_watermark.max(from), unsettled.max(from));
        let fetches =
            has_pages && !need.keeps() && unsettled > 1 && from < unsettled.max(kept_from);
        let earlier = if need.keeps() || fetches { 0..0 } else { from..unsettled };
        let (Some(recent), Some(earlier)) = (copy(unsettled..next), copy(earlier)) else {
            self.backfill.queued.remove(partition);
            return true;
        };
        if self.fill_room() < 3 {
            return false;
        }
        self.backfill.queued.remove(partition);
        let begun = self.head();
        let keep = need.keeps();
        let earlier = match fetches {
            true => Stage::Fetching(Supply::new(
                u64::from(self.number) << 48 ^ begun,
                ledger.life(partition),
                unsettled,
            )),
            false => Stage::Earlier(earlier),
        };
        let fetches = fetches.then(|| ledger.deleted(partition));
        self.push(
            &Control::BeginFill { partition, epoch, next, unsettled, keep, from, fetches }.slot(),
        );
        self.push_commit_watermark(partition, ledger.commit_watermark(partition));
        self.note_bound(partition, epoch);
        let producers = ledger.producers.known_in(partition).collect();
        let stage = Stage::Unsettled(recent, Box::new(earlier));
        let counts_when_complete = unsettled > commit_watermark;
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

    /// The sequence from which the replica lacks ticks, if its journal has the earlier ones.
    fn caught_up_from(&self, ledger: &Ledger, partition: PartitionId) -> Option<u64> {
        let placement = ledger.view.as_ref()?.placement();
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
        let earlier = |job: &Job| matches!(job.stage, Stage::Earlier(_));
        let may_go =
            |partition: &PartitionId| allowance.ticks > 0 || !(allowance.is_optional)(*partition);
        let jobs = &mut self.backfill.jobs;
        let next = jobs
            .iter()
            .find(|(_, job)| unsettled(job) && job.need.keeps())
            .or_else(|| jobs.iter().find(|(partition, job)| unsettled(job) && may_go(partition)))
            .or_else(|| jobs.iter().find(|(partition, job)| earlier(job) && may_go(partition)));
        let Some(partition) = next.map(|(partition, _)| *partition) else { return false };
        let is_optional = (allowance.is_optional)(partition);
        let (epoch, next) =
            (ledger.epoch(partition), ledger.store.next_sequence(partition).unwrap_or(1));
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
        let (waits, expired) = match &mut job.stage {
            Stage::Unsettled(copy, _) => (true, copy.read(max, give)),
            Stage::Earlier(copy) => (false, copy.read(max, give)),
            Stage::Fetching(_) | Stage::Sent(_) | Stage::Complete => return false,
        };
        job.rows += rows.len() as u64;
        if is_optional {
            allowance.ticks -= rows.len();
        }
        if waits {
            job.waiting += rows.len();
            self.backfill.waiting += rows.len();
            let sent = rows.len().min(job.expected);
            job.expected -= sent;
            self.backfill.expected -= sent;
        }
        ledger.counters.rows_copied += rows.len() as u64;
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
            let Some(sequences) = ledger.producers.get_mut(index) else { continue };
            let last = sequences.last(partition);
            self.introduce(index, sequences.producer());
            self.push(&Control::Accepted { index, partition, last }.slot());
        }
    }

    /// Moves a copy to its next stage if this one is done; returns whether it counts from now on.
    fn advance_stage(&mut self, partition: PartitionId) -> bool {
        let Some(mut job) = self.backfill.jobs.remove(&partition) else { return false };
        let before = matches!(job.stage, Stage::Unsettled(..));
        job.stage = match job.stage {
            Stage::Unsettled(copy, earlier)
                if copy.is_done() && job.producers.is_empty() && !job.need.keeps() =>
            {
                *earlier
            }
            stage => stage,
        };
        let all = match &job.stage {
            Stage::Unsettled(copy, _) => {
                copy.is_done() && job.producers.is_empty() && job.need.keeps()
            }
            Stage::Earlier(copy) => copy.is_done(),
            Stage::Fetching(supply) => supply.is_over,
            Stage::Sent(_) | Stage::Complete => false,
        };
        if all && self.has_room() {
            self.push(&Control::Filled { partition, rows: job.rows }.slot());
            job.stage = Stage::Sent(self.head());
        }
        let counts = before && !matches!(job.stage, Stage::Unsettled(..));
        if counts {
            // Retention may have dropped some of these rows.
            self.backfill.expected -= core::mem::take(&mut job.expected);
        }
        self.backfill.jobs.insert(partition, job);
        counts
    }
}
