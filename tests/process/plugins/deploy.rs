//! `plugin deploy`: replacing a plugin on all nodes, also while they refuse it, fail and restart.

use super::versions::{Version, listed, running};
use super::{free_ports, static_module, write};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use zepto_tests::harness::process::Ended;
use zepto_tests::harness::{Host, LONG, Process, SOON, Site, eventually, run};

/// Nodes that allow deploys, and their configured version. None runs yet.
fn prepare(nodes: usize) -> (Site, Version) {
    let mut site = Site::new(nodes);
    let configured = Version::new(&site, "configured");
    for node in &mut site.nodes {
        let more = ["--partition-bits", "4", "--plugin", &configured.path, "--allow-deploy", "own"];
        node.more = more.map(Into::into).into();
    }
    (site, configured)
}

fn found(site: &mut Site) {
    site.found();
    site.wait_calm();
}

fn deploy(site: &Site, version: &Version) -> Ended {
    site.run(0, &["plugin", "deploy", &version.path, "--json"])
}

fn states(ended: &Ended) -> Value {
    let nodes = ended.json()["nodes"].as_array().expect("nodes").clone();
    nodes.iter().map(|node| node["state"].clone()).collect()
}

#[track_caller]
fn wait_all_run(site: &mut Site, version: &Version) {
    site.until("all nodes run the version", |site| {
        running(site).iter().all(|sha256| *sha256 == version.sha256).then_some(())
    });
}

#[test]
fn deploy_lasts_and_reaches_late_nodes() {
    let (mut site, configured) = prepare(3);
    let late = site.nodes.pop().expect("a node");
    found(&mut site);
    // As large as a module of Go.
    let first = Version::new(&site, &"x".repeat(10 << 20));
    let done = site.run(0, &["plugin", "deploy", &first.path]).code(0);
    assert!(done.stdout.contains("in service on 2 of 2 nodes"), "{}", done.stdout);
    done.reports(&["node a runs it", "node b runs it"]);
    let list = site.run(1, &["plugin", "list"]).code(0).stdout;
    assert!(list.contains(&format!("own: deployed, sha256 {}", first.sha256)), "{list}");
    site.nodes.push(late);
    site.start([2]);
    wait_all_run(&mut site, &first);
    site.wait_calm();

    let second = Version::new(&site, "second");
    let done = deploy(&site, &second).code(0).json();
    assert_eq!(done["previous"], first.sha256);
    assert_eq!(deploy(&site, &second).code(0).json(), done, "an unchanged file begins nothing");
    let reload = site.run(0, &["plugin", "reload", "own", &configured.path]);
    reload.code(1).reports(&["deployed version", "--undo own"]);
    site.signal(0, Signal::HUP);

    // A node without a majority has no log. Another one finds its module damaged.
    assert!(site.end([1, 2], Signal::TERM));
    assert_eq!(running(&site), [json!(second.sha256)]);
    site.end([0], Signal::KILL);
    fs::write(second.kept(&site, 1, "wasm"), b"\0asm\x01\0\0\0").expect("a file");
    site.start([2]);
    let alone = site.until("a list", |site| Some(listed(site, 2)).filter(Value::is_object));
    assert_eq!((&alone["sha256"], &alone["deployed"]), (&json!(second.sha256), &json!(true)));
    site.start([0, 1]);
    wait_all_run(&mut site, &second);
    assert!(site.nodes[1].log().contains("is damaged"));
    site.wait_calm();

    site.run(1, &["plugin", "deploy", "--undo", "own"]).code(0);
    assert_eq!(running(&site), vec![json!(configured.sha256); 3]);
    assert_eq!(listed(&site, 0)["deployed"], false);
    site.until("the first version is removed", |site| {
        site.all().all(|node| !first.kept(site, node, "wasm").exists()).then_some(())
    });
    site.run(0, &["plugin", "reload", "own", &second.path]).code(0);
}

