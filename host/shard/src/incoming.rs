//! Copies that are being filled here, and which ticks of a replica may be unsettled.
//!
//! A new copy gets the latest ticks first. New ticks wait, with their sequences, until the earlier
//! rows have arrived. So a copy counts from its first tick on, however much there is to fill.

use std::collections::BTreeMap;
use zepto_core::PartitionId;
use zepto_core::limits::FILL_WAITING_MAX;
use zepto_core::slot::{self, Slot};

/// A copy that is being filled or repaired.
#[derive(Debug)]
pub(super) struct IncomingCopy {
    /// The lane that fills the copy. Records from other lanes about it are outdated.
    pub lane: u32,
    /// Ticks below this sequence arrive in rows.
    pub start: u64,
    /// Ticks below this sequence are here already; zero if the copy began empty.
    pub kept: u64,
    /// Rows from this sequence on wait, because earlier rows of their series are still to come.
    pub unsettled: u64,
    /// Sequence of the next new tick.
    pub next: u64,
    /// Rows that have arrived.
    pub rows: u64,
    /// Ticks that wait; the first word is the sequence.
    pub waiting: Vec<Slot>,
    /// Last sequences of producers, by the shard's index. They apply once the copy is complete: it
    /// must not know ticks that it lacks.
    pub accepted: BTreeMap<u32, u64>,
    /// By table and symbol: the owner has dropped the ticks below this sequence, and some of them
    /// may wait here. This applies once the copy is complete, too.
    pub expired: BTreeMap<(u16, u32), u64>,
}

impl IncomingCopy {
    /// A copy that a lane fills, with new ticks from `next` on.
    pub fn new(lane: u32, next: u64, kept: u64, unsettled: u64) -> Self {
        let (waiting, accepted, expired) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        Self { lane, start: next, kept, unsettled, next, rows: 0, waiting, accepted, expired }
    }

    /// Drops the waiting rows that the owner has dropped.
    pub fn drop_expired(&mut self) {
        let below = |row: &Slot| self.expired.get(&slot::series_of(row));
        self.waiting.retain(|row| below(row).is_none_or(|below| row[0] >= *below));
    }

    /// Number of waiting rows, by table and symbol.
    pub fn waiting_rows(&self) -> BTreeMap<(u16, u32), usize> {
        let mut rows = BTreeMap::new();
        for row in &self.waiting {
            *rows.entry(slot::series_of(row)).or_default() += 1;
        }
        rows
    }
}

/// All copies that are being filled or repaired.
#[derive(Debug, Default)]
pub(super) struct IncomingCopies {
    incoming: BTreeMap<PartitionId, IncomingCopy>,
    /// Number of waiting ticks, by lane.
    waiting: BTreeMap<u32, usize>,
}

impl IncomingCopies {
    pub fn begin(&mut self, partition: PartitionId, fill: IncomingCopy) {
        self.end(partition);
        self.incoming.insert(partition, fill);
    }

    pub fn end(&mut self, partition: PartitionId) -> Option<IncomingCopy> {
        let fill = self.incoming.remove(&partition)?;
        if let Some(waiting) = self.waiting.get_mut(&fill.lane) {
            *waiting -= fill.waiting.len();
        }
        Some(fill)
    }

    pub fn is_empty(&self) -> bool {
        self.incoming.is_empty()
    }

    pub fn get(&self, partition: PartitionId) -> Option<&IncomingCopy> {
        self.incoming.get(&partition)
    }

    pub fn get_mut(&mut self, partition: PartitionId) -> Option<&mut IncomingCopy> {
        self.incoming.get_mut(&partition)
    }

    /// Lets a row wait; false if too many rows of its lane wait already.
    pub fn hold(&mut self, partition: PartitionId, row: Slot) -> bool {
        let Some(fill) = self.incoming.get_mut(&partition) else { return false };
        let waiting = self.waiting.entry(fill.lane).or_default();
        if *waiting >= FILL_WAITING_MAX {
            return false;
        }
        *waiting += 1;
        fill.waiting.push(row);
        true
    }

    /// The partitions that a lane fills.
    pub fn of_lane(&self, lane: u32) -> Vec<PartitionId> {
        let incoming = self.incoming.iter().filter(|(_, fill)| fill.lane == lane);
        incoming.map(|(partition, _)| *partition).collect()
    }
}

