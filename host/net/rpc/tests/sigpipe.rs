//! A peer that closes must not kill a process that does not ignore SIGPIPE, such as a C program.
//! The Rust runtime ignores the signal, so the test starts a child that does not.
#![allow(clippy::unwrap_used, reason = "tests")]

mod common;

use std::os::unix::process::ExitStatusExt as _;
use std::process::Command;

use common::*;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use zepto_rpc::{CallError, Config, Unknown};

const CHILD: &str = "ZEPTO_TEST_SIGPIPE_CHILD";

/// Closes a connection in the middle of a request: first one direction, then all of it. The peer's
/// next write then fails with EPIPE and, by default, raises the signal.
async fn close_midway(listener: TcpListener) {
    let mut raw = Raw::server(&listener).await;
    // Wait until the kernel accepts no more and the client is blocked in a write.
    tokio::time::sleep(ms(100)).await;
    raw.stream.shutdown().await.unwrap();
}

#[test]
fn child_writes_to_closing_peers() {
    if std::env::var_os(CHILD).is_none() {
        return;
    }
    // SAFETY: sets the default disposition of one signal, which needs no handler, before other
    // threads depend on it.
    unsafe { libc::signal(libc::SIGPIPE, libc::SIG_DFL) };
    // One thread, so that the client's next write sees both parts of the close.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        for _ in 0..5 {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let server = tokio::spawn(close_midway(listener));
            let connection = connect(&address, Config::default()).await;
            let error = connection.call(vec![1; 32 << 20], LONG).await.expect_err("closed");
            // The request was not fully written, so it was not executed.
            assert!(matches!(error, CallError::NotSent(_)), "{error}");
            assert!(!matches!(error, CallError::Unknown(Unknown::Deadline)));
            server.await.unwrap();
        }
    });
    println!("the child survived");
}

#[test]
fn closing_peer_never_raises_sigpipe() {
    let test = std::env::current_exe().unwrap();
    let mut child = Command::new(test);
    child.args(["--exact", "child_writes_to_closing_peers", "--nocapture"]);
    let output = child.env(CHILD, "1").output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.signal(), None, "killed: {stdout}");
    assert!(output.status.success() && stdout.contains("the child survived"), "{stdout}");
}