#[test]
fn one_refusal_rolls_all_back() {
    let (mut site, configured) = prepare(3);
    for node in &mut site.nodes[..2] {
        node.more.extend(["--grant", "own:random"].map(Into::into));
    }
    found(&mut site);
    let refused = |site: &Site, version: &Version, before: &Version, why: &str| {
        let ended = deploy(site, version).code(1).reports(&["node c refuses", why]);
        assert_eq!(states(&ended), json!(["returned", "returned", "refused"]));
        assert_eq!(running(site), vec![json!(before.sha256); 3]);
    };
    let needy = Version::with(&site, "CAPS", r"\01");
    refused(&site, &needy, &configured, "ZP-LOAD-005");

    // The third node gets no upload, and must fetch the module onto a full disk.
    let good = Version::new(&site, "good");
    std::os::unix::fs::symlink("/dev/full", good.kept(&site, 2, "upload")).expect("a link");
    refused(&site, &good, &configured, "No space left");
    deploy(&site, &good).code(0);
    refused(&site, &needy, &good, "ZP-LOAD-005");

    // This version fails on probation, when a snapshot begins.
    let weak = Version::with(&site, "TRAP", "0x140");
    deploy(&site, &weak).code(0);
    site.run(0, &["snapshot", "create"]).code(0);
    wait_all_run(&mut site, &good);
    site.until("the log has the failure", |site| {
        site.nodes[0].log().contains("it failed on probation").then_some(())
    });
    deploy(&site, &weak).code(1).reports(&["quarantine"]);
    assert_eq!(running(&site), vec![json!(good.sha256); 3]);

    // A node that was down does not roll the others back.
    assert!(site.end([2], Signal::TERM));
    assert_eq!(states(&deploy(&site, &needy).code(0)), json!(["runs", "runs", "later"]));
    site.start([2]);
    site.until("the late node says why it is behind", |site| {
        listed(site, 2)["deploy_error"].as_str()?.contains("ZP-LOAD-005").then_some(())
    });
    assert_eq!(running(&site), [&needy, &needy, &good].map(|version| json!(version.sha256)));
    deploy(&site, &needy).code(1).reports(&["deployed already, but node c does not run it"]);
}

#[test]
fn probation_outlasts_restarts() {
    let (mut site, _) = prepare(1);
    found(&mut site);
    let good = Version::new(&site, "good");
    let weak = Version::with(&site, "TRAP", "0x140");
    deploy(&site, &good).code(0);
    deploy(&site, &weak).code(0);
    let restart = |site: &mut Site, signal| {
        site.end([0], signal);
        site.start([0]);
        site.wait_calm();
        listed(site, 0)["state"].clone()
    };
    assert_eq!([Signal::TERM, Signal::KILL].map(|how| restart(&mut site, how)), ["probation"; 2]);
    site.run(0, &["snapshot", "create"]).code(0);
    site.until("the deploy is rolled back", |site| {
        site.nodes[0].log().contains("it failed on probation").then_some(())
    });
    assert_eq!(restart(&mut site, Signal::TERM), "running");
    assert_eq!(running(&site), [json!(good.sha256)]);
}

/// No real module is sure to exhaust the memory, so the test ends the node as the kernel would.
#[test]
fn version_under_which_a_node_ends_again_and_again_is_rolled_back_everywhere() {
    let (mut site, configured) = prepare(3);
    found(&mut site);
    let deadly = Version::new(&site, "deadly");
    deploy(&site, &deadly).code(0);
    for signal in [Signal::KILL, Signal::TERM, Signal::KILL, Signal::KILL] {
        assert_eq!(running(&site), vec![json!(deadly.sha256); 3]);
        site.end([2], signal);
        site.start([2]);
        site.wait_calm();
    }
    wait_all_run(&mut site, &configured);
    let why = listed(&site, 2)["last_error"].to_string();
    assert!(site.nodes[0].log().contains("the node has ended 3 times"), "{why}");
    assert!(why.contains("(at 20"), "an error has its date: {why}");
    deploy(&site, &deadly).code(0);
}

