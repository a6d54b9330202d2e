//! The producers and subscribers of a node.

use super::Expiry;
use core::time::Duration;
use serde::{Deserialize, Serialize};
use zepto_core::limits::NODE_NAME_BYTES_MAX;

const TRANSFORM: &str = "transform ";

/// Who sends ticks to a node or gets them, and until when they can log in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clients {
    /// Those with the most lag come first, then the busiest.
    pub groups: Vec<ClientGroup>,
    /// The number of groups beyond [`Self::GROUPS_MAX`].
    pub left_out: u32,
    /// The end of the node's certificate, and the next ends of identities and their certificates.
    pub ends: Vec<AccessEnd>,
}

impl Clients {
    /// How long a node counts before it answers.
    pub const COUNTED_FOR: Duration = Duration::from_secs(1);
    /// The most groups of an answer.
    pub const GROUPS_MAX: usize = 500;
}

/// The clients that a node cannot tell apart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientGroup {
    /// What they have in common.
    pub key: ClientKey,
    /// The most lanes that they have at one shard. Each client has at most one there.
    pub count: u32,
    /// The ticks a second that the node has stored for them, or has sent to them.
    pub rate: u64,
    /// The ticks that wait: a producer's for their acknowledgement, or those for a subscriber.
    pub lag: u64,
}

/// Who a client is, and what it does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClientKey {
    /// The name that it has given itself.
    pub program: String,
    /// Its identity, if the node checks any.
    pub identity: Option<String>,
    /// The IP address from which it has connected.
    pub machine: String,
    /// What it does.
    pub work: ClientWork,
}

impl ClientKey {
    /// The name by which the runner of a live transform connects. It may lack the end of `name`.
    pub fn program_of_transform(name: &str) -> String {
        let mut program = format!("{TRANSFORM}{name}");
        program.truncate(program.floor_char_boundary(NODE_NAME_BYTES_MAX));
        program
    }

    /// The name of the live transform, if the client is a runner.
    pub fn transform(&self) -> Option<&str> {
        self.program.strip_prefix(TRANSFORM)
    }
}

/// What a client does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ClientWork {
    /// It sends ticks.
    Producer {
        /// The name of the producer, if it has one.
        name: Option<String>,
    },
    /// It subscribes.
    Subscriber {
        /// The table of its ticks.
        table: u16,
    },
}

/// An end, and whether it is time to act.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AccessEnd {
    /// What ends, and when.
    pub expiry: Expiry,
    /// Whether the operator is warned of it.
    pub is_soon: bool,
}
