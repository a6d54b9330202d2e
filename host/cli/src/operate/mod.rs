//! The commands for operators: `rebalance`, `drain`, `member`, `pin`, `unpin`, `weight`, `zone`,
//! `copies`, `delete`, `journal`, `snapshot`, `losses`, `producers` and `recover`.

mod copies;
mod delete;
mod drain;
mod history;
mod journal;
mod losses;
mod member;
mod producers;
mod rebalance;
mod recover;
mod restore;
mod snapshot;
mod table_names;
mod verify;

use clap::Args;
use jiff::Timestamp;
use serde_json::json;
use zepto_client::admin::{Operation, Shortage};
use zepto_console::remark;
use zepto_core::limits::WEIGHT_MAX;

use crate::cluster::ClusterArgs;
use zepto_console::argument::TableArgs;
use zepto_console::failure::Failure;
use zepto_console::table::or_dash;

pub use copies::{CopiesArgs, copies};
pub use delete::{DeleteArgs, delete};
pub use drain::{DrainArgs, drain};
pub(crate) use history::history_line;
pub use history::{HistoryArgs, history};
pub(crate) use journal::journal_lines;
pub use journal::{JournalArgs, journal};
pub use losses::{LossesArgs, losses};
pub use member::{MemberArgs, member};
pub use producers::{ProducersArgs, producers};
pub use rebalance::{RebalanceArgs, rebalance};
pub use recover::{RecoverArgs, recover};
pub use snapshot::{SnapshotArgs, snapshot};

/// Checks the room that the cluster would have without the `leaving` members and with this many
/// `copies`. It fails if some copies would fit no node, and warns if nodes would be full. If the
/// check itself fails, the command goes on, and the cluster refuses what is invalid.
async fn check_room(
    cluster: &ClusterArgs,
    what: &str,
    leaving: &[String],
    copies: Option<u8>,
) -> Result<(), Failure> {
    match cluster.client()?.shortage(leaving, copies).await {
        Ok(Some(Shortage { is_final: true, text })) => {
            let text = format!("{text}; nothing was changed, and --force begins nevertheless");
            return Err(Failure::failed(&cluster.doing(what), text));
        }
        Ok(Some(Shortage { text, .. })) => remark!("zepto-host: {text}"),
        Ok(None) | Err(_) => {}
    }
    Ok(())
}

/// `user@host`, which the history of jobs and snapshots records as their origin.
pub(crate) fn operator() -> String {
    let user = std::env::var("USER").or_else(|_| std::env::var("LOGNAME"));
    let user = user.unwrap_or_else(|_| "operator".into());
    let host = rustix::system::uname();
    let name = format!("{user}@{}", host.nodename().to_string_lossy());
    name.chars().filter(|c| !c.is_control()).take(64).collect()
}

/// A time in milliseconds since 1970, to the second.
pub(crate) fn time(ms: Option<u64>) -> String {
    or_dash(ms.and_then(|ms| Timestamp::from_second((ms / 1000) as i64).ok()))
}

/// Keep the partition of a symbol on one node
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host pin spot:BTCUSDT c --at localhost:9000
  zepto-host pin spot:BTCUSDT c --table 3 --at localhost:9000 --json

The whole partition moves, with all of its symbols, and serves clients meanwhile. If the node stops,
another node takes over the partition until the node is back.")]
pub struct PinArgs {
    /// Name of the symbol
    pub symbol: String,
    /// Name of the node
    pub node: String,
    /// The table
    #[command(flatten)]
    pub table: TableArgs,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Pins the partition of a symbol.
///
/// # Errors
/// The operation is refused, or no node answers.
pub async fn pin(args: PinArgs) -> Result<(), Failure> {
    let PinArgs { symbol, node, table: TableArgs { table: given }, cluster } = args;
    let table = cluster.table("pin", &given).await?;
    let pin = Operation::Pin { table, symbol: symbol.clone(), node: node.clone() };
    let index = cluster.operate("pin", pin).await?;
    let sentence = format!(
        "the partition of {symbol} in table {given} is pinned to {node} and moves there; \
         `zepto-host unpin` undoes it"
    );
    cluster.print_result(index, json!({"symbol": symbol, "table": table, "node": node}), &sentence)
}

/// Let the partition of a pinned symbol move again
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example:\n  zepto-host unpin spot:BTCUSDT --at localhost:9000")]
pub struct UnpinArgs {
    /// Name of the symbol
    pub symbol: String,
    /// The table
    #[command(flatten)]
    pub table: TableArgs,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Removes a pin.
///
/// # Errors
/// The operation is refused, or no node answers.
pub async fn unpin(args: UnpinArgs) -> Result<(), Failure> {
    let UnpinArgs { symbol, table: TableArgs { table: given }, cluster } = args;
    let table = cluster.table("unpin", &given).await?;
    let unpin = Operation::Unpin { table, symbol: symbol.clone() };
    let index = cluster.operate("unpin", unpin).await?;
    let sentence = format!("the partition of {symbol} in table {given} may move again");
    cluster.print_result(index, json!({"symbol": symbol, "table": table}), &sentence)
}

/// Change a node's share of the partitions
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host weight c 200 --at localhost:9000     twice the ordinary share
  zepto-host weight c 0 --at localhost:9000       no partitions, but still a member

Partitions move until the shares match the weights. The weight lasts over restarts of the node,
unless its configuration names one.")]
pub struct WeightArgs {
    /// Name of the node
    pub node: String,
    /// The weight: 100 is the ordinary share, 0 holds nothing
    #[arg(value_parser = clap::value_parser!(u16).range(..=i64::from(WEIGHT_MAX)))]
    pub weight: u16,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Changes a weight.
///
/// # Errors
/// The operation is refused, or no node answers.
pub async fn weight(args: WeightArgs) -> Result<(), Failure> {
    let WeightArgs { node, weight, cluster } = args;
    let change = Operation::Weight { node: node.clone(), weight };
    let index = cluster.operate("weight", change).await?;
    let sentence =
        format!("{node} has weight {weight}; partitions move until the shares match the weights");
    cluster.print_result(index, json!({"node": node, "weight": weight}), &sentence)
}

/// Change a node's failure zone
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host zone c rack-2 --at localhost:9000
  zepto-host zone c '' --at localhost:9000        no zone

New copies go to different zones if there are enough zones; existing copies stay where they are. The
zone lasts over restarts of the node, unless its configuration names one.")]
pub struct ZoneArgs {
    /// Name of the node
    pub node: String,
    /// The zone; empty for none
    pub zone: String,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Changes a zone.
///
/// # Errors
/// The operation is refused, or no node answers.
pub async fn zone(args: ZoneArgs) -> Result<(), Failure> {
    let ZoneArgs { node, zone, cluster } = args;
    let change = Operation::Zone { node: node.clone(), zone: zone.clone() };
    let index = cluster.operate("zone", change).await?;
    let sentence = match zone.as_str() {
        "" => format!("{node} is in no zone"),
        _ => format!("{node} is in zone {zone}"),
    };
    cluster.print_result(index, json!({"node": node, "zone": zone}), &sentence)
}
