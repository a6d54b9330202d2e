//! Who gets a partition after its nodes were killed, lost power or lost their disks.

mod holes;
mod rewind;
mod surplus;

use super::*;
use crate::topology::deletions::{Deletion, Selector};
use crate::topology::history::Keep;
use crate::topology::{Applied, Assignment, AssignmentChange, ChangeKind, Command, FeedPosition};

use Condition::{Damaged, Short, Whole};
use proptest::prelude::*;
use zepto_abi::ProducerId;

const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);
const C: NodeId = NodeId(3);
/// The partition that the tests look at. Its owner is `A`, and `B` has the other copy.
const P: PartitionId = PartitionId(0);

struct Log(Topology);

impl Log {
    /// Three nodes in their first incarnations.
    fn new() -> Self {
        let mut log = Self(Topology::empty());
        log.ok(Command::Journal(Box::new(JournalStep::Create { cluster: 7, bits: 1, copies: 2 })));
        log.ok(Command::Upgrade { version: Version::NEWEST });
        log.ok(Command::Intern { names: vec!["A".into()] });
        for node in [A, B] {
            log.join(node);
            log.activate(node);
        }
        log.change(ChangeKind::Admit(B));
        log.join(C);
        log.activate(C);
        log
    }

    fn run(&mut self, command: Command) -> Applied {
        let applied = self.0.apply(self.0.placement.index + 1, 1, &command);
        self.0.check().unwrap();
        applied
    }

    fn ok(&mut self, command: Command) -> Vec<Event> {
        match self.run(command) {
            Applied::Changed(events) => events,
            Applied::Refused(refused) => panic!("{refused}"),
        }
    }

    fn incarnation(&self, node: NodeId) -> Incarnation {
        self.0.placement.member(node).map_or(Incarnation(0), |member| member.incarnation)
    }

    fn join(&mut self, node: NodeId) {
        self.ok(Command::Join {
            name: format!("n{node}"),
            incarnation: Incarnation(self.incarnation(node).0 + 1),
            address: "h:1".into(),
            shards: 1,
            weight: 100,
            zone: String::new(),
        });
    }

    fn activate(&mut self, node: NodeId) -> Vec<Event> {
        self.ok(Command::Activate { node, incarnation: self.incarnation(node) })
    }

    fn kill(&mut self, node: NodeId) {
        self.ok(Command::DeclareDead { node, incarnation: self.incarnation(node) });
    }

    /// Starts a node whose journal has its earlier incarnations, and `P` up to `end`.
    fn restart(&mut self, node: NodeId, condition: Condition, end: u64) -> Vec<Event> {
        let base_epoch = self.p().base_epoch;
        self.join(node);
        let incarnation = self.incarnation(node);
        let incarnations = (1..incarnation.0)
            .map(|one| IncarnationRecord { incarnation: Incarnation(one), condition });
        let copies = vec![OfferedCopy { partition: P, base_epoch, end, settled: end }];
        let offer = Offer { incarnations: incarnations.collect(), copies };
        let offer = Command::Journal(Box::new(JournalStep::Offer { node, incarnation, offer }));
        self.ok(offer.clone());
        let weighed = Arc::clone(&self.0.placement.recovery);
        self.ok(offer);
        assert_eq!(self.0.placement.recovery, weighed, "a repeated offer changes nothing");
        self.activate(node)
    }

    fn try_change(&mut self, what: ChangeKind) -> Applied {
        let Assignment { epoch, copies: [node, ..], .. } = self.p();
        let changes = vec![AssignmentChange { partition: P, epoch, what }];
        self.run(Command::Change { node, incarnation: self.incarnation(node), changes })
    }

    fn change(&mut self, what: ChangeKind) {
        assert!(matches!(self.try_change(what), Applied::Changed(_)), "{what:?}");
    }

    fn p(&self) -> Assignment {
        self.0.placement.assignments[0]
    }

    /// The owner of `P`, if it runs.
    fn leader(&self) -> Option<NodeId> {
        self.p().owner().filter(|_| self.0.placement.offline().all(|offline| offline != P))
    }

    fn is_shortened(&self) -> bool {
        self.0.placement.began(P) < self.p().base_epoch
    }

    fn after_deaths() -> Self {
        let mut log = Self::new();
        [A, B].into_iter().for_each(|node| log.kill(node));
        log
    }

