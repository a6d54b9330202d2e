//! The commands of `zepto-host` for a cluster.
//!
//! Architecture invariant: parses, calls the client and formats; no node in its process.
#![forbid(unsafe_code)]

mod access;
mod cluster;
pub mod command;
mod export;
mod feed;
mod gaps;
mod loads;
mod operate;
pub mod plugin;
mod progress;
mod query;
mod replay;
mod shown;
mod star;
mod status;
mod symbols;
mod times;
pub mod ucx;
mod watch;
