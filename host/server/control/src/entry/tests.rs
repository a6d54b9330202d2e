//! Entries on the wire: they come back equal, and no bytes make the decoder panic.

use super::*;
use crate::testing::feed_position;
use proptest::prelude::*;
use zepto_cluster::recovery::RecoveryStep;
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_cluster::recovery::holes::{HoledCopy, Repaired};
use zepto_cluster::topology::auto_restores::{AutoRestoreStep, FeedNumbers, Outcome, Source};
use zepto_cluster::topology::deletions::{Deletion, Selector};
use zepto_cluster::topology::deploys::{Answer, DeployChange, DeployStep, Module};
use zepto_cluster::topology::history::{HistoryStep, Keep};
use zepto_cluster::topology::jobs::{JobId, Obstacle, Plan, PlannedMove, Purpose, Role};
use zepto_cluster::topology::journals::{
    Condition, IncarnationRecord, JournalStep, Offer, OfferedCopy,
};
use zepto_cluster::topology::restores::{RestoreEnd, RestorePart, RestoreStep};
use zepto_cluster::topology::snapshots::SnapshotStep;
use zepto_cluster::topology::strategy::{Call, Change, Choice};
use zepto_cluster::topology::writers::WriterStep;
use zepto_cluster::topology::{AssignmentChange, Balancing, ChangeKind};
use zepto_core::partitions::Partitions;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId, ProducerId};

fn plan() -> Plan {
    let one = PlannedMove::new(PartitionId(4095), NodeId(7), NodeId(2), Role::Owner);
    Plan {
        purpose: Purpose::Balance,
        asked_by: String::from("o").into(),
        why: "w".into(),
        at_ms: 300,
        for_index: 9,
        leave: vec![(NodeId(7), Incarnation(300))],
        parallel: 2,
        moves: vec![PlannedMove { priority: 3, group: 1, not_before_ms: 5, ..one }],
    }
}

fn every_command() -> Vec<(Command, &'static str)> {
    let node = NodeId(7);
    let incarnation = Incarnation(300);
    vec![
        (
            Command::Bootstrap { cluster: 0x0123_4567_89ab_cdef, bits: 12, copies: 2 },
            "02 00 ef9bafcdf8acd19101 0c 02",
        ),
        (
            Command::Join {
                name: "n1".into(),
                incarnation,
                address: "h:70".into(),
                shards: 4,
                weight: 200,
                zone: "z".into(),
            },
            "02 01 02 6e31 ac02 04 683a3730 04 c801 01 7a",
        ),
        (Command::Activate { node, incarnation }, "02 02 07 ac02"),
        (Command::Leave { node, incarnation }, "02 03 07 ac02"),
        (Command::DeclareDead { node, incarnation }, "02 04 07 ac02"),
        (
            Command::Change {
                node,
                incarnation,
                changes: vec![
                    AssignmentChange {
                        partition: PartitionId(4095),
                        epoch: Epoch(9),
                        what: ChangeKind::Fill(NodeId(2)),
                    },
                    AssignmentChange {
                        partition: PartitionId(1),
                        epoch: Epoch(128),
                        what: ChangeKind::Renew,
                    },
                ],
            },
            "02 05 07 ac02 02 ff1f 09 00 02 01 8001 05",
        ),
        (Command::Intern { names: vec!["BTC".into(), "ä".into()] }, "02 06 02 03 425443 02 c3a4"),
        (Command::Pin { partition: PartitionId(300), node }, "02 07 ac02 07"),
        (Command::Unpin { partition: PartitionId(300) }, "02 08 ac02"),
        (Command::Weight { node, weight: 200 }, "02 09 07 c801"),
        (Command::Zone { node, zone: "z".into() }, "02 0a 07 01 7a"),
        (Command::Remove { node }, "02 0b 07"),
        (Command::Recover { partitions: 300 }, "02 0c ac02"),
        (Command::Upgrade { version: Version(2) }, "03 0d 02"),
        (
            Command::KeepFeedPosition { position: feed_position(300) },
            "04 0e ac02 01 05 ac02 07 0a 02",
        ),
        (Command::Stay { node, incarnation }, "04 0f 07 ac02"),
        (Command::Balance { balancing: Balancing::Paused }, "04 10 01"),
        (
            Command::Plan(Box::new(plan())),
            "05 11 00 01 6f 01 77 ac02 09 01 07 ac02 02 01 ff1f 07 02 00 03 01 05",
        ),
        (
            Command::EndJob { job: JobId(300), begun_ms: 1, at_ms: 2, changed: 3 },
            "05 12 ac02 01 02 03",
        ),
        (Command::CancelJob { job: JobId(300), at_ms: 2 }, "05 13 ac02 02"),
        (Command::LimitBalancing { bytes_per_s: 300 }, "05 14 ac02"),
        (
            Command::Snapshot(Box::new(SnapshotStep::Begin {
                name: "n".into(),
                directory: "/d".into(),
                asked_by: "o".into(),
                at_ms: 300,
                deadline_ms: 301,
            })),
            "06 15 00 01 6e 02 2f64 01 6f ac02 ad02",
        ),
        (Command::Copies { copies: 3 }, "07 16 03"),
        (
            Command::CreateCluster { cluster: 0x0123_4567_89ab_cdef, bits: 12, copies: 0 },
            "07 17 ef9bafcdf8acd19101 0c 00",
        ),
        (Command::AutoRestore(Box::new(AutoRestoreStep::Wait("w".into()))), "0b 18 01 01 77"),
        (Command::Journal(Box::new(JournalStep::On)), "0c 19 01"),
        (Command::Delete(Box::new(deletion())), "0c 1a 01 01 02 03 ac02 04 05 01 06 07 08 09"),
        (
            deploy(DeployChange::Begin { module: None, asked_by: "o".into() }),
            "0d 1b 0170 00 00 016f",
        ),
        (Command::Strategy(Change::Resume), "0d 1c 02"),
        (Command::Recovery(Box::new(RecoveryStep::Clear(300))), "10 1d 03 ac02"),
        (
            Command::KeepDrain { node: NodeId(7), incarnation: Incarnation(300), lasts: true },
            "10 1e 07 ac02 01",
        ),
        (Command::Writer { holder: 300, step: WriterStep::Renew }, "12 1f ac02 01"),
        (
            Command::Claim { id: zepto_core::ProducerId(300), identity: "a".into() },
            "19 20 ac02 0161",
        ),
        (
            Command::NoteMixtures {
                mixtures: vec![zepto_cluster::topology::mixtures::Mixture {
                    table: 1,
                    symbol: 2,
                    first_ns: 3,
                    last_ns: 300,
                }],
            },
            "1b 21 01 01 02 03 ac02",
        ),
        (
            Command::DefineTable(zepto_core::tables::Table {
                number: 255,
                name: "a".parse().unwrap(),
                fields: "b:2,c:float".parse().unwrap(),
            }),
            "1b 22 ff01 0161 02 0162 0102 0163 00",
        ),
    ]
}

