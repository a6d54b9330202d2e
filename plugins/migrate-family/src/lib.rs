//! Migration strategy: keeps related symbols on one node, and levels the rest.
//!
//! A family is a list of beginnings of symbol names. A partition belongs to the family that has
//! most of its ticks. All partitions of a family move together.
#![deny(unsafe_code)]

use serde::Deserialize;
use std::collections::BTreeMap;
use zepto_balancer::Balancer;
use zepto_sdk::abi::REASON_LOAD;
use zepto_sdk::{About, Details, Error, Host, Open, PlanRequest, Plugin, Rest, Schedule, Status};

/// A node may be this much busier than an average one to keep a family together, in percent.
const SLACK_PERCENT: u128 = 25;
/// Nodes may differ by this part of an average load, in percent.
const TOLERANCE_PERCENT: u32 = 10;

/// The configuration.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The beginnings of the names of each family's symbols.
    families: BTreeMap<String, Vec<String>>,
    /// In these tables, a beginning that is a whole name counts even while its symbol is idle.
    #[serde(default)]
    tables: Vec<u8>,
}

/// The partitions of the symbols that the configuration names in full, with their families.
pub type Named = BTreeMap<u64, usize>;

/// The plugin, which has no other state.
#[derive(Debug)]
pub struct Family(Config);

impl Plugin for Family {
    const ABOUT: About = About::migration("migrate-family", env!("CARGO_PKG_VERSION"), "zepto");

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        let advice = "write {\"families\": {\"index\": [\"ES\", \"NQ\"], \"energy\": [\"CL\"]}}";
        let config: Config = serde_json::from_str(open.config)
            .map_err(|error| Error::invalid(format!("configuration: {error}; {advice}")))?;
        let is_empty = |names: &Vec<String>| names.is_empty() || names.iter().any(String::is_empty);
        match config.families.iter().find(|(_, names)| is_empty(names)) {
            None => Ok(Self(config)),
            Some((family, _)) => Err(Error::invalid(format!(
                "configuration: family {family:?} has no symbols, or an empty one; {advice}"
            ))),
        }
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    fn schedule(
        &mut self,
        host: &Host,
        request: &PlanRequest<'_>,
        details: &Details<'_>,
    ) -> Result<Schedule, Error> {
        // A new leader asks although no node has changed, perhaps while no symbol ticks.
        if request.reason == REASON_LOAD {
            return Ok(Schedule { index: request.index, ..Schedule::default() });
        }
        let mut named = Named::new();
        for (family, names) in self.0.families.values().enumerate() {
            for table in &self.0.tables {
                for name in names {
                    if let Some(partition) = host.partition_of((*table).into(), name)? {
                        named.entry(partition).or_insert(family);
                    }
                }
            }
        }
        Ok(schedule(&self.0, request, details, &named))
    }

    fn rest(&self) -> Rest {
        Rest::Copies
    }

    /// Does nothing: the next request has the new owners.
    fn moved(&mut self, _: &Host, _: u64, _: Status) -> Result<(), Error> {
        Ok(())
    }
}

/// The family that has most of the ticks of a partition: its position in the configuration.
fn family_of(config: &Config, details: &Details<'_>, partition: usize) -> Option<usize> {
    let mut ticks = vec![0u64; config.families.len()];
    for symbol in &details.partitions.get(partition)?.symbols {
        let has = |names: &Vec<String>| names.iter().any(|name| symbol.name.starts_with(&**name));
        if let Some(family) = config.families.values().position(has) {
            ticks[family] += symbol.ticks_per_s.max(1);
        }
    }
    let most = (0..ticks.len()).max_by_key(|family| (ticks[*family], usize::MAX - family))?;
    (ticks[most] > 0).then_some(most)
}

