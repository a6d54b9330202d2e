//! Backfills new replicas and repairs existing ones through a lane.
//!
//! Both first send the ticks that may not be settled. A copy that has them *counts* as one of the
//! declared copies. A new copy then fetches the earlier ticks ([`Supply`]), while new ones come.
//!
//! A copy that only balances the nodes is *optional*. It follows the operator's limit, and it is
//! given up if its replica has no room, or if new ticks arrive faster than the earlier ones are
//! sent.

mod send;

use crate::fetch::{PageSize, Supply};
use crate::replicate::send::saved::Saved;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use zepto_core::backoff::Backoff;
use zepto_core::copying::{CopyProgress, CopyStage};
use zepto_core::defect::Defect;
use zepto_core::limits::{FILL_AGAIN_MS, FILL_AGAIN_MS_MAX, FILL_BATCH, FILL_WAITING_MAX};
use zepto_core::slot::Control;
use zepto_core::time::Nanos;
use zepto_core::{Epoch, NodeId, PartitionId, Refusal};
use zepto_store::PartitionCopy;

/// Attempts before an optional copy is given up whose replica has reached a limit: about a second.
/// A copy that lacks memory waits instead (see [`crate::replicate::send::replica_memory`]).
const REFUSALS_MAX: u32 = 10;

/// How copies may be sent in one step.
pub(crate) struct Allowance<'a> {
    /// Whether a copy only balances the nodes.
    pub is_optional: &'a dyn Fn(PartitionId) -> bool,
    /// Ticks of such copies that may be sent now.
    pub ticks: usize,
    /// Whether an operator has limited the rate of such copies.
    pub is_limited: bool,
    /// The size of the pages that copies fetch.
    pub pages: PageSize,
    /// The partitions whose fills must not begin yet, because their cold ticks are being checked.
    pub unchecked: &'a BTreeSet<PartitionId>,
}

/// What a copy needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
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

    /// Whether this need applies to a copy that is being filled (`is_filling`) or is in sync
    /// (otherwise).
    fn fits(self, is_filling: bool) -> bool {
        is_filling != (self == Self::Repair)
    }
}

/// The backfills and repairs of one lane.
#[derive(Debug, Default)]
pub(crate) struct Backfill {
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
    /// Index of the slot that began the job.
    begun: u64,
    stage: Stage,
    /// Too many ticks are unsettled to wait at the replica: the copy counts only when complete.
    counts_when_complete: bool,
    /// Producers whose last sequences were not sent yet.
    producers: Vec<u32>,
    rows: u64,
    /// Ticks that the partition had when the job began.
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
    /// Only the record that ends the job is left.
    Ending,
    /// Everything was sent, below this slot.
    Sent(u64),
    /// The replica has everything.
    Complete,
}

impl Job {
    fn is_unsaved(&self, saved: &Saved) -> bool {
        self.need == Need::Fill && matches!(self.stage, Stage::Sent(end) if saved.below < end)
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
                let [first, longest] =
                    [FILL_AGAIN_MS, FILL_AGAIN_MS_MAX].map(Duration::from_millis);
                let pause = Backoff { first, longest }.whole_pause(*failures);
                *failures = failures.saturating_add(1);
                now.after(pause)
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

    /// The copies whose repair is queued or was started.
    pub fn repairs(&self) -> impl Iterator<Item = PartitionId> + '_ {
        let begun = self.jobs.iter().filter(|(_, job)| job.need.keeps()).map(|(id, _)| id);
        self.queued.repairs.keys().chain(begun).copied()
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
            Stage::Fetching(_) | Stage::Ending | Stage::Sent(_) => !job.counts_when_complete,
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
        if !self.has_unsaved() {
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
                Stage::Fetching(_) | Stage::Ending | Stage::Sent(_) => CopyStage::Copying,
                Stage::Complete => CopyStage::Complete,
            },
            ticks: match &job.stage {
                Stage::Fetching(supply) => supply.reached - 1,
                Stage::Unsettled(..) | Stage::Ending => job.rows,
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

    /// Whether the replica can buffer `ticks` more new ticks until their copies are complete.
    #[inline]
    pub fn has_room_for(&self, ticks: usize) -> bool {
        self.waiting + ticks <= FILL_WAITING_MAX - FILL_BATCH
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
        let waiting = &mut self.waiting;
        let failures = &mut self.failures;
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
