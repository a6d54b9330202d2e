//! Restarts: nodes start again on their data directories, alone, one after another or all at once.

use core::time::Duration;
use rustix::process::Signal;
use std::net::TcpListener;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{
    Cluster, Feeder, Host, LONG, Process, SOON, data, eventually, pause, system,
};

#[test]
fn restarted_only_copy_is_empty() {
    // No journal: it would keep the ticks.
    let mut cluster = Cluster::start(&["--profile", "fast", "--copies", "1", "--journal", "off"]);
    let made = data::make(cluster.path(), 10_000);
    cluster.feed(&made.file, &[]).code(0);
    let old = cluster.take("b");
    let address = old.address.clone();
    let incarnation = old.incarnation;
    let held = old.status()["store"]["rows"].as_u64().expect("a number");
    assert!(held > 0);
    // Nodes count all ticks every ten seconds, and a count may be five seconds old.
    pause(Duration::from_secs(20));
    old.kill();
    // This query begins before the loss is known. It may fail, but never gives a short answer
    // without a warning.
    let early = Process::spawn(zepto_host(["query", "count", "--at", &cluster.get("a").address]));
    let new = cluster.node("b");
    assert!(new.incarnation > incarnation && new.address != address);
    cluster.nodes.push(new);
    let early = early.wait(LONG);
    assert!(!early.status.success() || early.stderr.contains("lost their ticks"), "{early:?}");
    cluster.wait_balanced(3);
    // With one copy, the ticks of the node are lost, and the log reports it.
    cluster.get("a").process.wait_for("DATA LOST", SOON);
    let emptied = &cluster.get("a").status()["emptied"][0];
    assert_eq!((&emptied["node"], &emptied["ticks"]), (&"b".into(), &held.into()));
    eventually("c answers with the ticks of the other nodes", SOON, || {
        (cluster.get("c").ticks() == 10_000 - held).then_some(())
    });
    // Answers fail, unless their symbol has lost nothing.
    let c = cluster.get("c");
    c.run(&["query", "count", "--allow-gaps"])
        .code(0)
        .reports(&["may be incomplete", "lost their ticks"]);
    for symbol in made.expected["symbols"].as_object().expect("symbols").keys() {
        let is_lost = c.run(&["query", "count", symbol, "--allow-gaps"]).code(0).stdout == "0\n";
        c.run(&["query", "count", symbol]).code(is_lost.into());
    }
    for command in [&["status"][..], &["member", "list"]] {
        let text = c.run(command).code(0).stdout;
        let first = text.lines().next().expect("a line");
        assert!(first.starts_with("problem") && first.contains("lost their ticks"), "{text}");
    }
    // Feeding the file again brings back what was lost, and nothing twice.
    assert_eq!(cluster.feed(&made.file, &[]).code(0).acknowledged(), held);
    for node in &cluster.nodes {
        assert_eq!(node.summary(), made.expected, "asked through {}", node.name);
    }
    // A new node reads of the loss in the log, and does not take it for a new loss.
    assert_eq!(cluster.node("d").status()["emptied"], serde_json::json!([]));
}

#[test]
fn cluster_decides_without_its_founder() {
    let mut cluster = Cluster::fast();
    let made = data::make(cluster.path(), 10_000);
    cluster.feed(&made.file, &[]).code(0);
    let founder = cluster.take("a");
    let cluster_id = founder.status()["cluster"].clone();
    founder.kill();
    // A new symbol needs a decision of the control log.
    let file = cluster.path().join("new.csv");
    let text = format!("{}1700000000000000000,new-name,trade,1,1\n", data::HEADER);
    std::fs::write(&file, text).expect("a file");
    cluster.feed(&file, &[]).code(0);
    let back = cluster.node("a");
    assert_eq!(back.status()["cluster"], cluster_id);
    cluster.nodes.insert(0, back);
    cluster.wait_balanced(3);
    cluster.feed(&made.file, &["--again"]).code(0);
    for node in &cluster.nodes {
        assert_eq!(node.ticks(), 20_001, "asked through {}", node.name);
    }
}

#[test]
fn killed_node_returns_during_feed() {
    let mut cluster = Cluster::fast();
    let feed = Feeder::start(cluster.get("a"));
    let old = cluster.take("b");
    let incarnation = old.incarnation;
    old.kill();
    assert_eq!(system::segments_left(), Vec::<String>::new());
    // Its data directory and its id are free at once, for a new incarnation.
    let new = cluster.node("b");
    assert!(new.incarnation > incarnation);
    cluster.nodes.push(new);
    cluster.wait_balanced(3);
    let (fed, _) = feed.finish();
    assert!(fed.acknowledged() > 0);
    let more = data::make(cluster.path(), 1_000);
    cluster.feed(&more.file, &[]).code(0);
}

