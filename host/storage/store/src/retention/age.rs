//! Which ticks of a series are too old.
//!
//! Ticks are dropped in the order in which they were stored, so a tick that is kept blocks the
//! expiry of all later ticks. A tick dated far in the future could block it for years, so such a
//! tick is dropped together with the next expired tick.

use crate::Store;
use crate::cold::TimeBounds;
use crate::series::row::TIME;

/// A tick is from the future if it is further ahead of the clock than this. Clocks differ by less.
const FUTURE_AFTER_NS: u64 = 60_000_000_000;

/// The event times that retention by age keeps.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kept {
    oldest_ns: u64,
    newest_ns: u64,
}

/// What some consecutive ticks are.
enum Age {
    /// At least one has a time that is kept.
    Kept,
    /// The last one is old, and the others are old or from the future.
    Old,
    /// The last one is from the future, and an earlier one is old.
    OldThenFuture,
    /// All are from the future.
    Future,
}

/// The oldest ticks of a series that are too old.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Aged {
    /// This many segments.
    pub(crate) segments: usize,
    /// All ticks, also the staged ones.
    pub(crate) is_all: bool,
}

impl Kept {
    /// `None` if no tick can be too old.
    pub(crate) fn at(now_ns: u64, age_max_ns: u64) -> Option<Self> {
        let oldest_ns = now_ns.saturating_sub(age_max_ns);
        let newest_ns = now_ns.saturating_add(FUTURE_AFTER_NS);
        (oldest_ns > 0).then_some(Self { oldest_ns, newest_ns })
    }

    /// Classifies ticks by their time bounds. Calls `times`, which reads every event time, only if
    /// the bounds are inconclusive.
    fn age_within(self, (min_ns, max_ns): TimeBounds, times: impl FnOnce() -> Age) -> Age {
        match () {
            () if max_ns < self.oldest_ns => Age::Old,
            () if max_ns <= self.newest_ns => Age::Kept,
            () if min_ns > self.newest_ns => Age::Future,
            () => times(),
        }
    }

    fn age_of(self, times: impl Iterator<Item = u64>) -> Age {
        let mut age = Age::Future;
        for time_ns in times {
            if time_ns < self.oldest_ns {
                age = Age::Old;
            } else if time_ns <= self.newest_ns {
                return Age::Kept;
            } else if matches!(age, Age::Old) {
                age = Age::OldThenFuture;
            }
        }
        age
    }
}

impl Store {
    /// The ticks of a series that are too old. Stops counting beyond `segments_max` segments.
    pub(crate) fn aged(&self, index: usize, kept: Kept, segments_max: usize) -> Aged {
        let cursor = &self.cursors[index];
        let mut aged = Aged::default();
        let Some(series) = cursor.series() else { return aged };
        let directory = series.directory();
        let segments = directory.iter().flat_map(|directory| directory.segments()).map(|segment| {
            let times = || kept.age_of(segment.rows(u64::MAX, false).times.iter().copied());
            kept.age_within(segment.time_bounds(), times)
        });
        let staged = self.tails[index].moved as usize..cursor.staged as usize;
        let staged = Some(staged).filter(|slots| !slots.is_empty()).into_iter();
        let staged = staged.map(|slots| kept.age_of(slots.map(|at| series.staging.word(at, TIME))));
        for (earlier, age) in segments.chain(staged).enumerate() {
            aged.is_all = false;
            match age {
                _ if aged.segments > segments_max => break,
                Age::Kept => break,
                Age::Old => aged = Aged { segments: earlier + 1, is_all: true },
                Age::OldThenFuture => aged.segments = earlier,
                Age::Future => {}
            }
        }
        aged
    }
}

#[cfg(test)]
mod tests {
    use crate::query::TimeRange;
    use crate::{Retention, StoreConfig, open};
    use zepto_abi::{Epoch, Tick};
    use zepto_core::hash::partition_of;

    const NOW: u64 = 1 << 50;
    const OLD: u64 = 1;
    const FUTURE: u64 = 2 * NOW;

    /// The times that are left of runs of equal times.
    fn left_of(runs: &[(u64, usize)]) -> Vec<u64> {
        let retention = Retention { age_max_ns: Some(1_000), ..Retention::default() };
        let config = StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention };
        let (mut store, reader) = open(config).unwrap();
        store.open_partition(partition_of(0, 0, 1), Epoch(1), 1).unwrap();
        let series = store.create_series(0, 0).unwrap();
        for &(event_time_ns, count) in runs {
            for _ in 0..count {
                store.append(series, &Tick { event_time_ns, ..Tick::default() }).unwrap();
            }
        }
        store.publish();
        while store.expire(NOW) > 0 {}
        let ticks = reader.range(0, 0, TimeRange::ALL, None, 1 << 16).unwrap().ticks;
        ticks.iter().map(|tick| tick.event_time_ns).collect()
    }

    #[test]
    fn tick_from_future_goes_with_next_old_one() {
        for (before, future, after) in [(0, 1, 1), (3, 1, 2), (5_000, 1, 100_000), (9, 4_000, 1)] {
            assert_eq!(left_of(&[(OLD, before), (FUTURE, future), (OLD, after)]), []);
        }
        let left = left_of(&[(FUTURE, 1), (OLD, 50_000), (NOW, 10)]);
        assert!(left.len() < 1_050 && left.ends_with(&[NOW; 10]));
    }

    #[test]
    fn tick_from_future_stays_until_then() {
        assert_eq!(left_of(&[(FUTURE, 5_000)]).len(), 5_000);
        assert_eq!(left_of(&[(FUTURE, 1), (NOW, 1), (OLD, 100)]).len(), 102);
        assert_eq!(left_of(&[(NOW + 1_000_000, 1), (OLD, 100)]).len(), 101, "clocks differ");
        let left = left_of(&[(OLD, 50_000), (FUTURE, 1)]);
        assert!(left.len() < 1_050 && left.ends_with(&[FUTURE]));
    }
}
