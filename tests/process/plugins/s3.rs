//! Hooks hear of every snapshot, and `s3.wasm` brings each one to a real S3 server.

mod alerts;
mod mock;
mod troubles;

use super::{WASM, built};
use crate::snapshot_history::{HISTORY, feed_days};
use rustix::process::Signal;
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use zepto_core::hash::digest;
use zepto_tests::harness::s3::{BUCKET, S3, SECRET};
use zepto_tests::harness::{Host, LONG, SOON, cluster, data, eventually, run, system};

/// The ticks of [`noise`].
const ROWS: u64 = 300_000;

/// The nodes of one cluster, which uploads below a prefix of its own.
struct Desk<'a> {
    s3: &'a S3,
    prefix: &'a str,
    home: PathBuf,
    /// Further arguments of its nodes.
    more: &'a [&'a str],
}

impl<'a> Desk<'a> {
    fn new(s3: &'a S3, top: &Path, prefix: &'a str) -> Self {
        let home = top.join(prefix);
        fs::create_dir(&home).expect("a directory");
        fs::copy(&s3.credentials, home.join("credentials")).expect("a file");
        Self { s3, prefix, home, more: &[] }
    }

    /// Starts a node that keeps its snapshots in `folder`.
    fn start(&self, name: &str, folder: &str, seeds: &[&str], copies: &str) -> Host {
        let config = saving_in(&self.home, folder);
        let own = json!({
            "bucket": BUCKET, "prefix": self.prefix, "endpoint": self.s3.endpoint,
            "credentials": self.home.join("credentials"), "part_mib": 5,
        });
        let own = format!("s3={own}");
        let more = [
            ["--profile", "fast"],
            ["--partition-bits", "4"],
            ["--shards", "1"],
            ["--copies", copies],
            ["--config", &config],
            ["--plugin", "s3.wasm"],
            ["--plugin-config", &own],
        ];
        let more = [more.as_flattened(), self.more].concat();
        let node = Host::start(name, &self.home.join(name), seeds, &more);
        node.wait_ready();
        node
    }

    /// Waits until the bucket has these many manifests.
    fn wait_for_manifests(&self, count: usize) {
        eventually(&format!("{count} manifests are uploaded"), LONG, || {
            let keys = self.s3.keys(self.prefix);
            (keys.iter().filter(|key| key.ends_with("/manifest.json")).count() == count)
                .then_some(())
        });
    }

    /// Downloads everything, verifies each snapshot, and returns their names and ticks.
    fn verified(&self) -> Vec<(String, u64)> {
        let top = self.home.join("down");
        self.s3.download(self.prefix, &top);
        let verify = |name: String| {
            let snapshot = top.join(self.prefix).join(&name);
            let folders = system::entries(&snapshot).into_iter().map(|one| snapshot.join(one));
            let command = ["snapshot", "verify", "--json"].map(PathBuf::from);
            let report = run(command.into_iter().chain(folders), LONG).code(0).last_json();
            (name, report["ticks"].as_u64().expect("ticks"))
        };
        let mut names = system::entries(&top.join(self.prefix));
        names.sort();
        names.into_iter().map(verify).collect()
    }

    /// The requests that have written below the prefix.
    fn writes(&self) -> Vec<String> {
        let own = format!("/{BUCKET}/{}/", self.prefix);
        let all = self.s3.requests().into_iter();
        all.filter(|line| line.contains(&own) && !line.starts_with("HEAD")).collect()
    }
}

/// Writes a configuration with a folder for snapshots, and returns its path.
fn saving_in(home: &Path, folder: &str) -> String {
    let file = home.join(format!("{folder}.toml"));
    let folder = home.join(folder);
    fs::write(&file, format!("[snapshots]\ndir = {folder:?}\n")).expect("a file");
    file.display().to_string()
}

