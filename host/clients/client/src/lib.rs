//! The client of a zepto cluster. Everything that a program can do with a cluster is a typed call
//! here; the command line and `libzepto` parse, call and format.
//!
//! ```no_run
//! use std::time::{Duration, SystemTime};
//! use zepto_client::{Client, ClientOptions, Kind, ProducerOptions, Tick};
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let runtime = tokio::runtime::Runtime::new()?;
//!     let within = Duration::from_secs(10);
//!     let options = ClientOptions::new(["127.0.0.1:9000"]);
//!     let client = runtime.block_on(Client::connect(options, within))?;
//!
//!     // A producer belongs to a thread that may block, not to a Tokio task.
//!     let mut producer = client.producer(ProducerOptions::default());
//!     let symbol = producer.symbols(&["ES".to_owned()], within)?[0];
//!     let event_time_ns = SystemTime::UNIX_EPOCH.elapsed()?.as_nanos() as u64;
//!     let kind = Kind::TRADE;
//!     let price = 5_300_250_000_000; // 5300.25
//!     let size = 2_000_000_000; // 2
//!     let tick = Tick { event_time_ns, symbol, kind, price, size, ..Tick::default() };
//!     producer.ingest_wait(&tick, within)?;
//!     assert_eq!(producer.flush(within).settled, 1);
//!
//!     assert_eq!(runtime.block_on(client.vwap("ES", event_time_ns..))?, Some(price));
//!     Ok(())
//! }
//! ```
//!
//! * [`Client`] connects, and has all calls.
//! * [`TickProducer`] writes ticks, and [`Durability`] says how safe an acknowledged one is.
//! * [`query`] answers questions about them, [`scan`] reads them in bulk, and a [`Subscriber`] gets
//!   them as they come.
//! * [`market`] has books, quotes and replays.
//! * [`tables`] defines tables with fields, and [`rows`] writes and reads them.
//! * [`admin`] has what operators do.
//!
//! Architecture invariant: owns no partition, starts no thread.
#![forbid(unsafe_code)]

pub mod admin;
#[doc(hidden)]
pub mod blocking;
mod client;
mod connection;
pub mod market;
pub mod message;
pub mod producer;
pub mod query;
pub mod rows;
pub mod scan;
pub mod subscriber;
mod symbols;
pub mod tables;
mod task;

pub use client::{Client, ClientOptions};
pub use connection::placement::NodeChange;
pub use producer::connect::Connector;
pub use producer::durability::Durability;
#[doc(hidden)]
pub use producer::lease;
pub use producer::named::ProducerName;
pub use producer::sending;
pub use producer::tick_producer::{ProducerOptions, TickProducer};
pub use subscriber::series::Subscription;
pub use subscriber::{Subscriber, SubscriberOptions};
pub use symbols::patterns::{Resolved, Star};
pub use zepto_cluster::topology::FeedPosition;
pub use zepto_core::{Kind, Refusal, Tick};
pub use zepto_protocol::lane::{open_lane, open_rpc_lane};
pub use zepto_protocol::{AskError as ClientError, ask, ask_once, host, real, unexpected};
pub use zepto_rpc::{ClusterSecret, SecretError};
