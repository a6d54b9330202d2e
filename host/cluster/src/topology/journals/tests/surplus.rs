//! A journal turns up that has more than the one that leads; and what else outlasts a crash.

use super::*;
use crate::recovery::RecoveryStep;
use crate::recovery::fate::{Aside, Fate, fate};

impl Log {
    /// `A` was rolled back unseen, leads with 9 ticks, and has released `B`.
    fn after_rollback() -> Self {
        let mut log = Self::after_deaths();
        log.restart(A, Whole, 10);
        log.change(ChangeKind::Release);
        log
    }

    fn restart_without_log(&mut self, node: NodeId) {
        self.join(node);
        let incarnation = self.incarnation(node);
        self.ok(Command::Recovery(Box::new(RecoveryStep::NewLog(node, incarnation))));
        let copy =
            OfferedCopy { partition: P, base_epoch: self.p().base_epoch, end: 20, settled: 1 };
        let offer = Offer::new(
            vec![IncarnationRecord { incarnation: Incarnation(1), condition: Whole }],
            [copy],
        );
        self.ok(Command::Journal(Box::new(JournalStep::Offer { node, incarnation, offer })));
        self.activate(node);
    }

    /// The owner answers, with ticks up to `end`.
    fn answer(&mut self, end: u64) {
        assert!(self.0.placement.is_unreleased(P));
        self.change(self.0.placement.to_release(P, end, false).unwrap());
    }

    fn fate(&self, node: NodeId) -> Fate {
        let copy = OfferedCopy {
            partition: P,
            base_epoch: self.0.placement.began(P),
            end: 20,
            settled: 20,
        };
        fate(&self.0.placement, node, self.incarnation(node), &copy, 0)
    }

    fn has_loss(&self) -> bool {
        self.0.placement.recovery.losses.iter().any(|loss| loss.partitions.contains(P))
    }

    fn state(&self, node: NodeId) -> MemberState {
        self.0.placement.member(node).unwrap().state
    }
}

#[test]
fn longer_copy_leads_if_the_partition_has_taken_no_tick() {
    let mut log = Log::after_rollback();
    log.restart(B, Whole, 20);
    assert!(matches!(log.fate(B), Fate::Stays(Some(_))) && log.has_loss());
    log.answer(10);
    assert_eq!((log.leader(), log.fate(B), log.has_loss()), (Some(B), Fate::Leads, false));
}

#[test]
fn longer_copy_is_set_aside_otherwise_also_after_another_crash() {
    let mut log = Log::after_rollback();
    log.restart(B, Whole, 20);
    log.answer(30);
    for _ in 0..2 {
        assert!(
            matches!(log.fate(B), Fate::Dropped(Some(Aside { from: 10, .. }))),
            "{:?}",
            log.fate(B)
        );
        assert_eq!((log.leader(), log.0.placement.catches_up_from(B, P)), (Some(A), None));
        log.restart(B, Whole, 20);
    }
    assert!(log.has_loss());
    log.ok(Command::Recovery(Box::new(RecoveryStep::Clear(log.0.placement.index))));
    assert!(!log.has_loss());
}

#[test]
fn later_restarts_do_not_hide_what_an_absent_node_has() {
    let mut log = Log::after_rollback();
    for end in [30, 40, 50] {
        log.restart(A, Whole, end);
    }
    log.restart(B, Whole, 20);
    log.answer(50);
    assert!(matches!(log.fate(B), Fate::Dropped(Some(Aside { from: 10, .. }))));
}

#[test]
fn answer_to_the_claim_of_an_earlier_incarnation_is_refused() {
    let mut log = Log::after_rollback();
    log.restart(B, Whole, 20);
    let late = AssignmentChange { partition: P, epoch: log.p().epoch, what: ChangeKind::Yield(B) };
    log.restart(B, Whole, 20);
    let late = Command::Change { node: A, incarnation: log.incarnation(A), changes: vec![late] };
    assert!(matches!(log.run(late), Applied::Refused(_)));
}

#[test]
fn copy_that_has_missed_a_deletion_does_not_lead() {
    let mut log = Log::after_rollback();
    assert!(matches!(log.delete(log.0.placement.index), Applied::Changed(_)));
    let deleted = log.0.placement.index - 1;
    log.restart(B, Whole, 20);
    assert_eq!(
        (log.leader(), log.fate(B)),
        (Some(A), Fate::Dropped(Some(Aside { from: 10, deleted })))
    );
}

#[test]
fn copy_without_its_control_log_does_not_claim_to_know_the_deletions() {
    let mut log = Log::after_rollback();
    log.restart_without_log(B);
    assert_eq!(log.fate(B), Fate::Dropped(Some(Aside { from: 1, deleted: 0 })));
}

#[test]
fn no_copy_catches_up_with_one_that_has_lost_its_control_log() {
    let mut log = Log::after_deaths();
    log.restart(A, Damaged, 10);
    log.restart_without_log(B);
    assert_eq!((log.leader(), log.0.placement.catches_up_from(A, P)), (Some(B), None));
}

#[test]
fn record_of_many_losses_is_bounded() {
    let mut log = Log::after_deaths();
    log.restart(B, Short, 5);
    for _ in 0..100 {
        log.restart(A, Short, 10);
    }
    assert!(log.has_loss() && log.0.placement.recovery.losses.iter().count() < 50);
}

#[test]
fn only_a_kept_drain_lasts_over_a_crash() {
    for (lasts, state) in [(true, MemberState::Leaving), (false, MemberState::Active)] {
        let mut log = Log::new();
        let incarnation = Incarnation(1);
        log.ok(Command::Leave { node: B, incarnation });
        log.ok(Command::KeepDrain { node: B, incarnation, lasts });
        log.restart(B, Whole, 10);
        assert_eq!((log.state(B), log.p().is_filling(B)), (state, !lasts));
    }
}
