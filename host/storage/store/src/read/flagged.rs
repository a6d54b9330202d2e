//! The earliest tick with some flags. The search reads neither the ticks below a sequence nor the
//! chunks without these flags, so its cost does not grow with the history.

use serde::{Deserialize, Serialize};
use zepto_abi::Tick;

use crate::ReadError;
use crate::cold::walk::{BY_TIME, ColdView};
use crate::query::{KindSet, Position, TimeRange};
use crate::series::ReadView;
use crate::series::rows::Rows;

/// A choice of ticks, beside their times and kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flagged {
    /// A tick needs one of these flags.
    pub flags: u8,
    /// Its lowest sequence.
    pub from_sequence: u64,
    /// The later of its event time and its receive time is this time or a later one.
    pub from_ns: u64,
}

impl Flagged {
    /// Whether a tick is among the chosen ones.
    pub fn has(&self, tick: &Tick) -> bool {
        tick.flags & self.flags != 0
            && tick.sequence >= self.from_sequence
            && tick.event_time_ns.max(tick.receive_time_ns) >= self.from_ns
    }

    /// The first of these ticks in a view, by event time and sequence.
    pub(crate) fn first(
        self,
        view: &ReadView,
        times: TimeRange,
        kinds: KindSet,
    ) -> Result<Option<Tick>, ReadError> {
        let mut search = Search { view, flagged: self, times, kinds, first: None };
        if let Some(cold) = &view.cold {
            search.take_cold(cold.clone())?;
        }
        view.segments_since(self.from_sequence).for_each(|rows| search.take_rows(rows));
        view.staged().iter().for_each(|tick| search.take(*tick));
        Ok(search.first)
    }
}

struct Search<'a> {
    view: &'a ReadView,
    flagged: Flagged,
    times: TimeRange,
    kinds: KindSet,
    /// The result so far.
    first: Option<Tick>,
}

impl Search<'_> {
    fn is_early_enough(&self, time_ns: u64) -> bool {
        Some(time_ns) <= self.first.map(|it| it.event_time_ns).or(self.times.last_ns())
    }

    fn take_cold(&mut self, mut cold: ColdView) -> Result<(), ReadError> {
        let Some(last_ns) = self.times.last_ns() else { return Ok(()) };
        cold.sequences.start = cold.sequences.start.max(self.flagged.from_sequence);
        let mut walk = cold.walk((self.times.from_ns, last_ns), BY_TIME);
        while let Some(node) = walk.pop()
            && self.is_early_enough(node.bounds().times.0)
        {
            if node.may_have(&self.kinds) && node.may(|it| it.flags & self.flagged.flags != 0) {
                walk.open(&node)?.iter().for_each(|rows| self.take_rows(rows.rows()));
            }
        }
        Ok(())
    }

    fn take_rows(&mut self, rows: Rows<'_>) {
        let (first_ns, last_ns) = rows.time_bounds();
        if !self.is_early_enough(first_ns) || last_ns < self.times.from_ns {
            return;
        }
        for (row, flags) in rows.columns().flags.into_iter().flatten().enumerate() {
            if flags & self.flagged.flags != 0 {
                self.take(rows.tick(row, self.view.table, self.view.symbol));
            }
        }
    }

    fn take(&mut self, tick: Tick) {
        if self.flagged.has(&tick)
            && self.times.contains(tick.event_time_ns)
            && self.kinds.contains(tick.kind)
            && self.first.is_none_or(|first| Position::of(&tick) < Position::of(&first))
        {
            self.first = Some(tick);
        }
    }
}
