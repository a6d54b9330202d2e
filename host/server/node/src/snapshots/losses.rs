//! Classifies the ticks of emptied partitions: being restored, restored, or lost.

use super::Snapshots;
use crate::log::{propose_note, wait};
use crate::query::lacks::Lacks;
use crate::replication::emptied::report;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;
use zepto_cluster::recovery::RecoveryStep;
use zepto_cluster::recovery::losses::Loss;
use zepto_cluster::topology::snapshots::Snapshots as Known;
use zepto_cluster::view::View;
use zepto_control::{Command, ControlLog};
use zepto_core::PartitionId;
use zepto_core::limits::LOSS_REPORTED_MS;
use zepto_core::partitions::Partitions;
use zepto_protocol::message::{Gaps, RecoveryReport};
use zepto_snapshot::manifest::CarriedLoss;

/// Longest time between two checks for losses.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// What a node knows about losses and restores at one moment.
struct Sight {
    view: Arc<View>,
    known: Arc<Known>,
    /// The losses that this node has seen, the newest first.
    emptied: Vec<Arc<Loss>>,
    /// The losses recorded in the control log, the newest first.
    recorded: Vec<Loss>,
    /// Whether this node is set up for automatic restore. If not, ticks count as lost until a part
    /// of a restore covers them.
    may_auto_restore: bool,
    now_ms: u64,
}

impl Sight {
    fn of(snapshots: &Snapshots) -> Self {
        let state = snapshots.log.state();
        // The view is published last, so all else is at least as new.
        let view = state.view();
        let mut emptied = snapshots.emptied.all();
        // Only the view tells whether an emptied partition awaits its ticks.
        emptied.retain(|one| one.index <= view.index());
        Self {
            recorded: snapshots.emptied.recorded(view.placement()),
            view,
            known: state.snapshots(),
            emptied,
            may_auto_restore: snapshots.may_auto_restore(),
            now_ms: snapshots.env.wall_ms(),
        }
    }

    /// The last entry that this node has seen emptying a partition.
    fn last_emptying(&self, partition: PartitionId) -> Option<&Loss> {
        self.emptied.iter().map(Arc::as_ref).find(|one| one.partitions.contains(partition))
    }

    fn is_returning(&self, partition: PartitionId) -> bool {
        let auto_restores = &self.view.placement().auto_restores;
        auto_restores.awaits(partition).is_some_and(|awaited| {
            let is_empty = !awaited.is_mixed || self.last_emptying(partition).is_some();
            auto_restores.parts_of(partition).next().is_some()
                || (self.may_auto_restore && is_empty)
        })
    }

    fn returning(&self) -> Partitions {
        let awaited = self.view.placement().auto_restores.awaited().map(|(partition, _)| partition);
        awaited.filter(|partition| self.is_returning(*partition)).collect()
    }

    /// The partitions whose ticks have not all been restored since an entry emptied them.
    fn lost<'a>(&'a self, one: &'a Loss) -> impl Iterator<Item = PartitionId> + 'a {
        one.partitions.iter().filter(move |partition| {
            self.last_emptying(*partition).is_some_and(|last| last.index == one.index)
                && !self.is_returning(*partition)
                && !self.known.restores.has_all(*partition, one.index)
        })
    }

    /// The losses of one partition or of all, the newest first. Those that the log does not record
    /// end after `age_ms`.
    fn losses(&self, of: Option<PartitionId>, age_ms: u64) -> Vec<Loss> {
        let since = self.view.placement().records_since().unwrap_or(u64::MAX);
        let narrowed = |one: &Loss, partitions: Partitions| {
            let is_lost = of.map_or(!partitions.is_empty(), |of| partitions.contains(of));
            let ticks = one.ticks.filter(|_| partitions == one.partitions);
            is_lost.then(|| Loss { partitions, ticks, ..one.clone() })
        };
        let is_concerned = |one: &&Loss| of.is_none_or(|of| one.partitions.contains(of));
        let returning = self.returning();
        let recorded = self
            .recorded
            .iter()
            .filter(is_concerned)
            .filter_map(|one| narrowed(one, one.partitions.without(&returning)));
        let seen = self.emptied.iter().map(Arc::as_ref).filter(is_concerned).filter(|one| {
            // Most queries ask for one symbol that has all its ticks.
            let is_back = of.is_some_and(|of| self.known.restores.has_all(of, one.index));
            one.index < since && self.now_ms.saturating_sub(one.at_ms) < age_ms && !is_back
        });
        recorded.chain(seen.filter_map(|one| narrowed(one, self.lost(one).collect()))).collect()
    }

