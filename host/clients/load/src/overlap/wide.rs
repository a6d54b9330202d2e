//! Lets a comparison judge a wide row as a whole.
//!
//! A crash or a deletion may leave some ticks of a row. If only the others were sent, a subscriber
//! that began in between would never see the row. So all are sent, and the leftovers make no row.

use super::OverlapError;
use zepto_core::Tick;
use zepto_rows::is_part;

/// Takes the ticks of a feed in their order, in which a row's parts precede its head.
#[derive(Default)]
pub(super) struct WholeRows {
    parts: Vec<Tick>,
    lacks_part: bool,
}

impl WholeRows {
    /// Takes a tick. At the head of a row, gives all its ticks with whether all are stored.
    pub fn take(
        &mut self,
        tick: &Tick,
        is_stored: bool,
        mut give: impl FnMut(&Tick, bool) -> Result<(), OverlapError>,
    ) -> Result<(), OverlapError> {
        if is_part(tick) {
            self.parts.push(*tick);
            self.lacks_part |= !is_stored;
            return Ok(());
        }
        let is_whole = !core::mem::take(&mut self.lacks_part) && is_stored;
        self.parts.drain(..).try_for_each(|part| give(&part, is_whole))?;
        give(tick, is_whole)
    }
}
