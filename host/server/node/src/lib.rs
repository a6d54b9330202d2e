//! The node: its threads and tasks, its configuration, its start and its stop.
//!
//! Architecture invariant: only this crate starts threads. Other crates provide loops; this one
//! runs them.
#![forbid(unsafe_code)]

pub mod access;
mod balance;
pub mod config;
mod container;
mod context;
mod cores;
mod delete;
pub mod doctor;
mod emptied;
mod feeds;
mod fetch;
mod heartbeat;
mod history;
mod journal;
mod log;
mod membership;
mod node;
mod observe;
mod operate;
mod placement;
pub mod plugins;
mod query;
mod reading;
mod refusal;
mod replication;
mod service;
mod shards;
mod snapshots;
mod start_error;
mod symbols;
mod tasks;
#[cfg(test)]
mod testing;
mod transport;

pub use cores::CoreSet;
pub use journal::offline::{OfflineJournal, OfflineReport};
pub use membership::leave::{Abandoned, Cause};
pub use node::{Node, StopReport};
pub use shards::Round;
pub use snapshots::kept_message;
pub use start_error::StartError;
pub use zepto_control::raft::QUIET_TARGETS;
