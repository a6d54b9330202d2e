//! An operator first replaces one node, which harms nothing. Then all nodes stop, and start with
//! the new program.

use super::released::{FIFTH, FIRST, FOURTH, Release, SECOND, THIRD};
use super::{assert_refused, node_of, open, spawn, wait_balanced_with};
use crate::journal;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use zepto_tests::harness::cluster::wait_balanced;
use zepto_tests::harness::{Host, LONG, Site, binary, data};

/// The bytes of all files in a data directory. Its lock says nothing, the database of the control
/// log changes some bytes whenever it is opened, and each start takes a new incarnation.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in directory.read_dir().expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            all.extend(contents(&path));
        } else if path.ends_with("identity.toml") {
            let text = fs::read_to_string(&path).expect("a file");
            let lasting = text.lines().filter(|line| !line.starts_with("incarnation"));
            all.insert(path, Vec::from_iter(lasting.flat_map(str::bytes)));
        } else if !path.ends_with("control.redb") && !path.ends_with("zepto.lock") {
            let bytes = fs::read(&path).expect("a file");
            all.insert(path, bytes);
        }
    }
    all
}

#[track_caller]
fn assert_unchanged(directory: &Path, before: &BTreeMap<PathBuf, Vec<u8>>) {
    let after = contents(directory);
    let changed = before.keys().chain(after.keys()).find(|it| before.get(*it) != after.get(*it));
    assert_eq!(changed, None);
}

fn upgrade_from(release: Release, has_journal: bool) {
    let Some(old) = release.program() else { return };
    let mut site = Site::small(3).with_config(if has_journal { journal::SHORT_LOG } else { "" });
    site.program.clone_from(&old);
    let mut site = site.started();
    journal::feed(&site, 10_000);

    assert!(site.end([2], Signal::TERM));
    let directory = site.path().join("c");
    let before = contents(&directory);
    site.program = binary::path();
    site.start([2]);
    assert_refused(site.ended(2).expect("it was started"), release);
    assert_unchanged(&directory, &before);
    site.program = old;
    assert_eq!(journal::feed(&site, 12_000), 2_000);
    site.start([2]);
    site.wait_calm();
    journal::assert_rows(&mut site, 12_000);

    assert!(site.end(site.all(), Signal::TERM));
    site.program = binary::path();
    open(&mut site);
    journal::assert_rows(&mut site, 12_000);
    assert_eq!(journal::feed(&site, 13_000), 1_000);
    // An upgrade neither gives a cluster a journal nor takes it away.
    for node in site.all() {
        let journal = &site.status(node).expect("a status")["journal"];
        assert_eq!(journal["state"], if has_journal { "on" } else { "off" });
        assert_eq!(journal["damage"].to_string(), "[]");
    }
    if !has_journal {
        site.run(0, &["journal", "on"]).code(0);
    }
    journal::crash(&mut site);
    journal::assert_rows(&mut site, 13_000);
}

/// This release keeps no tick over a stop of all nodes, and knows too few settings for a [`Site`].
#[test]
fn upgrade_from_first_release_survives_a_wrong_attempt() {
    let Some(old) = FIRST.program() else { return };
    let new = binary::path();
    let site = Site::new(3);
    let start = |program: &Path, place: usize, seeds: usize| {
        let node = &site.nodes[place];
        let seeds = site.nodes[..seeds].iter().map(|it| it.address.as_str());
        let seeds = Vec::from_iter(seeds.filter(|it| *it != node.address));
        let more = ["--listen", &node.address, "--profile=fast", "--partition-bits=4"];
        node_of(program, site.path(), &node.name, &seeds, &more)
    };
    let serving = |place: usize, process| Host::serving(&site.nodes[place].name, process);
    let ask = |command: &[&str]| {
        spawn(&old, &[command, &["--json", "--at", &site.nodes[0].address]].concat()).wait(LONG)
    };
    let mut nodes = Vec::from_iter(site.all().map(|it| serving(it, start(&old, it, it))));
    wait_balanced_with(|| ask(&["status"]));
    let made = data::make(site.path(), 10_000);
    let feed = ["feed", made.file.to_str().expect("a path"), "--to", &site.nodes[0].address];
    spawn(&old, &feed).wait(LONG).code(0);

    nodes.remove(2).stop(LONG).code(0);
    let directory = site.path().join("c");
    let before = contents(&directory);
    assert_refused(start(&new, 2, 3).wait(LONG), FIRST);
    assert_unchanged(&directory, &before);
    nodes.push(serving(2, start(&old, 2, 3)));
    wait_balanced_with(|| ask(&["status"]));
    assert_eq!(ask(&["query", "summary"]).code(0).json()["total_ticks"], 10_000);

    let cluster = ask(&["status"]).json()["cluster"].take();
    nodes.iter().for_each(|node| node.process.signal(Signal::TERM));
    nodes.into_iter().for_each(|node| drop(node.process.wait(LONG)));
    let starting = Vec::from_iter(site.all().map(|place| start(&new, place, 3)));
    let nodes = Vec::from_iter(site.all().zip(starting).map(|(it, process)| serving(it, process)));
    wait_balanced(&nodes[0], 3);
    let status = nodes[0].status();
    assert_eq!((&status["cluster"], &status["symbols"]), (&cluster, &data::SYMBOLS.into()));
}

#[test]
fn upgrade_from_second_release_survives_a_wrong_attempt() {
    upgrade_from(SECOND, false);
}

#[test]
fn upgrade_from_third_release_survives_a_wrong_attempt() {
    upgrade_from(THIRD, true);
}

#[test]
fn upgrade_from_fourth_release_survives_a_wrong_attempt() {
    upgrade_from(FOURTH, true);
}

#[test]
fn upgrade_from_fifth_release_survives_a_wrong_attempt() {
    upgrade_from(FIFTH, true);
}
