//! Times after 2262-04-11, where Arrow's timestamps end. Batches have null in their place.

use core::ops::AddAssign;
use zepto_client::Tick;
use zepto_client::scan::{Block, ColumnSet};

/// How many times are null in batches because they are too late. Front ends tell their users.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LateTimes {
    /// Event times, also as the starts of bars and in summaries.
    pub event: u64,
    /// Receive times.
    pub received: u64,
}

impl LateTimes {
    /// Counts the late times in these columns of a block.
    pub fn of_block(block: &Block, columns: ColumnSet) -> Self {
        let of = |column, times: &[u64]| {
            if columns.contains(column) { count(times.iter().copied()) } else { 0 }
        };
        Self {
            event: of(ColumnSet::TIME, &block.event_times_ns),
            received: of(ColumnSet::RECEIVE_TIME, &block.receive_times_ns),
        }
    }

    /// Counts the late times of some ticks.
    pub fn of_ticks(ticks: &[Tick]) -> Self {
        Self {
            event: count(ticks.iter().map(|tick| tick.event_time_ns)),
            received: count(ticks.iter().map(|tick| tick.receive_time_ns)),
        }
    }

    /// Counts the late ones among some event times.
    pub fn of_events(times_ns: impl Iterator<Item = u64>) -> Self {
        Self { event: count(times_ns), received: 0 }
    }

    /// Late event and receive times together.
    pub fn total(self) -> u64 {
        self.event + self.received
    }
}

impl AddAssign for LateTimes {
    fn add_assign(&mut self, more: Self) {
        self.event += more.event;
        self.received += more.received;
    }
}

pub(crate) fn is_late(time_ns: u64) -> bool {
    i64::try_from(time_ns).is_err()
}

fn count(times_ns: impl Iterator<Item = u64>) -> u64 {
    times_ns.filter(|time_ns| is_late(*time_ns)).count() as u64
}
