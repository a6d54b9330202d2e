//! `zepto-host recover`: restarts offline partitions without their ticks, and lets a node decide
//! alone after the loss of a majority.
//!
//! The operation carries the number of offline partitions that was shown to the operator. The
//! cluster refuses the operation if the number has changed.

use core::fmt;
use std::collections::BTreeMap;

use clap::Args;
use serde_json::json;
use zepto_client::message::{Operation, Request, Response};
use zepto_client::unexpected;
use zepto_core::topology::Placement;

use super::{ClusterArgs, STATUS_WITHIN};
use crate::problem;
use zepto_console::failure::Failure;
use zepto_console::format;

/// Go on after the loss of too many nodes
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host status --at localhost:9000                            how many are offline
  zepto-host recover --accept-loss --at localhost:9000             all offline partitions
  zepto-host recover --partitions 1365 --accept-loss --at localhost:9000
  zepto-host recover --without b,c --at localhost:9000             b and c are lost for good

A partition is offline when every node that held a copy of it is gone. Ticks are in memory, so they
come back with the node only if it has saved them. This command accepts the loss: offline partitions
start empty on the running nodes, get what snapshots have, and take ticks again. Other partitions
are not affected.

Without a majority of its voters, a cluster decides nothing. Start the missing nodes again. If they
are lost for good, --without makes the node at --at decide alone, until at least two others run. Be
sure that the lost nodes do not run: otherwise there may be two clusters. A lost node that comes
back later joins again.")]
pub struct RecoverArgs {
    /// Expected number of offline partitions; the command fails if the number differs
    #[arg(long, value_name = "N")]
    pub partitions: Option<u32>,
    /// Confirm that the ticks of these partitions are lost
    #[arg(long)]
    pub accept_loss: bool,
    /// Let this node decide alone, without these nodes, which are lost for good
    #[arg(long, value_name = "NODES", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["partitions", "accept_loss"])]
    pub without: Vec<String>,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// The offline partitions: how many there are, and how many each member owned.
#[derive(Debug, PartialEq, Eq)]
struct Offline {
    partitions: u32,
    held_by: BTreeMap<String, u32>,
}

/// Recovers offline partitions, or lets a node decide alone.
///
/// # Errors
/// The loss is not accepted, the operation is refused, or no node answers.
pub async fn recover(args: RecoverArgs) -> Result<(), Failure> {
    let RecoverArgs { partitions, accept_loss, without, cluster } = args;
    if !without.is_empty() {
        return decide_alone(without, &cluster).await;
    }
    if let Some(problem) = problem::no_majority(&*cluster.status("recover").await?) {
        return Err(Failure::failed(&cluster.doing("recover"), problem));
    }
    let offline = Offline::fetch(&cluster).await?;
    if !accept_loss && offline.partitions > 0 {
        return Err(Failure::Usage(format!(
            "recover: {offline}; they would restart empty, and their ticks would be lost for good \
             unless a snapshot has them; add --accept-loss to confirm"
        )));
    }
    let wanted = partitions.unwrap_or(offline.partitions);
    if offline.partitions == 0 && wanted == 0 || !accept_loss {
        return cluster.print_nothing_offline();
    }
    // An older program has no snapshots.
    let list = super::snapshot::snapshots(&cluster, "recover").await.unwrap_or_default();
    let has_snapshots = list.snapshots.iter().any(|report| !report.stored.is_empty());
    let recover = Operation::Recover { partitions: wanted };
    let index = cluster.operate("recover", recover).await?;
    let sentence = match has_snapshots {
        true => format!(
            "{offline}; they restart empty, and `zepto-host status` shows which of their ticks \
             return from snapshots"
        ),
        false => format!("DATA LOST: {offline}; they restart empty"),
    };
    let object = json!({"recovered": wanted, "held_by": offline.held_by});
    cluster.print_result(index, object, &sentence)
}

async fn decide_alone(lost: Vec<String>, cluster: &ClusterArgs) -> Result<(), Failure> {
    let names = lost.join(" and ");
    let request = Request::DecideAlone { lost: lost.clone() };
    let index = cluster.command("recover", &request).await?;
    let sentence = format!(
        "the node decides alone now, without {names}; `zepto-host status` shows what is still wrong"
    );
    cluster.print_result(index, json!({"lost": lost}), &sentence)
}

impl Offline {
    async fn fetch(cluster: &ClusterArgs) -> Result<Self, Failure> {
        let request = Request::Placement { after: 0, wait_ms: 0 };
        match cluster.ask(&request, STATUS_WITHIN).await {
            Ok(Response::Placement { placement, .. }) => Ok(Self::of(&placement)),
            Ok(other) => Err(Failure::of_client(&cluster.doing("recover"), &unexpected(&other))),
            Err(error) => Err(error.into_failure(&cluster.doing("recover"))),
        }
    }

    fn of(placement: &Placement) -> Self {
        let mut offline = Self { partitions: 0, held_by: BTreeMap::new() };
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
        let partitions = format::counted(self.partitions.into(), "partition");
        let are = if self.partitions == 1 { "is" } else { "are" };
        write!(f, "{partitions} {are} offline, held last: {}", held.join(", "))
    }
}

impl ClusterArgs {
    fn print_nothing_offline(&self) -> Result<(), Failure> {
        let object = json!({"recovered": 0});
        let text = "no partition is offline; nothing was done";
        format::print(&if self.json { format!("{object}\n") } else { format!("{text}\n") })
    }
}

#[cfg(test)]
mod tests {
    use zepto_core::topology::{Assignment, Member, MemberState, Topology};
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
