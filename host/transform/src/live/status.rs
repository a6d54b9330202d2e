//! The figures of a runner, and its metrics.

use super::Counts;
use core::fmt;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

/// How a runner is doing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Status {
    /// What the transform has done.
    pub counts: Counts,
    /// The failures of the cluster that this process has waited out.
    pub errors: u64,
    /// Whether it takes ticks as they are stored, instead of catching up or waiting.
    pub is_live: bool,
    /// The size of its checkpoint and its log.
    pub folder_bytes: u64,
}

impl Status {
    /// The metrics as OpenMetrics, at a time since 1970.
    ///
    /// # Errors
    /// None are known: a string accepts everything.
    pub fn metrics(&self, wall_ns: u64) -> Result<String, fmt::Error> {
        let Counts { input, late, output, last_ns } = self.counts;
        let mut registry = Registry::with_prefix("zepto_transform");
        for (name, help, count) in [
            ("input", "Ticks or rows that the transform has got", input),
            ("late", "Ticks or rows of its input that came late", late),
            ("output", "Ticks or rows that it has emitted", output),
            ("errors", "Failures of the cluster that this process has waited out", self.errors),
        ] {
            registry.register(name, help, ConstCounter::new(count));
        }
        let lag_ns = if input == 0 { 0 } else { wall_ns.saturating_sub(last_ns) };
        for (name, help, value) in [
            ("lag_seconds", "The age of the last tick or row that it has got", lag_ns as f64 / 1e9),
            (
                "live",
                "1 unless it catches up or waits for the cluster",
                u8::from(self.is_live).into(),
            ),
            ("folder_bytes", "The size of its checkpoint and its log", self.folder_bytes as f64),
        ] {
            registry.register(name, help, ConstGauge::new(value));
        }
        let mut page = String::new();
        prometheus_client::encoding::text::encode(&mut page, &registry)?;
        Ok(page)
    }
}
