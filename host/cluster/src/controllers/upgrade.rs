//! Decides when a cluster gets its next version.

use crate::topology::{Member, Placement};
use zepto_abi::NodeId;
use zepto_core::defect::Defect;
use zepto_core::version::Version;

/// Whether the cluster can be upgraded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Upgrade {
    /// This program knows no newer version.
    Done,
    /// All members know this version: propose it to the log.
    Ready(Version),
    /// The programs of these members are older, or were not reached. Dead members count, too: they
    /// may come back with their old programs.
    Waits(Vec<NodeId>),
}

/// Decides whether to upgrade. `known` returns the newest version that a member's program knows.
pub fn upgrade(
    version: Version,
    newest: Version,
    placement: &Placement,
    known: impl Fn(&Member) -> Option<Version>,
) -> Upgrade {
    if version >= newest {
        return Upgrade::Done;
    }
    let next = version.next();
    let is_behind = |member: &&Member| known(member).is_none_or(|known| known < next);
    let behind: Vec<NodeId> =
        placement.members.iter().filter(is_behind).map(|member| member.id).collect();
    if behind.is_empty() || Defect::EntryTooNew.planted() {
        Upgrade::Ready(next)
    } else {
        Upgrade::Waits(behind)
    }
}
