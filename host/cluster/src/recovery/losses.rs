//! The record of losses in a cluster with journals. A loss ends when all its ticks are known to be
//! back, or when an operator clears it. Until then, nodes refuse the reads that touch its
//! [`Extent`].

use crate::topology::auto_restores::AutoRestores;
use crate::topology::restores::Restores;
use crate::topology::{Event, Placement};
use core::ops::{Range, RangeInclusive};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::Arc;
use zepto_abi::{Epoch, NodeId, PartitionId};
use zepto_core::lost_times::LostTimes;
use zepto_core::partitions::Partitions;

/// Losses that the record tells apart. Older ones are merged.
const LOSSES_MAX: usize = 32;

/// Partitions that lack ticks since an entry of the log, or may lack some.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// The index of the entry.
    pub index: u64,
    /// Whether the partitions went on from a journal. Otherwise they began empty.
    pub is_shortened: bool,
    /// The names of the nodes with these journals, or with the last copies.
    pub nodes: String,
    /// The partitions.
    pub partitions: Partitions,
    /// When the loss was noticed: milliseconds since 1970, UTC. Zero until the leader has told it.
    pub at_ms: u64,
    /// The ticks that emptied partitions had at the last count.
    pub ticks: Option<u64>,
    /// Which ticks of the partitions may be missing.
    pub extent: Extent,
}

/// What a loss may have taken of its partitions. By default, that is all from before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// Symbols with this id or a higher one came later. `None` until they are counted.
    pub symbols: Option<u32>,
    /// The event times.
    pub times: LostTimes,
    /// The restored snapshot that lacked the ticks, if this cluster never had them.
    pub snapshot: Option<String>,
}

/// A loss that comes to a cluster with the ticks of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InheritedLoss {
    /// The name of the snapshot.
    pub snapshot: String,
    /// The partitions that the affected series have in this cluster.
    pub partitions: Partitions,
    /// The event times.
    pub times: Range<u64>,
}

/// The losses that have not ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Losses {
    /// The oldest first. Snapshots of the log store the extents separately.
    #[serde(serialize_with = "without_extents", deserialize_with = "with_default_extents")]
    list: Vec<Loss>,
    /// The index up to which an operator has cleared the losses.
    pub cleared: u64,
}

fn without_extents<S: Serializer>(list: &[Loss], to: S) -> Result<S::Ok, S::Error> {
    let fields = list
        .iter()
        .map(|it| (it.index, it.is_shortened, &it.nodes, &it.partitions, it.at_ms, it.ticks));
    to.collect_seq(fields)
}

fn with_default_extents<'a, D: Deserializer<'a>>(from: D) -> Result<Vec<Loss>, D::Error> {
    let loss = |(index, is_shortened, nodes, partitions, at_ms, ticks)| Loss {
        index,
        is_shortened,
        nodes,
        partitions,
        at_ms,
        ticks,
        extent: Extent::default(),
    };
    Ok(Vec::deserialize(from)?.into_iter().map(loss).collect())
}

impl Loss {
    /// The event times of the ticks that may be missing.
    pub fn times(&self) -> Range<u64> {
        self.extent.times.range(self.at_ms.saturating_mul(1_000_000))
    }

    /// The number of symbols that may lack ticks: those with the ids below it.
    pub fn symbols(&self) -> u32 {
        self.extent.symbols.unwrap_or(u32::MAX)
    }

    /// The losses of an entry with these events. `placement` includes the entry.
    pub fn of(index: u64, events: &[Event], placement: &Placement) -> Vec<Self> {
        let of_kind = |is_shortened| {
            let nodes = events.iter().filter_map(|event| match (event, is_shortened) {
                (Event::DataLost { node, .. }, false) | (Event::Shortened { node, .. }, true) => {
                    Some(*node)
                }
                _ => None,
            });
            let nodes = Some(Vec::from_iter(nodes)).filter(|nodes| !nodes.is_empty())?;
            let all = (0..).map(PartitionId).zip(&placement.assignments);
            let begun = all.filter(|(_, one)| one.base_epoch.0 == index).map(|(id, _)| id);
            let lost = begun.filter(|id| (placement.began(*id).0 < index) == is_shortened);
            let mut loss = Self::shortened(index, &nodes, lost.collect(), placement);
            loss.is_shortened = is_shortened;
            if is_shortened {
                loss.extent.times = placement.unsynced_times(&nodes, &loss.partitions);
            }
            Some(loss)
        };
        [false, true].into_iter().filter_map(of_kind).collect()
    }

    pub(super) fn shortened(
        index: u64,
        nodes: &[NodeId],
        partitions: Partitions,
        placement: &Placement,
    ) -> Self {
        let name = |node: &NodeId| {
            placement.member(*node).map_or_else(|| node.to_string(), |member| member.name.clone())
        };
        let nodes = nodes.iter().map(name).collect::<Vec<_>>().join(", ");
        let extent = Extent::default();
        Self { index, is_shortened: true, nodes, partitions, at_ms: 0, ticks: None, extent }
    }

