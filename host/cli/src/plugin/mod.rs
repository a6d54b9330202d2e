//! `zepto-host plugin`: checks and tries plugin files, and lists and replaces the plugins of a
//! node.

mod check;
mod decoder;
mod deploy;
mod flags;
mod new;
mod sandbox;
mod ticking;
mod trial;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use zepto_client::message::{ListedPlugin, PluginList, PluginStatus};

use crate::cluster::ClusterArgs;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::{Table, or_dash};

pub use check::{CheckArgs, check};
pub use decoder::{DecoderArgs, LoadedDecoder};
pub use flags::PluginFlags;
pub(crate) use flags::{LimitChanges, unnamed};
pub(crate) use sandbox::Sandbox;
pub use trial::{TrialArgs, try_plugin};

/// An error of another crate, which these commands only show.
pub(crate) type Cause = Box<dyn core::error::Error + Send + Sync>;

/// Time for a node to compile a large module and put it into service.
const RELOAD_WITHIN: core::time::Duration = core::time::Duration::from_secs(120);

/// Check, try, list and replace plugins
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host plugin check k8s.wasm
  zepto-host plugin try migrate-load.wasm --event plan.json
  zepto-host plugin list --at localhost:9000
  zepto-host plugin reload k8s /opt/zepto/k8s-2.wasm --at localhost:9000
  zepto-host plugin deploy mine.wasm --at localhost:9000")]
pub struct PluginArgs {
    /// The subcommand
    #[command(subcommand)]
    pub command: PluginCommand,
}

/// The subcommands of `plugin`.
#[derive(Clone, Debug, Subcommand)]
pub enum PluginCommand {
    /// Write a new plugin that is ready to build
    New(new::NewArgs),
    /// Check whether a file is a valid plugin, and show what it asks for
    Check(CheckArgs),
    /// Run a plugin without a cluster
    Try(TrialArgs),
    /// List the plugins of a node
    #[command(after_help = "Example:\n  zepto-host plugin list --at localhost:9000 --json")]
    List(ClusterArgs),
    /// Replace a plugin on one node, until it restarts
    #[command(after_help = "\
Example:
  zepto-host plugin reload k8s /opt/zepto/k8s-2.wasm --at localhost:9000

Only the node at --at replaces its plugin, and it reads the file on its own machine. The new version
gets the state of the old one and must report that it is ready; otherwise the old version continues.
If the new version fails within ten minutes, the node returns to the old one. On SIGHUP, the node
reads the new file again, with the configuration of all plugins; after a restart, it loads the
configured file.")]
    Reload(ReloadArgs),
    /// Replace a plugin on all nodes, for good
    Deploy(deploy::DeployArgs),
}

/// The plugin and its new file.
#[derive(Args, Clone, Debug)]
pub struct ReloadArgs {
    /// Name of the plugin
    pub name: String,
    /// New file of the plugin, on the machine of the node
    pub file: String,
    /// The node
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// The request is refused, or no node answers.
pub async fn plugin(args: PluginArgs) -> Result<(), Failure> {
    match args.command {
        PluginCommand::New(args) => new::write(&args),
        PluginCommand::Check(args) => check(args).await,
        PluginCommand::Try(args) => try_plugin(args).await,
        PluginCommand::Deploy(args) => deploy::deploy(args).await,
        PluginCommand::List(cluster) => list(&cluster).await,
        PluginCommand::Reload(ReloadArgs { name, file, cluster }) => {
            let client = cluster.client()?.within(RELOAD_WITHIN);
            let text =
                cluster.explain("plugin reload", client.reload_plugin(&name, &file).await)?;
            cluster.print(&json!({"plugin": name, "version": text}), &format!("{name}: {text}"))
        }
    }
}

async fn list(cluster: &ClusterArgs) -> Result<(), Failure> {
    let PluginList { node, plugins } =
        cluster.explain("plugin list", cluster.client()?.plugins().await)?;
    if cluster.json {
        let object = |plugin: &ListedPlugin| {
            let mut object = json!(plugin.status);
            object["allows_deploy"] = json!(plugin.allows_deploy);
            object["deployed"] = json!(plugin.is_deployed);
            object["deploy_error"] = json!(plugin.deploy_error);
            object
        };
        return format::print(&format!("{}\n", Value::from_iter(plugins.iter().map(object))));
    }
    if plugins.is_empty() {
        return format::print(&format!("{node} has no plugins\n"));
    }
    let mut text = table(&Vec::from_iter(plugins.iter().map(|plugin| plugin.status.clone())));
    for ListedPlugin { status, is_deployed, deploy_error, .. } in &plugins {
        if *is_deployed {
            text.push_str(&format!("{}: deployed, sha256 {}\n", status.name, status.sha256));
        }
        if let Some(why) = deploy_error {
            text.push_str(&format!("{}: not the version of the cluster: {why}\n", status.name));
        }
    }
    format::print(&text)
}

/// A row for each plugin, and then the last errors.
pub(crate) fn table(plugins: &[PluginStatus]) -> String {
    let ago = |ms| format!("{} ago", format::seconds(core::time::Duration::from_millis(ms)));
    let mut text = Table::of(plugins)
        .left("PLUGIN", |plugin| &*plugin.name)
        .left("STATE", |plugin| &*plugin.state)
        .left("VERSION", |plugin| &*plugin.version)
        .left("KINDS", |plugin| plugin.kinds.join(","))
        .left("TARGET", |plugin| &*plugin.target)
        .count("EVENTS", |plugin| plugin.events)
        .count("FAULTS", |plugin| plugin.faults)
        .count("REFUSED", |plugin| plugin.refused)
        .right("NODES", |plugin| or_dash(plugin.nodes.map(u64::from).map(format::count)))
        .right("ANSWER", |plugin| or_dash(plugin.answer_age_ms.map(ago)))
        .right("HELD", |plugin| or_dash(plugin.held.map(u64::from).map(format::count)))
        .text();
    for plugin in plugins.iter().filter(|plugin| !plugin.last_error.is_empty()) {
        let first = plugin.last_error.lines().next().unwrap_or_default();
        text.push_str(&format!("{}: {first}\n", plugin.name));
    }
    text
}
