//! Entries of the control log: decoded, encoded again, and applied to a topology.
//!
//! Any client can send a proposal. So the function that changes the topology must handle every
//! command that can be decoded, and refuse a command that breaks a rule.

use zepto_cluster::recovery::RecoveryStep;
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_cluster::recovery::holes::{HoledCopy, Repaired};
use zepto_cluster::space::SpaceReport;
use zepto_cluster::topology::auto_restores::{AutoRestoreStep, FeedNumbers, Outcome, Source};
use zepto_cluster::topology::deletions::{Deletion, Selector};
use zepto_cluster::topology::deploys::{Answer, DeployChange, DeployStep, Module};
use zepto_cluster::topology::history::{HistoryStep, Keep};
use zepto_cluster::topology::journals::{
    Condition, IncarnationRecord, JournalStep, Offer, OfferedCopy,
};
use zepto_cluster::topology::writers::{Scope, WriterStep};
use zepto_cluster::topology::{
    Applied, AssignmentChange, Balancing, ChangeKind, Command, FeedPosition, Topology,
};
use zepto_control::entry;
use zepto_core::disk_use::DiskUse;
use zepto_core::partitions::Partitions;
use zepto_core::version::Version;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId, ProducerId};

use crate::Target;

/// The target. An entry of a few bytes may create 65,536 partitions, once. With their histories,
/// they take 16 MiB in each of two topologies.
pub const TARGET: Target =
    Target { name: "entry", run, seeds, bytes_fixed: 36 << 20, bytes_per_byte: 4 << 10 };

/// Decodes and applies any bytes as an entry.
pub fn run(input: &[u8]) {
    let Ok(command) = entry::decode(input) else { return };
    let again = entry::encode(&command).expect("a decoded entry");
    assert_eq!(entry::decode(&again).as_ref(), Ok(&command));
    for mut topology in [Topology::empty(), formed(), returning(), restarted()] {
        let index = topology.placement.index + 1;
        let mut twin = topology.clone();
        topology.apply(index, entry::digest(input), &command);
        twin.apply(index, entry::digest(input), &command);
        assert_eq!(
            topology.placement, twin.placement,
            "every node must compute the same placement"
        );
        assert_eq!(topology.placement.index, index, "a refused entry must count too");
        assert_eq!(topology.check(), Ok(()), "{command:?}");
    }
}

/// A topology with two members and sixteen partitions.
pub(crate) fn formed() -> Topology {
    let mut topology = Topology::empty();
    let commands = initial_commands();
    for (index, command) in (1..).zip(&commands) {
        topology.apply(index, 0, command);
    }
    topology
}

/// The same while a part of a return is open.
fn returning() -> Topology {
    let mut topology = formed();
    topology.apply(6, 0, &Command::Intern { names: vec!["A".into()] });
    topology.apply(7, 0, &Command::Upgrade { version: Version::NEWEST });
    topology.apply(8, 0, &assign(6, "0-7"));
    assert_eq!(topology.placement.auto_restores.parts.len(), 1);
    topology
}

/// The same with journals, while the first member starts again and has made its offer.
pub(crate) fn restarted() -> Topology {
    let mut topology = formed();
    let mut again = join("a");
    if let Command::Join { incarnation, .. } = &mut again {
        *incarnation = Incarnation(2);
    }
    let upgrade = Version::NEWEST;
    let on = Command::Journal(Box::new(JournalStep::On));
    let commands =
        [Command::Upgrade { version: upgrade }, on, deletion(), again, offer(Vec::new())];
    for (index, command) in (6..).zip(&commands) {
        let applied = topology.apply(index, 0, command);
        assert!(matches!(applied, Applied::Changed(_)), "{command:?}: {applied:?}");
    }
    topology
}