fn deploy(what: DeployChange) -> Command {
    Command::Deploy(Box::new(DeployStep { plugin: "p".into(), what }))
}

/// The other entries about plugins.
fn of_plugins() -> Vec<(Command, &'static str)> {
    let node = NodeId(7);
    let module = Some(Module { sha256: [0xab; 32] });
    let answer = |answer| deploy(DeployChange::Answer { id: 300, node, answer, why: "w".into() });
    let call = Call { node, incarnation: Incarnation(300), sha256: "s".into() };
    let choice = Choice { changed: 9, named: [(PartitionId(3), Role::Copy)].into() };
    vec![
        (
            deploy(DeployChange::Begin { module, asked_by: "o".into() }),
            "0d 1b 0170 00 01 abababababababababababababababab \
             abababababababababababababababab 016f",
        ),
        (answer(Answer::Runs), "0d 1b 0170 01 ac02 07 00 0177"),
        (answer(Answer::NotAllowed), "0d 1b 0170 01 ac02 07 01 0177"),
        (answer(Answer::NoPlugin), "0d 1b 0170 01 ac02 07 02 0177"),
        (answer(Answer::Refused), "0d 1b 0170 01 ac02 07 03 0177"),
        (answer(Answer::Returned), "0d 1b 0170 01 ac02 07 04 0177"),
        (answer(Answer::Stuck), "0d 1b 0170 01 ac02 07 05 0177"),
        (Command::Strategy(Change::Call(call.clone())), "0d 1c 00 07 ac02 0173"),
        (Command::Strategy(Change::Returned(call)), "0d 1c 01 07 ac02 0173"),
        (Command::Strategy(Change::Decided(choice)), "0d 1c 03 09 01 03 01"),
    ]
}

fn deletion() -> Deletion {
    let selector = Selector::new(1, Some(vec![3, 300]), 4..=5);
    Deletion { selector, cut: vec![(PartitionId(6), 7)], seen: 8, ticks: 9 }
}

