//! The vocabulary of all crates, and the decisions about a single tick or lane.
//!
//! Architecture invariant: no I/O, no clocks, no threads, no source of randomness. Code for each
//! tick is a small inlined function that the shard calls in batches. Time comes in as
//! [`time::Nanos`], randomness as seeds. Nearly every crate is compiled again when this one
//! changes, so decisions about members and copies belong in `zepto-cluster`.
//!
//! * [`hash`], [`destination`]: the partition of a series, and its shard.
//! * [`slot`], [`dedupe`], [`fence`], [`settle`]: the parts of a lane.
//! * [`version`], [`limits`], [`reserve`]: what all members must agree on.
//! * [`partitions`], [`kinds`], [`selector`]: sets of partitions, of kinds and of ticks.
//! * [`extras`], [`sale`], [`counting`]: venues and sale conditions, and how queries count them.
//! * [`copying`], [`fetch`]: how far copies are, and how they ask each other for ticks.
//! * [`journaled`], [`snapshots`], [`feeds`]: records that files and the control log share.
//! * [`decoding`], [`packed`]: read such records, and put long lists of them into messages.
//! * [`heartbeat`], [`progress`]: how a node shows that it is alive.
//! * [`backoff`]: pauses between attempts.
//! * [`size`], [`text`], [`refusals`]: sizes and numbers as text, and counts of refusals.
#![forbid(unsafe_code)]

pub mod backoff;
pub mod copying;
pub mod counters;
pub mod counting;
pub mod decoding;
pub mod dedupe;
pub mod defect;
pub mod destination;
pub mod disk_use;
pub mod env;
pub mod extras;
pub mod feeds;
pub mod fence;
pub mod fetch;
pub mod fields;
pub mod hash;
pub mod heartbeat;
pub mod journaled;
pub mod kinds;
pub mod limits;
pub mod lock;
pub mod lost_times;
pub mod packed;
pub mod partitions;
pub mod progress;
pub mod refusals;
pub mod reserve;
pub mod sale;
pub mod selector;
pub mod settle;
pub mod size;
pub mod slot;
pub mod snapshots;
pub mod symbols;
pub mod tables;
pub mod text;
pub mod time;
pub mod time_unit;
pub mod version;

pub use zepto_abi::{
    Epoch, Incarnation, Kind, NodeId, PartitionId, ProducerId, Refusal, Status, Tick,
};
