//! A point in the order of a replay: by event time, name and sequence.

use crate::Tick;
use crate::scan::TimeRange;

/// The ticks before this point are delivered, and the others are not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bookmark {
    pub time_ns: u64,
    /// The id of a symbol in programs; zero is before all symbols.
    pub symbol: u32,
    pub sequence: u64,
    /// The cut had at least so many ticks from `time_ns` on. Fewer show that some are gone.
    pub ticks: u64,
    /// The digest of the kinds that `ticks` counts.
    pub kinds: u64,
}

impl Bookmark {
    /// Before all ticks of a time.
    pub fn at(time_ns: u64) -> Self {
        Self { time_ns, symbol: 0, sequence: 0, ticks: 0, kinds: 0 }
    }

    /// After a range of times; `None` if no tick can follow it.
    pub fn after_range(times: TimeRange) -> Option<Self> {
        (times.to_ns != TimeRange::NO_END).then(|| Self::at(times.to_ns))
    }

    /// Just before a tick.
    pub fn before(tick: &Tick) -> Self {
        Self { symbol: tick.symbol, sequence: tick.sequence, ..Self::at(tick.event_time_ns) }
    }

    /// The point after the next `ticks`, which are the first of the `left` undelivered ones.
    pub fn after(self, ticks: &[Tick], left: u64) -> Self {
        let Some(last) = ticks.last() else { return self };
        let time_ns = last.event_time_ns;
        let earlier = ticks.partition_point(|tick| tick.event_time_ns < time_ns) as u64;
        let ticks = if time_ns == self.time_ns { self.ticks } else { left.saturating_sub(earlier) };
        Self { time_ns, symbol: last.symbol, sequence: last.sequence + 1, ticks, ..self }
    }

    /// The fields, as a position saves them.
    pub fn numbers(self) -> [u64; 5] {
        [self.time_ns, self.symbol.into(), self.sequence, self.ticks, self.kinds]
    }

    /// The reverse of [`Self::numbers`].
    pub fn of_numbers(numbers: &[u64]) -> Option<Self> {
        let [time_ns, symbol, sequence, ticks, kinds] = *numbers else { return None };
        Some(Self { time_ns, symbol: symbol.try_into().ok()?, sequence, ticks, kinds })
    }
}
