//! Plans the moves that balance the members, and ends jobs that have nothing left to do. Runs at
//! the leader of the log. The log decides, so two leaders do no harm.

use crate::balance::{Scope, is_settled, wave};
use crate::topology::jobs::{
    Job, JobId, Jobs, Move, Plan, PlannedMove, Purpose, Requester, Trigger,
};
use crate::topology::{Balancing, Command, Placement};
use std::collections::BTreeMap;

/// Pause after which failed moves are tried again, in milliseconds.
const RETRY_AFTER_MS: u64 = 600_000;

/// What the leader knows when it decides.
#[derive(Clone, Copy, Debug)]
pub struct Inputs<'a> {
    /// The newest placement.
    pub placement: &'a Placement,
    /// The jobs.
    pub jobs: &'a Jobs,
    /// Whether an operator has paused the balancing.
    pub balancing: Balancing,
    /// Milliseconds since 1970, UTC.
    pub now_ms: u64,
    /// Whether a strategy plugin is to be asked.
    pub has_strategy: bool,
}

/// What the leader has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Propose this to the log.
    Propose(Command),
    /// Ask the strategy plugin for a plan, then call [`Planner::answered`].
    Ask(Trigger),
}

/// Whether the last job to balance the members has ended with failed moves, and it is time to try
/// them again.
fn has_failed_before(jobs: &Jobs, now_ms: u64) -> bool {
    let last = jobs.iter().next_back().filter(|job| job.purpose == Purpose::Balance);
    last.is_some_and(|job| {
        let is_due = job.end.is_some_and(|end| now_ms >= end.at_ms + RETRY_AFTER_MS);
        is_due && !job.failed.is_empty() && job.changed == jobs.changed
    })
}

/// The controller. A new leader begins with a new one.
#[derive(Debug, Default)]
pub struct Planner {
    /// When each running job was first seen.
    begun_ms: BTreeMap<JobId, u64>,
    /// The last change of the shares about which the strategy plugin was asked, and whether it has
    /// decided.
    answered: Option<(u64, bool)>,
    /// The last change of the shares after which nothing had to move.
    settled: u64,
}

impl Planner {
    /// The strategy plugin was asked. If it has not decided, the built-in policy does.
    pub fn answered(&mut self, changed: u64, has_decided: bool) {
        self.answered = Some((changed, has_decided));
    }

    /// Decides what to do next.
    pub fn step(&mut self, input: &Inputs<'_>) -> Option<Effect> {
        let Inputs { placement, jobs, now_ms, .. } = *input;
        self.begun_ms.retain(|id, _| jobs.get(*id).is_some_and(|job| job.end.is_none()));
        for job in jobs.running() {
            self.begun_ms.entry(job.id).or_insert(now_ms);
        }
        let is_over = |job: &&Job| job.purpose != Purpose::Balance && job.left(placement) == 0;
        if let Some(job) = jobs.running().find(is_over) {
            return Some(self.end(job, input));
        }
        let changed = jobs.changed;
        if input.balancing == Balancing::Running && has_failed_before(jobs, now_ms) {
            return Some(Effect::Propose(Command::Balance { balancing: Balancing::Running }));
        }
        let balance = jobs.balance();
        let is_busy = balance.is_some_and(|job| !job.open.is_empty() && job.changed == changed);
        if input.balancing == Balancing::Paused || is_busy || self.settled == changed {
            return None;
        }
        if placement.is_catching_up() {
            // Once these copies are in sync, fewer ticks have to move.
            return None;
        }
        if !jobs.is_due() {
            // An operator's plan holds instead.
            return balance.filter(|job| job.open.is_empty()).map(|job| self.end(job, input));
        }
        let answered = self.answered.filter(|(asked, _)| *asked == changed);
        if input.has_strategy && answered.is_none() {
            return Some(Effect::Ask(jobs.trigger));
        }
        let is_decided = answered.is_some_and(|(_, has_decided)| has_decided);
        let scope = if is_decided { Scope::Pinned } else { Scope::All };
        let is_tried = |one: &PlannedMove| {
            balance.is_some_and(|job| {
                job.failed.contains_key(&one.partition)
                    || job.open.get(&one.partition).is_some_and(Move::has_begun)
            })
        };
        let mut moves = wave(placement, scope);
        moves.retain(|one| !is_tried(one));
        // Pending moves of an earlier plan do not begin any more. This plan replaces them.
        let has_outdated = balance.is_some_and(|job| !job.open.values().all(Move::has_begun));
        if !moves.is_empty() || has_outdated {
            let plan = Plan {
                purpose: Purpose::Balance,
                asked_by: Requester::Cluster,
                why: String::new(),
                at_ms: now_ms,
                for_index: changed,
                leave: Vec::new(),
                parallel: 0,
                moves,
            };
            return Some(Effect::Propose(Command::Plan(Box::new(plan))));
        }
        if !is_settled(placement) {
            return None;
        }
        match balance {
            Some(job) if job.open.is_empty() => Some(self.end(job, input)),
            Some(_) => None,
            None => {
                self.settled = changed;
                None
            }
        }
    }