/// The other entries about journals.
fn of_journals() -> Vec<(Command, &'static str)> {
    let node = NodeId(7);
    let incarnation = Incarnation(300);
    let conditions = [Condition::Damaged, Condition::Short, Condition::Whole];
    let incarnations =
        conditions.map(|condition| IncarnationRecord { incarnation, condition }).into();
    let partition = PartitionId(3);
    let base_epoch = Epoch(4);
    let copies = vec![OfferedCopy { partition, base_epoch, end: 6, settled: 5 }];
    let offer = JournalStep::Offer { node, incarnation, offer: Offer { incarnations, copies } };
    let create = JournalStep::Create { cluster: 300, bits: 12, copies: 2 };
    let changes = vec![AssignmentChange { partition, epoch: Epoch(9), what: ChangeKind::Release }];
    let holed = vec![HoledCopy { partition, ticks: 2, settled: 5 }];
    let holed = JournalStep::HoledOffer { node, incarnation, offer: Offer::default(), holed };
    let repaired =
        JournalStep::Repaired(vec![Repaired { partition, since: Epoch(9), left: Some((4, 2)) }]);
    let keep = Keep { age_ns: Some(1), tables: [(2, None)].into(), swept_ns: 3 };
    let old = Deletion {
        selector: Selector::new(1, None, 0..=2),
        cut: vec![(partition, 4)],
        seen: 5,
        ticks: 6,
    };
    let with_history = JournalStep::CreateWithHistory { cluster: 300, bits: 12, copies: 2 };
    vec![
        (Command::Journal(Box::new(with_history)), "14 19 06 ac02 0c 02"),
        (HistoryStep::On.into(), "14 19 05 00"),
        (HistoryStep::OnAfterRetention.into(), "14 19 05 06"),
        (
            HistoryStep::Discard(node, [partition].into_iter().collect()).into(),
            "14 19 05 01 07 01 0303",
        ),
        (HistoryStep::Keep(Keep::default(), keep).into(), "14 19 05 02 000000 0101 010200 03"),
        (
            HistoryStep::Sweep(Keep::default(), old).into(),
            "14 19 05 03 000000 01000002 010304 05 06",
        ),
        (HistoryStep::Restart(node, incarnation).into(), "14 19 05 04 07 ac02"),
        (HistoryStep::Overdue(node, incarnation).into(), "14 19 05 05 07 ac02"),
        (Command::Journal(Box::new(holed)), "13 19 03 07 ac02 00 00 01 03 02 05"),
        (Command::Journal(Box::new(repaired)), "13 19 04 01 03 09 01 04 02"),
        (Command::Journal(Box::new(create)), "0c 19 00 ac02 0c 02"),
        (
            Command::Journal(Box::new(offer)),
            "0c 19 02 07 ac02 03 ac02 00 ac02 01 ac02 02 01 03 04 06 05",
        ),
        (Command::Change { node, incarnation, changes }, "0c 05 07 ac02 01 03 09 07"),
    ]
}

/// The other entries about disks and losses.
fn of_disks() -> Vec<(Command, &'static str)> {
    let node = NodeId(7);
    let incarnation = Incarnation(300);
    let step = |step| Command::Recovery(Box::new(step));
    let disk =
        |state| step(RecoveryStep::Disk(node, incarnation, DiskReport::of("d".into(), state, 5)));
    let change = |what| {
        let changes = vec![AssignmentChange { partition: PartitionId(3), epoch: Epoch(9), what }];
        Command::Change { node, incarnation, changes }
    };
    let rewind = ChangeKind::Rewind { node: NodeId(2), settled: 4, end: 5 };
    let used = zepto_core::disk_use::DiskUse { live: 1, dead: 2, capacity: 3 };
    let space = zepto_cluster::space::SpaceReport { disk: used, copies: 4, is_tight: true };
    vec![
        (step(RecoveryStep::NewLog(node, incarnation)), "10 1d 00 07 ac02"),
        (step(RecoveryStep::Restore), "10 1d 04"),
        (step(RecoveryStep::Alone(node)), "1b 1d 05 07"),
        (step(RecoveryStep::Space(node, incarnation, space)), "1b 1d 06 07 ac02 01 02 03 04 01"),
        (disk(DiskState::Full), "10 1d 01 07 ac02 01 0164 01 05"),
        (disk(DiskState::Failed), "10 1d 01 07 ac02 01 0164 02 05"),
        (disk(DiskState::Forked), "10 1d 01 07 ac02 01 0164 03 05"),
        (
            step(RecoveryStep::Describe { index: 3, at_ms: 4, ticks: Some(5) }),
            "10 1d 02 03 04 0105",
        ),
        (change(ChangeKind::Yield(NodeId(2))), "10 05 07 ac02 01 03 09 08 02"),
        (change(rewind), "16 05 07 ac02 01 03 09 09 02 04 05"),
    ]
}

