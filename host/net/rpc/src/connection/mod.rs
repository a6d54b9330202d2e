//! What both ends of a connection share: handshake, socket, queue of frames, and its task.

pub(crate) mod batch;
pub(crate) mod budget;
pub(crate) mod close;
pub(crate) mod duplex;
pub(crate) mod handshake;
pub(crate) mod linger;
pub(crate) mod outbox;
pub(crate) mod wire;
