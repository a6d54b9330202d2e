//! With history, a snapshot writes only the days that have changed, and is whole by itself.

use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use zepto_core::time::DAY_NS;
use zepto_snapshot::manifest::{Manifest, choose};
use zepto_snapshot::read::{Selection, Ticks};
use zepto_tests::harness::cluster::ALL_PARTITIONS;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::small_disk::SmallDisk;
use zepto_tests::harness::{Cluster, Host, LONG, Process, SOON, data, eventually, run, system};

/// 2024-01-01, the day with the number 1.
const JANUARY_NS: u64 = 19_723 * DAY_NS;
pub const HISTORY: [&str; 4] = ["--journal", "on", "--history", "on"];

fn text(path: &Path) -> &str {
    path.to_str().expect("a path")
}

/// Feeds rows for each of some days of January. Half of them are of one symbol.
pub fn feed_days(node: &Host, days: &[u64], rows: u64, symbols: u64) {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("days.csv");
    let trades = days.iter().flat_map(|day| {
        (0..rows).map(move |row| {
            let time = JANUARY_NS + (day - 1) * DAY_NS + row * (DAY_NS - 1) / (rows - 1).max(1);
            (format!("S{}", row % 2 * (row / 2 % symbols)), (time, day + row, 2))
        })
    });
    data::write(&file, trades);
    run(["feed", text(&file), "--to", &node.address, "--overlap", "append"], LONG).code(0);
}

/// Makes a snapshot, verifies it, and returns its directories.
fn create(node: &Host) -> Vec<PathBuf> {
    let done = node.run(&["snapshot", "create", "--json"]).code(0).json();
    let stored = done["stored"].as_array().expect("the nodes that have it").iter();
    let all = BTreeSet::from_iter(stored.map(|one| one[1].as_str().expect("a path")));
    run(["snapshot", "verify"].into_iter().chain(all.iter().copied()), LONG).code(0);
    assert_eq!(done["ticks"].to_string(), node.run(&["query", "count"]).code(0).stdout.trim());
    all.into_iter().map(PathBuf::from).collect()
}

/// The files with ticks, each with its day of January.
fn files(directory: &Path) -> Vec<(u64, PathBuf)> {
    let manifest = Manifest::read(directory).expect("a manifest");
    let all = manifest.here().flat_map(|part| &part.files).filter_map(|file| {
        let day = file.path.strip_prefix("ticks/date=2024-01-")?[..2].parse().expect("a day");
        Some((day, directory.join(&file.path)))
    });
    all.collect()
}

/// The days with files that no other snapshot shares.
fn written(snapshot: &[PathBuf]) -> Vec<u64> {
    let all = snapshot.iter().flat_map(|directory| files(directory));
    let own = all.filter(|(_, path)| path.metadata().expect("a file").nlink() == 1);
    Vec::from_iter(BTreeSet::from_iter(own.map(|(day, _)| day)))
}

/// The summary of a new cluster that has restored a snapshot.
fn restored(snapshot: &[PathBuf]) -> Value {
    let other = Cluster::of(&["a"], &[]);
    let command = ["snapshot", "restore"].into_iter().chain(snapshot.iter().map(|it| text(it)));
    other.get("a").run(&Vec::from_iter(command)).code(0);
    other.get("a").summary()
}

/// Afterwards, the ticks are cold.
fn restart(cluster: &mut Cluster) -> &Host {
    cluster.take("a").stop(LONG).code(0);
    cluster.nodes.push(cluster.node("a"));
    cluster.get("a").wait_ready();
    cluster.get("a")
}

#[test]
fn snapshot_writes_only_the_days_that_have_changed() {
    let mut cluster = Cluster::of(&["a"], &HISTORY);
    feed_days(cluster.get("a"), &[1, 2, 3, 4, 5], 10_000, 200);
    assert_eq!(written(&create(cluster.get("a"))), [1, 2, 3, 4, 5]);
    let node = restart(&mut cluster);
    feed_days(node, &[6], 10_000, 200);
    assert_eq!(written(&create(node)), [6]);

    // Day 2 gets a late tick. Day 4 loses as many ticks as it gains.
    let deleted = ["delete", "S7", "--from", "2024-01-04", "--to", "2024-01-05", "--yes"];
    node.run(&deleted).code(0);
    feed_days(node, &[4], 25, 1);
    feed_days(node, &[2], 1, 1);
    assert_eq!(node.ticks(), 60_001);
    let changed = create(node);
    assert_eq!(written(&changed), [2, 4]);

    let old = files(&changed[0]);
    let mut bytes = fs::read(&old[0].1).expect("a file");
    bytes[100] ^= 1;
    fs::write(&old[0].1, bytes).expect("a file");
    fs::remove_file(&old[2].1).expect("a file");
    let last = create(node);
    assert_eq!(written(&last), [1, 3]);
    node.process.wait_for(text(&old[0].1), SOON);

    let names = system::entries(last[0].parent().expect("a folder"));
    for name in names.iter().filter(|name| !last[0].ends_with(name)) {
        node.run(&["snapshot", "delete", name]).code(0);
    }
    assert_eq!(written(&last), [1, 2, 3, 4, 5, 6]);
    assert_eq!(restored(&last), node.summary());

    let sources = choose(&last).expect("a snapshot").1;
    let mut ticks = Ticks::new(&sources, Selection::default()).expect("files");
    let mut all = vec![];
    while ticks.next_batch(&mut all).expect("intact files") {}
    assert!(all.is_sorted_by_key(|it| (
        it.event_time_ns / DAY_NS,
        &ticks.names()[it.symbol as usize],
        it.event_time_ns
    )));
}

