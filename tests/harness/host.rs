//! A node in its own process.

use super::process::{Ended, Process, run, zepto_host};
use super::{LONG, SOON, binary, eventually};
use core::time::Duration;
use rustix::process::Signal;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use zepto_console::launch::{Announcement, node_command};

/// A running node. Dropping it kills the process.
#[derive(Debug)]
pub struct Host {
    /// The process.
    pub process: Process,
    /// The node id.
    pub name: String,
    /// The address for clients and other nodes.
    pub address: String,
    /// The incarnation.
    pub incarnation: u64,
    /// The address of the admin HTTP server, if there is one.
    pub admin: Option<String>,
    /// The secret file of commands.
    pub key: Option<String>,
}

/// The same as [`arguments`] without eviction, as earlier releases need them.
#[must_use]
pub fn plain_arguments(name: &str, data_dir: &Path, seeds: &[&str], more: &[&str]) -> Vec<String> {
    let mut all = arguments(name, data_dir, seeds, more);
    all.retain(|it| !it.ends_with("evicting.toml"));
    all
}

/// The arguments of `zepto-host` for a node on this machine. `more` may begin with `--listen ADDR`.
/// The node evicts nearly all ticks, unless `more` has `--config`, `--journal` or `--history`.
pub fn arguments(name: &str, data_dir: &Path, seeds: &[&str], more: &[&str]) -> Vec<String> {
    let (listen, more) = match more {
        ["--listen", listen, more @ ..] => (*listen, more),
        more => ("127.0.0.1:0", more),
    };
    let command = node_command(&binary::path(), name, listen, data_dir, seeds);
    let arguments = command.get_args().map(|argument| argument.to_string_lossy().into_owned());
    let has_own = more
        .iter()
        .any(|it| ["--config", "--journal", "--history"].iter().any(|flag| it.starts_with(flag)));
    let evicting = concat!("--config=", env!("CARGO_MANIFEST_DIR"), "/harness/evicting.toml");
    arguments
        .chain((!has_own).then(|| evicting.into()))
        .chain(more.iter().map(|&argument| argument.to_owned()))
        .collect()
}

impl Host {
    /// Starts a node and waits until it serves.
    #[track_caller]
    pub fn start(name: &str, data_dir: &Path, seeds: &[&str], more: &[&str]) -> Self {
        Self::serving(name, Self::spawn(name, data_dir, seeds, more))
    }

    /// Starts a node without waiting, since it may need other nodes before it serves.
    #[track_caller]
    pub fn spawn(name: &str, data_dir: &Path, seeds: &[&str], more: &[&str]) -> Process {
        Process::spawn(zepto_host(arguments(name, data_dir, seeds, more)))
    }

    /// Waits until the node in a process serves.
    #[track_caller]
    pub fn serving(name: &str, mut process: Process) -> Self {
        let announced = eventually(&format!("node {name} announces itself"), LONG, || {
            let line = process.stdout().split_once('\n').map(|(line, _)| line.to_owned());
            let running = process.is_running();
            assert!(line.is_some() || running, "node {name} ended:\n{}", process.stderr());
            line
        });
        let announced = serde_json::from_str(&announced).expect("an announcement");
        let Announcement { address, incarnation, admin, .. } = announced;
        Self { process, name: name.into(), address, incarnation, admin, key: None }
    }

    /// Kills the node with SIGKILL, which is like a crash.
    #[track_caller]
    pub fn kill(self) -> Ended {
        self.process.signal(Signal::KILL);
        self.process.wait(SOON).killed_by(Signal::KILL)
    }

    /// Stops the node with SIGTERM and waits for its end.
    #[track_caller]
    pub fn stop(self, limit: Duration) -> Ended {
        self.process.signal(Signal::TERM);
        self.process.wait(limit)
    }

    /// Runs a command of `zepto-host` at this node.
    #[track_caller]
    pub fn run(&self, command: &[&str]) -> Ended {
        let key = self.key.iter().flat_map(|key| ["--secret-file", key]);
        run(command.iter().copied().chain(["--at", &self.address]).chain(key), LONG)
    }

    /// The answer to `status`.
    #[track_caller]
    pub fn status(&self) -> Value {
        self.run(&["status", "--json"]).code(0).json()
    }

    /// The status code and the body of a page. Only nodes with `--admin` have pages.
    #[track_caller]
    pub fn page(&self, route: &str) -> (u16, String) {
        let admin = self.admin.as_ref().expect("a node with --admin");
        let mut connection = TcpStream::connect(admin).expect("a connection");
        let request = format!("GET {route} HTTP/1.1\r\nHost: {admin}\r\nConnection: close\r\n\r\n");
        connection.write_all(request.as_bytes()).expect("a request");
        let mut answer = String::new();
        connection.read_to_string(&mut answer).expect("a page");
        let (head, body) = answer.split_once("\r\n\r\n").expect("a head and a body");
        let code = head.split(' ').nth(1).and_then(|code| code.parse().ok());
        (code.expect("a status code"), body.to_owned())
    }

    /// The value of a metric, named with its labels.
    #[track_caller]
    pub fn metric(&self, name: &str) -> f64 {
        let (_, page) = self.page("/metrics");
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.unwrap_or_else(|| panic!("{name} in {page}")).parse().expect("a number")
    }

    /// Waits until the node is ready, by the rule of `/readyz`.
    #[track_caller]
    pub fn wait_ready(&self) {
        eventually(&format!("{} is ready", self.name), LONG, || {
            self.status()["not_ready"].is_null().then_some(())
        });
    }

    /// A member as this node sees it.
    #[track_caller]
    pub fn member(&self, name: &str) -> Option<Value> {
        let status = self.status();
        let members = status["members"].as_array().expect("members").clone();
        members.into_iter().find(|member| member["name"] == name)
    }

    /// The answer to `query summary`.
    #[track_caller]
    pub fn summary(&self) -> Value {
        self.run(&["query", "summary", "--json", "--allow-gaps"]).code(0).json()
    }

    /// The number of ticks in the cluster, as this node counts them.
    #[track_caller]
    pub fn ticks(&self) -> u64 {
        self.summary()["total_ticks"].as_u64().expect("a number")
    }

    /// The peak memory of the process, in bytes.
    #[track_caller]
    pub fn peak_bytes(&self) -> u64 {
        self.memory_bytes("VmHWM:")
    }

    /// The memory that the program itself and its libraries take, in bytes.
    pub fn program_bytes(&self) -> u64 {
        self.memory_bytes("RssFile:")
    }

    fn memory_bytes(&self, field: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id()));
        let status = status.expect("a running process");
        let line = status.lines().find_map(|line| line.strip_prefix(field)).expect("a line");
        let kib: u64 = line.trim().trim_end_matches(" kB").parse().expect("a number");
        kib << 10
    }
}
