//! Slices of the columns of a segment.

use zepto_abi::Tick;

use crate::held::Columns;
use crate::query::{Edge, Position};
use crate::segment::Segment;

/// Consecutive rows of one segment, as a reader sees them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rows<'a> {
    pub(crate) segment: &'a Segment,
    /// Index of the first row in its segment.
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
    /// The rows with their optional values.
    pub(crate) fn columns(&self) -> Columns<'a> {
        let rows = self.from..self.from + self.len();
        let (flags, [receive_times_ns, first, second]) = self.segment.optional_columns(rows);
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
        self.segment.first_sequence + u64::from(self.offsets[row])
    }

    pub(crate) fn position(&self, row: usize) -> Position {
        Position { time_ns: self.times[row], sequence: self.sequence(row) }
    }

    /// Number of leading rows whose position `is_before`. That must be false for all other rows.
    pub(crate) fn count_while(&self, is_before: impl Fn(Position) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len());
        if high > 0 && is_before(self.position(high - 1)) {
            return high;
        }
        while low < high {
            let middle = low.midpoint(high);
            if is_before(self.position(middle)) { low = middle + 1 } else { high = middle }
        }
        low
    }

    pub(crate) fn edge(&self, row: usize) -> Edge {
        Edge { time_ns: self.times[row], sequence: self.sequence(row), price: self.prices[row] }
    }

    /// Bounds of the event times. They may be wider than needed.
    pub(crate) fn time_bounds(&self) -> (u64, u64) {
        match self.times {
            [first, .., last] if self.ordered => (*first, *last),
            _ => self.segment.time_bounds(),
        }
    }

    /// The whole row as a tick.
    pub(crate) fn tick(&self, row: usize, table: u16, symbol: u32) -> Tick {
        let optional = self.segment.optional_values(self.from + row);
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
