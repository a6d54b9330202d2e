//! What a node does when a part of it breaks. It ends, so that other members take over, unless
//! ticks would be lost that it can still serve.

use crate::departure::{has_next_owner, has_only_copy};
use crate::topology::Placement;
use zepto_abi::NodeId;
use zepto_core::defect::Defect;

/// The part of a node that broke.
#[derive(Clone, Copy)]
pub enum Broken<'a> {
    /// The control log takes no more entries, so the node misses all later decisions.
    Log {
        /// Whether the node stores any ticks.
        has_ticks: bool,
    },
    /// The data directory is gone. The open file of the log still works.
    Directory,
    /// The journal cannot be written, so the node takes no more ticks.
    Journal {
        /// Tells which other members are alive.
        is_heard: &'a dyn Fn(NodeId) -> bool,
    },
    /// A shard has stood still for so long that other members may take over.
    Shard {
        /// Tells which other members are alive.
        is_heard: &'a dyn Fn(NodeId) -> bool,
    },
}

/// What the node does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reaction {
    /// The node stops its heartbeats at once, and ends.
    End,
    /// The node ends once other members own its partitions.
    HandOver,
    /// The node goes on without the part, and reports that.
    GoOn,
}

/// What `node` does when a part of it has broken.
pub fn reaction(broken: Broken<'_>, placement: &Placement, node: NodeId) -> Reaction {
    let mut others = placement.members.iter().filter(|member| member.id != node);
    let goes_on = match broken {
        Broken::Directory if has_next_owner(placement, node) => return Reaction::HandOver,
        Broken::Directory => true,
        Broken::Log { .. } if Defect::GoesOnWithoutLog.planted() => true,
        Broken::Log { has_ticks } => has_ticks && !others.any(|member| member.takes_part()),
        Broken::Shard { is_heard } | Broken::Journal { is_heard } => {
            !others.any(|member| is_heard(member.id)) || has_only_copy(placement, node, is_heard)
        }
    };
    if goes_on { Reaction::GoOn } else { Reaction::End }
}
