//! Pauses between attempts, in nanoseconds.

use backon::{BackoffBuilder, ExponentialBuilder};
use core::time::Duration;

/// Number of pauses that may grow. All later ones are the longest.
const GROWING_MAX: usize = 32;

/// The pause after an attempt that follows `earlier` others.
pub fn doubled(first: u64, longest: u64, earlier: usize) -> u64 {
    let pauses = ExponentialBuilder::new()
        .with_min_delay(Duration::from_nanos(first))
        .with_max_delay(Duration::from_nanos(longest))
        .with_max_times(GROWING_MAX);
    pauses.build().nth(earlier).map_or(longest, |pause| pause.as_nanos() as u64)
}
