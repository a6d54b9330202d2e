//! Code that the commands of `zepto-host` and the Python package share: values as people write
//! them, the steps of a feed, errors with their exit codes, tables, signals, and nodes as child
//! processes.
#![forbid(unsafe_code)]
#![deny(clippy::print_stderr, reason = "`remark!` survives a closed pipe")]

pub mod argument;
pub mod failure;
pub mod feed;
pub mod format;
pub mod input;
pub mod launch;
pub mod overlap;
pub mod pumped;
pub mod secret;
pub mod signal;
pub mod table;
