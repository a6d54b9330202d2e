//! The arguments of the demo, and their checks.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use zepto_core::limits::{COPIES_MAX, SYMBOLS_MAX};

use super::cluster::name_of;
use zepto_console::failure::Failure;
use zepto_console::input::InputArgs;
use zepto_console::secret::SecretArgs;

/// Maximum number of nodes on one machine.
const NODES_MAX: i64 = 64;
/// The smallest cluster that keeps a majority when one node is lost.
const KILL_NODES_MIN: u16 = 3;

/// Start a cluster here, feed it, and check every answer
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host demo
  zepto-host demo --serve
  zepto-host demo --nodes 5 --ticks 10000000 --symbols 5000 --seed 7
  zepto-host demo --input crypto-2024-08-08.csv.zst --json
  zepto-host demo --kill
  zepto-host demo --kill=pause --victim follower --json
  zepto-host demo --kill=all

Exit code 0 means that every row was acknowledged, is stored exactly once and in order, and that
every node answers exactly. With --json, the last line on standard output is one object; its
ticks_per_s and seconds cover the time from the first row sent to the last acknowledgement.

With --kill, the feed takes 10 s, and one node is killed after half of the rows. Once other nodes
take ticks for all of its partitions, the node restarts with its data directory, gets its copies
back and takes over its share. The feed continues all the time. Then every node is checked as usual.
The demo also checks the failure itself: the process ended by signal 9 (or was paused), the node was
declared DEAD, and other nodes took over its partitions.
  detection_ms  from the kill until the first surviving node shows the killed node as DEAD
  failover_ms   from the kill until every partition with a copy on the killed node has acknowledged
                a tick that was sent after the kill; partitions without such ticks do not count
  refilled_ms   from the restart until every partition has all its copies again, nothing moves, and
                the node owns its share

The nodes keep their journals in the temporary directory. With --kill=all, all of them are killed
with SIGKILL after half of the rows, and restart at once. No acknowledged tick is sent again, so the
checks prove that the journals had them. Of the three times, only refilled_ms is measured.")]
pub struct DemoArgs {
    /// Keep the nodes running with live ticks until Ctrl-C, and print the address of their web page
    #[arg(long, conflicts_with_all = ["ticks", "symbols", "input", "kill"])]
    pub serve: bool,
    /// Number of nodes
    #[arg(
        long,
        value_name = "N",
        default_value_t = 3,
        value_parser = clap::value_parser!(u16).range(1..=NODES_MAX)
    )]
    pub nodes: u16,
    /// Copies of every partition [default: 2, or 1 with a single node]
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(u8).range(1..=COPIES_MAX as i64)
    )]
    pub copies: Option<u8>,
    /// Number of ticks to generate
    #[arg(long, value_name = "N", default_value_t = 1_000_000, conflicts_with = "input")]
    pub ticks: u64,
    /// Number of symbols to generate; the first symbol gets the most ticks
    #[arg(
        long,
        value_name = "S",
        default_value_t = 1000,
        conflicts_with = "input",
        value_parser = clap::value_parser!(u32).range(1..=i64::from(SYMBOLS_MAX))
    )]
    pub symbols: u32,
    /// Seed of the generated ticks: the same seed gives the same ticks
    #[arg(long, value_name = "X", default_value_t = 1, conflicts_with = "input")]
    pub seed: u64,
    /// File to feed instead: one in any format that `feed` reads
    #[arg(long, value_name = "FILE")]
    pub input: Option<PathBuf>,
    /// Kill a node after half of the feed, or all nodes, and restart them
    #[arg(
        long,
        value_name = "HOW",
        value_enum,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "sigkill"
    )]
    pub kill: Option<Kill>,
    /// Node to kill: its name (node-2), leader (of the control log) or follower [default: the
    /// leader if it gets ticks, otherwise the node that gets the most]
    #[arg(long, value_name = "NODE", requires = "kill")]
    pub victim: Option<String>,
    /// Memory for the ticks of each node [default: 1GiB]
    #[arg(long, value_name = "SIZE")]
    pub memory: Option<String>,
    /// How nodes access each other's memory: shm or ucx [default: shm]
    #[arg(long, value_name = "shm|ucx")]
    pub transport: Option<String>,
    /// Keep the logs and data directories of the nodes, and print where they are
    #[arg(long)]
    pub keep: bool,
    /// Print the result as one JSON object on the last line; with --serve, the nodes
    #[arg(long)]
    pub json: bool,
    /// The cluster secret
    #[command(flatten)]
    pub secret: SecretArgs,
    /// How the file is read
    #[command(flatten)]
    pub reading: InputArgs,
}

