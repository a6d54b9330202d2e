//! Pauses between attempts, from `backon`. They double with every failure, so that callers do not
//! flood their peer. The library computes with `f32`: a pause is exact to about seven digits.

use backon::{BackoffBuilder, ExponentialBuilder};
use core::time::Duration;

/// Failures after which a pause no longer grows: a microsecond has become an hour by then.
const DOUBLINGS_MAX: u32 = 32;

/// The first and the longest pause.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The pause after the first failure, before jitter.
    pub first: Duration,
    /// The longest pause.
    pub longest: Duration,
}

impl Backoff {
    /// The pauses after one failure after another, without jitter and without an end.
    pub fn whole_pauses(self) -> impl Iterator<Item = Duration> {
        self.builder().build()
    }

    /// The pause after a failure that follows `earlier` others, without jitter.
    pub fn whole_pause(self, earlier: u32) -> Duration {
        self.nth(self.builder(), earlier)
    }

    /// The same pause, which the random number `draw` shortens by up to half, so that callers that
    /// fail together do not return together.
    pub fn pause(self, earlier: u32, draw: u64) -> Duration {
        // The library's jitter adds up to the same again.
        let half = Self { first: self.first / 2, longest: self.longest / 2 };
        self.nth(half.builder().with_jitter().with_jitter_seed(draw), earlier)
    }

    fn builder(self) -> ExponentialBuilder {
        let endless = ExponentialBuilder::new().without_max_times();
        endless.with_min_delay(self.first).with_max_delay(self.longest)
    }

    fn nth(self, pauses: ExponentialBuilder, earlier: u32) -> Duration {
        pauses.build().nth(earlier.min(DOUBLINGS_MAX) as usize).unwrap_or(self.longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSES: Backoff =
        Backoff { first: Duration::from_secs(2), longest: Duration::from_secs(9) };

    #[test]
    fn pauses_double_up_to_the_longest() {
        let expected = [2, 4, 8, 9, 9].map(Duration::from_secs);
        assert_eq!([0, 1, 2, 3, u32::MAX].map(|earlier| PAUSES.whole_pause(earlier)), expected);
        assert!(PAUSES.whole_pauses().take(5).eq(expected));
    }

    #[test]
    fn draw_alone_decides_how_much_a_pause_is_shortened() {
        for earlier in [0, 2, u32::MAX] {
            let whole = PAUSES.whole_pause(earlier);
            let pauses = || (0..100).map(|draw| PAUSES.pause(earlier, draw));
            assert!(pauses().all(|pause| (whole / 2..=whole).contains(&pause)));
            assert!(pauses().min() < Some(whole * 6 / 10) && pauses().max() > Some(whole * 9 / 10));
            assert!(pauses().eq(pauses()));
        }
    }
}
