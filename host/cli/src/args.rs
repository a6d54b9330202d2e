//! The command line of `zepto-host`: the flags of a node, and the other commands.

use crate::doctor::{self, DoctorArgs};
use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;
use core::time::Duration;
use std::path::PathBuf;
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::secret::SecretArgs;
use zepto_core::size::Size;
use zepto_host::command::Command as Tool;
use zepto_host::plugin::PluginFlags;
use zepto_node::config::{Config, CoreList, ProfileName, TlsMode};
use zepto_node::plugins::preset::{self, Environment};

/// A cluster host with WebAssembly plugins that keeps market ticks
#[derive(Debug, Parser)]
#[command(
    name = "zepto-host",
    version = env!("BUILT_VERSION"),
    args_conflicts_with_subcommands = true,
    // It has no list of flags: those of a node would fill three screens.
    help_template = "\
Usage: zepto-host [COMMAND] [FLAGS], for a cluster that keeps market ticks
{subcommands}
Example: zepto-host query vwap ES --at HOST:PORT ($ZEPTO_AT, or 127.0.0.1:9000)
"
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<Command>,
    #[command(flatten)]
    pub run: RunArgs,
    /// Minimum log level: error, warn, info, debug, or a filter per module
    #[arg(long, value_name = "LEVEL", env = "ZEPTO_LOG", global = true)]
    pub log: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    Run(Box<RunArgs>),
    /// Check this machine for a node with the same flags
    #[command(after_help = doctor::HELP)]
    Doctor(Box<DoctorArgs>),
    #[command(flatten)]
    Tool(Box<Tool>),
    /// Print a shell completion script
    #[command(after_help = "Example:\n  source <(zepto-host completions bash)")]
    Completions {
        /// bash, zsh, fish, elvish or powershell
        shell: Shell,
    },
}

/// Run a node, also without a command; `run --help` has its flags
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host --node-id a                                 the first node of a new cluster
  zepto-host --node-id b --listen 127.0.0.1:9001 --seed 127.0.0.1:9000
  zepto-host --plugin k8s.wasm                           find other nodes in Kubernetes
  zepto-host --plugin gossip.wasm --seed 10.0.0.1:9000   find other nodes by gossip
  zepto-host run --config node.toml --memory 8GiB --print-config

