//! Every decision of zepto, as pure functions and state machines.
//!
//! Architecture invariant: no I/O, no clocks, no threads, no source of randomness. A state machine
//! takes events and returns effects. Code for each tick is a small inlined function that the shard
//! calls in batches. Time comes in as [`time::Nanos`], randomness as seeds.
//!
//! * [`hash`], [`view`]: which node owns a series.
//! * [`topology`]: the replicated control state, its commands, and the function that applies them.
//! * [`version`]: what the programs of all members support.
//! * [`balance`]: plans owners and copies, so that every member has its share.
//! * [`controllers`]: state machines for members, copies and owners.
//! * [`recovery`]: where the ticks of a partition come from, and which files are obsolete.
//! * [`copying`]: how far copies are, and what they hold.
//! * [`partitions`], [`kinds`], [`selector`]: sets of partitions, of kinds and of ticks.
//! * [`departure`]: when a node that is told to stop may exit.
//! * [`breakdown`]: what a node does when a part of it breaks.
//! * [`member_settings`]: who decides about the weight and the zone of a member.
//! * [`slot`], [`dedupe`], [`fence`], [`settle`]: the parts of a lane.
//! * [`heartbeat`], [`detect`], [`progress`]: which members are alive.
//! * [`size`], [`text`], [`refusals`]: sizes and numbers as text, and counts of refusals.
#![forbid(unsafe_code)]

pub mod balance;
pub mod breakdown;
pub mod compat;
pub mod controllers;
pub mod copying;
pub mod counters;
pub mod dedupe;
pub mod defect;
pub mod departure;
pub mod detect;
pub mod env;
pub mod fence;
pub mod fetch;
pub mod forecast;
pub mod hash;
pub mod heartbeat;
pub mod kinds;
pub mod limits;
pub mod lock;
pub mod member_settings;
mod paged;
pub mod partitions;
pub mod progress;
pub mod recovery;
pub mod refusals;
pub mod room;
pub mod selector;
pub mod settle;
pub mod size;
pub mod slot;
pub mod symbols;
pub mod text;
pub mod time;
pub mod time_unit;
pub mod topology;
pub mod version;
pub mod view;

pub use zepto_abi::{
    Epoch, Incarnation, Kind, NodeId, PartitionId, ProducerId, Refusal, Status, Tick,
};
