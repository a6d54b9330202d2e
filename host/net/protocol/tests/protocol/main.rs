//! The bytes of messages, and lanes over real sockets.

mod encoding;
mod golden;
mod lanes;
