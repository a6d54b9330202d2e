//! The ticks that a deletion takes from a partition.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use zepto_abi::Tick;
use zepto_core::slot::Expired;

use crate::RowFilter;
use crate::cold::Bounds;
use crate::query::KindSet;

/// A deletion. It hides ticks in files until these are written again. Journals have these fields in
/// postcard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mask {
    /// The selected tables and symbols.
    pub series: BTreeSet<(u16, u32)>,
    /// A table of which all series are selected.
    pub whole_table: Option<u16>,
    /// Their rows.
    pub rows: RowFilter,
}

impl From<Expired> for Mask {
    fn from(Expired { table, symbol, below }: Expired) -> Self {
        Self::of([(table, symbol)], RowFilter::new(0..=u64::MAX, 0..below))
    }
}

impl Mask {
    /// The rows of some series.
    pub fn of(series: impl IntoIterator<Item = (u16, u32)>, rows: RowFilter) -> Self {
        Self { series: series.into_iter().collect(), whole_table: None, rows }
    }

    /// Whether the deletion applies to a series.
    pub fn selects(&self, table: u16, symbol: u32) -> bool {
        self.whole_table == Some(table) || self.series.contains(&(table, symbol))
    }

    /// Whether it hides a tick.
    pub fn hides(&self, tick: &Tick) -> bool {
        self.rows.has(tick) && self.selects(tick.table, tick.symbol)
    }

    /// Whether the mask may hide a tick within some bounds.
    pub fn touches(&self, Bounds { series: (low, high), sequences, times, .. }: &Bounds) -> bool {
        let has_series = self.whole_table.is_some_and(|table| (low.0..=high.0).contains(&table))
            || self.series.range(low..).next().is_some_and(|first| first <= high);
        has_series
            && self.rows.sequences.start <= sequences.1
            && self.rows.sequences.end > sequences.0
            && *self.rows.times.start() <= times.1
            && *self.rows.times.end() >= times.0
    }

    /// Whether the mask is sure to hide every tick within some bounds.
    pub fn covers(&self, Bounds { series: (low, high), sequences, times, .. }: &Bounds) -> bool {
        let has_series = low.0 == high.0 && self.whole_table == Some(low.0)
            || low == high && self.series.contains(low);
        has_series
            && self.rows.kinds == KindSet::ALL
            && self.rows.spans(times.0, sequences.0)
            && self.rows.spans(times.1, sequences.1)
    }

    /// Whether the mask is sure to hide every tick within some bounds that `other` hides.
    pub fn includes(&self, other: &Self, Bounds { sequences, times, .. }: &Bounds) -> bool {
        let has_series = other.whole_table.is_none_or(|table| self.whole_table == Some(table))
            && other.series.iter().all(|&(table, symbol)| self.selects(table, symbol));
        let rows = &other.rows;
        let first_sequence = sequences.0.max(rows.sequences.start);
        let last_sequence = sequences.1.min(rows.sequences.end.saturating_sub(1));
        has_series
            && self.rows.kinds.union(rows.kinds) == self.rows.kinds
            && self.rows.spans(times.0.max(*rows.times.start()), first_sequence)
            && self.rows.spans(times.1.min(*rows.times.end()), last_sequence)
    }
}
