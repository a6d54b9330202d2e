//! Every decision about a cluster, as pure functions and state machines.
//!
//! Architecture invariant: no I/O, no clocks, no threads, no source of randomness. A state machine
//! takes events and returns effects. No crate that stores, encodes or parses ticks depends on this
//! one.
//!
//! * [`topology`]: the replicated control state, its commands, and the function that applies them.
//! * [`view`]: which node owns a series.
//! * [`balance`], [`forecast`], [`room`]: plans owners and copies, and checks that they fit.
//! * [`controllers`]: state machines for members, copies and owners.
//! * [`recovery`]: where the ticks of a partition come from, and which files are obsolete.
//! * [`detect`], [`links`]: which members are alive, and which of them are cut off.
//! * [`departure`]: when a node that is told to stop may exit.
//! * [`breakdown`]: what a node does when a part of it breaks.
//! * [`member_settings`]: who decides about the weight and the zone of a member.
//! * [`replay`]: the rules by which logs of earlier releases are applied.
#![forbid(unsafe_code)]

pub mod balance;
pub mod breakdown;
pub mod clock;
pub mod controllers;
pub mod departure;
pub mod detect;
pub mod forecast;
pub mod links;
pub mod member_settings;
mod paged;
pub mod recovery;
pub mod replay;
pub mod room;
pub mod space;
pub mod topology;
pub mod view;
