//! The account of a producer: what happened to every tick that it took.

use std::collections::BTreeMap;
use zepto_core::Refusal;

/// Numbers of ticks. Always, `accepted = settled + refused + in_flight + parked`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// Taken by `ingest`.
    pub accepted: u64,
    /// Acknowledged with the requested durability.
    pub settled: u64,
    /// Refused for good and not stored, by reason.
    pub refused: BTreeMap<Refusal, u64>,
    /// In a lane and not settled. After a deadline, they may or may not be stored.
    pub in_flight: u64,
    /// Waiting here for an owner. Those that were sent to an earlier owner may be stored.
    pub parked: u64,
    /// Why ticks were parked most recently.
    pub parked_for: Option<Refusal>,
}

impl Account {
    /// Ticks refused for any reason.
    pub fn refused_total(&self) -> u64 {
        self.refused.values().sum()
    }

    /// Whether every accepted tick is acknowledged or refused.
    pub fn is_final(&self) -> bool {
        self.in_flight == 0 && self.parked == 0
    }

    /// Whether every accepted tick is in exactly one place.
    pub fn is_conserved(&self) -> bool {
        self.accepted == self.settled + self.refused_total() + self.in_flight + self.parked
    }
}
