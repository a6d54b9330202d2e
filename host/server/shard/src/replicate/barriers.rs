//! Barriers: questions that are answered once the replicas have confirmed everything.
//!
//! A freeze gives partitions away. A confirmation shows that no other member has become the owner
//! meanwhile, so that reads are current. Equal confirmations that arrive in one round share a round
//! trip, which begins after all of them. None joins a round trip that has begun.

use crate::command::Reply;
use crate::ledger::Ledger;
use crate::ledger::role::PartitionRole;
use crate::replicate::send::SendLanes;
use core::time::Duration;
use std::collections::VecDeque;
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_core::limits::QUERIES_MAX;
use zepto_core::time::Nanos;
use zepto_transport::Transport;

/// Most barriers at a time; another one fails at once.
const BARRIERS_MAX: usize = 1024;
/// Time for lanes to open or get room, and for the replicas to confirm. The caller may retry.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);

/// A question to the replicas of partitions.
pub(crate) enum Barrier {
    /// Freezes partitions. Answers with those that are still frozen and have all ticks confirmed.
    Freeze(Vec<PartitionId>, Reply<Vec<PartitionId>>),
    /// Answers whether the in-sync replicas of all these partitions still accept this owner.
    Confirm(Vec<PartitionId>, Reply<bool>),
}

/// A barrier in progress.
struct Pending {
    barrier: Barrier,
    /// Further callers that get the answer of a confirmation.
    sharing: Vec<Reply<bool>>,
    /// Partitions whose replicas were not asked yet, because a lane is full or missing.
    remaining: Vec<PartitionId>,
    /// (lane, position that its replica must acknowledge).
    waits: Vec<(u32, u64)>,
    /// When it fails; `None` until its first step.
    until: Option<Nanos>,
    /// The replicas were told that all ticks are settled.
    is_announced: bool,
    /// The block of the journal with all ticks that came before.
    block: u64,
}

/// The barriers of a shard.
#[derive(Default)]
pub(crate) struct Barriers {
    pending: VecDeque<Pending>,
}

impl Barriers {
    pub fn debug_state(&self) -> String {
        let barriers =
            self.pending.iter().map(|pending| (&pending.remaining, &pending.waits, pending.until));
        format!("barriers {:?}", barriers.collect::<Vec<_>>())
    }

    /// Whether no barrier waits. A waiting barrier needs further rounds, if only to fail in time.
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    pub fn begin(&mut self, barrier: Barrier, ledger: &mut Ledger) {
        let (barrier, remaining) = match barrier {
            Barrier::Freeze(partitions, answer) => {
                let frozen = ledger.freeze(&partitions);
                (Barrier::Freeze(frozen.clone(), answer), frozen)
            }
            Barrier::Confirm(partitions, answer) => {
                let pending = self.pending.iter_mut().rev();
                let mut not_begun = pending.take_while(|pending| pending.until.is_none());
                if let Some(equal) = not_begun.find(|pending| pending.can_share(&partitions)) {
                    return equal.sharing.push(answer);
                }
                (Barrier::Confirm(partitions.clone(), answer), partitions)
            }
        };
        let full = self.pending.len() >= BARRIERS_MAX;
        let sharing = Vec::new();
        let waits = Vec::new();
        let until = None;
        let is_announced = false;
        let block = ledger.last_block();
        let pending = Pending { barrier, sharing, remaining, waits, until, is_announced, block };
        if full { pending.fail(ledger) } else { self.pending.push_back(pending) }
    }

    /// Continues every barrier; returns how many ended. Call it after settling what the replicas
    /// have acknowledged.
    pub fn advance<T: Transport>(
        &mut self,
        ledger: &mut Ledger,
        send_lanes: &mut SendLanes<T>,
        now: Nanos,
    ) -> usize {
        if self.is_empty() {
            return 0;
        }
        let before = self.pending.len();
        let mut asked = false;
        for _ in 0..before {
            let Some(mut pending) = self.pending.pop_front() else { break };
            let until = *pending.until.get_or_insert(now.after(CONFIRM_WITHIN));
            asked |= pending.ask_replicas(ledger, send_lanes);
            match pending.finish(ledger, send_lanes) {
                Some(late) if now >= until => late.fail(ledger),
                Some(pending) => self.pending.push_back(pending),
                None => {}
            }
        }
        if asked {
            send_lanes.publish();
        }
        before - self.pending.len()
    }
}

