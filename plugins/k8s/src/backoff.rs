//! Pauses after failures. They double, and they depend on the name of the node, so that the nodes
//! of a cluster do not all return at once. Nothing here is random.

use backon::{BackoffBuilder, ExponentialBuilder};
use core::time::Duration;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Number of pauses that may grow. All later ones are the longest.
const GROWING_MAX: usize = 32;

/// The pauses of one node.
#[derive(Debug)]
pub struct Backoff {
    first_ms: u64,
    longest_ms: u64,
    node: String,
    failures: usize,
    /// Number of pauses so far, so that each one is spread differently.
    pauses: u64,
}

impl Backoff {
    /// Creates the pauses of a node, from the first to the longest one, ms.
    pub fn new([first_ms, longest_ms]: [u32; 2], node: &str) -> Self {
        let (first_ms, longest_ms) = (first_ms.into(), longest_ms.into());
        Self { first_ms, longest_ms, node: node.to_owned(), failures: 0, pauses: 0 }
    }

    /// Something has failed: returns the pause before the next attempt, ms. It is at most
    /// `most_ms`, and half of it is fixed.
    pub fn next_ms(&mut self, most_ms: u64) -> u64 {
        let [first, longest] =
            [self.first_ms, self.longest_ms.min(most_ms)].map(Duration::from_millis);
        let pauses = ExponentialBuilder::new().with_min_delay(first).with_max_delay(longest);
        let pause =
            pauses.with_max_times(GROWING_MAX).build().nth(self.failures).unwrap_or(longest);
        self.failures = self.failures.saturating_add(1);
        self.spread_ms(pause.as_millis() as u64)
    }

    /// Returns a time between half of `ms` and `ms`.
    pub fn spread_ms(&mut self, ms: u64) -> u64 {
        self.pauses += 1;
        let mut hasher = DefaultHasher::new();
        (&self.node, self.pauses).hash(&mut hasher);
        let half = ms / 2;
        half + hasher.finish() % (ms - half + 1)
    }

    /// Starts again with the first pause.
    pub fn reset(&mut self) {
        self.failures = 0;
    }

    /// The first pause, ms.
    pub fn first_ms(&self) -> u64 {
        self.first_ms
    }

    /// The longest pause, ms.
    pub fn longest_ms(&self) -> u64 {
        self.longest_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_until_reset() {
        let mut backoff = Backoff::new([1_000, 30_000], "zepto-0");
        for whole in [1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000] {
            let pause = backoff.next_ms(u64::MAX);
            assert!((whole / 2..=whole).contains(&pause), "{pause} of {whole}");
        }
        assert!((0..100).all(|_| backoff.next_ms(u64::MAX) <= 30_000));
        assert!((2_500..=5_000).contains(&backoff.next_ms(5_000)));
        backoff.reset();
        assert!(backoff.next_ms(u64::MAX) <= 1_000);
    }

    #[test]
    fn pauses_differ_between_nodes() {
        let first = |node: usize| {
            Backoff::new([1_000, 30_000], &format!("zepto-{node}")).next_ms(u64::MAX) / 50
        };
        let pauses: std::collections::BTreeSet<u64> = (0..100).map(first).collect();
        assert!(pauses.len() > 8, "{pauses:?}");
        assert_eq!(first(7), first(7), "a replay gives the same pause");
    }
}
