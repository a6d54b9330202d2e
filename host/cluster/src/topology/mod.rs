//! The topology: the state that all members agree on. Only [`Topology::apply`] changes it, with the
//! entries of the control log in their order.
//!
//! Equal index means equal topology on every node: `apply` is deterministic, and the hash in the
//! heartbeats reveals any difference. Opinions are not part of it: SUSPECT is one observer's.

mod apply;
pub mod auto_restores;
mod blank;
mod check;
pub mod claims;
mod command;
pub(crate) mod copies;
pub mod deletions;
pub mod deploys;
mod drains;
mod event;
mod feeds;
pub mod history;
pub mod jobs;
pub mod journals;
pub mod mixtures;
pub mod restores;
pub mod snapshots;
pub mod strategy;
pub mod unkept;
pub mod writers;

pub use apply::Applied;
pub use check::Violation;
pub use command::{AssignmentChange, Balancing, ChangeKind, Command, Refused};
pub use event::Event;
pub use feeds::{FeedPosition, FeedPositions};

use crate::recovery::Recovery;
use crate::space::SpaceReport;
use auto_restores::AutoRestores;
use deletions::Deletions;
use deploys::Deploys;
use jobs::Jobs;
use journals::Journals;
use serde::{Deserialize, Serialize};
use snapshots::Snapshots;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use unkept::Unkept;
use writers::{Tokens, Writers};
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_core::limits::{COPIES_MAX, IN_SYNC_MAX};
use zepto_core::symbols::Symbols;
use zepto_core::version::Version;

/// The state of a member, as the log has decided it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum MemberState {
    /// Known, but not heard yet. Owns nothing.
    Joining,
    /// Takes part.
    Active,
    /// Leaving on purpose. Gets no new partitions.
    Leaving,
    /// Final for this incarnation.
    Dead,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its number, never reused for another text id.
    pub id: NodeId,
    /// Its text id, from configuration or discovery.
    pub name: String,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// Its state.
    pub state: MemberState,
    /// Address of its RPC (TCP) and heartbeats (UDP), host:port.
    pub address: String,
    /// Number of shard threads, a power of two.
    pub shards: u16,
    /// Weight of its share; 100 is the default.
    pub weight: u16,
    /// Failure zone; empty when it has none.
    pub zone: String,
}

impl Member {
    /// Whether the member may hold partitions now: it is active, or leaving in an orderly manner.
    pub fn takes_part(&self) -> bool {
        matches!(self.state, MemberState::Active | MemberState::Leaving)
    }

    /// Whether the member takes part and is not leaving.
    pub fn is_active(&self) -> bool {
        self.state == MemberState::Active
    }

    /// Whether the member may be given partitions: it is active and its weight is not zero.
    pub fn can_hold(&self) -> bool {
        self.is_active() && self.weight > 0
    }
}

/// The members that hold a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// Index of the entry that last changed the owner or the copies.
    pub epoch: Epoch,
    /// Index of the entry that last made the partition empty, or let it go on from a journal that
    /// may have lacked ticks. Sequences from before it may name other ticks.
    pub base_epoch: Epoch,
    /// The owner first, then the in-sync replicas; [`NodeId`] zero where there is none. There is
    /// room for one more copy than a cluster may declare: while a copy moves, the old one stays
    /// until the new one is complete.
    pub copies: [NodeId; IN_SYNC_MAX],
    /// Members that are being backfilled. They get every new tick, but do not count as copies.
    pub filling: [NodeId; COPIES_MAX],
    /// The member that becomes the owner once it is in sync; zero if there is none.
    pub target: NodeId,
}

impl Assignment {
    /// A partition without an owner.
    pub const NOBODY: Self = Self {
        epoch: Epoch(0),
        base_epoch: Epoch(0),
        copies: [NodeId(0); IN_SYNC_MAX],
        filling: [NodeId(0); COPIES_MAX],
        target: NodeId(0),
    };

    /// An empty partition at an epoch, held by these members, the owner first.
    pub fn of(epoch: Epoch, nodes: &[NodeId]) -> Self {
        let mut assignment = Self { epoch, base_epoch: epoch, ..Self::NOBODY };
        for (copy, node) in assignment.copies.iter_mut().zip(nodes) {
            *copy = *node;
        }
        assignment
    }

    /// The owner, if any.
    pub fn owner(&self) -> Option<NodeId> {
        Some(self.copies[0]).filter(|node| *node != NodeId(0))
    }

    /// The in-sync members, the owner first.
    pub fn in_sync(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.copies.iter().copied().filter(|node| *node != NodeId(0))
    }

    /// The in-sync members without the owner.
    pub fn replicas(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.copies[1..].iter().copied().filter(|node| *node != NodeId(0))
    }

    /// The members that are being backfilled.
    pub fn filling(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.filling.iter().copied().filter(|node| *node != NodeId(0))
    }

    /// Whether a node has an in-sync copy.
    pub fn holds(&self, node: NodeId) -> bool {
        node != NodeId(0) && self.copies.contains(&node)
    }

    /// Whether a node is being backfilled.
    pub fn is_filling(&self, node: NodeId) -> bool {
        node != NodeId(0) && self.filling.contains(&node)
    }

    /// Number of in-sync copies and backfills.
    pub fn count(&self) -> usize {
        self.in_sync().count() + self.filling().count()
    }
}

