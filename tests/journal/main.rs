//! The journal without a cluster: what a crash leaves of it, and the format of its files.
#![forbid(unsafe_code)]

mod catalog;
mod cold_damage;
mod conversion;
mod crashes;
mod descriptors;
mod disks;
mod expiry;
mod format;
mod history;
mod node;
mod retention;
mod rot;
mod upkeep;
