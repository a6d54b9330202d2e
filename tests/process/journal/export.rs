//! `journal export` gets the ticks out of the files of a node that does not run.

use super::{SHORT_LOG, assert_rows, feed, file, wait_checkpoint};
use rustix::process::Signal;
use std::fs;
use zepto_tests::harness::{Ended, LONG, Site, system};

const ROWS: u64 = 10_000;

/// A node with two shards, which have checkpoints and logs.
fn fed() -> Site {
    let mut site = Site::small(1);
    site.nodes[0].more.extend(["--shards".into(), "2".into()]);
    site.add_disks();
    let mut site = site.with_config(SHORT_LOG).started();
    feed(&site, ROWS - 100);
    wait_checkpoint(&mut site, 0);
    feed(&site, ROWS);
    site
}

fn export(site: &Site, dir: &str, more: &[&str]) -> Ended {
    let dir = site.path().join(dir).display().to_string();
    site.spawn(&[&["journal", "export", &dir], more].concat()).wait(LONG)
}

fn lines(ended: Ended) -> Vec<String> {
    let mut lines: Vec<String> = ended.stdout.lines().map(Into::into).collect();
    lines.sort();
    lines
}

#[test]
fn export_has_what_the_node_had_and_changes_no_file() {
    let mut site = fed();
    site.feed_with(&file(&site, 70), &["--table", "3"]).wait(LONG).code(0);
    site.run(0, &["delete", "S1", "--yes"]).code(0);
    let [first, third] =
        ["0", "3"].map(|it| lines(site.run(0, &["export", "--table", it]).code(0)));
    export(&site, "a", &[]).code(1).reports(&["a node runs"]);
    site.end([0], Signal::KILL);
    // Earlier releases have the names only in the control log.
    site.nodes[0].disk().remove_files("symbols-0");
    let backup = site.back_up(0, "").display().to_string();
    assert_eq!(lines(export(&site, "a", &[]).code(0).reports(&["table 3 has 70 ticks"])), first);
    assert_eq!(lines(export(&site, "a/journal", &["--table", "3"]).code(0)), third);
    let own = site.path().join("a/control.redb").display().to_string();
    export(&site, "a", &["-o", &own, "--format", "csv"]).code(2).reports(&["a file of the node"]);
    assert!(system::works("diff", &["-r", &backup, site.path().join("a").to_str().unwrap()]));
    site.nodes[0].disk().remove_files("journal");
    assert_eq!(lines(export(&site, "a", &[]).code(1).reports(&["shards may be"])), first);
    site.nodes[0].disk().remove_files(".position");
    export(&site, "a", &[]).code(1).reports(&["end of the log may be missing"]);
    export(&site, "b", &[]).code(1).reports(&["no journal"]);
    export(&site, "a", &["--generation", "7"]).code(1).reports(&["no generation 7"]);
}

#[test]
fn advice_for_a_damaged_control_log_saves_every_tick() {
    let mut site = fed();
    site.end([0], Signal::TERM);
    fs::write(site.path().join("a/control.redb"), [7; 8192]).unwrap();
    site.start([0]);
    site.ended(0).unwrap().code(1).reports(&["journal export"]);
    let saved = site.path().join("saved.csv");
    let result = export(&site, "a", &["--json", "-o", saved.to_str().unwrap()]).code(0).json();
    assert_eq!(result["ticks"], ROWS);
    let mut new = Site::small(1).started();
    new.feed(&saved).wait(LONG).code(0);
    assert_rows(&mut new, ROWS);

    site.nodes[0].disk().remove_files("symbols-0");
    let unnamed = export(&site, "a", &[]).code(1).reports(&["incomplete", "#1"]);
    assert_eq!(lines(unnamed).len() as u64, 1 + ROWS);
}

#[test]
fn damage_is_named_and_files_that_were_set_aside_are_read() {
    let mut site = fed();
    let all = lines(site.run(0, &["export"]).code(0));
    site.end([0], Signal::TERM);
    site.back_up(0, "journal");
    site.nodes[0].disk().remove_files(".ticks");
    let part = lines(export(&site, "a", &[]).code(1).reports(&[".ticks is damaged"]));
    assert!(part.len() < all.len() && part.iter().all(|line| all.binary_search(line).is_ok()));

    site.put_back(0, "journal");
    site.nodes[0].disk().remove_files("journal");
    site.start([0]);
    site.wait_calm();
    site.end([0], Signal::TERM);
    let hint = export(&site, "a", &[]).code(0).reports(&["set aside"]).stderr;
    let generation = hint.split_whitespace().last().unwrap();
    assert_eq!(lines(export(&site, "a", &["--generation", generation]).code(0)), all);
}
