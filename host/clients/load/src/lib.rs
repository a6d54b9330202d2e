//! Sends the ticks of files to a cluster, each exactly once: those of feeds, snapshots and
//! journals.
//!
//! Architecture invariant: reaches the cluster only through the client, and prints nothing.
#![forbid(unsafe_code)]

pub mod corrections;
mod deleted;
mod exchanges;
pub mod inputs;
pub mod merge;
pub mod overlap;
mod path_tag;
pub mod pump;
pub mod restore;
pub mod retention;
pub mod route;
pub mod seams;
pub mod start;
mod survey;
