//! State machines that decide what a node does about members, copies and owners.
//!
//! A controller takes an event, the current time and the current placement, and returns what to do.
//! It has no clock and no I/O: the node carries out its effects, and so does the simulator, in
//! virtual time.

pub mod comparison;
pub mod deletion;
pub mod deploy;
pub mod jobs;
pub mod leave;
pub mod membership;
pub mod part;
pub mod replication;
pub mod snapshot;
pub mod stall;
pub mod stop;
pub mod strategy;
pub mod upgrade;

/// The result of a proposal to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The entry is in the log and took effect.
    Committed,
    /// The entry is in the log and changed nothing.
    Refused,
    /// The entry never reached the log.
    NotTaken,
    /// The result is unknown: the entry may still take effect.
    Unknown,
}
