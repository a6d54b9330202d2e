//! What a node reports about itself: status, metrics, health and readiness.

pub(crate) mod admin;
pub(crate) mod condition;
pub(crate) mod emptied;
pub(crate) mod events;
pub(crate) mod limits;
pub(crate) mod losses;
pub(crate) mod metrics;
mod readiness;
pub(crate) mod status;
