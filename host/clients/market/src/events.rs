//! Holds back the changes of an event until its last record, so that no book shows half of it.
//!
//! The records of an event share the exchange's time, and so change a book together anyway. Their
//! receive times do not tell events apart: a packet can have several, and one can span packets.
//! Orders that are stored by their receive times therefore follow the flag [`LAST`].

use crate::Venue;
use crate::change::{LAST, is_of_snapshot};
use crate::word::{self, mark};
use zepto_abi::{Kind, Tick};

/// An event that is open for longer, or has more changes, shows a source that does not flag all
/// ends. Its changes then take effect without an end.
const OPEN_NS_MAX: u64 = 1_000_000_000;
const HELD_TICKS_MAX: usize = 1 << 16;

/// The events that have not ended.
#[derive(Debug, Default)]
pub(crate) struct OpenEvents {
    /// Their changes, of all venues.
    held: Vec<Tick>,
    /// Whether the source is known to flag the ends of its events.
    pub has_ends: bool,
}

#[inline(always)]
fn is_by_receipt(tick: &Tick) -> bool {
    let is_reset = || tick.kind == Kind::CLEAR && word::parts(tick.user[1]).0 == mark::RESET;
    tick.event_time_ns == tick.receive_time_ns && (tick.kind == Kind::OTHER || is_reset())
}

/// Whether a change may wait for the end of its event. A reader may begin at a clear, so that waits
/// for nothing, and ends all events.
pub(crate) fn may_be_held(tick: &Tick) -> bool {
    is_by_receipt(tick)
        && tick.kind == Kind::OTHER
        && tick.flags & LAST == 0
        && !is_of_snapshot(tick)
}

impl OpenEvents {
    /// Whether changes wait for the end of their event.
    pub fn holds_ticks(&self) -> bool {
        !self.held.is_empty()
    }

    /// Whether a tick has to go through [`Self::take`].
    #[inline(always)]
    pub fn concern(&self, tick: &Tick) -> bool {
        is_by_receipt(tick) || !self.held.is_empty() || self.has_ends && tick.kind == Kind::CLEAR
    }

    /// Whether this trade is a record of the book's source, and so follows the events before it.
    #[inline]
    pub fn include(&self, trade: &Tick) -> bool {
        self.has_ends && trade.event_time_ns == trade.receive_time_ns
    }

    /// Takes a tick, and appends those that take effect now.
    pub fn take(&mut self, tick: &Tick, is_change: bool, due: &mut Vec<Tick>) {
        let is_last = is_by_receipt(tick) && tick.flags & LAST != 0;
        if !(is_change || is_last && word::parts(tick.user[1]).0 == mark::NO_ACTION) {
            return;
        }
        let since_ns = self.held.first().unwrap_or(tick).event_time_ns;
        let is_overdue = tick.event_time_ns.saturating_sub(since_ns) > OPEN_NS_MAX
            || tick.kind == Kind::CLEAR
            || self.held.len() == HELD_TICKS_MAX;
        if may_be_held(tick) && self.has_ends && !is_overdue {
            return self.held.push(*tick);
        }
        self.has_ends = is_last;
        let venue = Venue::of(tick);
        due.extend(self.held.extract_if(.., |held| is_overdue || Venue::of(held) == venue));
        due.push(*tick);
    }
}
