//! Tests of snapshots: what is written is read back, and what is damaged is refused. `encode` and
//! `split` are those of earlier releases here, and today's are called by their paths.

mod earlier;

use super::*;
use crate::entry;
use crate::testing::{activate, bootstrap, feed_position, intern};
use earlier::{encode, split};
use proptest::prelude::*;
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_cluster::recovery::losses::InheritedLoss;
use zepto_cluster::recovery::{RecoveryStep, Unsynced};
use zepto_cluster::replay::EarlierVersions;
use zepto_cluster::topology::deletions::{Deletion, Selector};
use zepto_cluster::topology::deploys::{Answer, DeployChange, DeployStep, Module};
use zepto_cluster::topology::history::{HistoryStep, Keep};
use zepto_cluster::topology::jobs::{Plan, PlannedMove, Purpose, Role};
use zepto_cluster::topology::journals::{
    Condition, IncarnationRecord, JournalStep, Offer, OfferedCopy,
};
use zepto_cluster::topology::strategy::{Call, Change, Choice};
use zepto_cluster::topology::{Applied, Balancing, Command, Placement};
use zepto_core::lost_times::LostTimes;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId};

fn after(mut topology: Topology, commands: impl IntoIterator<Item = Command>) -> Topology {
    for command in commands {
        let digest = entry::digest(&entry::encode(&command).unwrap());
        let applied = topology.apply(topology.placement.index + 1, digest, &command);
        assert!(matches!(applied, Applied::Changed(_)), "{applied:?}");
    }
    topology
}

fn topology() -> Topology {
    let join = crate::testing::join("a", 1);
    let commands = [bootstrap(), join, activate(1, 1), intern("x"), intern("y")];
    let mut topology = after(Topology::empty(), commands);
    topology.pass(6);
    topology
}

/// The same cluster after its upgrade to version 3, with two feed positions.
fn upgraded(topology: Topology) -> Topology {
    let keep = |feed| Command::KeepFeedPosition { position: feed_position(feed) };
    let upgrades = [2, 3].map(|version| Command::Upgrade { version: Version(version) });
    let pause = Command::Balance { balancing: Balancing::Paused };
    after(after(topology, upgrades), [keep(3), keep(4), pause])
}

/// The same cluster after its upgrade to version 4, with a job.
fn with_job(topology: Topology) -> Topology {
    let topology = after(topology, [Command::Upgrade { version: Version::JOBS }]);
    let for_index = topology.placed;
    let to = crate::testing::join("b", 1);
    let mut topology = after(topology, [to, activate(2, 1)]);
    assert!(topology.placed > for_index);
    let one = PlannedMove::new(PartitionId(1), NodeId(1), NodeId(2), Role::Owner);
    let plan = Plan {
        purpose: Purpose::Plan,
        asked_by: String::from("o").into(),
        why: String::new(),
        at_ms: 1,
        for_index: topology.placed,
        leave: Vec::new(),
        parallel: 0,
        moves: vec![one],
    };
    topology = after(topology, [Command::Plan(Box::new(plan))]);
    assert!(topology.jobs.open().next().is_some());
    topology
}

/// With partitions that await their ticks.
fn with_return(topology: Topology) -> Topology {
    let topology = after(topology, [Command::Upgrade { version: Version::RETURNS }]);
    assert!(topology.placement.auto_restores.is_running());
    topology
}

/// Two partitions that have gone on from a short journal, a deletion, and a node that is back.
fn with_journal() -> Topology {
    with_journal_after([])
}

