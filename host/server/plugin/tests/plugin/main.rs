//! Plugins in their host: stock plugins, and test plugins that break the rules. All tests are in
//! one program, since each program contains a compiler for WebAssembly.

mod common;
mod constructors;
mod gossip;
mod hostcalls;
mod hostile;
mod http;
mod kinds;
mod kubernetes;
mod manager;
#[path = "../../../../../tests/harness/profile.rs"]
mod profile;
mod random;
mod readme;
mod rebuilt;
mod wasi;
