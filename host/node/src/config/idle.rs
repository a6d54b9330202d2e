//! The section `idle` of the configuration.

use core::time::Duration;
use serde::{Deserialize, Serialize};
use zepto_shard::idle::IdlePolicy;

/// What the thread of an idle shard does, in this order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct IdleConfig {
    /// Rounds with a processor pause.
    pub spins: u32,
    /// Rounds that yield the core to other threads.
    pub yields: u32,
    /// Longest sleep without a wakeup, in microseconds.
    pub park_us: u64,
}

impl Default for IdleConfig {
    fn default() -> Self {
        Self { spins: 64, yields: 256, park_us: 1000 }
    }
}

impl IdleConfig {
    /// Shards that have a core each never give it up.
    pub fn only_spinning() -> Self {
        Self { spins: u32::MAX, yields: 0, ..Self::default() }
    }

    pub(crate) fn policy(&self) -> IdlePolicy {
        let park = Duration::from_micros(self.park_us);
        IdlePolicy { spins: self.spins, yields: self.yields, park }
    }
}
