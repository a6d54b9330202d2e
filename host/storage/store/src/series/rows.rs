//! Slices of the columns of a segment or a chunk.

use zepto_abi::Tick;

use crate::cold::{ColdRows, TimeBounds};
use crate::held::Columns;
use crate::query::{Edge, KindSet, Position};
use crate::series::segment::{OptionalColumns, OptionalValues, Segment};

/// What rows are a part of.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Origin<'a> {
    Segment(&'a Segment),
    Chunk(&'a ColdRows),
}

/// Consecutive rows of one segment or chunk, as a reader sees them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rows<'a> {
    pub(crate) origin: Origin<'a>,
    /// The sequence of a row is this plus its offset.
    pub(crate) base: u64,
    /// Index of the first row in its origin.
    pub(crate) from: usize,
    /// The rows are in order of time, and therefore of (time, sequence).
    pub(crate) ordered: bool,
    pub(crate) times: &'a [u64],
    pub(crate) prices: &'a [i64],
    pub(crate) sizes: &'a [u64],
    pub(crate) offsets: &'a [u32],
    pub(crate) kinds: &'a [u8],
}

impl<'a> Rows<'a> {
    /// Their segment, if they are in memory.
    pub(crate) fn segment(&self) -> Option<&'a Segment> {
        if let Origin::Segment(segment) = self.origin { Some(segment) } else { None }
    }

    /// The rows with their optional values.
    pub(crate) fn columns(&self) -> Columns<'a> {
        let rows = self.from..self.from + self.len();
        let OptionalColumns { flags, words: [receive_times_ns, first, second] } = match self.origin
        {
            Origin::Segment(segment) => segment.optional_columns(rows),
            Origin::Chunk(chunk) => chunk.optional_columns(rows),
        };
        Columns {
            event_times_ns: self.times,
            prices: self.prices,
            sizes: self.sizes,
            kinds: self.kinds,
            flags,
            receive_times_ns,
            user: [first, second],
        }
    }
}

impl Rows<'_> {
    pub(crate) fn len(&self) -> usize {
        self.times.len()
    }

    /// Rows `from..to` of these.
    pub(crate) fn slice(&self, from: usize, to: usize) -> Self {
        Self {
            from: self.from + from,
            times: &self.times[from..to],
            prices: &self.prices[from..to],
            sizes: &self.sizes[from..to],
            offsets: &self.offsets[from..to],
            kinds: &self.kinds[from..to],
            ..*self
        }
    }

    pub(crate) fn sequence(&self, row: usize) -> u64 {
        self.base + u64::from(self.offsets[row])
    }

    pub(crate) fn position(&self, row: usize) -> Position {
        Position { time_ns: self.times[row], sequence: self.sequence(row) }
    }

    /// Number of leading rows whose position `is_before`. That must be false for all other rows.
    pub(crate) fn count_while(&self, is_before: impl Fn(Position) -> bool) -> usize {
        let mut low = 0;
        let mut high = self.len();
        if high > 0 && is_before(self.position(high - 1)) {
            return high;
        }
        while low < high {
            let middle = low.midpoint(high);
            if is_before(self.position(middle)) { low = middle + 1 } else { high = middle }
        }
        low
    }

    /// The first `most` rows that have some kinds, as a part of `scratch`; `None` if all have them.
    pub(crate) fn pick<'a>(
        &self,
        kinds: KindSet,
        most: usize,
        scratch: &'a mut Vec<u16>,
    ) -> Option<&'a [u16]> {
        if kinds == KindSet::ALL {
            return None;
        }
        let picked = self.pick_always(kinds, scratch);
        (picked.len() < self.len()).then(|| &picked[..picked.len().min(most)])
    }

    /// The rows that have some kinds, as a part of `scratch`.
    pub(crate) fn pick_always<'a>(&self, kinds: KindSet, scratch: &'a mut Vec<u16>) -> &'a [u16] {
        scratch.resize(scratch.len().max(self.len()), 0);
        let mut count = 0;
        // Kinds follow each other at random, so a branch would be mispredicted all the time.
        for (row, kind) in (0..).zip(self.kinds) {
            scratch[count] = row;
            count += usize::from(kinds.contains(*kind));
        }
        &scratch[..count]
    }

    #[inline]
    pub(crate) fn edge(&self, row: usize) -> Edge {
        Edge { time_ns: self.times[row], sequence: self.sequence(row), price: self.prices[row] }
    }

    /// Bounds of the event times. They may be wider than needed.
    pub(crate) fn time_bounds(&self) -> TimeBounds {
        match (self.times, self.origin) {
            ([first, .., last], _) if self.ordered => (*first, *last),
            (_, Origin::Segment(segment)) => segment.time_bounds(),
            (_, Origin::Chunk(chunk)) => chunk.times,
        }
    }

    /// The whole row as a tick.
    pub(crate) fn tick(&self, row: usize, table: u16, symbol: u32) -> Tick {
        let at = self.from + row;
        let optional = match self.origin {
            Origin::Segment(segment) => segment.optional_values(at),
            Origin::Chunk(chunk) => {
                let OptionalColumns { flags, words } = chunk.optional_columns(at..at + 1);
                let [receive_time_ns, user @ ..] = words.map(|word| word.map_or(0, |it| it[0]));
                OptionalValues { receive_time_ns, user, flags: flags.map_or(0, |it| it[0]) }
            }
        };
        Tick {
            sequence: self.sequence(row),
            event_time_ns: self.times[row],
            receive_time_ns: optional.receive_time_ns,
            symbol,
            table,
            kind: self.kinds[row],
            flags: optional.flags,
            price: self.prices[row],
            size: self.sizes[row],
            user: optional.user,
        }
    }
}
