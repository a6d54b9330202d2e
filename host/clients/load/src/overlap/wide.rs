//! Lets a comparison judge a wide row as a whole.
//!
//! A crash or a deletion may leave some ticks of a row. If only the others were sent, a subscriber
//! that began in between would never see the row. So all are sent, and the leftovers make no row.

use super::OverlapError;
use zepto_core::Tick;
use zepto_rows::{is_later_in_row, is_part, ticks_of_row};

/// Takes ticks in the order of their input. A row is judged as a whole if all its ticks follow each
/// other, as they do in a feed. In a snapshot, others may lie between them.
#[derive(Default)]
pub(super) struct WholeRows {
    /// The first ticks of a row, each with whether it is stored.
    begun: Vec<(Tick, bool)>,
}

impl WholeRows {
    /// Takes a tick, and gives those that need not wait any longer.
    #[inline]
    pub fn take(
        &mut self,
        tick: &Tick,
        is_stored: bool,
        give: &mut impl FnMut(&Tick, bool) -> Result<(), OverlapError>,
    ) -> Result<(), OverlapError> {
        if self.begun.last().is_some_and(|(part, _)| !is_later_in_row(tick, part)) {
            self.flush(give)?;
        }
        if self.begun.is_empty() && !is_part(tick) {
            return give(tick, is_stored);
        }
        self.begun.push((*tick, is_stored));
        if is_part(tick) {
            return Ok(());
        }
        if self.begun.len() == ticks_of_row(tick) {
            let is_whole = self.begun.iter().all(|(_, is_stored)| *is_stored);
            self.begun.iter_mut().for_each(|(_, is_stored)| *is_stored = is_whole);
        }
        self.flush(give)
    }

    /// Gives the ticks that wait.
    pub fn flush(
        &mut self,
        give: &mut impl FnMut(&Tick, bool) -> Result<(), OverlapError>,
    ) -> Result<(), OverlapError> {
        self.begun.drain(..).try_for_each(|(tick, is_stored)| give(&tick, is_stored))
    }
}
