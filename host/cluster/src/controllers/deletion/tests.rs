//! The steps of a deletion, and how long it waits for what.

use super::*;
use crate::topology::{Applied, Command, Topology};
use zepto_abi::Incarnation;

const OWNER: NodeId = NodeId(1);
const UNTIL_MS: u64 = 60_000;

/// A cluster whose only member owns both partitions, and a deletion in it.
struct World {
    topology: Topology,
    deleting: Deleting,
}

fn selector() -> Selector {
    Selector::new(0, None, 0..=9)
}

fn commit(topology: &mut Topology, command: &Command) {
    let applied = topology.apply(topology.placement.index + 1, 1, command);
    assert!(matches!(applied, Applied::Changed(_)), "{command:?}: {applied:?}");
}

/// An owner's answer with the cut of one partition, in which one symbol has all selected ticks.
fn told(partition: u32, end: u64, ticks: u64) -> Answer {
    let selected = Count { ticks, symbols: ticks.min(1) };
    Answer::Cuts(vec![Cut { partition: PartitionId(partition), end, selected }])
}

fn failure(failure: Failure<&'static str>) -> Effect<&'static str> {
    Effect::End(Err(failure))
}

impl World {
    fn new(copies: u8, mode: Mode) -> Self {
        let mut topology = Topology::empty();
        let incarnation = Incarnation(1);
        let join = Command::Join {
            name: "a".into(),
            incarnation,
            address: "a:1".into(),
            shards: 1,
            weight: 100,
            zone: String::new(),
        };
        commit(&mut topology, &Command::Bootstrap { cluster: 7, bits: 1, copies });
        commit(&mut topology, &join);
        commit(&mut topology, &Command::Activate { node: OWNER, incarnation });
        let view = View::compile(topology.placement.clone());
        let until = Nanos::from_millis(UNTIL_MS);
        Self { topology, deleting: Deleting::selected(Nanos(0), &view, selector(), mode, until) }
    }

    /// The client has taken the cut.
    fn with_cut() -> Self {
        let world = Self::new(1, Mode::Delete);
        Self { deleting: Deleting::below(Nanos(0), world.entry(&[(1, 8)], 5)), ..world }
    }

    fn index(&self) -> u64 {
        self.topology.placement.index
    }

    fn step(&mut self, ms: u64, event: Event<&'static str>) -> Effect<&'static str> {
        let view = View::compile(self.topology.placement.clone());
        self.deleting.step(Nanos::from_millis(ms), &view, event)
    }

    fn answer<const N: usize>(&mut self, ms: u64, answers: [Answer; N]) -> Effect<&'static str> {
        self.step(ms, Event::Answered(answers.into()))
    }

    fn question(&self, partitions: &[u32]) -> Effect<&'static str> {
        let partitions = partitions.iter().copied().map(PartitionId).collect();
        let owners = [OWNER].into();
        Effect::Ask(Question { owners, index: self.index(), selector: selector(), partitions })
    }

    fn entry(&self, cut: &[(u32, u64)], ticks: u64) -> Deletion {
        let cut = cut.iter().map(|&(partition, end)| (PartitionId(partition), end)).collect();
        Deletion { selector: selector(), cut, seen: self.index(), ticks }
    }

    /// Takes the partitions offline, and returns why no ticks of the second one can be deleted.
    fn lose_owner(&mut self) -> String {
        self.topology.placement.members[0].state = crate::topology::MemberState::Dead;
        self.topology.placement.hinders_deletion(PartitionId(1)).unwrap()
    }
}

#[test]
fn entry_follows_the_cut_and_a_sync_and_success_follows_another_sync() {
    let mut world = World::new(1, Mode::Delete);
    assert_eq!(world.step(0, Event::Look), world.question(&[0, 1]));
    assert_eq!(world.answer(1, [told(0, 9, 3)]), Effect::Pause);
    assert_eq!(world.step(51, Event::Look), world.question(&[1]));
    assert_eq!(world.answer(52, [told(1, 5, 4)]), Effect::Sync(world.index()));
    assert_eq!(world.step(53, Event::Synced), Effect::Propose(world.entry(&[(0, 9), (1, 5)], 7)));
    assert_eq!(world.step(54, Event::Committed(77)), Effect::Sync(77));
    assert_eq!(world.step(55, Event::Synced), Effect::End(Ok(Count { ticks: 7, symbols: 2 })));
}

#[test]
fn only_the_partitions_of_named_symbols_are_asked_for() {
    let view = View::compile(World::new(1, Mode::Delete).topology.placement);
    let selector = Selector::new(2, Some(vec![5]), 0..=9);
    let mut deleting = Deleting::selected(Nanos(0), &view, selector, Mode::Delete, Nanos(1));
    let Effect::<()>::Ask(question) = deleting.step(Nanos(0), &view, Event::Look) else {
        panic!("no question");
    };
    assert!(question.partitions.iter().eq([view.partition(2, 5)]));
}

