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
use zepto_console::format::{self, Align, Table};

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
    use Align::{Left, Right};
    let mut table = Table::new(&[
        ("PLUGIN", Left),
        ("STATE", Left),
        ("VERSION", Left),
        ("KINDS", Left),
        ("TARGET", Left),
        ("EVENTS", Right),
        ("FAULTS", Right),
        ("REFUSED", Right),
        ("NODES", Right),
        ("ANSWER", Right),
        ("HELD", Right),
    ]);
    let or_dash = |number: Option<u64>| number.map_or_else(|| "-".to_owned(), format::count);
    for plugin in plugins {
        let age = plugin.answer_age_ms.map(core::time::Duration::from_millis);
        table.row([
            plugin.name.clone(),
            plugin.state.clone(),
            plugin.version.clone(),
            plugin.kinds.join(","),
            plugin.target.clone(),
            format::count(plugin.events),
            format::count(plugin.faults),
            format::count(plugin.refused),
            or_dash(plugin.nodes.map(u64::from)),
            age.map_or_else(|| "-".to_owned(), |age| format!("{} ago", format::seconds(age))),
            or_dash(plugin.held.map(u64::from)),
        ]);
    }
    let mut text = table.take_text();
    for plugin in plugins.iter().filter(|plugin| !plugin.last_error.is_empty()) {
        let first = plugin.last_error.lines().next().unwrap_or_default();
        text.push_str(&format!("{}: {first}\n", plugin.name));
    }
    text
}
