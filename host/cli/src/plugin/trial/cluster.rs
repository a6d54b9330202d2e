//! The cluster that a strategy is asked about in a trial, as an author describes it.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use zepto_abi::plugin::{
    NODE_ACTIVE, NODE_DEAD, NODE_JOINING, NODE_LEAVING, PARTITION_COPYING, PARTITION_PINNED,
    REASON_ASKED, REASON_JOINED, REASON_LEAVING, REASON_LOAD,
};
use zepto_message::{
    Copy, Details, NodeLoad, Partition, PartitionDetails, PlanRequest, SymbolLoad,
};

use super::error::TrialError;

/// The partition of each table and name.
pub(super) type PartitionsBySymbol = BTreeMap<(u16, String), u32>;

/// The content of `--event`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Cluster {
    #[serde(default)]
    reason: Reason,
    #[serde(default = "default_max_moves")]
    max_moves: u32,
    nodes: Vec<Node>,
    partitions: Vec<Part>,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Reason {
    Asked,
    #[default]
    Joined,
    Leaving,
    Load,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Joining,
    #[default]
    Active,
    Leaving,
    Dead,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Node {
    id: String,
    #[serde(default)]
    zone: String,
    #[serde(default)]
    state: State,
    #[serde(default = "default_weight")]
    weight: u32,
    #[serde(default)]
    used_bytes: u64,
    #[serde(default = "unlimited")]
    capacity_bytes: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    id: u64,
    owner: String,
    #[serde(default)]
    bytes: u64,
    #[serde(default)]
    ticks_per_s: u64,
    #[serde(default)]
    pinned: bool,
    #[serde(default)]
    moving: bool,
    #[serde(default)]
    copies: Vec<String>,
    #[serde(default)]
    symbols: Vec<Busy>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Busy {
    name: String,
    #[serde(default)]
    ticks_per_s: u64,
    #[serde(default)]
    table: u16,
}

fn default_max_moves() -> u32 {
    1000
}

fn default_weight() -> u32 {
    100
}

fn unlimited() -> u64 {
    u64::MAX
}

impl Cluster {
    /// Reads a file, or else the example.
    pub fn read(path: Option<&Path>) -> Result<Self, TrialError> {
        let Some(path) = path else {
            return serde_json::from_str(include_str!("example.json"))
                .map_err(TrialError::MalformedExample);
        };
        let text = std::fs::read_to_string(path);
        let text = text.map_err(|error| TrialError::of_file(path, error))?;
        serde_json::from_str(&text)
            .map_err(|source| TrialError::MalformedCluster { path: path.to_owned(), source })
    }

    /// What `zp_partition_of` answers.
    pub fn partitions_by_symbol(&self) -> Result<PartitionsBySymbol, TrialError> {
        let mut all = BTreeMap::new();
        for part in &self.partitions {
            for busy in &part.symbols {
                let id =
                    u32::try_from(part.id).map_err(|_| TrialError::ImpossiblePartition(part.id))?;
                all.entry((busy.table, busy.name.clone())).or_insert(id);
            }
        }
        Ok(all)
    }

    /// The request that the plugin gets.
    pub fn request(&self) -> Result<(PlanRequest<'_>, Details<'_>), TrialError> {
        let index = |name: &String| {
            let at = self.nodes.iter().position(|node| node.id == *name);
            at.map(|at| at as u32).ok_or_else(|| TrialError::UnknownNode(name.clone()))
        };
        let mut partitions = Vec::new();
        let mut more = Vec::new();
        for part in &self.partitions {
            let pinned = if part.pinned { PARTITION_PINNED } else { 0 };
            let moving = if part.moving { PARTITION_COPYING } else { 0 };
            let owner = index(&part.owner)?;
            partitions.push(Partition {
                id: part.id,
                bytes: part.bytes,
                ticks_per_s: part.ticks_per_s,
                owner,
                flags: pinned | moving,
            });
            let copies = part.copies.iter().map(|name| Ok(Copy { node: index(name)?, flags: 0 }));
            let symbols = part.symbols.iter();
            more.push(PartitionDetails {
                copies: copies.collect::<Result<_, TrialError>>()?,
                symbols: symbols
                    .map(|busy| SymbolLoad {
                        name: &busy.name,
                        ticks_per_s: busy.ticks_per_s,
                        table: busy.table.into(),
                    })
                    .collect(),
                pinned_to: part.pinned.then_some(owner),
            });
        }
        let nodes = self.nodes.iter();
        let request = PlanRequest {
            index: 1,
            reason: match self.reason {
                Reason::Asked => REASON_ASKED,
                Reason::Joined => REASON_JOINED,
                Reason::Leaving => REASON_LEAVING,
                Reason::Load => REASON_LOAD,
            },
            max_moves: self.max_moves,
            nodes: nodes.map(load_of).collect(),
            partitions,
        };
        Ok((request, Details { partitions: more, window_ms: 1000, ..Details::default() }))
    }
}

fn load_of(node: &Node) -> NodeLoad<'_> {
    NodeLoad {
        id: &node.id,
        zone: &node.zone,
        used_bytes: node.used_bytes,
        capacity_bytes: node.capacity_bytes,
        cpu_micro: 0,
        state: match node.state {
            State::Joining => NODE_JOINING,
            State::Active => NODE_ACTIVE,
            State::Leaving => NODE_LEAVING,
            State::Dead => NODE_DEAD,
        },
        weight: node.weight,
    }
}
