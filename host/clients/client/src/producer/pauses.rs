//! Keeps a feed that has stood still from opening lanes, until its caller has checked that no other
//! producer has sent the rows meanwhile.
//!
//! Example: Ctrl-Z stops a feed before its first lane is open. A second command sends the file and
//! closes, and later producers take its place in the owner. When the first one goes on, the owner
//! would store all rows again. An open lane is safe, because it holds the place.

use super::{Lanes, Producer};
use core::time::Duration;
use zepto_core::time::Nanos;

/// The longest time between two polls that is no pause. A producer that waits polls each second.
pub(super) const GAP_MAX: Duration = Duration::from_secs(2);

/// How often a producer has paused.
#[derive(Clone, Copy, Default)]
pub(super) struct Pauses {
    seen: u64,
    /// The caller has checked the feed after this many.
    checked: u64,
}

impl<L: Lanes> Producer<L> {
    /// Counts pauses from `now` on. The caller must answer each with [`Self::note_checked`].
    pub(crate) fn count_pauses(&mut self, now: Nanos) {
        self.now = now;
        self.pauses = Some(Pauses::default());
    }

    /// Sets the time of a poll.
    pub(super) fn advance_to(&mut self, now: Nanos) {
        if let Some(pauses) = &mut self.pauses {
            pauses.seen += u64::from(now.since(self.now) > GAP_MAX);
        }
        self.now = now;
    }

    /// The number of all pauses, if the last one is not checked yet.
    pub(crate) fn unchecked_pauses(&self) -> Option<u64> {
        self.pauses.filter(|it| it.seen > it.checked).map(|it| it.seen)
    }

    /// Notes a check that has begun after so many pauses.
    pub(crate) fn note_checked(&mut self, pauses: u64) {
        self.pauses.iter_mut().for_each(|it| it.checked = pauses);
    }
}