/// The other steps of a snapshot.
fn snapshot_steps() -> Vec<(SnapshotStep, &'static str)> {
    let id = JobId(300);
    let node = NodeId(7);
    let end = |end| SnapshotStep::Restore(RestoreStep::End { id, node, end });
    let part = RestorePart {
        node,
        snapshot: "s".into(),
        cut_ms: 2,
        is_stop: true,
        partitions: Partitions::all(300),
        end: None,
    };
    let begin = RestoreStep::Begin {
        at_ms: 1,
        is_foreign: false,
        parts: vec![part],
        feeds: vec![feed_position(300)],
    };
    vec![
        (
            SnapshotStep::Cut { id, at_ms: 2, is_long: true, ends: vec![1, 300] },
            "06 15 01 ac02 02 01 02 01 ac02",
        ),
        (SnapshotStep::Commit { id, at_ms: 2, ticks: 3, bytes: 4 }, "06 15 02 ac02 02 03 04"),
        (SnapshotStep::Abort { id, at_ms: 2, why: "w".into() }, "06 15 03 ac02 02 01 77"),
        (
            SnapshotStep::Restore(begin),
            "06 15 04 00 01 00 01 07 01 73 02 01 01 00 ab02 00 01 ac02 01 05 ac02 07 0a 02",
        ),
        (end(RestoreEnd::Complete(300)), "06 15 04 01 ac02 07 00 ac02"),
        (end(RestoreEnd::Failed("w".into())), "06 15 04 01 ac02 07 01 01 77"),
    ]
}

/// The other steps of a return.
fn auto_restore_steps() -> Vec<(AutoRestoreStep, &'static str)> {
    let source = Source {
        node: NodeId(7),
        snapshot: "s".into(),
        index: 300,
        cut_ms: 2,
        partitions: Partitions::all(300),
        is_foreign: false,
        is_whole: true,
        is_newest: true,
    };
    let report = |outcome| AutoRestoreStep::Report { part: ProducerId(300), begun: 9, outcome };
    let numbers = vec![FeedNumbers { feed: ProducerId(300), last: vec![(PartitionId(3), 4)] }];
    vec![
        (
            AutoRestoreStep::Assign { seen: 9, at_ms: 1, sources: vec![source] },
            "0b 18 00 09 01 01 07 01 73 ac02 02 01 00 ab02 00 01 01",
        ),
        (report(Outcome::Checked), "0b 18 02 ac02 09 00"),
        (report(Outcome::Waits("w".into())), "0b 18 02 ac02 09 01 01 77"),
        (
            report(Outcome::Sent { ticks: 5, feeds: vec![feed_position(300)], numbers }),
            "0b 18 02 ac02 09 02 05 01 ac02 01 05 ac02 07 0a 02 01 ac02 01 03 04",
        ),
        (
            report(Outcome::Failed(Partitions::all(2), "w".into())),
            "0b 18 02 ac02 09 03 01 00 01 01 77",
        ),
        (
            AutoRestoreStep::End { seen: 9, at_ms: 1, cancelled_by: "o".into() },
            "0b 18 03 09 01 01 6f",
        ),
        (
            AutoRestoreStep::Resume { seen: 9, partitions: Partitions::all(2) },
            "0b 18 04 09 01 00 01",
        ),
    ]
}

