//! Copies that leave the in-sync ones, and keep their history.

use super::*;

fn with_history() -> Log {
    let mut log = Log::new();
    log.ok(HistoryStep::On.into());
    log
}

fn rewind(node: NodeId, settled: u64) -> ChangeKind {
    ChangeKind::Rewind { node, settled, end: 20 }
}

#[test]
fn rewound_copy_catches_up_and_stays_offered_until_it_is_in_sync() {
    let mut log = with_history();
    log.change(rewind(B, 15));
    assert!(log.p().is_filling(B) && !log.p().is_filling(C));
    assert_eq!(log.0.placement.catches_up_from(B, P), Some(15));
    // It has refused that, so the owner reads all before it replaces the copy.
    log.change(rewind(B, 1));
    assert_eq!(log.0.placement.catches_up_from(B, P), Some(1));
    log.change(ChangeKind::Admit(B));
    assert_eq!(log.0.placement.journals.offered(B, P), None);
}

#[test]
fn new_copy_is_not_offered() {
    let mut log = with_history();
    log.change(ChangeKind::Fill(C));
    log.change(rewind(C, 1));
    assert_eq!(log.0.placement.journals.offered(C, P), None);
}

#[test]
fn rewind_needs_history_a_replica_and_its_sequences() {
    let refuses = |mut log: Log, what| matches!(log.try_change(what), Applied::Refused(_));
    assert!(refuses(Log::new(), rewind(B, 15)));
    for what in [rewind(A, 15), rewind(C, 15), rewind(B, 0), rewind(B, 21)] {
        assert!(refuses(with_history(), what), "{what:?}");
    }
}
