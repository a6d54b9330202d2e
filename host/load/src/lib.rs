//! Sends the ticks of files to a cluster, each exactly once: those of feeds and of snapshots.
//!
//! Architecture invariant: reaches the cluster only through the client, and prints nothing.
#![forbid(unsafe_code)]

mod exchanges;
pub mod inputs;
pub mod pump;
pub mod restore;
pub mod retention;
pub mod start;
