//! Programs of earlier releases and the new one refuse each other, and say which releases they are.

use super::released::{ALL, NEW};
use super::{node_of, spawn};
use core::time::Duration;
use zepto_tests::harness::{Host, LONG, Site, binary, data, now};

/// Less than a command waits for a node that does not answer.
const AT_ONCE: Duration = Duration::from_secs(5);

#[test]
fn new_node_refuses_commands_feeds_and_nodes_of_each_release() {
    let site = Site::small(1).started();
    let at = site.nodes[0].address.as_str();
    let made = data::make(site.path(), 100);
    let file = made.file.to_str().expect("a path");
    // All run at once, because a program may ask again until its time is over.
    let mut refused = Vec::new();
    for release in ALL {
        let Some(old) = release.program() else { return };
        let all = [
            spawn(&old, &["status", "--at", at]),
            spawn(&old, &["feed", file, "--to", at]),
            node_of(&old, site.path(), release.commit, &[at], &[]),
        ];
        refused.extend(all.map(|process| (release, process)));
    }
    for (release, process) in refused {
        let ended = process.wait(LONG).reports(&[NEW, release.name]);
        assert!(!ended.status.success(), "{ended:?}");
    }
    let status = site.status(0).expect("a status");
    assert_eq!(status["members"].as_array().map(Vec::len), Some(1), "{status}");
    assert_eq!(site.summary(0).expect("an answer")["total_ticks"], 0);
}

#[test]
fn new_command_fails_at_once_at_a_node_of_each_release() {
    let directory = tempfile::tempdir().expect("a directory");
    let made = data::make(directory.path(), 100);
    let file = made.file.to_str().expect("a path");
    for release in ALL {
        let Some(old) = release.program() else { return };
        let node = node_of(&old, directory.path(), release.commit, &[], &["--partition-bits=4"]);
        let node = Host::serving(release.commit, node);
        for command in
            [&["status", "--at"][..], &["query", "summary", "--at"], &["feed", file, "--to"]]
        {
            let began = now();
            let ended = spawn(&binary::path(), &[command, &[&node.address]].concat()).wait(LONG);
            assert!(began.elapsed() < AT_ONCE, "after {:?}: {ended:?}", began.elapsed());
            ended.code(1).reports(&[NEW, release.name]);
        }
    }
}
