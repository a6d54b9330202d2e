//! Compares clusters of zepto with Redis Streams and NATS JetStream.
//!
//! All systems run on the same two cores, with the same 64 bytes per tick. Every round starts,
//! measures and stops every system, one after another. After each measurement, the stored ticks are
//! counted.

mod choice;
pub mod delivery;
mod disk;
mod engine;
pub mod journal;
pub mod latency;
mod nats;
mod nats_client;
mod ours;
mod redis;
mod report;
mod system;
pub mod throughput;
mod wire;
