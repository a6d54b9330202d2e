//! Tests of a leader with a migration strategy.

use super::*;
use crate::controllers::strategy::{Access, Answer, Outcome, Plugin, Reason, Results};
use crate::forecast::Forecast;
use crate::topology::jobs::{Plan, Purpose, Trigger};
use crate::topology::strategy::{Call, Change};
use zepto_core::time::Nanos;

const SECOND: u64 = 1_000_000_000;
const FAILS: Outcome = Outcome::Failed { stays: false };
const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);
const D: NodeId = NodeId(4);

/// A cluster whose leader has a strategy.
struct Led {
    log: Log,
    plugin: Plugin,
}

impl Led {
    /// Three members with their shares of 64 partitions in two copies.
    fn new() -> Self {
        let mut log = Log::new(6, 2);
        for name in ["a", "b", "c"] {
            log.join(name, 1);
            log.balance();
        }
        let mut led = Self { log, plugin: Plugin::default() };
        led.settle(&says(Rest::Stays, &[]));
        led
    }

    /// Lets the leader decide, and ends its questions with `outcome`. Returns their reasons.
    fn lead(&mut self, outcome: &Outcome) -> Vec<Reason> {
        let mut reasons = Vec::new();
        for _ in 0..20 {
            let Log(topology, planner) = &mut self.log;
            let inputs = Inputs { plugin: Some(self.plugin), ..Inputs::of(topology, 1) };
            let command = match planner.step(&inputs) {
                None => return reasons,
                Some(Effect::Propose(command)) => Some(command),
                Some(Effect::Ask(reason)) => {
                    reasons.push(reason);
                    let plan = match outcome {
                        Outcome::Decided(answer) => planner.plan_for(answer, &inputs),
                        _ => None,
                    };
                    planner.concluded(outcome, &inputs);
                    plan
                }
            };
            if let Some(command) = command {
                assert!(command.since() <= self.log.0.version, "{command:?}");
                assert!(self.log.run(&command), "{command:?}");
            }
        }
        panic!("the leader never rests");
    }

    /// The same until all moves are done.
    fn settle(&mut self, outcome: &Outcome) -> Vec<Reason> {
        let mut reasons = Vec::new();
        for _ in 0..200 {
            reasons.extend(self.lead(outcome));
            if !self.log.carry_out() {
                return reasons;
            }
        }
        panic!("the moves never end");
    }

    fn after(&mut self, seconds: u64) -> &mut Self {
        self.plugin.now.0 += seconds * SECOND;
        self
    }

    fn new_leader(&mut self) -> &mut Self {
        self.log.1 = Planner::default();
        self
    }

    fn assignments(&self) -> Vec<Assignment> {
        self.log.0.placement.assignments.clone()
    }

    /// Moves, or stays, that put the first partitions on a member.
    fn first_to(&self, count: u32, to: NodeId) -> Vec<PlannedMove> {
        let from = |partition| owner_of(&self.log.0.placement, partition).unwrap();
        let planned = |partition| PlannedMove::new(partition, from(partition), to, Role::Owner);
        (0..count).map(PartitionId).map(planned).collect()
    }

    fn has_first(&self, count: u32, node: NodeId) -> bool {
        self.first_to(count, node).iter().all(PlannedMove::stays)
    }
}

fn answer(rest: Rest, moves: &[PlannedMove]) -> Answer {
    Answer { by: "s".into(), moves: moves.to_vec(), rest, ..Answer::default() }
}

fn says(rest: Rest, moves: &[PlannedMove]) -> Outcome {
    Outcome::Decided(answer(rest, moves))
}

/// The same, and "ask again in five seconds".
fn repeats(rest: Rest, moves: &[PlannedMove]) -> Outcome {
    Outcome::Decided(Answer { ask_again_ns: 5 * SECOND, ..answer(rest, moves) })
}

fn real(mut moves: Vec<PlannedMove>) -> Vec<PlannedMove> {
    moves.retain(|one| !one.stays());
    moves
}

#[test]
fn failed_strategy_is_asked_again_with_growing_pauses() {
    let mut led = Led::new();
    assert_eq!(led.new_leader().lead(&repeats(Rest::Stays, &[])), [Reason::Again]);
    for pause in [5, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300] {
        assert_eq!(led.after(pause - 1).lead(&FAILS), [], "{pause}");
        assert_eq!(led.after(1).lead(&FAILS), [Reason::Again], "{pause}");
        led.plugin.restarts += 1;
    }
    assert_eq!(led.after(300).lead(&repeats(Rest::Stays, &[])).len(), 1);
    assert_eq!(led.after(5).lead(&FAILS).len(), 1);
    assert_eq!(led.after(2).lead(&says(Rest::Stays, &[])).len(), 1);
    assert_eq!(led.after(1000).lead(&FAILS), []);
}

