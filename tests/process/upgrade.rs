//! Upgrades from earlier releases: the new program opens their data, and refuses their programs.

mod built;
mod feeds;
mod files;
mod refusals;
pub mod released;
mod state;
mod steps;

use crate::lanes::connect;
use released::{NEW, Release};
use std::path::Path;
use std::process::Command;
use zepto_client::message::{AnswerBody, PartialResult, Query, QueryKind, SeriesQuery};
use zepto_client::producer::IngestError;
use zepto_client::{ClientOptions, ProducerOptions};
use zepto_core::version::Version;
use zepto_core::{Kind, Tick, slot};
use zepto_store::query::{KindSet, TimeRange};
use zepto_tests::harness::host::plain_arguments;
use zepto_tests::harness::{Cluster, Ended, LONG, Process, SOON, Site, data, eventually};

/// Whether the text of `status` shows the newest cluster version.
fn is_newest(status: &Ended) -> bool {
    status.stdout.contains(&format!(", version {},", Version::NEWEST.0))
}

/// Starts all nodes, and waits until the cluster is upgraded and calm.
#[track_caller]
fn open(site: &mut Site) {
    site.start(site.all());
    site.until("the newest cluster version", |site| {
        is_newest(&site.run(0, &["status"])).then_some(())
    });
    site.wait_calm();
}

/// Sends a tick of a symbol that has this number in programs, and reads it back. A tick without a
/// symbol is refused.
#[track_caller]
fn check_symbol(node: &str, name: &str, number: u32) {
    let options = ClientOptions { shared_memory: false, ..ClientOptions::new([node]) };
    let (runtime, client) = connect(options);
    assert_eq!(runtime.block_on(client.intern(&[name.into()], SOON)).expect("an id"), [number]);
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
    let answer =
        runtime.block_on(client.query(Query { ask, partial: false, allows_gaps: true }, SOON));
    let AnswerBody::Series(Some(PartialResult::Last(Some(last)))) = answer.expect("a tick").body
    else {
        panic!("no tick of {name}");
    };
    assert_eq!(slot::series_of(&last), (0, number));
}

/// Starts a command of some program.
#[track_caller]
pub fn spawn(program: &Path, arguments: &[&str]) -> Process {
    let mut command = Command::new(program);
    command.args(arguments);
    Process::spawn(command)
}

/// Starts a node of some program. Its data directory has its name.
#[track_caller]
pub fn node_of(
    program: &Path,
    parent: &Path,
    name: &str,
    seeds: &[&str],
    more: &[&str],
) -> Process {
    let arguments = plain_arguments(name, &parent.join(name), seeds, more);
    spawn(program, &Vec::from_iter(arguments.iter().map(String::as_str)))
}

/// Waits until three nodes have all their copies. `status` runs `status --json` of their release.
#[track_caller]
pub fn wait_balanced_with(status: impl Fn() -> Ended) {
    eventually("three nodes have their copies", LONG, || {
        let status = Some(status()).filter(|ended| ended.status.success())?.json();
        let members = status["members"].as_array()?.iter();
        let active = members.filter(|member| member["state"] == "ACTIVE").count();
        let is_whole = ["offline", "short_of_copies", "moving"].iter().all(|key| status[key] == 0);
        (active == 3 && status["log"]["voters"] == 3 && is_whole).then_some(())
    });
}

/// A new node has ended by itself, because other members run a release, and has said what to do.
#[track_caller]
pub fn assert_refused(node: Ended, release: Release) {
    assert!(node.status.code().is_some_and(|code| code != 0), "{node:?}");
    node.reports(&[NEW, release.name, "stop all nodes"]);
}

/// The sorted lines of an export of a table.
#[track_caller]
fn export(site: &Site, table: &str) -> Vec<String> {
    let text = site.run(0, &["export", "--table", table, "--allow-gaps"]).code(0).stdout;
    let mut lines: Vec<String> = text.lines().map(Into::into).collect();
    lines.sort();
    lines
}

#[test]
fn new_cluster_has_newest_version() {
    let cluster = Cluster::fast();
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    eventually("the newest cluster version", SOON, || {
        is_newest(&cluster.get("b").run(&["status"]).code(0)).then_some(())
    });
    assert_eq!(cluster.get("c").summary(), made.expected);
}

#[test]
fn new_cluster_issues_symbol_ids_from_one() {
    let cluster = Cluster::fast();
    check_symbol(&cluster.get("b").address, "first", 1);
}