/// The same, with some entries between the first start and the second.
fn with_journal_after(between: impl IntoIterator<Item = Command>) -> Topology {
    let between = Vec::from_iter(between);
    let seen = 6 + between.len() as u64;
    let node = NodeId(1);
    let incarnation = Incarnation;
    let step = |step| Command::Journal(Box::new(step));
    let restart = |number: u64| {
        let incarnations =
            vec![IncarnationRecord { incarnation: incarnation(1), condition: Condition::Short }];
        let partition = PartitionId(1);
        let base_epoch = Epoch(3);
        let copies = vec![OfferedCopy { partition, base_epoch, end: 9, settled: 8 }];
        let offer = Offer { incarnations, copies };
        let incarnation = incarnation(number);
        [crate::testing::join("a", number), step(JournalStep::Offer { node, incarnation, offer })]
    };
    let selector = Selector::new(1, Some(vec![2]), 3..=4);
    let deletion = Deletion { selector, cut: vec![(PartitionId(1), 5)], seen, ticks: 7 };
    let create = step(JournalStep::Create { cluster: 0xC1, bits: 1, copies: 1 });
    let first = [create, crate::testing::join("a", 1), activate(1, 1)];
    let second = [activate(1, 2), Command::Delete(Box::new(deletion))];
    let first = first.into_iter().chain(between);
    after(Topology::empty(), first.chain(restart(2)).chain(second).chain(restart(3)))
}

/// The same with a loss, a surplus, an absent member, a full disk and a drain.
fn with_recovery() -> Topology {
    let node = NodeId(1);
    let incarnation = Incarnation(4);
    let step = |step| Command::Recovery(Box::new(step));
    let copy =
        OfferedCopy { partition: PartitionId(1), base_epoch: Epoch(3), end: 12, settled: 11 };
    let offer = JournalStep::Offer { node, incarnation, offer: Offer::new(Vec::new(), [copy]) };
    let steps = [
        crate::testing::join("a", 4),
        Command::Journal(Box::new(offer)),
        step(RecoveryStep::Disk(node, incarnation, DiskReport::of("d".into(), DiskState::Full, 5))),
        step(RecoveryStep::Restore),
        crate::testing::join("a", 5),
        step(RecoveryStep::NewLog(node, Incarnation(5))),
    ];
    let mut all = after(with_journal_after([Command::Upgrade { version: Version::DISKS }]), steps);
    all.placement.drained.insert(node);
    all
}

/// Earlier releases stored no extents, so their losses cover all that came before them.
fn without_extents(topology: &Topology) -> Placement {
    let mut placement = topology.placement.clone();
    let losses = &mut std::sync::Arc::make_mut(&mut placement.recovery).losses;
    losses.set_extents(vec![Default::default(); losses.iter().count()]);
    placement
}

#[test]
fn extents_of_losses_and_unsynced_times_are_read_back() {
    let told = Unsynced { incarnation: Incarnation(1), times: LostTimes::of(5..9) };
    let partitions = [PartitionId(1)].into_iter().collect();
    let inherited = InheritedLoss { snapshot: "s".into(), partitions, times: 2..3 };
    let steps =
        [RecoveryStep::Unsynced(NodeId(1), Incarnation(3), told), RecoveryStep::Inherit(inherited)];
    let before = with_journal_after([Command::Upgrade { version: Version::NEWEST }]);
    let topology = after(before, steps.map(|step| Command::Recovery(Box::new(step))));
    let back = decode(&super::encode(&topology).unwrap()).unwrap().placement;
    assert_eq!(back, topology.placement);
    assert_eq!(back.recovery.unsynced[&NodeId(1)], told);
    assert!(back.recovery.losses.iter().any(|loss| loss.times() == (2..3)));
}

#[test]
fn forks_survive_a_snapshot() {
    let before = with_journal_after([Command::Upgrade { version: Version::CHECKS }]);
    let topology = after(before, [Command::Recovery(Box::new(RecoveryStep::Alone(NodeId(1))))]);
    assert_eq!(topology.placement.recovery.forks.len(), 1);
    assert_eq!(decode(&encode(&topology).unwrap()).unwrap().placement, without_extents(&topology));
}

