//! Copies with holes.

use super::*;

impl Log {
    /// Starts a node whose whole journal has `P` up to 10, apart from a hole at 3.
    fn restart_holed(&mut self, node: NodeId) {
        self.join(node);
        let incarnation = self.incarnation(node);
        let base_epoch = self.p().base_epoch;
        let record = |one| IncarnationRecord { incarnation: Incarnation(one), condition: Whole };
        let copy = OfferedCopy { partition: P, base_epoch, end: 10, settled: 3 };
        let offer = Offer::new((1..=incarnation.0).map(record).collect(), [copy]);
        let holed = vec![HoledCopy { partition: P, ticks: 4, settled: 10 }];
        let step = JournalStep::offering(node, incarnation, offer, holed);
        self.ok(Command::Journal(Box::new(step)));
        self.activate(node);
    }

    fn mender(&self) -> Option<NodeId> {
        self.leader().filter(|_| self.0.placement.is_repairing(P))
    }

    fn report(&mut self, left: Option<(u64, u64)>) {
        let since = self.0.placement.repairing_since(P).unwrap();
        let step = JournalStep::Repaired(vec![Repaired { partition: P, since, left }]);
        // The second entry changes nothing.
        (0..2).for_each(|_| drop(self.ok(Command::Journal(Box::new(step.clone())))));
    }
}

#[test]
fn copy_with_holes_waits_for_a_sound_one_and_catches_up() {
    let mut log = Log::after_deaths();
    log.restart_holed(A);
    assert_eq!(Vec::from_iter(log.0.placement.offline()), [P]);
    log.restart(B, Whole, 9);
    assert_eq!((log.leader(), log.mender(), log.is_shortened()), (Some(B), None, false));
    assert_eq!(log.0.placement.catches_up_from(A, P), Some(3));
}

#[test]
fn repairing_waits_for_a_holder_that_dies_meanwhile() {
    for node in [A, B] {
        let mut log = Log::after_deaths();
        [A, B].into_iter().for_each(|node| log.restart_holed(node));
        log.kill(node);
        assert_eq!(log.leader(), None);
        log.restart_holed(node);
        let mender = log.mender();
        log.report(None);
        assert_eq!((log.leader(), log.mender(), log.is_shortened()), (mender, None, false));
    }
}

#[test]
fn holes_that_stay_are_a_loss_of_the_fewest_ticks() {
    let mut log = Log::after_deaths();
    [A, B].into_iter().for_each(|node| log.restart_holed(node));
    let first = log.mender();
    log.report(Some((3, 1)));
    log.report(Some((3, 2)));
    assert_eq!((log.leader(), log.mender(), log.is_shortened()), (first, None, true));
}

#[test]
fn copy_with_holes_goes_on_alone_only_by_recover() {
    let mut log = Log::after_deaths();
    log.restart_holed(A);
    log.ok(Command::Recover { partitions: 1 });
    log.report(Some((3, 4)));
    assert_eq!((log.leader(), log.mender(), log.is_shortened()), (Some(A), None, true));
}
