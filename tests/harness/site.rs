//! A cluster whose nodes keep their addresses, directories and logs over any stops and starts.
//!
//! Node `a` has the data directory `a` and the folder `snap-a`, unless all share the folder `snap`.

use super::disk::Disk;
use super::process::{Ended, Process};
use super::{LONG, SECRET_VARIABLE, SOON, binary, now, pause};
use core::time::Duration;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;
use tempfile::TempDir;
use zepto_console::launch::node_command;

/// The port of the first node. The system gives no connection a port so low.
const FIRST_PORT: usize = 24_000;
/// Time between two rounds of questions. Each one starts a process.
const ASK_EVERY: Duration = Duration::from_millis(250);
/// Idle shards of an earlier release sleep long, so that many clusters can share a core.
const IDLE: &str = "[idle]\nspins = 0\nyields = 0\npark_us = 10000\n";

/// A node that may or may not run.
#[derive(Debug)]
pub struct Node {
    /// The node id.
    pub name: String,
    /// The address for clients and other nodes.
    pub address: String,
    /// The folder for snapshots.
    pub folder: PathBuf,
    /// Further arguments for the next start.
    pub more: Vec<String>,
    /// The beginning of the configuration for the next start.
    pub config: String,
    disk: Option<Disk>,
    process: Option<Process>,
    /// What the earlier processes have logged.
    logged: String,
}

impl Node {
    /// The node at a place of a site, which has an IP address and a directory.
    fn new(place: usize, ip: &str, directory: &Path) -> Self {
        let name = char::from(b'a' + (place % 26) as u8).to_string().repeat(1 + place / 26);
        Self {
            address: format!("{ip}:{}", FIRST_PORT + place),
            folder: directory.join(format!("snap-{name}")),
            name,
            more: Vec::new(),
            config: String::new(),
            disk: None,
            process: None,
            logged: String::new(),
        }
    }

    /// What all processes of this node have logged.
    pub fn log(&self) -> String {
        self.logged.clone() + &self.process.as_ref().map(Process::stderr).unwrap_or_default()
    }

    /// The last lines of [`Self::log`].
    pub fn log_end(&self) -> String {
        super::process::last_lines(&self.log())
    }

    /// Whether its process has said that it serves.
    pub fn has_announced(&self) -> bool {
        self.process.as_ref().is_some_and(|process| !process.stdout().is_empty())
    }

    /// The disk of its journal, after [`Site::add_disks`].
    #[track_caller]
    pub fn disk(&self) -> &Disk {
        self.disk.as_ref().expect("a cluster with journals")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- the end of the log of {}\n{}", self.name, self.log_end());
        }
    }
}

/// The cluster. Dropping it kills its nodes and removes their directories.
#[derive(Debug)]
pub struct Site {
    /// The nodes, which the methods name by their places.
    pub nodes: Vec<Node>,
    /// The program of nodes and commands.
    pub program: PathBuf,
    /// The secret file of commands.
    pub key: Option<PathBuf>,
    /// The setting `restore`.
    pub restore: &'static str,
    /// Whether the nodes share no memory, like those on different machines.
    pub is_apart: bool,
    /// `UCX_TLS`, if nodes and feeds use UCX.
    pub ucx: Option<&'static str>,
    /// Whether a cluster that the nodes found has a journal.
    pub has_journal: bool,
    /// Whether it then has history, and its nodes evict nearly all ticks.
    pub has_history: bool,
    /// Whether the founder has had no settings against that, once it was started.
    evicts: bool,
    was_started: bool,
    /// Declared after the nodes, so that it is dropped after them.
    pub directory: TempDir,
}

/// A loopback address that no other test has, so that its ports stay free while nodes are down.
fn own_address() -> String {
    static SITES: AtomicU32 = AtomicU32::new(0);
    let process = std::process::id();
    let site = SITES.fetch_add(1, Ordering::Relaxed);
    format!("127.{}.{}.{}", 128 + process / 256 % 127, process % 256, 1 + site % 254)
}

