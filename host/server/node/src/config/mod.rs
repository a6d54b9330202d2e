//! The configuration of a node: a TOML file, overridden by flags.
//!
//! Every field except the node's id has a default that works on one machine. An unknown key is an
//! error that names it. `--print-config` prints the effective configuration as a file.

mod cores;
mod history;
mod idle;
mod journal;
mod shards;
mod tls;

pub use cores::{CoreList, CoreListError};
pub use history::HistoryConfig;
pub use idle::IdleConfig;
pub use journal::JournalConfig;
pub use tls::{TlsConfig, TlsMode};

use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use zepto_cluster::detect::Profile;
use zepto_cluster::recovery::restore::RestorePolicy;
use zepto_control::raft::Times;
use zepto_core::limits::{
    CONFIG_BYTES_MAX, COPIES_MAX, NODE_NAME_BYTES_MAX, PARTITION_BITS_DEFAULT, PARTITION_BITS_MAX,
    PLUGINS_MAX, SEEDS_MAX, WEIGHT_MAX,
};
use zepto_core::size::Size;
use zepto_plugin::config::PluginConfig;
use zepto_transport::{AnyTransport, UCX_LIBRARY};

/// The value of `admin` that turns the admin HTTP server off.
pub const ADMIN_OFF: &str = "off";

/// A node's configuration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The node's text id, unique in the cluster. If it is empty, the host's name.
    pub node_id: String,
    /// The address to listen on: TCP for RPC, UDP for heartbeats. Port 0 picks a free port.
    pub listen: String,
    /// The address that other nodes and clients connect to. If it is empty, `listen`.
    pub advertise: String,
    /// The address of the admin HTTP server, or `off`. Port 0 picks a free port.
    pub admin: String,
    /// Members to ask for the cluster. Without seeds and discovery, the node bootstraps a new one.
    pub seeds: Vec<String>,
    /// `shm`: shared memory on one machine, RPC to other machines. `ucx`: UCX decides.
    pub transport: String,
    /// UCX's library, for the transport `ucx`: a name that the loader finds, or a path.
    pub ucx_library: String,
    /// Whether producers and subscribers may use UCX, which does not encrypt.
    pub ucx_clients: bool,
    /// Memory for ticks.
    pub memory: Size,
    /// Whether the node touches all of `memory` at its start.
    pub prefault: bool,
    /// Directory for the node's identity, its incarnation and its control log.
    pub data_dir: PathBuf,
    /// File with the cluster secret: one key, or two during a rotation. Without it there is neither
    /// authentication nor encryption.
    pub secret_file: Option<PathBuf>,
    /// File with identities and their roles. Without it, only the cluster secret is known.
    pub access_file: Option<PathBuf>,
    /// The audit log; `-` is standard output. Without it, `audit.log` in the data directory.
    pub audit_file: Option<PathBuf>,
    /// The size from which the audit log continues in a new file.
    pub audit_bytes: Size,
    /// How many full files of the audit log stay. Without it, all do.
    pub audit_keep: Option<u32>,
    /// Threads that append ticks: 1, 2, 4, 8 or 16. Without it, see [`Config::shard_count`].
    pub shards: Option<u16>,
    /// A core for each shard, on which it only spins. See [`crate::CoreSet`] for the other threads.
    pub cores: Option<CoreList>,
    /// Weight of this node's share of the partitions; 100 is normal, 0 owns nothing. Without it,
    /// the one that an operator has set, or 100.
    pub weight: Option<u16>,
    /// The zone of this node; copies are spread over zones. If it is empty, the one that an
    /// operator has set, or that discovery finds.
    pub zone: String,
    /// Allows addresses that other machines can reach without authentication.
    pub insecure_bind: bool,
    /// The users that a node without a secret serves on loopback, besides its own, its group and
    /// root.
    pub allow_users: Vec<String>,
    /// The names under which an admin port on loopback answers, besides `localhost` and addresses.
    pub allow_hosts: Vec<String>,
    /// Allows native plugins, which are trusted code.
    pub allow_native: bool,
    /// Nodes, including this one, that discovery must find before they found a new cluster.
    pub expect: Option<u16>,
    /// How long a new node looks for its cluster, in milliseconds. With discovery, or after a
    /// restart, the node looks without a limit, and logs at this interval that it is still looking.
    pub join_timeout_ms: u64,
    /// How long a stopping node waits for other nodes to take over what only it has, in
    /// milliseconds.
    pub stop_timeout_ms: u64,
    /// Settings of the whole cluster, taken from the node that bootstraps it.
    pub cluster: ClusterConfig,
    /// Failure detection.
    pub heartbeat: HeartbeatConfig,
    /// Which ticks are dropped, and when.
    pub retention: RetentionConfig,
    /// The journal, which keeps ticks on the disk.
    pub journal: JournalConfig,
    /// Ticks beyond the memory.
    pub history: HistoryConfig,
    /// Snapshots of the ticks.
    pub snapshots: SnapshotsConfig,
    /// What idle shard threads do.
    pub idle: IdleConfig,
    /// Certificates.
    #[serde(skip_serializing_if = "TlsConfig::is_off")]
    pub tls: TlsConfig,
    /// Whether the node is part of another program, whose signal handlers must not change.
    #[serde(skip)]
    pub embedded: bool,
    /// Whether the embedding program runs the shards, with [`crate::Node::take_rounds`]. If it
    /// stops doing so, the node sends no heartbeats and is declared dead.
    #[serde(skip)]
    pub polled: bool,
    /// The commit that the program was built from, if it is known. The node only reports it.
    #[serde(skip)]
    pub commit: Option<String>,
    /// Policy plugins, `.wasm` or `.so`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub plugins: Vec<PluginConfig>,
}