#[test]
fn sessions_survive_a_snapshot() {
    use zepto_cluster::topology::writers::{Scope, WriterStep};
    let scope = Scope::Name("itch".into());
    let step = WriterStep::TakeInSession { scope, seen: zepto_core::Epoch(0), session: 9 };
    let before = with_journal_after([Command::Upgrade { version: Version::CHECKS }]);
    let topology = after(before, [Command::Writer { holder: 7, step }]);
    let back = decode(&encode(&topology).unwrap()).unwrap();
    assert_eq!(Vec::from_iter(back.named_writers().map(|named| named.session)), [9]);
}

#[test]
fn bytes_of_history_are_stable() {
    let keep = HistoryStep::Keep(Keep::default(), Keep::default().with(Some(2), Some(5)));
    let steps = [HistoryStep::On, keep, HistoryStep::Restart(NodeId(1), Incarnation(3))];
    let before = with_journal_after([Command::Upgrade { version: Version::HISTORY }]);
    let topology = after(before, [activate(1, 3)].into_iter().chain(steps.map(Command::from)));
    let bytes = encode(&topology).unwrap();
    let is_on = [1];
    let keep = [0, 1, 2, 1, 5, 0];
    let restarting = [1, 1, 3, 1, 0, 1];
    let names = [1, 0];
    assert!(bytes.ends_with(&[&is_on[..], &keep, &restarting, &names].concat()), "{bytes:?}");
    assert_eq!(decode(&bytes).unwrap().placement, without_extents(&topology));
}

#[test]
fn claims_are_read_back() {
    let claim = Command::Claim { id: zepto_core::ProducerId(7), identity: "feed".into() };
    let claimed = after(topology(), [Command::Upgrade { version: Version::ROLES }, claim]);
    assert_ne!(claimed.claims, topology().claims);
    assert_eq!(decode(&encode(&claimed).unwrap()).unwrap().claims, claimed.claims);
}

#[test]
fn names_of_tables_are_read_back() {
    let table = zepto_core::tables::Table {
        number: 255,
        name: "live".parse().unwrap(),
        fields: "b,c:0,d:float".parse().expect("fields"),
    };
    let define = Command::DefineTable(table.clone());
    let named = after(topology(), [Command::Upgrade { version: Version::CHECKS }, define]);
    assert!(decode(&encode(&named).unwrap()).unwrap().tables.iter().eq([&table]));
}

#[test]
fn mixtures_are_read_back() {
    let mixture =
        zepto_cluster::topology::mixtures::Mixture { table: 1, symbol: 2, first_ns: 3, last_ns: 4 };
    let note = Command::NoteMixtures { mixtures: vec![mixture] };
    let noted = after(topology(), [Command::Upgrade { version: Version::CHECKS }, note]);
    assert!(decode(&encode(&noted).unwrap()).unwrap().mixtures.of(1, Some(2)).eq([mixture]));
}

#[test]
fn reports_of_disk_space_are_read_back() {
    let upgraded = after(topology(), [Command::Upgrade { version: Version::CHECKS }]);
    let disk = zepto_core::disk_use::DiskUse { live: 95, dead: 2, capacity: 100 };
    let member = &upgraded.placement.members[0];
    let node = member.id;
    let report = upgraded.placement.report_space(member, disk).unwrap();
    let reported = after(upgraded, [report]);
    let read = decode(&encode(&reported).unwrap()).unwrap().placement;
    assert!(read.is_tight(node) && read.spaces == reported.placement.spaces);
}

#[test]
fn bytes_of_holes_are_stable() {
    let node = NodeId(1);
    let incarnation = Incarnation(3);
    let partition = PartitionId(1);
    let copy = OfferedCopy { partition, base_epoch: Epoch(7), end: 9, settled: 2 };
    let holed = vec![zepto_cluster::recovery::holes::HoledCopy { partition, ticks: 4, settled: 8 }];
    let step =
        JournalStep::HoledOffer { node, incarnation, offer: Offer::new(Vec::new(), [copy]), holed };
    let before = with_journal_after([Command::Upgrade { version: Version::CHUNKS }]);
    let topology = after(before, [Command::Journal(Box::new(step)), activate(1, 3)]);
    let bytes = encode(&topology).unwrap();
    let copies = [1, 1, 1, 1, 4, 8, 0];
    let repairing = [1, 1, 12, 0];
    let fills = [1, 0];
    let names = [1, 0];
    assert!(bytes.ends_with(&[&copies[..], &repairing, &fills, &names].concat()), "{bytes:?}");
    assert_eq!(decode(&bytes).unwrap().placement, without_extents(&topology));
}

