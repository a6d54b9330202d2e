//! Latencies in buckets.

/// Buckets for each power of two: a percentile is at most 2 % too high.
const STEPS: u64 = 64;
/// Buckets of a histogram, up to 2^40 nanoseconds.
const BUCKETS: usize = 40 * STEPS as usize;

/// Latencies.
#[derive(Clone)]
pub struct Histogram {
    counts: Box<[u32; BUCKETS]>,
    /// The longest latency.
    pub longest_ns: u64,
}

impl Histogram {
    /// An empty histogram.
    pub fn new() -> Self {
        Self { counts: Box::new([0; BUCKETS]), longest_ns: 0 }
    }

    /// Adds a latency.
    pub fn add(&mut self, ns: u64) {
        let log = ns.max(STEPS).ilog2();
        let step = (ns.max(STEPS) >> (log - STEPS.ilog2())) % STEPS;
        let bucket = (u64::from(log) * STEPS + step) as usize;
        self.counts[bucket.min(BUCKETS - 1)] += 1;
        self.longest_ns = self.longest_ns.max(ns);
    }

    /// Adds all latencies of another histogram.
    pub fn merge(&mut self, other: &Self) {
        self.counts.iter_mut().zip(&other.counts[..]).for_each(|(count, more)| *count += more);
        self.longest_ns = self.longest_ns.max(other.longest_ns);
    }

    /// A percentile in microseconds: the upper end of its bucket.
    pub fn percentile(&self, part: f64) -> f64 {
        let total: u64 = self.counts.iter().map(|count| u64::from(*count)).sum();
        let wanted = (total as f64 * part) as u64;
        let mut seen = 0;
        let found = self.counts.iter().position(|count| {
            seen += u64::from(*count);
            seen > wanted
        });
        let bucket = found.unwrap_or_default() as u64;
        ((STEPS + bucket % STEPS + 1) << (bucket / STEPS)) as f64 / STEPS as f64 / 1000.0
    }
}
