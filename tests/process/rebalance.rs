//! Moves between nodes as operators see them: jobs, plans, limits and strategies.

use core::time::Duration;
use serde_json::Value;
use std::fs;
use zepto_tests::harness::cluster::ALL_PARTITIONS;
use zepto_tests::harness::data::{Made, assert_exact};
use zepto_tests::harness::{Cluster, Ended, Host, LONG, SOON, data, eventually, now, pause};

/// Ticks of a cluster whose moves take some seconds with [`SLOW`].
const TICKS: u64 = 100_000;
/// A limit for each node and second.
const SLOW: &str = "256KiB";

/// Runs a subcommand of `rebalance` at a node.
fn rebalance(at: &Host, command: &[&str]) -> Ended {
    at.run(&[&["rebalance"], command].concat())
}

fn status(at: &Host) -> Value {
    rebalance(at, &["status", "--json"]).code(0).json()
}

fn history(at: &Host) -> Vec<Value> {
    let jobs = rebalance(at, &["history", "--json"]).code(0).json();
    jobs.as_array().expect("jobs").clone()
}

/// The job that gives a new node its share, once its moves have begun.
#[track_caller]
fn running_job(at: &Host) -> Value {
    eventually("moves have begun", SOON, || {
        let status = status(at);
        let copying = |one: &Value| one["stage"] != "PENDING";
        let has_begun = status["moves"].as_array().is_some_and(|moves| moves.iter().any(copying));
        status["jobs"].as_array()?.iter().find(|job| has_begun && job["kind"] == "balance").cloned()
    })
}

/// Three nodes with ticks, and a fourth that slowly gets its share.
fn growing() -> (Cluster, Made) {
    let mut cluster = Cluster::wide();
    let made = data::make(cluster.path(), TICKS);
    cluster.feed(&made.file, &[]).code(0);
    eventually("the cluster has jobs", SOON, || {
        rebalance(cluster.get("a"), &["limit", SLOW]).status.success().then_some(())
    });
    cluster.nodes.push(cluster.node("d"));
    cluster.wait_state("a", "d", "ACTIVE", SOON);
    (cluster, made)
}

#[test]
fn operator_pauses_cancels_and_undoes_moves() {
    let (cluster, made) = growing();
    let a = cluster.get("a");
    // The job must not end before it is cancelled, on a slow machine either.
    rebalance(a, &["limit", "64KiB"]).code(0);
    let job = running_job(a);
    assert_eq!((&job["state"], &job["reason"]), (&"RUNNING".into(), &"d has joined".into()));
    let pause = rebalance(a, &["pause", "--json"]).code(0).json();
    let index = pause["index"].as_u64().expect("an index");
    // This one entry stops all moves. `benches/pause.sh` measures how long it takes.
    eventually("a has the entry of the pause", SOON, || {
        (a.status()["topology_index"].as_u64() >= Some(index)).then_some(())
    });
    let owned = || a.member("d").expect("d")["partitions"].as_u64();
    let at_pause = owned();
    // A copy that was complete by then counts as moving, until its owner has dropped a surplus one.
    eventually("nothing moves", SOON, || (a.status()["moving"] == 0).then_some(()));
    assert_eq!(owned(), at_pause);
    assert_eq!(status(a)["jobs"][0]["state"], "PAUSED");
    rebalance(a, &["resume"]).code(0);
    let job = running_job(a)["id"].to_string();
    rebalance(cluster.get("b"), &["cancel", &job]).code(0);
    rebalance(a, &["cancel", &job]).code(1).reports(&["has ended"]);
    let ended = history(a).pop().expect("a job");
    assert_eq!((ended["id"].to_string(), &ended["state"]), (job, &"CANCELLED".into()));
    assert_exact(&cluster.nodes, &made);
    // Without a limit, the rest takes no time.
    rebalance(a, &["limit", "none"]).code(0);
    rebalance(a, &["resume"]).code(0);
    cluster.wait_balanced(4);
    let job = eventually("the job has ended", SOON, || {
        let job = history(a).pop()?;
        (job["state"] == "DONE" && job["kind"] == "balance").then_some(job)
    });
    let before = owned();
    rebalance(a, &["undo", &job["id"].to_string()]).code(0);
    eventually("d has given back what the job gave to it", SOON, || {
        let is_over = status(a)["jobs"].as_array()?.is_empty();
        (is_over && a.member("d")?["partitions"].as_u64() < before).then_some(())
    });
    assert_exact(&cluster.nodes, &made);
}

