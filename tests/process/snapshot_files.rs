//! The files of snapshots: nothing is restored unchecked or twice, whichever copy is read.

use rustix::process::Signal;
use std::fs;
use std::path::{Path, PathBuf};
use zepto_snapshot::manifest::Manifest;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{
    Cluster, Ended, Host, LONG, Process, SOON, data, eventually, run, system,
};

fn text(path: &Path) -> &str {
    path.to_str().expect("a path")
}

/// Makes a snapshot, and returns its directory on each node.
fn create(node: &Host) -> Vec<PathBuf> {
    let done = node.run(&["snapshot", "create", "--json"]).code(0).json();
    let stored = done["stored"].as_array().expect("the nodes that have it").iter();
    stored.map(|one| one[1].as_str().expect("a path").into()).collect()
}

fn restore(node: &Host, directories: &[&PathBuf], more: &[&str]) -> Ended {
    let directories: Vec<&str> = directories.iter().map(|path| text(path)).collect();
    node.run(&[&["snapshot", "restore", "--json"], &directories[..], more].concat())
}

/// Flips a bit in the last file with ticks, and returns its path. A second call repairs it.
fn flip(directory: &Path) -> PathBuf {
    let manifest = Manifest::read(directory).expect("a manifest");
    let files = manifest.here().flat_map(|part| &part.files);
    let last = files.filter(|file| file.path.starts_with("ticks/")).last().expect("a file");
    let path = directory.join(&last.path);
    let mut bytes = fs::read(&path).expect("a file");
    bytes[last.bytes as usize / 2] ^= 1;
    fs::write(&path, bytes).expect("a file");
    path
}

#[test]
fn damaged_file_is_named_and_another_copy_is_restored_once() {
    let cluster = Cluster::start(&[]);
    let made = data::make(cluster.path(), 20_000);
    cluster.feed(&made.file, &[]).code(0);
    let [a, b, c] = &create(cluster.get("a"))[..] else { panic!("three folders") };
    let other = Cluster::of(&["a"], &[]);
    let node = other.get("a");

    let damaged = flip(b);
    for more in [&[][..], &["--dry-run"]] {
        restore(node, &[a, b], more).code(1).reports(&[text(&damaged), "no other complete copy"]);
    }
    assert_eq!(node.ticks(), 0, "not even the ticks of the intact folder are sent");
    let done = restore(node, &[a, b, c], &[]).code(0);
    assert!(done.stderr.contains(text(&damaged)) && done.json()["damaged"][0].is_string());
    assert_eq!(node.summary(), made.expected);

    flip(b);
    for others in [&[a, b, c][..], &[c, a]] {
        restore(node, others, &["--add"]).code(1).reports(&["other copies of its files"]);
    }
    assert_eq!(restore(node, &[a, c], &[]).code(0).json()["sent"], 0);
    assert_eq!(node.summary(), made.expected);
}

#[test]
fn stops_of_different_nights_are_not_mixed() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("zepto.toml");
    let folder = directory.path().join("shared");
    fs::write(&config, format!("[snapshots]\ndir = {:?}\n", text(&folder))).expect("a file");
    let made = data::make(directory.path(), 1_000);
    let mut nights = Vec::new();
    for night in ["first", "second"] {
        let node = Host::start("a", &directory.path().join("a"), &[], &["--config", text(&config)]);
        if nights.is_empty() {
            run(["feed", text(&made.file), "--to", &node.address], SOON).code(0);
        }
        eventually("the ticks are there", SOON, || {
            let count = node.run(&["query", "count"]);
            (count.stdout.trim() == "1000").then_some(())
        });
        node.stop(SOON).code(0);
        let newest = zepto_snapshot::directory::list(&folder).expect("a folder").pop();
        let kept = directory.path().join(night);
        let from = folder.join(newest.expect("a snapshot").name);
        assert!(system::works("cp", &["-r", text(&from), text(&kept)]));
        nights.push(kept);
    }
    let other = Cluster::of(&["a"], &[]);
    restore(other.get("a"), &[&nights[0], &nights[1]], &[]).code(1).reports(&["same stop"]);
    assert_eq!(restore(other.get("a"), &[&nights[1]], &[]).code(0).json()["missing_partitions"], 0);
}

#[test]
fn create_ends_when_its_snapshot_is_deleted() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("slow.toml");
    fs::write(&config, "[snapshots]\nbytes_per_s = \"1MiB\"\n").expect("a file");
    let cluster = Cluster::of(&["a"], &["--config", text(&config)]);
    let node = cluster.get("a");
    cluster.feed(&data::make(cluster.path(), 1_000_000).file, &[]).code(0);
    let newest = || node.run(&["snapshot", "list", "--json"]).json()["snapshots"][0].clone();
    let creating = Process::spawn(zepto_host(["snapshot", "create", "--at", &node.address]));
    eventually("it is being written", SOON, || (newest()["state"] == "WRITING").then_some(()));
    creating.signal(Signal::STOP);
    let done =
        eventually("it is there", LONG, || Some(newest()).filter(|s| s["stored"][0].is_array()));
    node.run(&["snapshot", "delete", done["name"].as_str().expect("a name")]).code(0);
    creating.signal(Signal::CONT);
    creating.wait(LONG).code(1).reports(&["it was deleted"]);
    let status = node.run(&["status"]).code(0).stdout;
    assert!(!status.contains(done["name"].as_str().expect("a name")), "{status}");
}

#[test]
fn clients_name_only_allowed_directories() {
    let top = tempfile::tempdir().expect("a directory");
    let at = |path: &str| top.path().join(path);
    let create_in = |node: &Host, path| node.run(&["snapshot", "create", "--dir", text(&at(path))]);

    let node = Host::start("a", &at("a"), &[], &[]);
    std::os::unix::fs::symlink(at("a"), at("link")).expect("a link");
    for inside in ["a", "a/new", "link/new"] {
        create_in(&node, inside).code(1).reports(&["in the data directory"]);
    }
    create_in(&node, "a/snapshots").code(0);
    create_in(&node, "a/snapshots/../new").code(1).reports(&["in the data directory"]);
    let name = create_in(&node, "anywhere").code(0).stdout;
    let name = name.split(' ').nth(1).expect("a name");
    assert!(!at("a/new").exists());

    let config = at("b.toml");
    fs::write(&config, format!("[snapshots]\nallowed_dirs = [{:?}]\n", text(&at("backup"))))
        .expect("a file");
    let node = Host::start("b", &at("b"), &[], &["--config", text(&config)]);
    for outside in ["anywhere", "backup2"] {
        create_in(&node, outside).code(1).reports(&["allowed_dirs"]);
    }
    create_in(&node, "backup/../backup2").code(1);
    node.run(&["snapshot", "delete", name]).code(1);
    assert!(at("anywhere").join(name).exists() && !at("backup2").exists());
    create_in(&node, "backup/weekly").code(0);
    create(&node);
}
