//! Snapshots: what was acknowledged is in them, comes back exactly, and nothing half is ever seen.

use core::time::Duration;
use rustix::fs::statvfs;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use zepto_core::Tick;
use zepto_snapshot::manifest::choose;
use zepto_tests::harness::cluster::{ALL_PARTITIONS, wait_balanced};
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{
    Cluster, Ended, Feeder, Host, LONG, Process, SOON, data, eventually, pause, run, skipped,
    system,
};

/// When ticks were lost that do not return; zero without a loss.
const LOST: &str = "zepto_ticks_lost_timestamp_seconds";

/// Runs `snapshot COMMAND` against a node.
fn snapshot(node: &Host, arguments: &[&str]) -> Ended {
    node.run(&[&["snapshot"], arguments, &["--json"]].concat())
}

/// Makes a snapshot, and returns its directory on each node that has one.
fn create(node: &Host, more: &[&str]) -> Vec<PathBuf> {
    let done = snapshot(node, &[&["create"], more].concat()).code(0).json();
    paths(&done)
}

fn paths(report: &Value) -> Vec<PathBuf> {
    let stored = report["stored"].as_array().expect("the nodes that have it").iter();
    stored.map(|one| one[1].as_str().expect("a path").into()).collect()
}

/// Restores from directories.
fn restore(node: &Host, directories: &[PathBuf]) -> Ended {
    let directories = directories.iter().map(|path| path.to_str().expect("a path"));
    snapshot(node, &[vec!["restore"], directories.collect()].concat())
}

/// All ticks of a snapshot with the names of their symbols, in a fixed order.
fn rows(directories: &[PathBuf]) -> Vec<(String, Tick)> {
    data::ticks(&choose(directories).expect("a complete snapshot").1)
}

/// No node has files of a snapshot that is not complete.
#[track_caller]
fn assert_nothing_half(cluster: &Cluster, names: &[&str]) {
    for name in names {
        let folder = cluster.data_dir(name).join("snapshots");
        eventually("half a snapshot is gone", SOON, || {
            let hidden = system::entries(&folder).iter().any(|entry| entry.starts_with('.'));
            (!hidden).then_some(())
        });
    }
}

/// Writes a configuration file with a folder for snapshots that all nodes share.
fn shared_folder(directory: &Path, more: &str) -> (PathBuf, PathBuf) {
    let file = directory.join("zepto.toml");
    let folder = directory.join("shared");
    let text = format!("[snapshots]\ndir = {:?}\n{more}", folder.display().to_string());
    fs::write(&file, text).expect("a file");
    (file, folder)
}

/// Starts all nodes of a stopped cluster at their old addresses.
fn start_again(cluster: &mut Cluster, addresses: &[(String, String)], config: &str) {
    let starting: Vec<(String, Process)> = addresses
        .iter()
        .map(|(name, address)| {
            let more = ["--listen", address, "--profile", "fast", "--config", config];
            let more = [&more[..], &["--admin", "127.0.0.1:0"]].concat();
            (name.clone(), Host::spawn(name, &cluster.data_dir(name), &[], &more))
        })
        .collect();
    for (name, process) in starting {
        cluster.nodes.push(Host::serving(&name, process));
    }
}

fn addresses(cluster: &Cluster) -> Vec<(String, String)> {
    cluster.nodes.iter().map(|node| (node.name.clone(), node.address.clone())).collect()
}

#[test]
fn snapshot_under_load_has_every_acknowledged_tick() {
    let cluster = Cluster::fast();
    let made = data::make(cluster.path(), 100_000);
    cluster.feed(&made.file, &[]).code(0);
    let load = Feeder::start(cluster.get("b"));
    let before = cluster.get("a").ticks();
    let folders = create(cluster.get("a"), &["--label", "busy"]);
    let (fed, _) = load.finish();
    assert_eq!(folders.len(), 3);
    for folder in &folders {
        run(["snapshot", "verify", folder.to_str().expect("a path")], SOON).code(0);
    }
    let rows = rows(&folders[..2]);
    let after = 100_000 + fed.code(0).acknowledged();
    let range = before.saturating_sub(100_000)..=after;
    assert!(range.contains(&(rows.len() as u64)), "{} of {range:?}", rows.len());
    let made_rows = rows.iter().filter(|(_, tick)| tick.event_time_ns < data::START_NS + 100_000);
    assert!(made_rows.count() >= 100_000, "every tick before the command is in it");
}