    /// Gives losses the times of the record, which are the same on every node and after a restart.
    fn use_recorded_times(&self, losses: &mut [Loss]) {
        for told in self.view.placement().recovery.losses.iter().filter(|it| it.at_ms > 0) {
            let same = losses.iter_mut().filter(|loss| loss.index == told.index);
            same.for_each(|loss| loss.at_ms = told.at_ms);
        }
    }
}

impl Snapshots {
    /// The ticks that answers about a symbol of a table may lack, or answers about all symbols.
    pub(crate) fn gaps(&self, series: Option<(u16, String)>) -> Gaps {
        let sight = Sight::of(self);
        let assignments = &sight.view.placement().assignments;
        let (of, symbol) = match series {
            None => (None, None),
            Some((table, name)) => match self.log.state().symbol_id(&name) {
                Some(symbol) => (Some(sight.view.partition(table, symbol)), Some(symbol)),
                None => return Gaps::default(),
            },
        };
        let partitions = || of.map_or(0..assignments.len() as u32, |of| of.0..of.0 + 1);
        let returning = partitions().filter(|one| sight.is_returning(PartitionId(*one))).count();
        let began =
            partitions().filter_map(|one| Some(assignments.get(one as usize)?.base_epoch.0));
        // A partition counts only in its newest loss.
        let mut counted = BTreeSet::new();
        let mut lost = sight.losses(of, LOSS_REPORTED_MS);
        lost.retain(|loss| symbol.is_none_or(|id| id < loss.symbols() && !loss.times().is_empty()));
        let lost = lost.into_iter().filter_map(|mut loss| {
            let partitions = loss.partitions.iter().filter(|it| counted.insert(*it)).collect();
            loss.ticks.take_if(|_| partitions != loss.partitions);
            loss.partitions = partitions;
            let is_lost = of.map_or(!loss.partitions.is_empty(), |of| loss.partitions.contains(of));
            is_lost.then(|| report(&loss))
        });
        let lost = lost.collect();
        Gaps { lost, returning: returning as u32, generation: began.max().unwrap_or(0) }
    }

    /// What reads of one partition may lack, or reads of any.
    pub(crate) fn lacks(&self, of: Option<PartitionId>) -> Lacks {
        let sight = Sight::of(self);
        let mut losses = sight.losses(of, LOSS_REPORTED_MS);
        sight.use_recorded_times(&mut losses);
        let symbols = self.log.state().symbols_len();
        Lacks { returning: sight.returning(), losses, symbols, view: sight.view }
    }

    /// The losses that a snapshot of this moment carries.
    pub(super) fn carried_losses(&self) -> Vec<CarriedLoss> {
        let carried = |loss: Loss| {
            let times = loss.times();
            CarriedLoss { partitions: loss.partitions, from_ns: times.start, to_ns: times.end }
        };
        let losses = self.lacks(None).losses.into_iter();
        losses.filter(|loss| !loss.times().is_empty()).map(carried).collect()
    }

    /// The losses, the disks, and what `recover` would do.
    pub(crate) fn recovery(&self) -> RecoveryReport {
        let sight = Sight::of(self);
        let placement = sight.view.placement();
        RecoveryReport {
            index: placement.index,
            bits: placement.bits,
            losses: self.lacks(None).losses,
            disks: placement.reported_disks(),
            restored: placement.recovery.restored,
            forecast: placement.forecast_recovery(),
        }
    }

    /// When partitions last lost ticks that are not restored: milliseconds since 1970, UTC. Zero if
    /// this node has seen no such loss.
    pub(crate) fn lost_ms(&self) -> u64 {
        Sight::of(self).losses(None, u64::MAX).first().map_or(0, |one| one.at_ms)
    }
}

/// Logs each loss once, as soon as it is certain. The leader gives it a time in the record. Never
/// returns.
pub(super) async fn log(snapshots: Arc<Snapshots>) {
    let state = snapshots.log.state();
    let mut decided = BTreeSet::new();
    loop {
        let index = state.index();
        snapshots.emptied.count_symbols(|| state.symbols_len());
        let sight = Sight::of(&snapshots);
        decided.retain(|index| sight.emptied.iter().any(|one| one.index == *index));
        // The event of a shortened partition has a line of its own.
        for one in sight.emptied.iter().filter(|one| !one.is_shortened) {
            let auto_restores = &sight.view.placement().auto_restores;
            let is_open = |partition| {
                auto_restores.awaits(partition).is_some() || sight.is_returning(partition)
            };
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
                    one.nodes
                );
            }
        }
        let mut both =
            sight.view.placement().recovery.losses.iter().zip(sight.recorded.iter().rev());
        if let Some((_, &Loss { index, at_ms, ticks, .. })) = both.find(|(loss, _)| loss.at_ms == 0)
            && snapshots.log.is_leader()
        {
            let step = RecoveryStep::Describe { index, at_ms, ticks };
            propose_note(&snapshots.log, Command::Recovery(Box::new(step))).await;
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}
