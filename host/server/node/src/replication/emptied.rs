//! Remembers which partitions began empty again because no copy of their ticks was left, and how
//! many ticks they had; and which ones went on from a journal that may have lacked ticks.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;
use zepto_cluster::recovery::losses::Loss;
use zepto_cluster::topology::{Event, Placement};
use zepto_core::PartitionId;
use zepto_core::lock::Lock;
use zepto_protocol::message::Emptied;

/// Losses that a status shows.
const KEPT: usize = 16;

/// The losses that this node has seen since its start.
#[derive(Debug, Default)]
pub struct EmptiedPartitions(Mutex<Seen>);

#[derive(Debug, Default)]
struct Seen {
    /// The first entry of the log that counts.
    from: u64,
    partitions: u64,
    ticks: u64,
    /// The last losses, the newest first.
    last: VecDeque<Arc<Loss>>,
    /// By index: when this node first found a loss on record that had no time yet.
    noticed_ms: BTreeMap<u64, u64>,
    /// The index up to which an operator has cleared the losses.
    cleared: u64,
    /// Ticks of each partition when its owner last told them.
    counted: BTreeMap<PartitionId, u64>,
}

/// The sum of the losses that this node has seen.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Totals {
    pub partitions: u64,
    pub ticks: u64,
}

impl EmptiedPartitions {
    /// Notes how many ticks partitions have now. The others keep their last number.
    pub(crate) fn count(&self, ticks: impl IntoIterator<Item = (PartitionId, u64)>) {
        self.0.locked().counted.extend(ticks);
    }

    /// Notes what an entry of the log has emptied. `placement` includes the entry.
    pub(crate) fn note(&self, index: u64, events: &[Event], placement: &Placement) {
        let mut seen = self.0.locked();
        seen.cleared = placement.recovery.losses.cleared;
        if index < seen.from {
            return;
        }
        let losses = Loss::of(index, events, placement).into_iter();
        for mut loss in losses.filter(|loss| !loss.partitions.is_empty()) {
            let gone = loss.partitions.iter().filter(|_| !loss.is_shortened);
            let counted: Vec<u64> = gone.filter_map(|one| seen.counted.remove(&one)).collect();
            loss.at_ms = now_ms();
            loss.ticks = (!counted.is_empty()).then(|| counted.iter().sum());
            seen.partitions += if loss.is_shortened { 0 } else { loss.partitions.len() as u64 };
            seen.ticks += loss.ticks.unwrap_or(0);
            seen.last.truncate(KEPT - 1);
            seen.last.push_front(Arc::new(loss));
        }
    }

    /// Spares the symbols that come after the losses so far. `count` is asked once they are noted.
    pub(crate) fn count_symbols(&self, count: impl FnOnce() -> u32) {
        let Some(newest) = self.0.locked().last.front().map(|loss| loss.index) else { return };
        let symbols = count();
        for loss in &mut self.0.locked().last {
            if loss.index <= newest && loss.extent.symbols.is_none() {
                Arc::make_mut(loss).extent.symbols = Some(symbols);
            }
        }
    }

    /// Forgets the losses before an entry of the log. A new node reads all earlier entries at once,
    /// and would report an old loss as a loss of today.
    pub(crate) fn forget_before(&self, index: u64) {
        let mut seen = self.0.locked();
        seen.from = index;
        seen.last.retain(|one| one.index >= index);
        let emptied = seen.last.iter().filter(|one| !one.is_shortened);
        seen.partitions = emptied.map(|one| one.partitions.len() as u64).sum();
    }

    /// The numbers of partitions, and of their ticks as far as they were counted.
    pub(crate) fn totals(&self) -> Totals {
        let seen = self.0.locked();
        Totals { partitions: seen.partitions, ticks: seen.ticks }
    }

    /// The last losses, the newest first.
    pub(crate) fn last(&self) -> Vec<Emptied> {
        self.all().iter().map(|loss| report(loss)).collect()
    }

    /// The losses that only shortened partitions, whether seen by this node or recorded in the log.
    pub(crate) fn shortened(&self, placement: &Placement) -> Vec<Emptied> {
        let mut all = self.recorded(placement);
        let key = |loss: &Loss| (loss.index, loss.is_shortened);
        let seen = self.all().into_iter().filter(|one| all.iter().all(|it| key(it) != key(one)));
        all.extend(Vec::from_iter(seen.map(Arc::unwrap_or_clone)));
        all.iter().filter(|loss| loss.is_shortened).map(report).collect()
    }

    /// The losses that this node has seen, with their partitions.
    pub(crate) fn all(&self) -> Vec<Arc<Loss>> {
        let seen = self.0.locked();
        seen.last.iter().filter(|loss| loss.index > seen.cleared).cloned().collect()
    }

    /// The losses in the record of the log, the newest first, with what this node knows of them.
    pub(crate) fn recorded(&self, placement: &Placement) -> Vec<Loss> {
        let describe = |loss: &Loss| {
            let mut seen = self.0.locked();
            let key = (loss.index, loss.is_shortened);
            let own = seen.last.iter().find(|own| (own.index, own.is_shortened) == key);
            let ticks = own.filter(|own| own.partitions == loss.partitions).and_then(|it| it.ticks);
            let at_ms = match (own.map(|own| own.at_ms), loss.at_ms) {
                (None, 0) => *seen.noticed_ms.entry(loss.index).or_insert_with(now_ms),
                (own, told) => own.unwrap_or(told),
            };
            seen.noticed_ms
                .retain(|at, _| placement.recovery.losses.iter().any(|it| it.index == *at));
            Loss { at_ms, ticks: loss.ticks.or(ticks), ..loss.clone() }
        };
        placement.recovery.losses.iter().rev().map(describe).collect()
    }
}

fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

/// A loss as a status has it.
pub(crate) fn report(loss: &Loss) -> Emptied {
    let node = loss.nodes.clone();
    let partitions = loss.partitions.len() as u32;
    Emptied { at_ms: loss.at_ms, node, partitions, ticks: loss.ticks }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_cluster::topology::{Applied, Command, Topology};
    use zepto_core::partitions::Partitions;
    use zepto_core::{Incarnation, NodeId};

    #[test]
    fn loss_has_the_last_number() {
        let emptied = EmptiedPartitions::default();
        let mut topology = Topology::empty();
        let mut apply = |command: Command| {
            let index = topology.placement.index + 1;
            let Applied::Changed(events) = topology.apply(index, 0, &command) else { panic!() };
            emptied.note(index, &events, &topology.placement);
        };
        let join = |incarnation| Command::Join {
            name: "a".into(),
            incarnation: Incarnation(incarnation),
            address: "h:1".into(),
            shards: 1,
            weight: 100,
            zone: String::new(),
        };
        let activate = |incarnation| Command::Activate {
            node: NodeId(1),
            incarnation: Incarnation(incarnation),
        };
        apply(Command::Bootstrap { cluster: 1, bits: 2, copies: 1 });
        apply(join(1));
        apply(activate(1));
        assert_eq!(
            emptied.totals(),
            Totals { partitions: 0, ticks: 0 },
            "new partitions have lost nothing"
        );
        emptied.count([(PartitionId(0), 5), (PartitionId(3), 6)]);
        apply(join(2));
        apply(activate(2));
        apply(join(3));
        apply(activate(3));
        assert_eq!(emptied.totals(), Totals { partitions: 8, ticks: 11 });
        let ticks: Vec<_> = emptied.last().iter().map(|one| one.ticks).collect();
        assert_eq!(ticks, [None, Some(11)], "the newest was not counted");
        assert_eq!(emptied.all()[0].partitions, Partitions::all(4));
    }
}
