//! Tests of jobs: how moves advance, fail, are cancelled and undone.

use super::*;
use crate::replay::EarlierVersions;
use crate::topology::{Applied, Balancing, Command, Event, Refused, Topology};
use zepto_core::limits::MOVE_ATTEMPTS;
use zepto_core::version::Version;

/// The log, and how many moves may begin at a time.
struct Log(Topology, usize);

impl Log {
    /// Three members. The first owns every partition, and the second has the other copies.
    fn new() -> Self {
        let mut log = Self(Topology::empty(), 100);
        log.ok(Command::Bootstrap { cluster: 7, bits: 4, copies: 2 });
        log.ok(Command::Upgrade { version: Version::JOBS });
        for name in ["a", "b", "c"] {
            log.ok(Command::test_join(name));
            let node = log.0.placement.member_named(name).unwrap().id;
            log.ok(Command::Activate { node, incarnation: Incarnation(1) });
        }
        for partition in 0..16 {
            log.change(partition, ChangeKind::Admit(B));
        }
        log
    }

    fn run(&mut self, command: &Command) -> Applied {
        let applied = self.0.apply(self.0.placement.index + 1, 1, command);
        self.0.check().unwrap();
        applied
    }

    fn ok(&mut self, command: Command) -> Vec<Event> {
        match self.run(&command) {
            Applied::Changed(events) => events,
            Applied::Refused(refused) => panic!("{command:?}: {refused}"),
        }
    }

    fn refused(&mut self, command: Command) -> String {
        match self.run(&command) {
            Applied::Refused(refused) => refused.to_string(),
            Applied::Changed(events) => panic!("{command:?} did {events:?}"),
        }
    }

    /// A change by the owner of a partition.
    fn change(&mut self, partition: u32, what: ChangeKind) {
        let assignment = self.0.placement.assignments[partition as usize];
        let node = assignment.owner().unwrap();
        let epoch = assignment.epoch;
        let changes = vec![AssignmentChange { partition: PartitionId(partition), epoch, what }];
        self.ok(Command::Change { node, incarnation: Incarnation(1), changes });
    }

    fn plan(&self, moves: &[(u32, NodeId, u32)]) -> Plan {
        let planned = |(partition, to, group): &(u32, NodeId, u32)| {
            let one = PlannedMove::new(PartitionId(*partition), A, *to, Role::Owner);
            PlannedMove { group: *group, ..one }
        };
        Plan {
            purpose: Purpose::Plan,
            asked_by: String::from("ops").into(),
            why: "a test".into(),
            at_ms: 5,
            for_index: self.0.placed,
            leave: Vec::new(),
            parallel: 0,
            moves: moves.iter().map(planned).collect(),
        }
    }

    /// Begins a plan of an operator; returns its job.
    fn begin(&mut self, moves: &[(u32, NodeId, u32)]) -> JobId {
        self.ok(Command::Plan(Box::new(self.plan(moves))));
        self.0.jobs.iter().last().unwrap().id
    }

    fn job(&self, id: JobId) -> &Job {
        self.0.jobs.get(id).unwrap()
    }

    /// The changes that the first member begins now.
    fn begun(&mut self) -> Vec<u32> {
        let changes = self.0.jobs.to_begin(&self.0.placement, A, 100, self.1);
        let partitions = changes.iter().map(|change| change.partition.0).collect();
        if !changes.is_empty() {
            self.ok(Command::Change { node: A, incarnation: Incarnation(1), changes });
        }
        partitions
    }

    fn progress(&self, id: JobId) -> (usize, usize, usize) {
        let Progress { total, done, failed } = self.job(id).progress(&self.0.placement);
        (total, done, failed)
    }
}

const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);
const C: NodeId = NodeId(3);

#[test]
fn move_advances_with_its_partition() {
    let mut log = Log::new();
    let job = log.begin(&[(3, C, 0), (5, B, 0)]);
    assert_eq!(log.begun(), [3, 5]);
    assert_eq!(log.progress(job), (2, 0, 0));
    let session = log.job(job).open[&PartitionId(3)].session;
    assert_eq!(session, log.0.placement.assignments[3].epoch);
    log.change(3, ChangeKind::Admit(C));
    log.change(3, ChangeKind::Switch(C));
    log.change(5, ChangeKind::Switch(B));
    assert_eq!(log.progress(job), (2, 2, 0));
    let end = Command::EndJob { job, begun_ms: 5, at_ms: 9, changed: 0 };
    log.ok(end.clone());
    assert_eq!(log.job(job).end, Some(End { at_ms: 9, how: Ending::Done }));
    assert!(log.refused(end).contains("has ended"));
}