/// The rows of all files with ticks.
fn rows(snapshot: &[PathBuf]) -> u64 {
    let manifests = snapshot.iter().map(|it| Manifest::read(it).expect("a manifest"));
    let of = |manifest: Manifest| -> u64 {
        let files = manifest.here().flat_map(|part| &part.files);
        files.filter(|file| file.path.starts_with("ticks/")).map(|file| file.rows).sum()
    };
    manifests.map(of).sum()
}

#[test]
fn after_a_join_only_the_new_node_writes_old_days() {
    let mut cluster = Cluster::start(&ALL_PARTITIONS);
    let node = cluster.get("a");
    // Half of these ticks are of one symbol. A file would be mostly leftovers without it.
    feed_days(node, &[1, 2], 5_000, 200);
    node.run(&["delete", "S0", "--yes"]).code(0);
    create(node);
    feed_days(node, &[3], 5_000, 200);
    cluster.nodes.push(cluster.node("d"));
    cluster.wait_balanced(4);
    let node = cluster.get("a");
    let joined = create(node);
    assert_eq!((written(&joined[..3]), written(&joined[3..])), (vec![3], vec![1, 2, 3]));
    assert!(rows(&joined) > 2 * node.ticks(), "the old files have leftovers");
    assert_eq!(restored(&joined[..3]), node.summary());
    let last = eventually("nothing is written", LONG, || {
        Some(create(node)).filter(|it| written(it).is_empty())
    });
    assert_eq!(restored(&last[1..]), node.summary());

    // The partitions come back, and some have changed meanwhile.
    let some = Vec::from_iter((1..50).map(|symbol| format!("S{symbol}")));
    let some = some.iter().map(String::as_str);
    node.run(&Vec::from_iter(["delete", "--to=2024-01-02", "--yes"].into_iter().chain(some)))
        .code(0);
    node.run(&["drain", "d"]).code(0);
    let drained = create(node);
    assert_eq!(restored(&drained[1..]), node.summary());
    assert_eq!(restored(&drained[..2]), node.summary());
}

/// Other programs read such a snapshot without its totals.
#[test]
fn snapshot_with_one_copy_of_each_tick_has_no_leftovers() {
    let mut cluster = Cluster::pair(&["--copies", "1"]);
    feed_days(cluster.get("a"), &[1, 2], 500, 200);
    create(cluster.get("a"));
    cluster.nodes.push(cluster.node("c"));
    cluster.wait_balanced(3);
    assert_eq!(rows(&create(cluster.get("a"))), 1_000);
}

/// Two nodes have written two days to a shared directory. Then a day and a node were added.
fn joined_after_a_snapshot(shared: &Path) -> Cluster {
    let config = shared.join("shared.toml");
    fs::write(&config, format!("[snapshots]\ndir = {shared:?}\n")).expect("a file");
    let mut cluster = Cluster::pair(&["--config", text(&config)]);
    feed_days(cluster.get("a"), &[1, 2], 500, 200);
    create(cluster.get("a"));
    feed_days(cluster.get("a"), &[3], 500, 200);
    cluster.nodes.push(cluster.node("c"));
    cluster.wait_balanced(3);
    cluster
}

/// The free bytes are checked beforehand, so only a lack of inodes fails each single step.
#[test]
fn shared_directory_that_is_full_at_any_step_costs_only_that_snapshot() {
    let top = tempfile::tempdir().expect("a directory");
    let Some(disk) = SmallDisk::mount(&top.path().join("disk")) else { return };
    let cluster = joined_after_a_snapshot(&disk.path());
    let node = cluster.get("a");
    let before = disk.entries();
    for spare in 0.. {
        disk.limit_entries(before + spare);
        let tried = node.run(&["snapshot", "create"]);
        if tried.status.success() {
            assert!(spare > 10, "{tried:?}");
            break;
        }
        tried.code(1).reports(&["No space left"]);
        eventually("nothing of it is left", SOON, || (disk.entries() == before).then_some(()));
    }
    disk.limit_entries(2 * disk.entries() + 100);
    let last = create(node);
    assert_eq!((written(&last), rows(&last)), (vec![], 1_500));
    assert_eq!(restored(&last), node.summary());
}

