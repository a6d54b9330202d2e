//! What can be proposed to the control log, and why it may be refused.

use super::FeedPosition;
use super::auto_restores::AutoRestoreStep;
use super::deletions::Deletion;
use super::deploys::DeployStep;
use super::history::HistoryStep;
use super::jobs::{JobId, Obstacle, Plan};
use super::journals::JournalStep;
use super::snapshots::SnapshotStep;
use super::strategy;
use super::writers::WriterStep;
use crate::recovery::RecoveryStep;
use crate::replay::EarlierVersions;
use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_core::symbols::SymbolError;
use zepto_core::version::Version;

/// One entry of the control log. The log's format on disk allows new variants only at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Creates a cluster of version 1. The first entry of its log.
    Bootstrap {
        /// The random id of the cluster.
        cluster: u128,
        /// The cluster has 2^bits partitions, which never changes.
        bits: u8,
        /// Declared copies of every partition.
        copies: u8,
    },
    /// Adds a node, or a new incarnation of it, as a joining member.
    Join {
        /// Its text id.
        name: String,
        /// Its incarnation.
        incarnation: Incarnation,
        /// Its address.
        address: String,
        /// Number of shard threads, a power of two.
        shards: u16,
        /// Weight of its share; a member of weight zero holds no partitions.
        weight: u16,
        /// Failure zone, or empty.
        zone: String,
    },
    /// Activates a joining member that was heard: it takes part from now on.
    Activate {
        /// The member.
        node: NodeId,
        /// The incarnation that was heard.
        incarnation: Incarnation,
    },
    /// Marks a member as leaving on purpose.
    Leave {
        /// The member.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
    },
    /// Declares an incarnation dead: it was silent for too long, or has left. In the same entry,
    /// in-sync replicas take over its partitions, and other members are backfilled in its place.
    DeclareDead {
        /// The member.
        node: NodeId,
        /// The incarnation that is dead.
        incarnation: Incarnation,
    },
    /// Changes who holds an owner's partitions. Changes that no longer fit are skipped.
    Change {
        /// The owner.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
        /// The changes, at most `CHANGES_MAX`.
        changes: Vec<AssignmentChange>,
    },
    /// Issues ids for symbol names.
    Intern {
        /// The names. Some of them may have ids already.
        names: Vec<String>,
    },
    /// Pins a partition to a member.
    Pin {
        /// The partition.
        partition: PartitionId,
        /// The member.
        node: NodeId,
    },
    /// Removes the pin of a partition.
    Unpin {
        /// The partition.
        partition: PartitionId,
    },
    /// Changes the weight of a member.
    Weight {
        /// The member.
        node: NodeId,
        /// Its new weight.
        weight: u16,
    },
    /// Changes the failure zone of a member.
    Zone {
        /// The member.
        node: NodeId,
        /// Its new failure zone, or empty.
        zone: String,
    },
    /// Removes a dead member that holds nothing.
    Remove {
        /// The member.
        node: NodeId,
    },
    /// Resets partitions whose last in-sync copy is gone. They begin empty at other members: an
    /// operator accepts the loss.
    Recover {
        /// The expected number of partitions: an operator never accepts more than was shown.
        partitions: u32,
    },
    /// Raises the cluster version, which the programs of all members know.
    Upgrade {
        /// The new version.
        version: Version,
    },
    /// Keeps how far a feed got.
    KeepFeedPosition {
        /// The position, which replaces the feed's earlier one.
        position: FeedPosition,
    },
    /// Returns a leaving member to service.
    Stay {
        /// The member.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
    },
    /// Pauses or continues the balancing.
    Balance {
        /// The new state.
        balancing: Balancing,
    },
    /// Begins to carry out a plan, as a job.
    Plan(Box<Plan>),
    /// Ends a job that has nothing left to do.
    EndJob {
        /// The job.
        job: JobId,
        /// When the leader first saw the job: milliseconds since 1970, UTC.
        begun_ms: u64,
        /// The time of the proposal.
        at_ms: u64,
        /// The last change of the members' shares that the leader took into account.
        changed: u64,
    },
    /// Cancels a job.
    CancelJob {
        /// The job.
        job: JobId,
        /// The time of the proposal: milliseconds since 1970, UTC.
        at_ms: u64,
    },
    /// Limits how fast each node sends copies to balance the cluster.
    LimitBalancing {
        /// Bytes per second; zero for no limit.
        bytes_per_s: u64,
    },
    /// Begins, advances or ends a snapshot.
    Snapshot(Box<SnapshotStep>),
    /// Changes the declared copies of every partition.
    Copies {
        /// The new number.
        copies: u8,
    },
    /// Creates a cluster of version [`EarlierVersions::COPIES`], in place of [`Self::Bootstrap`].
    CreateCluster {
        /// The random id of the cluster.
        cluster: u128,
        /// The cluster has 2^bits partitions, which never changes.
        bits: u8,
        /// Declared copies of every partition. Zero declares nothing: there is one copy, and there
        /// are two once a second member can hold them.
        copies: u8,
    },
    /// Advances or ends the automatic restore of ticks from snapshots.
    AutoRestore(Box<AutoRestoreStep>),
    /// Switches the journals on, or tells what one has.
    Journal(Box<JournalStep>),
    /// Deletes ticks.
    Delete(Box<Deletion>),
    /// Begins or advances the deploy of a plugin.
    Deploy(Box<DeployStep>),
    /// Changes what the log knows about the migration strategy.
    Strategy(strategy::Change),
    /// Tells about a disk or a loss.
    Recovery(Box<RecoveryStep>),
    /// Sets whether a leaving member goes on leaving after a crash.
    KeepDrain {
        /// The member.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
        /// Whether the drain goes on after a crash.
        lasts: bool,
    },
    /// Admits, advances or ends a writer that must be alone.
    Writer {
        /// Random bits that identify the writer.
        holder: u64,
        /// The step.
        step: WriterStep,
    },
    /// Gives an identity the id of a feed or a writer, unless another one has it.
    Claim {
        /// The id.
        id: zepto_abi::ProducerId,
        /// The name of the identity.
        identity: String,
    },
    /// Keeps the books that a feed has mixed.
    NoteMixtures {
        /// The books and their times.
        mixtures: Vec<super::mixtures::Mixture>,
    },
    /// Gives a table its name. The same definition again changes nothing.
    DefineTable(zepto_core::tables::Table),
}

