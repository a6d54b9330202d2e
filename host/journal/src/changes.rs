//! How copies have changed since a checkpoint, other than by new ticks.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use zepto_chunk::Bounds;
use zepto_core::{PartitionId, Tick};
use zepto_store::RowFilter;

/// A deletion. It hides ticks in files until these are written again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mask {
    pub series: BTreeSet<(u16, u32)>,
    /// A table of which all series are selected.
    pub whole_table: Option<u16>,
    pub rows: RowFilter,
}

impl Mask {
    pub fn selects(&self, table: u16, symbol: u32) -> bool {
        self.whole_table == Some(table) || self.series.contains(&(table, symbol))
    }

    pub fn hides(&self, tick: &Tick) -> bool {
        self.rows.has(tick) && self.selects(tick.table, tick.symbol)
    }

    /// Whether it may hide some of these ticks.
    pub fn touches(&self, Bounds { series: (low, high), sequences, times, .. }: &Bounds) -> bool {
        let has_series = self.whole_table.is_some_and(|table| (low.0..=high.0).contains(&table))
            || self.series.range(low..).next().is_some_and(|first| first <= high);
        has_series
            && self.rows.sequences.start <= sequences.1
            && self.rows.sequences.end > sequences.0
            && *self.rows.times.start() <= times.1
            && *self.rows.times.end() >= times.0
    }
}

/// The changes of one copy.
#[derive(Debug)]
pub(crate) struct Change {
    /// From this sequence on, it may have other ticks than the files.
    pub from: u64,
    pub masks: Vec<Mask>,
    /// The masks hide no tick below this sequence.
    pub masked_from: u64,
}

const UNCHANGED: Change = Change { from: u64::MAX, masks: Vec::new(), masked_from: u64::MAX };

#[derive(Debug, Default)]
pub(crate) struct Changes(BTreeMap<PartitionId, Change>);

impl Changes {
    pub fn of(&self, partition: PartitionId) -> &Change {
        self.0.get(&partition).unwrap_or(const { &UNCHANGED })
    }

    /// See [`Change::from`].
    pub fn note(&mut self, partition: PartitionId, from: u64) {
        self.add(partition, Change { from, ..UNCHANGED });
    }

    /// See [`Change::masked_from`].
    pub fn note_deleted(&mut self, partition: PartitionId, masks: Vec<Mask>, masked_from: u64) {
        self.add(partition, Change { from: u64::MAX, masks, masked_from });
    }

    fn add(&mut self, partition: PartitionId, new: Change) {
        let known = self.0.entry(partition).or_insert(UNCHANGED);
        known.from = known.from.min(new.from);
        known.masked_from = known.masked_from.min(new.masked_from);
        known.masks.extend(new.masks);
    }

    pub fn extend(&mut self, later: Self) {
        later.0.into_iter().for_each(|(partition, change)| self.add(partition, change));
    }

    pub fn has_deletions(&self) -> bool {
        self.0.values().any(|change| !change.masks.is_empty())
    }
}