#[test]
fn real_ticks_return_to_other_numbers_of_nodes() {
    let Some((file, expected)) = data::real() else { return };
    let cluster = Cluster::start(&ALL_PARTITIONS);
    cluster.feed(&file, &[]).code(0);
    let folders = create(cluster.get("c"), &[]);
    let before = rows(&folders);
    assert_eq!(before.len() as u64, expected["total_ticks"].as_u64().expect("a number"));
    for names in [&["a", "b"][..], &["a", "b", "c", "d", "e"]] {
        let other = Cluster::of(names, &[]);
        restore(other.get("a"), &folders).code(0);
        assert!(rows(&create(other.get("b"), &[])) == before, "{names:?} have other ticks");
        // A repeated restore sends nothing again.
        assert_eq!(restore(other.get("b"), &folders).code(0).json()["sent"], 0);
    }
}

#[test]
fn interrupted_restore_continues() {
    let cluster = Cluster::pair(&[]);
    let made = data::make(cluster.path(), 2_000_000);
    cluster.feed(&made.file, &[]).code(0);
    let folders = create(cluster.get("a"), &[]);
    let other = Cluster::pair(&[]);
    let rows = || other.get("a").status()["store"]["rows"].as_u64().expect("a number");
    for signal in [Signal::INT, Signal::KILL] {
        let mut command = zepto_host(["snapshot", "restore", "--at", &other.get("a").address]);
        command.args(&folders);
        let before = rows();
        let restoring = Process::spawn(command);
        eventually("more ticks are there", SOON, || {
            let rows = rows();
            (rows > before || rows == 2_000_000).then_some(())
        });
        restoring.signal(signal);
        restoring.wait(SOON);
    }
    restore(other.get("b"), &folders).code(0);
    assert_eq!(other.get("a").summary(), made.expected);
}

/// A node is killed while the snapshot is written.
fn kill_during_snapshot(victim: &str) {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("slow.toml");
    fs::write(&config, "[snapshots]\nbytes_per_s = \"1MiB\"\n").expect("a file");
    let config = config.to_str().expect("a path");
    let mut cluster = Cluster::start(&["--profile", "fast", "--config", config]);
    let made = data::make(cluster.path(), 1_000_000);
    cluster.feed(&made.file, &[]).code(0);
    let to = cluster.get("b").address.clone();
    let creating = Process::spawn(zepto_host(["snapshot", "create", "--at", &to, "--json"]));
    eventually("it is being written", SOON, || {
        let list = snapshot(cluster.get("b"), &["list"]).json();
        (list["snapshots"][0]["state"] == "WRITING").then_some(())
    });
    cluster.take(victim).kill();
    let done = creating.wait(LONG).code(0).json();
    assert_eq!(done["ticks"], 1_000_000);
    assert_eq!(rows(&paths(&done)).len(), 1_000_000);
    let back = cluster.node(victim);
    cluster.nodes.push(back);
    assert_nothing_half(&cluster, &["a", "b", "c"]);
}

#[test]
fn snapshot_survives_the_death_of_the_leader() {
    kill_during_snapshot("a");
}

#[test]
fn snapshot_survives_the_death_of_a_writer() {
    kill_during_snapshot("c");
}

#[test]
fn cancelled_snapshot_leaves_nothing() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("slow.toml");
    fs::write(&config, "[snapshots]\nbytes_per_s = \"1MiB\"\n").expect("a file");
    let cluster = Cluster::pair(&["--config", config.to_str().expect("a path")]);
    let made = data::make(cluster.path(), 1_000_000);
    cluster.feed(&made.file, &[]).code(0);
    let to = cluster.get("a").address.clone();
    let creating = Process::spawn(zepto_host(["snapshot", "create", "--at", &to]));
    eventually("it is cancelled", SOON, || {
        let ended = snapshot(cluster.get("b"), &["cancel"]);
        ended.status.success().then_some(())
    });
    creating.wait(SOON).code(1).reports(&["cancelled by"]);
    assert_nothing_half(&cluster, &["a", "b"]);
    assert_eq!(snapshot(cluster.get("a"), &["list"]).json()["snapshots"][0]["state"], "ABORTED");
}

