//! The symbols of a transform's input.

use serde::{Deserialize, Serialize};
use zepto_core::symbols::for_cluster;

/// A symbol of the input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Symbol {
    pub id: u32,
    pub name: String,
    /// The index by which the transform knows it, once it has had one of its ticks.
    pub index: Option<u32>,
}

/// Finds symbols by their ids.
#[derive(Debug, Default)]
pub(crate) struct Names {
    pub list: Vec<Symbol>,
    /// By id: one more than the place in `list`, or 0.
    places: Vec<u32>,
    /// The number of symbols with an index.
    indexed: u32,
}

impl Names {
    /// Adds a symbol, unless its id is known.
    pub fn add(&mut self, symbol: Symbol) {
        let id = for_cluster(symbol.id) as usize;
        self.places.resize(self.places.len().max(id + 1), 0);
        if self.places[id] == 0 {
            self.indexed += u32::from(symbol.index.is_some());
            self.list.push(symbol);
            self.places[id] = self.list.len() as u32;
        }
    }

    /// The place of a symbol in the list.
    #[inline]
    pub fn place(&self, id: u32) -> Option<usize> {
        Some(self.places.get(for_cluster(id) as usize)?.checked_sub(1)? as usize)
    }

    /// The name of a symbol; empty for an unknown one.
    #[inline]
    pub fn name(&self, id: u32) -> &str {
        self.place(id).map_or("", |place| &self.list[place].name)
    }

    /// The index of the symbol at a place. One that has none gets the next.
    pub fn index(&mut self, place: usize) -> u32 {
        *self.list[place].index.get_or_insert_with(|| {
            self.indexed += 1;
            self.indexed - 1
        })
    }
}
