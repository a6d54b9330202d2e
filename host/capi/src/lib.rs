//! `libzepto.so` and `libzepto.a`: the client and the node as C functions. cbindgen generates
//! `include/zepto.h` from these modules; `include/zepto.hpp` is a C++ layer on top.
//!
//! Architecture invariant: no logic. A function checks its arguments, converts them, calls the
//! client or the node, and converts the result. No panic crosses into C. The library changes no
//! process-wide state, such as signal handlers. In a forked child, functions return a status.
#![allow(non_camel_case_types, reason = "names that C programs see")]

pub mod account;
pub mod arrow;
pub mod bars;
pub mod client;
mod closing;
pub mod delete;
pub mod error;
pub mod event;
pub mod flaws;
mod fork;
pub mod gaps;
mod handle;
pub mod jobs;
pub mod journal;
mod listener;
pub mod live_book;
pub mod log;
pub mod many;
pub mod market;
pub mod members;
pub mod named;
pub mod node;
mod polled;
pub mod position;
pub mod price;
pub mod problem;
pub mod producer;
pub mod producer_names;
pub mod query;
pub mod refusal;
mod request;
pub mod rows;
pub mod sale;
pub mod scan;
pub mod scanner;
pub mod selection;
mod signals;
mod sized;
pub mod snapshots;
mod source;
pub mod status;
pub mod subscriber;
pub mod subscription;
pub mod symbols;
pub mod tables;
pub mod text;
pub mod tick;
pub mod ticks;
pub mod trades;
pub mod version;
pub mod watch;

// Has no code; its manifest gives all front ends one build of their dependencies.
use zepto_features as _;