#[test]
fn after_a_join_no_node_writes_old_days_to_a_shared_directory() {
    let top = tempfile::tempdir().expect("a directory");
    let cluster = joined_after_a_snapshot(top.path());
    let node = cluster.get("a");
    let joined = create(node);
    assert_eq!((written(&joined), rows(&joined)), (vec![3], 1_500));
    assert_eq!(restored(&joined), node.summary());

    node.run(&["delete", "S7", "--to=2024-01-02", "--yes"]).code(0);
    let changed = create(node);
    assert_eq!((written(&changed), rows(&changed)), (vec![1], node.ticks()));
    assert_eq!(restored(&changed), node.summary());
}

#[test]
fn crash_during_a_snapshot_spares_the_files_that_it_reuses() {
    let top = tempfile::tempdir().expect("a directory");
    let config = top.path().join("slow.toml");
    let home = top.path().join("a");
    let start = |more: &[&str]| {
        let node =
            Host::start("a", &home, &[], &[&HISTORY, more, &["--partition-bits", "4"]].concat());
        node.wait_ready();
        node
    };
    let node = start(&[]);
    feed_days(&node, &[1], 5_000, 200);
    let first = create(&node);
    let expected = node.summary();
    let digits = |row: u64| zepto_core::hash::mix(row) % 1_000_000_000;
    let noise = top.path().join("noise.csv");
    data::write(
        &noise,
        (0..400_000)
            .map(|row| ("S0".into(), (JANUARY_NS + DAY_NS + row, digits(row), digits(!row)))),
    );
    run(["feed", text(&noise), "--to", &node.address], LONG).code(0);
    node.stop(LONG).code(0);

    fs::write(&config, "[snapshots]\nbytes_per_s = \"1MiB\"\n").expect("a file");
    let node = start(&["--config", text(&config)]);
    let _creating = Process::spawn(zepto_host(["snapshot", "create", "--at", &node.address]));
    eventually("the first day is linked", LONG, || written(&first).is_empty().then_some(()));
    node.kill();
    let node = start(&[]);
    eventually("the snapshot has ended", LONG, || {
        let all = node.run(&["snapshot", "list", "--json"]).code(0).stdout;
        (!all.contains("WRITING")).then_some(())
    });
    assert!(!written(&create(&node)).contains(&1));
    assert_eq!(restored(&first), expected);
}

#[test]
fn snapshot_has_more_cold_symbols_than_it_sorts_at_a_time() {
    let mut cluster = Cluster::of(&["a"], &HISTORY);
    feed_days(cluster.get("a"), &[1], 200_000, 100_000);
    feed_days(cluster.get("a"), &[1], 200_000, 99_999);
    let node = restart(&mut cluster);
    assert_eq!(written(&create(node)), [1]);
    assert!(written(&create(node)).is_empty());
}

#[test]
fn each_day_is_restored_from_a_copy_that_is_intact() {
    let cluster = Cluster::start(&HISTORY);
    let node = &cluster.nodes[0];
    feed_days(node, &[1, 2, 3, 4], 1_000, 100);
    let expected = node.summary();
    let snapshot = create(node);
    let restore = |flags: &[&str]| {
        let paths = Vec::from_iter(snapshot.iter().map(|path| text(path)));
        node.run(&[&["snapshot", "restore"], &paths[..], flags].concat())
    };
    let damage = |directory: &Path, day: u64| {
        for (_, file) in files(directory).into_iter().filter(|(of, _)| *of == day) {
            let mut bytes = fs::read(&file).expect("a file");
            bytes[100] ^= 4;
            fs::write(file, bytes).expect("a file");
        }
    };
    snapshot.iter().zip(1..).for_each(|(directory, day)| damage(directory, day));
    node.run(&["delete", "--all-symbols", "--yes"]).code(0);
    restore(&[]).code(0).reports(&["another copy is used"]);
    assert_eq!(node.summary(), expected);

    // The symbols keep the days around a deleted one.
    let second = ["--from=2024-01-02", "--to=2024-01-03"];
    restore(&second).code(1).reports(&["from the same time"]);
    node.run(&["delete", "--all-symbols", "--yes", second[0], second[1]]).code(0);
    restore(&second).code(0);
    assert_eq!(node.summary(), expected);

    damage(&snapshot[0], 2);
    restore(&["--dry-run"]).code(1).reports(&["date=2024-01-02"]);
}
