//! Plans the moves that balance the members or relieve their disks, and ends jobs that have nothing
//! left to do. Runs at the leader of the log. The log decides, so two leaders do no harm.

use super::strategy::{Answer, Outcome, Plugin, Questions, Reason, untried};
use crate::balance::{Rest, Scope, is_settled, wave_within};
use crate::space::{Budget, PartitionBytes};
use crate::topology::jobs::{
    Ending, Job, JobId, Jobs, Move, Obstacle, Plan, PlannedMove, Purpose, Requester,
};
use crate::topology::strategy::{Change, Choice, State};
use crate::topology::{Balancing, Command, Placement, Topology};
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
    /// [`Topology::placed`].
    pub placed: u64,
    /// What the log knows about the strategy.
    pub strategy: &'a State,
    /// The strategy plugin of this node, if it has one.
    pub plugin: Option<Plugin>,
    /// The sizes of the partitions. They are needed only if [`Planner::needs_bytes`] says so.
    pub bytes: &'a PartitionBytes,
}

impl<'a> Inputs<'a> {
    /// What a leader without a strategy plugin knows.
    pub fn of(topology: &'a Topology, now_ms: u64) -> Self {
        let Topology { placement, jobs, balancing, placed, strategy, .. } = topology;
        let balancing = *balancing;
        let placed = *placed;
        let bytes = const { &PartitionBytes::new() };
        Self { placement, jobs, balancing, now_ms, placed, strategy, plugin: None, bytes }
    }
}

/// What the leader has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Propose this to the log.
    Propose(Command),
    /// Ask the strategy plugin, propose [`Planner::plan_for`] its answer, and then call
    /// [`Planner::concluded`].
    Ask(Reason),
}

/// Whether the last job to balance the members has ended with failed moves, and it is time to try
/// them again. Later jobs without moves do not count: a crash both fails moves and begins a refill.
fn has_failed_before(jobs: &Jobs, now_ms: u64) -> bool {
    let last =
        jobs.iter().rfind(|job| job.has_moves()).filter(|job| job.purpose == Purpose::Balance);
    last.is_some_and(|job| {
        let is_due = job.end.is_some_and(|end| now_ms >= end.at_ms + RETRY_AFTER_MS);
        is_due && !job.failed.is_empty() && job.changed == jobs.changed
    })
}

/// Whether an operator has begun or cancelled a job with moves.
fn is_of_operator(job: &Job) -> bool {
    let is_cancelled = job.end.is_some_and(|end| end.how == Ending::Cancelled);
    job.has_moves() && (job.purpose != Purpose::Balance || is_cancelled)
}

/// A plan of the leader.
fn balancing(input: &Inputs<'_>, moves: Vec<PlannedMove>) -> Plan {
    Plan {
        purpose: Purpose::Balance,
        asked_by: Requester::Cluster,
        why: String::new(),
        at_ms: input.now_ms,
        for_index: input.jobs.changed,
        leave: Vec::new(),
        parallel: 0,
        moves,
    }
}

/// The plan that takes copies from tight members, if one is due. Moves of any job relieve them,
/// too, so it waits for these.
fn relief(input: &Inputs<'_>) -> Option<Plan> {
    let Inputs { placement, jobs, now_ms, .. } = *input;
    let relieves = |one: &Move| {
        let assignment = placement.assignment(one.planned.partition);
        let holds_tight =
            assignment.is_some_and(|it| it.in_sync().any(|it| placement.is_tight(it)));
        holds_tight && !one.waits(now_ms)
    };
    if !placement.may_be_relieved() || jobs.open().any(|(_, one)| relieves(one)) {
        return None;
    }
    let recent =
        jobs.iter().filter(|job| job.end.is_none_or(|end| now_ms < end.at_ms + RETRY_AFTER_MS));
    let failed = recent.flat_map(|job| job.failed.values());
    let failed = failed.filter(|one| one.obstacle != Some(Obstacle::Gone)).map(|one| &one.planned);
    let moves = Budget::of(placement, input.bytes)?.relief(failed);
    (!moves.is_empty()).then(|| Plan { why: Plan::RELIEF.into(), ..balancing(input, moves) })
}

fn propose(plan: Plan) -> Effect {
    Effect::Propose(Command::Plan(Box::new(plan)))
}

/// What the built-in policy still has to do after the strategy's last plan.
#[derive(Debug)]
struct Sequel {
    rest: Rest,
    parallel: u16,
    /// The jobs that operators had begun or cancelled before. Any further job of an operator ends
    /// this follow-up work.
    of_operators: Vec<JobId>,
}

