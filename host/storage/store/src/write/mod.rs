//! What the one writer of a store does: opens partitions, and appends, copies and deletes rows.

pub(crate) mod copy;
pub(crate) mod delete;
pub(crate) mod index;
pub(crate) mod lifecycle;
pub(crate) mod splice;
pub(crate) mod store;
