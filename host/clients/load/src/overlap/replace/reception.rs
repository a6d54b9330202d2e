//! When the rows of an input were received. No I/O.
//!
//! Say that Monday's file has one correction that came on Wednesday. Its receive times then span
//! Tuesday, but it does not stand for the trades of Monday that Tuesday's file has reported late.

use super::period::{LONG_PAUSE_NS, Times};
use super::presence::Runs;
use std::collections::BTreeSet;
use zepto_core::Tick;

/// An input with more late rows stands for all that was received between its rows.
const LATE_MAX: usize = 1 << 16;

/// The receive times of the rows of one input and table.
#[derive(Default)]
pub(super) struct Reception {
    /// The receive times. A row without one adds the time zero.
    times: Runs,
    last_event_ns: u64,
    /// The event times of the rows that came more than a long pause after them.
    late: BTreeSet<u64>,
}

impl Reception {
    pub fn add(&mut self, row: &Tick) {
        self.times.add(row.receive_time_ns);
        self.last_event_ns = self.last_event_ns.max(row.event_time_ns);
        let delay_ns = row.receive_time_ns.saturating_sub(row.event_time_ns);
        if delay_ns > LONG_PAUSE_NS && self.late.len() <= LATE_MAX {
            self.late.insert(row.event_time_ns);
        }
    }

    /// From the first receive time to the last, if all rows have one.
    pub fn span(&self) -> Option<Times> {
        self.times.span().filter(|times| *times.start() > 0)
    }

    /// Whether a stored tick belongs to a later input: it was received long after this input's last
    /// event, far from the receive times of all rows, and no late row has its event time.
    pub fn is_of_later_input(&self, tick: &Tick) -> bool {
        tick.receive_time_ns > self.last_event_ns.saturating_add(LONG_PAUSE_NS)
            && self.span().is_some()
            && self.times.gap_at(tick.receive_time_ns).is_some()
            && self.late.len() <= LATE_MAX
            && !self.late.contains(&tick.event_time_ns)
    }
}
