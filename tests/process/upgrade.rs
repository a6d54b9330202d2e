//! Upgrades from earlier releases: the new program opens their data and runs beside their programs.

mod files;
pub mod released;

use crate::journal;
use core::time::Duration;
use released::{FIRST, FOURTH, Release, SECOND, THIRD};
use rustix::process::Signal;
use std::path::Path;
use std::process::Command;
use zepto_client::message::{AnswerBody, PartialResult, Query, QueryKind, SeriesQuery};
use zepto_client::producer::IngestError;
use zepto_client::{Client, ClientError, ClientOptions, ProducerOptions};
use zepto_core::version::Version;
use zepto_core::{Kind, Tick, slot};
use zepto_store::query::{KindSet, TimeRange};
use zepto_tests::harness::host::plain_arguments;
use zepto_tests::harness::{
    Cluster, Feeder, Host, LONG, Process, SOON, Site, binary, data, eventually, system,
};

/// The newest cluster version.
const NEWEST: u32 = Version::NEWEST.0 as u32;

/// Waits until a node reports this cluster version.
#[track_caller]
fn wait_version(node: &Host, version: u32) {
    eventually(&format!("the cluster has version {version}"), SOON, || {
        let status = node.run(&["status"]).code(0).stdout;
        status.contains(&format!(", version {version},")).then_some(())
    });
}

/// Sends a tick of a symbol that has this number in programs, and reads it back. A tick without a
/// symbol is refused.
#[track_caller]
fn check_symbol(node: &str, name: &str, number: u32) {
    assert_eq!(symbol(node, name, SOON).expect("an id"), number);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let client = runtime.block_on(connect(node));
    let mut producer = client.producer(ProducerOptions::default());
    let tick =
        Tick { event_time_ns: 5, symbol: number, kind: Kind::TRADE, size: 1, ..Tick::default() };
    producer.ingest_wait(&tick, SOON).expect("a known symbol");
    assert_eq!(producer.flush(SOON).settled, 1);
    let unset = producer.ingest(&Tick { symbol: 0, ..tick });
    assert_eq!(unset, Err(IngestError::UnknownSymbol));
    let range = TimeRange::ALL;
    let of = SeriesQuery::Last(KindSet::ALL);
    let ask = QueryKind::Series { table: 0, symbol: name.into(), range, of };
    let answer = runtime.block_on(client.query(Query { ask, partial: false }, SOON));
    let AnswerBody::Series(Some(PartialResult::Last(Some(last)))) = answer.expect("a tick").body
    else {
        panic!("no tick of {name}");
    };
    assert_eq!(slot::series_of(&last), (0, number));
}

/// Starts a node with a program, and the other nodes as seeds.
#[track_caller]
fn start(program: &Path, directory: &Path, name: &str, others: &[Host]) -> Host {
    let seeds: Vec<&str> = others.iter().map(|node| node.address.as_str()).collect();
    let mut command = Command::new(program);
    let more = ["--profile", "fast", "--partition-bits", "4"];
    command.args(plain_arguments(name, &directory.join(name), &seeds, &more));
    Host::serving(name, Process::spawn(command))
}

/// Restarts nodes with a program, one after another, each after the cluster is balanced again.
#[track_caller]
fn replace(nodes: &mut Vec<Host>, names: &[&str], program: &Path, directory: &Path) {
    for name in names {
        let place = nodes.iter().position(|node| node.name == *name).expect("a node");
        nodes.remove(place).stop(LONG).code(0);
        let node = start(program, directory, name, nodes);
        nodes.push(node);
        for node in &*nodes {
            zepto_tests::harness::cluster::wait_balanced(node, 3);
        }
    }
}

async fn connect(node: &str) -> Client {
    let seeds = vec![node.into()];
    let name = "test".into();
    let options = ClientOptions { seeds, name, shared_memory: false, secret: None };
    Client::connect(options, SOON).await.expect("a node that answers")
}

/// Asks through a client of one node.
fn ask<T>(node: &str, question: impl AsyncFnOnce(&Client) -> T) -> T {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async { question(&connect(node).await).await })
}

/// The id of a symbol name, through one node.
fn symbol(node: &str, name: &str, within: Duration) -> Result<u32, ClientError> {
    ask(node, async |client| Ok(client.intern(&[name.into()], within).await?[0]))
}

/// A program of the first release refuses names with spaces. While one runs, a name must have the
/// same id on all nodes, or on none.
#[track_caller]
fn check_names(nodes: &[Host], has_spaces: bool) {
    let ids = |name: &str, within| -> Vec<Option<u32>> {
        nodes.iter().map(|node| symbol(&node.address, name, within).ok()).collect()
    };
    let spaced = if has_spaces {
        ids("BRN FMJ0024!", SOON)
    } else {
        ids("BRN FMJ0024!", Duration::from_millis(300))
    };
    assert!(spaced.iter().all(|id| id.is_some() == has_spaces && *id == spaced[0]), "{spaced:?}");
    let next = ids(if has_spaces { "AFTER" } else { "BEFORE" }, SOON);
    assert!(next.iter().all(|id| id.is_some() && *id == next[0]), "{next:?}");
}

