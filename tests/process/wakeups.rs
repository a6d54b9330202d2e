//! Every hand-over wakes its receiver: no tick, query or switch waits for a timer.
//!
//! Shards here neither spin nor yield, and sleep for most of a second. They count the work that
//! they find after a sleep that nobody ended. The producer waits without a time limit.

use core::time::Duration;
use rustix::event::{PollFd, PollFlags};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use zepto_client::{Client, ClientOptions, ClusterSecret, ProducerOptions, TickProducer};
use zepto_core::{Kind, Tick};
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Host, LONG, Process, SOON, system};

const SLEEPY: &str = "[idle]\nspin_us = 0\nyield_us = 0\npark_us = 900000\n";
/// A sender may lose its core between handing over and waking, just when a sleep ends.
const LATE_MAX: f64 = 2.0;

/// Three nodes with two copies and the secret, and a client. `is_apart`: they share no memory.
/// `ucx`: their `UCX_TLS`.
fn start(directory: &Path, is_apart: bool, ucx: Option<&str>) -> (Vec<Host>, ClientOptions) {
    let [config, secret] = ["config.toml", "secret"].map(|name| directory.join(name));
    std::fs::write(&config, SLEEPY).expect("a file");
    std::fs::write(&secret, "0123456789abcdef".repeat(2)).expect("a file");
    std::fs::set_permissions(&secret, std::fs::Permissions::from_mode(0o600)).expect("a file");
    let flags = ["--config", &config.to_string_lossy(), "--copies", "2", "--admin", "127.0.0.1:0"];
    let mut nodes: Vec<Host> = Vec::new();
    for name in ["a", "b", "c"] {
        let seeds: Vec<&str> = nodes.iter().map(|node| node.address.as_str()).collect();
        let mut command = zepto_host(arguments(name, &directory.join(name), &seeds, &flags));
        command.arg("--secret-file").arg(&secret);
        if let Some(transports) = ucx {
            command.args(["--transport", "ucx", "--ucx-clients"]).env("UCX_TLS", transports);
        }
        let command = if is_apart { system::apart(&command) } else { command };
        nodes.push(Host::serving(name, Process::spawn(command)));
    }
    let secret = Some(ClusterSecret::open(&secret).expect("a secret"));
    let options = ClientOptions { secret, ..ClientOptions::new([&nodes[0].address]) };
    (nodes, options)
}

/// Sleeps in `poll(2)` until all ticks are acknowledged.
fn wait_in_event_loop(producer: &mut TickProducer) {
    let descriptor = producer.descriptor().expect("a descriptor").try_clone_to_owned();
    let descriptor = descriptor.expect("a descriptor");
    while producer.poll() > 0 || !producer.account().is_final() {
        if !producer.account().is_final() {
            rustix::event::poll(&mut [PollFd::new(&descriptor, PollFlags::IN)], None)
                .expect("poll");
        }
    }
    let mut fds = [PollFd::new(&descriptor, PollFlags::IN)];
    let now = Default::default();
    let is_quiet = (0..100).any(|_| {
        producer.poll();
        rustix::event::poll(&mut fds, Some(&now)) == Ok(0)
    });
    assert!(is_quiet, "the descriptor of an idle producer stays readable");
}

fn nothing_waits_for_a_timer(is_apart: bool, ucx: Option<&str>) {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut nodes, options) = start(directory.path(), is_apart, ucx);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let mut client = runtime.block_on(Client::connect(options, SOON)).expect("a client");
    if ucx.is_some() {
        client = runtime.block_on(client.over_ucx()).expect("UCX");
    }
    let is_settled = |placement: &zepto_cluster::topology::Placement| {
        let copies = |a: &zepto_cluster::topology::Assignment| a.replicas().count() == 1;
        placement.assignments.iter().all(copies)
    };
    runtime.block_on(client.wait_until("two copies", SOON, is_settled)).expect("two copies");
    let [mut blocking, mut in_loop] = [(); 2].map(|()| client.producer(ProducerOptions::default()));
    let names: Vec<String> = (0..20).map(|number| format!("S{number}")).collect();
    let ids = blocking.symbols(&names, SOON).expect("ids");
    let mut subscription = runtime.block_on(client.subscribe("S0")).expect("a subscription");
    let mut missed = 0.0;
    let missed_by = |node: &Host| node.metric("zepto_shard_missed_wakeups_total{shard=\"0\"}");
    for round in 0..200 {
        if round == 100 {
            // Its partitions switch to the others.
            let leaving = nodes.pop().expect("a node");
            missed += missed_by(&leaving);
            leaving.stop(LONG).code(0);
        }
        let at = round / 2 % names.len();
        let event_time_ns = 1 + round as u64;
        let symbol = ids[at];
        let kind = Kind::TRADE;
        let tick = Tick { event_time_ns, symbol, kind, price: 1, size: 1, ..Tick::default() };
        if round % 2 == 0 {
            blocking.ingest(&tick).expect("room");
            assert_eq!(blocking.wait(Duration::MAX), 1);
        } else {
            in_loop.ingest(&tick).expect("room");
            wait_in_event_loop(&mut in_loop);
        }
        let last = runtime.block_on(client.last(names[at].as_str(), ..)).expect("an answer");
        assert_eq!(last.map(|tick| tick.event_time_ns), Some(event_time_ns));
        let mut is_delivered = at != 0;
        while !is_delivered {
            let ticks = runtime.block_on(subscription.poll()).expect("ticks");
            is_delivered = ticks.iter().any(|tick| tick.event_time_ns == event_time_ns);
        }
    }
    assert_eq!([blocking.account().settled, in_loop.account().settled], [100, 100]);
    assert_eq!(blocking.wait(Duration::from_millis(1)), 0, "nothing is in flight");
    missed += nodes.iter().map(missed_by).sum::<f64>();
    assert!(missed <= LATE_MAX, "shards found work {missed} times without a wakeup");
}

#[test]
fn nothing_waits_for_a_timer_over_shared_memory() {
    nothing_waits_for_a_timer(false, None);
}

#[test]
fn nothing_waits_for_a_timer_over_tcp() {
    if system::can_run_apart() {
        nothing_waits_for_a_timer(true, None);
    }
}

#[test]
fn nothing_waits_for_a_timer_over_ucx() {
    nothing_waits_for_a_timer(false, Some("tcp"));
    nothing_waits_for_a_timer(false, Some("tcp,shm"));
}
