//! The commands of `zepto-host` for a cluster.
//!
//! Architecture invariant: parses, calls the client and formats; no node in its process.
#![forbid(unsafe_code)]
#![deny(clippy::print_stderr, reason = "`remark!` survives a closed pipe")]

mod access;
mod cluster;
pub mod command;
mod export;
mod feed;
mod gaps;
mod gateway;
mod loads;
mod operate;
pub mod plugin;
mod printer;
mod progress;
mod query;
mod replay;
mod selection;
mod star;
mod status;
mod symbols;
mod table;
mod transform;
pub mod ucx;
mod watch;