SIGINT and SIGTERM shut the node down cleanly, with exit code 0: first, other nodes take over its
partitions. A second signal ends the wait for other nodes, and the next one ends the process at once.")]
pub struct RunArgs {
    /// Configuration file in TOML; flags override it
    #[arg(long, value_name = "FILE.toml")]
    config: Option<PathBuf>,
    /// Name of the node, unique in the cluster [default: the host name]
    #[arg(long, value_name = "NAME")]
    node_id: Option<String>,
    /// Address to listen on, TCP and UDP [default: 127.0.0.1:9000]
    #[arg(long, value_name = "ADDR")]
    listen: Option<String>,
    /// Address that other nodes connect to [default: the listen address]
    #[arg(long, value_name = "ADDR")]
    advertise: Option<String>,
    /// Address of the web page and of /metrics, /healthz, /readyz and /status, such as
    /// 127.0.0.1:9900, or off [default: off]
    #[arg(long, value_name = "ADDR")]
    admin: Option<String>,
    /// Address of a member; may be repeated. Without a seed, the node founds a new cluster
    #[arg(long, value_name = "ADDR", num_args = 1..)]
    seed: Vec<String>,
    /// How nodes access each other's memory: shm (on one machine) or ucx (also over a network;
    /// needs libucx0) [default: shm]
    #[arg(long, value_name = "shm|ucx", env = "ZEPTO_TRANSPORT")]
    transport: Option<String>,
    /// Name or path of the UCX library [default: libucp.so.0]
    #[arg(long, value_name = "FILE")]
    ucx_library: Option<String>,
    /// Let producers and subscribers use UCX, which does not encrypt
    #[arg(long)]
    ucx_clients: bool,
    /// Memory for ticks, such as 512MiB [default: 1GiB]
    #[arg(long, value_name = "SIZE")]
    memory: Option<Size>,
    /// Touch all of --memory at the start, so that ticks take no page fault
    #[arg(long)]
    prefault: bool,
    /// Directory for the identity of the node, the control log and the journal [default:
    /// zepto-data/<node-id>]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Whether a new cluster keeps its ticks on disk, so that they survive a crash of all nodes.
    /// It matters only to the node that founds the cluster [default: on]
    #[arg(long, value_name = "on|off", env = "ZEPTO_JOURNAL", value_parser = ["on", "off"])]
    #[arg(hide_possible_values = true)]
    journal: Option<String>,
    /// Whether a new cluster keeps ticks beyond --memory on disk. It matters only to the node that
    /// founds the cluster [default: on, unless it has no journal or has [retention]]
    #[arg(long, value_name = "on|off", env = "ZEPTO_HISTORY", value_parser = ["on", "off"])]
    #[arg(hide_possible_values = true)]
    history: Option<String>,
    /// The cluster secret
    #[command(flatten)]
    secret: SecretArgs,
    /// Plugins
    #[command(flatten)]
    plugins: PluginFlags,
    /// Number of threads that append ticks: 1, 2, 4, 8 or 16 [default: 1 to 4, by cores and memory]
    #[arg(long, value_name = "N")]
    shards: Option<u16>,
    /// Run one shard on each of these cores, such as 2,3 or 2-5. The shards never sleep, and all
    /// other threads keep off their cores
    #[arg(long, value_name = "LIST")]
    cores: Option<CoreList>,
    /// Weight of the node: 100 is the ordinary share of the partitions, 0 owns nothing [default:
    /// what an operator has set, or 100]
    #[arg(long, value_name = "N")]
    weight: Option<u16>,
    /// Failure zone [default: what an operator has set, or discovery finds]
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,
    /// File with identities and their roles, as `zepto-host access add` writes it
    #[arg(long, value_name = "FILE")]
    access_file: Option<PathBuf>,
    /// The audit log of a node with an access file; - is standard output [default: audit.log in the
    /// data directory]
    #[arg(long, value_name = "FILE")]
    audit_file: Option<PathBuf>,
    /// Certificate of the node in PEM; the admin server then has TLS and a login
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE")]
    tls_key: Option<PathBuf>,
    /// Authorities of clients and nodes; requests and lanes may then use mutual TLS
    #[arg(long, value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Revocation lists of these authorities, in PEM or DER
    #[arg(long, value_name = "FILE")]
    tls_crl: Option<PathBuf>,
    /// Whether the node only accepts TLS beside keys, also connects with it, or requires it
    /// [default: accept]
    #[arg(long, value_name = "MODE", value_parser = ["accept", "connect", "require"])]
    tls_mode: Option<String>,
    /// Allow other machines to connect although there is no cluster secret
    #[arg(long)]
    insecure_bind: bool,
    /// Without a secret, serve this user of the machine besides the node's own, its group and root:
    /// a name, a number, @GROUP, or '*'; may be repeated
    #[arg(long, value_name = "USER")]
    allow_user: Vec<String>,
    /// Name under which an admin port on loopback answers, besides localhost and addresses; may be
    /// repeated
    #[arg(long, value_name = "NAME")]
    allow_host: Vec<String>,
    /// How long a node that is not in a cluster yet tries to reach a seed
    #[arg(long, value_name = "MS")]
    join_timeout_ms: Option<u64>,
    /// How long a node that shuts down waits for other nodes to take over its partitions, such as
    /// 90s or 20m [default: 10m]
    #[arg(long, value_name = "LENGTH", value_parser = parse_wait)]
    stop_timeout: Option<Duration>,
    /// Failure detector: default (dead after 10 s) or fast (dead after 2 s)
    #[arg(long, value_parser = ["default", "fast"])]
    profile: Option<String>,
    /// A new cluster has 2^BITS partitions [default: 12]
    #[arg(long, value_name = "BITS")]
    partition_bits: Option<u8>,
    /// Copies of every partition in a new cluster: 1 to 4. A tick is acknowledged once that many
    /// nodes have it [default: 1, and 2 from the second node on]
    #[arg(long, value_name = "N")]
    copies: Option<u8>,
    /// Print the effective configuration and exit
    #[arg(long)]
    pub print_config: bool,
    /// Print one JSON line on standard output once the node serves
    #[arg(long, hide = true)]
    pub announce: bool,
    /// Stop when standard input ends
    #[arg(long, hide = true)]
    pub exit_with_stdin: bool,
}

