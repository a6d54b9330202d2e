//! `zepto-host rebalance`: shows, plans, pauses and undoes the moves between nodes.

mod plan;
mod show;

use clap::{Args, Subcommand};
use serde_json::json;
use zepto_client::message::Operation;
use zepto_cluster::topology::Balancing;
use zepto_core::size::Size;

use super::{ClusterArgs, operator};
use plan::{ApplyArgs, PlanArgs};
use zepto_console::failure::Failure;

/// Show, plan, pause and undo the moves between nodes
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host rebalance status --at localhost:9000
  zepto-host rebalance plan --drain c --at localhost:9000
  zepto-host rebalance limit 100MiB --at localhost:9000
  zepto-host rebalance pause --at localhost:9000

Pause, cancel and limit never hold back lost copies, or nodes that stop or are drained.")]
pub struct RebalanceArgs {
    /// The subcommand
    #[command(subcommand)]
    pub command: RebalanceCommand,
}

/// The subcommands of `rebalance`.
#[derive(Clone, Debug, Subcommand)]
pub enum RebalanceCommand {
    /// Show what moves now
    #[command(after_help = "Example:\n  zepto-host rebalance status --at localhost:9000")]
    Status(ClusterArgs),
    /// Show what would move, and change nothing
    Plan(PlanArgs),
    /// Carry out a plan that `plan --json` has written
    Apply(ApplyArgs),
    /// Pause the moves
    #[command(after_help = "\
Example:
  zepto-host rebalance pause --at localhost:9000

Copies that are being made for a move are dropped, and made again after `resume`. A new node stays
empty.")]
    Pause(ClusterArgs),
    /// Continue the moves, and try failed ones and a suspended strategy again
    #[command(after_help = "Example:\n  zepto-host rebalance resume --at localhost:9000")]
    Resume(ClusterArgs),
    /// Cancel a job
    #[command(after_help = "\
Example:
  zepto-host rebalance cancel 812 --at localhost:9000

Moves that are done stay done; `undo` returns them. Cancelling a drain returns the node to service.")]
    Cancel(JobArgs),
    /// Return partitions to the nodes that owned them before a job
    #[command(after_help = "\
Example:
  zepto-host rebalance undo 812 --at localhost:9000

This is a job, too. Partitions stay where they are if their earlier owners have left.")]
    Undo(JobArgs),
    /// Limit how fast each node sends copies to balance the cluster
    #[command(after_help = "\
Examples:
  zepto-host rebalance limit 100MiB --at localhost:9000     for each second and node
  zepto-host rebalance limit none --at localhost:9000")]
    Limit(LimitArgs),
    /// Show the last jobs
    #[command(after_help = "Example:\n  zepto-host rebalance history --at localhost:9000 --json")]
    History(ClusterArgs),
}

/// A job.
#[derive(Args, Clone, Debug)]
pub struct JobArgs {
    /// Number of the job, as `rebalance status` shows it
    pub job: u64,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// A limit.
#[derive(Args, Clone, Debug)]
pub struct LimitArgs {
    /// Bytes per second of each node, such as 100MiB, or none
    #[arg(value_name = "SIZE|none", value_parser = parse_limit)]
    pub limit: Size,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

fn parse_limit(text: &str) -> Result<Size, Box<dyn core::error::Error + Send + Sync>> {
    match text.strip_suffix("/s").unwrap_or(text) {
        "none" => Ok(Size(0)),
        size => match size.parse()? {
            Size(0) => Err("a limit of 0 would stop all moves; write none, or use pause".into()),
            size => Ok(size),
        },
    }
}

/// Runs the command.
///
/// # Errors
/// The operation is refused, or no node answers.
pub async fn rebalance(args: RebalanceArgs) -> Result<(), Failure> {
    match args.command {
        RebalanceCommand::Status(cluster) => show::status(&cluster).await,
        RebalanceCommand::History(cluster) => show::history(&cluster).await,
        RebalanceCommand::Plan(args) => plan::plan(&args).await,
        RebalanceCommand::Apply(args) => plan::apply(&args).await,
        RebalanceCommand::Pause(cluster) => set(&cluster, Balancing::Paused).await,
        RebalanceCommand::Resume(cluster) => set(&cluster, Balancing::Running).await,
        RebalanceCommand::Cancel(args) => cancel(&args).await,
        RebalanceCommand::Undo(args) => undo(&args).await,
        RebalanceCommand::Limit(args) => limit(&args).await,
    }
}

async fn set(cluster: &ClusterArgs, balancing: Balancing) -> Result<(), Failure> {
    let index = cluster.operate("rebalance", Operation::Balance { balancing }).await?;
    let is_paused = balancing == Balancing::Paused;
    let sentence = if is_paused {
        "no more partitions move until `zepto-host rebalance resume`"
    } else {
        "partitions move until every node has its share"
    };
    cluster.print_result(index, json!({"paused": is_paused}), sentence)
}

async fn cancel(JobArgs { job, cluster }: &JobArgs) -> Result<(), Failure> {
    let index = cluster.operate("rebalance cancel", Operation::CancelJob { job: *job }).await?;
    cluster.print_result(index, json!({"job": job}), &format!("job {job} is cancelled"))
}

async fn undo(JobArgs { job, cluster }: &JobArgs) -> Result<(), Failure> {
    let undo = Operation::UndoJob { job: *job, asked_by: operator() };
    let index = cluster.operate("rebalance undo", undo).await?;
    let sentence = format!(
        "job {index} returns the partitions of job {job}; `zepto-host rebalance status` shows it"
    );
    cluster.print_result(index, json!({"job": index, "undoes": job}), &sentence)
}

async fn limit(LimitArgs { limit, cluster }: &LimitArgs) -> Result<(), Failure> {
    let bytes_per_s = limit.0;
    let limited = Operation::LimitBalancing { bytes_per_s };
    let index = cluster.operate("rebalance limit", limited).await?;
    let sentence = match bytes_per_s {
        0 => "nodes send copies as fast as they can".to_owned(),
        _ => format!("each node sends up to {limit}/s to balance the cluster"),
    };
    let bytes_per_s = Some(bytes_per_s).filter(|limit| *limit > 0);
    cluster.print_result(index, json!({"limit_bytes_per_s": bytes_per_s}), &sentence)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_a_size_or_none() {
        let cases = [("100MiB", 100 << 20), ("100MiB/s", 100 << 20), ("none", 0)];
        for (text, limit) in cases {
            assert_eq!(parse_limit(text).unwrap().0, limit);
        }
        assert!(parse_limit("0").unwrap_err().to_string().contains("use pause"));
        assert!(parse_limit("fast").is_err());
    }
}