    fn end(&self, job: &Job, input: &Inputs<'_>) -> Effect {
        let begun_ms = self.begun_ms.get(&job.id).copied().unwrap_or_default();
        let (at_ms, changed) = (input.now_ms, input.jobs.changed);
        Effect::Propose(Command::EndJob { job: job.id, begun_ms, at_ms, changed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MOVE_ATTEMPTS;
    use crate::topology::jobs::Obstacle;
    use crate::topology::{Applied, AssignmentChange, ChangeKind, Topology};
    use crate::version::Version;
    use zepto_abi::{Incarnation, NodeId};

    /// Two members with one copy of each partition. The first has all of them.
    fn unbalanced() -> Topology {
        let mut topology = Topology::empty();
        apply(&mut topology, &Command::Bootstrap { cluster: 7, bits: 4, copies: 1 });
        apply(&mut topology, &Command::Upgrade { version: Version::JOBS });
        for (name, node) in [("a", NodeId(1)), ("b", NodeId(2))] {
            let join = Command::Join {
                name: name.into(),
                incarnation: Incarnation(1),
                address: "h:1".into(),
                shards: 1,
                weight: 100,
                zone: String::new(),
            };
            apply(&mut topology, &join);
            apply(&mut topology, &Command::Activate { node, incarnation: Incarnation(1) });
        }
        topology
    }

    fn apply(topology: &mut Topology, command: &Command) {
        let applied = topology.apply(topology.placement.index + 1, 1, command);
        assert!(matches!(applied, Applied::Changed(_)), "{command:?}");
    }

    fn change(topology: &mut Topology, changes: Vec<AssignmentChange>) {
        let (node, incarnation) = (NodeId(1), Incarnation(1));
        apply(topology, &Command::Change { node, incarnation, changes });
    }

    fn step(
        planner: &mut Planner,
        topology: &Topology,
        now_ms: u64,
        strategy: bool,
    ) -> Option<Effect> {
        planner.step(&Inputs {
            placement: &topology.placement,
            jobs: &topology.jobs,
            balancing: topology.balancing,
            now_ms,
            has_strategy: strategy,
        })
    }

    /// Proposes what the planner wants, and returns the number of planned moves.
    fn plan(planner: &mut Planner, topology: &mut Topology, strategy: bool) -> usize {
        match step(planner, topology, 5, strategy) {
            Some(Effect::Propose(command @ Command::Plan(_))) => apply(topology, &command),
            other => panic!("{other:?}"),
        }
        let begin = topology.jobs.to_begin(&topology.placement, NodeId(1), 5, 100);
        assert_eq!(begin.len(), topology.jobs.open().count());
        begin.len()
    }

    #[test]
    fn pending_moves_follow_every_change() {
        let (mut planner, mut topology) = (Planner::default(), unbalanced());
        assert_eq!(plan(&mut planner, &mut topology, false), 8);
        // The same moves are still right.
        apply(&mut topology, &Command::Zone { node: NodeId(2), zone: "r".into() });
        assert_eq!(plan(&mut planner, &mut topology, false), 8);
        // No move is right any more.
        apply(&mut topology, &Command::Weight { node: NodeId(2), weight: 0 });
        assert_eq!(plan(&mut planner, &mut topology, false), 0);
        let end = step(&mut planner, &topology, 5, false);
        assert!(matches!(end, Some(Effect::Propose(Command::EndJob { .. }))), "{end:?}");
    }

    #[test]
    fn built_in_policy_decides_when_the_strategy_does_not() {
        let (mut planner, mut topology) = (Planner::default(), unbalanced());
        let ask = step(&mut planner, &topology, 5, true);
        assert!(matches!(ask, Some(Effect::Ask(Trigger::Joined(NodeId(2))))), "{ask:?}");
        planner.answered(topology.jobs.changed, true);
        assert_eq!(step(&mut planner, &topology, 5, true), None, "it wants no moves");
        let mut planner = Planner::default();
        planner.answered(topology.jobs.changed, false);
        assert_eq!(plan(&mut planner, &mut topology, true), 8);
    }

    #[test]
    fn failed_moves_are_tried_again_later() {
        let (mut planner, mut topology) = (Planner::default(), unbalanced());
        plan(&mut planner, &mut topology, false);
        for _ in 0..MOVE_ATTEMPTS {
            let begun = topology.jobs.to_begin(&topology.placement, NodeId(1), 5, 100);
            change(&mut topology, begun);
            let moves = topology.jobs.open().map(|(_, one)| one.planned.partition);
            let given_up = moves.map(|partition| AssignmentChange {
                partition,
                epoch: topology.placement.assignments[partition.0 as usize].epoch,
                what: ChangeKind::GiveUp(NodeId(2), Obstacle::TooSlow),
            });
            let given_up = given_up.collect();
            change(&mut topology, given_up);
        }
        let Some(Effect::Propose(end)) = step(&mut planner, &topology, 5, false) else { panic!() };
        apply(&mut topology, &end);
        assert_eq!(step(&mut planner, &topology, RETRY_AFTER_MS, false), None);
        let retry = step(&mut planner, &topology, RETRY_AFTER_MS + 5, false);
        let Some(Effect::Propose(retry)) = retry else { panic!("{retry:?}") };
        apply(&mut topology, &retry);
        assert_eq!(plan(&mut planner, &mut topology, false), 8);
    }
}
