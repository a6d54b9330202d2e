//! Requests and lanes between processes over TCP, with deadlines, limits and optional encryption.
//!
//! Architecture invariant: every wait has a deadline, every queue has a limit, and every request
//! ends with exactly one outcome: answered, refused (not executed) or unknown. The crate does not
//! interpret payloads, starts no threads and reads no configuration file. [`frame`] does no I/O.

#![forbid(unsafe_code)]

mod client;
mod config;
mod connection;
mod counters;
pub mod frame;
pub mod hello;
pub mod lane;
pub mod release;
pub mod secure;
mod server;

pub use client::Connection;
pub use client::call::{CallError, NotSent, Unknown};
pub use client::connect::ConnectError;
pub use client::pool::Peers;
pub use client::resolve::try_addresses;
pub use config::{Config, ConfigError};
pub use connection::close::CloseReason;
pub use connection::linger::linger;
pub use counters::{BudgetCounters, PeerCounters, ServerCounters, ServerTally};
pub use hello::{Hello, HelloRefusal, HelloReply, Identity, Role, Welcome};
pub use lane::{
    LaneEnd, LaneFailure, LaneSink, Notes, OfferedLane, ReceivingConnection, RefusedRange,
    SendingConnection, SideChannel,
};
pub use secure::{Authentication, ClusterSecret, HeartbeatKeys, KeyId, SecretError};
pub use server::Server;
pub use server::bind::{BindError, Bound, bind, bind_tcp};
pub use server::drain::DrainReport;
pub use server::handler::{Admission, Handler, HandlerError, PeerInfo, Rejection};
pub use server::users::{LocalUsers, Stranger};
