//! The leader ends the return of partitions that have lost their ticks in a cluster without files.

use super::world::World;
use std::collections::BTreeMap;
use zepto_core::controllers::restore::{Inputs, Return, next};
use zepto_core::topology::Command;

impl World {
    /// Lets the leader decide about the return.
    pub(super) fn end_return(&mut self) {
        let input = Inputs {
            placement: self.log.placement(),
            folders: &BTreeMap::new(),
            which: Return::Stopped,
            is_new: false,
            is_patient: false,
            now_ms: 1 + self.now() / 1_000_000,
        };
        if let Some(step) = next(&input) {
            self.propose(Command::Return(Box::new(step)));
        }
    }
}