impl Site {
    /// Nodes a, b and so on, none of which runs yet.
    pub fn new(nodes: usize) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let ip = own_address();
        let nodes = (0..nodes).map(|place| Node::new(place, &ip, directory.path())).collect();
        let program = binary::path();
        Self {
            nodes,
            program,
            key: None,
            restore: "stopped",
            is_apart: false,
            ucx: None,
            has_journal: true,
            has_history: true,
            evicts: false,
            was_started: false,
            directory,
        }
    }

    /// Adds a node that does not run yet, with a [`Disk`] if the first one has that. Returns its
    /// place.
    pub fn add_node(&mut self) -> usize {
        let (ip, _) = self.nodes[0].address.rsplit_once(':').expect("an address");
        self.nodes.push(Node::new(self.nodes.len(), ip, self.directory.path()));
        if self.nodes[0].disk.is_some() {
            self.add_disks();
        }
        self.nodes.len() - 1
    }

    /// Puts the journal of each node on a [`Disk`], unless it has one.
    pub fn add_disks(&mut self) {
        for node in self.nodes.iter_mut().filter(|node| node.disk.is_none()) {
            let data_dir = self.directory.path().join(&node.name);
            let disk = Disk::new(&data_dir.with_extension("disk"), &data_dir.join("journal"));
            if self.is_apart {
                disk.boot();
            }
            node.disk = Some(disk);
        }
    }

    /// The directory with everything.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// The places of all nodes.
    pub fn all(&self) -> Range<usize> {
        0..self.nodes.len()
    }

    /// The places of the nodes that were started and not ended.
    pub fn running(&self) -> Vec<usize> {
        self.all().filter(|&node| self.nodes[node].process.is_some()).collect()
    }

    /// Starts all nodes of a new cluster.
    #[track_caller]
    pub fn found(&mut self) {
        for node in self.all() {
            self.start([node]);
            self.until("a new node answers", |site| site.status(node));
        }
    }

    /// Starts those of these nodes that do not run, without waiting for them.
    #[track_caller]
    pub fn start(&mut self, nodes: impl IntoIterator<Item = usize>) {
        if !core::mem::replace(&mut self.was_started, true) {
            let Node { name, more, .. } = &self.nodes[0];
            let is_new = self.program == binary::path() && !self.path().join(name).exists();
            let has_flag =
                more.iter().any(|it| it.starts_with("--journal") || it.starts_with("--history"));
            self.evicts = is_new
                && !has_flag
                && self.has_journal
                && self.has_history
                && self.restore != "never"
                && !self.nodes[0].config.contains("[retention]");
        }
        for place in nodes {
            let node = &self.nodes[place];
            let Node { name, address, folder, more, process: None, .. } = node else { continue };
            let data_dir = self.path().join(name);
            let restore = self.restore;
            let config = data_dir.with_extension("toml");
            let idle = if self.program == binary::path() { "" } else { IDLE };
            let text = format!("{idle}[snapshots]\ndir = {folder:?}\nrestore = {restore:?}\n");
            let evicts = self.evicts && !node.config.contains("[retention]");
            let is_new = |table: &&str| {
                !table.lines().any(|it| it.starts_with('[') && node.config.contains(it))
            };
            let tables = include_str!("evicting.toml")
                .split_inclusive("\n\n")
                .filter(|it| evicts && is_new(it));
            let text = text + &String::from_iter(tables);
            fs::write(&config, node.config.clone() + &text).expect("a file");
            let known = if data_dir.exists() { self.all() } else { 0..place };
            let seeds = known.filter(|&other| other != place);
            let seeds: Vec<&str> = seeds.map(|other| self.nodes[other].address.as_str()).collect();
            let mut command = node_command(&self.program, name, address, &data_dir, &seeds);
            command.arg("--config").arg(config).args(more);
            match &node.disk {
                Some(disk) => disk.apply(&mut command),
                None if self.is_apart => command = super::system::apart(&command),
                None => {}
            }
            if let Some(transports) = self.ucx {
                command.args(["--transport", "ucx", "--ucx-clients"]).env("UCX_TLS", transports);
            }
            // Earlier releases ignore the variable, and would refuse the flag.
            if !self.has_journal {
                command.env("ZEPTO_JOURNAL", "off");
            }
            if !self.has_history {
                command.env("ZEPTO_HISTORY", "off");
            }
            self.nodes[place].process = Some(Process::spawn(command));
        }
    }

    /// Sends a signal to a node, if it runs.
    pub fn signal(&self, node: usize, signal: Signal) {
        self.nodes[node].process.iter().for_each(|process| process.signal(signal));
    }

    /// Sends a signal to these nodes at once, and waits until they have ended. Returns whether all
    /// have ended with code 0.
    #[track_caller]
    pub fn end(&mut self, nodes: impl IntoIterator<Item = usize>, signal: Signal) -> bool {
        self.assert_running();
        let nodes: Vec<usize> = nodes.into_iter().collect();
        nodes.iter().for_each(|&node| self.signal(node, signal));
        nodes.iter().for_each(|&node| self.signal(node, Signal::CONT));
        let ended: Vec<Ended> = nodes.into_iter().filter_map(|node| self.ended(node)).collect();
        ended.iter().all(|ended| ended.status.success())
    }

    /// Waits until a node has ended, if it was started.
    #[track_caller]
    pub fn ended(&mut self, node: usize) -> Option<Ended> {
        let node = &mut self.nodes[node];
        let process = node.process.as_mut()?;
        // The process stays in its place until it has ended, so that a failure has its log.
        super::eventually(&format!("{} ends", node.name), LONG, || {
            (!process.is_running()).then_some(())
        });
        let ended = node.process.take()?.wait(SOON);
        node.logged += &format!("{}-- {}\n", ended.stderr, ended.status);
        Some(ended)
    }

    /// Copies a folder in the data directory of a node, or with "" all of it. The node is paused
    /// meanwhile. Returns the copy.
    #[track_caller]
    pub fn back_up(&self, node: usize, folder: &str) -> PathBuf {
        let (now, backup) = self.backup_paths(node, folder);
        let paths = [&now, &backup].map(|path| path.to_str().expect("a path"));
        self.signal(node, Signal::STOP);
        // A call that has begun may still remove a file.
        super::eventually("a backup", SOON, || {
            super::system::works("cp", &["-aT", paths[0], paths[1]]).then_some(())
        });
        self.signal(node, Signal::CONT);
        backup
    }

    /// Replaces that folder by its copy.
    #[track_caller]
    pub fn put_back(&self, node: usize, folder: &str) {
        let (now, backup) = self.backup_paths(node, folder);
        fs::remove_dir_all(&now).expect("a directory");
        fs::rename(backup, now).expect("a backup");
    }

    /// Writes the bytes of that copy into the existing files, which a node cannot see.
    #[track_caller]
    pub fn roll_back(&self, node: usize, folder: &str) {
        let (now, backup) = self.backup_paths(node, folder);
        let paths = [&backup, &now].map(|path| path.to_str().expect("a path"));
        assert!(super::system::works("cp", &["-aT", paths[0], paths[1]]));
        fs::remove_dir_all(backup).expect("a backup");
    }

    /// The state that a node tells of itself, once it has joined and is activated.
    #[track_caller]
    pub fn own_state(&mut self, node: usize) -> Value {
        self.until("an activated node", |site| {
            let status = site.status(node)?;
            let own =
                status["members"].as_array()?.iter().find(|it| it["name"] == status["name"])?;
            Some(own["state"].clone()).filter(|state| state != "JOINING")
        })
    }

    fn backup_paths(&self, node: usize, folder: &str) -> (PathBuf, PathBuf) {
        let data_dir = self.path().join(&self.nodes[node].name);
        (data_dir.join(folder), data_dir.with_extension("backup"))
    }

    /// Starts a command of the program.
    #[track_caller]
    pub fn spawn(&self, arguments: &[&str]) -> Process {
        let mut command = Command::new(&self.program);
        command.args(arguments).envs(self.key.as_ref().map(|key| (SECRET_VARIABLE, key)));
        command.envs(self.ucx.map(|transports| ("UCX_TLS", transports)));
        Process::spawn(command)
    }

    /// Starts to feed a file through any node.
    #[track_caller]
    pub fn feed(&self, file: &Path) -> Process {
        self.feed_with(file, &[])
    }

    /// Starts to feed a file through any node, with further arguments.
    #[track_caller]
    pub fn feed_with(&self, file: &Path, more: &[&str]) -> Process {
        let mut arguments = vec!["feed", file.to_str().expect("a path"), "--json"];
        arguments.extend(more);
        arguments.extend(self.ucx.map(|_| "--transport=ucx"));
        arguments.extend(self.nodes.iter().flat_map(|node| ["--to", &node.address]));
        self.spawn(&arguments)
    }

    /// Runs a command at a node.
    #[track_caller]
    pub fn run(&self, node: usize, command: &[&str]) -> Ended {
        self.spawn(&[command, &["--at", &self.nodes[node].address]].concat()).wait(LONG)
    }

    /// The status of a node, if it answers.
    #[track_caller]
    pub fn status(&self, node: usize) -> Option<Value> {
        self.ask(node, &["status", "--json"])
    }

    /// The summary of all ticks, if the node gives one.
    #[track_caller]
    pub fn summary(&self, node: usize) -> Option<Value> {
        // Earlier releases lack the flag, and answer as if they had it.
        let flag = (self.program == super::binary::path()).then_some("--allow-gaps");
        self.ask(node, &Vec::from_iter(["query", "summary", "--json"].into_iter().chain(flag)))
    }

    #[track_caller]
    fn ask(&self, node: usize, command: &[&str]) -> Option<Value> {
        let answer = self.run(node, command);
        answer.status.success().then(|| answer.json())
    }

    /// Whether a status shows all nodes in service, and neither moves nor returning ticks.
    pub fn is_calm(&self, status: &Value) -> bool {
        let members = status["members"].as_array().expect("members").iter();
        let active = members.filter(|member| member["state"] == "ACTIVE").count();
        let voters = if active < 3 { 1 } else { 3 };
        active == self.nodes.len()
            && status["not_ready"].is_null()
            && status["log"]["voters"].as_u64() >= Some(voters)
            && ["offline", "short_of_copies", "moving"].iter().all(|key| status[key] == 0)
            && status["gaps"]["returning"] == 0
    }

    /// Waits until every node [is calm](Self::is_calm).
    #[track_caller]
    pub fn wait_calm(&mut self) {
        self.until("all nodes are calm", |site| {
            site.all().try_for_each(|node| site.status(node).filter(|s| site.is_calm(s)).map(drop))
        });
    }

    /// Waits until every node is calm and has no problem.
    #[track_caller]
    pub fn wait_healthy(&mut self) {
        self.wait_calm();
        self.until("no node has a problem", |site| {
            site.all().try_for_each(|node| site.status(node)?["problem"].is_null().then_some(()))
        });
    }

    /// Repeats a check until it returns a result.
    #[track_caller]
    pub fn until<T>(&mut self, what: &str, mut check: impl FnMut(&Self) -> Option<T>) -> T {
        let wait = Wait::new(what);
        loop {
            if let Some(found) = check(self) {
                return found;
            }
            wait.again(self);
        }
    }

    /// Checks that no node has ended by itself.
    #[track_caller]
    pub fn assert_running(&mut self) {
        for Node { name, process, .. } in &mut self.nodes {
            if let Some(ended) = process.take_if(|process| !process.is_running()) {
                panic!("{name} has ended by itself:\n{}", ended.stderr());
            }
        }
    }
}

/// A wait for something to happen in a cluster.
#[derive(Debug)]
pub struct Wait {
    /// The awaited state.
    pub what: String,
    until: Instant,
}

impl Wait {
    /// Begins to wait.
    pub fn new(what: &str) -> Self {
        Self { what: what.into(), until: now() + 3 * SOON }
    }

    /// Pauses before the next question.
    ///
    /// # Panics
    /// When the wait takes too long, or a node has ended by itself.
    #[track_caller]
    pub fn again(&self, site: &mut Site) {
        site.assert_running();
        assert!(now() < self.until, "timed out, waiting for: {}", self.what);
        pause(ASK_EVERY);
    }
}
