//! Pauses between attempts. They grow and differ, so that many callers that fail together neither
//! flood their peer nor return together.

use std::time::Duration;

/// The first and the longest pause.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The pause after the first failure, before jitter.
    pub first: Duration,
    /// The longest pause.
    pub longest: Duration,
}

impl Backoff {
    /// The pause after a failure that follows `earlier` others. It doubles with every failure up to
    /// the longest one; the random number `draw` shortens it by up to half.
    pub fn pause(self, earlier: u32, draw: u64) -> Duration {
        let longest = (self.first * (1 << earlier.min(16))).min(self.longest);
        let half_ns = u64::try_from(longest.as_nanos() / 2).unwrap_or(u64::MAX);
        longest - Duration::from_nanos(draw % half_ns.max(1))
    }
}
