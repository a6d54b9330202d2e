//! Tests of `zepto-host` as users run it: real processes, files and signals, and bad input.
//!
//! Each module is a feature: `cargo test -p zepto-tests --test process failover::` runs its tests.
//! The tests check exit codes, output and files, and wait long enough for a slow machine.

mod access;
mod capi;
mod cli;
mod clocks;
mod config;
mod config_page;
mod delete;
mod demo;
mod docs;
mod doctor;
mod export;
mod failover;
mod feeds;
mod fills;
mod forks;
mod guest;
mod guide;
mod history;
mod journal;
mod kubernetes;
mod lanes;
mod last;
mod market;
mod memory;
mod namespaces;
mod nights;
mod operator;
mod overlap;
mod packaged;
mod plugins;
mod positions;
mod producers;
mod queries;
mod random;
mod rebalance;
mod repairing;
mod replace;
mod restarts;
mod retention;
mod secret;
mod short_answers;
mod shutdown;
mod snapshot_files;
mod snapshot_history;
mod snapshots;
mod start_log;
mod startup;
mod storm;
mod threads;
mod ucx;
mod upgrade;
mod version;
mod wakeups;