#[test]
fn version_that_does_not_open_at_a_restart_fails_its_probation() {
    let (mut site, _) = prepare(1);
    let without_grant = site.nodes[0].more.clone();
    site.nodes[0].more.extend(["--grant", "own:random"].map(Into::into));
    found(&mut site);
    let good = Version::new(&site, "good");
    let needy = Version::with(&site, "CAPS", r"\01");
    deploy(&site, &good).code(0);
    deploy(&site, &needy).code(0);
    site.end([0], Signal::TERM);
    site.nodes[0].more = without_grant;
    site.start([0]);
    site.until("the deploy is rolled back", |site| {
        site.nodes[0].log().contains("on probation: the deployed version does not").then_some(())
    });
    assert_eq!(running(&site), [json!(good.sha256)]);
}

/// Begins a deploy that hangs in the turn of the third node, until that is killed.
fn hang(site: &Site, version: &Version) -> (Process, PathBuf) {
    let pipe = version.kept(site, 2, "upload");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).expect("a pipe");
    let command = site.spawn(&["plugin", "deploy", &version.path, "--at", &site.nodes[0].address]);
    command.wait_for("node c loads it", LONG);
    (command, pipe)
}

#[test]
fn deploy_outlives_its_command_and_all_nodes() {
    let (mut site, _) = prepare(3);
    found(&mut site);
    let [first, second] = ["first", "second"].map(|note| Version::new(&site, note));
    let (command, pipe) = hang(&site, &first);
    deploy(&site, &second).code(1).reports(&["is deploying another version of own"]);
    site.end(site.all(), Signal::KILL);
    fs::remove_file(pipe).expect("no pipe");
    // The command finds another node in place of its own.
    site.start([1, 2]);
    command.wait(LONG).code(0);
    site.start([0]);
    wait_all_run(&mut site, &first);
    site.wait_calm();

    let (command, pipe) = hang(&site, &second);
    command.signal(Signal::KILL);
    site.end([2], Signal::KILL);
    fs::remove_file(pipe).expect("no pipe");
    assert_eq!(states(&deploy(&site, &second).code(0)), json!(["runs", "runs", "later"]));
    site.start([2]);
    wait_all_run(&mut site, &second);
}

#[test]
fn configuration_of_each_node_rules() {
    let (mut site, configured) = prepare(3);
    let [pinned, other] = ["pinned", "other"].map(|note| Version::new(&site, note));
    site.nodes[0].more.truncate(4);
    site.nodes[1].more.truncate(2);
    found(&mut site);
    assert_eq!(states(&deploy(&site, &other).code(0)), json!(["not_allowed", "no_plugin", "runs"]));
    assert_eq!(running(&site), [json!(configured.sha256), Value::Null, json!(other.sha256)]);
    let native = Version::of(&site, b"\x7fELF\x02\x01\x01\0");
    deploy(&site, &native).code(1).reports(&["native code is never deployed"]);
    site.run(0, &["plugin", "deploy", "--undo", "none"]).code(1).reports(&["no version of"]);

    let mut restart = |more: &[&str]| {
        assert!(site.end([2], Signal::TERM));
        site.nodes[2].more = more.iter().map(|&argument| argument.into()).collect();
        site.start([2]);
        site.wait_calm();
        (listed(&site, 2)["sha256"].clone(), deploy(&site, &configured).code(1))
    };
    let pin = format!("own={}", pinned.sha256);
    let (sha256, ended) =
        restart(&["--plugin", &pinned.path, "--allow-deploy", "own", "--plugin-sha256", &pin]);
    assert_eq!(sha256, pinned.sha256);
    ended.reports(&["node c refuses", "ZP-LOAD-001"]);
    let (sha256, ended) = restart(&["--plugin", &configured.path]);
    assert_eq!(sha256, configured.sha256);
    ended.reports(&["a does not allow it, b has no such plugin, c does not", "--allow-deploy own"]);
}

#[test]
fn foreign_module_gets_no_grants_of_a_stock_one() {
    let directory = tempfile::tempdir().expect("a directory");
    let [port] = free_ports();
    let listen = format!("127.0.0.1:{port}");
    let more = ["--listen", &listen, "--plugin", "gossip.wasm", "--allow-deploy", "gossip"];
    let node = Host::start("a", &directory.path().join("a"), &[], &more);
    let file = write(&directory.path().join("mine.wasm"), &static_module(1));
    let ended = node.run(&["plugin", "deploy", &file.to_string_lossy(), "--name", "gossip"]);
    ended.code(1).reports(&["node a refuses", "for no other module", "--grant gossip:"]);
}