/// Whether a cluster keeps feed positions, as a client of one node learns.
#[track_caller]
fn keeps_feed_positions(node: &Host) -> bool {
    match ask(&node.address, async |client| client.feed_positions(SOON).await) {
        Ok(positions) => positions.is_empty(),
        Err(ClientError::Unsupported(_)) => false,
        Err(error) => panic!("{error}"),
    }
}

/// The sorted lines of an export of all ticks.
#[track_caller]
fn export(site: &Site) -> Vec<String> {
    let text = site.run(0, &["export"]).code(0).stdout;
    let mut lines: Vec<String> = text.lines().map(Into::into).collect();
    lines.sort();
    lines
}

/// Replaces the program of a release node by node under a feed, with one step back.
fn upgrade_from(release: Release) {
    let directory = tempfile::tempdir().expect("a directory");
    let directory = directory.path();
    let Some(old) = release.program(directory) else { return };
    let new = &binary::path();
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        let node = start(&old, directory, name, &nodes);
        nodes.push(node);
    }
    for node in &nodes {
        zepto_tests::harness::cluster::wait_balanced(node, 3);
    }
    let has_positions = release.version >= Version::FEED_POSITIONS;
    assert_eq!(keeps_feed_positions(&nodes[0]), has_positions);
    let feed = Feeder::start(&nodes[0]);
    replace(&mut nodes, &["c", "b"], new, directory);
    wait_version(&nodes[2], release.version.0.into());
    check_names(&nodes, release.version >= Version::EXCHANGE_NAMES);
    assert_eq!(keeps_feed_positions(&nodes[2]), has_positions, "one node has the old program");
    replace(&mut nodes, &["c"], &old, directory);
    replace(&mut nodes, &["c", "a"], new, directory);
    wait_version(&nodes[2], NEWEST);
    check_names(&nodes, true);
    assert!(keeps_feed_positions(&nodes[2]));
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
    // An upgrade neither gives a cluster a journal nor takes it away.
    let state = if release.version >= Version::JOURNAL { "on" } else { "off" };
    for node in &nodes {
        assert_eq!(node.ticks(), given, "asked through {}", node.name);
        assert_eq!(node.status()["journal"]["state"], state, "at {}", node.name);
    }
    // The old program does not know the new cluster version, so it is refused.
    let node = nodes.remove(0);
    let name = node.name.clone();
    node.stop(LONG).code(0);
    let seeds: Vec<&str> = nodes.iter().map(|node| node.address.as_str()).collect();
    let mut command = Command::new(&old);
    command.args(plain_arguments(&name, &directory.join(&name), &seeds, &[]));
    let refused = Process::spawn(command).wait(SOON);
    assert!(!refused.status.success(), "{refused:?}");
    assert_eq!(nodes[0].ticks(), given);
}

#[test]
fn rolling_upgrade_and_downgrade_lose_nothing() {
    upgrade_from(FIRST);
}

#[test]
fn rolling_upgrade_from_second_release_loses_nothing() {
    upgrade_from(SECOND);
}

#[test]
fn rolling_upgrade_from_third_release_loses_nothing() {
    upgrade_from(THIRD);
}

#[test]
fn rolling_upgrade_from_fourth_release_loses_nothing() {
    upgrade_from(FOURTH);
}

/// Upgrades nodes that have journals of a release, and kills them all.
fn crash_after_upgrade_from(release: Release) {
    let mut site = Site::small(3);
    let Some(old) = release.program(site.path()) else { return };
    site.program = old.clone();
    site.add_disks();
    let mut site = site.with_config(journal::SHORT_LOG).started();
    let mut rows = 10_000;
    let new = binary::path();
    journal::feed(&site, rows);
    // One node goes back, with checkpoints of the new program.
    for (node, program) in [(0, &new), (1, &new), (0, &old), (0, &new), (2, &new)] {
        assert!(site.end([node], Signal::TERM));
        site.program.clone_from(program);
        site.start([node]);
        site.wait_calm();
        assert_eq!(site.status(node).expect("a status")["journal"]["damage"].to_string(), "[]");
        rows += 3_000;
        assert_eq!(journal::feed(&site, rows), 3_000);
    }
    site.until("the journals are converted", |site| {
        let mut disks = site.nodes.iter().map(|node| node.disk());
        disks.all(|it| it.files(".parquet").is_empty() && it.files(".log").is_empty()).then_some(())
    });
    journal::crash(&mut site);
    journal::assert_rows(&mut site, rows);
}

#[test]
fn journals_of_an_upgraded_cluster_survive_a_crash() {
    crash_after_upgrade_from(THIRD);
}

#[test]
fn journals_upgraded_from_fourth_release_survive_a_crash() {
    crash_after_upgrade_from(FOURTH);
}

