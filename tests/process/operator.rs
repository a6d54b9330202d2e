//! The commands for operators: rebalance, drain, member, pin, weight, zone and recover.

use core::time::Duration;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use zepto_tests::harness::cluster::ALL_PARTITIONS;
use zepto_tests::harness::data::assert_exact;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{
    Cluster, Feeder, Host, LONG, Process, SOON, data, eventually, pause, run,
};

/// A number in the status of a member, as node `at` reports it.
#[track_caller]
fn held(at: &Host, name: &str, key: &str) -> u64 {
    at.member(name).expect("a member")[key].as_u64().expect("a number")
}

#[test]
fn drained_node_stops_without_loss() {
    let mut cluster = Cluster::fast();
    let made = data::make(cluster.path(), 50_000);
    cluster.feed(&made.file, &[]).code(0);
    let drained = cluster.get("a").run(&["drain", "c", "--timeout", "120s", "--json"]);
    let drained = drained.code(0).json();
    assert_eq!(drained["drained"], true, "{drained}");
    for key in ["partitions", "copies", "filling"] {
        assert_eq!(held(cluster.get("a"), "c", key), 0, "{key}");
    }
    assert_exact(&cluster.nodes, &made);
    // A second drain succeeds at once.
    cluster.get("b").run(&["drain", "c"]).code(0);
    cluster.take("c").stop(SOON).code(0);
    cluster.wait_state("a", "c", "DEAD", SOON);
    assert_exact(&cluster.nodes, &made);
    let removed = cluster.get("a").run(&["member", "remove", "c"]).code(0).stdout;
    assert!(removed.contains("keeps its vote"), "two nodes cannot replace a voter: {removed}");
    let members = cluster.get("b").run(&["member", "list", "--json"]).code(0).json();
    assert_eq!(names(&members), ["a", "b"]);
    assert_exact(&cluster.nodes, &made);
}

fn names(members: &Value) -> Vec<&str> {
    let members = members.as_array().expect("members").iter();
    members.map(|member| member["name"].as_str().expect("a name")).collect()
}

/// Runs a command that needs the newest version of a new cluster.
#[track_caller]
fn operate_in_time(at: &Host, command: &[&str]) {
    eventually(&format!("{command:?} works"), SOON, || {
        at.run(command).status.success().then_some(())
    });
}

#[test]
fn paused_balancing_leaves_new_node_empty() {
    let mut cluster = Cluster::fast();
    let made = data::make(cluster.path(), 50_000);
    cluster.feed(&made.file, &[]).code(0);
    operate_in_time(cluster.get("a"), &["rebalance", "pause"]);
    cluster.nodes.push(cluster.node("d"));
    cluster.wait_state("a", "d", "ACTIVE", SOON);
    pause(Duration::from_secs(1));
    assert_eq!(held(cluster.get("a"), "d", "copies"), 0);
    let status = cluster.get("b").run(&["rebalance", "status", "--json"]).code(0).json();
    assert_eq!(status["paused"], true, "{status}");
    let plan = cluster.get("b").run(&["rebalance", "plan", "--json"]).code(0).json();
    let share = plan["nodes"][3]["partitions_then"].as_u64().expect("a number");
    let moves = plan["owners"].as_array().expect("moves").iter();
    assert_eq!(moves.filter(|step| step["to"] == "d").count() as u64, share, "all of them are new");
    assert!(plan["ticks"].as_u64() > Some(0), "{plan}");
    cluster.get("b").run(&["rebalance", "resume"]).code(0);
    cluster.wait_balanced(4);
    assert_eq!(held(cluster.get("a"), "d", "partitions"), share);
    assert_exact(&cluster.nodes, &made);
    let status = cluster.get("c").run(&["rebalance", "status"]).code(0).stdout;
    assert_eq!(status, "every node has its share\n");
}