#[test]
fn stopped_node_returns_without_loss() {
    let mut cluster = Cluster::start(&[]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.take("c").stop(SOON).code(0).reports(&["left the cluster"]);
    cluster.wait_state("a", "c", "DEAD", SOON);
    assert_eq!(cluster.get("b").summary(), made.expected);
    let back = cluster.node("c");
    cluster.nodes.push(back);
    cluster.wait_balanced(3);
    assert_eq!(cluster.get("c").summary(), made.expected);
}

#[test]
fn killed_cluster_returns_without_ticks() {
    // No journal: it would keep the ticks.
    let mut cluster = Cluster::start(&["--profile", "fast", "--journal", "off"]);
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    let cluster_id = cluster.get("a").status()["cluster"].clone();
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.address.clone()).collect();
    cluster.nodes.drain(..).for_each(|node| drop(node.kill()));
    // The nodes find each other at their old addresses. All start at once.
    let starts = ["a", "b", "c"].into_iter().zip(&addresses);
    let starting: Vec<_> = starts
        .map(|(name, address)| {
            let more = ["--listen", address.as_str(), "--profile", "fast"];
            (name, Host::spawn(name, &cluster.data_dir(name), &[], &more))
        })
        .collect();
    for (name, process) in starting {
        cluster.nodes.push(Host::serving(name, process));
    }
    cluster.wait_balanced(3);
    assert_eq!(cluster.get("c").status()["cluster"], cluster_id);
    let lost = cluster.nodes.iter().any(|node| node.process.stderr().contains("DATA LOST"));
    assert!(lost, "the log reports the lost ticks");
    cluster.feed(&made.file, &[]).code(0);
    assert_eq!(cluster.get("b").summary(), made.expected);
}

/// All nodes end in the order of `ends`, and start in the order of `starts` at new addresses. The
/// others know only the address of `hub`.
fn restart_at_new_addresses(signal: Signal, ends: [&str; 3], starts: [&str; 3], hub: &str) {
    let mut cluster = Cluster::fast();
    let made = data::make(cluster.path(), 1_000);
    cluster.feed(&made.file, &[]).code(0);
    let cluster_id = cluster.get("a").status()["cluster"].clone();
    for name in ends {
        let node = cluster.take(name);
        node.process.signal(signal);
        node.process.wait(LONG);
        if name == ends[0] {
            // The others decide something that this node does not know.
            cluster.wait_state(ends[1], name, "DEAD", SOON);
        }
    }
    // No other test uses this address, so the port stays free.
    let port = TcpListener::bind("127.77.0.2:0").expect("a port");
    let known = port.local_addr().expect("an address").to_string();
    drop(port);
    let mut starting = Vec::new();
    for name in starts {
        let (listen, seeds) = if name == hub {
            (known.as_str(), vec![])
        } else {
            ("127.0.0.1:0", vec![known.as_str()])
        };
        let more = ["--listen", listen, "--profile", "fast", "--join-timeout-ms", "500"];
        starting.push((name, Host::spawn(name, &cluster.data_dir(name), &seeds, &more)));
        if starting.len() == 1 {
            // A node that belongs to a cluster keeps trying, and logs what it waits for.
            let words = "waiting for a majority of a, b, c";
            starting[0].1.wait_for(words, SOON);
        }
        pause(Duration::from_secs(1));
    }
    for (name, process) in starting {
        cluster.nodes.push(Host::serving(name, process));
    }
    cluster.wait_balanced(3);
    for node in &cluster.nodes {
        let status = node.status();
        assert_eq!((&status["cluster"], &status["log"]["voters"]), (&cluster_id, &3.into()));
    }
    cluster.feed(&made.file, &[]).code(0);
    assert_eq!(cluster.get("b").summary(), made.expected);
}

#[test]
fn stopped_cluster_returns_at_new_addresses() {
    restart_at_new_addresses(Signal::TERM, ["c", "b", "a"], ["a", "b", "c"], "a");
}

/// The only known address is that of the node that was killed first.
#[test]
fn killed_cluster_returns_at_new_addresses() {
    restart_at_new_addresses(Signal::KILL, ["a", "b", "c"], ["c", "b", "a"], "a");
}

/// Stops and starts all nodes one after another, the next one as soon as the last one is ready.
#[track_caller]
fn restart_all(cluster: &mut Cluster) {
    for name in ["c", "b", "a"] {
        cluster.take(name).stop(LONG).code(0).reports(&["left the cluster"]);
        let back = cluster.node(name);
        back.wait_ready();
        cluster.nodes.push(back);
    }
}

#[test]
fn rolling_restart_keeps_every_tick() {
    let mut cluster = Cluster::fast();
    let made = data::make(cluster.path(), 1_000_000);
    cluster.feed(&made.file, &[]).code(0);
    restart_all(&mut cluster);
    for node in &cluster.nodes {
        assert_eq!(node.summary(), made.expected, "asked through {}", node.name);
    }
}

#[test]
fn rolling_restart_under_load_loses_nothing() {
    let mut cluster = Cluster::fast();
    // The feed learns the addresses of all nodes, so it also works while node a restarts.
    let feed = Feeder::start(cluster.get("a"));
    restart_all(&mut cluster);
    let (fed, given) = feed.finish();
    assert_eq!(fed.code(0).acknowledged(), given);
    for node in &cluster.nodes {
        assert_eq!(node.ticks(), given, "asked through {}", node.name);
    }
}

#[test]
fn ready_node_has_its_share() {
    let mut cluster = Cluster::wide();
    let made = data::make(cluster.path(), 300_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.take("c").kill();
    let back = cluster.node("c");
    back.wait_ready();
    let member = back.member("c").expect("it is a member");
    let partitions = back.status()["partitions"].as_u64().expect("a number");
    assert_eq!(member["filling"], 0, "{member}");
    assert!(member["partitions"].as_u64() >= Some(partitions / 3), "{member}");
    assert!(member["copies"].as_u64() >= Some(partitions * 2 / 3), "{member}");
}
