//! Clusters of nodes on this machine, started as the README does.

use super::process::{Ended, Process, zepto_host};
use super::{Host, LONG, eventually};
use core::time::Duration;
use serde_json::Value;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The arguments for as many partitions as a cluster has by default.
pub const ALL_PARTITIONS: [&str; 2] = ["--partition-bits", "12"];

/// A cluster. Dropping it kills its nodes and removes their data directories.
#[derive(Debug)]
pub struct Cluster {
    /// The nodes; the first founded the cluster.
    pub nodes: Vec<Host>,
    /// Declared after the nodes, so that it is dropped after them.
    directory: TempDir,
    more: Vec<String>,
}

impl Cluster {
    /// Three nodes a, b and c, each with a third of the partitions and the arguments in `more`.
    #[track_caller]
    pub fn start(more: &[&str]) -> Self {
        Self::of(&["a", "b", "c"], more)
    }

    /// Two nodes a and b, each with half of the partitions.
    #[track_caller]
    pub fn pair(more: &[&str]) -> Self {
        Self::of(&["a", "b"], more)
    }

    /// Nodes with these names; the first founds the cluster. It has 16 partitions, which cost a
    /// third of the time, unless `more` has another number, such as [`ALL_PARTITIONS`].
    #[track_caller]
    pub fn of(names: &[&str], more: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let few = ["--partition-bits", "4"];
        let few = few.iter().filter(|_| !more.contains(&ALL_PARTITIONS[0]));
        let more = more.iter().chain(few).map(|&argument| argument.to_owned()).collect();
        let mut cluster = Self { nodes: Vec::new(), directory, more };
        for name in names {
            let host = cluster.node(name);
            cluster.nodes.push(host);
        }
        cluster.wait_balanced(names.len());
        cluster
    }

    /// Three nodes that detect a failure within seconds.
    #[track_caller]
    pub fn fast() -> Self {
        Self::start(&["--profile", "fast"])
    }

    /// The same with [`ALL_PARTITIONS`].
    #[track_caller]
    pub fn wide() -> Self {
        Self::start(&[["--profile", "fast"], ALL_PARTITIONS].concat())
    }

    /// Three nodes with one copy of each partition that detect a failure within seconds.
    #[track_caller]
    pub fn one_copy_fast() -> Self {
        Self::start(&["--profile", "fast", "--copies", "1"])
    }

    /// The data directory of a node.
    pub fn data_dir(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// A directory for the files of a test.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Starts a node on its data directory, with the running nodes as seeds.
    #[track_caller]
    pub fn node(&self, name: &str) -> Host {
        let seeds: Vec<&str> = self.nodes.iter().map(|node| node.address.as_str()).collect();
        let more: Vec<&str> = self.more.iter().map(String::as_str).collect();
        Host::start(name, &self.data_dir(name), &seeds, &more)
    }

    /// Removes a node from the list, so that a test can kill or stop it.
    #[track_caller]
    pub fn take(&mut self, name: &str) -> Host {
        let place = self.nodes.iter().position(|node| node.name == name);
        self.nodes.remove(place.expect("a node of the cluster"))
    }

    /// The node with this name.
    #[track_caller]
    pub fn get(&self, name: &str) -> &Host {
        self.nodes.iter().find(|node| node.name == name).expect("a node of the cluster")
    }

    /// Calls [`wait_balanced`] for every node.
    #[track_caller]
    pub fn wait_balanced(&self, members: usize) {
        for node in &self.nodes {
            wait_balanced(node, members);
        }
    }

    /// Feeds a file through the first node and waits for the end.
    #[track_caller]
    pub fn feed(&self, file: &Path, more: &[&str]) -> Ended {
        self.start_feed(file, more).wait(LONG)
    }

    /// Starts to feed a file through the first node.
    #[track_caller]
    pub fn start_feed(&self, file: &Path, more: &[&str]) -> Process {
        let to = &self.nodes.first().expect("a node").address;
        let mut command = zepto_host(["feed", "--to", to, "--json"]);
        command.args(more).arg(file);
        Process::spawn(command)
    }

    /// Waits until `node` sees a member in a state of the control log.
    #[track_caller]
    pub fn wait_state(&self, node: &str, member: &str, state: &str, limit: Duration) -> Value {
        let node = self.get(node);
        eventually(&format!("{} sees {member} as {state}", node.name), limit, || {
            node.member(member).filter(|member| member["state"] == state)
        })
    }
}

/// Waits until a node sees this many active members, each with a fair share of the partitions,
/// every partition with all its copies, and enough voters to lose one.
///
/// Copies are filled at a low priority. On a busy machine, those of ten million ticks take up to a
/// minute.
#[track_caller]
pub fn wait_balanced(node: &Host, members: usize) {
    eventually(&format!("{} sees {members} members with partitions", node.name), LONG, || {
        let status = node.status();
        let votes = status["log"]["voters"].as_u64()?;
        let is_settled = status["short_of_copies"] == 0 && status["moving"] == 0;
        let wanted = [1, 1, 1, 3, 3, 5][members.min(5)];
        if !is_settled || votes < wanted {
            return None;
        }
        let fair = status["partitions"].as_u64()? / members as u64 / 2;
        let all = status["members"].as_array()?.iter();
        let active = all.filter(|member| member["state"] == "ACTIVE");
        let holding = active.filter(|member| member["partitions"].as_u64() > Some(fair));
        (holding.count() == members).then_some(())
    });
}