/// From which sequence on the ticks of a replica may be unsettled.
///
/// No lane of an owner runs more than one lap ahead of the settled ticks, unless it sends the
/// commit watermarks first (see [`super::watermarks`]). So older ticks are settled. This remembers,
/// for each partition, where the current lap of its lane and the lap before began.
#[derive(Debug, Default)]
pub(super) struct LapStarts {
    partitions: Vec<LapStart>,
    /// The current lap of each lane; closed lanes keep their last one.
    laps: BTreeMap<u32, u32>,
}

#[derive(Clone, Copy, Debug, Default)]
struct LapStart {
    lane: u32,
    lap: u32,
    current: u64,
    previous: u64,
}

/// Lanes whose laps are remembered.
const LANES_KEPT: usize = 4096;

impl LapStarts {
    /// A lane begins a lap.
    pub fn begin_lap(&mut self, lane: u32, lap: u32) {
        self.laps.insert(lane, lap);
        if self.laps.len() > LANES_KEPT {
            // The oldest lane. Ticks that only this lane brought count as unsettled from now on.
            self.laps.pop_first();
        }
    }

    /// A tick with this sequence arrives in a lap of a lane.
    #[inline]
    pub fn note(&mut self, partition: PartitionId, lane: u32, lap: u32, sequence: u64) {
        let place = partition.0 as usize;
        if place >= self.partitions.len() {
            self.partitions.resize(place + 1, LapStart::default());
        }
        let seen = &mut self.partitions[place];
        if (seen.lane, seen.lap) == (lane, lap) {
            return;
        }
        let previous =
            if (seen.lane, seen.lap + 1) == (lane, lap) { seen.current } else { sequence };
        *seen = LapStart { lane, lap, current: sequence, previous };
    }

    /// The first sequence of a partition that may be unsettled; `next` is the partition's next one.
    pub fn unsettled(&self, partition: PartitionId, next: u64) -> u64 {
        let Some(seen) = self.partitions.get(partition.0 as usize) else { return next };
        if seen.current == 0 {
            return next;
        }
        match self.laps.get(&seen.lane) {
            Some(lap) if *lap == seen.lap => seen.previous.min(next),
            Some(lap) if *lap == seen.lap + 1 => seen.current.min(next),
            Some(_) => next,
            None => 1,
        }
    }

    /// Every tick below this sequence is settled, and there is no other.
    pub fn settle(&mut self, partition: PartitionId, end: u64) {
        if let Some(seen) = self.partitions.get_mut(partition.0 as usize) {
            (seen.current, seen.previous) = (end, end);
        }
    }

    /// The partition starts again, empty.
    pub fn forget(&mut self, partition: PartitionId) {
        if let Some(seen) = self.partitions.get_mut(partition.0 as usize) {
            *seen = LapStart::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_before_previous_lap_are_settled() {
        let (mut starts, p, q) = (LapStarts::default(), PartitionId(3), PartitionId(4));
        assert_eq!(starts.unsettled(p, 9), 9, "no tick arrived");
        starts.begin_lap(1, 0);
        starts.note(p, 1, 0, 1);
        starts.note(p, 1, 0, 2);
        assert_eq!(starts.unsettled(p, 3), 1);
        starts.begin_lap(1, 1);
        assert_eq!(starts.unsettled(p, 3), 1, "the previous lap still counts");
        starts.note(p, 1, 1, 3);
        starts.note(q, 1, 1, 7);
        assert_eq!((starts.unsettled(p, 4), starts.unsettled(q, 8)), (1, 7));
        starts.begin_lap(1, 2);
        starts.note(p, 1, 2, 4);
        assert_eq!(starts.unsettled(p, 5), 3);
        assert_eq!(starts.unsettled(q, 8), 7);
        starts.begin_lap(1, 3);
        assert_eq!(starts.unsettled(q, 8), 8);
        starts.forget(p);
        assert_eq!(starts.unsettled(p, 1), 1);
    }

    #[test]
    fn waiting_ticks_of_lane_are_limited() {
        let (mut incoming, p) = (IncomingCopies::default(), PartitionId(0));
        incoming.begin(p, IncomingCopy::new(1, 1, 0, 1));
        for _ in 0..FILL_WAITING_MAX {
            assert!(incoming.hold(p, [0; 8]));
        }
        assert!(!incoming.hold(p, [0; 8]));
        incoming.end(p);
        assert!(!incoming.hold(p, [0; 8]), "no copy is being filled");
    }
}
