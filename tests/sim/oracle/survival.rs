//! An acknowledged tick that a start has found intact is never destroyed: in the end an owner has
//! it, or it is set aside and the log has the loss on record. Only a later fault of a disk, or a
//! deletion, excuses it.

use super::{Content, Oracle, Verdict, ensure, name};
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::topology::Placement;
use zepto_core::{PartitionId, Tick};

/// The ticks that starts have found since the last fault.
#[derive(Default)]
pub struct Survival {
    /// By id.
    found: BTreeMap<u64, (PartitionId, Tick)>,
    /// Those that an owner must have: it is not enough to set them aside.
    pub served: BTreeSet<u64>,
}

impl Survival {
    /// Records ticks that a start has replayed.
    pub fn found(&mut self, partition: PartitionId, ticks: impl Iterator<Item = Tick>) {
        self.found.extend(ticks.map(|tick| (tick.user[0], (partition, tick))));
    }

    /// Checks a cluster at rest. `aside` has the ids of the ticks that are set aside.
    pub fn check(
        &self,
        contents: &[Content],
        aside: &BTreeSet<u64>,
        placement: &Placement,
        may_be_deleted: impl Fn(&Tick) -> bool,
    ) -> Verdict {
        let ticks = contents.iter().flat_map(|content| &content.ticks);
        let stored: BTreeSet<u64> = ticks.map(|tick| tick.user[0]).collect();
        for (id, (partition, tick)) in &self.found {
            if stored.contains(id) || may_be_deleted(tick) {
                continue;
            }
            let which = || format!("{} of partition {partition} at {}", name(*id), tick.sequence);
            ensure(Oracle::Survival, !self.served.contains(id), || format!("{} is lost", which()))?;
            ensure(Oracle::Survival, aside.contains(id), || format!("{} is destroyed", which()))?;
            let mut losses = placement.recovery.losses.iter();
            ensure(Oracle::Survival, losses.any(|it| it.partitions.contains(*partition)), || {
                format!("{} is missing, and no loss is on record", which())
            })?;
        }
        Ok(())
    }
}