/// What the planner does after the strategy has failed.
#[derive(Clone, Copy, Debug)]
enum Fallback {
    /// The partitions stay where they are.
    Stay,
    /// The built-in policy moves them.
    BuiltIn,
}

/// The controller. A new leader begins with a new one.
#[derive(Debug, Default)]
pub struct Planner {
    /// When each running job was first seen.
    begun_ms: BTreeMap<JobId, u64>,
    /// The change of the shares that `choice`, `sequel` and `fallback` are about.
    changed: u64,
    /// What the strategy has decided at this leader.
    choice: Option<Choice>,
    sequel: Option<Sequel>,
    /// Set if the strategy has failed to answer.
    fallback: Option<Fallback>,
    questions: Questions,
    /// The last change of the shares after which nothing had to move.
    settled: u64,
}

impl Planner {
    /// Whether the next step may make a plan that counts [`Inputs::bytes`].
    pub fn needs_bytes(&self, placement: &Placement, jobs: &Jobs) -> bool {
        let may_plan = jobs.is_due() || self.sequel.is_some() || placement.may_be_relieved();
        placement.counts_bytes() && may_plan && jobs.open().all(|(_, one)| !one.has_begun())
    }

    /// Decides what to do next.
    pub fn step(&mut self, input: &Inputs<'_>) -> Option<Effect> {
        let Inputs { placement, jobs, now_ms, .. } = *input;
        self.begun_ms.retain(|id, _| jobs.get(*id).is_some_and(|job| job.end.is_none()));
        for job in jobs.running() {
            self.begun_ms.entry(job.id).or_insert(now_ms);
        }
        if core::mem::replace(&mut self.changed, jobs.changed) != jobs.changed {
            self.choice = None;
            self.sequel = None;
            self.fallback = None;
        }
        let is_over = |job: &&Job| job.purpose != Purpose::Balance && job.left(placement) == 0;
        if let Some(job) = jobs.running().find(is_over) {
            return Some(self.end(job, input));
        }
        if input.balancing == Balancing::Paused {
            return None;
        }
        if let Some(plan) = relief(input) {
            return Some(propose(plan));
        }
        if has_failed_before(jobs, now_ms) {
            return Some(Effect::Propose(Command::Balance { balancing: Balancing::Running }));
        }
        if let Some(choice) = &self.choice
            && *choice != input.strategy.choice
        {
            return Some(Effect::Propose(Command::Strategy(Change::Decided(choice.clone()))));
        }
        let Some(plugin) = input.plugin else { return self.next_wave(input) };
        let is_open = self.choice(input).is_none() && (jobs.is_due() || self.fallback.is_some());
        if is_open && self.fallback.is_none() {
            if placement.is_catching_up() {
                return None;
            }
        } else if let Some(effect) = self.next_wave(input) {
            // Built-in moves go first: calls of the strategy take seconds, and may follow each
            // other without a pause.
            return Some(effect);
        }
        self.questions.begin(jobs.changed, plugin).then(|| match is_open {
            true => Effect::Ask(Reason::Changed(jobs.trigger)),
            false if self.questions.is_new_revision() => Effect::Ask(Reason::Renewed),
            false => Effect::Ask(Reason::Again),
        })
    }

    /// The entry that carries out an answer of the strategy, if it needs one.
    pub fn plan_for(&self, answer: &Answer, input: &Inputs<'_>) -> Option<Command> {
        if !self.counts(answer, input) {
            return None;
        }
        let job = input.jobs.balance();
        let current = job.filter(|job| job.changed == self.changed);
        let is_own = |job: &Job| job.asked_by != Requester::Cluster && !job.open.is_empty();
        if answer.moves.is_empty() && current.is_some_and(is_own) {
            return None;
        }
        let mut moves = answer.with_rest(input.placement, input.jobs, self.earlier(input));
        moves.sort_by_key(|one| one.partition);
        let open = job.into_iter().flat_map(|job| job.open.values());
        let is_same = open.filter(|one| !one.has_begun()).map(|one| &one.planned).eq(&moves);
        if is_same && (current.is_some() || moves.is_empty()) {
            return None;
        }
        Some(Command::Plan(Box::new(Plan {
            asked_by: Requester::Plugin(answer.by.clone()),
            why: answer.why.clone(),
            parallel: answer.parallel,
            ..balancing(input, moves)
        })))
    }

