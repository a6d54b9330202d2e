//! The pause of all requests after one has failed.

use backon::{BackoffBuilder, ExponentialBuilder};
use std::time::Duration;

const FIRST: Duration = Duration::from_secs(1);
/// The longest pause, unless the server asks for more.
pub const LONGEST: Duration = Duration::from_secs(30);
/// The longest pause that a server gets on request.
const ASKED_MAX: Duration = Duration::from_secs(300);
/// Number of pauses that may grow. All later ones are the longest.
const GROWING_MAX: usize = 32;

/// The pause after a failure that follows `earlier` others.
pub fn doubled(first: Duration, longest: Duration, earlier: usize) -> Duration {
    let pauses = ExponentialBuilder::new().with_min_delay(first).with_max_delay(longest);
    pauses.with_max_times(GROWING_MAX).build().nth(earlier).unwrap_or(longest)
}

/// When the next request may be made, by the monotonic clock.
#[derive(Debug, Default)]
pub struct Pause {
    /// Pauses since the last reset.
    earlier: usize,
    until_ns: u64,
}

impl Pause {
    /// The next pause is the first one again.
    pub fn reset(&mut self) {
        self.earlier = 0;
    }

    /// Begins a pause of twice the last one, or as long as the server has asked for.
    pub fn begin(&mut self, now_ns: u64, asked: Option<Duration>) {
        // Requests that ran side by side count as one failure.
        if self.left_ns(now_ns) == 0 {
            let whole_ns = doubled(FIRST, LONGEST, self.earlier).as_nanos() as u64;
            self.earlier = self.earlier.saturating_add(1);
            // The clocks of nodes differ, so they do not all return at once.
            self.until_ns = now_ns + whole_ns - now_ns % (whole_ns / 4);
        }
        let asked_ns = asked.unwrap_or_default().min(ASKED_MAX).as_nanos() as u64;
        self.until_ns = self.until_ns.max(now_ns + asked_ns);
    }

    pub fn left_ns(&self, now_ns: u64) -> u64 {
        self.until_ns.saturating_sub(now_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SECOND_NS;

    #[test]
    fn pauses_double_unless_the_server_asks_for_more() {
        let (mut pause, mut now_ns) = (Pause::default(), 0);
        let seconds = [0, 0, 9, 1, 0, 0, 0, u64::MAX].map(|asked| {
            now_ns += 600 * SECOND_NS;
            pause.begin(now_ns, Some(Duration::from_secs(asked)));
            pause.begin(now_ns, None);
            pause.left_ns(now_ns) / SECOND_NS
        });
        assert_eq!(seconds, [1, 2, 9, 8, 16, 30, 30, 300]);
    }
}
