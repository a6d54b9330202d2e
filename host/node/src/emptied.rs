//! Remembers which partitions began empty again because no copy of their ticks was left, and how
//! many ticks they had; and which ones went on from a journal that may have lacked ticks.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;
use zepto_core::lock::Lock;
use zepto_core::partitions::Partitions;
use zepto_core::topology::{Event, Placement};
use zepto_core::{Epoch, NodeId, PartitionId};
use zepto_protocol::message::Emptied;

/// Losses that a status shows.
const KEPT: usize = 16;

/// What this node has seen since its start.
#[derive(Debug, Default)]
pub struct EmptiedPartitions(Mutex<Seen>);

#[derive(Debug, Default)]
struct Seen {
    /// The first entry of the log that counts.
    from: u64,
    partitions: u64,
    ticks: u64,
    /// The last ones, the newest first.
    last: VecDeque<Arc<Emptying>>,
    /// Ticks of each partition when its owner last told them.
    counted: BTreeMap<PartitionId, u64>,
}

/// Partitions that one entry of the log has emptied.
#[derive(Debug)]
pub(crate) struct Emptying {
    /// The index of the entry.
    pub index: u64,
    pub partitions: Partitions,
    pub report: Emptied,
    /// Whether they have kept ticks, and only may have lost some.
    pub is_shortened: bool,
}

impl EmptiedPartitions {
    /// Notes how many ticks partitions have now. The others keep their last number.
    pub(crate) fn count(&self, ticks: impl IntoIterator<Item = (PartitionId, u64)>) {
        self.0.locked().counted.extend(ticks);
    }

    /// Notes what an entry of the log has emptied. `placement` includes the entry.
    pub(crate) fn note(&self, index: u64, events: &[Event], placement: &Placement) {
        self.note_kind(index, events, placement, false);
        self.note_kind(index, events, placement, true);
    }

    fn note_kind(&self, index: u64, events: &[Event], placement: &Placement, is_shortened: bool) {
        let lost = events.iter().filter_map(|event| match (event, is_shortened) {
            (Event::DataLost { node, partitions }, false)
            | (Event::Shortened { node, partitions }, true) => Some((*node, *partitions as u32)),
            _ => None,
        });
        let (nodes, partitions): (Vec<NodeId>, Vec<u32>) = lost.unzip();
        if nodes.is_empty() {
            return;
        }
        let name = |node: &NodeId| {
            placement.member(*node).map_or_else(|| node.to_string(), |member| member.name.clone())
        };
        let base_epoch = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let mut seen = self.0.locked();
        if index < seen.from {
            return;
        }
        let all = (0..).map(PartitionId).zip(&placement.assignments);
        let restarted = all.filter(|(_, one)| one.base_epoch == Epoch(index)).map(|(one, _)| one);
        let emptied: Partitions =
            restarted.filter(|one| (placement.began(*one).0 < index) == is_shortened).collect();
        let gone = emptied.iter().filter(|_| !is_shortened);
        let counted: Vec<u64> = gone.filter_map(|one| seen.counted.remove(&one)).collect();
        let one = Emptied {
            at_ms: base_epoch.as_millis() as u64,
            node: nodes.iter().map(name).collect::<Vec<_>>().join(", "),
            partitions: partitions.iter().sum(),
            ticks: (!counted.is_empty()).then(|| counted.iter().sum()),
        };
        seen.partitions += if is_shortened { 0 } else { u64::from(one.partitions) };
        seen.ticks += one.ticks.unwrap_or(0);
        seen.last.truncate(KEPT - 1);
        seen.last.push_front(Arc::new(Emptying {
            index,
            partitions: emptied,
            report: one,
            is_shortened,
        }));
    }

    /// Forgets the losses before an entry of the log. A new node reads all earlier entries at once,
    /// and would report an old loss as a loss of today.
    pub(crate) fn forget_before(&self, index: u64) {
        let mut seen = self.0.locked();
        seen.from = index;
        seen.last.retain(|one| one.index >= index);
        let emptied = seen.last.iter().filter(|one| !one.is_shortened);
        seen.partitions = emptied.map(|one| u64::from(one.report.partitions)).sum();
    }

    /// The numbers of partitions, and of their ticks as far as they were counted.
    pub(crate) fn totals(&self) -> (u64, u64) {
        let seen = self.0.locked();
        (seen.partitions, seen.ticks)
    }

    /// The last losses, the newest first.
    pub(crate) fn last(&self) -> Vec<Emptied> {
        self.0.locked().last.iter().map(|one| one.report.clone()).collect()
    }

    /// Those of them that have kept ticks.
    pub(crate) fn shortened(&self) -> Vec<Emptied> {
        let all = self.all().into_iter().filter(|one| one.is_shortened);
        all.map(|one| one.report.clone()).collect()
    }

    /// All losses with their partitions.
    pub(crate) fn all(&self) -> Vec<Arc<Emptying>> {
        self.0.locked().last.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::Incarnation;
    use zepto_core::topology::{Applied, Command, Topology};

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
        assert_eq!(emptied.totals(), (0, 0), "new partitions have lost nothing");
        emptied.count([(PartitionId(0), 5), (PartitionId(3), 6)]);
        apply(join(2));
        apply(activate(2));
        apply(join(3));
        apply(activate(3));
        assert_eq!(emptied.totals(), (8, 11));
        let ticks: Vec<_> = emptied.last().iter().map(|one| one.ticks).collect();
        assert_eq!(ticks, [None, Some(11)], "the newest was not counted");
        assert_eq!(emptied.all()[0].partitions, Partitions::all(4));
    }
}
