//! What an entry did, for the log lines that operators read.

use super::deploys::{Module, Stage};
use super::jobs::{Ending, JobId, Purpose, Trigger};
use super::restores::RestoreEnd;
use super::{Balancing, Placement};
use zepto_abi::{Incarnation, NodeId, PartitionId};
use zepto_core::size;
use zepto_core::version::Version;

/// An event for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The cluster was created.
    Bootstrapped {
        /// Its id.
        cluster: u128,
    },
    /// A member, or a new incarnation of one, is joining.
    Joining(NodeId, Incarnation),
    /// A member takes part now.
    Active(NodeId, Incarnation),
    /// A member is leaving.
    Leaving(NodeId, Incarnation),
    /// An incarnation is dead.
    Dead(NodeId, Incarnation),
    /// A dead member was removed.
    Removed {
        /// Its text id, which the placement no longer has.
        name: String,
    },
    /// Partitions have a new owner.
    Moved {
        /// Number of partitions.
        partitions: usize,
        /// The old owner, or zero.
        from: NodeId,
        /// The new owner.
        to: NodeId,
    },
    /// A member is being backfilled.
    Filling {
        /// The member.
        node: NodeId,
        /// Number of partitions.
        partitions: usize,
    },
    /// Backfills of a member are complete: its copies are in sync now.
    Filled {
        /// The member.
        node: NodeId,
        /// Number of partitions.
        partitions: usize,
    },
    /// Copies of a member no longer count: it is dead or behind, or there is one too many.
    Dropped {
        /// The member.
        node: NodeId,
        /// Number of partitions.
        partitions: usize,
    },
    /// Partitions are offline: their only copy is on a member that is gone.
    Offline {
        /// The member.
        node: NodeId,
        /// Number of partitions.
        partitions: usize,
    },
    /// Partitions are offline, because the member with their only copy was stopped.
    Stopped {
        /// The member.
        node: NodeId,
        /// Number of partitions.
        partitions: usize,
    },
    /// Partitions begin empty: their last in-sync member came back empty, or an operator gave the
    /// ticks up. The ticks may return from snapshots.
    DataLost {
        /// The last member that held them.
        node: NodeId,
        /// Number of partitions.
        partitions: usize,
    },
    /// An operator has pinned a partition to a member.
    Pinned(PartitionId, NodeId),
    /// A partition is no longer pinned.
    Unpinned(PartitionId),
    /// The cluster has a newer version.
    Upgraded(Version),
    /// Every partition has another number of declared copies.
    Copies(u8),
    /// An operator has paused or continued the balancing.
    Balancing(Balancing),
    /// An operator has limited how fast copies are sent to balance the cluster: bytes per second,
    /// zero for no limit.
    BalancingLimited(u64),
    /// A job with moves has begun.
    JobBegan(JobId, Purpose, Trigger),
    /// A job has ended, with this many failed moves.
    JobEnded(JobId, Purpose, Ending, usize),
    /// A snapshot with this name has begun.
    SnapshotBegan(String),
    /// A snapshot is complete, with this many ticks.
    SnapshotComplete(String, u64),
    /// A snapshot was given up, for this reason.
    SnapshotAborted(String, String),
    /// The ticks of this many partitions are being restored from snapshots.
    RestoreBegan(usize),
    /// A node has sent what it had of a snapshot.
    RestoreEnded(NodeId, String, RestoreEnd),
    /// The automatic restore of ticks waits for this.
    AutoRestoreWaits(String),
    /// This operator has cancelled the automatic restore of ticks.
    AutoRestoreCancelled(String),
    /// The automatic restore of ticks has ended.
    AutoRestoreEnded,
    /// The members keep journals from now on.
    JournalOn,
    /// Partitions without a running copy go on from a journal that has all their ticks.
    Resumed {
        /// The member with the journal.
        node: NodeId,
        /// Number of partitions.
        partitions: usize,
    },
    /// Partitions go on from a journal that may lack ticks, because no better one is left.
    Shortened {
        /// The member with the journal.
        node: NodeId,
        /// Number of partitions.
        partitions: usize,
    },
    /// Partitions go on from a journal that has more ticks than the one that was taken before.
    Overtaken {
        /// The member with that journal.
        node: NodeId,
        /// Number of partitions.
        partitions: usize,
    },
    /// An operator has cleared the record of losses.
    LossesCleared,
    /// This many ticks are deleted.
    Deleted(u64),
    /// The deploy of a module for this plugin has reached a stage.
    Deploy(String, Option<Module>, Stage),
    /// Symbol ids were issued.
    Interned {
        /// The first new id.
        first: u32,
        /// Number of new ids.
        count: u32,
    },
}

impl Event {
    /// The events of an automatic restore that waits for something, or for nothing if the text is
    /// empty.
    pub(super) fn return_waits(why: String) -> Vec<Self> {
        if why.is_empty() { Vec::new() } else { vec![Self::AutoRestoreWaits(why)] }
    }

