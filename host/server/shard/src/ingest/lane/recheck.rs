//! Refuses the unsettled ticks of a lane whose partitions have changed their owner or their copies.

use super::IngestLane;
use crate::ledger::Ledger;
use std::collections::BTreeSet;
use zepto_core::slot::{self, Slot};
use zepto_core::{PartitionId, Refusal};
use zepto_transport::Transport;

/// Slots to check again before anything settles: this shard may no longer own their partitions, or
/// replicas may lack their ticks.
pub(super) struct Recheck {
    /// The next slot to check; the last one is below `consumed`.
    from: u64,
    uncommitted: BTreeSet<PartitionId>,
}

impl Recheck {
    /// Why an unsettled slot has to be refused, if at all.
    fn refusal(&self, slot: &Slot, ledger: &Ledger) -> Option<Refusal> {
        if slot::is_control(slot) {
            return None;
        }
        let partition = ledger.partition_of(slot);
        if !ledger.owns(partition) {
            return Some(Refusal::NotOwner);
        }
        self.uncommitted.contains(&partition).then_some(Refusal::NotEnoughCopies)
    }
}

impl<X: Transport> IngestLane<X> {
    /// Refuses unsettled ticks of partitions that are no longer owned, or are uncommitted: such
    /// ticks may be missing here, or exist only here. Their producer sends them again.
    pub fn recheck(&mut self, ledger: &Ledger, uncommitted: &BTreeSet<PartitionId>) {
        let earlier = self.recheck.take().map(|recheck| recheck.uncommitted).unwrap_or_default();
        let uncommitted = &earlier | uncommitted;
        self.settling.forget(|partition| {
            let is_void = !ledger.owns(partition) || uncommitted.contains(&partition);
            if is_void {
                self.hidden.insert(partition);
            }
            is_void
        });
        self.recheck = Some(Recheck { from: self.lane.settled(), uncommitted });
        self.continue_recheck(ledger);
    }

    /// Continues a recheck; returns whether no slot is left to check.
    #[inline]
    pub(super) fn continue_recheck(&mut self, ledger: &Ledger) -> bool {
        self.recheck.is_none() || self.recheck_slots(ledger)
    }

    #[cold]
    fn recheck_slots(&mut self, ledger: &Ledger) -> bool {
        let Some(mut recheck) = self.recheck.take() else { return true };
        while recheck.from < self.lane.consumed() {
            let slot = self.lane.slot(recheck.from);
            if let Some(reason) = recheck.refusal(&slot, ledger)
                && self.lane.refuse(recheck.from, 1, reason.code()).is_err()
            {
                self.recheck = Some(recheck);
                self.waits_for_sender = true;
                break;
            }
            recheck.from += 1;
        }
        self.lane.publish();
        self.recheck.is_none()
    }
}