#[test]
fn cancelled_drain_returns_node_to_service() {
    let cluster = Cluster::fast();
    let made = data::make(cluster.path(), 50_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.get("a").run(&["drain", "c", "--cancel"]).code(1).reports(&["not being drained"]);
    cluster.get("a").run(&["drain", "c", "--no-wait"]).code(0);
    operate_in_time(cluster.get("a"), &["drain", "c", "--cancel"]);
    cluster.wait_state("a", "c", "ACTIVE", SOON);
    cluster.wait_balanced(3);
    assert_exact(&cluster.nodes, &made);
}

#[test]
fn drain_under_load_refuses_no_tick() {
    // With the default profile, a silent node is declared dead after ten seconds.
    let mut cluster = Cluster::start(&[]);
    let feed = Feeder::start(cluster.get("a"));
    // Without a name, the command drains the node at `--at`.
    let drained = cluster.get("b").run(&["drain", "--timeout", "120s", "--json"]);
    let drained = drained.code(0).json();
    assert_eq!(drained["node"], "b", "{drained}");
    assert_eq!(held(cluster.get("a"), "b", "copies"), 0);
    cluster.take("b").stop(SOON).code(0);
    // The node announced its end, so the others need no timeout to notice it.
    cluster.wait_state("a", "b", "DEAD", SOON);
    for node in &cluster.nodes {
        let log = node.process.stderr();
        assert!(!log.contains("proposing DEAD"), "{log}");
    }
    pause(Duration::from_secs(1));
    let (fed, given) = feed.finish();
    let report = fed.last_json();
    assert_eq!(report["refused"], serde_json::json!({}), "{report}");
    assert_eq!(fed.code(0).acknowledged(), given);
    for node in &cluster.nodes {
        let summary = node.summary();
        let symbols = summary["symbols"].as_object().expect("symbols");
        assert_eq!(symbols.len(), 50, "asked through {}", node.name);
        for (name, of) in symbols {
            let symbol: u64 = name[1..].parse().expect("S and a number");
            assert_eq!(of["ticks"], (given - symbol).div_ceil(50), "{name} at {}", node.name);
        }
    }
}

#[test]
fn drain_needs_members_for_all_copies() {
    let directory = TempDir::new().expect("a directory");
    let a = Host::start("a", &directory.path().join("a"), &[], &[]);
    let b = Host::start("b", &directory.path().join("b"), &[&a.address], &[]);
    zepto_tests::harness::cluster::wait_balanced(&a, 2);
    b.run(&["drain"]).code(1).reports(&["1 of 2", "add a node first"]);
    assert_eq!(a.member("b").expect("a member")["state"], "ACTIVE");
}

#[test]
fn drain_says_that_a_death_has_left_too_few_nodes() {
    let mut cluster = Cluster::fast();
    cluster.feed(&data::make(cluster.path(), 200_000).file, &[]).code(0);
    cluster.get("a").run(&["rebalance", "limit", "1KiB"]).code(0);
    cluster.get("a").run(&["drain", "b", "--no-wait"]).code(0);
    cluster.take("c").kill();
    cluster.wait_state("a", "c", "DEAD", SOON);
    let drain = cluster.get("a").run(&["drain", "b", "--timeout", "1s"]);
    drain.code(1).reports(&["refuse ticks", "drain b --cancel"]);
}

#[test]
fn status_names_the_node_whose_weight_leaves_too_few_copies() {
    let mut cluster = Cluster::fast();
    cluster.get("a").run(&["weight", "b", "0"]).code(0);
    eventually("b has no copies", LONG, || {
        (held(cluster.get("a"), "b", "copies") == 0).then_some(())
    });
    cluster.take("c").kill();
    eventually("the advice", LONG, || {
        cluster.get("a").run(&["status"]).stdout.contains("weight b 100").then_some(())
    });
}

#[test]
fn cluster_begins_with_one_node() {
    let mut cluster = Cluster::of(&["a"], &["--profile", "fast"]);
    let made = data::make(cluster.path(), 50_000);
    cluster.feed(&made.file, &[]).code(0);
    assert_eq!(cluster.get("a").status()["copies"], 1);
    cluster.nodes.push(cluster.node("b"));
    cluster.wait_balanced(2);
    assert_eq!(cluster.get("a").status()["copies"], 2);
    assert_exact(&cluster.nodes, &made);
    // The first node is the only voter. So the second one is lost.
    drop(cluster.take("b").kill());
    cluster.wait_state("a", "b", "DEAD", SOON);
    assert_eq!(cluster.get("a").status()["copies"], 2, "the number never falls by itself");
    cluster.get("a").run(&["copies", "1"]).code(0);
    let more = data::make(cluster.path(), 60_000);
    cluster.feed(&more.file, &[]).code(0);
}

#[test]
fn copies_change_under_load() {
    let cluster = Cluster::fast();
    let feeder = Feeder::start(cluster.get("a"));
    for copies in [3, 1, 2] {
        pause(Duration::from_secs(1));
        operate_in_time(cluster.get("b"), &["copies", &copies.to_string()]);
        cluster.wait_balanced(3);
        assert_eq!(cluster.get("c").status()["copies"], copies);
    }
    let (ended, sent) = feeder.finish();
    assert_eq!(ended.code(0).acknowledged(), sent);
    assert_eq!(cluster.get("b").ticks(), sent);
    let refused = cluster.get("a").run(&["copies", "4"]).code(1);
    refused.reports(&["4 copies need 4 active nodes", "there are 3"]);
}

#[test]
fn drain_continues_after_ctrl_c() {
    let cluster = Cluster::start(&[]);
    let c = cluster.get("c");
    // A paused member takes no copies, so the drain cannot end before the signal.
    cluster.get("b").process.signal(Signal::STOP);
    let watched = Process::spawn(zepto_host(["drain", "--at", &c.address]));
    cluster.wait_state("a", "c", "LEAVING", SOON);
    // The command needs time to receive the first answer.
    pause(Duration::from_secs(1));
    watched.signal(Signal::INT);
    watched.wait(SOON).code(130).reports(&["the drain of c continues"]);
    cluster.get("b").process.signal(Signal::CONT);
    eventually("c holds nothing", LONG, || {
        (held(cluster.get("a"), "c", "copies") == 0).then_some(())
    });
}

#[test]
fn member_list_shows_cluster_state() {
    let cluster = Cluster::wide();
    let leads = |node: &&Host| node.status()["leader"] == true;
    let leader = &cluster.nodes.iter().find(leads).expect("a leader").name;
    for node in &cluster.nodes {
        eventually(&format!("{} lists the balanced cluster", node.name), SOON, || {
            let text = node.run(&["member", "list"]).code(0).stdout;
            let words = "4,096 partitions, copies 2: 0 short of copies, 0 moving, 0 offline";
            let last = text.lines().last().expect("a line");
            let leads = format!("{leader} leads the log");
            (last.starts_with(words) && last.contains(&leads)).then_some(())
        });
    }
}

#[test]
fn drain_no_wait_returns_at_once() {
    let cluster = Cluster::fast();
    let a = cluster.get("a");
    let c = cluster.get("c");
    let drained = a.run(&["drain", "b", "--no-wait", "--json"]).code(0).json();
    assert_eq!(drained["drained"], false, "{drained}");
    eventually("b holds nothing", LONG, || (held(c, "b", "copies") == 0).then_some(()));
}

#[test]
fn pin_moves_partition_until_unpin() {
    let cluster = Cluster::fast();
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    let a = cluster.get("a");
    let before = held(a, "b", "partitions");
    // Fifty symbols are spread over more than half of the sixteen partitions.
    for symbol in 0..50 {
        a.run(&["pin", &format!("S{symbol}"), "b"]).code(0);
    }
    eventually("b has the partitions that are pinned to it", LONG, || {
        (held(a, "b", "partitions") > 8).then_some(())
    });
    assert_exact(&cluster.nodes, &made);
    // Symbols of the same partition share one pin, so `unpin` fails for some of them.
    for symbol in 0..50 {
        a.run(&["unpin", &format!("S{symbol}")]);
    }
    a.run(&["unpin", "S0"]).code(1).reports(&["not pinned"]);
    eventually("b has its share again", LONG, || {
        (held(a, "b", "partitions") <= before + 1).then_some(())
    });
    assert_exact(&cluster.nodes, &made);
}

#[test]
fn weight_and_zone_take_effect() {
    let cluster = Cluster::wide();
    let made = data::make(cluster.path(), 10_000);
    cluster.feed(&made.file, &[]).code(0);
    let a = cluster.get("a");
    a.run(&["weight", "b", "200"]).code(0);
    // The share rises from a third to half of all partitions.
    eventually("b has half of the partitions", LONG, || {
        (held(a, "b", "partitions") >= 2_000).then_some(())
    });
    a.run(&["zone", "b", "rack-2"]).code(0);
    eventually("c shows the new zone of b", SOON, || {
        let list = cluster.get("c").run(&["member", "list"]).code(0).stdout;
        list.lines().any(|l| l.starts_with("b ") && l.contains("rack-2  ")).then_some(())
    });
    let status = a.run(&["status"]).code(0).stdout;
    assert!(status.contains("weight 200, zone rack-2"), "{status}");
    a.run(&["weight", "b", "0"]).code(0);
    eventually("b owns nothing", LONG, || (held(a, "b", "partitions") == 0).then_some(()));
    assert_exact(&cluster.nodes, &made);
}

#[test]
fn recover_starts_lost_partitions_empty() {
    let mut cluster =
        Cluster::start(&[["--profile", "fast"], ["--copies", "1"], ALL_PARTITIONS].concat());
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    let kept = ["a", "c"].map(|name| held(cluster.get("a"), name, "partitions"));
    cluster.take("b").kill();
    cluster.wait_state("a", "b", "DEAD", SOON);
    let a = cluster.get("a");
    let offline = a.status()["offline"].as_u64().expect("a number");
    assert_eq!(offline + kept.iter().sum::<u64>(), 4096);
    a.run(&["member", "remove", "b"]).code(1).reports(&["last copy", "recover"]);
    let count = offline.to_string();
    let words = [&count, "held last", "by b", "lost", "--accept-loss"];
    a.run(&["recover"]).code(2).reports(&words);
    assert_eq!(a.status()["offline"], offline, "nothing has changed");
    a.run(&["recover", "--partitions", "1", "--accept-loss"]).code(1).reports(&["offline"]);
    let done = a.run(&["recover", "--accept-loss", "--json"]);
    let done = done.code(0).json();
    assert_eq!((&done["recovered"], &done["held_by"]["b"]), (&offline.into(), &offline.into()));
    a.process.wait_for("DATA LOST", SOON);
    cluster.wait_balanced(2);
    a.run(&["member", "remove", "b"]).code(0);
    // New ticks are stored again.
    let more = data::make(cluster.path(), 2_000);
    cluster.feed(&more.file, &[]).code(0);
    let count = a.run(&["query", "count", "S0", "--json", "--allow-gaps"]).code(0).json();
    assert!(count["ticks"].as_u64() >= Some(40), "{count}");
}

#[test]
fn refused_commands_give_advice() {
    let directory = TempDir::new().expect("a directory");
    let only = Host::start("a", &directory.path().join("a"), &[], &["--copies", "1"]);
    only.run(&["drain", "a"]).code(1).reports(&["add a node first", "without draining"]);
    for command in [&["drain", "x"][..], &["member", "remove", "x"], &["weight", "x", "5"]] {
        only.run(command).code(1).reports(&["no member \"x\"", "the members are a"]);
    }
    only.run(&["member", "remove", "a"]).code(1).reports(&["not dead", "drain and stop"]);
    only.run(&["pin", "S1", "a"]).code(1).reports(&["no symbol \"S1\"", "zepto-host symbols"]);
    only.run(&["weight", "a", "1001"]).code(2).reports(&["1001", "1000"]);
    only.run(&["zone", "a", "two words"]).code(1).reports(&["zone", "white space"]);
    let nothing = only.run(&["recover", "--accept-loss"]).code(0);
    assert!(nothing.stdout.contains("nothing was done"), "{}", nothing.stdout);
    let gone = only.address.clone();
    only.stop(SOON).code(0);
    run(["drain", "a", "--at", &gone], Duration::from_secs(60))
        .code(3)
        .reports(&[&gone, "running"]);
}
