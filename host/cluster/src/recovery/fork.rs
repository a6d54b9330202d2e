//! The places at which the log has gone on without a lost majority.
//!
//! Say that node a is down, while b and c give the id 7 to the symbol ES. Both are lost, a goes on
//! alone, and gives the id 7 to NQ. A client that still knows the first would store ES as NQ. So
//! the log remembers what a knew, and a client that knows more must connect again.

use super::losses::Loss;
use crate::topology::Placement;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use zepto_abi::NodeId;
use zepto_core::partitions::Partitions;

/// The place at which a survivor went on alone. The lost majority may have given later indexes and
/// symbol ids another meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fork {
    /// The first entry that the survivor has decided alone.
    pub index: u64,
    /// The number of symbols that the survivor knew.
    pub symbols: u32,
}

impl Fork {
    /// Whether the fork invalidates the view or the symbol ids that a client had before the fork.
    pub fn undoes(&self, view_index: u64, symbols: u32) -> bool {
        view_index >= self.index || symbols > self.symbols
    }
}

impl Placement {
    /// Notes a fork. Any partition may have taken or deleted ticks that the survivor never saw.
    pub(super) fn go_on_alone(&mut self, survivor: NodeId, symbols: u32) {
        let index = self.index + 1;
        Arc::make_mut(&mut self.recovery).forks.push(Fork { index, symbols });
        if self.records_since().is_some() {
            let all = Partitions::all(self.assignments.len() as u32);
            let mut loss = Loss::shortened(index, &[survivor], all, self);
            // The majority may have had symbols that get their ids here only later.
            loss.extent.symbols = Some(u32::MAX);
            Arc::make_mut(&mut self.recovery).losses.add(loss);
        }
    }
}