/// Settings that are fixed at bootstrap.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ClusterConfig {
    /// The cluster has 2^bits partitions.
    pub partition_bits: u8,
    /// Declared copies of every partition: 1 to 4. A tick is acknowledged once this many nodes have
    /// it. By default there is one, and there are two once the cluster has a second node.
    pub copies: Option<u8>,
}

/// Failure detection.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HeartbeatConfig {
    /// The times of the failure detector.
    pub profile: ProfileName,
}

/// The two profiles of the failure detector.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProfileName {
    /// 1 s, suspect after 3 s, dead after 10 s.
    #[default]
    Default,
    /// 200 ms, suspect after 800 ms, dead after 2 s.
    Fast,
}

/// Which ticks are dropped to make room. By default none: ticks beyond the memory are refused.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RetentionConfig {
    /// Number of newest ticks kept per symbol.
    pub ticks_per_symbol: Option<u64>,
    /// Bytes kept on this node; the oldest ticks are dropped first.
    pub bytes: Option<Size>,
    /// Maximum age of ticks by event time, in milliseconds.
    pub age_ms: Option<u64>,
}

/// Snapshots. All nodes should have the same settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SnapshotsConfig {
    /// The base directory, which nodes may share. If it is missing, `snapshots` in the data
    /// directory. If it is given, the last nodes that stop write their ticks there.
    pub dir: Option<PathBuf>,
    /// The directories in and below which `snapshot create --dir` may write, beside the base
    /// directory. If it is missing, all. The data directory is never among them.
    pub allowed_dirs: Option<Vec<PathBuf>>,
    /// Minutes between two snapshots that the cluster makes by itself.
    pub every_minutes: Option<u32>,
    /// Number of scheduled snapshots that are kept.
    pub keep: Option<u32>,
    /// Bytes that each node writes per second at most.
    pub bytes_per_s: Option<Size>,
    /// What is restored automatically after the cluster has lost ticks. `stopped`: what the nodes
    /// wrote when they were stopped. `latest`: also the newest other snapshot, and into a new
    /// cluster. `never`: nothing.
    pub restore: RestorePolicy,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            node_id: String::new(),
            listen: "127.0.0.1:9000".into(),
            advertise: String::new(),
            admin: ADMIN_OFF.into(),
            seeds: Vec::new(),
            transport: "shm".into(),
            ucx_library: UCX_LIBRARY.into(),
            ucx_clients: false,
            memory: Size(1 << 30),
            prefault: false,
            data_dir: PathBuf::new(),
            secret_file: None,
            access_file: None,
            audit_file: None,
            audit_bytes: Size(64 << 20),
            audit_keep: None,
            shards: None,
            cores: None,
            weight: None,
            zone: String::new(),
            insecure_bind: false,
            allow_users: Vec::new(),
            allow_hosts: Vec::new(),
            allow_native: false,
            expect: None,
            join_timeout_ms: 10_000,
            stop_timeout_ms: 600_000,
            cluster: ClusterConfig::default(),
            heartbeat: HeartbeatConfig::default(),
            retention: RetentionConfig::default(),
            journal: JournalConfig::default(),
            history: HistoryConfig::default(),
            snapshots: SnapshotsConfig::default(),
            idle: IdleConfig::default(),
            tls: TlsConfig::default(),
            embedded: false,
            polled: false,
            commit: None,
            plugins: Vec::new(),
        }
    }
}

impl Default for ClusterConfig {
    fn default() -> Self {
        Self { partition_bits: PARTITION_BITS_DEFAULT, copies: None }
    }
}

impl ProfileName {
    /// The times of consensus for this profile.
    pub const fn times(self) -> Times {
        match self {
            Self::Default => Times::DEFAULT,
            Self::Fast => Times::FAST,
        }
    }

