//! The cluster secret: its file, its flag, its environment variable, and who is refused.

use std::fs;
use std::path::PathBuf;
use tempfile::TempDir;
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{
    Ended, Host, LONG, Process, SECRET_VARIABLE as VARIABLE, SOON, data, eventually, run, skipped,
    system,
};

const KEY: &str = "0123456789abcdef0123456789abcdef";

/// Writes a secret file and returns its path.
fn secret(name: &str, key: &str, directory: &TempDir) -> String {
    let file: PathBuf = directory.path().join(name);
    fs::write(&file, format!("# {name}\n{key}\n")).expect("a file");
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    fs::set_permissions(&file, mode).expect("permissions");
    file.to_string_lossy().into_owned()
}

#[track_caller]
fn status(address: &str, more: &[&str]) -> Ended {
    let arguments = ["status", "--at", address, "--json"];
    run(arguments.iter().chain(more), SOON)
}

#[test]
fn peers_without_secret_are_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let ours = secret("ours", KEY, &directory);
    let theirs = secret("theirs", "another-key-of-32-characters-----", &directory);
    let flag = ["--secret-file", &ours];
    let a = Host::start("a", &directory.path().join("a"), &[], &flag);
    // Node a gets the secret by the flag, node b by the environment variable.
    let mut command = zepto_host(arguments("b", &directory.path().join("b"), &[&a.address], &[]));
    command.env(VARIABLE, &ours);
    let b = Host::serving("b", Process::spawn(command));
    eventually("both nodes are active", SOON, || {
        let status = status(&b.address, &flag).code(0).json();
        let members = status["members"].as_array()?.clone();
        (members.iter().filter(|member| member["state"] == "ACTIVE").count() == 2).then_some(())
    });

    let joins = |name: &str, more: &[&str]| {
        run(arguments(name, &directory.path().join(name), &[&a.address], more), SOON)
    };
    let other = ["--secret-file", &theirs];
    joins("c", &other).code(1).reports(&["cluster key", "is not known to this node"]);
    joins("d", &[]).code(1).reports(&["this cluster has a secret", VARIABLE, "--secret-file"]);
    status(&a.address, &[]).code(1).reports(&["this cluster has a secret", VARIABLE]);
    status(&a.address, &other).code(1).reports(&["is not known to this node"]);
    status(&a.address, &["--at", "no-address"]).code(1).reports(&["this cluster has a secret"]);
    let feed = directory.path().join("feed.csv");
    let row = format!("{}{},A,trade,1.5,2\n", data::HEADER, data::START_NS);
    fs::write(&feed, row).expect("a file");
    let feed = feed.to_string_lossy();
    run(["feed", &feed, "--to", &a.address], SOON).code(1).reports(&["this cluster has a secret"]);
    let fed = run(["feed", &feed, "--to", &a.address, "--json", "--secret-file", &ours], SOON);
    assert_eq!(fed.code(0).acknowledged(), 1);
    let mut query = zepto_host(["query", "count", "--at", &b.address, "--json"]);
    query.env(VARIABLE, &ours);
    let counted = Process::spawn(query).wait(SOON).code(0).stdout;
    assert!(counted.contains('1'), "{counted}");

    b.stop(SOON).code(0);
    let ended = a.stop(SOON).code(0).reports(&["peer refused", "is not known to this node"]);
    assert!(!ended.stderr.contains(KEY), "a key must never be shown");
}

#[test]
fn bad_secret_file_ends_every_command() {
    let directory = tempfile::tempdir().expect("a directory");
    let short = secret("short", "hunter2-hunter2", &directory);
    let absent = directory.path().join("absent").to_string_lossy().into_owned();
    let data_dir = directory.path().join("data");
    let pipe = directory.path().join("pipe").to_string_lossy().into_owned();
    let mode = rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR;
    rustix::fs::mknodat(rustix::fs::CWD, &pipe, rustix::fs::FileType::Fifo, mode, 0).expect("made");
    let files =
        [(&short, "15 characters"), (&absent, "absent"), (&pipe, "it is not a regular file")];
    for (file, words) in files {
        let flag = ["--secret-file", file];
        let ended = run(arguments("a", &data_dir, &[], &flag), SOON);
        let stderr = ended.code(2).reports(&[words]).stderr;
        assert!(!stderr.contains("hunter2"), "the key must never be shown: {stderr}");
        assert!(!data_dir.exists(), "a refused start makes no directory");
        for command in [
            &["status", "--at", "127.0.0.1:1"][..],
            &["query", "count", "--at", "127.0.0.1:1"],
            &["demo", "--ticks", "1"],
        ] {
            run(command.iter().chain(&flag), SOON).code(2).reports(&[words]);
        }
    }
}

/// A warning names a secret file that other users can read.
#[test]
fn secret_allows_a_public_address() {
    if system::is_over_ucx() {
        skipped("a public address with a secret: UCX is insecure there even with a secret");
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let file = secret("secret", KEY, &directory);
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o644);
    fs::set_permissions(&file, mode).expect("permissions");
    let more = ["--listen", "0.0.0.0:0", "--advertise", "localhost:0", "--secret-file", &file];
    let node = Host::start("a", &directory.path().join("a"), &[], &more);
    let ended = node.stop(SOON).code(0).reports(&["read by others than its owner", "644"]);
    assert!(!ended.stderr.contains("insecure"), "{}", ended.stderr);
}

#[test]
fn demo_works_with_secret() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = secret("secret", KEY, &directory);
    let size = ["--nodes", "2", "--ticks", "20000", "--symbols", "50"];
    let demo = ["demo", "--json", "--secret-file", &file];
    let report = run(demo.iter().chain(&size), LONG).code(0).last_json();
    assert_eq!((&report["stored"], &report["lost"]), (&20000.into(), &0.into()));
}
