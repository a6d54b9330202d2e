//! Who is at the other end of a lane, and how much goes through it.

use crate::guard::Guard;
use std::sync::Arc;
use zepto_core::Epoch;

/// What a node knows of a client. The shard only keeps it with the lane.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientLabel {
    /// The name that the client has given itself.
    pub program: String,
    /// Its identity, if the node checks any.
    pub identity: Option<String>,
    /// The IP address from which it has connected.
    pub machine: String,
}

/// The client of a lane.
#[derive(Default)]
pub struct LaneClient {
    /// Who it is.
    pub label: Arc<ClientLabel>,
    /// Its rights; `None` if it has all.
    pub guard: Option<Guard>,
}

/// What a client does with a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LaneWork {
    /// It sends ticks, with this fencing token if it has a name or a lease.
    Produces(Option<Epoch>),
    /// It subscribes to ticks of this table.
    Subscribes(u16),
}

/// The counts of a lane at one time.
#[derive(Clone, Debug)]
pub struct LaneUse {
    /// No other lane of the shard has had this number.
    pub number: u32,
    /// Its client.
    pub label: Arc<ClientLabel>,
    /// Its purpose.
    pub work: LaneWork,
    /// The ticks that were stored from it, or sent into it.
    pub ticks: u64,
    /// A producer's slots that are not settled, or about the ticks that wait for a subscriber.
    pub lag: u64,
}