impl Pending {
    /// Whether this is a confirmation of these partitions, with room for another caller.
    fn can_share(&self, partitions: &[PartitionId]) -> bool {
        matches!(&self.barrier, Barrier::Confirm(own, _) if own == partitions)
            && self.sharing.len() < QUERIES_MAX
    }

    /// Asks the replicas of the remaining partitions; returns whether it asked any.
    fn ask_replicas<T: Transport>(
        &mut self,
        ledger: &Ledger,
        send_lanes: &mut SendLanes<T>,
    ) -> bool {
        let waits = &mut self.waits;
        let mut has_asked = false;
        if matches!(self.barrier, Barrier::Confirm(..)) && Defect::AnswersUnconfirmed.planted() {
            self.remaining.clear();
        }
        self.remaining.retain(|partition| match ledger.role(*partition) {
            PartitionRole::Owner | PartitionRole::Frozen => {
                match send_lanes.request_confirmation(*partition, ledger) {
                    Some(asked) => {
                        waits.extend(asked);
                        has_asked = true;
                        false
                    }
                    None => true,
                }
            }
            // There is no other copy, or the partition has another owner by now.
            _ => false,
        });
        // Only the highest position of each lane matters.
        self.waits.sort_unstable_by_key(|(lane, index)| (*lane, core::cmp::Reverse(*index)));
        self.waits.dedup_by_key(|(lane, _)| *lane);
        has_asked
    }

    /// Answers if all replicas have confirmed. Otherwise returns the barrier, which continues.
    fn finish<T: Transport>(
        mut self,
        ledger: &mut Ledger,
        send_lanes: &mut SendLanes<T>,
    ) -> Option<Self> {
        let lost = self.waits.iter().any(|(lane, _)| !send_lanes.has_lane(*lane));
        if lost {
            self.fail(ledger);
            return None;
        }
        // Readers do not wait for disks.
        let is_read = matches!(self.barrier, Barrier::Confirm(..)) && ledger.journal().is_some();
        let reached =
            |lane| if is_read { send_lanes.consumed(lane) } else { send_lanes.acknowledged(lane) };
        // A journal that has failed never writes the block. Then the partition is handed over as
        // after a crash: the next owner settles the ticks that this one could not.
        let is_recorded = is_read || ledger.is_written(self.block) || ledger.disk_refuses();
        let is_waiting =
            !is_recorded || self.waits.iter().any(|(lane, index)| reached(*lane) < *index);
        if is_waiting || !self.remaining.is_empty() {
            return Some(self);
        }
        // The acknowledged position also advances over refused slots, so it is no proof of consent.
        // A copy that has refused is repaired first, and then asked again.
        let (Barrier::Freeze(partitions, _) | Barrier::Confirm(partitions, _)) = &self.barrier;
        let refused = partitions.iter().filter(|p| !send_lanes.is_confirmed(**p)).copied();
        self.remaining = refused.filter(|partition| ledger.owns(*partition)).collect();
        if !self.remaining.is_empty() {
            return Some(self);
        }
        if let (Barrier::Freeze(partitions, _), false) = (&self.barrier, self.is_announced) {
            // Announce that all ticks are settled. Otherwise the next owner would send its latest
            // ticks to all copies again.
            self.waits = send_lanes.announce_settled(partitions, ledger);
            self.is_announced = true;
            return Some(self);
        }
        if let Barrier::Confirm(partitions, _) = &self.barrier
            && partitions.iter().filter(|partition| !ledger.make_lasting(**partition)).count() > 0
        {
            return Some(self);
        }
        match self.barrier {
            Barrier::Freeze(mut partitions, answer) => {
                // A partition that was fenced or moved meanwhile is no longer frozen.
                partitions.retain(|partition| ledger.role(*partition) == PartitionRole::Frozen);
                answer(partitions);
            }
            Barrier::Confirm(partitions, answer) => {
                let may_answer = |one: &_| ledger.owns(*one) && !ledger.shows_unsettled(*one);
                let is_owner = partitions.iter().all(may_answer);
                [answer].into_iter().chain(self.sharing).for_each(|answer| answer(is_owner));
            }
        }
        None
    }

    fn fail(self, ledger: &mut Ledger) {
        match self.barrier {
            Barrier::Freeze(partitions, answer) => {
                ledger.thaw(&partitions);
                answer(Vec::new());
            }
            Barrier::Confirm(_, answer) => {
                [answer].into_iter().chain(self.sharing).for_each(|answer| answer(false));
            }
        }
    }
}
