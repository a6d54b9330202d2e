//! Tests that span crates. This library has the tools that tests of real processes share.
//!
//! Invariant: the product does not depend on this crate.
#![forbid(unsafe_code)]

pub mod harness;
