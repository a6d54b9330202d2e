//! The nodes of the demo: `zepto-host` processes that never outlive the demo.
//!
//! Each node stops when its standard input ends, which also happens if the demo is killed. The
//! kernel then resumes a paused node, because its process group has lost its parent. Each node has
//! its own process group, so that Ctrl-C reaches only the demo, which stops the nodes. A node that
//! does not start or stop in time is killed by its id.

use core::time::Duration;
use std::fs::OpenOptions;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{Instant, sleep, timeout};

use super::args::DemoArgs;
use super::node::Node;
use zepto_console::failure::Failure;
use zepto_console::launch::{Announcement, log_tail, node_command};
use zepto_console::remark;
use zepto_core::lock::Lock;

/// Time for a node to compile its plugin and serve, on a slow and busy machine.
const START_WITHIN: Duration = Duration::from_secs(120);
/// Time for a node to end after it closed its output.
const END_WITHIN: Duration = Duration::from_secs(10);
/// Time for a signal to take effect.
pub(super) const SIGNAL_WITHIN: Duration = Duration::from_secs(5);
/// Time between two checks of the child processes.
const WATCH_EVERY: Duration = Duration::from_millis(50);
/// The same during a measurement.
const MEASURE_EVERY: Duration = Duration::from_millis(2);
/// The address of a node that chooses its port.
const ANY_PORT: &str = "127.0.0.1:0";
/// The variable with the folder in which nodes share compiled plugins.
const PLUGIN_CACHE: &str = "ZEPTO_PLUGIN_CACHE";

/// The nodes, and the directory with their logs and data.
#[derive(Debug)]
pub(super) struct Cluster {
    dir: TempDir,
    /// Never locked across an `await`.
    nodes: Mutex<Vec<Node>>,
    memory: Option<String>,
    transport: Option<String>,
    secret_file: Option<PathBuf>,
    copies: u8,
    has_pages: bool,
}

/// Name and address of a node.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) name: String,
    /// Empty until the node serves.
    pub(super) address: String,
}

/// The name of a node by its number, from zero.
pub(super) fn name_of(number: usize) -> String {
    format!("node-{}", number + 1)
}

impl Cluster {
    /// Creates a directory, but no nodes yet.
    pub(super) fn new(args: &DemoArgs) -> Result<Self, Failure> {
        let dir = tempfile::Builder::new().prefix("zepto-demo-").tempdir();
        let dir = dir.map_err(|error| Failure::failed("no temporary directory", error))?;
        Ok(Self {
            dir,
            nodes: Mutex::default(),
            memory: args.memory.clone(),
            transport: args.transport.clone(),
            secret_file: args.secret.secret_file.clone(),
            copies: args.copies(),
            has_pages: args.serve,
        })
    }