    fn delete(&mut self, seen: u64) -> Applied {
        let selector = Selector::new(0, None, 0..=9);
        self.run(Command::Delete(Box::new(Deletion {
            selector,
            cut: vec![(P, 5)],
            seen,
            ticks: 1,
        })))
    }
}

#[test]
fn unfinished_copy_catches_up_from_where_its_partition_went_on() {
    let mut log = Log::after_deaths();
    log.restart(A, Whole, 10);
    log.restart(C, Whole, 20);
    assert_eq!(log.0.placement.catches_up_from(C, P), Some(10));
}

#[test]
fn either_holder_brings_a_partition_back_alone() {
    for node in [A, B] {
        let mut log = Log::after_deaths();
        let base_epoch = log.p().base_epoch;
        log.restart(node, Whole, 10);
        assert_eq!((log.leader(), log.p().base_epoch), (Some(node), base_epoch));
    }
}

#[test]
fn released_holder_does_not_lead() {
    let mut log = Log::new();
    log.kill(A);
    log.change(ChangeKind::Release);
    log.kill(B);
    log.restart(A, Whole, 10);
    assert_eq!(log.leader(), None);
    log.restart(B, Whole, 20);
    assert_eq!(log.leader(), Some(B));
    assert_eq!((log.p().is_filling(A), log.0.placement.catches_up_from(A, P)), (true, Some(10)));
}

#[test]
fn holder_whose_copy_was_dropped_does_not_lead_with_no_ticks() {
    let mut log = Log::after_deaths();
    log.kill(C);
    log.restart(A, Whole, 10);
    log.restart(B, Whole, 10);
    log.change(ChangeKind::Drop(B));
    log.kill(A);
    assert_eq!(log.leader(), None);
    log.restart(A, Whole, 10);
    assert_eq!((log.leader(), log.is_shortened()), (Some(A), false));
}

#[test]
fn short_copy_waits_for_a_whole_one() {
    for (short, whole) in [(A, B), (B, A)] {
        let mut log = Log::after_deaths();
        log.restart(short, Short, 20);
        assert_eq!((log.leader(), log.p().owner()), (None, Some(whole)));
        log.restart(whole, Whole, 10);
        assert_eq!((log.leader(), log.is_shortened()), (Some(whole), false));
    }
}

#[test]
fn longest_short_copy_leads_and_the_loss_is_reported() {
    let mut log = Log::after_deaths();
    log.restart(A, Short, 20);
    let events = log.restart(B, Short, 10);
    assert!(events.contains(&Event::Shortened { node: A, partitions: 1 }), "{events:?}");
    assert_eq!((log.leader(), log.is_shortened()), (Some(A), true));
    assert_eq!(log.0.placement.catches_up_from(B, P), None, "its ticks may not be the owner's");
}

#[test]
fn damaged_copy_leads_last() {
    let mut log = Log::after_deaths();
    log.restart(A, Damaged, 20);
    log.restart(B, Short, 10);
    assert_eq!(log.leader(), Some(B));
}

#[test]
fn recover_takes_the_best_journal_that_is_there() {
    let mut log = Log::after_deaths();
    log.restart(A, Short, 20);
    let partitions = log.0.placement.offline().count() as u32;
    log.ok(Command::Recover { partitions });
    assert_eq!((log.leader(), log.is_shortened()), (Some(A), true));
}

#[test]
fn outdated_copy_is_better_than_a_lost_disk() {
    let mut log = Log::new();
    log.kill(A);
    log.change(ChangeKind::Release);
    log.kill(B);
    log.restart(A, Whole, 10);
    log.join(B);
    log.activate(B);
    assert_eq!((log.leader(), log.is_shortened()), (Some(A), true));
}

#[test]
fn partition_without_any_journal_begins_empty() {
    let mut log = Log::after_deaths();
    for node in [A, B] {
        log.join(node);
        log.activate(node);
    }
    assert_eq!(log.0.placement.began(P).0, log.0.placement.index);
    assert!(log.leader().is_some() && !log.0.placement.journals.has_eligible(P));
}

#[test]
fn feed_keeps_its_position_unless_synced_rows_may_be_lost() {
    for (condition, is_kept) in [(Short, true), (Damaged, false)] {
        let mut log = Log::new();
        let feed = ProducerId(1);
        let since = Epoch(log.0.placement.index);
        let position =
            FeedPosition { feed, table: 0, first_row: 0, bytes: 1, checksum: 0, rows: 1, since };
        log.ok(Command::KeepFeedPosition { position });
        for node in [A, B] {
            log.kill(node);
        }
        for node in [A, B] {
            log.restart(node, condition, 10);
        }
        assert_eq!(log.0.feeds.iter().all(|one| one.is_whole(&log.0.placement)), is_kept);
    }
}