    /// A question to the strategy has ended. `input` is what [`Self::plan_for`] has got, if it was
    /// called.
    pub fn concluded(&mut self, outcome: &Outcome, input: &Inputs<'_>) {
        let rest = match outcome {
            Outcome::Decided(answer) if self.counts(answer, input) => {
                self.choice = Some(answer.choice(self.changed, self.earlier(input)));
                Some((answer.rest, answer.parallel))
            }
            Outcome::Failed { stays } => {
                self.fallback = Some(if *stays { Fallback::Stay } else { Fallback::BuiltIn });
                None
            }
            Outcome::Decided(_) | Outcome::Postponed => None,
        };
        if let Some((rest, parallel)) = rest {
            let of_operators = input.jobs.iter().filter(|job| is_of_operator(job));
            let of_operators = of_operators.map(|job| job.id).collect();
            self.sequel = Some(Sequel { rest, parallel, of_operators });
        }
        if let Some(plugin) = input.plugin {
            self.questions.end(outcome, plugin.now);
        }
    }

    /// Whether an answer is carried out. It is not if the shares have changed meanwhile. And what
    /// an operator has decided holds, unless the strategy has a timer or is another revision.
    fn counts(&self, answer: &Answer, input: &Inputs<'_>) -> bool {
        let last = input.jobs.iter().rfind(|job| job.has_moves());
        let holds = last.is_some_and(|job| is_of_operator(job) && job.changed == self.changed);
        input.jobs.changed == self.changed
            && (!holds || answer.ask_again_ns > 0 || self.questions.is_new_revision())
    }

    /// What the strategy has decided about the last change of the shares, at any leader.
    fn choice<'a>(&'a self, input: &Inputs<'a>) -> Option<&'a Choice> {
        self.choice.as_ref().or(input.strategy.choice_for(input.jobs))
    }

    /// The choice that an answer adds to.
    fn earlier<'a>(&'a self, input: &Inputs<'a>) -> Option<&'a Choice> {
        self.choice(input).filter(|_| !self.questions.is_new_revision())
    }

    /// Plans the next moves of the built-in policy, or ends its job.
    fn next_wave(&mut self, input: &Inputs<'_>) -> Option<Effect> {
        let Inputs { placement, jobs, .. } = *input;
        self.sequel.take_if(|sequel| {
            jobs.iter().any(|job| is_of_operator(job) && !sequel.of_operators.contains(&job.id))
        });
        let changed = jobs.changed;
        let balance = jobs.balance();
        let is_busy = balance.is_some_and(|job| !job.open.is_empty() && job.changed == changed);
        if is_busy || (self.settled == changed && self.sequel.is_none() && balance.is_none()) {
            return None;
        }
        if placement.is_catching_up() {
            // Wait for restarted members to catch up: afterwards, fewer ticks have to move.
            return None;
        }
        if !jobs.is_due() && self.sequel.is_none() {
            // No new plan is due. Only end the balancing job once it has no open moves.
            return balance.filter(|job| job.open.is_empty()).map(|job| self.end(job, input));
        }
        if placement.awaits_space_reports() {
            return None;
        }
        let (rest, parallel) =
            self.sequel.as_ref().map_or((Rest::Stays, 0), |sequel| (sequel.rest, sequel.parallel));
        let nothing = BTreeMap::new();
        let scope = match (self.choice(input), self.fallback) {
            (Some(Choice { named, .. }), _) => Scope::Rest { rest, named, moves: &[] },
            (None, Some(Fallback::Stay)) => Scope::Rest { rest, named: &nothing, moves: &[] },
            (None, _) => Scope::All,
        };
        let moves =
            untried(wave_within(placement, scope, Budget::of(placement, input.bytes)), jobs);
        // Pending moves of an earlier plan do not begin any more. This plan replaces them.
        let has_outdated = balance.is_some_and(|job| !job.open.values().all(Move::has_begun));
        if !moves.is_empty() || has_outdated {
            return Some(propose(Plan { parallel, ..balancing(input, moves) }));
        }
        let may_lack_room = placement.counts_bytes() && is_settled(placement);
        if (scope != Scope::All || may_lack_room) && jobs.is_due() && balance.is_none() {
            // Record that nothing moves, with an empty plan like an operator's. A new member is not
            // ready until the log has a decision.
            let for_index = input.placed;
            return Some(propose(Plan {
                purpose: Purpose::Plan,
                for_index,
                ..balancing(input, moves)
            }));
        }
        if !is_settled(placement) {
            return None;
        }
        match balance {
            Some(job) if job.open.is_empty() => {
                self.sequel = None;
                Some(self.end(job, input))
            }
            Some(_) => None,
            None => {
                self.settled = changed;
                self.sequel = None;
                None
            }
        }
    }