#[test]
fn plugins_are_listed_before_the_node_has_joined() {
    let directory = tempfile::tempdir().expect("a directory");
    let [port] = free_ports();
    let listen = format!("127.0.0.1:{port}");
    let more = ["--listen", &listen, "--plugin", "static.wasm", "--expect", "3"];
    let _node = Host::spawn("a", &directory.path().join("a"), &[], &more);
    let list = eventually("the node lists its plugins", LONG, || {
        Some(run(["plugin", "list", "--at", &listen], SOON)).filter(|list| list.status.success())
    });
    assert!(list.stdout.contains("discovery"), "{}", list.stdout);
    run(["status", "--at", &listen], SOON).code(1);
}

/// As when one pod of three restarts.
#[test]
fn node_that_leaves_discovery_rolls_no_deploy_back() {
    let mut site = Site::small(3);
    let list = site.path().join("nodes.json");
    let write_list = |site: &Site, nodes: usize| {
        let all =
            site.nodes[..nodes].iter().map(|it| json!({"id": it.name, "address": it.address}));
        write(&list, json!({ "nodes": Vec::from_iter(all) }).to_string().as_bytes());
    };
    write_list(&site, 3);
    let [old, new] = [1, 2].map(|note| {
        write(&site.path().join(format!("{note}.wasm")), &static_module(note)).display().to_string()
    });
    for node in &mut site.nodes {
        node.more.extend([format!("--plugin=static={old}"), "--allow-deploy=static".into()]);
        node.more
            .extend([format!("--plugin-config=static=@{}", list.display()), "--expect=3".into()]);
    }
    site.start(site.all());
    site.wait_calm();
    let deployed =
        site.run(0, &["plugin", "deploy", &new, "--name=static", "--json"]).code(0).json();
    // Discovery may know it before the cluster does.
    write_list(&site, 2);
    [0, 1].into_iter().for_each(|node| site.signal(node, Signal::HUP));
    let discovery = |site: &Site, node| Some(site.status(node)?["plugins"][0].take());
    site.until("a held answer", |site| discovery(site, 0).filter(|it| !it["held"].is_null()));
    assert!(site.end([2], Signal::TERM));
    for node in [0, 1] {
        site.until("the answer counts", |site| discovery(site, node).filter(|it| it["nodes"] == 1));
    }
    assert_eq!(running(&site), vec![deployed["sha256"].clone(); 2]);
}

#[test]
fn plugin_learns_whether_it_is_replaced_or_its_node_stops() {
    let (mut site, _) = prepare(1);
    found(&mut site);
    let reasons = |site: &Site| {
        let log = site.nodes[0].log();
        String::from_iter(log.split("stops for reason ").skip(1).map(|rest| &rest[..1]))
    };
    deploy(&site, &Version::new(&site, "next")).code(0);
    assert_eq!(reasons(&site), "2", "ZP_STOP_REPLACED");
    assert!(site.end([0], Signal::TERM));
    assert_eq!(reasons(&site), "21", "ZP_STOP_NODE");
}

#[test]
fn version_that_has_trapped_as_it_was_replaced_works_after_a_rollback() {
    let (mut site, _) = prepare(1);
    site.nodes[0].more.push("--on-failure=own=max=0/10m;then=abort".into());
    found(&mut site);
    let [traps_at_stop, weak] = ["0x101", "0x140"].map(|event| Version::with(&site, "TRAP", event));
    deploy(&site, &traps_at_stop).code(0);
    deploy(&site, &weak).code(0);
    site.run(0, &["snapshot", "create"]).code(0);
    wait_all_run(&mut site, &traps_at_stop);
    site.run(0, &["snapshot", "create"]).code(0);
    assert_eq!(listed(&site, 0)["state"], "running");
}
