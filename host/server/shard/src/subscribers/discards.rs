//! Which ticks an operator may have discarded, so that subscribers learn of the gap.
//!
//! A discard gives up cold ticks that no copy can read. The log records the partition, but not the
//! sequences. The holes of a copy do not tell them either: a copy that discards first closes the
//! holes of the others. So any tick that is stored when the owner learns of the loss may be
//! affected.

use crate::ledger::Ledger;
use std::collections::BTreeMap;
use zepto_cluster::topology::Placement;
use zepto_core::{Epoch, PartitionId};

/// The last discard of each partition and base epoch, while its loss is on record.
#[derive(Default)]
pub(crate) struct Discards(BTreeMap<(PartitionId, Epoch), Discard>);

struct Discard {
    /// The index of the loss in the log.
    loss: u64,
    last_sequence: u64,
}

impl Discards {
    /// Follows the record of losses, after the ledger has taken the roles of the view.
    pub fn install(&mut self, placement: &Placement, ledger: &Ledger) {
        let on_record = placement.with_unseen_losses();
        self.0.retain(|(partition, _), discard| on_record.get(partition) == Some(&discard.loss));
        for (partition, loss) in on_record {
            let end = ledger.store().next_sequence(partition).filter(|end| *end > 1);
            if let Some(end) = end.filter(|_| ledger.owns(partition)) {
                let discard = Discard { loss, last_sequence: end - 1 };
                self.0.entry((partition, ledger.base_epoch(partition))).or_insert(discard);
            }
        }
    }

    /// The last sequence of a partition that may have been discarded.
    pub fn last_sequence(&self, partition: PartitionId, base_epoch: Epoch) -> Option<u64> {
        Some(self.0.get(&(partition, base_epoch))?.last_sequence)
    }
}
