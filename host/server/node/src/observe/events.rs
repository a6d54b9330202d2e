//! Log lines about the members and partitions of the cluster.

use crate::access::Access;
use crate::log::{Log, wait};
use crate::replication::emptied::EmptiedPartitions;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use zepto_cluster::balance::{self, Guide};
use zepto_cluster::topology::deploys::Stage;
use zepto_cluster::topology::restores::RestoreEnd;
use zepto_cluster::topology::{Assignment, Event, Member, Placement};
use zepto_control::ControlLog;
use zepto_control::state::EventSink;
use zepto_core::Epoch;

/// Longest time between two checks of the placement.
const CHECK_EVERY: Duration = Duration::from_secs(30);

/// Writes the events of the topology to the program's log, and the ends of jobs to the audit log.
pub(crate) fn log_events(emptied: Arc<EmptiedPartitions>, access: Weak<Access>) -> EventSink {
    // The members that are joining or leaving. Their end is no surprise.
    let mut inactive = BTreeSet::new();
    Box::new(move |index, events, view| {
        emptied.note(index, &events, view.placement());
        // A node that has not joined yet reads entries again that it has logged before.
        if let Some(access) = access.upgrade().filter(|access| access.joined.get().is_some()) {
            access.audit.note_jobs(index, &events, view.placement());
        }
        for event in events {
            let text = event.describe(view.placement());
            let is_orderly = match event {
                Event::Dead(node, _) => inactive.remove(&node),
                // No node is left that would miss the partitions.
                Event::Stopped { .. } => !view.placement().members.iter().any(Member::is_active),
                _ => false,
            };
            match event {
                Event::Joining(node, _) | Event::Leaving(node, _) => drop(inactive.insert(node)),
                Event::Active(node, _) => drop(inactive.remove(&node)),
                _ => {}
            }
            match &event {
                _ if is_orderly => tracing::info!(index, "{text}"),
                Event::Offline { .. }
                | Event::Shortened { .. }
                | Event::RestoreEnded(_, _, RestoreEnd::Failed(_)) => {
                    tracing::error!(index, "{text}")
                }
                Event::Dead(..)
                | Event::Overtaken { .. }
                | Event::Stopped { .. }
                | Event::SnapshotAborted(..)
                | Event::AutoRestoreWaits(_)
                | Event::Deploy(_, _, Stage::RolledBack { .. } | Stage::Unwanted)
                | Event::AutoRestoreCancelled(_) => tracing::warn!(index, "{text}"),
                // These events are frequent; `log_balance` reports the result.
                Event::Moved { .. }
                | Event::Filling { .. }
                | Event::Filled { .. }
                | Event::Dropped { .. }
                | Event::Interned { .. } => tracing::debug!(index, "{text}"),
                // `losses::log` reports the ticks that are not restored.
                Event::DataLost { .. }
                | Event::AutoRestoreEnded
                | Event::JournalOn
                | Event::LossesCleared
                | Event::Resumed { .. }
                | Event::Deleted(_)
                | Event::Deploy(..)
                | Event::Bootstrapped { .. }
                | Event::Joining(..)
                | Event::Active(..)
                | Event::Leaving(..)
                | Event::Removed { .. }
                | Event::Pinned(..)
                | Event::Unpinned(..)
                | Event::Upgraded(_)
                | Event::Copies(_)
                | Event::Balancing(_)
                | Event::BalancingLimited(_)
                | Event::JobBegan(..)
                | Event::JobEnded(..)
                | Event::SnapshotBegan(_)
                | Event::SnapshotComplete(..)
                | Event::RestoreBegan(_)
                | Event::RestoreEnded(..) => tracing::info!(index, "{text}"),
            }
        }
    })
}

/// Logs one line each time that partitions or copies have moved and every member has its share
/// again. Never returns.
pub(crate) async fn log_balance(log: Log) {
    let state = log.state();
    let mut progress = Progress::default();
    loop {
        // The log's index, because new symbols do not advance the view's. Read before the view, so
        // that no change is missed.
        let index = state.index();
        let (view, (balancing, jobs)) = state.view_with_jobs();
        let placement = view.placement();
        let guide = Guide { balancing, jobs: &jobs, now_ms: 0 };
        if progress.is_complete(placement, &guide) {
            let partitions = placement.assignments.len();
            let nodes = placement.members.iter().filter(|member| member.can_hold()).count();
            let is_short = |a: &&Assignment| a.in_sync().count() < usize::from(placement.copies);
            let short_of_copies = placement.assignments.iter().filter(is_short).count();
            let offline = placement.offline().count();
            tracing::info!(partitions, nodes, short_of_copies, offline, "partitions are balanced");
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}

/// Which placement was examined last, and which was reported last.
#[derive(Debug, Default)]
struct Progress {
    examined: u64,
    reported: Epoch,
}

impl Progress {
    /// Whether every member has its share, after changes that were not reported yet.
    fn is_complete(&mut self, placement: &Placement, guide: &Guide<'_>) -> bool {
        if core::mem::replace(&mut self.examined, placement.index) == placement.index {
            return false;
        }
        let newest = placement.assignments.iter().map(|assignment| assignment.epoch).max();
        let newest = newest.unwrap_or_default();
        let is_complete = newest != self.reported && balance::is_reached(placement, guide);
        if is_complete {
            self.reported = newest;
        }
        is_complete
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_cluster::topology::{Command, Topology};
    use zepto_core::{Incarnation, NodeId};

    #[test]
    fn balance_is_reported_once_per_change() {
        let mut topology = Topology::empty();
        let mut progress = Progress::default();
        let mut is_complete_after = |command: Command| {
            topology.apply(topology.placement.index + 1, 0, &command);
            let guide = Guide { balancing: topology.balancing, jobs: &topology.jobs, now_ms: 0 };
            progress.is_complete(&topology.placement, &guide)
        };
        let join = |name: &str| Command::Join {
            name: name.into(),
            incarnation: Incarnation(1),
            address: "h:1".into(),
            shards: 1,
            weight: 100,
            zone: String::new(),
        };
        let activate = |node| Command::Activate { node: NodeId(node), incarnation: Incarnation(1) };
        assert!(!is_complete_after(Command::Bootstrap { cluster: 1, bits: 4, copies: 1 }));
        let version = zepto_core::version::Version::NEWEST;
        assert!(!is_complete_after(Command::Upgrade { version }));
        assert!(!is_complete_after(join("a")));
        assert!(is_complete_after(activate(1)), "a has all partitions");
        assert!(!is_complete_after(Command::Zone { node: NodeId(1), zone: "x".into() }));
        assert!(!is_complete_after(join("b")));
        assert!(!is_complete_after(activate(2)), "b has no partition yet");
    }
}
