//! Partitions of which no running node has a copy.

use crate::{Client, ClientError};
use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_cluster::topology::Placement;
use zepto_core::text;

/// The offline partitions. [`Operation::Recover`](super::Operation::Recover) lets them go on from
/// the best journal of a running node, or else begin empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Offline {
    /// The number of offline partitions.
    pub partitions: u32,
    /// The number of offline partitions by the name of their last owner.
    pub held_by: BTreeMap<String, u32>,
}

impl Client {
    /// The partitions that are offline now.
    pub async fn offline(&self) -> Result<Offline, ClientError> {
        Ok(Offline::of(&self.placement(0, Duration::ZERO).await?))
    }
}

impl Offline {
    fn of(placement: &Placement) -> Self {
        let mut offline = Self::default();
        let owners = placement.offline().filter_map(|p| placement.assignment(p)?.owner());
        for owner in owners {
            let member = placement.member(owner);
            let name = member.map_or_else(|| format!("id {owner}"), |member| member.name.clone());
            offline.partitions += 1;
            *offline.held_by.entry(name).or_default() += 1;
        }
        offline
    }
}

impl fmt::Display for Offline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let held = self.held_by.iter().map(|(name, partitions)| format!("{partitions} by {name}"));
        let held: Vec<String> = held.collect();
        let partitions = text::counted(self.partitions.into(), "partition");
        let are = if self.partitions == 1 { "is" } else { "are" };
        write!(f, "{partitions} {are} offline, held last: {}", held.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use zepto_cluster::topology::{Assignment, Member, MemberState, Topology};
    use zepto_core::{Epoch, Incarnation, NodeId};

    use super::*;

    #[test]
    fn offline_partitions_are_counted_by_owner() {
        let member = |id, name: &str, state| Member {
            id: NodeId(id),
            name: name.into(),
            incarnation: Incarnation(1),
            state,
            address: "h:1".into(),
            shards: 1,
            weight: 100,
            zone: String::new(),
        };
        let at = |node| Assignment::of(Epoch(2), &[NodeId(node)]);
        let mut placement = Topology::empty().placement;
        placement.members =
            vec![member(1, "a", MemberState::Active), member(2, "b", MemberState::Dead)];
        placement.assignments = vec![at(1), at(2), at(2), at(2)];
        let offline = Offline::of(&placement);
        assert_eq!(offline.to_string(), "3 partitions are offline, held last: 3 by b");
        assert_eq!(offline.partitions, 3);
    }
}
