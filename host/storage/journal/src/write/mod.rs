//! The way of a record to the disk: the shard records it, one worker writes it, another syncs it.

pub(crate) mod recorder;
pub(crate) mod syncer;
pub(crate) mod writer;
