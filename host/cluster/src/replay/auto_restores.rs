//! What partitions await according to a log from before the cluster version with automatic
//! restores.
//!
//! Such a log does not say whether anybody has looked for the ticks of a partition, and its
//! partitions take other ticks while their own are being restored. So every partition without a
//! restore since it was last empty may await ticks, and is mixed.

use crate::topology::auto_restores::{AutoRestores, Awaited, History, Served};
use crate::topology::restores::{RestoreEnd, Restores};
use crate::topology::{Assignment, Placement, Refused, Topology};
use std::sync::Arc;
use zepto_abi::PartitionId;
use zepto_core::version::Version;

impl AutoRestores {
    /// The state that follows from the restores of an older cluster version. If all nodes
    /// `have_stopped`, a partition whose last restore did not finish awaits its ticks again.
    fn inherited(placement: &Placement, restores: &Restores, have_stopped: bool) -> Self {
        let history = |(partition, assignment): (PartitionId, &Assignment)| {
            let base_epoch = assignment.base_epoch.0;
            let served = Served { index: base_epoch, by: None, holders: assignment.copies };
            let lacks_ticks = !restores.has_begun(partition, base_epoch)
                || (have_stopped && restores.is_unfinished(partition));
            let is_open = assignment.owner().is_some() && lacks_ticks;
            let awaited = is_open.then(|| {
                let earlier = || restores.ends_of(partition);
                let is_complete = |end| matches!(end, Some(&RestoreEnd::Complete(_)));
                let complete = earlier().filter(|(_, end)| is_complete(*end));
                let from = complete.last().map_or(0, |(id, _)| id);
                let unfinished = earlier().map(|(id, _)| id).find(|id| *id > from);
                Awaited {
                    from,
                    to: base_epoch,
                    served: Served::default(),
                    is_interrupted: false,
                    is_mixed: true,
                    inherited: Some(unfinished.unwrap_or(u64::MAX)),
                }
            });
            let source = restores.has_some(partition, base_epoch).then_some(base_epoch);
            History { origin: base_epoch, source, returned: None, served, awaited }
        };
        let histories = (0..).map(PartitionId).zip(&placement.assignments).map(history).collect();
        Self::new(histories, placement.index)
    }
}

impl Topology {
    /// Begins to keep the history of partitions. Restores that have lost what they had sent end.
    pub(crate) fn inherit_returns(&mut self, next: Version) -> Result<(), Refused> {
        let restores = &self.snapshots.restores;
        // Earlier releases rose while they ran. No node of theirs runs beside one of this release.
        let have_stopped = next >= Version::SERVED;
        if !have_stopped && restores.is_sending(&self.placement) {
            return Err(Refused::Invalid("ticks are returning from snapshots".into()));
        }
        let mut auto_restores = AutoRestores::inherited(&self.placement, restores, have_stopped);
        // A cluster that was just founded has never had a tick.
        if self.symbols.count() == 0 {
            auto_restores.histories.iter_mut().for_each(|history| history.awaited = None);
        }
        self.placement.auto_restores = Arc::new(auto_restores);
        Arc::make_mut(&mut self.snapshots).restores.interrupt();
        Ok(())
    }
}