#[test]
fn restarted_or_changed_strategy_is_asked_at_once() {
    let mut led = Led::new();
    led.plugin.restarts += 1;
    assert_eq!(led.lead(&FAILS), [Reason::Again]);
    led.plugin.revision += 1;
    assert_eq!(led.lead(&FAILS), [Reason::Renewed]);
}

#[test]
fn empty_plan_moves_only_what_is_needed() {
    let mut led = Led::new();
    let nothing = says(Rest::Stays, &[]);
    let before = led.assignments();
    led.log.join("d", 1);
    assert_eq!(led.settle(&nothing), [Reason::Changed(Trigger::Joined(D))]);
    assert_eq!(awaited(&led.log.0.placement, D, &led.log.guide()), 0, "d is ready");
    assert_eq!(led.new_leader().settle(&FAILS), [Reason::Again]);
    assert_eq!(led.assignments(), before);

    led.log.run(&Command::Pin { partition: PartitionId(0), node: D });
    led.settle(&nothing);
    assert_eq!(led.log.held(D), (1, 1));
    let incarnation = Incarnation(1);
    led.log.run(&Command::Leave { node: A, incarnation });
    led.settle(&nothing);
    assert_eq!(led.log.held(A), (0, 0));
    led.log.run(&Command::DeclareDead { node: B, incarnation });
    led.settle(&nothing);
    assert_eq!((led.log.held(NodeId(3)).1, led.log.held(D).1), (64, 64));
}

#[test]
fn plan_holds_when_the_next_leader_has_no_answer() {
    let mut led = Led::new();
    led.log.join("d", 1);
    led.lead(&says(Rest::Stays, &led.first_to(3, D)));
    led.new_leader().settle(&FAILS);
    assert_eq!(led.log.held(D), (3, 3));
}

#[test]
fn failure_moves_nothing_if_the_strategy_says_so() {
    let mut led = Led::new();
    led.log.join("d", 1);
    led.settle(&Outcome::Postponed);
    led.after(1).settle(&Outcome::Failed { stays: true });
    assert_eq!((led.log.held(D), led.log.0.jobs.is_due()), ((0, 0), false));
    let plan = says(Rest::Stays, &led.first_to(3, D));
    assert_eq!(led.after(2).settle(&plan), [Reason::Changed(Trigger::Joined(D))]);
    assert_eq!(led.log.held(D), (3, 3));
    led.log.join("e", 1);
    led.settle(&FAILS);
    assert!(is_balanced(&led.log.0.placement), "otherwise the built-in policy decides");
}

#[test]
fn late_answer_ends_the_moves_of_the_built_in_policy() {
    let mut led = Led::new();
    led.log.join("d", 1);
    led.lead(&FAILS);
    assert_eq!(led.log.0.jobs.open().count(), 16);
    led.after(2).settle(&says(Rest::Stays, &[]));
    assert_eq!((led.log.held(D), led.log.0.jobs.running().count()), ((0, 0), 0));
}

#[test]
fn copies_are_evened_out_on_request() {
    let mut led = Led::new();
    led.log.join("d", 1);
    led.settle(&says(Rest::Copies, &led.first_to(3, D)));
    assert_eq!(led.log.held(D), (3, 32));
}

#[test]
fn rest_is_balanced_around_the_moves_of_the_strategy() {
    let mut led = Led::new();
    led.log.join("d", 1);
    let plan = answer(Rest::Balanced, &led.first_to(12, A));
    let shown = plan.with_rest(&led.log.0.placement, &led.log.0.jobs, None);
    let then = Forecast::of_moves(led.log.0.placement.clone(), &shown).after;
    led.settle(&Outcome::Decided(plan));
    assert!(led.has_first(12, A) && is_balanced(&led.log.0.placement));
    assert!(then.owned_by(D).eq(led.log.0.placement.owned_by(D)));
}

