//! The deterministic simulator: production code under a seeded scheduler.
//!
//! ```text
//! plan: cluster, load and faults, drawn from the seed
//!   │
//! world: events in virtual time ─┬─ machine ────── Shard
//!   │                            ├─ feeder ─────── Producer
//!   │                            ├─ log ────────── Topology::apply
//!   │                            ├─ replication ── controllers::replication
//!   │                            ├─ stops ──────── controllers::leave
//!   │                            ├─ comparison ─── controllers::comparison
//!   │                            ├─ operator ───── controllers::membership
//!   │                            ├─ jobs ───────── controllers::jobs
//!   │                            ├─ returns ────── recovery::restore
//!   │                            ├─ snapshots ──── controllers::snapshot
//!   │                            ├─ parts ──────── controllers::part, zepto_shard::cut
//!   │                            ├─ nights ─────── controllers::stop, recovery
//!   │                            ├─ journals ───── zepto_journal, controllers::deletion
//!   │                            ├─ fetches ────── zepto_shard::fetch
//!   │                            ├─ reading ────── subscriber::Receiver, scan::Progress
//!   │                            └─ faults, disks, lanes, feeds, readers
//! watch ── oracles: one file for each guarantee
//! ```
//!
//! The right column is production code, called as in a real node. The simulator replaces only
//! transport, clocks, network, disks and log. All randomness comes from one seed, so the same seed
//! gives the same trace hash in every process.
//!
//! * The program `sim` runs schedules, or replays one and prints its trace.
//! * `tests/corpus/` has seeds that once failed; the tests replay them.
//! * `cargo test -p zepto-sim --features defects` also plants defects, and the simulator must find
//!   each of them. Only this crate enables the feature, so no other build has defects compiled in.
#![forbid(unsafe_code)]

mod auto_restores;
mod comparison;
pub mod detection;
mod disks;
pub mod fault;
mod faults;
pub mod feeder;
mod feeds;
mod fetches;
pub mod focus;
mod jobs;
pub mod journals;
mod lanes;
pub mod log;
pub mod machine;
mod memory;
mod nights;
mod operator;
pub mod oracle;
mod parts;
pub mod plan;
mod readers;
mod reading;
mod replication;
pub mod rng;
pub mod run;
mod snapshots;
mod stops;
pub mod trace;
pub mod transport;
mod verdict;
mod versions;
mod watch;
mod world;

pub use run::{Outcome, Schedule, run, run_traced};
