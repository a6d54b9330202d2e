//! Counts the lanes of producers and subscribers, when somebody asks.

use super::Observer;
use crate::context::Joined;
use core::cmp::Reverse;
use core::time::Duration;
use futures_util::future::try_join_all;
use std::collections::BTreeMap;
use tokio::time::{Instant, sleep};
use zepto_cluster::topology::writers::Scope;
use zepto_control::ControlLog;
use zepto_core::{Epoch, Refusal};
use zepto_protocol::message::{ClientGroup, ClientKey, ClientWork, Clients};
use zepto_rpc::Rejection;
use zepto_shard::{ClientLabel, LaneUse, LaneWork, ShardCommand};

impl Observer {
    /// The clients of this node, with their rates in the next moments.
    pub(crate) async fn clients(&self, joined: &Joined) -> Result<Clients, Rejection> {
        let before = lanes(joined).await?;
        let begun = Instant::now();
        sleep(Clients::COUNTED_FOR).await;
        let after = lanes(joined).await?;
        let names = joined.log.state().with_topology(|topology| {
            BTreeMap::from_iter(topology.writers.iter().filter_map(|writer| match &writer.scope {
                Scope::Name(name) => Some((writer.token, name.clone())),
                Scope::Lease(_) => None,
            }))
        });
        let mut groups = group(&before, &after, begun.elapsed(), &names);
        groups.sort_by_key(|it| Reverse((it.lag, it.rate)));
        let left_out = groups.len().saturating_sub(Clients::GROUPS_MAX) as u32;
        groups.truncate(Clients::GROUPS_MAX);
        let ends = self.local.access.iter().flat_map(|access| access.ends()).collect();
        Ok(Clients { groups, left_out, ends })
    }
}

/// The lanes of each shard.
async fn lanes(joined: &Joined) -> Result<Vec<Vec<LaneUse>>, Rejection> {
    let asked = joined.shards.iter().map(|port| port.ask(ShardCommand::Lanes));
    try_join_all(asked).await.map_err(|_| Rejection::new(Refusal::Overloaded, "a shard is busy"))
}

/// Adds up the lanes that are open at the second of two counts. `names` has those of producers, by
/// their tokens.
fn group(
    before: &[Vec<LaneUse>],
    after: &[Vec<LaneUse>],
    between: Duration,
    names: &BTreeMap<Epoch, String>,
) -> Vec<ClientGroup> {
    #[derive(Default)]
    struct Sum {
        lanes_by_shard: BTreeMap<usize, u32>,
        ticks: u64,
        lag: u64,
    }
    let mut sums = BTreeMap::<(&ClientLabel, ClientWork), Sum>::new();
    for (shard, (before, after)) in before.iter().zip(after).enumerate() {
        let earlier = BTreeMap::from_iter(before.iter().map(|lane| (lane.number, lane.ticks)));
        for lane in after {
            let work = match lane.work {
                LaneWork::Produces(token) => {
                    ClientWork::Producer { name: token.and_then(|it| names.get(&it).cloned()) }
                }
                LaneWork::Subscribes(table) => ClientWork::Subscriber { table },
            };
            let sum = sums.entry((&lane.label, work)).or_default();
            *sum.lanes_by_shard.entry(shard).or_default() += 1;
            sum.ticks += lane.ticks - earlier.get(&lane.number).unwrap_or(&0);
            sum.lag += lane.lag;
        }
    }
    let of_sum = |((label, work), sum): ((&ClientLabel, ClientWork), Sum)| ClientGroup {
        key: ClientKey {
            program: label.program.clone(),
            identity: label.identity.clone(),
            machine: label.machine.clone(),
            work,
        },
        count: sum.lanes_by_shard.into_values().max().unwrap_or(0),
        rate: (sum.ticks as f64 / between.as_secs_f64()).round() as u64,
        lag: sum.lag,
    };
    sums.into_iter().map(of_sum).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_counts_new_lanes_and_does_not_fall_with_closed_ones() {
        let work = LaneWork::Subscribes(0);
        let lane =
            |number, ticks| LaneUse { number, label: Default::default(), work, ticks, lag: 1 };
        let before = [vec![lane(1, 100), lane(2, 9000)], vec![lane(1, 500)]];
        let after = [vec![lane(1, 110), lane(3, 20)], vec![lane(1, 530)]];
        let groups = group(&before, &after, Duration::from_secs(2), &BTreeMap::new());
        assert_eq!(
            Vec::from_iter(groups.iter().map(|it| [it.count.into(), it.rate, it.lag])),
            [[2, 30, 3]]
        );
    }
}