#[test]
fn waiting_moves_stay_until_a_plan_replaces_them() {
    let mut led = Led::new();
    let mut moves = real(led.first_to(8, A));
    moves.iter_mut().for_each(|one| one.not_before_ms = 1000);
    led.new_leader().settle(&repeats(Rest::Stays, &moves));
    let job = led.log.0.jobs.balance().unwrap();
    assert_eq!(job.reason(&led.log.0.placement), "the strategy was asked again");
    let left = |now_ms| awaited(&led.log.0.placement, A, &Guide { now_ms, ..led.log.guide() });
    assert_eq!([left(999), left(1000)], [0, moves.len()], "a is ready while they wait");
    let index = led.log.0.placement.index;
    led.after(5).settle(&repeats(Rest::Stays, &moves));
    led.after(5).settle(&repeats(Rest::Stays, &[]));
    assert_eq!(led.log.0.placement.index, index, "the log needs no entry");

    let mut results = Results::default();
    assert_eq!(results.due(&led.log.0.jobs, Nanos(0)), []);
    let now = PlannedMove { not_before_ms: 0, ..moves[0] };
    led.after(5).settle(&says(Rest::Stays, &[now]));
    let ended = results.due(&led.log.0.jobs, Nanos(0));
    assert_eq!(ended[..2], [(now.partition, Ok(())), (moves[1].partition, Err(None))]);
    assert_eq!(results.due(&led.log.0.jobs, Nanos(1)), [], "not so soon");
    assert_eq!(results.due(&led.log.0.jobs, Nanos(SECOND)), ended);
    results.forget(&ended);
    assert_eq!(results.due(&led.log.0.jobs, Nanos(9 * SECOND)), []);
}

#[test]
fn operator_overrules_the_strategy() {
    let mut led = Led::new();
    led.log.join("d", 1);
    let balanced = says(Rest::Balanced, &[]);
    led.lead(&balanced);
    let job = led.log.0.jobs.balance().unwrap().id;
    assert!(led.log.run(&Command::CancelJob { job, at_ms: 1 }));
    led.settle(&balanced);
    led.new_leader().settle(&balanced);
    assert_eq!(led.log.held(D), (0, 0));
    assert!(led.log.run(&Command::Plan(Box::new(Plan {
        purpose: Purpose::Plan,
        asked_by: String::from("ann").into(),
        why: String::new(),
        at_ms: 1,
        for_index: led.log.0.placed,
        leave: Vec::new(),
        parallel: 0,
        moves: led.first_to(2, D),
    }))));
    led.new_leader().settle(&balanced);
    assert_eq!(led.log.held(D), (2, 2));
    led.plugin.revision += 1;
    led.settle(&balanced);
    assert!(is_balanced(&led.log.0.placement));
}

#[test]
fn call_that_ends_its_node_suspends_that_version() {
    let mut log = Led::new().log;
    let incarnation = Incarnation(1);
    let call = |node, sha256: &str| Call { node, incarnation, sha256: sha256.into() };
    let access = |log: &Log, call| Access::of(&call, &log.0.strategy, &log.0.placement);
    let note = |log: &mut Log, change| log.run(&Command::Strategy(change));
    let placed = log.0.placed;
    assert!(note(&mut log, Change::Call(call(A, "1"))) && note(&mut log, Change::Resume));
    assert_eq!([A, B].map(|node| access(&log, call(node, "1"))), [Access::Free, Access::Busy]);
    assert!(!note(&mut log, Change::Call(call(B, "1"))));
    assert!(note(&mut log, Change::Returned(call(A, "1"))));
    assert_eq!((access(&log, call(B, "1")), log.0.placed), (Access::Free, placed));

    assert!(note(&mut log, Change::Call(call(A, "1"))));
    log.run(&Command::DeclareDead { node: A, incarnation });
    assert_eq!(access(&log, call(B, "1")), Access::Suspended(A));
    assert!(note(&mut log, Change::Call(call(B, "2"))), "another version");
    log.join("a", 2);
    let back = Call { incarnation: Incarnation(2), ..call(A, "1") };
    assert_eq!(access(&log, back.clone()), Access::Suspended(A));
    assert!(note(&mut log, Change::Resume));
    assert_eq!((access(&log, back), access(&log, call(A, "2"))), (Access::Free, Access::Busy));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// The strategy names its partitions only once, and may want more on a member than its share.
    #[test]
    fn repeated_questions_move_nothing_back(count in 1u32..64, to in 1u32..5, is_new: [bool; 3]) {
        let (mut led, to) = (Led::new(), NodeId(to));
        led.log.join("d", 1);
        led.settle(&repeats(Rest::Balanced, &led.first_to(count, to)));
        let settled = led.assignments();
        for is_new in is_new {
            if is_new {
                led.new_leader();
            }
            prop_assert!(led.has_first(count, to));
            prop_assert_eq!(led.after(5).settle(&repeats(Rest::Balanced, &[])), [Reason::Again]);
            prop_assert_eq!(&led.assignments(), &settled);
        }
    }
}
