//! A fake Kubernetes API server for tests. It speaks the protocol over TLS, and tests can make it
//! misbehave.

#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "the documentation of the API describes the fields")]

mod body;
mod certificates;
mod double;
mod objects;
mod serve;
mod store;

pub use certificates::Authority;
pub use double::{DEADLINE, Double};
pub use objects::{Pod, Slice};
pub use serve::Seen;
pub use store::{Mood, Resource, Store};
