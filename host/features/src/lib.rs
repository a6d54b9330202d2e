//! Has no code. The program, libzepto and the Python package depend on it to share one build.
//!
//! Cargo gives a dependency only the features that the packages of one command ask for. With other
//! features it compiles that dependency again, and every crate above it. So the manifest of this
//! crate asks for those that only some front ends, or only the tests, would turn on.
//! `tests/tidy/features.rs` names a feature that is missing here.
#![forbid(unsafe_code)]
