//! How a node joins its cluster, watches the other members, and leaves.
//!
//! * [`start`] opens the log of a starting node. [`join`] finds the leader, and [`admit`] is the
//!   leader's part. [`settings`] has the weight and the zone of the node.
//! * [`fork`] keeps a node out whose log has another history.
//! * [`watch`] proposes to activate members and to declare them dead.
//! * [`upgrade`] raises the version of the cluster.
//! * [`gone`] forgets the addresses of nodes that are gone.
//! * [`leave`] hands over the partitions before the node stops.

pub(crate) mod admit;
mod earlier;
pub(crate) mod fork;
pub(crate) mod gone;
mod join;
pub(crate) mod leave;
pub(crate) mod links;
pub(crate) mod settings;
pub(crate) mod start;
pub(crate) mod upgrade;
pub(crate) mod watch;
