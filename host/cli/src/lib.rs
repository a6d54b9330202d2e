//! The commands of `zepto-host` for a cluster.
//!
//! Architecture invariant: no protocol of its own, and no node in its process.
#![forbid(unsafe_code)]

pub mod command;
mod feed;
mod full;
mod gaps;
mod loads;
mod operate;
pub mod plugin;
mod problem;
mod progress;
mod query;
mod retention;
mod status;