impl RunArgs {
    /// The effective configuration, checked: the file, overridden by flags, with all defaults.
    pub fn into_config(self) -> Result<Config, Failure> {
        let usage = |text: String| Failure::Usage(format!("configuration: {text}"));
        let read = self.config.as_deref().map_or_else(|| Ok(Config::default()), Config::read);
        let mut config = read.map_err(|error| usage(error.to_string()))?;
        self.override_file(&mut config)?;
        if config.node_id.is_empty() {
            config.node_id = rustix::system::uname().nodename().to_string_lossy().into_owned();
        }
        let var = |name: &str| std::env::var(name).ok();
        let preset = preset::apply(&mut config, &Environment::of_process(&var));
        preset.map_err(|error| usage(error.to_string()))?;
        if config.data_dir.as_os_str().is_empty() {
            let name = &config.node_id;
            if name.contains('/') || name.starts_with('.') {
                return Err(usage(format!(
                    "node_id: {name:?} cannot be a directory name; give --data-dir"
                )));
            }
            config.data_dir = PathBuf::from("zepto-data").join(name);
        }
        config.check().map_err(|error| usage(error.to_string()))?;
        Ok(config)
    }

    /// Replaces the values of the configuration file by those of the flags that were given.
    fn override_file(self, config: &mut Config) -> Result<(), Failure> {
        set(&mut config.node_id, self.node_id);
        set(&mut config.listen, self.listen);
        set(&mut config.advertise, self.advertise);
        set(&mut config.admin, self.admin);
        set(&mut config.seeds, Some(self.seed).filter(|seeds| !seeds.is_empty()));
        set(&mut config.transport, self.transport);
        set(&mut config.ucx_library, self.ucx_library);
        set(&mut config.memory, self.memory);
        set(&mut config.data_dir, self.data_dir);
        set(&mut config.journal.enabled, self.journal.map(|journal| Some(journal == "on")));
        set(&mut config.history.enabled, self.history.map(|history| Some(history == "on")));
        set(&mut config.secret_file, self.secret.secret_file.map(Some));
        set(&mut config.access_file, self.access_file.map(Some));
        set(&mut config.audit_file, self.audit_file.map(Some));
        set(&mut config.tls.cert, self.tls_cert.map(Some));
        set(&mut config.tls.key, self.tls_key.map(Some));
        set(&mut config.tls.ca, self.tls_ca.map(Some));
        set(&mut config.tls.crl, self.tls_crl.map(Some));
        let mode = self.tls_mode.as_deref().map(|mode| match mode {
            "connect" => TlsMode::Connect,
            "require" => TlsMode::Require,
            _ => TlsMode::Accept,
        });
        set(&mut config.tls.mode, mode.map(Some));
        config.allow_native |= self.plugins.allow_native;
        set(&mut config.expect, self.plugins.expect.map(Some));
        self.plugins.apply(&mut config.plugins)?;
        set(&mut config.shards, self.shards.map(Some));
        set(&mut config.cores, self.cores.map(Some));
        set(&mut config.weight, self.weight.map(Some));
        set(&mut config.zone, self.zone);
        set(&mut config.join_timeout_ms, self.join_timeout_ms);
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        set(&mut config.stop_timeout_ms, self.stop_timeout.map(millis));
        let named = |name| if name == "fast" { ProfileName::Fast } else { ProfileName::Default };
        set(&mut config.heartbeat.profile, self.profile.as_deref().map(named));
        set(&mut config.cluster.partition_bits, self.partition_bits);
        set(&mut config.cluster.copies, self.copies.map(Some));
        config.ucx_clients |= self.ucx_clients;
        config.prefault |= self.prefault;
        config.insecure_bind |= self.insecure_bind;
        config.allow_users.extend_from_slice(&self.allow_user);
        config.allow_hosts.extend_from_slice(&self.allow_host);
        Ok(())
    }
}

/// Replaces the value of the file if the flag was given.
fn set<T>(value: &mut T, flag: Option<T>) {
    if let Some(flag) = flag {
        *value = flag;
    }
}
