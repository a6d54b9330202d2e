//! `zepto-host recover`: lets offline partitions go on without their missing nodes, and lets a node
//! decide alone after the loss of a majority.
//!
//! The operation carries the number of offline partitions that was shown to the operator. The
//! cluster refuses the operation if the number has changed.

use core::time::Duration;

use clap::Args;
use serde_json::json;
use tokio::time::{sleep, timeout};
use zepto_client::admin::{Operation, Problem};
use zepto_client::message::{RecoveryReport, Status};
use zepto_client::tables::TableRef;
use zepto_client::{Client, ClientError};
use zepto_cluster::topology::MemberState;
use zepto_console::remark;

use super::losses::in_words;
use crate::cluster::{ClusterArgs, DECIDE_WITHIN};
use zepto_console::failure::Failure;
use zepto_console::format::counted;

/// Time for a node that decides alone to declare the others dead.
const TAKE_OVER_WITHIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Go on after the loss of too many nodes
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host status --at localhost:9000                            how many are offline
  zepto-host recover --accept-loss --at localhost:9000             all offline partitions
  zepto-host recover --partitions 1365 --accept-loss --at localhost:9000
  zepto-host recover --without b,c --at localhost:9000             b and c are lost for good

A partition is offline when every node that held a copy of it is gone. With a journal, its ticks
come back when these nodes start again; after a power cut, it waits for all of them. This command
ends the wait and accepts the loss. A partition goes on from the best journal that a running node
has, and may lack its last ticks. Without one, it starts empty and gets what snapshots have. Then it
takes ticks again. Other partitions are not affected.

Without a majority of its voters, a cluster decides nothing. Start the missing nodes again. If they
are lost for good, --without makes the node at --at decide alone, until at least two others run. Be
sure that the lost nodes do not run: otherwise there may be two clusters. A lost node that comes
back later joins again. What the cluster did while the node at --at was away is undone: ticks of
that time may be missing, and ticks that were deleted then are back. So reads warn until you
have repeated those feeds and deletions, and run `zepto-host losses --clear`.")]
pub struct RecoverArgs {
    /// Expected number of offline partitions; the command fails if the number differs
    #[arg(long, value_name = "N")]
    pub partitions: Option<u32>,
    /// Confirm that ticks of these partitions may be lost
    #[arg(long)]
    pub accept_loss: bool,
    /// Let this node decide alone, without these nodes, which are lost for good
    #[arg(long, value_name = "NODES", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["partitions", "accept_loss"])]
    pub without: Vec<String>,
    /// The table whose symbols are named; all tables are recovered
    #[arg(long, value_name = "TABLE", default_value_t)]
    pub show_table: TableRef,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Recovers offline partitions, or lets a node decide alone.
///
/// # Errors
/// The loss is not accepted, the operation is refused, or no node answers.
pub async fn recover(args: RecoverArgs) -> Result<(), Failure> {
    let RecoverArgs { partitions, accept_loss, without, show_table, cluster } = args;
    if !without.is_empty() {
        return decide_alone(without, &cluster).await;
    }
    if let Some(problem) = Problem::of_log(&cluster.status("recover").await?) {
        return Err(Failure::failed(&cluster.doing("recover"), problem));
    }
    let offline = cluster.explain("recover", cluster.client()?.offline().await)?;
    let has_journal = cluster.explain("recover", cluster.client()?.has_journal().await)?;
    if offline.partitions > 0 {
        let table = cluster.table("recover", &show_table).await?;
        cluster.explain("recover", print_forecast(cluster.client()?, table).await)?;
    }
    if !accept_loss && offline.partitions > 0 {
        let first = if has_journal {
            "start these nodes again if you can, since their journals have the ticks; \
                 otherwise each partition would go on from the best journal of a running node, and \
                 may lack its last ticks; those that no such journal has"
        } else {
            "they"
        };
        return Err(Failure::Usage(format!(
            "recover: {offline}; {first} would restart empty, and their ticks would be lost for \
             good unless a snapshot has them; add --accept-loss to confirm"
        )));
    }
    let wanted = partitions.unwrap_or(offline.partitions);
    if offline.partitions == 0 && wanted == 0 || !accept_loss {
        let nothing = "no partition is offline; nothing was done";
        return cluster.print(&json!({"recovered": 0}), nothing);
    }
    // The list only chooses the words of the result.
    let list = super::snapshot::snapshots(&cluster, "recover").await.unwrap_or_default();
    let has_snapshots = list.snapshots.iter().any(|report| !report.stored.is_empty());
    let recover = Operation::Recover { partitions: wanted };
    let index = cluster.operate("recover", recover).await?;
    let sentence = match has_snapshots {
        _ if has_journal => format!(
            "TICKS MAY BE LOST: {offline}; they go on from the journals of the running nodes, or \
             restart empty if none has them; `zepto-host status` shows what is missing"
        ),
        true => format!(
            "{offline}; they restart empty, and `zepto-host status` shows which of their ticks \
             return from snapshots"
        ),
        false => format!("DATA LOST: {offline}; they restart empty"),
    };
    let object = json!({"recovered": wanted, "held_by": offline.held_by});
    cluster.print_result(index, object, &sentence)
}

/// Tells which symbols would come back, and which would not.
async fn print_forecast(client: &Client, table: u16) -> Result<(), ClientError> {
    let RecoveryReport { forecast, bits, .. } = client.recovery().await?;
    let kept = format!("would go on with up to {} from journals", counted(forecast.ticks, "tick"));
    let both = [(&forecast.shortened, &*kept), (&forecast.emptied, "would begin empty")];
    for (partitions, what) in both.into_iter().filter(|(partitions, _)| !partitions.is_empty()) {
        let symbols =
            in_words(&client.symbols_in(table, (partitions, bits), u32::MAX).await?, table);
        remark!("zepto-host: {} {what}; {symbols}", counted(partitions.len() as u64, "partition"));
    }
    Ok(())
}

async fn decide_alone(lost: Vec<String>, cluster: &ClusterArgs) -> Result<(), Failure> {
    let names = lost.join(" and ");
    remark!(
        "zepto-host: warning: if the cluster went on while this node was away, it knows nothing of \
         that: later ticks may be missing, and later deletions are undone; if a disk of {names} \
         can still be read, save its ticks with `zepto-host journal export` before it is used again"
    );
    let client = cluster.client()?.within(DECIDE_WITHIN);
    let index = cluster.explain("recover", client.decide_alone(lost.clone()).await)?;
    if timeout(TAKE_OVER_WITHIN, wait_for_takeover(&lost, cluster)).await.is_err() {
        remark!("zepto-host: warning: the node has not taken over from {names} yet");
    }
    let sentence = format!(
        "the node decides alone now, without {names}; `zepto-host status` shows what is still wrong"
    );
    cluster.print_result(index, json!({"lost": lost}), &sentence)
}

/// Waits until the `lost` nodes are declared dead and the surviving node has joined. The operator's
/// next commands need both.
async fn wait_for_takeover(lost: &[String], cluster: &ClusterArgs) {
    let has_taken_over = |status: Status| {
        let mut gone = status.members.iter().filter(|member| lost.contains(&member.name));
        let own = status.members.iter().find(|member| member.node == status.node);
        gone.all(|member| member.state == MemberState::Dead)
            && own.is_some_and(|it| {
                it.incarnation == status.incarnation && it.state != MemberState::Joining
            })
    };
    while !cluster.status("recover").await.is_ok_and(has_taken_over) {
        sleep(LOOK_EVERY).await;
    }
}