/// Writes a feed. Random digits do not compress, so its snapshot has a file of more than 5 MiB.
fn noise(home: &Path) -> PathBuf {
    let file = home.join("noise.csv");
    let random = |row: u64, column: u64| digest(&(3 * row + column).to_le_bytes()) % 1_000_000_000;
    let row = |row| {
        let time = data::START_NS + row * 1_000_000 + random(row, 0) % 1_000_000;
        format!("{time},S,bid,{0}.{1:09},{1}.{0:09}\n", random(row, 1), random(row, 2))
    };
    let rows: String = (0..ROWS).map(row).collect();
    fs::write(&file, data::HEADER.to_owned() + &rows).expect("a file");
    file
}

fn feed(node: &Host, file: &Path) {
    run(["feed", &file.to_string_lossy(), "--to", &node.address], LONG).code(0);
}

/// The parts share one server, which takes seconds to start.
#[test]
fn every_snapshot_reaches_the_bucket() {
    let top = tempfile::tempdir().expect("a directory");
    let Some(s3) = S3::start(top.path()) else { return };
    of_a_cluster_and_of_its_stop(&Desk::new(&s3, top.path(), "apart"), ["one", "two"]);
    of_a_cluster_and_of_its_stop(&Desk::new(&s3, top.path(), "shared"), ["all", "all"]);
    in_parts_across_two_crashes(&Desk::new(&s3, top.path(), "large"));
    before_it_is_deleted(&Desk::new(&s3, top.path(), "refused"));
    let more = &[&HISTORY[..], &["--admin", "127.0.0.1:0"]].concat();
    without_sending_a_day_twice(&Desk { more, ..Desk::new(&s3, top.path(), "days") });
}

fn without_sending_a_day_twice(desk: &Desk<'_>) {
    let metric = |node: &Host, name: &str| {
        node.metric(&format!("zepto_plugin_metric{{plugin=\"s3\",name=\"{name}\"}}")) as u64
    };
    // Returns its prefix in the bucket, and the bytes that the server has copied.
    let upload = |day| {
        let node = desk.start("a", "one", &[], "1");
        feed_days(&node, &[day], 1_000, 10);
        let done = node.run(&["snapshot", "create", "--json"]).code(0).json();
        let name = done["name"].as_str().expect("a name");
        eventually("it is uploaded", LONG, || {
            (metric(&node, "snapshots_uploaded") == 1).then_some(())
        });
        node.run(&["snapshot", "delete", name]).code(0);
        (format!("{}/{name}/", desk.prefix), metric(&node, "bytes_copied"))
    };
    let first = upload(1);
    let second = upload(2);
    assert!(first.1 == 0 && second.1 > 0, "{first:?} {second:?}");
    desk.s3.delete(&first.0);
    assert_eq!(desk.verified()[0].1, 2_000);
    desk.s3.delete(&second.0);
    assert_eq!(upload(3).1, 0);
    assert_eq!(desk.verified()[1].1, 3_000);
}

fn of_a_cluster_and_of_its_stop(desk: &Desk<'_>, folders: [&str; 2]) {
    let a = desk.start("a", folders[0], &[], "2");
    let b = desk.start("b", folders[1], &[&a.address], "2");
    cluster::wait_balanced(&a, 2);
    feed(&a, &data::make(&desk.home, 1_000).file);
    a.run(&["snapshot", "create", "--label", "close"]).code(0);
    desk.wait_for_manifests(if folders[0] == folders[1] { 1 } else { 2 });
    let ended = [a, b].map(|node| node.stop(LONG).code(0));
    assert!(ended.iter().all(|node| !node.stderr.contains(SECRET)));

    let verified = desk.verified();
    assert!(verified[0].0.ends_with("-close") && verified[0].1 == 1_000, "{verified:?}");
    let last = verified.last().expect("a snapshot");
    assert!(last.0.contains("-stop") && last.1 == 1_000, "{verified:?}");
    let writes = desk.writes();
    for (at, line) in writes.iter().enumerate().filter(|(_, line)| line.ends_with(".json")) {
        let folder = line.trim_end_matches("manifest.json");
        // A node that shares the folder may repeat a file.
        let is_new = |later: &&String| later.starts_with(folder) && !writes[..=at].contains(later);
        assert_eq!(writes[at..].iter().find(is_new), None, "the manifest goes last");
    }
}

