//! Kills a process that keeps the log while it proposes. Every entry that it reported as committed
//! is in the log afterwards, and its data directory is free.

#![expect(clippy::unwrap_used, reason = "a test, and clippy sees tests only in #[test] functions")]

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command as Process, Stdio};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use zepto_control::datadir::{DataDir, DataDirError};
use zepto_control::raft::{LinkFailure, Peer, PeerLink, Raft, Times};
use zepto_control::{Command, ControlLog, Outcome};

/// The data directory of the process to kill. Set only for that process.
const CHILD_DIRECTORY: &str = "ZEPTO_TEST_CHILD_DIRECTORY";
const DEADLINE: Duration = Duration::from_secs(60);

/// The link of a log without other peers.
struct NoPeers;

impl PeerLink for NoPeers {
    async fn call(&self, _: &Peer, _: Vec<u8>, _: Duration) -> Result<Vec<u8>, LinkFailure> {
        Err(LinkFailure::Unreachable("there are no other peers".into()))
    }
}

#[test]
#[ignore = "started, and killed, by the test below"]
fn child_proposes_until_killed() {
    let Ok(path) = std::env::var(CHILD_DIRECTORY) else { return };
    let directory = DataDir::open(Path::new(&path), "a").unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async {
        let (log, _worker) = start(&directory.log_path()).await;
        if log.is_fresh() {
            log.bootstrap().await.unwrap();
            let bootstrap = Command::Bootstrap { cluster: 1, bits: 4, copies: 1 };
            assert!(matches!(log.propose(bootstrap, DEADLINE).await, Outcome::Committed { .. }));
        }
        log.recovered(DEADLINE).await.unwrap();
        let local = tokio::task::LocalSet::new();
        for proposer in 0..8 {
            let log = log.clone();
            local.spawn_local(async move {
                for i in log.state().symbols_len().. {
                    let name = format!("{}-{proposer}-{i}", std::process::id());
                    let command = Command::Intern { names: vec![name.clone()] };
                    match log.propose(command, DEADLINE).await {
                        Outcome::Committed { index } => report(index, &name),
                        other => panic!("{other:?}"),
                    }
                }
            });
        }
        local.await;
    });
}

#[expect(clippy::disallowed_methods, reason = "the test runs the threads of the node crate")]
async fn start(path: &Path) -> (Arc<Raft>, JoinHandle<()>) {
    let events = Box::new(|_, _, _| {});
    let (unstarted, worker) = Raft::open(path, "a", "h:1", NoPeers, Times::FAST, events).unwrap();
    let worker = std::thread::spawn(move || worker.run().unwrap());
    (unstarted.start().await.unwrap(), worker)
}

fn report(index: u64, name: &str) {
    let mut out = std::io::stdout().lock();
    // One write, so that the kill cannot cut a line in two.
    out.write_all(format!("committed {index} {name}\n").as_bytes()).unwrap();
    out.flush().unwrap();
}

fn start_child(directory: &Path) -> Child {
    Process::new(std::env::current_exe().unwrap())
        .args(["--exact", "child_proposes_until_killed", "--ignored", "--nocapture"])
        .env(CHILD_DIRECTORY, directory)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap()
}

fn parse(line: &str) -> Option<(u64, String)> {
    let (index, name) = line.strip_prefix("committed ")?.split_once(' ')?;
    Some((index.parse().ok()?, name.to_owned()))
}

#[test]
fn killed_process_loses_no_commit() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("data");
    let mut committed: Vec<(u64, String)> = Vec::new();
    for round in 1..=5 {
        let mut child = start_child(&path);
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let before = committed.len();
        while committed.len() < before + 37 * round {
            let line = lines.next().expect("the child ended by itself").unwrap();
            committed.extend(parse(&line));
        }
        assert!(matches!(DataDir::open(&path, "a"), Err(DataDirError::InUse(_))));
        child.kill().unwrap();
        // Lines that are still in the pipe were reported too.
        committed.extend(lines.map_while(Result::ok).filter_map(|line| parse(&line)));
        child.wait().unwrap();

        let data = DataDir::open(&path, "a").unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let (log, worker) = start(&data.log_path()).await;
            log.recovered(DEADLINE).await.unwrap();
            for (index, name) in &committed {
                assert!(log.state().index() >= *index);
                assert!(log.state().symbol_id(name).is_some(), "{name} of entry {index} is lost");
            }
            log.stop().await;
            // The worker holds the file until it ends, and the next child needs the file.
            worker.join().unwrap();
        });
    }
}