fn offer(holed: Vec<HoledCopy>) -> Command {
    let record =
        |number, condition| IncarnationRecord { incarnation: Incarnation(number), condition };
    let copy =
        |id| OfferedCopy { partition: PartitionId(id), base_epoch: Epoch(4), end: 9, settled: 5 };
    let incarnations = vec![record(1, Condition::Short), record(2, Condition::Whole)];
    let offer = Offer { incarnations, copies: vec![copy(3), copy(4)] };
    let step = JournalStep::offering(NodeId(1), Incarnation(2), offer, holed);
    Command::Journal(Box::new(step))
}

/// Some ticks of two symbols.
pub(crate) fn selector() -> Selector {
    Selector::new(1, Some(vec![2, 300]), 5..=u64::MAX)
}

/// The deletion of one tick.
pub(crate) fn narrow_deletion() -> Deletion {
    let tick = zepto_core::Tick { sequence: 5, symbol: 2, kind: 1, ..Default::default() };
    Deletion {
        selector: Selector::of_tick(&tick),
        cut: vec![(PartitionId(3), 7)],
        seen: 7,
        ticks: 1,
    }
}

fn deletion() -> Command {
    let cut = vec![(PartitionId(3), 7), (PartitionId(4), 2)];
    Command::Delete(Box::new(Deletion { selector: selector(), cut, seen: 7, ticks: 6 }))
}

/// Entries that fit [`restarted`], or create a cluster with journals.
fn journal_steps() -> Vec<Command> {
    let node = NodeId(1);
    let incarnation = Incarnation(2);
    let partition = PartitionId(3);
    let epoch = Epoch(4);
    let changes = vec![AssignmentChange { partition, epoch, what: ChangeKind::Release }];
    vec![
        Command::Journal(Box::new(JournalStep::Create { cluster: 1, bits: 4, copies: 2 })),
        Command::Journal(Box::new(JournalStep::CreateWithHistory {
            cluster: 1,
            bits: 4,
            copies: 2,
        })),
        HistoryStep::OnAfterRetention.into(),
        HistoryStep::Keep(Keep::default(), Keep::default().with(Some(1), Some(2))).into(),
        Command::Journal(Box::new(JournalStep::On)),
        Command::Recovery(Box::new(RecoveryStep::NewLog(node, incarnation))),
        Command::Recovery(Box::new(RecoveryStep::Disk(
            node,
            incarnation,
            DiskReport::of("d".into(), DiskState::Full, 5),
        ))),
        Command::Recovery(Box::new(RecoveryStep::Space(
            node,
            incarnation,
            SpaceReport {
                disk: DiskUse { live: 9, dead: 1, capacity: 10 },
                copies: 2,
                is_tight: true,
            },
        ))),
        Command::KeepDrain { node, incarnation, lasts: true },
        Command::Writer {
            holder: 7,
            step: WriterStep::Take { scope: Scope::Name("a".into()), seen: Epoch(1) },
        },
        Command::Writer {
            holder: 7,
            step: WriterStep::TakeInSession {
                scope: Scope::Name("a".into()),
                seen: Epoch(1),
                session: 2,
            },
        },
        Command::Writer { holder: 7, step: WriterStep::HandOver { identity: "b".into() } },
        Command::Writer {
            holder: 7,
            step: WriterStep::Keep { position: 9, numbers: [(PartitionId(1), 3)].into() },
        },
        Command::DefineTable(zepto_core::tables::Table {
            number: 255,
            name: "a".parse().expect("a name"),
            fields: "b,c:float".parse().expect("fields"),
        }),
        Command::NoteMixtures {
            mixtures: vec![zepto_cluster::topology::mixtures::Mixture {
                table: 1,
                symbol: 2,
                first_ns: 3,
                last_ns: 4,
            }],
        },
        Command::Claim { id: zepto_core::ProducerId(7), identity: "a".into() },
        offer(Vec::new()),
        offer(vec![HoledCopy { partition: PartitionId(3), ticks: 2, settled: 8 }]),
        Command::Journal(Box::new(JournalStep::Repaired(vec![Repaired {
            partition: PartitionId(3),
            since: Epoch(9),
            left: Some((5, 1)),
        }]))),
        deletion(),
        Command::Delete(Box::new(narrow_deletion())),
        Command::Activate { node, incarnation },
        Command::DeclareDead { node, incarnation },
        Command::Change { node, incarnation, changes },
    ]
}