/// Whether partitions and copies move to give every member its share. Replicas take over and are
/// backfilled in either case, and the partitions of leaving members move.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Balancing {
    /// The balancing runs.
    #[default]
    Running,
    /// An operator has paused the balancing.
    Paused,
}

impl From<HistoryStep> for Command {
    fn from(step: HistoryStep) -> Self {
        Self::Journal(Box::new(JournalStep::History(step)))
    }
}

impl Command {
    /// The first cluster version whose members can read this entry.
    pub fn since(&self) -> Version {
        match self {
            Self::Upgrade { .. } => Version::IN_LOG,
            Self::KeepFeedPosition { .. } => Version::FEED_POSITIONS,
            Self::Stay { .. } | Self::Balance { .. } => Version::BALANCING,
            Self::Plan(_)
            | Self::EndJob { .. }
            | Self::CancelJob { .. }
            | Self::LimitBalancing { .. } => Version::JOBS,
            Self::Snapshot(_) => Version::SNAPSHOTS,
            Self::Writer { step, .. } => step.since(),
            Self::Claim { .. } => Version::ROLES,
            Self::NoteMixtures { .. } | Self::DefineTable(_) => Version::CHECKS,
            Self::AutoRestore(_) => Version::RETURNS,
            Self::Deploy(_) | Self::Strategy(_) => Version::PLUGINS,
            Self::Recovery(step)
                if matches!(**step, RecoveryStep::Alone(_) | RecoveryStep::Space(..)) =>
            {
                Version::CHECKS
            }
            Self::Recovery(step)
                if matches!(**step, RecoveryStep::Unsynced(..) | RecoveryStep::Inherit(_)) =>
            {
                Version::SERVED
            }
            Self::Recovery(_) | Self::KeepDrain { .. } => Version::DISKS,
            Self::Change { changes, .. } if changes.iter().any(AssignmentChange::rewinds) => {
                Version::REWIND
            }
            Self::Change { changes, .. } if changes.iter().any(AssignmentChange::yields) => {
                Version::DISKS
            }
            Self::Delete(deletion) if deletion.selector.is_narrow() => Version::CORRECTIONS,
            Self::Journal(step) => step.since(),
            Self::Delete(_) => Version::JOURNAL,
            Self::Change { changes, .. } if changes.iter().any(AssignmentChange::releases) => {
                Version::JOURNAL
            }
            Self::Copies { .. } | Self::CreateCluster { .. } => Version::COPIES,
            Self::Change { changes, .. } if changes.iter().any(AssignmentChange::gives_up) => {
                Version::JOBS
            }
            Self::Bootstrap { .. }
            | Self::Join { .. }
            | Self::Activate { .. }
            | Self::Leave { .. }
            | Self::DeclareDead { .. }
            | Self::Change { .. }
            | Self::Intern { .. }
            | Self::Pin { .. }
            | Self::Unpin { .. }
            | Self::Weight { .. }
            | Self::Zone { .. }
            | Self::Remove { .. }
            | Self::Recover { .. } => Version::FIRST,
        }
    }

    /// Whether a program that knows no version above `program` can continue after this entry.
    pub fn is_known_to(&self, program: Version) -> bool {
        match self {
            Self::Upgrade { version } => program >= *version,
            command => program >= command.since(),
        }
    }

    /// Whether the entry sets the version of the cluster, and so may be newer than the cluster.
    pub fn sets_version(&self) -> bool {
        match self {
            Self::Journal(step) => {
                matches!(**step, JournalStep::Create { .. } | JournalStep::CreateWithHistory { .. })
            }
            other => matches!(other, Self::Upgrade { .. } | Self::CreateCluster { .. }),
        }
    }

