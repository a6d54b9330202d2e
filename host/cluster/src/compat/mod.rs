//! What only clusters and logs of earlier releases need.

mod auto_restores;
mod restores;

pub use restores::{expected_before_returns, next_before_returns};

use crate::recovery::holes::HoledCopy;
use crate::topology::journals::{Condition, Offer};

impl Offer {
    /// The offer of a journal with holes, for a log that knows of none.
    pub(crate) fn without_holes(mut self, holed: &[HoledCopy]) -> Self {
        if holed.iter().any(|copy| copy.ticks > 0) {
            self.incarnations
                .iter_mut()
                .rev()
                .skip(1)
                .for_each(|record| record.condition = Condition::Damaged);
        }
        self
    }
}