/// A move that has failed too often stays failed until an operator lets the balancing continue.
#[test]
fn move_is_tried_three_times() {
    let mut log = Log::new();
    let job = log.begin(&[(3, C, 0)]);
    for failures in 1..=MOVE_ATTEMPTS {
        assert_eq!(log.begun(), [3]);
        let epoch = log.0.placement.assignments[3].epoch;
        log.change(3, ChangeKind::GiveUp(C, Obstacle::NoRoom));
        assert!(log.0.placement.assignments[3].epoch > epoch, "late messages are refused");
        let Job { open, failed, .. } = log.job(job);
        let one = open.values().chain(failed.values()).next().unwrap();
        assert_eq!((one.failures, one.obstacle), (failures, Some(Obstacle::NoRoom)));
    }
    assert_eq!((log.begun(), log.progress(job)), (vec![], (1, 0, 1)));
    log.ok(Command::Balance { balancing: Balancing::Running });
    assert_eq!(log.begun(), [3]);
}

#[test]
fn missing_copy_is_never_given_up() {
    let mut log = Log::new();
    log.change(3, ChangeKind::Drop(B));
    let filling = log.0.placement.assignments[3].filling().next().unwrap();
    let before = log.0.placement.assignments[3];
    let change = AssignmentChange {
        partition: PartitionId(3),
        epoch: before.epoch,
        what: ChangeKind::GiveUp(filling, Obstacle::NoRoom),
    };
    log.refused(Command::Change { node: A, incarnation: Incarnation(1), changes: vec![change] });
    assert_eq!(log.0.placement.assignments[3], before);
    let refill = log.0.jobs.running().find(|job| job.purpose == Purpose::Refill).unwrap();
    let cancel = Command::CancelJob { job: refill.id, at_ms: 1 };
    assert!(log.refused(cancel).contains("cannot be cancelled"));
}

#[test]
fn job_goes_on_if_another_copy_is_lost_just_before_its_end() {
    let mut log = Log::new();
    log.ok(Command::Intern { names: vec!["A".into()] });
    log.ok(Command::Upgrade { version: Version::NEWEST });
    let job = log.0.jobs.running().find(|job| job.left(&log.0.placement) == 0).unwrap().id;
    log.change(3, ChangeKind::Drop(B));
    let end = Command::EndJob { job, begun_ms: 1, at_ms: 2, changed: 0 };
    assert!(log.refused(end.clone()).contains("still has moves"));
    let filling = log.0.placement.assignments[3].filling().next().unwrap();
    log.change(3, ChangeKind::Admit(filling));
    log.ok(end);
}

#[test]
fn pause_and_cancel_take_effect_at_once() {
    let mut log = Log::new();
    let job = log.begin(&[(3, C, 0), (4, C, 0)]);
    log.begun();
    log.change(4, ChangeKind::Admit(C));
    log.ok(Command::Balance { balancing: Balancing::Paused });
    for partition in [3, 4] {
        let assignment = &log.0.placement.assignments[partition];
        assert_eq!((assignment.target, assignment.is_filling(C)), (NodeId(0), false));
    }
    let is_pending = |one: &Move| one.session == Epoch(0) && one.failures == 0;
    assert!(log.job(job).open.values().all(is_pending));
    log.ok(Command::Balance { balancing: Balancing::Running });
    log.begun();
    log.ok(Command::CancelJob { job, at_ms: 7 });
    assert_eq!(log.job(job).end, Some(End { at_ms: 7, how: Ending::Cancelled }));
    assert!(log.0.placement.assignments.iter().all(|a| a.target == NodeId(0)));
}

#[test]
fn move_that_was_proposed_before_a_pause_or_a_cancel_does_not_begin() {
    for is_cancelled in [false, true] {
        let mut log = Log::new();
        log.0.version = Version::NEWEST;
        let job = log.begin(&[(3, C, 0), (4, B, 0)]);
        let changes = log.0.jobs.to_begin(&log.0.placement, A, 100, 100);
        assert_eq!(changes.len(), 2);
        log.ok(if is_cancelled {
            Command::CancelJob { job, at_ms: 7 }
        } else {
            Command::Balance { balancing: Balancing::Paused }
        });
        log.refused(Command::Change { node: A, incarnation: Incarnation(1), changes });
    }
}

#[test]
fn outdated_plan_is_refused() {
    let mut log = Log::new();
    let plan = log.plan(&[(3, C, 0)]);
    log.change(9, ChangeKind::Renew);
    assert!(log.refused(Command::Plan(Box::new(plan))).contains("make a new one"));
    let twice = log.plan(&[(3, C, 0), (3, B, 0)]);
    assert!(log.refused(Command::Plan(Box::new(twice))).contains("moves twice"));
    let stranger = log.plan(&[(3, NodeId(9), 0)]);
    assert!(log.refused(Command::Plan(Box::new(stranger))).contains("is not active"));
    let first = log.begin(&[(3, C, 0)]);
    let second = log.plan(&[(3, B, 0)]);
    let text = log.refused(Command::Plan(Box::new(second)));
    assert!(text.contains(&format!("job {first} is moving partition 3")), "{text}");
}

