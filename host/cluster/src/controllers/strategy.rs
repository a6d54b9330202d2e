//! The parts of the [planner](super::jobs) that concern a migration strategy: when it is asked,
//! what its answer means, whether it may be called, and what it is told about its moves.

use crate::balance::{Rest, Scope, wave};
use crate::topology::Placement;
use crate::topology::jobs::{JobId, Jobs, Move, Obstacle, PlannedMove, Requester, Trigger};
use crate::topology::strategy::{Call, Choice, State};
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_abi::{NodeId, PartitionId};
use zepto_core::backoff::Backoff;
use zepto_core::time::Nanos;

/// Pauses after failures.
const PAUSES: Backoff =
    Backoff { first: Duration::from_secs(2), longest: Duration::from_secs(300) };
/// Pause after a question that was postponed.
const POSTPONE_FOR: Duration = Duration::from_secs(1);
/// Least time between two batches of results. For a native strategy, each takes two log entries.
const TELL_EVERY: Duration = Duration::from_secs(1);

/// The strategy plugin of a node, at a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Plugin {
    /// The time at which this state was read.
    pub now: Nanos,
    /// Grows whenever the plugin's version or configuration changes.
    pub revision: u64,
    /// Grows with each restart.
    pub restarts: u64,
}

/// Why the leader asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The members' shares have changed, and the strategy has not decided about that.
    Changed(Trigger),
    /// The plugin is another version, or has another configuration.
    Renewed,
    /// The strategy's timer has expired, the plugin has restarted, or the leader is new.
    Again,
}

/// A valid plan of the strategy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// The name of the plugin.
    pub by: String,
    /// Its moves, with those that [stay](PlannedMove::stays).
    pub moves: Vec<PlannedMove>,
    /// What the strategy leaves to the built-in policy.
    pub rest: Rest,
    /// Its reason, or empty.
    pub why: String,
    /// Moves that a node may carry out at a time; zero for the default.
    pub parallel: u16,
    /// The strategy wants to be asked again after this time, unless that is zero.
    pub ask_again_ns: u64,
}

impl Answer {
    /// Its moves and the first ones of the built-in policy, after its `earlier` answers.
    pub fn with_rest(
        &self,
        placement: &Placement,
        jobs: &Jobs,
        earlier: Option<&Choice>,
    ) -> Vec<PlannedMove> {
        let mut moves: Vec<_> = self.moves.iter().filter(|one| !one.stays()).copied().collect();
        let named = &self.choice(jobs.changed, earlier).named;
        let rest = wave(placement, Scope::Rest { rest: self.rest, named, moves: &moves });
        moves.extend(untried(rest, jobs));
        moves
    }

    /// What the strategy has decided, with this answer.
    pub(super) fn choice(&self, changed: u64, earlier: Option<&Choice>) -> Choice {
        let mut named = earlier.map(|choice| choice.named.clone()).unwrap_or_default();
        named.extend(self.moves.iter().map(|one| (one.partition, one.role)));
        Choice { changed, named }
    }
}

/// The moves without those that have begun or failed in the job that balances the members.
pub(super) fn untried(mut moves: Vec<PlannedMove>, jobs: &Jobs) -> Vec<PlannedMove> {
    if let Some(job) = jobs.balance() {
        moves.retain(|PlannedMove { partition, .. }| {
            !job.failed.contains_key(partition)
                && !job.open.get(partition).is_some_and(Move::has_begun)
        });
    }
    moves
}

/// How a request to the strategy for a plan has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// With a plan, which the log has taken.
    Decided(Answer),
    /// Without a plan.
    Failed {
        /// Whether nothing moves then. Otherwise the built-in policy decides.
        stays: bool,
    },
    /// The request has to be repeated, through no fault of the strategy.
    Postponed,
}

/// Decides when the strategy is asked.
#[derive(Debug, Default)]
pub(super) struct Questions {
    /// The change of the shares, and the plugin, at the last question.
    last: Option<(u64, Plugin)>,
    /// The revision that has answered last; before that, the one that was asked first.
    revision: u64,
    /// When to ask even if nothing changes.
    due: Option<Nanos>,
    /// Failures in a row.
    failures: u32,
}