/// Members and partitions: what routing needs. There may be many symbol names, so they are apart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// Index of the last applied entry.
    pub index: u64,
    /// Chained hash of all entries up to `index`.
    pub hash: u64,
    /// Id of the cluster: 128 random bits from the bootstrap.
    pub cluster: u128,
    /// The cluster has 2^bits partitions.
    pub bits: u8,
    /// Declared copies of every partition.
    pub copies: u8,
    /// The last node id that was issued.
    pub ids: u32,
    /// The members, ordered by id. Dead ones stay until they are removed.
    pub members: Vec<Member>,
    /// One assignment for each partition.
    pub assignments: Vec<Assignment>,
    /// Partitions that an operator has pinned to a member.
    pub pins: BTreeMap<PartitionId, NodeId>,
    /// The partitions that wait for ticks from snapshots. Shards need it in the same view as the
    /// assignments. Clients do not get it.
    #[serde(skip)]
    pub auto_restores: Arc<AutoRestores>,
    /// The holders that may come back with their journals. Clients do not get it.
    #[serde(skip)]
    pub journals: Arc<Journals>,
    /// The ticks that copies have to drop. Clients do not get it.
    #[serde(skip)]
    pub deletions: Arc<Deletions>,
    /// Ticks that partitions lack, and the state of the disks. Clients do not get it.
    #[serde(skip)]
    pub recovery: Arc<Recovery>,
    /// How full the disks of the members are. Clients do not get it.
    #[serde(skip)]
    pub spaces: BTreeMap<NodeId, SpaceReport>,
    /// The members that go on leaving after a crash. Clients do not get it.
    #[serde(skip)]
    pub drained: BTreeSet<NodeId>,
    /// The tokens of [`Topology::writers`]. Clients do not get it.
    #[serde(skip)]
    pub tokens: Arc<Tokens>,
    /// The age of the ticks that named producers would replay. Clients do not get it. A position
    /// makes no new view, but the next holder of its name does.
    #[serde(skip)]
    pub unkept: Arc<Unkept>,
    /// [`Symbols::is_blank`] of [`Topology::symbols`]. Clients do not get it.
    #[serde(skip)]
    pub is_blank: bool,
}

/// All replicated control state.
#[derive(Clone, Debug)]
pub struct Topology {
    /// Members and partitions.
    pub placement: Placement,
    /// Symbol names.
    pub symbols: Symbols,
    /// The version that the programs of all members know.
    pub version: Version,
    /// How far feeds got.
    pub feeds: FeedPositions,
    /// Whether an operator has paused the balancing.
    pub balancing: Balancing,
    /// What moves between members.
    pub jobs: Arc<Jobs>,
    /// Index of the last entry that may have changed members, owners or copies.
    pub placed: u64,
    /// Snapshots of the ticks.
    pub snapshots: Arc<Snapshots>,
    /// Whether nobody has declared a number of copies yet.
    pub copies_are_open: bool,
    /// The modules that plugins run in place of their configured files.
    pub deploys: Arc<Deploys>,
    /// What every leader must know about the migration strategy.
    pub strategy: strategy::State,
    /// Named producers, and commands that have a lease.
    pub writers: Writers,
    /// The identities of feeds and writers.
    pub claims: claims::Claims,
    /// The books that feeds have mixed.
    pub mixtures: Arc<mixtures::Mixtures>,
    /// The names of tables.
    pub tables: Arc<zepto_core::tables::Tables>,
}

impl Placement {
    /// The member with an id.
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.get(self.position(id)?)
    }

    /// The position of a member in the list. Ids are issued from one upwards and members are rarely
    /// removed, so the position is nearly always the id minus one.
    pub fn position(&self, id: NodeId) -> Option<usize> {
        let guess = (id.0 as usize).checked_sub(1)?;
        if self.members.get(guess).is_some_and(|member| member.id == id) {
            return Some(guess);
        }
        self.members.binary_search_by_key(&id, |member| member.id).ok()
    }

    /// The member with a text id.
    pub fn member_named(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }

    /// A partition's assignment.
    pub fn assignment(&self, partition: PartitionId) -> Option<&Assignment> {
        self.assignments.get(partition.0 as usize)
    }

    /// Partitions that a node owns.
    pub fn owned_by(&self, node: NodeId) -> impl Iterator<Item = PartitionId> + '_ {
        let owned = self.assignments.iter().zip(0u32..);
        owned.filter(move |(a, _)| a.copies[0] == node).map(|(_, p)| PartitionId(p))
    }
}

impl Topology {
    /// The state before the first entry: there is no cluster yet.
    pub fn empty() -> Self {
        let placement = Placement {
            index: 0,
            hash: 0,
            cluster: 0,
            bits: 0,
            copies: 0,
            ids: 0,
            members: Vec::new(),
            assignments: Vec::new(),
            pins: BTreeMap::new(),
            auto_restores: Arc::default(),
            journals: Arc::default(),
            deletions: Arc::default(),
            recovery: Arc::default(),
            spaces: BTreeMap::new(),
            drained: BTreeSet::new(),
            tokens: Arc::default(),
            unkept: Arc::default(),
            is_blank: false,
        };
        Self {
            placement,
            symbols: Symbols::default(),
            version: Version::FIRST,
            feeds: FeedPositions::default(),
            balancing: Balancing::default(),
            jobs: Arc::default(),
            placed: 0,
            snapshots: Arc::default(),
            copies_are_open: false,
            deploys: Arc::default(),
            strategy: strategy::State::default(),
            writers: Writers::default(),
            claims: claims::Claims::default(),
            mixtures: Arc::default(),
            tables: Arc::default(),
        }
    }
}