#[test]
fn folder_that_cannot_be_written_is_explained() {
    let cluster = Cluster::pair(&[]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    // A file is in the way, which stops root as well.
    fs::write(cluster.data_dir("b").join("snapshots"), "").expect("a file");
    snapshot(cluster.get("a"), &["create"]).code(1).reports(&["node b", "snapshots"]);
    assert_nothing_half(&cluster, &["a"]);
    fs::remove_file(cluster.data_dir("b").join("snapshots")).expect("the file");
    create(cluster.get("a"), &[]);
}

/// A small file system as the data directory of a node. It is in a mount namespace of the node, and
/// ends with it.
const ON_SMALL_DISK: &str =
    r#"mkdir -p "$0" && mount -t tmpfs -o size=100m tmpfs "$0" && exec "$@""#;

/// Bytes that other files leave to the snapshot: 2 MiB more than a node leaves free.
const LEFT: u64 = 66 << 20;

/// Starts a node on a small disk. Returns it with the path to its data directory from outside.
fn start_on_small_disk(name: &str, directory: &Path, seeds: &[&str]) -> (Host, PathBuf) {
    let data_dir = directory.join(name);
    // No journal: it would refuse ticks on so small a disk.
    let more = ["--profile", "fast", "--journal", "off"];
    let node = zepto_host(arguments(name, &data_dir, seeds, &more));
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", ON_SMALL_DISK]).arg(&data_dir);
    command.arg(node.get_program()).args(node.get_args());
    let node = Host::serving(name, Process::spawn(command));
    let root = PathBuf::from(format!("/proc/{}/root", node.process.id()));
    let inside = root.join(data_dir.strip_prefix("/").expect("an absolute path"));
    (node, inside)
}

#[test]
fn full_disk_ends_only_the_snapshot() {
    if !system::is_root() || !system::works("unshare", &["--mount", "true"]) {
        skipped("a small disk: it needs root and mount namespaces");
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let (first, first_dir) = start_on_small_disk("a", directory.path(), &[]);
    let (second, second_dir) = start_on_small_disk("b", directory.path(), &[&first.address]);
    let nodes = [first, second];
    let folders = [first_dir, second_dir];
    nodes.iter().for_each(|node| wait_balanced(node, 2));
    let made = data::make(directory.path(), 2_000_000);
    run(["feed", made.file.to_str().expect("a path"), "--to", &nodes[0].address], LONG).code(0);
    for folder in &folders {
        let disk = statvfs(folder).expect("a file system");
        let ballast = vec![1; (disk.f_bavail * disk.f_frsize - LEFT) as usize];
        fs::write(folder.join("ballast"), &ballast).expect("room");
    }

    // Without the ballast, the disks have room for a snapshot of 10 million ticks.
    let feed = Feeder::start_slowly(&nodes[1]);
    snapshot(&nodes[0], &["create"]).code(1).reports(&["free space"]);
    for folder in &folders {
        eventually("nothing of the snapshot is left", SOON, || {
            system::entries(&folder.join("snapshots")).is_empty().then_some(())
        });
    }
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
    for node in &nodes {
        assert_eq!(node.ticks(), 2_000_000 + given, "asked through {}", node.name);
    }
    folders.iter().for_each(|folder| fs::remove_file(folder.join("ballast")).expect("a file"));
    let done = snapshot(&nodes[0], &["create"]).code(0).json();
    assert_eq!(done["ticks"], 2_000_000 + given);
}

#[test]
fn snapshot_in_a_named_folder_is_listed_and_deleted() {
    let cluster = Cluster::pair(&[]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    let shared = cluster.path().join("shared");
    let named = ["--dir", shared.to_str().expect("a path"), "--label", "x"];
    let folders = create(cluster.get("a"), &named);
    // Both nodes share the folder, so it has each partition once.
    assert_eq!((folders.len(), rows(&folders[..1]).len()), (2, 1_000));
    let name = folders[0].file_name().and_then(|name| name.to_str()).expect("a name");
    snapshot(cluster.get("b"), &["delete", name]).code(0);
    assert!(!folders[0].exists());
}

#[test]
fn changed_file_is_found() {
    let cluster = Cluster::pair(&[]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    let folder = create(cluster.get("a"), &[]).remove(0);
    let days = folder.join("ticks");
    let day = days.join(&system::entries(&days)[0]);
    let file = day.join(&system::entries(&day)[0]);
    let mut bytes = fs::read(&file).expect("the file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&file, bytes).expect("the file");
    let path = folder.to_str().expect("a path");
    run(["snapshot", "verify", path], SOON).code(1).reports(&[".parquet"]);
}

#[test]
fn hook_can_refuse_a_snapshot() {
    let plugin =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../plugins/snapshot-veto/snapshot-veto.wasm");
    let config = r#"snapshot-veto={"windows": [{"from": "00:00", "to": "00:00"}]}"#;
    let cluster = Cluster::pair(&["--plugin", plugin, "--plugin-config", config]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    snapshot(cluster.get("a"), &["create"])
        .code(1)
        .reports(&["plugin snapshot-veto forbids it until 20", "no snapshot until 00:00 UTC"]);
    assert_nothing_half(&cluster, &["a", "b"]);
}

#[test]
fn ticks_return_after_a_night_switched_off() {
    let directory = tempfile::tempdir().expect("a directory");
    let (config, _) = shared_folder(directory.path(), "");
    let config = config.to_str().expect("a path");
    // No journal: it would bring the ticks back before the snapshot does.
    let mut cluster =
        Cluster::start(&["--profile", "fast", "--journal", "off", "--config", config]);
    let made = data::make(cluster.path(), 100_000);
    cluster.feed(&made.file, &[]).code(0);
    let places = addresses(&cluster);
    // First all at once, then one after the other.
    for is_together in [true, false] {
        if is_together {
            cluster.nodes.iter().for_each(|node| node.process.signal(Signal::TERM));
        }
        for node in cluster.nodes.drain(..) {
            if is_together {
                node.process.wait(LONG).code(0)
            } else {
                node.stop(LONG).code(0)
            };
        }
        start_again(&mut cluster, &places, config);
        // Until all ticks are back, each answer warns.
        let answer = eventually("an answer without a warning", LONG, || {
            let answer = cluster.get("a").run(&["query", "summary", "--json"]);
            (answer.status.success() && answer.stderr.is_empty()).then(|| answer.json())
        });
        assert_eq!(answer, made.expected);
        data::assert_exact(&cluster.nodes, &made);
        // The feed knows that its rows are there.
        assert_eq!(cluster.feed(&made.file, &[]).code(0).acknowledged(), 0);
        cluster.wait_balanced(3);
        let lost = cluster.nodes.iter().map(|node| node.metric(LOST));
        assert!(lost.clone().all(|at| at == 0.0), "no alert: {:?}", lost.collect::<Vec<_>>());
    }
    // After a crash, what was written at an earlier stop is outdated.
    cluster.nodes.drain(..).for_each(|node| drop(node.kill()));
    start_again(&mut cluster, &places, config);
    cluster.wait_balanced(3);
    pause(Duration::from_secs(3));
    assert_eq!(cluster.get("a").ticks(), 0);
    assert!(cluster.get("a").metric(LOST) > 0.0);
}

#[test]
fn newest_snapshot_returns_after_a_crash() {
    let directory = tempfile::tempdir().expect("a directory");
    let (config, _) = shared_folder(directory.path(), "restore = \"latest\"\n");
    let config = config.to_str().expect("a path");
    // No journal: it would bring the ticks back before the snapshot does.
    let mut cluster =
        Cluster::start(&["--profile", "fast", "--journal", "off", "--config", config]);
    let made = data::make(cluster.path(), 100_000);
    cluster.feed(&made.file, &[]).code(0);
    create(cluster.get("a"), &[]);
    let places = addresses(&cluster);
    cluster.nodes.drain(..).for_each(|node| drop(node.kill()));
    start_again(&mut cluster, &places, config);
    data::assert_exact(&cluster.nodes, &made);
    // The log learns that an automatic restore has ended only after its last tick is stored.
    let status = eventually("the return has ended", SOON, || {
        let status = cluster.get("b").run(&["status"]).code(0).stdout;
        (!status.contains("returning")).then_some(status)
    });
    assert!(status.contains("missing    ticks after"), "{status}");
    // A new cluster begins with it, too.
    let new = Cluster::pair(&["--profile", "fast", "--config", config]);
    data::assert_exact(&new.nodes, &made);
}