/// Plans the moves.
pub fn schedule(
    config: &Config,
    request: &PlanRequest<'_>,
    details: &Details<'_>,
    named: &Named,
) -> Schedule {
    let mut balancer = Balancer::new(request, |partition| partition.ticks_per_s);
    let mut families: Vec<(u64, usize, Vec<usize>)> =
        (0..config.families.len()).map(|family| (0, family, Vec::new())).collect();
    for (partition, described) in request.partitions.iter().enumerate() {
        let idle = || named.get(&described.id).copied();
        if let Some(family) = family_of(config, details, partition).or_else(idle) {
            families[family].0 += balancer.loads()[partition];
            families[family].2.push(partition);
        }
    }
    families.retain(|(_, _, partitions)| !partitions.is_empty());
    // The busiest families choose first.
    families.sort_by_key(|(load, family, _)| (core::cmp::Reverse(*load), *family));
    let most = balancer.fair_level() * (100 + SLACK_PERCENT) / 100;
    for (load, family, partitions) in families {
        let mut held = vec![0; request.nodes.len()];
        for partition in &partitions {
            let owner = request.partitions[*partition].owner as usize;
            if let Some(held) = held.get_mut(owner) {
                *held += balancer.loads()[*partition];
            }
        }
        // A family stays where most of it is, unless that node would be too busy.
        let home = (0..held.len()).filter(|node| balancer.takes(*node) && held[*node] > 0);
        let home = home.max_by_key(|node| (held[*node], usize::MAX - node));
        let fits = |node: &usize| balancer.level(*node, load - held[*node]) <= most;
        let Some(home) = home.filter(fits).or_else(|| balancer.idlest()) else { continue };
        for partition in partitions {
            balancer.give(partition, home, 1 + family as u32);
            balancer.hold(partition);
        }
    }
    balancer.level_out(TOLERANCE_PERCENT);
    let moves = balancer.into_moves();
    let why = if moves.is_empty() { "" } else { "related symbols belong on one node" };
    Schedule { index: request.index, moves, why: why.into(), ..Schedule::default() }
}

zepto_sdk::export!(Family);

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_sdk::abi::NODE_ACTIVE;
    use zepto_sdk::{NodeLoad, Partition, PartitionDetails, SymbolLoad};

    /// Sixteen partitions on two nodes, with the symbols ES, NQ, CL and others in turns.
    #[test]
    fn family_moves_to_one_node() {
        let config: Config =
            serde_json::from_str(r#"{"families": {"index": ["ES", "NQ"], "energy": ["CL"]}}"#)
                .unwrap();
        let (capacity_bytes, weight) = (u64::MAX, 100);
        let node =
            NodeLoad { id: "n", state: NODE_ACTIVE, weight, capacity_bytes, ..NodeLoad::default() };
        let symbols = ["ESZ6", "NQZ6", "CLF7", "ZNH7"];
        let partition = |id: u64| Partition {
            id,
            owner: (id / 4 % 2) as u32,
            ticks_per_s: 100,
            ..Partition::default()
        };
        let request = PlanRequest {
            index: 7,
            max_moves: 100,
            nodes: vec![node; 2],
            partitions: (0..16).map(partition).collect(),
            ..PlanRequest::default()
        };
        let more = |id: usize| PartitionDetails {
            symbols: vec![SymbolLoad { name: symbols[id % 4], ticks_per_s: 100, table: 0 }],
            ..PartitionDetails::default()
        };
        let details = Details { partitions: (0..16).map(more).collect(), ..Details::default() };
        let named = (0..16).filter(|id| id % 4 < 3).map(|id| (id, usize::from(id % 4 < 2)));
        let idle = schedule(&config, &request, &Details::default(), &named.collect());
        let schedule = schedule(&config, &request, &details, &Named::new());
        assert_eq!(idle, schedule, "names do what ticks do");
        let owner = |id: u64| {
            let moved = schedule.moves.iter().find(|one| one.partition == id);
            moved.map_or((id / 4 % 2) as u32, |one| one.to)
        };
        let homes = |of: &[usize]| -> Vec<u32> {
            let mut homes: Vec<u32> =
                (0..16).filter(|id| of.contains(&(*id as usize % 4))).map(owner).collect();
            homes.dedup();
            homes
        };
        assert_eq!((homes(&[0, 1]).len(), homes(&[2]).len()), (1, 1), "{schedule:?}");
        assert_ne!(homes(&[0, 1]), homes(&[2]), "{schedule:?}");
        let groups: Vec<u32> = schedule.moves.iter().map(|one| one.group).collect();
        assert!(!schedule.moves.is_empty() && groups.iter().all(|group| *group <= 2), "{groups:?}");
    }
}
