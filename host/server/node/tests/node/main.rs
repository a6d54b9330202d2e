//! Nodes in one process, over real sockets and real shared memory.

mod admin;
mod cluster;
mod feeds;
mod later;
mod reading;
mod secret;
mod typed;
