//! The node: its threads and tasks, its configuration, its start and its stop.
//!
//! Architecture invariant: only this crate starts threads. Other crates provide loops; this one
//! runs them.
#![forbid(unsafe_code)]

pub mod access;
mod balance;
pub mod config;
mod context;
pub mod doctor;
mod heartbeat;
mod history;
mod journal;
mod log;
mod machine;
mod membership;
mod node;
mod observe;
pub mod plugins;
mod query;
mod replication;
mod service;
mod shards;
mod snapshots;
mod start_error;
mod storage;
mod tasks;
#[cfg(test)]
mod testing;
mod transport;

pub use journal::error::{OfflineError, OpenError};
pub use journal::offline::{OfflineJournal, OfflineReport};
pub use journal::restore::RestoreScope;
pub use machine::cores::CoreSet;
pub use membership::leave::{Abandoned, Cause};
pub use node::{Node, StopReport};
pub use observe::admin::login::key_in;
pub use observe::admin::loopback::foreign_host;
pub use observe::admin::metrics_page::MetricsPage;
pub use observe::admin::pages::of_metrics;
pub use shards::Round;
pub use snapshots::kept_message;
pub use start_error::StartError;
pub use zepto_control::raft::QUIET_TARGETS;