impl Questions {
    /// Whether to ask now.
    pub fn begin(&mut self, changed: u64, plugin: Plugin) -> bool {
        match self.last {
            None => self.revision = plugin.revision,
            Some((_, last)) if last.revision != plugin.revision => self.failures = 0,
            Some((last, _)) if last != changed => {}
            // Ask again after a restart of the plugin, but keep the backoff after a failure: the
            // failed call may have caused the restart.
            Some((_, last)) if last.restarts != plugin.restarts && self.failures == 0 => {}
            Some(_) if self.due.is_some_and(|due| due <= plugin.now) => {}
            Some(_) => return false,
        }
        self.last = Some((changed, plugin));
        self.due = None;
        true
    }

    /// The question has ended.
    pub fn end(&mut self, outcome: &Outcome, now: Nanos) {
        self.due = match outcome {
            Outcome::Decided(Answer { ask_again_ns, .. }) => {
                self.failures = 0;
                self.revision = self.last.map_or(self.revision, |(_, plugin)| plugin.revision);
                (*ask_again_ns > 0).then(|| Nanos(now.0.saturating_add(*ask_again_ns)))
            }
            Outcome::Failed { .. } => {
                let pause = PAUSES.whole_pause(self.failures);
                self.failures = self.failures.saturating_add(1);
                Some(now.after(pause))
            }
            Outcome::Postponed => Some(now.after(POSTPONE_FOR)),
        };
    }

    /// Whether the last question went to a revision that has not answered before.
    pub fn is_new_revision(&self) -> bool {
        self.last.is_some_and(|(_, plugin)| plugin.revision != self.revision)
    }
}

/// Whether a node may call a native strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// The node may call the strategy, once the log has recorded the call.
    Free,
    /// Not until the call of another node has returned, or that node is declared dead.
    Busy,
    /// No: this node has ended during a call.
    Suspended(NodeId),
}

impl Access {
    /// The access for a call.
    pub fn of(call: &Call, state: &State, placement: &Placement) -> Self {
        match state.call_of(&call.sha256).filter(|open| *open != call) {
            None => Self::Free,
            Some(open) if open.has_ended_node(placement) => Self::Suspended(open.node),
            Some(_) => Self::Busy,
        }
    }
}

/// How a move has ended. A move that was cancelled or replaced has no obstacle.
pub type MoveResult = (PartitionId, Result<(), Option<Obstacle>>);

/// Finds out which moves of the strategy are over.
#[derive(Debug, Default)]
pub struct Results {
    /// The moves whose end the strategy does not know.
    watched: BTreeMap<PartitionId, JobId>,
    quiet_until: Nanos,
}

impl Results {
    /// What to tell the strategy now. It is returned again until [`Self::forget`].
    pub fn due(&mut self, jobs: &Jobs, now: Nanos) -> Vec<MoveResult> {
        for job in jobs.running().filter(|job| matches!(job.asked_by, Requester::Plugin(_))) {
            self.watched.extend(job.open.keys().map(|partition| (*partition, job.id)));
        }
        if now < self.quiet_until {
            return Vec::new();
        }
        let ended = self.watched.iter().filter_map(|(partition, id)| {
            let Some(job) = jobs.get(*id) else { return Some((*partition, Err(None))) };
            if job.open.contains_key(partition) {
                return None;
            }
            let is_done = job.done.iter().any(|done| done.partition == *partition);
            let obstacle = job.failed.get(partition).and_then(|one| one.obstacle);
            Some((*partition, if is_done { Ok(()) } else { Err(obstacle) }))
        });
        let ended: Vec<MoveResult> = ended.collect();
        if !ended.is_empty() {
            self.quiet_until = now.after(TELL_EVERY);
        }
        ended
    }

    /// These results need not be told any more.
    pub fn forget(&mut self, results: &[MoveResult]) {
        for (partition, _) in results {
            self.watched.remove(partition);
        }
    }
}