    /// The times of the failure detector for this profile.
    pub const fn profile(self) -> Profile {
        match self {
            Self::Default => Profile::DEFAULT,
            Self::Fast => Profile::FAST,
        }
    }
}

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("{}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The file is not a configuration: invalid TOML, an unknown key, or a value of the wrong type.
    #[error("{}: {text}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The line and the reason.
        text: String,
    },
    /// A value is not allowed.
    #[error("{key}: {text}")]
    Value {
        /// The key.
        key: &'static str,
        /// What is wrong, and what to do.
        text: String,
    },
}

/// A text is not TOML, or has a key or a type that no configuration has.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.to_string().trim_end())]
pub struct SyntaxError(toml::de::Error);

impl Config {
    /// Reads a file.
    ///
    /// # Errors
    /// The file cannot be read, is too large, or is not a configuration.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let unreadable = |source| ConfigError::Unreadable { path: path.into(), source };
        let bytes = std::fs::metadata(path).map_err(unreadable)?.len();
        if bytes > CONFIG_BYTES_MAX {
            let text = format!("the file has {bytes} bytes, the limit is {CONFIG_BYTES_MAX}");
            return Err(ConfigError::Malformed { path: path.into(), text });
        }
        let text = std::fs::read_to_string(path).map_err(unreadable)?;
        Self::parse(&text)
            .map_err(|error| ConfigError::Malformed { path: path.into(), text: error.to_string() })
    }

    /// Parses text.
    ///
    /// # Errors
    /// The line and the reason.
    pub fn parse(text: &str) -> Result<Self, SyntaxError> {
        toml::from_str(text).map_err(SyntaxError)
    }

    /// The configuration in the format of the file.
    pub fn print(&self) -> String {
        // Only a map whose keys are not strings could fail, and there is none.
        toml::to_string(self).unwrap_or_default()
    }

    /// Checks every value, and the combinations.
    ///
    /// # Errors
    /// The first key that is wrong, and what to do.
    pub fn check(&self) -> Result<(), ConfigError> {
        check_name("node_id", &self.node_id, 1)?;
        check_name("zone", &self.zone, 0)?;
        check_address("listen", &self.listen)?;
        if !self.advertise.is_empty() {
            check_address("advertise", &self.advertise)?;
        }
        if self.admin != ADMIN_OFF {
            check_address("admin", &self.admin)?;
        }
        for seed in &self.seeds {
            check_address("seeds", seed)?;
        }
        value("seeds", self.seeds.len() <= SEEDS_MAX, || format!("at most {SEEDS_MAX}"))?;
        self.check_transport()?;
        self.check_plugins()?;
        self.check_shards()?;
        self.check_journal()?;
        self.check_history()?;
        self.check_access()?;
        let weight = self.weight.unwrap_or_default();
        value("weight", weight <= WEIGHT_MAX, || format!("0 to {WEIGHT_MAX}"))?;
        let bits = self.cluster.partition_bits;
        value("cluster.partition_bits", (1..=PARTITION_BITS_MAX).contains(&bits), || {
            format!("1 to {PARTITION_BITS_MAX}")
        })?;
        let copies = self.cluster.copies.is_none_or(|n| (1..=COPIES_MAX).contains(&usize::from(n)));
        value("cluster.copies", copies, || format!("1 to {COPIES_MAX}"))?;
        let snapshots = &self.snapshots;
        value("snapshots.every_minutes", snapshots.every_minutes != Some(0), || {
            "1 or more".into()
        })?;
        value("snapshots.keep", snapshots.keep != Some(0), || "1 or more".into())?;
        let limit = snapshots.bytes_per_s.is_none_or(|limit| limit.0 >= 1 << 20);
        value("snapshots.bytes_per_s", limit, || "at least 1MiB".into())?;
        value("memory", self.memory.0 >= 1 << 20, || "at least 1MiB".into())?;
        value("join_timeout_ms", self.join_timeout_ms > 0, || "more than 0".into())?;
        self.idle.check()
    }

    /// The base directory of snapshots.
    pub fn snapshot_dir(&self) -> PathBuf {
        self.snapshots.dir.clone().unwrap_or_else(|| self.data_dir.join("snapshots"))
    }

    fn check_plugins(&self) -> Result<(), ConfigError> {
        value("plugins", self.plugins.len() <= PLUGINS_MAX, || format!("at most {PLUGINS_MAX}"))?;
        for (index, plugin) in self.plugins.iter().enumerate() {
            plugin
                .check()
                .map_err(|error| ConfigError::Value { key: "plugins", text: error.to_string() })?;
            let name = plugin.called();
            let twice = self.plugins.iter().take(index).any(|other| other.called() == name);
            value("plugins", !twice, || {
                format!("two plugins have the name {name:?}; rename one: --plugin NAME=FILE")
            })?;
        }
        value("expect", self.expect != Some(0), || "1 or more".into())?;
        value("expect", self.expect.is_none() || !self.plugins.is_empty(), || {
            "only a discovery plugin finds nodes: give --plugin, or remove --expect".into()
        })
    }

    fn check_transport(&self) -> Result<(), ConfigError> {
        value("ucx_clients", !self.ucx_clients || self.transport == AnyTransport::UCX, || {
            "it needs the transport \"ucx\"".into()
        })?;
        let names = AnyTransport::NAMES;
        value("transport", names.contains(&self.transport.as_str()), || {
            format!("unknown transport {:?}; choose {}", self.transport, names.join(" or "))
        })
    }
}

