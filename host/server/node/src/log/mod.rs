//! The node's access to the control log.

mod link;
mod retry;
pub(crate) mod wait;

pub(crate) use link::ConsensusLink;
pub use link::Log;
pub(crate) use retry::{propose_fixed, propose_note, propose_with_retry};
