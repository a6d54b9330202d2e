//! The transport over UCX. A process opens UCX once, and its environment configures it. So most
//! tests run this program again as another process.
#![cfg(not(loom))]

mod isolated;
mod paired;
mod writer;

use std::process::Command;
use zepto_transport::ucx::{Paired, UcxOptions};
use zepto_transport::{LaneError, LaneSpec, Line, Receiver, Sender, Ucx, mailbox};

/// Most machines that run these tests have no RDMA.
fn options() -> UcxOptions {
    UcxOptions { allows_tcp: true, ..UcxOptions::default() }
}

fn ucx() -> Ucx {
    Ucx::open(&options()).expect("UCX, for these tests")
}

fn exchange_grants([a, b]: &[Paired; 2]) {
    for (from, to) in [(a, b), (b, a)] {
        while let Some(grant) = from.take_grant() {
            to.give_grant(&grant).expect("a grant");
        }
    }
}

/// A lane between two workers of this process, whose ends have their grants.
fn lane(
    here: &Ucx,
    there: &Ucx,
    spec: LaneSpec,
) -> Result<(Sender<Paired>, Receiver<Paired>), LaneError> {
    let ends = [here.clone(), there.clone()].map(Paired::new);
    let lane = mailbox::lane(&ends[0], &ends[1], spec)?;
    exchange_grants(&ends);
    Ok(lane)
}

/// A command that runs this program again.
fn this_program(arguments: &[&str], lanes: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.args(arguments).env("UCX_TLS", lanes).env("UCX_LOG_FILE", "stderr");
    command
}

#[track_caller]
fn assert_passes(mut command: Command) {
    let ran = command.output().expect("runs");
    let text = String::from_utf8_lossy(&ran.stdout);
    let stderr = String::from_utf8_lossy(&ran.stderr);
    assert!(ran.status.success(), "{command:?}: {}\n{text}\n{stderr}", ran.status);
    assert!(text.contains("test result: ok. "), "{text}");
    assert!(!text.contains("ok. 0 passed"), "{command:?} ran nothing: {text}");
}

/// A command that runs one test of the module `isolated`.
fn isolated_command(test: &str, lanes: &str) -> Command {
    this_program(&["--ignored", "--exact", &format!("isolated::{test}"), "--nocapture"], lanes)
}

#[track_caller]
fn run_isolated(test: &str, lanes: &str) {
    assert_passes(isolated_command(test, lanes));
}

#[test]
fn ucx_suite_passes_over_shared_memory() {
    assert_passes(this_program(&["paired::"], "shm"));
}

#[test]
fn ucx_suite_passes_over_tcp() {
    assert_passes(this_program(&["paired::"], "tcp"));
}

#[test]
fn ucx_suite_passes_over_both() {
    assert_passes(this_program(&["paired::"], "tcp,shm"));
}

#[test]
fn ucx_thousand_lanes_leak_nothing() {
    for lanes in ["shm", "tcp", "tcp,shm"] {
        run_isolated("thousand_lanes", lanes);
    }
}

/// Not with shared memory alone, where UCX keeps two mappings for each peer (documented).
#[test]
fn ucx_restarted_peers_leak_nothing() {
    for lanes in ["tcp", "tcp,shm"] {
        run_isolated("restarted_peers", lanes);
    }
}

#[test]
fn ucx_each_end_notices_drop() {
    for lanes in ["shm", "tcp", "tcp,shm"] {
        run_isolated("ends_are_dropped", lanes);
    }
}

#[test]
fn ucx_maps_memory_in_either_order() {
    run_isolated("receiver_connects_first", "tcp,shm");
}

#[test]
fn ucx_killed_writers_harm_no_peer() {
    for lanes in ["shm", "tcp", "tcp,shm"] {
        run_isolated("writers_are_killed", lanes);
    }
}

/// Messages that wait for a stopped peer are dropped some time after their lane has closed.
#[test]
fn ucx_drops_messages_to_stopped_peer() {
    // Sockets of a fixed size. By default the system's settings determine how much they hold.
    let mut command = isolated_command("writer_is_stopped", "tcp");
    command.env("UCX_TCP_SNDBUF", "64k").env("UCX_TCP_RCVBUF", "64k");
    assert_passes(command);
}

#[test]
fn ucx_process_exits_during_calls() {
    for lanes in ["shm", "tcp", "tcp,shm"] {
        for _ in 0..10 {
            let test = ["--ignored", "--exact", "isolated::exits_during_calls", "--nocapture"];
            let ran = this_program(&test, lanes).output().expect("runs");
            let stderr = String::from_utf8_lossy(&ran.stderr);
            assert_eq!(ran.status.code(), Some(ENDED), "over {lanes}: {}\n{stderr}", ran.status);
        }
    }
}

#[test]
fn ucx_keeps_signal_handlers() {
    run_isolated("signal_handlers_stay", "tcp,shm");
}

#[test]
fn ucx_reports_patched_mmap() {
    run_isolated("mmap_is_patched", "tcp");
    let mut command = isolated_command("mmap_is_unchanged", "tcp");
    command.env("UCX_MEM_EVENTS", "n");
    assert_passes(command);
}

#[test]
fn ucx_refuses_unusable_libraries() {
    run_isolated("unusable_libraries", "tcp");
}

#[test]
fn ucx_reports_unknown_transport() {
    run_isolated("unknown_transport", "nothing_like_it");
}

#[test]
fn ucx_before_1_24_uses_its_tcp_only_if_told_to() {
    run_isolated("tcp_is_avoided", "all");
    run_isolated("tcp_is_used", "tcp,shm");
}

/// Exit code of a process that ended as intended.
const ENDED: i32 = 7;

fn spec(slots: u32) -> LaneSpec {
    LaneSpec { nonce: 7, slots }
}

fn pattern(index: u64) -> Line {
    std::array::from_fn(|word| index.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(word as u32))
}

fn until(what: &str, mut is_done: impl FnMut() -> bool) {
    for _ in 0..50_000_000 {
        if is_done() {
            return;
        }
    }
    panic!("timed out before {what}");
}