#[test]
fn group_moves_together_or_not_at_all() {
    let mut log = Log::new();
    let job = log.begin(&[(3, C, 1), (4, C, 1), (5, B, 0)]);
    log.begun();
    log.change(3, ChangeKind::Admit(C));
    let held = log.0.jobs.held_back(&log.0.placement);
    assert_eq!(held, [3, 4].map(PartitionId).into());
    log.change(4, ChangeKind::Admit(C));
    assert!(log.0.jobs.held_back(&log.0.placement).is_empty());
    log.ok(Command::DeclareDead { node: C, incarnation: Incarnation(1) });
    let failed: Vec<u32> = log.job(job).failed.keys().map(|partition| partition.0).collect();
    assert_eq!((failed, log.job(job).open.len()), (vec![3, 4], 1));
    assert!(log.0.placement.assignments[3..5].iter().all(|a| a.target == NodeId(0)));
}

#[test]
fn limits_never_hold_up_a_group_that_has_begun() {
    let mut log = Log::new();
    let plan = Plan { parallel: 1, ..log.plan(&[(3, C, 1), (4, B, 0), (5, C, 1), (6, C, 1)]) };
    log.ok(Command::Plan(Box::new(plan)));
    log.1 = 1;
    assert_eq!(log.begun(), [3]);
    log.1 = 0;
    assert_eq!(log.begun(), [5, 6], "partition 3 waits for them");
    assert_eq!(log.begun(), [0; 0]);
}

#[test]
fn undo_returns_partitions_to_members() {
    let mut log = Log::new();
    let job = log.begin(&[(3, B, 0), (5, B, 0)]);
    log.begun();
    log.change(3, ChangeKind::Switch(B));
    log.change(5, ChangeKind::Switch(B));
    let (moves, lost) = log.0.jobs.undo(job, &log.0.placement).unwrap();
    let back = |partition| PlannedMove::new(PartitionId(partition), B, A, Role::Owner);
    assert_eq!((moves, lost), (vec![back(3), back(5)], 0));
    assert!(log.0.placement.assignments[3].holds(A), "the old owner keeps its copy");
    log.ok(Command::Leave { node: A, incarnation: Incarnation(1) });
    assert_eq!(log.0.jobs.undo(job, &log.0.placement), Some((vec![], 2)));
    assert_eq!(log.0.jobs.undo(JobId(1), &log.0.placement), None);
}

/// The copy that was made for the move takes the place of another one.
#[test]
fn earlier_owner_keeps_its_copy() {
    let mut log = Log::new();
    let job = log.begin(&[(3, C, 0)]);
    log.begun();
    log.change(3, ChangeKind::Admit(C));
    assert!(log.0.placement.assignments[3].holds(B), "the switch decides");
    log.change(3, ChangeKind::Switch(C));
    let copies: Vec<NodeId> = log.0.placement.assignments[3].in_sync().collect();
    assert_eq!(copies, [C, A]);
    let (moves, _) = log.0.jobs.undo(job, &log.0.placement).unwrap();
    assert_eq!(moves, [PlannedMove::new(PartitionId(3), C, A, Role::Owner)]);
    // Two copies in one zone are worse.
    log.ok(Command::Zone { node: A, zone: "r".into() });
    log.ok(Command::Zone { node: C, zone: "r".into() });
    log.begin(&[(4, C, 0)]);
    log.begun();
    log.change(4, ChangeKind::Admit(C));
    log.change(4, ChangeKind::Switch(C));
    let copies: Vec<NodeId> = log.0.placement.assignments[4].in_sync().collect();
    assert_eq!(copies, [C, B]);
}

#[test]
fn leaving_member_has_a_job() {
    let mut log = Log::new();
    log.ok(Command::Leave { node: B, incarnation: Incarnation(1) });
    let job = log.0.jobs.running().find(|job| job.purpose == Purpose::Leave(B)).unwrap().id;
    assert_eq!(log.progress(job), (16, 0, 0));
    log.ok(Command::CancelJob { job, at_ms: 3 });
    assert_eq!(log.0.placement.member(B).unwrap().state, MemberState::Active);
    assert!(matches!(
        log.run(&Command::CancelJob { job, at_ms: 3 }),
        Applied::Refused(Refused::Invalid(_))
    ));
}

#[test]
fn old_jobs_are_forgotten() {
    let mut log = Log::new();
    for _ in 0..JOBS_KEPT_MAX + 5 {
        let job = log.begin(&[(3, C, 0)]);
        log.ok(Command::CancelJob { job, at_ms: 3 });
    }
    assert_eq!(log.0.jobs.iter().filter(|job| job.end.is_some()).count(), JOBS_KEPT_MAX);
}