#[test]
fn mode_and_count_decide_whether_there_is_an_entry() {
    for (mode, ticks, has_entry) in [
        (Mode::Count, 3, false),
        (Mode::Delete, 0, true),
        (Mode::DeleteIfAny, 0, false),
        (Mode::DeleteIfAny, 3, true),
    ] {
        let mut world = World::new(1, mode);
        let effect = world.answer(0, [told(0, 1, 0), told(1, 9, ticks)]);
        if has_entry {
            assert_eq!(effect, Effect::Sync(world.index()));
            assert_eq!(
                world.step(1, Event::Synced),
                Effect::Propose(world.entry(&[(1, 9)], ticks))
            );
        } else {
            assert_eq!(effect, Effect::End(Ok(Count { ticks, symbols: ticks.min(1) })));
        }
    }
}

#[test]
fn cut_that_no_longer_holds_is_taken_again_at_the_newest_index() {
    let mut world = World::new(1, Mode::Delete);
    world.answer(0, [told(0, 9, 3), told(1, 9, 3)]);
    world.step(1, Event::Synced);
    world.topology.placement.index += 5;
    assert_eq!(world.step(2, Event::Changed(PartitionId(1))), world.question(&[0, 1]));
    assert_eq!(world.answer(3, [told(1, 2, 1)]), Effect::Pause);
    assert_eq!(world.answer(4, [told(0, 9, 3)]), Effect::Sync(world.index()));
    assert_eq!(world.step(5, Event::Synced), Effect::Propose(world.entry(&[(0, 9), (1, 2)], 4)));
}

#[test]
fn offline_partition_ends_a_deletion_after_some_seconds() {
    let mut world = World::new(1, Mode::Delete);
    world.answer(0, [told(0, 9, 3)]);
    let why = world.lose_owner();
    assert_eq!(world.step(2_999, Event::Look), Effect::Pause);
    assert_eq!(world.step(3_000, Event::Look), failure(Failure::Hindered(why)));
}

#[test]
fn each_repair_of_a_partition_gets_its_own_time() {
    let damaged = || Answer::Damaged("damaged".into());
    for (copies, patience_ms) in [(1, 3_000), (2, 20_000)] {
        let mut world = World::new(copies, Mode::Delete);
        assert_eq!(world.answer(patience_ms - 1, [damaged()]), Effect::Pause);
        assert_eq!(world.answer(patience_ms, [told(0, 9, 3)]), Effect::Pause);
        assert_eq!(world.answer(2 * patience_ms - 1, [damaged()]), Effect::Pause);
        let hindered = Failure::Hindered("damaged".into());
        assert_eq!(world.answer(2 * patience_ms, [damaged()]), failure(hindered));
    }
}

#[test]
fn owners_are_asked_until_the_deadline() {
    let silent = Answer::Failed("silent".into());
    let moved = Answer::Cuts(Vec::new());
    for (answer, why) in [(silent, "silent"), (moved, "partitions are moving; try again")] {
        let mut world = World::new(1, Mode::Delete);
        assert_eq!(world.answer(UNTIL_MS - 51, [answer.clone()]), Effect::Pause);
        assert_eq!(world.answer(UNTIL_MS - 50, [answer]), failure(Failure::Late(why.into())));
    }
}

#[test]
fn failure_says_whether_the_deletion_is_decided() {
    let mut world = World::with_cut();
    assert_eq!(world.step(0, Event::Look), Effect::Sync(world.index()));
    assert_eq!(world.step(1, Event::Failed("full")), failure(Failure::Undecided("full")));

    let mut world = World::with_cut();
    world.step(0, Event::Look);
    assert_eq!(world.step(1, Event::Synced), Effect::Propose(world.entry(&[(1, 8)], 5)));
    world.step(2, Event::Committed(77));
    let unconfirmed = Failure::Unconfirmed { ticks: 5, cause: "full" };
    assert_eq!(world.step(3, Event::Failed("full")), failure(unconfirmed));
}

#[test]
fn cut_of_a_client_waits_for_its_partitions_and_is_never_replaced() {
    let changed = || Event::Changed(PartitionId(1));
    let why = "partition 1 has begun again meanwhile; try again";
    assert_eq!(World::with_cut().step(0, changed()), failure(Failure::Hindered(why.into())));

    let mut world = World::with_cut();
    let why = world.lose_owner();
    assert_eq!(world.step(2_999, Event::Look), Effect::Pause);
    assert_eq!(world.step(3_000, Event::Look), Effect::Sync(world.index()));
    world.step(3_001, Event::Synced);
    assert_eq!(world.step(3_002, changed()), failure(Failure::Hindered(why)));
}
