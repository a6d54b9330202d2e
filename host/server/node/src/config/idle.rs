//! The section `idle` of the configuration.

use super::{ConfigError, value};
use core::time::Duration;
use serde::{Deserialize, Serialize};
use zepto_transport::waiting::IdlePolicy;

/// The duration of an idle round, for converting `spins` and `yields` into times.
const ROUND: Duration = Duration::from_nanos(250);

/// What the thread of an idle shard does, in this order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct IdleConfig {
    /// Microseconds for which the thread keeps its core.
    pub spin_us: u64,
    /// Microseconds for which the thread then yields its core to other threads, while that is
    /// cheap.
    pub yield_us: u64,
    /// Longest sleep without a wakeup, in microseconds.
    pub park_us: u64,
    /// In place of `spin_us`: a number of rounds.
    pub spins: Option<u32>,
    /// In place of `yield_us`: a number of rounds.
    pub yields: Option<u32>,
}

impl Default for IdleConfig {
    fn default() -> Self {
        let IdlePolicy { spin, yielding, park } = IdlePolicy::default();
        let [spin_us, yield_us, park_us] = [spin, yielding, park].map(|t| t.as_micros() as u64);
        Self { spin_us, yield_us, park_us, spins: None, yields: None }
    }
}

impl IdleConfig {
    /// The settings for pinned shards, which never give up their cores.
    pub fn only_spinning() -> Self {
        Self { spin_us: u64::MAX, ..Self::default() }
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        // A default time may accompany a number of rounds, because a printed configuration has
        // both.
        let default = Self::default();
        let one_spin = self.spins.is_none() || self.spin_us == default.spin_us;
        value("idle.spins", one_spin, || "`spin_us` is set, too; remove `spins`".into())?;
        let one_yield = self.yields.is_none() || self.yield_us == default.yield_us;
        value("idle.yields", one_yield, || "`yield_us` is set, too; remove `yields`".into())?;
        value("idle.park_us", (1..=1_000_000).contains(&self.park_us), || "1 to 1000000".into())
    }

    pub(crate) fn policy(&self) -> IdlePolicy {
        let time =
            |rounds: Option<u32>, us| rounds.map_or(Duration::from_micros(us), |n| ROUND * n);
        IdlePolicy {
            spin: time(self.spins, self.spin_us),
            yielding: time(self.yields, self.yield_us),
            park: Duration::from_micros(self.park_us),
        }
    }
}