#[test]
fn upgraded_cluster_gets_a_journal_by_command() {
    let mut site = Site::small(3);
    let Some(old) = SECOND.program(site.path()) else { return };
    site.program = old.clone();
    let mut site = site.started();
    journal::feed(&site, 10_000);
    site.program = binary::path();
    for node in site.all() {
        site.run(node, &["journal", "on"]).code(1);
        site.run(node, &["plugin", "list"]).code(0);
        let deploy = site.run(node, &["plugin", "deploy", "static.wasm"]);
        deploy.code(1).reports(&["until the last node runs a newer program"]);
        assert!(site.end([node], Signal::TERM));
        site.start([node]);
        site.wait_calm();
    }
    site.until("the cluster has the newest version", |site| {
        site.run(0, &["status"]).stdout.contains(&format!(", version {NEWEST},")).then_some(())
    });
    assert_eq!(site.status(0).expect("a status")["journal"]["state"], "off");
    site.run(0, &["journal", "on"]).code(0);
    journal::crash(&mut site);
    // The earlier release is still a client.
    site.program = old;
    journal::assert_rows(&mut site, 10_000);
    assert_eq!(journal::feed(&site, 11_000), 1_000);
}

/// The commands of one program work with the nodes of another. One of the two is of the release.
fn check_client(release: Release, is_client_old: bool) {
    let mut site = Site::small(3);
    let mut other = Site::small(1);
    let Some(old) = release.program(site.path()) else { return };
    let (client, nodes, version) = if is_client_old {
        (old, binary::path(), NEWEST)
    } else {
        (binary::path(), old, u32::from(release.version.0))
    };
    for site in [&mut site, &mut other] {
        site.program = nodes.clone();
        site.found();
        site.wait_calm();
        site.program = client.clone();
    }
    let made = data::make(site.path(), 10_000);
    assert_eq!(site.feed(&made.file).wait(LONG).code(0).acknowledged(), 10_000);
    assert_eq!(site.feed(&made.file).wait(LONG).code(0).acknowledged(), 0);
    assert_eq!(site.summary(1).as_ref(), Some(&made.expected));
    assert!(site.run(2, &["status"]).code(0).stdout.contains(&format!(", version {version},")));
    if release.version >= Version::SCANS {
        site.program = nodes.clone();
        let own = export(&site);
        assert_eq!(own.len(), 10_001, "a header and the ticks");
        site.program = client.clone();
        assert_eq!(export(&site), own);
    }
    let done = site.run(0, &["snapshot", "create", "--label", "old", "--json"]).code(0).json();
    let stored = done["stored"].as_array().expect("the nodes that have it").iter();
    let mut restore = vec!["snapshot", "restore"];
    restore.extend(stored.map(|one| one[1].as_str().expect("a path")));
    other.run(0, &restore).code(0);
    assert_eq!(other.summary(0).as_ref(), Some(&made.expected));

    // It also understands what the nodes say about a night.
    assert!(site.end(site.all(), Signal::TERM));
    site.program = nodes;
    site.start(site.all());
    site.program = client;
    site.wait_calm();
    assert_eq!(site.summary(0), Some(made.expected));
    assert!(site.run(1, &["snapshot", "list"]).code(0).stdout.contains("-old"));
    assert_eq!(site.feed(&made.file).wait(LONG).code(0).acknowledged(), 0);
}

#[test]
fn second_release_works_as_a_client() {
    check_client(SECOND, true);
}

#[test]
fn third_release_works_as_a_client() {
    check_client(THIRD, true);
}

#[test]
fn fourth_release_works_as_a_client() {
    check_client(FOURTH, true);
}

#[test]
fn client_works_with_nodes_of_third_release() {
    check_client(THIRD, false);
}

#[test]
fn client_works_with_nodes_of_fourth_release() {
    check_client(FOURTH, false);
}

#[test]
fn new_cluster_has_newest_version() {
    let cluster = Cluster::fast();
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    wait_version(cluster.get("b"), NEWEST);
    assert_eq!(cluster.get("c").summary(), made.expected);
}

#[test]
fn new_cluster_issues_symbol_ids_from_one() {
    let cluster = Cluster::fast();
    check_symbol(&cluster.get("b").address, "first", 1);
}

/// Earlier releases send lanes over their connections for requests, and expect the same.
#[test]
fn lanes_over_tcp_work_with_earlier_release() {
    let directory = tempfile::tempdir().expect("a directory");
    let directory = directory.path();
    let Some(old) = SECOND.program(directory).filter(|_| system::can_run_apart()) else { return };
    let mut nodes: Vec<Host> = Vec::new();
    for (name, program) in [("a", &old), ("b", &binary::path())] {
        let seeds: Vec<&str> = nodes.iter().map(|node| node.address.as_str()).collect();
        let mut command = Command::new(program);
        command.args(plain_arguments(name, &directory.join(name), &seeds, &["--copies", "2"]));
        nodes.push(Host::serving(name, Process::spawn(system::apart(&command))));
    }
    zepto_tests::harness::cluster::wait_balanced(&nodes[1], 2);
    let made = data::make(directory, 50_000);
    let mut feed = Command::new(&old);
    feed.args(["feed", "--to", &nodes[1].address]).arg(&made.file);
    Process::spawn(feed).wait(LONG).code(0);
    data::assert_exact(&nodes[1..], &made);
    nodes.remove(0).stop(LONG).code(0);
}