    fn absorb(&mut self, other: &Self) {
        self.partitions = self.partitions.iter().chain(other.partitions.iter()).collect();
        self.is_shortened &= other.is_shortened;
        self.ticks = None;
        self.at_ms = self.at_ms.max(other.at_ms);
        let Extent { symbols, times, snapshot } = &mut self.extent;
        *symbols = symbols.zip(other.extent.symbols).map(|(a, b)| a.max(b));
        *times = times.with(other.extent.times);
        snapshot.take_if(|_| other.extent.snapshot.is_none());
    }
}

impl Losses {
    /// The losses, the oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Loss> {
        self.list.iter()
    }

    /// Gives the losses the extents that a snapshot of the log has stored, in their order.
    pub fn set_extents(&mut self, extents: Vec<Extent>) {
        self.list.iter_mut().zip(extents).for_each(|(loss, extent)| loss.extent = extent);
    }

    /// Records that a restored snapshot lacked ticks. A repeated restore adds no second loss.
    pub(super) fn inherit(
        &mut self,
        index: u64,
        InheritedLoss { snapshot, partitions, times }: InheritedLoss,
    ) {
        let extent =
            Extent { symbols: None, times: LostTimes::of(times), snapshot: Some(snapshot) };
        let nodes = String::new();
        let mut loss =
            Loss { index, is_shortened: true, nodes, partitions, at_ms: 0, ticks: None, extent };
        let is_same =
            |it: &Loss| it.extent.snapshot.is_some() && it.extent.times == loss.extent.times;
        if let Some(place) = self.list.iter().position(is_same) {
            loss.absorb(&self.list.remove(place));
        }
        self.add(loss);
    }

    pub(super) fn add(&mut self, loss: Loss) {
        let key = |loss: &Loss| (loss.index, loss.is_shortened);
        match self.list.binary_search_by_key(&key(&loss), key) {
            Ok(place) => self.list[place].absorb(&loss),
            Err(place) => self.list.insert(place, loss),
        }
        if self.list.len() > LOSSES_MAX {
            // Merge the two oldest losses. The result has no index, so that restoring the ticks of
            // one loss does not clear both.
            let second = self.list.remove(1);
            self.list[0].absorb(&second);
            self.list[0].index = 0;
        }
    }

    /// Removes a partition from the losses of some entries, because their ticks are back.
    pub(super) fn end(&mut self, entries: RangeInclusive<u64>, partition: PartitionId) {
        for loss in self.list.iter_mut().filter(|loss| entries.contains(&loss.index)) {
            if loss.partitions.remove(partition) {
                loss.ticks = None;
            }
        }
        self.list.retain(|loss| !loss.partitions.is_empty());
    }

    pub(super) fn describe(&mut self, index: u64, at_ms: u64, ticks: Option<u64>) {
        for loss in self.list.iter_mut().filter(|loss| (loss.index, loss.at_ms) == (index, 0)) {
            loss.at_ms = at_ms;
            loss.ticks = ticks.filter(|_| !loss.is_shortened);
        }
    }

    pub(super) fn clear(&mut self, index: u64) {
        self.cleared = self.cleared.max(index);
        self.list.retain(|loss| loss.index > index);
    }
}

impl Placement {
    /// Whether a partition was last shortened after an entry, and may have lost even synced ticks.
    pub fn has_lost_synced_ticks(&self, partition: PartitionId, after: Epoch) -> bool {
        self.journals.shortened.get(&partition).is_some_and(|it| it.at > after && !it.has_synced)
    }

    /// The times of the ticks that partitions lack after they went on from the journals of `nodes`.
    fn unsynced_times(&self, nodes: &[NodeId], partitions: &Partitions) -> LostTimes {
        if partitions.iter().any(|partition| self.has_lost_synced_ticks(partition, Epoch(0))) {
            return LostTimes::UNKNOWN;
        }
        let told =
            |node| self.recovery.unsynced.get(node).map_or(LostTimes::UNKNOWN, |it| it.times);
        nodes.iter().map(told).fold(LostTimes::NONE, LostTimes::with)
    }

    /// Records the losses of the last entry, after which so many symbols exist.
    pub(crate) fn record_losses(&mut self, events: &[Event], symbols: u32) {
        if self.records_since().is_some() {
            for loss in Loss::of(self.index, events, self) {
                Arc::make_mut(&mut self.recovery).losses.add(loss);
            }
        }
        if self.recovery.losses.iter().any(|loss| loss.extent.symbols.is_none()) {
            for loss in &mut Arc::make_mut(&mut self.recovery).losses.list {
                loss.extent.symbols.get_or_insert(symbols);
            }
        }
    }

    /// Ends the losses of the partitions that awaited ticks `before`, and have all of them now.
    pub(crate) fn forget_returned(&mut self, before: &AutoRestores, restores: &Restores) {
        if self.recovery.losses.list.is_empty() {
            return;
        }
        for (partition, awaited) in before.awaited() {
            if self.auto_restores.awaits(partition).is_none()
                && restores.has_all(partition, awaited.to)
            {
                Arc::make_mut(&mut self.recovery).losses.end(awaited.to..=u64::MAX, partition);
            }
        }
    }
}
