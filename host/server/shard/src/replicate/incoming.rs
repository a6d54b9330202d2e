//! Copies that are being filled here, and which ticks of a replica may be unsettled.
//!
//! A new copy gets the latest ticks first. New ticks wait, with their sequences, until the earlier
//! rows have arrived. So a copy counts from its first tick on, however much there is to fill.

use std::collections::BTreeMap;
use zepto_core::slot::{self, Slot};
use zepto_core::{ProducerId, Refusal};

/// A copy that is being filled or repaired.
#[derive(Debug)]
pub(crate) struct IncomingCopy {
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
    /// Last sequences of producers. They apply once the copy is complete: before that, a resent
    /// tick that the copy lacks could pass for a duplicate. The key is not the shard's index, which
    /// another producer may have by then.
    pub accepted: BTreeMap<ProducerId, u64>,
    /// By table and symbol: the owner has dropped the ticks below this sequence, and some of them
    /// may wait here. This applies once the copy is complete, too.
    pub expired: BTreeMap<(u16, u32), u64>,
    /// If the ticks below `unsettled` are fetched: how far that is.
    pub pages: Option<Pages>,
    /// The copy still has its old ticks from this sequence on. They are cut off only when the
    /// owner's begin to arrive, because the owner's disk may be lost until then.
    pub tail: Option<u64>,
    /// Whether the copy catches up from ticks that its node has offered. The owner has not checked
    /// that it can read its own version of them, so a failed fill must not drop them.
    pub is_offered: bool,
}

/// The pages of a fill.
#[derive(Debug, Default)]
pub(crate) struct Pages {
    /// The number that the owner gave this attempt to fill the copy; `None` until the owner has
    /// sent it.
    pub attempt: Option<u64>,
    /// The ticks of the complete pages; `None` before the first one.
    pub stored: Option<u64>,
    /// The ticks of the current page that are stored.
    pub done: usize,
    /// Why a tick was not stored.
    pub failure: Option<Refusal>,
    /// What the last page waits for, if it had holes.
    pub inheriting: Option<Inheriting>,
}

/// How far a copy is with the holes that its owner has in a page. The next page waits meanwhile.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Inheriting {
    /// A checkpoint saves the holes. Until then, the page does not count as settled, so that no
    /// crash leaves a copy that seems whole there.
    Saving {
        /// The sequence after the page.
        end: u64,
    },
    /// The page is evicted and settled, and a checkpoint saves that.
    Settling {
        /// The number of that checkpoint.
        checkpoint: u64,
    },
}

impl IncomingCopy {
    /// A copy that a lane fills, with new ticks from `next` on.
    pub fn new(lane: u32, next: u64, kept: u64, unsettled: u64) -> Self {
        Self {
            lane,
            start: next,
            kept,
            unsettled,
            next,
            rows: 0,
            waiting: Vec::new(),
            accepted: BTreeMap::new(),
            expired: BTreeMap::new(),
            pages: None,
            tail: None,
            is_offered: false,
        }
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

/// The current lap of each lane from an owner; closed lanes keep their last one.
#[derive(Debug, Default)]
pub(crate) struct Laps(BTreeMap<u32, u32>);

/// From which sequence on the ticks of a replica may be unsettled.
///
/// No lane of an owner runs more than one lap ahead of the settled ticks, unless it sends the
/// commit watermarks first (see [`crate::replicate::send::watermarks`]). So older ticks are
/// settled. This remembers where the current lap of a partition's lane and the lap before began.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LapStart {
    lane: u32,
    lap: u32,
    current: u64,
    previous: u64,
}

/// Lanes whose laps are remembered.
const LANES_KEPT: usize = 4096;

impl Laps {
    /// A lane begins a lap.
    pub fn begin(&mut self, lane: u32, lap: u32) {
        self.0.insert(lane, lap);
        if self.0.len() > LANES_KEPT {
            // The oldest lane. Ticks that only this lane brought count as unsettled from now on.
            self.0.pop_first();
        }
    }
}

impl LapStart {
    /// A tick with this sequence arrives in a lap of a lane.
    #[inline]
    pub fn note(&mut self, lane: u32, lap: u32, sequence: u64) {
        if (self.lane, self.lap) == (lane, lap) {
            return;
        }
        let previous =
            if (self.lane, self.lap + 1) == (lane, lap) { self.current } else { sequence };
        *self = Self { lane, lap, current: sequence, previous };
    }

    /// The first sequence that may be unsettled; `next` is the partition's next one.
    pub fn unsettled(&self, laps: &Laps, next: u64) -> u64 {
        if self.current == 0 {
            return next;
        }
        match laps.0.get(&self.lane) {
            Some(lap) if *lap == self.lap => self.previous.min(next),
            Some(lap) if *lap == self.lap + 1 => self.current.min(next),
            Some(_) => next,
            None => 1,
        }
    }

    /// Records that the copy ends at `end`, and that all its ticks are settled.
    pub fn settle(&mut self, end: u64) {
        self.current = end;
        self.previous = end;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_before_previous_lap_are_settled() {
        let mut laps = Laps::default();
        let [mut p, mut q] = [LapStart::default(); 2];
        assert_eq!(p.unsettled(&laps, 9), 9, "no tick arrived");
        laps.begin(1, 0);
        p.note(1, 0, 1);
        p.note(1, 0, 2);
        assert_eq!(p.unsettled(&laps, 3), 1);
        laps.begin(1, 1);
        assert_eq!(p.unsettled(&laps, 3), 1, "the previous lap still counts");
        p.note(1, 1, 3);
        q.note(1, 1, 7);
        assert_eq!((p.unsettled(&laps, 4), q.unsettled(&laps, 8)), (1, 7));
        laps.begin(1, 2);
        p.note(1, 2, 4);
        assert_eq!((p.unsettled(&laps, 5), q.unsettled(&laps, 8)), (3, 7));
        laps.begin(1, 3);
        assert_eq!(q.unsettled(&laps, 8), 8);
    }
}