/// Entries that begin a deploy, and answer it.
fn deploy_steps() -> [Command; 2] {
    let begin =
        DeployChange::Begin { module: Some(Module { sha256: [7; 32] }), asked_by: "o".into() };
    let answer =
        DeployChange::Answer { id: 6, node: NodeId(1), answer: Answer::Refused, why: "w".into() };
    [begin, answer].map(|what| Command::Deploy(Box::new(DeployStep { plugin: "p".into(), what })))
}

fn assign(seen: u64, partitions: &str) -> Command {
    let source = Source {
        node: NodeId(1),
        snapshot: "s".into(),
        index: 2,
        cut_ms: 3,
        partitions: partitions.parse().expect("partitions"),
        is_foreign: false,
        is_whole: true,
        is_newest: true,
    };
    Command::AutoRestore(Box::new(AutoRestoreStep::Assign {
        seen,
        at_ms: 1,
        sources: vec![source],
    }))
}

/// Steps that fit [`returning`].
fn auto_restore_steps() -> Vec<Command> {
    let part = returning().placement.auto_restores.parts[0].producer;
    let numbers = vec![FeedNumbers { feed: ProducerId(9), last: vec![(PartitionId(3), 4)] }];
    let outcomes = [
        Outcome::Checked,
        Outcome::Sent { ticks: 4, feeds: vec![feed_position()], numbers },
        Outcome::Failed(Partitions::all(3), "w".into()),
    ];
    let reports = outcomes.map(|outcome| AutoRestoreStep::Report { part, begun: 8, outcome });
    let end = AutoRestoreStep::End { seen: 8, at_ms: 2, cancelled_by: "o".into() };
    let steps = reports.into_iter().chain([end]).map(|step| Command::AutoRestore(Box::new(step)));
    steps.chain([assign(8, "4-9")]).collect()
}

/// A feed position in [`formed`].
pub(crate) fn feed_position() -> FeedPosition {
    FeedPosition {
        feed: ProducerId(9),
        table: 1,
        first_row: 5,
        bytes: 300,
        checksum: 7,
        rows: 10,
        since: Epoch(2),
    }
}

fn join(name: &str) -> Command {
    Command::Join {
        name: name.into(),
        incarnation: Incarnation(1),
        address: "h:1".into(),
        shards: 1,
        weight: 100,
        zone: String::new(),
    }
}

fn initial_commands() -> Vec<Command> {
    let activate = |node| Command::Activate { node, incarnation: Incarnation(1) };
    vec![
        Command::Bootstrap { cluster: 1, bits: 4, copies: 1 },
        join("a"),
        join("b"),
        activate(NodeId(1)),
        activate(NodeId(2)),
    ]
}

fn seeds() -> Vec<Vec<u8>> {
    let node = NodeId(1);
    let incarnation = Incarnation(1);
    let change = |what| AssignmentChange { partition: PartitionId(3), epoch: Epoch(4), what };
    let changes = vec![change(ChangeKind::Fill(NodeId(2))), change(ChangeKind::Switch(NodeId(2)))];
    let mut commands = initial_commands();
    commands.extend([
        join("c"),
        Command::Leave { node, incarnation },
        Command::DeclareDead { node, incarnation },
        Command::Change { node, incarnation, changes },
        Command::Pin { partition: PartitionId(3), node },
        Command::Weight { node, weight: 200 },
        Command::Remove { node },
        Command::Recover { partitions: 16 },
        Command::Upgrade { version: Version(2) },
        Command::KeepFeedPosition { position: feed_position() },
        Command::Stay { node, incarnation },
        Command::Balance { balancing: Balancing::Paused },
        Command::Intern { names: vec!["spot:BTCUSDT".into(), "A".into()] },
    ]);
    commands.extend(auto_restore_steps());
    commands.extend(journal_steps());
    commands.extend(deploy_steps());
    commands.iter().map(|command| entry::encode(command).expect("a small command")).collect()
}