    fn nodes(&self) -> MutexGuard<'_, Vec<Node>> {
        self.nodes.locked()
    }

    /// The names and addresses of the nodes, in the order of their first start.
    pub(super) fn members(&self) -> Vec<Member> {
        self.nodes()
            .iter()
            .map(|node| Member { name: node.name.clone(), address: node.address.clone() })
            .collect()
    }

    /// The addresses of the nodes, in the same order.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.nodes().iter().map(|node| node.address.clone()).collect()
    }

    /// Calls `act` with a node. `None` if there is no such node.
    pub(super) fn with<T>(&self, name: &str, act: impl FnOnce(&mut Node) -> T) -> Option<T> {
        self.nodes().iter_mut().find(|node| node.name == name).map(act)
    }

    /// Starts the next node. Its discovery knows the earlier nodes. The first node founds the
    /// cluster, and the others join.
    pub(super) async fn start_node(&self) -> Result<(), Failure> {
        let others = self.members();
        let name = name_of(others.len());
        let (mut child, log) = self.spawn(&name, ANY_PORT, &others)?;
        let output = child.stdout.take();
        let node = Node {
            name: name.clone(),
            address: String::new(),
            admin: None,
            child,
            log,
            is_victim: false,
        };
        self.nodes().push(node);
        self.await_serving(&name, output).await
    }

    /// Sends a signal to a node, whose end is no failure from then on.
    pub(super) fn signal(&self, name: &str, signal: Signal) -> Result<(), Failure> {
        let sent = self.with(name, |node| {
            node.is_victim = true;
            node.signal(signal)
        });
        sent.ok_or_else(|| Failure::failed("demo", format!("there is no node {name}")))?
    }

    /// Kills nodes at the same time, and checks that they have ended by signal 9.
    pub(super) async fn kill(&self, names: &[String]) -> Result<(), Failure> {
        names.iter().try_for_each(|name| self.signal(name, Signal::KILL))?;
        for name in names {
            let status = self.exit_of(name, SIGNAL_WITHIN).await;
            if status.and_then(|status| status.signal()) != Some(Signal::KILL.as_raw()) {
                let why = format!("{name} did not end by signal 9: {status:?}");
                return Err(Failure::failed("demo", why));
            }
        }
        Ok(())
    }

    /// Restarts a node that has ended, with its data directory.
    pub(super) async fn restart(&self, name: &str) -> Result<(), Failure> {
        let output = self.respawn(name, ANY_PORT, self.members())?;
        self.await_serving(name, output).await
    }

    /// Restarts a node at its old address. It does not wait until the node serves, which may need
    /// others that are still down.
    pub(super) fn restart_in_place(&self, name: &str, address: String) -> Result<(), Failure> {
        let output = self.respawn(name, &address, self.members())?;
        self.with(name, |node| {
            node.address = address;
            // The pipe stays open, because the node fails if it cannot print its announcement.
            node.child.stdout = output;
        });
        Ok(())
    }

    /// Restarts all nodes after they have ended, at the addresses that the producer knows. None
    /// serves before a majority runs.
    pub(super) async fn restart_all(&self) -> Result<(), Failure> {
        let members = self.members();
        let respawn =
            |Member { name, address }: &Member| self.respawn(name, address, members.clone());
        let outputs = members.iter().map(respawn).collect::<Result<Vec<_>, _>>()?;
        for (Member { name, .. }, output) in members.iter().zip(outputs) {
            self.await_serving(name, output).await?;
        }
        Ok(())
    }

    /// Replaces the process of a node that has ended, and returns the output of the new one.
    fn respawn(
        &self,
        name: &str,
        listen: &str,
        mut others: Vec<Member>,
    ) -> Result<Option<ChildStdout>, Failure> {
        others.retain(|other| other.name != name);
        let (mut child, _) = self.spawn(name, listen, &others)?;
        let output = child.stdout.take();
        self.with(name, |node| {
            node.address.clear();
            node.child = child;
            node.is_victim = false;
        });
        Ok(output)
    }

    async fn await_serving(&self, name: &str, out: Option<ChildStdout>) -> Result<(), Failure> {
        let doing = format!("cannot start {name}");
        let out = out.ok_or_else(|| Failure::failed(&doing, "no pipe"))?;
        let line = match timeout(START_WITHIN, BufReader::new(out).lines().next_line()).await {
            Ok(Ok(Some(line))) => line,
            // A node that closes its output has ended, or is about to end.
            Ok(_) => {
                let status = self.exit_of(name, END_WITHIN).await;
                let ended = self.with(name, |node| node.ended(status.map(Ok)));
                return Err(ended.unwrap_or_else(|| Failure::failed(&doing, "the node is gone")));
            }
            Err(_) => {
                let why = format!("it does not serve after {} s", START_WITHIN.as_secs());
                return Err(Failure::failed(&doing, why + &log_tail(&self.log_of(name))));
            }
        };
        let announcement: Announcement = serde_json::from_str(&line)
            .map_err(|error| Failure::failed(&doing, format!("it announced {line:?}: {error}")))?;
        self.with(name, |node| {
            node.address = announcement.address;
            node.admin = announcement.admin;
        });
        Ok(())
    }

    pub(super) fn log_of(&self, name: &str) -> PathBuf {
        self.dir.path().join(format!("{name}.log"))
    }

    fn spawn(
        &self,
        name: &str,
        listen: &str,
        others: &[Member],
    ) -> Result<(Child, PathBuf), Failure> {
        let log = self.log_of(name);
        let child = self.spawn_logging(name, listen, others, &log);
        let child = child.map_err(|e| Failure::failed(&format!("cannot start {name}"), e));
        Ok((child?, log))
    }

    fn spawn_logging(
        &self,
        name: &str,
        listen: &str,
        others: &[Member],
        log: &Path,
    ) -> std::io::Result<Child> {
        let program = std::env::current_exe()?;
        let data_dir = self.dir.path().join(name);
        let command = node_command(&program, name, listen, &data_dir, &[]);
        let mut command = Command::from(command);
        command.args(["--profile", "fast", "--log", "info", "--copies", &self.copies.to_string()]);
        // The nodes share this machine, and each would choose shards for all of its cores.
        command.args(["--shards", "1"]);
        command.args(["--journal", "on"]);
        if self.has_pages {
            let earlier = self.with(name, |node| node.admin.clone()).flatten();
            command.args(["--admin", earlier.as_deref().unwrap_or(ANY_PORT)]);
        }
        if let Some(memory) = &self.memory {
            command.args(["--memory", memory]);
        }
        if let Some(transport) = &self.transport {
            command.args(["--transport", transport]);
        }
        if let Some(file) = &self.secret_file {
            command.arg("--secret-file").arg(file);
        }
        let nodes = others.iter().map(|other| json!({"id": other.name, "address": other.address}));
        let nodes = json!({"nodes": nodes.collect::<Vec<_>>()});
        command.args(["--plugin", "static.wasm", "--expect", "1"]);
        command.args(["--plugin-config", &format!("static={nodes}")]);
        // Only the first node compiles the plugin.
        if std::env::var_os(PLUGIN_CACHE).is_none() {
            command.env(PLUGIN_CACHE, self.dir.path());
        }
        let log = OpenOptions::new().append(true).create(true).open(log)?;
        command.env_remove("ZEPTO_LOG").process_group(0).kill_on_drop(true);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        command.spawn()
    }

    /// Waits until a node ends unexpectedly, and returns its failure.
    pub(super) async fn first_exit(&self) -> Failure {
        loop {
            for node in self.nodes().iter_mut().filter(|node| !node.is_victim) {
                match node.exit() {
                    Ok(None) => {}
                    Ok(Some(status)) => return node.ended(Some(Ok(status))),
                    Err(error) => return node.ended(Some(Err(error))),
                }
            }
            sleep(WATCH_EVERY).await;
        }
    }

    /// Waits until a node has ended. `None` if it still runs after `within`.
    pub(super) async fn exit_of(&self, name: &str, within: Duration) -> Option<ExitStatus> {
        let until = Instant::now() + within;
        loop {
            let exit = self.with(name, |node| node.exit().ok().flatten()).flatten();
            if exit.is_some() || Instant::now() >= until {
                return exit;
            }
            sleep(MEASURE_EVERY).await;
        }
    }

    /// Waits until the process of a node is stopped. False if it is not stopped after `within`.
    pub(super) async fn wait_paused(&self, name: &str, within: Duration) -> bool {
        let until = Instant::now() + within;
        loop {
            let is_paused = self.with(name, |node| node.is_paused()) == Some(true);
            if is_paused || Instant::now() >= until {
                return is_paused;
            }
            sleep(MEASURE_EVERY).await;
        }
    }

    /// Stops all nodes at the same time, and removes the directory unless `keep` is set. The last
    /// nodes find no majority to announce their shutdown to, and do not wait long for it. Returns
    /// the failures of nodes that did not stop by themselves.
    pub(super) async fn stop(self, keep: bool) -> Vec<Failure> {
        let Self { dir, nodes, .. } = self;
        let mut failures = Vec::new();
        let mut stopping = tokio::task::JoinSet::new();
        for node in nodes.into_inner().unwrap_or_else(PoisonError::into_inner) {
            stopping.spawn(node.stop());
        }
        while let Some(stopped) = stopping.join_next().await {
            match stopped {
                Ok(stopped) => failures.extend(stopped.err()),
                Err(error) => failures.push(Failure::failed("stopping a node", error)),
            }
        }
        if keep {
            remark!("kept {}", dir.keep().display());
        } else if let Err(error) = dir.close() {
            failures.push(Failure::failed("cannot remove the temporary directory", error));
        }
        failures
    }
}
