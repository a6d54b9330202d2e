//! `zepto-host plugin`: checks and tries plugin files, and lists and replaces the plugins of a
//! node.

mod check;
mod flags;
mod trial;

use clap::{Args, Subcommand};
use serde_json::json;
use zepto_client::message::PluginStatus;

use crate::cluster::{ClusterArgs, DECIDE_WITHIN};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::{Table, or_dash};

pub use check::{CheckArgs, check};
pub use flags::PluginFlags;
pub use trial::{TrialArgs, try_plugin};

/// Check, try, list and replace plugins
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host plugin check k8s.wasm
  zepto-host plugin try migrate-load.wasm --event plan.json
  zepto-host plugin list --at localhost:9000
  zepto-host plugin reload k8s /opt/zepto/k8s-2.wasm --at localhost:9000")]
pub struct PluginArgs {
    /// The subcommand
    #[command(subcommand)]
    pub command: PluginCommand,
}

/// The subcommands of `plugin`.
#[derive(Clone, Debug, Subcommand)]
pub enum PluginCommand {
    /// Check whether a file is a valid plugin, and show what it asks for
    Check(CheckArgs),
    /// Ask a migration strategy for a plan, without a cluster
    Try(TrialArgs),
    /// List the plugins of a node
    #[command(after_help = "Example:\n  zepto-host plugin list --at localhost:9000 --json")]
    List(ClusterArgs),
    /// Replace a plugin with a new version
    #[command(after_help = "\
Example:
  zepto-host plugin reload k8s /opt/zepto/k8s-2.wasm --at localhost:9000

Only the node at --at replaces its plugin, and it reads the file on its own machine. The new version
gets the state of the old one and must report that it is ready; otherwise the old version continues.
If the new version fails within ten minutes, the node returns to the old one. On SIGHUP, the node
reads the new file again, with the configuration of all plugins; after a restart, it loads the
configured file.")]
    Reload(ReloadArgs),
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
        PluginCommand::Check(args) => check(args).await,
        PluginCommand::Try(args) => try_plugin(args).await,
        PluginCommand::List(cluster) => list(&cluster).await,
        PluginCommand::Reload(ReloadArgs { name, file, cluster }) => {
            let client = cluster.client()?.within(DECIDE_WITHIN);
            let text =
                cluster.explain("plugin reload", client.reload_plugin(&name, &file).await)?;
            cluster.print(&json!({"plugin": name, "version": text}), &format!("{name}: {text}"))
        }
    }
}

async fn list(cluster: &ClusterArgs) -> Result<(), Failure> {
    let status = cluster.status("plugin list").await?;
    if cluster.json {
        let plugins = serde_json::to_string(&status.plugins);
        let plugins = plugins.map_err(|e| Failure::failed(&cluster.doing("plugin list"), e))?;
        return format::print(&format!("{plugins}\n"));
    }
    if status.plugins.is_empty() {
        return format::print(&format!("{} has no plugins\n", status.name));
    }
    format::print(&table(&status.plugins))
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