    fn end(&self, job: &Job, input: &Inputs<'_>) -> Effect {
        let begun_ms = self.begun_ms.get(&job.id).copied().unwrap_or_default();
        let at_ms = input.now_ms;
        let changed = input.jobs.changed;
        Effect::Propose(Command::EndJob { job: job.id, begun_ms, at_ms, changed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::{Applied, AssignmentChange, ChangeKind};
    use zepto_abi::{Incarnation, NodeId};
    use zepto_core::limits::MOVE_ATTEMPTS;

    /// Two members with one copy of each partition. The first has all of them.
    fn unbalanced() -> Topology {
        let mut topology = Topology::empty();
        apply(&mut topology, &Command::Bootstrap { cluster: 7, bits: 4, copies: 1 });
        apply(&mut topology, &Command::Upgrade { version: zepto_core::version::Version::NEWEST });
        for (name, node) in [("a", NodeId(1)), ("b", NodeId(2))] {
            apply(&mut topology, &Command::test_join(name));
            apply(&mut topology, &Command::Activate { node, incarnation: Incarnation(1) });
        }
        topology
    }

    fn apply(topology: &mut Topology, command: &Command) {
        let applied = topology.apply(topology.placement.index + 1, 1, command);
        assert!(matches!(applied, Applied::Changed(_)), "{command:?}");
    }

    fn change(topology: &mut Topology, changes: Vec<AssignmentChange>) {
        apply(topology, &Command::Change { node: NodeId(1), incarnation: Incarnation(1), changes });
    }

    fn step(planner: &mut Planner, topology: &Topology, now_ms: u64) -> Option<Effect> {
        planner.step(&Inputs::of(topology, now_ms))
    }

    /// Proposes what the planner wants, and returns the number of planned moves.
    fn plan(planner: &mut Planner, topology: &mut Topology) -> usize {
        match step(planner, topology, 5) {
            Some(Effect::Propose(command @ Command::Plan(_))) => apply(topology, &command),
            other => panic!("{other:?}"),
        }
        let begin = topology.jobs.to_begin(&topology.placement, NodeId(1), 5, 100);
        assert_eq!(begin.len(), topology.jobs.open().count());
        begin.len()
    }

    #[test]
    fn pending_moves_follow_every_change() {
        let mut planner = Planner::default();
        let mut topology = unbalanced();
        assert_eq!(plan(&mut planner, &mut topology), 8);
        // The same moves are still right.
        apply(&mut topology, &Command::Zone { node: NodeId(2), zone: "r".into() });
        assert_eq!(plan(&mut planner, &mut topology), 8);
        // No move is right any more.
        apply(&mut topology, &Command::Weight { node: NodeId(2), weight: 0 });
        assert_eq!(plan(&mut planner, &mut topology), 0);
        let end = step(&mut planner, &topology, 5);
        assert!(matches!(end, Some(Effect::Propose(Command::EndJob { .. }))), "{end:?}");
    }

    #[test]
    fn failed_moves_are_tried_again_later() {
        assert_failed_moves_are_tried_again(|_| ());
    }

    #[test]
    fn later_refill_does_not_hide_failed_moves() {
        assert_failed_moves_are_tried_again(|topology| {
            // For one entry, the copies that are being filled count as missing.
            topology.placement.copies = 2;
            let name = format!("n{}", topology.placement.index);
            apply(topology, &Command::test_join(&name));
            topology.placement.copies = 1;
            assert_eq!(topology.jobs.iter().next_back().unwrap().purpose, Purpose::Refill);
        });
    }

    fn assert_failed_moves_are_tried_again(during_attempt: impl Fn(&mut Topology)) {
        let mut planner = Planner::default();
        let mut topology = unbalanced();
        plan(&mut planner, &mut topology);
        for _ in 0..MOVE_ATTEMPTS {
            let begun = topology.jobs.to_begin(&topology.placement, NodeId(1), 5, 100);
            change(&mut topology, begun);
            during_attempt(&mut topology);
            let moves = topology.jobs.open().map(|(_, one)| one.planned.partition);
            let given_up = moves.map(|partition| AssignmentChange {
                partition,
                epoch: topology.placement.assignments[partition.0 as usize].epoch,
                what: ChangeKind::GiveUp(NodeId(2), Obstacle::TooSlow),
            });
            let given_up = given_up.collect();
            change(&mut topology, given_up);
        }
        for _ in 0..topology.jobs.running().count() {
            let Some(Effect::Propose(end)) = step(&mut planner, &topology, 5) else { panic!() };
            apply(&mut topology, &end);
        }
        assert_eq!(step(&mut planner, &topology, RETRY_AFTER_MS), None);
        let retry = step(&mut planner, &topology, RETRY_AFTER_MS + 5);
        let Some(Effect::Propose(retry)) = retry else { panic!("{retry:?}") };
        apply(&mut topology, &retry);
        assert_eq!(plan(&mut planner, &mut topology), 8);
    }
}
