//! libzepto as a guest in a program, which keeps its signals, symbols and child processes.

use crate::capi::{build, prefix, program, runs, top};
use rustix::process::Signal;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use zepto_tests::harness::{Host, LONG, Process, SOON, Site, skipped, system};

fn guest(directory: &Path) -> PathBuf {
    build(directory, "c++", "host/capi/tests/c/guest.cpp", &[])
}

#[test]
fn library_threads_take_no_signal_of_the_program() {
    let directory = tempfile::tempdir().expect("a directory");
    runs(&guest(directory.path()), &["signals", &directory.path().to_string_lossy()]);
}

#[test]
fn forked_child_neither_keeps_nor_frees_the_locks_of_a_node() {
    let directory = tempfile::tempdir().expect("a directory");
    runs(&guest(directory.path()), &["locks", &directory.path().to_string_lossy()]);
}

#[test]
fn open_waits_for_a_starting_node_until_ctrl_c() {
    let directory = tempfile::tempdir().expect("a directory");
    let guest = guest(directory.path());
    let data = directory.path().join("a");
    let node = Host::start("a", &data, &[], &["--copies", "1"]);
    let address = node.address.clone();
    node.stop(SOON).code(0);
    let open = || {
        let opening = program(&guest, &["open", &address]);
        opening.wait_for("asking again", SOON);
        opening
    };
    let interrupted = open();
    interrupted.signal(Signal::INT);
    interrupted.wait(SOON).killed_by(Signal::INT);
    let waiting = open();
    let _node = Host::start("a", &data, &[], &["--listen", &address, "--copies", "1"]);
    waiting.wait(LONG).code(0);
}

#[test]
fn ingest_allocates_nothing_from_its_first_tick_through_a_failover() {
    let mut site = Site::small(3).started();
    let ingest = build(site.path(), "c++", "host/capi/tests/c/ingest.cpp", &[]);
    let ways = [["shm", "64"], ["shm", "0"], ["tcp", "64"], ["tcp", "0"]];
    let mut programs = ways
        .map(|[transport, window]| program(&ingest, &[&site.nodes[0].address, transport, window]));
    programs.iter().for_each(|program| program.wait_for("sending", LONG));
    site.end([2], Signal::KILL);
    site.start([2]);
    site.wait_calm();
    programs.iter_mut().for_each(Process::close_stdin);
    let results = programs.map(|program| program.wait(LONG).code(0).json());
    let counts = |name: &str| results.each_ref().map(|it| it[name].as_u64().expect("a number"));
    assert_eq!(counts("allocations"), [0; 4]);
    assert_eq!(site.summary(0).unwrap()["total_ticks"], counts("ticks").iter().sum::<u64>());
}

#[test]
fn program_has_one_name_for_all_days_and_can_forget_it() {
    let directory = tempfile::tempdir().expect("a directory");
    runs(&guest(directory.path()), &["names", &directory.path().to_string_lossy()]);
}

#[test]
fn static_library_exports_only_the_interface() {
    let mut command = Command::new("nm");
    command.args(["--extern-only", "--defined-only"]).arg(prefix().join("lib/libzepto.a"));
    let listed = Process::spawn(command).wait(LONG).code(0).stdout;
    let mut names: Vec<_> = listed.lines().filter_map(|line| line.split(' ').nth(2)).collect();
    names.sort_unstable();
    let interface = fs::read_to_string(top().join("host/capi/symbols.txt")).expect("a file");
    assert_eq!(names, interface.lines().collect::<Vec<_>>());
}

#[test]
fn static_cmake_target_leaves_out_unused_code() {
    if !system::works("cmake", &["--version"]) {
        skipped("the static target of CMake: cmake is not installed");
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let project = format!(
        "cmake_minimum_required(VERSION 3.13)\nproject(feed C)\nfind_package(zepto REQUIRED)\n\
         add_executable(feed \"{}\")\ntarget_link_libraries(feed zepto::static -s)\n",
        top().join("c-examples/feed.c").display()
    );
    fs::write(directory.path().join("CMakeLists.txt"), project).expect("a file");
    for arguments in [["-S", "."], ["--build", "."]] {
        let mut command = Command::new("cmake");
        command.args(arguments).current_dir(directory.path()).env("CMAKE_PREFIX_PATH", prefix());
        Process::spawn(command).wait(LONG).code(0);
    }
    let bytes = |path: PathBuf| path.metadata().expect("a file").len();
    let linked = bytes(directory.path().join("feed"));
    let whole = bytes(prefix().join("lib/libzepto.so"));
    assert!(linked < whole / 3, "the program has {linked} bytes, the library {whole}");
}
