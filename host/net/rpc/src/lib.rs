//! Requests and lanes between processes over TCP, with deadlines, limits and optional encryption.
//!
//! Architecture invariant: every wait has a deadline, every queue has a limit, and every request
//! ends with exactly one outcome: answered, refused (not executed) or unknown. The crate does not
//! interpret payloads, starts no threads and reads no configuration file. [`frame`] does no I/O.

#![forbid(unsafe_code)]

mod backoff;
mod batch;
mod bind;
mod budget;
mod call;
mod client;
mod client_role;
mod close;
mod config;
mod connect;
mod counters;
mod drain;
mod duplex;
pub mod frame;
mod handler;
mod handshake;
pub mod hello;
pub mod lane;
mod outbox;
mod pool;
mod resolve;
pub mod secure;
mod server;
mod server_role;
mod session;
mod wire;

pub use backoff::Backoff;
pub use bind::{BindError, Bound, bind, bind_tcp};
pub use call::{CallError, NotSent, Unknown};
pub use client::Connection;
pub use close::CloseReason;
pub use config::{Config, ConfigError};
pub use connect::ConnectError;
pub use counters::{BudgetCounters, PeerCounters, ServerCounters, ServerTally};
pub use drain::DrainReport;
pub use handler::{Admission, Handler, HandlerError, PeerInfo};
pub use hello::{Hello, HelloRefusal, HelloReply, Identity, Role, Welcome};
pub use lane::{
    LaneEnd, LaneFailure, LaneSink, Notes, OfferedLane, ReceivingConnection, RefusedRange,
    SendingConnection, SideChannel,
};
pub use pool::Peers;
pub use resolve::try_addresses;
pub use secure::{Authentication, ClusterSecret, HeartbeatKeys, KeyId, SecretError};
pub use server::Server;