#[test]
fn bytes_of_losses_and_disks_are_stable() {
    let since = "04";
    let absent = "01 01 0f 04";
    let new_logs = "01 01";
    let forked = "00";
    let resumed = "02 00 01 07 01 01 00030101 01 01 01  01 01 07 01 01 01030908 01 01 01";
    let surplus = "01 01 01 01030908 01 00";
    let losses = "01 07 01 0161 01 0001 00 00 00";
    let restored = "0e";
    let disks = "01 01 0164 01 05";
    let drained = "01 01";
    let names = "01 00";
    let pinned = [
        since, absent, new_logs, resumed, forked, surplus, losses, restored, disks, drained, names,
    ];
    let bytes = hex(&encode(&with_recovery()).unwrap());
    assert!(bytes.ends_with(&pinned.concat().replace(' ', "")), "{bytes}");
}

#[test]
fn bytes_of_journals_and_deletions_are_stable() {
    let placement = with_journal().placement;
    let bytes = postcard::to_vec(&(&*placement.journals, &*placement.deletions)).unwrap();
    let eligible = "02 00 01 01 02 01 01 01 02";
    let offers = "01 01 01 01 01 01 01 03 09 08";
    let shortened = "02 00 06 03 03 01 01 06 03 03 01";
    let deletions = "01 07 01 01 01 02 03 04 01 01 05 06 07 00";
    let pinned = ["01", eligible, offers, shortened, deletions].concat();
    assert_eq!(hex(&bytes), pinned.replace(' ', ""));
}

/// A deploy in each stage, and a strategy that has decided and is being called.
fn with_plugins() -> Topology {
    let mut topology = after(topology(), [Command::Upgrade { version: Version::PLUGINS }]);
    let node = NodeId(1);
    let module = Some(Module { sha256: [0xab; 32] });
    let answers = [None, Some(Answer::Runs), Some(Answer::Refused), Some(Answer::NotAllowed)];
    for (plugin, answer) in ["a", "b", "c", "d"].into_iter().zip(answers) {
        let id = topology.placement.index + 1;
        let answer =
            answer.map(|answer| DeployChange::Answer { id, node, answer, why: "w".into() });
        let steps =
            [DeployChange::Begin { module, asked_by: "o".into() }].into_iter().chain(answer);
        let step = |what| Command::Deploy(Box::new(DeployStep { plugin: plugin.into(), what }));
        topology = after(topology, steps.map(step));
    }
    let call = Call { node, incarnation: Incarnation(1), sha256: "s".into() };
    let choice = Choice { changed: 3, named: [(PartitionId(1), Role::Copy)].into() };
    after(topology, [Change::Call(call), Change::Decided(choice)].map(Command::Strategy))
}

#[test]
fn bytes_of_deploys_and_strategy_are_stable() {
    let module = "ab".repeat(32);
    let deploy = |head: &str, rest: &str| format!("{head} 01 {module} 00 016f {rest}");
    let pinned = [
        "04".to_owned(),
        deploy("0161 08", "00 01 01 00"),
        deploy("0162 09", "01 01 01 00"),
        deploy("0163 0b", "02 0161 0177 01 01 03"),
        deploy("0164 0d", "03 01 01 01"),
        "01 01 01 0173 03 01 01 01".to_owned(),
        "02 0178 0179".to_owned(),
    ];
    let bytes = hex(&encode(&with_plugins()).unwrap());
    assert!(bytes.ends_with(&pinned.concat().replace(' ', "")), "{bytes}");
}

