//! Decides about a tick of a producer: its series, whether this shard takes it, and whether it is
//! new.

use super::role::PartitionRole;
use super::{Bound, Ledger, current, refusal};
use zepto_cluster::topology::writers::Numbers;
use zepto_core::dedupe::{Verdict, judge};
use zepto_core::defect::Defect;
use zepto_core::slot::{self, Slot};
use zepto_core::{Epoch, PartitionId, ProducerId, Refusal};
use zepto_store::SeriesIndex;

impl Ledger {
    /// Whether new ticks wait for a view with their symbols.
    #[inline]
    pub fn awaits_symbols(&self) -> bool {
        self.is_blank() && !self.draining && !Defect::BlankOwnerTakesTicks.planted()
    }

    /// The series and the partition of a tick. An existing series knows its partition, so only a
    /// new one needs the hash.
    pub fn find(&mut self, slot: &Slot) -> Result<(SeriesIndex, PartitionId), Refusal> {
        let (table, symbol) = slot::series_of(slot);
        match self.store.series(table, symbol) {
            Some(series) => Ok((series, self.store.partition_of(series))),
            None => self.create(slot),
        }
    }

    #[cold]
    fn create(&mut self, slot: &Slot) -> Result<(SeriesIndex, PartitionId), Refusal> {
        let partition = self.partition_of(slot);
        match self.role(partition) {
            PartitionRole::SoleOwner | PartitionRole::Owner => {
                if self.store.is_full() {
                    return Err(Refusal::Overloaded);
                }
            }
            PartitionRole::Replica | PartitionRole::Filling => {}
            _ => return Err(Refusal::NotOwner),
        }
        let (table, symbol) = slot::series_of(slot);
        let series = self.store.create_series(table, symbol).map_err(|error| refusal(&error))?;
        Ok((series, partition))
    }

    /// Whether a tick needs memory here: this shard takes the ticks of its partition and its
    /// producer, and has not stored it.
    #[cold]
    pub fn needs_room(
        &mut self,
        slot: &Slot,
        partition: PartitionId,
        producer: Option<Bound>,
    ) -> bool {
        let Ok(bound) = self.admit(partition, producer) else { return false };
        current(&mut self.producers, bound).is_some_and(|sequences| {
            judge(sequences.last(partition), slot::producer_of(slot).1) != Verdict::Duplicate
        })
    }

    /// Checks that this shard takes ticks of a partition from a producer.
    #[inline(always)]
    fn admit(&mut self, partition: PartitionId, producer: Option<Bound>) -> Result<Bound, Refusal> {
        let role = self.role(partition);
        if !role.takes() || self.draining {
            return Err(self.refusal_of(role));
        }
        let bound = producer.ok_or(Refusal::UnknownProducer)?;
        if self.passes_gate(partition, bound) { Ok(bound) } else { Err(Refusal::NotReady) }
    }

    #[cold]
    fn refusal_of(&self, role: PartitionRole) -> Refusal {
        if self.draining && matches!(role, PartitionRole::SoleOwner | PartitionRole::Owner) {
            Refusal::Draining
        } else {
            Refusal::NotOwner
        }
    }

    /// Checks a tick of an owned partition. Returns its producer, unless it is stored already.
    pub fn check_tick(
        &mut self,
        slot: &Slot,
        partition: PartitionId,
        producer: Option<Bound>,
    ) -> Result<Option<Bound>, Refusal> {
        let bound = self.admit(partition, producer)?;
        let sequences = current(&mut self.producers, bound).ok_or(Refusal::UnknownProducer)?;
        match judge(sequences.last(partition), slot::producer_of(slot).1) {
            Verdict::New => Ok(Some(bound)),
            Verdict::Duplicate => Ok(None),
            Verdict::Refused(reason) => Err(reason),
        }
    }

    /// The producer of a feed continues after a sequence that another owner may have acknowledged.
    /// This owner may know less: it may have forgotten the producer meanwhile. If the partition has
    /// begun empty after `since`, the earlier ticks are lost, and the producer must not continue.
    pub fn continue_producer(
        &mut self,
        partition: PartitionId,
        bound: Bound,
        last: u64,
        since: Epoch,
    ) {
        let is_kept = self.base_epoch(partition) <= since;
        if !self.owns(partition) || !(is_kept || Defect::ContinuesAfterLoss.planted()) {
            return;
        }
        if let Some(sequences) = current(&mut self.producers, bound)
            && sequences.last(partition) < last
        {
            sequences.accept(partition, last);
        }
    }

    /// The number of a producer's last tick in each owned partition, or zero.
    pub fn numbers_of(&self, producer: ProducerId) -> Numbers {
        let owned = self.partitions.ids().filter(|partition| self.owns(*partition));
        owned.map(|partition| (partition, self.producers.last_of(producer, partition))).collect()
    }

    /// Whether the node is stopping.
    pub fn is_draining(&self) -> bool {
        self.draining
    }

    /// Refuses every tick from now on.
    pub fn drain(&mut self) {
        self.draining = true;
    }
}
