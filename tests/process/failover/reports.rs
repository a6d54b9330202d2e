//! In every kind of trouble, `status`, `member list`, the admin pages and answers say the same.

use core::time::Duration;
use rustix::process::Signal;
use serde_json::Value;
use zepto_tests::harness::cluster::ALL_PARTITIONS;
use zepto_tests::harness::{Cluster, Host, SOON, data, eventually, pause};

const ADMIN: [&str; 2] = ["--admin", "127.0.0.1:0"];
const FAST: [&str; 2] = ["--profile", "fast"];
/// Metrics, and the same numbers in the status.
const NUMBERS: [(&str, &str); 4] = [
    ("zepto_partitions_offline", "/offline"),
    ("zepto_partitions_short_of_copies", "/short_of_copies"),
    ("zepto_control_log_voters", "/log/voters"),
    ("zepto_control_log_has_leader", "/log/has_leader"),
];

/// The problems with their steps, at the head of `status` or `member list`.
pub fn problems_in(text: &str) -> String {
    let is_problem = |line: &&str| line.starts_with("problem ") || line.starts_with(' ');
    text.split_inclusive('\n').take_while(is_problem).collect()
}

/// Waits until the first lines of `status` and `member list` have these words, and until pages and
/// metrics agree with the status. Without words, there must be no problem. Returns the status.
#[track_caller]
pub fn assert_trouble(node: &Host, words: &[&str], is_ready: bool) -> Value {
    let is_named = |command: &[&str]| {
        let text = node.run(command).code(0).stdout;
        let problems = problems_in(&text);
        problems.is_empty() == words.is_empty() && words.iter().all(|word| problems.contains(word))
    };
    eventually(&format!("all reports of {} agree on {words:?}", node.name), SOON, || {
        let status = node.status();
        let page: Value = serde_json::from_str(&node.page("/status").1).expect("JSON");
        let is_equal = |(metric, path): &(&str, &str)| {
            let value = status.pointer(path).expect("a field");
            let number = value.as_f64().or(value.as_bool().map(f64::from));
            number == Some(node.metric(metric)) && page.pointer(path) == Some(value)
        };
        let agree = is_named(&["status"])
            && is_named(&["member", "list"])
            && NUMBERS.iter().all(is_equal)
            && ["emptied", "gaps"].iter().all(|key| page[key] == status[key])
            && page["problem"]["kind"] == status["problem"]["kind"]
            && page["problem"].is_null() == words.is_empty()
            && words.iter().all(|word| page["problem"]["text"].to_string().contains(word))
            && status["not_ready"].is_null() == is_ready
            && node.metric("zepto_node_ready") == f64::from(is_ready)
            && node.page("/readyz").0 == if is_ready { 200 } else { 503 };
        agree.then_some(status)
    })
}

#[test]
fn reports_agree_when_two_nodes_die_at_once() {
    let mut cluster = Cluster::start(&[ADMIN, FAST, ALL_PARTITIONS].concat());
    let made = data::make(cluster.path(), 10_000);
    cluster.feed(&made.file, &[]).code(0);
    assert_trouble(cluster.get("a"), &[], true);
    // Nodes count all ticks every ten seconds, and a count may be five seconds old.
    pause(Duration::from_secs(20));
    for node in ["b", "c"].map(|name| cluster.take(name)) {
        node.kill();
    }
    let a = cluster.get("a");
    let words = ["no majority of the 3 voters", "b, c missing", "recover --without b,c"];
    let status = assert_trouble(a, &words, false);
    assert_eq!(status["log"]["has_leader"], false);
    assert_eq!(status["problem"]["kind"], "no_majority");
    a.run(&["query", "count", "--timeout", "3s"]).code(1);
    a.run(&["recover"]).code(1).reports(&["no majority"]);

    a.run(&["recover", "--without", "b,c"]).code(0);
    let offline = assert_trouble(a, &["offline", "zepto-host recover"], true)["offline"].clone();
    a.run(&["query", "count"]).code(1).reports(&["offline"]);

    a.run(&["recover", "--accept-loss"]).code(0);
    let status = assert_trouble(a, &["short of copies", "zepto-host copies 1"], true);
    assert_eq!((&status["offline"], &status["short_of_copies"]), (&0.into(), &4096.into()));

    a.run(&["copies", "1"]).code(0);
    let lost = 10_000 - a.ticks();
    let status = assert_trouble(a, &["lost their ticks", "repeat the feeds"], true);
    let loss = &status["gaps"]["lost"][0];
    assert_eq!((&loss["partitions"], &loss["ticks"]), (&offline, &lost.into()), "{status}");
    assert_eq!(a.metric("zepto_ticks_emptied_total"), lost as f64);
    a.run(&["query", "count", "--allow-gaps"])
        .code(0)
        .reports(&["may be incomplete", "lost their ticks"]);
}

#[test]
fn reports_agree_while_a_node_is_silent() {
    let cluster = Cluster::start(&ADMIN);
    let leads = |node: &&Host| node.status()["leader"] == true;
    let (leaders, others): (Vec<&Host>, Vec<&Host>) = cluster.nodes.iter().partition(leads);
    others[0].process.signal(Signal::STOP);
    // Until then, each report waits for its answer, and seven seconds later it is dead.
    leaders[0].process.wait_for("SUSPECT", SOON);
    assert_trouble(leaders[0], &[&format!("node {} is silent", others[0].name)], true);
    others[0].process.signal(Signal::CONT);
    assert_trouble(leaders[0], &[], true);
}

#[test]
fn reports_agree_when_memory_is_full() {
    let cluster =
        Cluster::of(&["a"], &[ADMIN, ["--memory", "4MiB"], ["--history", "off"]].concat());
    let made = data::make(cluster.path(), 500_000);
    let fed = cluster.feed(&made.file, &[]).code(1).reports(&["overloaded"]);
    assert!(!fed.stderr.contains("gap"), "{}", fed.stderr);
    let a = cluster.get("a");
    let status = assert_trouble(a, &["memory was full", "--memory", "[retention]"], true);
    let refused = a.metric("zepto_budget_refused_total{budget=\"ticks\"}");
    assert_eq!(status["store"]["refused_full"].as_f64(), Some(refused));
    a.process.wait_for("the memory is full", SOON);
}
