//! What a shard has of its partitions when its node saves them in the snapshot of a stop.

use crate::ledger::Ledger;
use std::collections::BTreeMap;
use zepto_cluster::controllers::stop::Last;
use zepto_cluster::topology::Placement;
use zepto_core::{Epoch, PartitionId, ProducerId};

/// Makes all ticks of the partitions readable, and returns each partition's end and the last tick
/// numbers of `feeds`. Partitions of which this shard does not have all ticks are left out.
pub(crate) fn show_all(
    ledger: &mut Ledger,
    partitions: &[(PartitionId, Epoch)],
    feeds: &[ProducerId],
    placement: &Placement,
) -> Vec<Last> {
    let mut all: Vec<Last> = Vec::new();
    for &(partition, base_epoch) in partitions {
        let Some(end) = ledger.raise_checked(partition, base_epoch, None) else { continue };
        let parts = placement.auto_restores.parts_of(partition);
        let sent: u64 =
            parts.map(|part| ledger.producers().last_of(part.producer, partition)).sum();
        let is_mixed = placement.auto_restores.awaits(partition).is_some_and(|one| one.is_mixed);
        // The owner of a copy may know already that the automatic restore has ended.
        let has_others = (is_mixed || !ledger.owns(partition)) && end > sent + 1;
        let is_returning = placement.auto_restores.is_closed(partition) && !has_others;
        all.push(Last { partition, end, is_returning, numbers: Vec::new() });
    }
    for &feed in feeds {
        let returned: BTreeMap<_, _> = placement.returned_numbers(feed).collect();
        for last in &mut all {
            let known = ledger.producers().last_of(feed, last.partition);
            let number = known.max(returned.get(&last.partition).copied().unwrap_or(0));
            last.numbers.extend((number > 0).then_some((feed, number)));
        }
    }
    all
}