fn value(key: &'static str, holds: bool, text: impl FnOnce() -> String) -> Result<(), ConfigError> {
    if holds { Ok(()) } else { Err(ConfigError::Value { key, text: text() }) }
}

fn check_name(key: &'static str, name: &str, min: usize) -> Result<(), ConfigError> {
    let length = (min..=NODE_NAME_BYTES_MAX).contains(&name.len());
    value(key, length, || {
        format!("{min} to {NODE_NAME_BYTES_MAX} bytes, {name:?} has {}", name.len())
    })?;
    let plain = name.chars().all(|c| !c.is_whitespace() && !c.is_control());
    value(key, plain, || format!("{name:?} has white space or control characters"))
}

/// Checks for `host:port`, with IPv6 addresses in brackets.
fn check_address(key: &'static str, address: &str) -> Result<(), ConfigError> {
    let split = address.rsplit_once(':');
    let port = split.and_then(|(_, port)| port.parse::<u16>().ok());
    let host = split.map_or("", |(host, _)| host);
    let bracketed = host.starts_with('[') && host.ends_with(']');
    let valid = port.is_some() && !host.is_empty() && (bracketed || !host.contains(':'));
    value(key, valid, || {
        format!("{address:?} is not host:port (an IPv6 address goes in brackets: [::1]:9000)")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn valid_config() -> Config {
        Config { node_id: "a".into(), ..Config::default() }
    }

    #[test]
    fn printed_config_parses_back_equal() {
        let config = Config {
            seeds: vec!["h:1".into(), "[::1]:2".into()],
            cores: "4,2".parse().ok(),
            retention: RetentionConfig { bytes: Some(Size(5 << 30)), ..Default::default() },
            ..valid_config()
        };
        assert_eq!(Config::parse(&config.print()), Ok(config));
        assert!(valid_config().check().is_ok());
    }

    #[test]
    fn unknown_key_is_named_with_line() {
        let error = Config::parse("node_id = \"a\"\nlissten = \"x\"\n").unwrap_err().to_string();
        assert!(error.contains("lissten") && error.contains("line 2"), "{error}");
        let nested = Config::parse("[heartbeat]\nprofil = \"fast\"\n").unwrap_err().to_string();
        assert!(nested.contains("profil"), "{nested}");
    }

    #[test]
    fn invalid_value_is_reported_with_key() {
        type Change = fn(&mut Config);
        let cases: [(&str, Change); 18] = [
            ("node_id", |c| c.node_id.clear()),
            ("node_id", |c| c.node_id = "a b".into()),
            ("listen", |c| c.listen = "9000".into()),
            ("listen", |c| c.listen = "::1:9000".into()),
            ("advertise", |c| c.advertise = "host".into()),
            ("admin", |c| c.admin = "on".into()),
            ("seeds", |c| c.seeds = vec!["host:99999".into()]),
            ("ucx_clients", |c| c.ucx_clients = true),
            ("transport", |c| c.transport = "tcp".into()),
            ("plugins", |c| c.plugins = vec![PluginConfig::of("a b".into(), "k8s.wasm".into())]),
            ("plugins", |c| {
                c.plugins = vec![PluginConfig::of("a".into(), "k8s.wasm".into()); 2];
            }),
            ("expect", |c| c.expect = Some(0)),
            ("expect", |c| c.expect = Some(3)),
            ("shards", |c| c.shards = Some(3)),
            ("idle.spins", |c| {
                c.idle.spins = Some(64);
                c.idle.spin_us = 5;
            }),
            ("weight", |c| c.weight = Some(1001)),
            ("cluster.copies", |c| c.cluster.copies = Some(5)),
            ("memory", |c| c.memory = Size(1)),
        ];
        for (key, change) in cases {
            let mut config = valid_config();
            change(&mut config);
            let error = config.check().unwrap_err().to_string();
            assert!(error.starts_with(key), "{key}: {error}");
        }
    }
}
