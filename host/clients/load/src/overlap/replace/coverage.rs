//! Some selections of named symbols, with a quick test whether they have a tick.

use std::collections::BTreeMap;
use zepto_client::scan::{Selection, Symbols};
use zepto_core::Tick;

/// Selections, which may overlap.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    selections: Vec<Selection>,
    /// By name: the indexes of the selections that have it.
    indexes: BTreeMap<String, Vec<usize>>,
}

impl Coverage {
    pub fn add(&mut self, selection: Selection) {
        for name in names_of(&selection) {
            self.indexes.entry(name.clone()).or_default().push(self.selections.len());
        }
        self.selections.push(selection);
    }

    pub fn selections(&self) -> &[Selection] {
        &self.selections
    }

    /// The index of the first selection that has a tick of the symbol `name`.
    pub fn find(&self, name: &str, tick: &Tick) -> Option<usize> {
        self.indexes.get(name)?.iter().copied().find(|index| {
            let Selection { table, times, kinds, .. } = &self.selections[*index];
            times.contains(tick.event_time_ns) && *table == tick.table && kinds.contains(tick.kind)
        })
    }
}

/// The symbols that a selection names one by one.
pub(super) fn names_of(selection: &Selection) -> &[String] {
    if let Symbols::Named(names) = &selection.symbols { names } else { &[] }
}
