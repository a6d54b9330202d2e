//! Ticks as Arrow batches.
#![forbid(unsafe_code)]
