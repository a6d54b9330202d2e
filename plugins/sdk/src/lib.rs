//! The SDK for zepto plugins in Rust: implement [`Plugin`], call [`export!`], and build a `cdylib`
//! for the host's own target or for `wasm32-unknown-unknown` or `wasm32-wasip1`. Plugins need no
//! `unsafe` code.
//!
//! ```standalone_crate
//! use zepto_sdk::{About, Error, Host, Node, Open, Plugin};
//!
//! struct OneNode;
//!
//! impl Plugin for OneNode {
//!     const ABOUT: About = About::discovery("one-node", "0.1.0", "me");
//!
//!     fn open(_: &Host, _: &Open<'_>) -> Result<Self, Error> {
//!         Ok(Self)
//!     }
//!
//!     fn start(&mut self, host: &Host) -> Result<(), Error> {
//!         host.emit_all(1, &[Node { id: "a", host: "10.0.0.1", port: 9000, ..Node::default() }])
//!     }
//! }
//!
//! zepto_sdk::export!(OneNode);
//! # fn main() {}
//! ```
//!
//! A panic ends the instance and is logged. Handlers must not block: start long work with a timer
//! or a request, whose result arrives as a later event.

/// Compiles the Rust example in `docs/writing-plugins.md`.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/writing-plugins.md")]
mod readme {}

mod error;
mod host;
mod plugin;

#[doc(hidden)]
pub mod glue;

pub use error::{Error, Veto, check_response};
pub use host::{Host, Level, Moment, Question, Token};
pub use plugin::{About, Plugin, StopReason, capability};
pub use zepto_abi::plugin as abi;
pub use zepto_abi::plugin::PluginStatus as Status;
pub use zepto_message::{
    BatchWriter, Copy, Datagram, Details, FileRange, Input, Mode, Move, Node, NodeLoad, Open,
    Partition, PartitionDetails, Plan, PlanRequest, Record, RecordType, Records, Request, Response,
    Rest, Row, SaleLimits, Schedule, ScheduledMove, Side, Snap, SnapDetails, SnapFile, SnapFiles,
    SnapKept, SymbolLoad, Tick, TickKind, TicksWriter, Value, is_dns_name, is_host, is_node_id,
};
