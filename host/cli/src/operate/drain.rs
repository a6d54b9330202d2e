//! `zepto-host drain`: moves all partitions off a node, and shows the progress.

use core::time::Duration;

use clap::Args;
use serde_json::json;
use tokio::time::timeout;
use zepto_client::Client;
use zepto_client::message::{MemberStatus, Operation, Status};
use zepto_cluster::topology::MemberState;
use zepto_console::remark;

use super::{ClusterArgs, check_room};
use crate::progress;
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::signal::Signals;

/// Move all partitions off a node, so that it can stop safely
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host drain --at localhost:9002              the node at this address
  zepto-host drain c --at localhost:9000            a node by its name
  zepto-host drain c --at localhost:9000 --no-wait
  zepto-host drain c --at localhost:9000 --timeout 10m --json
  zepto-host drain c --at localhost:9000 --cancel     return the node to service

Other nodes take over the partitions and copies while clients keep using them. `zepto-host rebalance
plan --drain c` shows beforehand what will move. Exit code 0 means that the node is empty (with
--no-wait: that the drain has started), 1 that it was not empty after --timeout; the drain then
continues. A drain does not begin if the ticks will not fit the other nodes.")]
pub struct DrainArgs {
    /// Name of the node [default: the node at --at]
    pub node: Option<String>,
    /// Wait until the node is empty
    #[arg(
        long,
        value_name = "true|false",
        num_args = 0..=1,
        require_equals = true,
        default_value_t = true,
        default_missing_value = "true",
        action = clap::ArgAction::Set
    )]
    pub wait: bool,
    /// Return at once, without waiting
    #[arg(long, overrides_with = "wait")]
    pub no_wait: bool,
    /// Return a draining node to service; it gets its share of the partitions back
    #[arg(long, conflicts_with_all = ["wait", "no_wait", "timeout"])]
    pub cancel: bool,
    /// How long to wait
    #[arg(long, value_name = "LENGTH", default_value = "60s", value_parser = parse_wait)]
    pub timeout: Duration,
    /// Begin even if the ticks will not fit the nodes
    #[arg(long, conflicts_with = "cancel")]
    pub force: bool,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// The drain is refused or takes too long, or no node answers.
pub async fn drain(args: DrainArgs) -> Result<(), Failure> {
    if args.node.is_none() && args.cluster.at.len() > 1 {
        let text = "drain: --at has several addresses; give the name of the node to drain";
        return Err(Failure::Usage(text.into()));
    }
    if args.cancel {
        return cancel(&args).await;
    }
    let mut signals = Signals::listen()?;
    // The node, once its drain has started.
    let mut leaving = None;
    if let Ok(done) = signals.unless_interrupted(start_and_wait(&args, &mut leaving)).await {
        return done;
    }
    if let Some(node) = leaving {
        remark!("zepto-host: the drain of {node} continues; repeat the command to watch it");
    }
    Err(Failure::Interrupted)
}

async fn cancel(args: &DrainArgs) -> Result<(), Failure> {
    let cluster = &args.cluster;
    let node = match &args.node {
        Some(node) => node.clone(),
        None => cluster.status("drain").await?.name,
    };
    let index = cluster.operate("drain", Operation::CancelDrain { node: node.clone() }).await?;
    let sentence = format!("{node} stays in service, and gets its share of the partitions back");
    cluster.print_result(index, json!({"node": node, "cancelled": true}), &sentence)
}

async fn start_and_wait(args: &DrainArgs, leaving: &mut Option<String>) -> Result<(), Failure> {
    let cluster = &args.cluster;
    let before = cluster.status("drain").await?;
    let node = args.node.as_ref().unwrap_or(&before.name);
    let member = member_of(&before, node);
    // If the drain has already started, the command only waits.
    let index = match member {
        Some(member) if member.state == MemberState::Leaving => before.topology_index,
        _ => {
            if !args.force {
                check_room(cluster, "drain", core::slice::from_ref(node), None).await?;
            }
            cluster.operate("drain", Operation::Drain { node: node.clone() }).await?
        }
    };
    *leaving = Some(node.clone());
    if args.no_wait || !args.wait {
        let sentence = format!(
            "the drain of {node} has started; stop the node when `zepto-host member list` shows \
             that it has 0 copies"
        );
        return cluster.print_result(index, json!({"node": node, "drained": false}), &sentence);
    }
    let held = member.map_or(0, |member| u64::from(member.copies));
    let bar = progress::bar(Some(held), progress::COUNT);
    let draw = |member: &MemberStatus| {
        bar.set_position(held.saturating_sub(member.copies.into()));
        bar.set_message(format!(
            "{} and {} left at {node}",
            format::counted(member.partitions.into(), "partition"),
            format::counted(member.copies.into(), "copy"),
        ));
    };
    let waited = timeout(args.timeout, cluster.client()?.wait_for_drain(node, draw)).await;
    bar.finish_and_clear();
    match waited {
        Ok(waited) => cluster.explain("drain", waited)?,
        Err(_) => return Err(timed_out(args, cluster.client()?, node).await),
    }
    let seconds = bar.elapsed();
    let object = json!({
        "node": node,
        "drained": true,
        "copies_moved": held,
        "seconds": seconds.as_millis() as f64 / 1e3,
    });
    let sentence = format!(
        "{node} is empty: {} moved in {}; it can be stopped",
        format::counted(held, "copy"),
        format::seconds(seconds),
    );
    cluster.print_result(index, object, &sentence)
}

async fn timed_out(args: &DrainArgs, client: &Client, node: &str) -> Failure {
    let status = args.cluster.status("drain").await;
    let left = status.ok().and_then(|status| member_of(&status, node).cloned());
    let left = left.map_or_else(
        || "its remaining copies are unknown".to_owned(),
        |member| {
            let partitions = format::counted(member.partitions.into(), "partition");
            format!("it still has {partitions}, {}", format::counted(member.copies.into(), "copy"))
        },
    );
    let next = match client.drain_obstacle().await {
        Ok(Some(obstacle)) => format!("the drain continues, but {obstacle}"),
        _ => "the drain continues, so repeat the command with a longer --timeout".to_owned(),
    };
    let text =
        format!("{node} is not empty after {}: {left}; {next}", format::seconds(args.timeout));
    Failure::failed(&args.cluster.doing("drain"), text)
}

fn member_of<'a>(status: &'a Status, name: &str) -> Option<&'a MemberStatus> {
    status.members.iter().find(|member| member.name == name)
}