#[test]
fn new_cluster_keeps_its_open_copies_and_first_id() {
    let found = Command::CreateCluster { cluster: 0xC1, bits: 4, copies: 0 };
    let join = crate::testing::join("a", 1);
    let topology = after(Topology::empty(), [found, join, activate(1, 1), intern("x")]);
    assert_eq!((topology.symbols.id("x"), topology.copies_are_open), (Some(1), true));
    let back = decode(&encode(&topology).unwrap()).unwrap();
    assert_eq!((back.symbols.id("x"), back.symbols.count()), (Some(1), 1));
    assert_eq!((back.copies_are_open, &back.placement), (true, &topology.placement));
}

#[test]
fn decoding_returns_encoded_topology() {
    let second = Topology { version: Version(2), ..topology() };
    let topologies = [
        (1, Topology::empty()),
        (1, topology()),
        (2, second),
        (2, upgraded(topology())),
        (2, with_job(upgraded(topology()))),
        (2, with_return(topology())),
        (2, with_journal()),
        (2, with_plugins()),
        (2, with_recovery()),
    ];
    for (format, topology) in topologies {
        let bytes = encode(&topology).unwrap();
        assert_eq!(bytes[0], format);
        let today = super::encode(&topology).unwrap();
        assert_eq!((today[0], encode(&decode(&today).unwrap())), (FORMAT, Ok(bytes.clone())));
        let back = decode(&bytes).unwrap();
        assert_eq!(back.version, topology.version);
        assert_eq!(back.placement, without_extents(&topology));
        assert_eq!((&back.feeds, back.balancing), (&topology.feeds, topology.balancing));
        assert_eq!((&back.jobs, back.placed), (&topology.jobs, topology.placed));
        assert_eq!((&back.deploys, &back.strategy), (&topology.deploys, &topology.strategy));
        assert_eq!(back.symbols.len(), topology.symbols.len());
        assert!(
            (0..back.symbols.len()).all(|id| back.symbols.name(id) == topology.symbols.name(id))
        );
        assert_eq!(encode(&back).unwrap(), bytes);
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A cluster with two partitions, two names and two feed positions, without members.
#[test]
fn bytes_of_every_format_are_stable() {
    let mut topology = Topology::empty();
    let bootstrap = Command::Bootstrap { cluster: 0xC1, bits: 1, copies: 1 };
    let names = Command::Intern { names: vec!["x".into(), "AB C".into()] };
    let upgrade = Command::Upgrade { version: Version::EXCHANGE_NAMES };
    let keep = |feed| Command::KeepFeedPosition { position: feed_position(feed) };
    for (index, command) in (1..).zip([bootstrap, upgrade, names, keep(3), keep(4)]) {
        assert!(matches!(topology.apply(index, 1, &command), Applied::Changed(_)));
    }
    let placement = format!("05ce93bd9aa5f2e5a3a801c1010101000002{}", "00".repeat(25));
    let feeds = "02030105ac02070a02040105ac02070a0200";
    let Split { bytes: stored, names } = split(&topology).unwrap();
    assert_eq!((hex(&stored), names), (format!("030200000003{placement}{feeds}"), 2));
    let block = encode_names(&topology.symbols, 0..2).unwrap();
    assert_eq!(hex(&block), "01780441422043");
    let bytes = hex(&encode(&topology).unwrap());
    assert_eq!(bytes, format!("0217711ad816e5485b03{placement}{feeds}0201780441422043"));
}

/// The other tests fix the bytes of the parts.
#[test]
fn format_has_the_parts_of_the_last_release_in_their_order() {
    for topology in [with_journal(), with_plugins(), with_recovery()] {
        let topology = after(topology, [Command::Upgrade { version: Version::NEWEST }]);
        let (today, earlier) = (super::encode(&topology).unwrap(), encode(&topology).unwrap());
        // The names come last in both.
        let names = encode_names(&topology.symbols, 0..topology.symbols.len()).unwrap().len() + 1;
        assert!(today[HEAD..].starts_with(&earlier[HEAD..earlier.len() - names]));
    }
}

#[test]
fn joined_snapshot_is_whole() {
    let mut symbols = Symbols::default();
    let mut intern = |count: u32| {
        for number in symbols.len()..count {
            symbols.intern(&format!("N {number}")).unwrap();
        }
        Topology { symbols: symbols.clone(), version: Version::NEWEST, ..topology() }
    };
    let counts = [0, 1, BLOCK_NAMES - 1, BLOCK_NAMES, BLOCK_NAMES + 1, 2 * BLOCK_NAMES, 140_000];
    let topologies = counts.map(&mut intern);
    let latest = &topologies[6].symbols;
    let block = |number: u32| {
        let ids = number * BLOCK_NAMES..latest.len().min((number + 1) * BLOCK_NAMES);
        Ok::<_, SnapshotError>((ids.end - ids.start, encode_names(latest, ids)?))
    };
    for topology in &topologies {
        let Split { bytes: stored, names } = split(topology).unwrap();
        assert_eq!(names, topology.symbols.len());
        assert!(join(&stored, block).unwrap() == encode(topology).unwrap(), "{names} names");
        let stored = super::split(topology).unwrap().bytes;
        assert!(join(&stored, block).unwrap() == super::encode(topology).unwrap(), "{names} names");
    }
    let stored = split(&topologies[6]).unwrap().bytes;
    let short = |number| Ok::<_, SnapshotError>((BLOCK_NAMES - 1, block(number)?.1));
    assert!(matches!(join(&stored, short), Err(SnapshotError::Malformed(_))));
}

/// Corrects the digest, so that only the other checks can find the damage.
fn forged(mut bytes: Vec<u8>) -> Vec<u8> {
    let sum = digest(&bytes[HEAD..]).to_le_bytes();
    bytes[1..HEAD].copy_from_slice(&sum);
    bytes
}

#[test]
fn damage_is_detected() {
    let bytes = encode(&topology()).unwrap();
    assert_eq!(decode(&bytes[..5]).unwrap_err(), SnapshotError::Length(5));
    let mut other = bytes.clone();
    other[0] = 3;
    assert_eq!(decode(&other).unwrap_err(), SnapshotError::Format(3));
    for at in 1..bytes.len() {
        let mut other = bytes.clone();
        other[at] ^= 1;
        assert_eq!(decode(&other).unwrap_err(), SnapshotError::Digest, "byte {at}");
    }
    let mut long = bytes.clone();
    long.push(0);
    assert!(matches!(decode(&forged(long)), Err(SnapshotError::Malformed(_))));
    // Two names that are the same.
    let mut twice = bytes;
    let last = twice.len() - 1;
    twice[last] = b'x';
    assert!(matches!(decode(&forged(twice)), Err(SnapshotError::Malformed(_))));
    // Two positions of one feed. The last position has eight bytes and begins with the feed. Six
    // bytes with the balancing and the names follow it.
    let mut twice = encode(&upgraded(topology())).unwrap();
    let last = twice.len() - 6 - 8;
    assert_eq!(core::mem::replace(&mut twice[last], 3), 4);
    assert!(matches!(decode(&forged(twice)), Err(SnapshotError::Malformed(_))));
}

proptest! {
    #[test]
    fn forged_snapshot_is_valid_or_refused(
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut bytes = super::encode(&topology()).unwrap();
        let at = HEAD + at.index(bytes.len() - HEAD);
        bytes[at] = byte;
        bytes.truncate(HEAD + cut.index(bytes.len() - HEAD).max(at + 1 - HEAD));
        if let Ok(topology) = decode(&forged(bytes)) {
            prop_assert!(topology.check().is_ok());
        }
    }
}
