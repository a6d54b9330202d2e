//! The journal without a cluster: what a crash leaves of it, and the format of its files.
#![forbid(unsafe_code)]

mod catalog;
mod cold_damage;
mod crashes;
mod descriptors;
mod disks;
mod expiry;
mod format;
mod history;
mod migration;
mod node;
#[expect(dead_code, reason = "the tests of processes use the rest")]
#[path = "../process/upgrade/released.rs"]
mod released;
mod retention;
mod rot;
mod upkeep;
