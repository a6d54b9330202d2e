//! The warnings about ticks that `watch` does not get.
//!
//! The loss of a node makes thousands of gaps. So only the first ones in a period are shown one by
//! one, and the others are counted.

use core::time::Duration;
use std::collections::BTreeMap;

use tokio::time::{Instant, sleep_until};
use zepto_client::subscriber::Gap;
use zepto_console::format;
use zepto_console::remark;

/// The time for which gaps are summed up, from the first gap on.
const PERIOD: Duration = Duration::from_secs(2);
/// Gaps of a period that are shown one by one.
const SHOWN_MAX: usize = 5;

/// The gaps of the current period. Dropping it prints those that were only counted.
#[derive(Debug, Default)]
pub(super) struct Missed {
    end: Option<Instant>,
    shown: usize,
    /// The number of gaps that were not shown, by their reason.
    counted: BTreeMap<String, u64>,
}

impl Missed {
    /// Notes a gap, and says whether the caller shows it.
    pub(super) fn shows(&mut self, gap: &Gap) -> bool {
        self.end.get_or_insert_with(|| Instant::now() + PERIOD);
        self.shown += 1;
        if self.shown > SHOWN_MAX {
            *self.counted.entry(gap.reason.to_string()).or_default() += 1;
        }
        self.shown <= SHOWN_MAX
    }

    /// Waits for the end of a period, and prints its sums. Dropping the future loses nothing.
    pub(super) async fn end_period(&mut self) {
        let Some(end) = self.end else { return core::future::pending().await };
        sleep_until(end).await;
        *self = Self::default();
    }

    fn sums(&self) -> impl Iterator<Item = String> {
        let sum = |(reason, gaps): (&String, &u64)| {
            format!("{}: {reason}", format::counted(*gaps, "more gap"))
        };
        self.counted.iter().map(sum)
    }
}

impl Drop for Missed {
    fn drop(&mut self) {
        self.sums().for_each(|sum| remark!("zepto-host: warning: {sum}"));
    }
}

#[cfg(test)]
mod tests {
    use zepto_client::subscriber::GapReason;

    use super::*;

    #[test]
    fn many_gaps_are_summed_up() {
        let mut missed = Missed::default();
        let gap = |partition| Gap { reason: GapReason::Lost, partition, symbol: None };
        assert_eq!((0..1005).filter(|partition| missed.shows(&gap(*partition))).count(), SHOWN_MAX);
        let expected = format!("1,000 more gaps: {}", GapReason::Lost);
        assert_eq!(missed.sums().collect::<Vec<_>>(), [expected]);
    }
}
