//! Migration strategy: every node gets the same ticks per second for its weight, with few moves.
#![deny(unsafe_code)]

use serde::Deserialize;
use zepto_balancer::Balancer;
use zepto_sdk::abi::REASON_LOAD;
use zepto_sdk::{About, Details, Error, Host, Open, PlanRequest, Plugin, Rest, Schedule, Status};

/// The configuration.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Nodes may differ by this part of an average load, in percent.
    tolerance_percent: u32,
    /// How often to look whether the load has changed, in seconds; 0: only when nodes change.
    every_s: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self { tolerance_percent: 10, every_s: 0 }
    }
}

/// The plugin, which has no state.
#[derive(Debug)]
pub struct Load(Config);

impl Plugin for Load {
    const ABOUT: About = About::migration("migrate-load", env!("CARGO_PKG_VERSION"), "zepto");

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        if open.config.is_empty() {
            return Ok(Self(Config::default()));
        }
        let config: Config = serde_json::from_str(open.config).map_err(|error| {
            Error::invalid(format!(
                "configuration: {error}; write {{\"tolerance_percent\": 10, \"every_s\": 600}}"
            ))
        })?;
        match config.tolerance_percent {
            1..=100 => Ok(Self(config)),
            _ => Err(Error::invalid("configuration: tolerance_percent is 1 to 100")),
        }
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    fn schedule(
        &mut self,
        _: &Host,
        request: &PlanRequest<'_>,
        _: &Details<'_>,
    ) -> Result<Schedule, Error> {
        // A new leader asks although no node has changed.
        if request.reason == REASON_LOAD && self.0.every_s == 0 {
            return Ok(Schedule { index: request.index, ..Schedule::default() });
        }
        let mut balancer = Balancer::new(request, |partition| partition.ticks_per_s);
        balancer.level_out(self.0.tolerance_percent);
        let moves = balancer.into_moves();
        let why = if moves.is_empty() { "" } else { "the load is uneven" };
        let ask_again_ns = self.0.every_s.saturating_mul(1_000_000_000);
        let index = request.index;
        Ok(Schedule { index, moves, ask_again_ns, why: why.into(), ..Schedule::default() })
    }

    fn rest(&self) -> Rest {
        Rest::Copies
    }

    /// Does nothing: the next request has the new owners.
    fn moved(&mut self, _: &Host, _: u64, _: Status) -> Result<(), Error> {
        Ok(())
    }
}

zepto_sdk::export!(Load);