#[test]
fn limit_holds_in_every_second() {
    let (cluster, made) = growing();
    running_job(cluster.get("a"));
    let sent = || -> Vec<u64> {
        let sum = |node: &Host| {
            let shards = node.status()["shards"].as_array().expect("shards").clone();
            shards.iter().map(|shard| shard["rows_copied"].as_u64().expect("a number")).sum()
        };
        cluster.nodes.iter().map(sum).collect()
    };
    let before = sent();
    let begun = now();
    pause(Duration::from_secs(2));
    let after = sent();
    let took = begun.elapsed().as_secs_f64();
    let most = (256 << 10) as f64 * (took + 0.2) * 1.1;
    for (before, after) in before.into_iter().zip(after) {
        let bytes = (after - before) * 64;
        assert!((bytes as f64) <= most, "{bytes} bytes in {took} s");
    }
    rebalance(cluster.get("a"), &["limit", "none"]).code(0);
    cluster.wait_balanced(4);
    assert_exact(&cluster.nodes, &made);
}

/// The log has the job, so the next leader goes on with it.
#[test]
fn job_survives_death_of_leader() {
    let (mut cluster, made) = growing();
    let job = running_job(cluster.get("a"));
    let leads = |node: &&Host| node.status()["leader"] == true;
    let leader = cluster.nodes.iter().find(leads).expect("a leader").name.clone();
    cluster.take(&leader).kill();
    let at = &cluster.nodes[0];
    eventually("another node leads", SOON, || {
        rebalance(at, &["limit", "none"]).status.success().then_some(())
    });
    eventually("the job has ended", LONG, || {
        let ended = history(at).into_iter().find(|ended| ended["id"] == job["id"])?;
        (ended["state"] != "RUNNING").then_some(())
    });
    assert_exact(&cluster.nodes, &made);
}

#[test]
fn plan_is_carried_out_once() {
    let mut cluster = Cluster::wide();
    let made = data::make(cluster.path(), 50_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.nodes.push(cluster.node("d"));
    cluster.wait_balanced(4);
    let a = cluster.get("a");
    a.run(&["zone", "d", "east"]).code(0);
    let plan = eventually("nothing moves", SOON, || {
        let plan = rebalance(a, &["plan", "--zone", "east", "--json"]).code(0);
        (status(a)["jobs"].as_array()?.is_empty()).then_some(plan.json())
    });
    assert_eq!(plan["plan"]["leave"][0], "d", "{plan}");
    let file = cluster.path().join("plan.json");
    fs::write(&file, plan.to_string()).expect("a file");
    let file = file.to_string_lossy().into_owned();
    rebalance(a, &["apply", &file]).code(0);
    rebalance(a, &["apply", &file]).code(1).reports(&["make a new one"]);
    eventually("d is empty", SOON, || (a.member("d")?["copies"] == 0).then_some(()));
    let drain = history(a).into_iter().find(|job| job["kind"] == "leave").expect("a job");
    assert_eq!(drain["purpose"], "move everything away from d");
    assert_exact(&cluster.nodes, &made);
    rebalance(a, &["apply", "/nowhere"]).code(1).reports(&["/nowhere", "rebalance plan --json"]);
}

/// Every node has the plugin, and the one that leads asks it.
#[test]
fn strategy_plugin_decides_what_moves() {
    let mut cluster = Cluster::start(
        &[["--profile", "fast"], ["--plugin", "migrate-load.wasm"], ALL_PARTITIONS].concat(),
    );
    let made = data::make(cluster.path(), 50_000);
    cluster.feed(&made.file, &[]).code(0);
    cluster.nodes.push(cluster.node("d"));
    let a = cluster.get("a");
    let job = eventually("the strategy has moved partitions to d", LONG, || {
        let job = history(a).pop()?;
        let is_it = job["reason"] == "d has joined: the load is uneven";
        (is_it && job["state"] == "DONE").then_some(job)
    });
    assert_eq!(job["asked_by"], "plugin migrate-load");
    let partitions = a.member("d").expect("d")["partitions"].as_u64().expect("a number");
    assert!(partitions > 500, "{partitions} of 4096");
    assert_eq!(a.member("d").expect("d")["copies"], 2048, "a quarter of all copies");
    let plan = rebalance(a, &["plan", "--strategy", "migrate-load", "--json"]).code(0).json();
    assert!(plan["plan"]["moves"].as_array().is_some_and(|moves| moves.len() < 500), "{plan}");
    rebalance(a, &["plan", "--strategy", "other"]).code(1).reports(&["is migrate-load"]);
    assert_exact(&cluster.nodes, &made);
}

#[test]
fn busiest_partitions_are_shown() {
    let cluster = Cluster::wide();
    let made = data::make(cluster.path(), 50_000);
    cluster.feed(&made.file, &[]).code(0);
    let at = cluster.get("b");
    let hot = at.run(&["status", "--hot", "--json"]).code(0).json();
    let ticks: u64 =
        hot.as_array().expect("partitions").iter().filter_map(|of| of["ticks"].as_u64()).sum();
    assert_eq!(ticks, 50_000);
    let text = at.run(&["status", "--hot"]).code(0).stdout;
    assert!(text.contains("BUSIEST SYMBOLS"), "{text}");
}
