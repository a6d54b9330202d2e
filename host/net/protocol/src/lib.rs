//! The protocol between clients and nodes: messages, requests to one member, and the opening of
//! lanes.
//!
//! Architecture invariant: decides nothing, and keeps no state.
#![forbid(unsafe_code)]

mod ask;
mod error;
pub mod host;
pub mod lane;
pub mod message;
pub mod real;

pub use ask::{ask, ask_living, ask_once, ask_part, config, identify, unexpected};
pub use error::AskError;