    /// Whether the entry never changes members, owners, copies or anything else that shards follow.
    pub fn leaves_placement(&self) -> bool {
        if let Self::Writer { step, .. } = self {
            return !step.changes_tokens();
        }
        matches!(
            self,
            Self::Intern { .. }
                | Self::Claim { .. }
                | Self::NoteMixtures { .. }
                | Self::DefineTable(_)
                | Self::KeepFeedPosition { .. }
                | Self::EndJob { .. }
                | Self::LimitBalancing { .. }
                | Self::Snapshot(_)
                | Self::Deploy(_)
                | Self::Strategy(_)
        )
    }
}

/// A change of one partition. It is valid only at the epoch that its owner knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignmentChange {
    /// The partition.
    pub partition: PartitionId,
    /// The partition's epoch, as the owner knows it.
    pub epoch: Epoch,
    /// The change.
    pub what: ChangeKind,
}

impl AssignmentChange {
    /// Whether the change gives up an attempt to move the partition.
    pub fn gives_up(&self) -> bool {
        matches!(self.what, ChangeKind::GiveUp(..))
    }

    fn rewinds(&self) -> bool {
        matches!(self.what, ChangeKind::Rewind { .. })
    }

    fn yields(&self) -> bool {
        matches!(self.what, ChangeKind::Yield(_))
    }

    fn releases(&self) -> bool {
        self.what == ChangeKind::Release
    }
}

/// What an [`AssignmentChange`] does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeKind {
    /// Starts to backfill a member, as one more copy.
    Fill(NodeId),
    /// Makes a member the next owner. Without a copy, it is backfilled first.
    Move(NodeId),
    /// Marks a backfilled member as in sync: it has every tick.
    Admit(NodeId),
    /// Drops the copy of a member. The same member or another one is backfilled in its place.
    Drop(NodeId),
    /// Makes an in-sync member the owner. The old owner has stopped taking ticks, and every copy
    /// has confirmed the earlier ones, so the old owner stays in sync.
    Switch(NodeId),
    /// Changes only the epoch: nothing that was proposed at the old one can happen any more.
    Renew,
    /// Ends the attempt to move the partition to a member, or to give the member a copy.
    GiveUp(NodeId, Obstacle),
    /// Lets the partition go on without its [eligible holders](super::journals), and ends the
    /// claims to it.
    Release,
    /// Gives the partition to a member whose journal has all its ticks, and more.
    Yield(NodeId),
    /// Takes a copy out of sync, and fills it again. Unlike a dropped one, it is
    /// [offered](super::journals::Offer) meanwhile: the owner's disk may be damaged unnoticed.
    Rewind {
        /// The member with the copy.
        node: NodeId,
        /// Below this sequence, the copy has the ticks of the owner. The fill begins there.
        settled: u64,
        /// The end of the owner's ticks.
        end: u64,
    },
}

impl ChangeKind {
    /// The member whose copy does not count any more after this change.
    pub fn dropped(self) -> Option<NodeId> {
        match self {
            Self::Drop(node) | Self::Rewind { node, .. } => Some(node),
            _ => None,
        }
    }
}

/// Why an entry was refused. It has not changed the topology.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Refused {
    /// The cluster is already bootstrapped.
    #[error("the cluster is already bootstrapped")]
    Bootstrapped,
    /// The cluster is not bootstrapped yet.
    #[error("the cluster is not bootstrapped")]
    NotBootstrapped,
    /// A value is outside its limits.
    #[error("{0}")]
    Invalid(String),
    /// There is no such member.
    #[error("node {0} is not a member")]
    NoMember(NodeId),
    /// The member has another incarnation, or its state does not allow the command.
    #[error("node {node} has restarted since incarnation {incarnation}, or its state forbids this")]
    Outdated {
        /// The member.
        node: NodeId,
        /// The incarnation in the command.
        incarnation: Incarnation,
    },
    /// The partition's epoch, owner or copies have changed since the proposal was made.
    #[error("partition {partition} has changed; its epoch is now {epoch}")]
    Changed {
        /// The partition.
        partition: PartitionId,
        /// Its epoch now.
        epoch: Epoch,
    },
    /// The cluster has as many members as it may have.
    #[error("the cluster has the maximum number of members")]
    Full,
    /// The name is not a valid symbol.
    #[error("{name:?}: {error}")]
    Symbol {
        /// The name.
        name: String,
        /// The rule that the name breaks.
        error: String,
    },
}

impl Refused {
    /// A name is not a valid symbol.
    pub fn symbol(name: &str, error: SymbolError) -> Self {
        Self::Symbol { name: name.into(), error: error.to_string() }
    }
}

#[cfg(test)]
impl Command {
    /// The first join of a node with one shard, and without a zone.
    pub(crate) fn test_join(name: &str) -> Self {
        Self::Join {
            name: name.into(),
            incarnation: Incarnation(1),
            address: "h:1".into(),
            shards: 1,
            weight: 100,
            zone: String::new(),
        }
    }
}
