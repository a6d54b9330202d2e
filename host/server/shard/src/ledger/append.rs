//! Appends runs of ticks. Each loop takes the ticks of one producer for as long as they need no
//! decision. The lanes decide about any other tick, and come back with it.

use super::partitions::Gate;
use super::{Bound, Ledger, current, refusal};
use crate::run::{Run, Target};
use zepto_core::dedupe::advance;
use zepto_core::defect::Defect;
use zepto_core::{Epoch, PartitionId, Refusal, fence, slot};

/// How the lane of an owner has bound a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Binding {
    pub epoch: Epoch,
    /// The sequence of the partition's next tick in this lane.
    pub next: u64,
}

impl Binding {
    /// Checks the binding's epoch against `held`, the partition's current epoch: the view may have
    /// changed since the bind.
    #[inline(always)]
    pub fn check(&self, held: Epoch) -> Result<(), Refusal> {
        if Defect::LateRowsTaken.planted() { Ok(()) } else { fence::check(held, self.epoch) }
    }
}

/// How far a run was appended.
pub(crate) struct Appended {
    /// The number of appended ticks.
    pub count: usize,
    /// An error if the tick after them was refused.
    pub stored: Result<(), Refusal>,
}

impl Ledger {
    /// Appends new ticks as their owner, and gives their slots the shard's index of the producer.
    ///
    /// It stops at the first tick that `admits` rejects. That function gets the partition, and
    /// whether its gate is open and the store has room.
    #[inline(never)]
    pub fn append_owned(
        &mut self,
        run: &mut Run<'_>,
        bound: Bound,
        admits: impl Fn(PartitionId, bool) -> bool,
    ) -> Appended {
        let mut count = 0;
        let mut stored = Ok(());
        let sequences = current(&mut self.producers, bound).filter(|_| !self.draining);
        let Some(sequences) = sequences else { return Appended { count, stored } };
        let (index, _) = slot::producer_of(&run.slots[0]);
        for (slot, place) in run.slots.iter_mut().zip(&mut *run.places) {
            let Target { series: Some(series), partition, .. } = *place else { break };
            let Some(one) = self.partitions.get(partition).filter(|one| one.role.takes()) else {
                break;
            };
            let last = sequences.last_mut(partition);
            let low = (*last + 1) as u32;
            if slot[0] != slot::producer_word(index, low)
                || !admits(partition, one.gate == Gate::Open && !self.store.is_full())
            {
                break;
            }
            match self.store.append_with(series, || slot::tick_of(slot)) {
                Ok(sequence) => place.sequence = sequence,
                Err(error) => {
                    stored = Err(refusal(&error));
                    break;
                }
            }
            slot[0] = slot::producer_word(bound.index, low);
            *last += 1;
            count += 1;
        }
        if let Some(journal) = &mut self.journal {
            journal.ticks(&run.slots[..count], bound.index, sequences.producer());
        }
        self.recent.push(&run.part(0..count));
        self.counters.appended += count as u64;
        Appended { count, stored }
    }

    /// Appends ticks to complete copies as their replica, and adopts the decisions of the owner.
    #[inline(never)]
    pub fn append_replicated(
        &mut self,
        run: &mut Run<'_>,
        producer: u32,
        bindings: &mut [Result<Binding, Refusal>],
        lane: u32,
        lap: u32,
    ) -> Appended {
        let Some(sequences) = self.producers.get_mut(producer) else {
            return Appended { count: 0, stored: Err(Refusal::UnknownProducer) };
        };
        let (index, _) = slot::producer_of(&run.slots[0]);
        let mut count = 0;
        let mut stored = Ok(());
        for (slot, place) in run.slots.iter_mut().zip(&*run.places) {
            let Target { series: Some(series), partition, .. } = *place else { break };
            let Some(Ok(binding)) = bindings.get_mut(partition.0 as usize) else { break };
            let one = &mut self.partitions[partition];
            let (sender, low) = slot::producer_of(slot);
            if sender != index
                || one.is_incoming()
                || binding.check(one.epoch).is_err()
                || self.store.next_sequence(partition) != Some(binding.next)
            {
                break;
            }
            if let Err(error) = self.store.append_with(series, || slot::tick_of(slot)) {
                stored = Err(refusal(&error));
                break;
            }
            one.lap_start.note(lane, lap, binding.next);
            binding.next += 1;
            slot[0] = slot::producer_word(producer, low);
            advance(sequences.last_mut(partition), low);
            count += 1;
        }
        if let Some(journal) = &mut self.journal {
            journal.ticks(&run.slots[..count], producer, sequences.producer());
        }
        self.counters.replicated += count as u64;
        Appended { count, stored }
    }
}