#[test]
fn node_that_returns_takes_the_place_of_a_fill_from_the_beginning() {
    let mut log = Log::new();
    log.kill(B);
    assert!(log.p().is_filling(C));
    log.restart(B, Whole, 10);
    assert_eq!(log.p().filling().collect::<Vec<_>>(), [B]);
    assert!(log.0.placement.is_catching_up());
    log.change(ChangeKind::Release);
    log.change(ChangeKind::Admit(B));
    assert_eq!(log.0.placement.journals.offered(B, P), None);
}

#[test]
fn deletion_is_refused_if_a_copy_may_have_other_ticks_below_its_cut() {
    let mut log = Log::new();
    let seen = log.0.placement.index;
    log.kill(A);
    assert!(matches!(log.delete(seen), Applied::Refused(_)), "an eligible holder");
    log.change(ChangeKind::Release);
    assert!(matches!(log.delete(seen), Applied::Changed(_)));
    log.kill(B);
    assert!(matches!(log.delete(seen), Applied::Refused(_)), "offline");
    log.restart(B, Short, 3);
    assert!(matches!(log.delete(seen), Applied::Refused(_)), "shortened since the cut");
}

#[test]
fn log_tells_which_deletions_it_has_forgotten() {
    let mut log = Log::new();
    let first = log.0.placement.index + 1;
    for _ in 0..=zepto_core::limits::DELETIONS_KEPT_MAX {
        let selector = Selector::new(0, None, 0..=9);
        let deletion = Deletion { selector, cut: Vec::new(), seen: first, ticks: 1 };
        log.0.apply(log.0.placement.index + 1, 1, &Command::Delete(Box::new(deletion)));
    }
    let deletions = &log.0.placement.deletions;
    assert_eq!((deletions.forgotten, deletions.last()), (first, log.0.placement.index));
    assert_eq!(deletions.after(0).next().map(|(index, _)| *index), Some(first + 1));
}

#[test]
fn sweep_replaces_those_that_it_covers_and_ends_with_its_retention() {
    let mut log = Log::new();
    let keep = Keep::default().with(None, Some(1));
    log.ok(HistoryStep::On.into());
    log.ok(HistoryStep::Keep(Keep::default(), keep.clone()).into());
    let seen = log.0.placement.index;
    let sweep = |table, last_ns, end| {
        let selector = Selector::new(table, None, 0..=last_ns);
        HistoryStep::Sweep(keep.clone(), Deletion { selector, cut: vec![(P, end)], seen, ticks: 1 })
            .into()
    };
    let kept =
        [(0, 5, 5), (1, 9, 9), (0, 4, 9), (0, 9, 4), (0, 9, 9)].map(|(table, last_ns, end)| {
            log.ok(sweep(table, last_ns, end));
            log.0.placement.deletions.after(0).count()
        });
    assert_eq!((kept, log.0.placement.deletions.forgotten), ([1, 2, 3, 4, 2], 0));
    log.ok(HistoryStep::Keep(keep.clone(), Keep::default()).into());
    assert!(matches!(log.run(sweep(0, 10, 10)), Applied::Refused(_)));
}

proptest! {
    /// Whatever happened before: once all nodes run, the partition has an owner.
    #[test]
    fn no_order_of_deaths_and_returns_leaves_a_partition_offline(
        steps in proptest::collection::vec((0..7u8, 1..=3u32, 1..30u64), 0..40),
    ) {
        let mut log = Log::new();
        let state = |log: &Log, node| log.0.placement.member(node).map(|member| member.state);
        for (step, node, end) in steps {
            let node = NodeId(node);
            match step {
                0 if state(&log, node) != Some(MemberState::Dead) => log.kill(node),
                1 => log.join(node),
                2..=4 => {
                    log.restart(node, [Whole, Short, Damaged][usize::from(step) - 2], end);
                }
                5 => drop(log.try_change(ChangeKind::Release)),
                _ if log.0.placement.journals.has_eligible(P) => {}
                _ => drop(log.try_change(ChangeKind::Admit(node))),
            }
        }
        for node in [A, B, C] {
            if state(&log, node) != Some(MemberState::Active) {
                log.restart(node, Short, 1);
            }
        }
        prop_assert_eq!(log.0.placement.offline().count(), 0);
    }
}