    /// The event in words, for the program's log. `placement` has the names of the members.
    pub fn describe(&self, placement: &Placement) -> String {
        let name = |node: NodeId| match placement.member(node) {
            Some(member) => member.name.clone(),
            // A later entry has removed it already.
            None => format!("node {node}"),
        };
        match self {
            Self::Bootstrapped { cluster } => format!("the cluster {cluster:032x} was created"),
            Self::Joining(node, _) => format!("{} is joining", name(*node)),
            Self::Active(node, _) => format!("{} is active", name(*node)),
            Self::Leaving(node, _) => format!("{} is leaving", name(*node)),
            Self::Dead(node, _) => format!("{} is DEAD", name(*node)),
            Self::Removed { name } => format!("{name} was removed from the cluster"),
            Self::Moved { partitions, from: NodeId(0), to } => {
                format!("{} owns {}, which had no owner", name(*to), count(*partitions))
            }
            Self::Moved { partitions, from, to } => {
                format!("{} moved from {} to {}", count(*partitions), name(*from), name(*to))
            }
            Self::Filling { node, partitions } => {
                format!("{} receives copies of {}", name(*node), count(*partitions))
            }
            Self::Filled { node, partitions } => {
                format!("{} has received its copies of {}", name(*node), count(*partitions))
            }
            Self::Dropped { node, partitions } => {
                format!("{} no longer has copies of {}", name(*node), count(*partitions))
            }
            Self::Offline { node, partitions } => format!(
                "OFFLINE: only {} had a complete copy of {}; start it again, or run `zepto-host \
                 recover`",
                name(*node),
                count(*partitions)
            ),
            Self::Stopped { node, partitions } => format!(
                "{} has stopped with the last copy of {}, offline until it starts again",
                name(*node),
                count(*partitions)
            ),
            Self::DataLost { node, partitions } => format!(
                "{} began empty, because only {} had a complete copy",
                count(*partitions),
                name(*node)
            ),
            Self::Pinned(partition, node) => {
                format!("partition {partition} is pinned to {}", name(*node))
            }
            Self::Unpinned(partition) => format!("partition {partition} is no longer pinned"),
            Self::Copies(1) => "every partition has 1 copy from now on".to_owned(),
            Self::Copies(copies) => format!("every partition has {copies} copies from now on"),
            Self::Balancing(Balancing::Running) => "balancing continues".to_owned(),
            Self::Balancing(Balancing::Paused) => {
                "balancing is paused; `zepto-host rebalance resume` continues it".to_owned()
            }
            Self::Upgraded(version) => format!("the cluster version is now {version}"),
            Self::BalancingLimited(0) => "balancing is no longer limited".to_owned(),
            Self::BalancingLimited(bytes) => {
                format!("balancing is limited to {}/s from each node", size::Size(*bytes))
            }
            Self::JobBegan(job, purpose, trigger) => {
                let reason = trigger.describe(placement);
                format!("job {job} begins to {}: {reason}", purpose.describe(placement))
            }
            Self::JobEnded(job, purpose, ending, failed) => {
                let how = match ending {
                    Ending::Done => "has ended",
                    Ending::Cancelled => "was cancelled",
                };
                let failed = match failed {
                    0 => String::new(),
                    _ => format!(", {failed} moves failed"),
                };
                format!("job {job} to {} {how}{failed}", purpose.describe(placement))
            }
            Self::SnapshotBegan(name) => format!("snapshot {name} begins"),
            Self::SnapshotComplete(name, ticks) => {
                format!("snapshot {name} is complete: {ticks} ticks")
            }
            Self::SnapshotAborted(name, why) => {
                format!("snapshot {name} was given up, and nothing of it is left: {why}")
            }
            Self::RestoreBegan(partitions) => {
                format!("the ticks of {} return from snapshots", count(*partitions))
            }
            Self::RestoreEnded(node, snapshot, RestoreEnd::Complete(ticks)) => {
                format!("{ticks} ticks have returned from snapshot {snapshot} on {}", name(*node))
            }
            Self::RestoreEnded(node, snapshot, RestoreEnd::Failed(why)) => {
                format!("ticks cannot return from snapshot {snapshot} on {}: {why}", name(*node))
            }
            Self::AutoRestoreWaits(why) => format!("the return of ticks waits for {why}"),
            Self::AutoRestoreCancelled(by) => format!("{by} has cancelled the return of ticks"),
            Self::AutoRestoreEnded => "the return of ticks has ended".to_owned(),
            Self::JournalOn => "the nodes keep journals".to_owned(),
            Self::Resumed { node, partitions } => {
                format!("{} has {} back from its journal", name(*node), count(*partitions))
            }
            Self::Shortened { node, partitions } => format!(
                "TICKS MAY BE MISSING: {} has {} back from a journal that lost power or is \
                 damaged, and no node has a whole one; after a power cut, repeat the running \
                 feeds; after damage, feed the files with --overlap skip",
                name(*node),
                count(*partitions)
            ),
            Self::Overtaken { node, partitions } => format!(
                "{} takes over {}, because its journal has ticks that the owners lacked",
                name(*node),
                count(*partitions)
            ),
            Self::LossesCleared => "the record of losses is cleared".to_owned(),
            Self::Deploy(plugin, module, stage) => stage.describe(plugin, *module),
            Self::Deleted(ticks) => format!("deleted {}", super::deletions::in_words(*ticks)),
            Self::Interned { first, count } => format!("new symbols: {count}, from id {first} on"),
        }
    }
}

fn count(partitions: usize) -> String {
    match partitions {
        1 => "1 partition".to_owned(),
        _ => format!("{partitions} partitions"),
    }
}