fn in_parts_across_two_crashes(desk: &Desk<'_>) {
    let file = noise(&desk.home);
    desk.s3.drop_requests(|line| line.contains("partNumber=2"));
    let node = desk.start("a", "one", &[], "1");
    feed(&node, &file);
    node.run(&["snapshot", "create"]).code(0);
    node.process.wait_for("is tried again", LONG);
    eventually("the list names the failed request", LONG, || {
        node.run(&["plugin", "list"]).code(0).stdout.contains("not uploaded yet: PUT").then_some(())
    });
    assert!(!desk.s3.keys(desk.prefix).iter().any(|key| key.ends_with(".json")));
    node.kill();

    // The second crash comes when the server has all parts, and has not joined them.
    desk.s3.drop_requests(|line| line.starts_with("POST") && line.contains("?uploadId="));
    let node = desk.start("a", "one", &[], "1");
    node.process.wait_for("is tried again", LONG);
    assert!(desk.writes().iter().any(|line| line.contains("partNumber=2&")));
    assert!(!desk.s3.keys(desk.prefix).iter().any(|key| key.ends_with(".json")));
    node.kill();

    desk.s3.drop_requests(|_| false);
    let _node = desk.start("a", "one", &[], "1");
    desk.wait_for_manifests(1);
    assert_eq!(desk.verified()[0].1, ROWS);
    let count = |text| desk.writes().iter().filter(|line| line.contains(text)).count();
    assert_eq!(["?uploads", "partNumber=1&", "partNumber=2&"].map(count), [1; 3]);
}

fn before_it_is_deleted(desk: &Desk<'_>) {
    let credentials = desk.home.join("credentials");
    let right = fs::read_to_string(&credentials).expect("a file");
    fs::write(&credentials, right.replace(SECRET, "wrong")).expect("a file");
    let made = data::make(&desk.home, 1_000);
    let mut node = desk.start("a", "one", &[], "1");
    feed(&node, &made.file);
    for _ in 0..2 {
        node.stop(LONG).code(0).reports(&["SignatureDoesNotMatch", "has not finished"]);
        node = desk.start("a", "one", &[], "1");
        eventually("the ticks return", LONG, || (node.ticks() == 1_000).then_some(()));
    }
    node.process.wait_for("an old snapshot stays for now", SOON);
    assert_eq!(system::entries(&desk.home.join("one")).len(), 2);

    fs::write(&credentials, right).expect("a file");
    node.process.wait_for("was deleted", LONG);
    desk.wait_for_manifests(2);
    assert!(desk.verified().iter().all(|(_, ticks)| *ticks == 1_000));
}

/// The hook is one for hosts from 1.3 on, and not the first one of its node.
#[test]
fn hook_hears_of_the_snapshot_of_a_stop() {
    let top = tempfile::tempdir().expect("a directory");
    let Some(hook) = built(top.path(), "clang", "snapshot_hook.c", &WASM) else { return };
    let hook = format!("upload={hook}");
    let config = saving_in(top.path(), "saved");
    let more = ["--profile", "fast", "--copies", "1", "--config", &config, "--plugin", &hook];
    let more = [&more[..], &["--plugin", "snapshot-veto.wasm"]].concat();
    let node = Host::start("a", &top.path().join("a"), &[], &more);
    feed(&node, &data::make(top.path(), 100).file);
    node.process.signal(Signal::TERM);
    let ended = node.process.wait(LONG).code(0);
    let folder = top.path().join("saved");
    let name = system::entries(&folder).remove(0);
    let folder = folder.display();
    ended.reports(&[
        &format!("written: {folder}/.{name}.partial/ticks/"),
        &format!("complete: {folder}/{name}/ticks/"),
    ]);
}