/// Does not compile when a command is added, as a reminder to add its bytes above.
fn number(command: &Command) -> usize {
    match command {
        Command::Bootstrap { .. } => 0,
        Command::Join { .. } => 1,
        Command::Activate { .. } => 2,
        Command::Leave { .. } => 3,
        Command::DeclareDead { .. } => 4,
        Command::Change { .. } => 5,
        Command::Intern { .. } => 6,
        Command::Pin { .. } => 7,
        Command::Unpin { .. } => 8,
        Command::Weight { .. } => 9,
        Command::Zone { .. } => 10,
        Command::Remove { .. } => 11,
        Command::Recover { .. } => 12,
        Command::Upgrade { .. } => 13,
        Command::KeepFeedPosition { .. } => 14,
        Command::Stay { .. } => 15,
        Command::Balance { .. } => 16,
        Command::Plan(_) => 17,
        Command::EndJob { .. } => 18,
        Command::CancelJob { .. } => 19,
        Command::LimitBalancing { .. } => 20,
        Command::Snapshot(_) => 21,
        Command::Copies { .. } => 22,
        Command::CreateCluster { .. } => 23,
        Command::AutoRestore(_) => 24,
        Command::Journal(_) => 25,
        Command::Delete(_) => 26,
        Command::Deploy(_) => 27,
        Command::Strategy(_) => 28,
        Command::Recovery(_) => 29,
        Command::KeepDrain { .. } => 30,
        Command::Writer { .. } => 31,
        Command::Claim { .. } => 32,
        Command::NoteMixtures { .. } => 33,
        Command::DefineTable(_) => 34,
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn bytes_of_every_command_are_stable() {
    let commands = every_command();
    for (position, (command, pinned)) in commands.iter().enumerate() {
        assert_eq!(number(command), position);
        let bytes = encode(command).unwrap();
        assert_eq!(hex(&bytes), pinned.replace(' ', ""), "{command:?}");
        assert_eq!(decode(&bytes).as_ref(), Ok(command));
    }
    assert_eq!(commands.len(), 35);
    let snapshots = snapshot_steps().into_iter();
    let snapshots = snapshots.map(|(step, pinned)| (Command::Snapshot(Box::new(step)), pinned));
    let auto_restores = auto_restore_steps().into_iter();
    let auto_restores =
        auto_restores.map(|(step, pinned)| (Command::AutoRestore(Box::new(step)), pinned));
    for (command, pinned) in
        snapshots.chain(auto_restores).chain(of_journals()).chain(of_plugins()).chain(of_disks())
    {
        let bytes = encode(&command).unwrap();
        assert_eq!(hex(&bytes), pinned.replace(' ', ""), "{command:?}");
        assert_eq!(decode(&bytes), Ok(command));
    }
}

/// Members of older versions could not read it.
#[test]
fn change_that_gives_up_needs_new_version() {
    let what = ChangeKind::GiveUp(NodeId(2), Obstacle::TooSlow);
    let changes = vec![AssignmentChange { partition: PartitionId(1), epoch: Epoch(9), what }];
    let change = Command::Change { node: NodeId(7), incarnation: Incarnation(1), changes };
    let bytes = encode(&change).unwrap();
    assert_eq!(hex(&bytes), "05050701010109060201");
    assert_eq!(decode(&bytes), Ok(change));
    assert!(matches!(decode(&[&[OLDEST], &bytes[1..]].concat()), Err(DecodeError::Malformed(_))));
}

#[test]
fn invalid_entry_is_refused_with_reason() {
    let good = encode(&Command::Intern { names: vec!["A".into()] }).unwrap();
    assert_eq!(decode(&[]), Err(DecodeError::Empty));
    assert_eq!(decode(&[1, 7, 0]), Err(DecodeError::Version(1, byte_of(Version::NEWEST))));
    let too_large = vec![OLDEST; LOG_ENTRY_BYTES_MAX + 1];
    assert_eq!(decode(&too_large), Err(DecodeError::TooLarge(LOG_ENTRY_BYTES_MAX + 1)));
    for cut in 1..good.len() {
        assert!(matches!(decode(&good[..cut]), Err(DecodeError::Malformed(_))), "{cut}");
    }
    assert!(matches!(decode(&[OLDEST, 200]), Err(DecodeError::Malformed(_))));
    assert_eq!(decode(&[&good[..], &[0, 0]].concat()), Err(DecodeError::Trailing(2)));
}

#[test]
fn newer_entry_is_refused() {
    let upgrade = |version| encode(&Command::Upgrade { version: Version(version) }).unwrap();
    let known = decode_as(Version::FIRST, &upgrade(2));
    assert_eq!(known, Err(DecodeError::Version(3, 2)), "as the first release does");
    let newer = Version::NEWEST.next();
    assert_eq!(decode(&upgrade(newer.0)), Err(DecodeError::Upgraded(newer)));
    assert!(matches!(decode(&[OLDEST, 13, 2]), Err(DecodeError::Malformed(_))), "{OLDEST}");
}

#[test]
fn too_large_command_is_refused() {
    let names = vec!["x".repeat(1 << 20); 5];
    assert!(matches!(encode(&Command::Intern { names }), Err(EncodeError::TooLarge(_))));
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
        if let Ok(command) = decode(&[&[OLDEST][..], &bytes].concat()) {
            prop_assert_eq!(decode(&encode(&command).unwrap()), Ok(command));
        }
    }
}
