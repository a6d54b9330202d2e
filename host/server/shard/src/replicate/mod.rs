//! Replication: the two ends of the lanes between an owner and its replicas.
//!
//! * [`send`] is the owner's end. It also gives a new replica the earlier ticks.
//! * [`receive`] is the replica's end, and [`incoming`] tracks the copies that it fills.
//! * [`barriers`] answers questions once all replicas have confirmed everything.

pub(crate) mod barriers;
pub(crate) mod incoming;
pub(crate) mod receive;
pub(crate) mod send;
