//! The threads of a node, as `/proc` shows them: where they run, and how often they wake.

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;
use zepto_tests::harness::{Cluster, Host, SOON, eventually, now, pause, run, skipped, system};

/// The most wakeups of three idle nodes in a second.
const WAKEUPS_MAX: u64 = 300;
/// What the heartbeats of their lanes add over UCX.
const UCX_WAKEUPS_MAX: u64 = 100;
/// Seconds in which they are counted.
const SECONDS: u64 = 3;

/// A line of `status` of each thread of a process, by the thread's name and id.
pub fn threads(process: u32, field: &str) -> BTreeMap<(String, String), String> {
    let tasks = fs::read_dir(format!("/proc/{process}/task")).expect("a process");
    let read = |task: fs::DirEntry| {
        // The thread may have ended.
        let status = fs::read_to_string(task.path().join("status")).ok()?;
        let value = |field: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
            line.expect("a field").trim().to_owned()
        };
        Some(((value("Name"), value("Pid")), value(field)))
    };
    tasks.flatten().filter_map(read).collect()
}

/// Keeps this thread and its children on at most `count` cores, and returns them.
fn keep_cores(count: usize) -> Vec<String> {
    let own = sched_getaffinity(None).expect("cores");
    let mut kept = CpuSet::new();
    let cores = (0..CpuSet::MAX_CPU).filter(|core| own.is_set(*core)).take(count);
    let cores = cores.inspect(|core| kept.set(*core)).map(|core| core.to_string()).collect();
    sched_setaffinity(None, &kept).expect("cores");
    cores
}

#[test]
fn shard_has_its_core_alone() {
    let [other, pinned] = &keep_cores(2)[..] else { return skipped("--cores needs two cores") };
    let directory = tempfile::tempdir().expect("a directory");
    let plugin = ["--plugin", "static.wasm", "--plugin-config", r#"static={"nodes":[]}"#];
    let more = [&["--cores", pinned, "--expect", "1"], &plugin[..]].concat();
    let node = Host::start("a", directory.path(), &[], &more);
    let cores = eventually("the shard is on its core", SOON, || {
        let cores = threads(node.process.id(), "Cpus_allowed_list");
        cores.values().any(|cores| cores == pinned).then_some(cores)
    });
    for ((name, _), cores) in &cores {
        assert_eq!(cores, if name == "zepto-shard-0" { pinned } else { other }, "{name}");
    }
    assert!(cores.keys().any(|(name, _)| name == "zepto-memory-0"), "{cores:?}");
    node.stop(SOON).code(0);
}

#[test]
fn wrong_cores_are_refused() {
    let only = &keep_cores(1)[0];
    let directory = tempfile::tempdir().expect("a directory");
    let data_dir = directory.path().join("data");
    let cases: [(&[&str], &str); 5] = [
        (&["1023"], "no core 1023"),
        (&["1,0-1"], "core 1 twice"),
        (&["1-3"], "list 1, 2, 4, 8 or 16"),
        (&["1", "--shards", "2"], "`shards` is 2"),
        (&[only], "leave no core"),
    ];
    for (more, words) in cases {
        let start = ["run", "--listen", "127.0.0.1:0", "--data-dir", &data_dir.to_string_lossy()];
        let error = run([&start[..], &["--cores"], more].concat(), SOON).code(2).stderr;
        assert!(error.contains(words) && !data_dir.exists(), "{error}");
    }
}

#[test]
fn node_on_two_cores_has_one_shard() {
    keep_cores(2);
    let printed = run(["run", "--memory", "64GiB", "--print-config"], SOON).code(0).stdout;
    assert!(printed.starts_with("# Without `shards`, a new node here has 1.\n"), "{printed}");
}

#[test]
fn idle_nodes_seldom_wake() {
    keep_cores(2);
    let cluster = Cluster::start(&[]);
    let sleeps = || -> BTreeMap<_, u64> {
        let of = |node: &Host| threads(node.process.id(), "voluntary_ctxt_switches");
        let all = cluster.nodes.iter().flat_map(of);
        all.map(|(thread, count)| (thread, count.parse().expect("a number"))).collect()
    };
    // The first count may include the end of the last move.
    let mut counts = (0..3).map(|_| {
        let before = sleeps();
        let start = now();
        pause(Duration::from_secs(SECONDS));
        let mut by_name = BTreeMap::<String, u64>::new();
        for (thread, count) in sleeps() {
            let since = count - before.get(&thread).unwrap_or(&0);
            *by_name.entry(thread.0).or_default() += since;
        }
        let per_second = by_name.values().sum::<u64>() * 1000 / start.elapsed().as_millis() as u64;
        println!("{per_second} wakeups a second; in {SECONDS} s: {by_name:?}");
        per_second
    });
    let most = WAKEUPS_MAX + if system::is_over_ucx() { UCX_WAKEUPS_MAX } else { 0 };
    assert!(counts.any(|per_second| per_second <= most));
}