/// How a node is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kill {
    /// SIGKILL: the process ends at once
    Sigkill,
    /// SIGSTOP, and SIGCONT once other nodes have taken over
    Pause,
    /// SIGKILL for all nodes, which then start from their journals
    All,
}

impl Kill {
    /// The value on the command line.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Sigkill => "sigkill",
            Self::Pause => "pause",
            Self::All => "all",
        }
    }
}

/// The node to kill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Victim {
    /// The leader if it gets ticks, otherwise the node that gets the most.
    Any,
    Leader,
    Follower,
    Named(String),
}

impl DemoArgs {
    /// The number of copies of every partition.
    pub(super) fn copies(&self) -> u8 {
        self.copies.unwrap_or(if self.nodes > 1 { 2 } else { 1 })
    }

    /// Whether all nodes are killed.
    pub(super) fn kills_all(&self) -> bool {
        self.kill == Some(Kill::All)
    }

    pub(super) fn victim(&self) -> Victim {
        match self.victim.as_deref() {
            None => Victim::Any,
            Some("leader") => Victim::Leader,
            Some("follower") => Victim::Follower,
            Some(name) => Victim::Named(name.to_owned()),
        }
    }

    /// Refuses arguments that cannot work, before anything starts.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let usage = |text: String| Err(Failure::Usage(format!("demo: {text}")));
        if u16::from(self.copies()) > self.nodes {
            return usage(format!(
                "{} nodes cannot hold {} copies; give more --nodes or fewer --copies",
                self.nodes,
                self.copies()
            ));
        }
        if self.kills_all() && self.victim.is_some() {
            return usage("--kill=all kills every node; leave out --victim".into());
        }
        let kills_one = self.kill.is_some() && !self.kills_all();
        if kills_one && (self.nodes < KILL_NODES_MIN || self.copies() < 2) {
            return usage("--kill needs at least 3 nodes and 2 copies".into());
        }
        if let Victim::Named(name) = self.victim()
            && !(0..usize::from(self.nodes)).any(|number| name_of(number) == name)
        {
            let last = name_of(usize::from(self.nodes) - 1);
            return usage(format!(
                "there is no node {name:?}; give --victim as leader, follower, or {} to {last}",
                name_of(0)
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in super::super) fn parsed(line: &[&str]) -> Result<DemoArgs, clap::Error> {
        #[derive(clap::Parser)]
        struct Line {
            #[command(flatten)]
            demo: DemoArgs,
        }
        let line = ["demo"].iter().chain(line);
        <Line as clap::Parser>::try_parse_from(line).map(|line| line.demo)
    }

    #[test]
    fn copies_default_to_two() {
        let copies = |line: &[&str]| parsed(line).unwrap().copies();
        assert_eq!(copies(&[]), 2);
        assert_eq!(copies(&["--nodes", "1"]), 1);
        assert_eq!(copies(&["--nodes", "2"]), 2);
        assert_eq!(copies(&["--copies", "3"]), 3);
        let error = parsed(&["--copies", "4"]).unwrap().check().unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert!(error.to_string().contains("3 nodes cannot hold 4 copies"), "{error}");
    }

    #[test]
    fn kill_arguments_are_checked() {
        let kill = |line: &[&str]| parsed(line).unwrap().kill;
        assert_eq!(kill(&[]), None);
        assert_eq!(kill(&["--kill"]), Some(Kill::Sigkill));
        assert_eq!(kill(&["--kill=sigkill", "--json"]), Some(Kill::Sigkill));
        assert_eq!(kill(&["--kill=pause"]), Some(Kill::Pause));
        assert!(parsed(&["--kill", "pause"]).is_err(), "the value needs an equals sign");
        assert!(parsed(&["--victim", "leader"]).is_err(), "--victim needs --kill");
        for victim in ["leader", "follower", "node-3"] {
            parsed(&["--kill", "--victim", victim]).unwrap().check().unwrap();
        }
        parsed(&["--kill=all", "--nodes", "1"]).unwrap().check().unwrap();
        for line in [
            &["--kill", "--victim", "node-4"][..],
            &["--kill", "--nodes", "2"],
            &["--kill", "--copies", "1"],
            &["--kill=all", "--victim", "leader"],
        ] {
            assert_eq!(parsed(line).unwrap().check().unwrap_err().exit_code(), 2, "{line:?}");
        }
    }
}
