//! `zepto-host snapshot`: makes, shows, checks, restores and deletes snapshots.

mod create;
mod restore;
mod show;
mod verify;

use core::time::Duration;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::json;
use zepto_client::message::{Operation, SnapshotList};

use super::{ClusterArgs, operator};
use restore::RestoreArgs;
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;

/// Time for the nodes to look into their folders.
const LIST_WITHIN: Duration = Duration::from_secs(10);

/// Save all ticks to Parquet files, and bring them back
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host snapshot create --at localhost:9000
  zepto-host snapshot list --at localhost:9000
  zepto-host snapshot verify zepto-data/a/snapshots/20261220T081500Z
  zepto-host snapshot restore zepto-data/a/snapshots/20261220T081500Z --at localhost:9000

Each node writes to the folder in its configuration ([snapshots] dir), which the nodes may share. If
they do not, the folders together have as many copies as the cluster.")]
pub struct SnapshotArgs {
    /// The subcommand
    #[command(subcommand)]
    pub command: SnapshotCommand,
}

/// The subcommands of `snapshot`.
#[derive(Clone, Debug, Subcommand)]
pub enum SnapshotCommand {
    /// Save all ticks that are acknowledged now; ingestion goes on
    Create(CreateArgs),
    /// Show the snapshots of the cluster
    #[command(after_help = "Example:\n  zepto-host snapshot list --at localhost:9000")]
    List(ClusterArgs),
    /// Show one snapshot, and where it is
    #[command(after_help = "\
Example:
  zepto-host snapshot show 20261220T081500Z --at localhost:9000")]
    Show(NameArgs),
    /// Check files, ticks and totals without a cluster
    Verify(VerifyArgs),
    /// Send the ticks of a snapshot to a cluster, each exactly once
    Restore(Box<RestoreArgs>),
    /// Delete a snapshot on all nodes
    #[command(after_help = "\
Example:
  zepto-host snapshot delete 20261220T081500Z --at localhost:9000")]
    Delete(NameArgs),
    /// Give up the snapshot that is being written; nothing of it is left
    #[command(after_help = "Example:\n  zepto-host snapshot cancel --at localhost:9000")]
    Cancel(ClusterArgs),
    /// Give up the ticks that have not returned since the start; their files stay
    #[command(after_help = "\
Example:
  zepto-host snapshot cancel-return --at localhost:9000

Partitions whose ticks are not all back begin empty, and take new ticks. Their ticks count as lost,
until `snapshot restore` or a feed brings them back.")]
    CancelReturn(ClusterArgs),
}

/// The snapshot to make.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host snapshot create --label before-upgrade --at localhost:9000
  zepto-host snapshot create --dir /backup/zepto --at localhost:9000     on every node

Everything that was acknowledged before the command is in the snapshot. It is complete on exit code
0, and does not exist otherwise.")]
pub struct CreateArgs {
    /// Becomes part of the name: letters, digits, dashes, dots
    #[arg(long, value_name = "LABEL", default_value = "")]
    pub label: String,
    /// Directory on every node, instead of the configured one
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Time after which the snapshot is given up; else 1h, with history 1h without progress
    #[arg(long, value_name = "LENGTH", value_parser = parse_wait)]
    pub timeout: Option<Duration>,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// A snapshot of a cluster.
#[derive(Args, Clone, Debug)]
pub struct NameArgs {
    /// Name of the snapshot, as `snapshot list` shows it
    pub name: String,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Directories to check.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Example:
  zepto-host snapshot verify /backup/zepto/20261220T081500Z

Compares every file with its checksum, and the ticks with the exact totals that the cluster had of
every symbol.")]
pub struct VerifyArgs {
    /// Directories of snapshots
    #[arg(required = true, value_name = "DIR")]
    pub directories: Vec<PathBuf>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// Runs the command.
///
/// # Errors
/// The snapshot was not made, is not complete, or no node answers.
pub async fn snapshot(args: SnapshotArgs) -> Result<(), Failure> {
    match args.command {
        SnapshotCommand::Create(args) => create::create(args).await,
        SnapshotCommand::List(cluster) => show::list(&cluster).await,
        SnapshotCommand::Show(args) => show::show(&args).await,
        SnapshotCommand::Verify(args) => verify::verify(&args),
        SnapshotCommand::Restore(args) => restore::restore(*args).await,
        SnapshotCommand::Delete(args) => delete(&args).await,
        SnapshotCommand::Cancel(cluster) => cancel(&cluster).await,
        SnapshotCommand::CancelReturn(cluster) => cancel_return(&cluster).await,
    }
}

async fn cancel(cluster: &ClusterArgs) -> Result<(), Failure> {
    let cancel = Operation::CancelSnapshot { asked_by: operator() };
    let index = cluster.operate("snapshot cancel", cancel).await?;
    cluster.print_result(index, json!({}), "the snapshot is given up, and nothing of it is left")
}

async fn cancel_return(cluster: &ClusterArgs) -> Result<(), Failure> {
    let client = cluster.client()?.within(LIST_WITHIN);
    let index =
        cluster.explain("snapshot cancel-return", client.cancel_return(operator()).await)?;
    let sentence =
        "the return is given up; the files stay, and `zepto-host snapshot list` shows them";
    cluster.print_result(index, json!({}), sentence)
}

/// All snapshots of the cluster, the oldest first, and its automatic restores.
pub(super) async fn snapshots(cluster: &ClusterArgs, what: &str) -> Result<SnapshotList, Failure> {
    cluster.explain(what, cluster.client()?.snapshots(LIST_WITHIN).await)
}

/// Deletes a snapshot on all members.
async fn delete(NameArgs { name, cluster }: &NameArgs) -> Result<(), Failure> {
    let client = cluster.client()?.within(LIST_WITHIN);
    let (index, deleted) =
        cluster.explain("snapshot delete", client.delete_snapshot(name).await)?;
    let sentence = format!("snapshot {name} was deleted on {}", deleted.join(", "));
    cluster.print_result(index, json!({"name": name, "nodes": deleted}), &sentence)
}
