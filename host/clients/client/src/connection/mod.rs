//! How a client reaches its cluster: which members it asks, with which identity, and how it learns
//! the placement from them.

pub(crate) mod ask;
pub(crate) mod follow;
pub(crate) mod forks;
pub(crate) mod identity;
pub(crate) mod placement;
pub(crate) mod seeds;
pub(crate) mod ucx;
