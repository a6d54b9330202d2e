//! The bytes of messages, and lanes over real sockets.

mod golden;
mod lanes;
