//! Tests of a log with several voters, in one process.

mod alone;
mod crash;
mod ends;
mod fleet;
mod moved;
mod sim;
mod suite;
mod tended;
mod voters;
mod world;
