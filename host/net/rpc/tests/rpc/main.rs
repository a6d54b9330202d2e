//! The RPC over real sockets, except for tests that measure the whole process.
#![allow(clippy::unwrap_used, reason = "tests")]

mod calls;
#[path = "../common/mod.rs"]
mod common;
mod counts;
mod drain;
mod faults;
mod frames;
mod hello;
mod hostile;
mod lanes;
mod pool;
mod secure;
