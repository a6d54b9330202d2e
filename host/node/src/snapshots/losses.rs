//! Tells the ticks of emptied partitions apart: they are returning, back, or lost.

use super::Snapshots;
use crate::emptied::Emptying;
use crate::log::wait;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;
use zepto_control::ControlLog;
use zepto_core::PartitionId;
use zepto_core::controllers::restore::PATIENCE;
use zepto_core::limits::LOSS_REPORTED_MS;
use zepto_core::lock::Lock;
use zepto_core::partitions::Partitions;
use zepto_core::topology::snapshots::Snapshots as Known;
use zepto_core::version::Version;
use zepto_core::view::View;
use zepto_protocol::message::{Emptied, Gaps};

/// Longest time between two checks for losses.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Time in which the leader begins a restore, in a cluster of a version without returns. The log of
/// such a cluster does not tell that nothing returns.
const BEGINS_WITHIN: Duration = PATIENCE.saturating_mul(2);

/// What a node knows at one moment.
struct Sight {
    view: Arc<View>,
    known: Arc<Known>,
    /// The newest first.
    emptied: Vec<Arc<Emptying>>,
    /// What this node expected to return while the cluster had an older version.
    expected: Partitions,
    has_returns: bool,
    /// Whether this node is set up to bring ticks back. If not, they are lost until a part says
    /// otherwise.
    may_return: bool,
    now_ms: u64,
}

impl Sight {
    fn of(snapshots: &Snapshots) -> Self {
        let state = snapshots.log.state();
        // The view is published last, so all else is at least as new.
        let view = state.view();
        let has_returns = view.placement().returns.history(PartitionId(0)).is_some();
        let mut emptied = snapshots.emptied.all();
        // Only the view tells whether an emptied partition awaits its ticks.
        emptied.retain(|one| one.index <= view.index());
        Self {
            view,
            known: state.snapshots().unwrap_or_default(),
            emptied,
            expected: snapshots.expected.locked().clone(),
            has_returns,
            may_return: snapshots.may_return() && state.version() >= Version::SNAPSHOTS,
            now_ms: snapshots.env.wall_ms(),
        }
    }

    /// The last entry that this node has seen emptying a partition.
    fn last_emptying(&self, partition: PartitionId) -> Option<&Emptying> {
        self.emptied.iter().map(Arc::as_ref).find(|one| one.partitions.contains(partition))
    }

    fn is_returning(&self, partition: PartitionId) -> bool {
        let (placement, restores) = (self.view.placement(), &self.known.restores);
        let (returns, emptying) = (&placement.returns, self.last_emptying(partition));
        let is_expected = self.expected.contains(partition);
        if self.has_returns {
            return returns.awaits(partition).is_some_and(|awaited| {
                returns.parts_of(partition).next().is_some()
                    || (self.may_return && (!awaited.is_mixed || is_expected || emptying.is_some()))
            });
        }
        let base_epoch = placement.assignment(partition).map_or(0, |one| one.base_epoch.0);
        let is_recent = |one: &Emptying| {
            Duration::from_millis(self.now_ms.saturating_sub(one.report.at_ms)) < BEGINS_WITHIN
        };
        restores.is_returning(partition, base_epoch)
            || (self.may_return
                && !restores.has_begun(partition, base_epoch)
                && (is_expected || emptying.is_some_and(is_recent)))
    }

    /// The partitions whose ticks have not all returned since an entry emptied them.
    fn lost<'a>(&'a self, one: &'a Emptying) -> impl Iterator<Item = PartitionId> + 'a {
        one.partitions.iter().filter(move |partition| {
            self.last_emptying(*partition).is_some_and(|last| last.index == one.index)
                && !self.is_returning(*partition)
                && !self.known.restores.has_all(*partition, one.index)
        })
    }

    /// The losses of one partition or of all, the newest first.
    fn losses(&self, of: Option<PartitionId>) -> Vec<Emptied> {
        let loss = |one: &Arc<Emptying>| {
            let report = &one.report;
            let is_concerned = of.is_none_or(|of| one.partitions.contains(of));
            let lost: Vec<PartitionId> = self.lost(one).take_while(|_| is_concerned).collect();
            let partitions = lost.len() as u32;
            let ticks = report.ticks.filter(|_| partitions == report.partitions);
            let is_lost = of.map_or(partitions > 0, |of| lost.contains(&of));
            is_lost.then(|| Emptied { partitions, ticks, ..report.clone() })
        };
        // Most queries ask for one symbol that has all its ticks.
        let is_back = |of| {
            self.last_emptying(of).is_none_or(|last| self.known.restores.has_all(of, last.index))
        };
        if of.is_some_and(is_back) {
            Vec::new()
        } else {
            self.emptied.iter().filter_map(loss).collect()
        }
    }
}

impl Snapshots {
    /// The ticks that answers about a symbol of a table may lack, or answers about all symbols.
    pub(crate) fn gaps(&self, series: Option<(u16, String)>) -> Gaps {
        let sight = Sight::of(self);
        let assignments = &sight.view.placement().assignments;
        let of = match series {
            None => None,
            Some((table, name)) => match self.log.state().symbol_id(&name) {
                Some(symbol) => Some(sight.view.partition(table, symbol)),
                None => return Gaps::default(),
            },
        };
        let partitions = || of.map_or(0..assignments.len() as u32, |of| of.0..of.0 + 1);
        let returning = partitions().filter(|one| sight.is_returning(PartitionId(*one))).count();
        let began =
            partitions().filter_map(|one| Some(assignments.get(one as usize)?.base_epoch.0));
        let mut lost = sight.losses(of);
        lost.retain(|one| sight.now_ms.saturating_sub(one.at_ms) < LOSS_REPORTED_MS);
        Gaps { lost, returning: returning as u32, generation: began.max().unwrap_or(0) }
    }

    /// When partitions last lost ticks that do not return: milliseconds since 1970, UTC. Zero if
    /// this node has seen no such loss.
    pub(crate) fn lost_ms(&self) -> u64 {
        Sight::of(self).losses(None).first().map_or(0, |one| one.at_ms)
    }
}

/// Logs each loss once, as soon as it is certain. Never returns.
pub(super) async fn log(snapshots: Arc<Snapshots>) {
    let (state, mut decided) = (snapshots.log.state(), BTreeSet::new());
    loop {
        let index = state.index();
        let sight = Sight::of(&snapshots);
        decided.retain(|index| sight.emptied.iter().any(|one| one.index == *index));
        // The event of a shortened partition has a line of its own.
        for one in sight.emptied.iter().filter(|one| !one.is_shortened) {
            let returns = &sight.view.placement().returns;
            let is_open =
                |partition| returns.awaits(partition).is_some() || sight.is_returning(partition);
            if decided.contains(&one.index) || one.partitions.iter().any(is_open) {
                continue;
            }
            decided.insert(one.index);
            let lost: Vec<PartitionId> = sight.lost(one).collect();
            let has_some =
                |partition: &PartitionId| sight.known.restores.has_some(*partition, one.index);
            let what = if lost.iter().any(has_some) {
                "the ticks after their snapshots"
            } else {
                "all ticks"
            };
            if !lost.is_empty() {
                tracing::error!(
                    index = one.index,
                    "DATA LOST: {} partitions lost {what}, because only {} had a complete copy",
                    lost.len(),
                    one.report.node
                );
            }
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}
