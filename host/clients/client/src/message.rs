//! Messages of a client: queries, their answers, and the status of a node.
//!
//! [`Request`] and [`Response`] are the protocol itself, and change with it. Programs use the
//! typed calls of [`Client`](crate::Client).

pub use zepto_protocol::message::*;
