//! Scans, subscriptions, and what readers ask about symbols.

use super::encoding::bounded_names;
use serde::{Deserialize, Serialize};
use zepto_core::partitions::Partitions;
use zepto_core::{Incarnation, NodeId};
use zepto_store::reading::{End, Page, Step, StepError};
use zepto_store::subscription::ShardRequest;

/// A request of a reader. It changes nothing in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadRequest {
    /// The owner's part of a cut: the ends of those of these partitions that the node owns.
    Ends {
        /// The partitions.
        partitions: Partitions,
        /// For a partial answer, the log may confirm the owner in place of a silent replica.
        is_partial: bool,
        /// Whether the reader takes a cut of partitions whose ticks are still being restored.
        allows_gaps: bool,
    },
    /// A page of a scan.
    Step(Step),
    /// Opens a lane to a subscriber.
    Subscribe(SubscribeRequest),
    /// The ids of at most `INTERN_BATCH_MAX` names.
    Find(#[serde(deserialize_with = "bounded_names")] Vec<String>),
    /// The names of at most `SCAN_SYMBOLS_MAX` ids.
    Names(Vec<u32>),
    /// A page of the symbols whose names begin with a prefix, in order of id.
    List {
        /// The prefix.
        prefix: String,
        /// The first id.
        from: u32,
        /// The ids below this one exist. A node that knows fewer catches up with the log, or
        /// refuses. Without it, the node catches up if it can.
        issued: Option<u32>,
    },
}

/// The answer to a [`ReadRequest`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadAnswer {
    /// To [`ReadRequest::Ends`].
    Ends {
        /// The index of the owner's view.
        index: u64,
        /// All copies have the ticks below these sequences.
        #[serde(with = "zepto_core::packed")]
        ends: Vec<End>,
        /// Those of the partitions that may have lost ticks.
        lost: Partitions,
    },
    /// To [`ReadRequest::Step`].
    Step(Result<Box<Page>, StepError>),
    /// To [`ReadRequest::Subscribe`]: the node has offered a lane in shared memory, or waits for
    /// one over TCP.
    Subscribe,
    /// To [`ReadRequest::Find`].
    Find(Vec<Option<u32>>),
    /// To [`ReadRequest::Names`].
    Names(Vec<Option<String>>),
    /// To [`ReadRequest::List`].
    List {
        /// Ids and names.
        symbols: Vec<(u32, String)>,
        /// The first id of the next page.
        next: u32,
        /// The ids below this one exist.
        issued: u32,
        /// Whether the node has failed to catch up with the log, so that later ids may exist.
        may_be_stale: bool,
    },
}

/// A request for a lane from a shard to a subscriber.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscribeRequest {
    /// The node of the shard. Another incarnation refuses.
    pub node: NodeId,
    /// The incarnation in the view of the subscriber.
    pub incarnation: Incarnation,
    /// The shard.
    pub shard: u16,
    /// Slots of the lane.
    pub slots: u32,
    /// A new random number that identifies the lane.
    pub nonce: u128,
    /// Whether the subscriber listens for a lane in shared memory. If not, it connects over TCP.
    pub is_shared: bool,
    /// What the shard is to send.
    pub terms: ShardRequest,
}
