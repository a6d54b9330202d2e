//! The commands for operators: `rebalance`, `drain`, `member`, `pin`, `unpin`, `weight`, `zone`,
//! `copies`, `snapshot` and `recover`.
//!
//! Any node accepts an operation and proposes it to the control log. The operation is done once the
//! log has committed it. The cluster then moves partitions on its own.

mod copies;
mod drain;
mod member;
mod rebalance;
mod recover;
mod room;
mod snapshot;

use core::time::Duration;

use clap::Args;
use jiff::Timestamp;
use serde_json::{Value, json};
use zepto_client::message::{Gaps, Operation, PluginRequest, Request, Response, Status};
use zepto_client::{ClientError, ask_once, unexpected};
use zepto_core::Refusal;
use zepto_core::limits::WEIGHT_MAX;

use zepto_console::argument::TableArgs;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::secret::SecretArgs;

pub use copies::{CopiesArgs, copies};
pub use drain::{DrainArgs, drain};
pub use member::{MemberArgs, member};
pub use rebalance::{RebalanceArgs, rebalance};
pub use recover::{RecoverArgs, recover};
pub use snapshot::{SnapshotArgs, snapshot};

/// Time for the control log to commit an operation.
const DECIDE_WITHIN: Duration = Duration::from_secs(15);
/// Time for a node to send its status.
const STATUS_WITHIN: Duration = Duration::from_secs(5);

/// The nodes to ask, and the format of the answer.
#[derive(Args, Clone, Debug)]
pub struct ClusterArgs {
    /// Address of a node, host:port; may be repeated, and one answer is enough
    #[arg(long, value_name = "ADDR", required = true)]
    pub at: Vec<String>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    /// The cluster secret
    #[command(flatten)]
    pub secret: SecretArgs,
}

impl ClusterArgs {
    /// Asks the nodes one after another until one can be reached and is not stopping. Its answer is
    /// final, even if it is an error.
    async fn ask(&self, request: &Request, within: Duration) -> Result<Response, AskError> {
        let secret = self.secret.read().map_err(AskError::Failure)?;
        let mut last = ClientError::Unreachable("no address was given".into());
        for address in &self.at {
            match ask_once(address, secret, request, within).await {
                Ok(response) => return Ok(response),
                Err(
                    error @ (ClientError::Unreachable(_)
                    | ClientError::Refused { reason: Refusal::Draining, .. }),
                ) => last = error,
                Err(error) => return Err(AskError::Client(error)),
            }
        }
        Err(AskError::Client(last))
    }

    pub(crate) fn doing(&self, what: &str) -> String {
        format!("{what} at {}", self.at.join(", "))
    }

    /// Requests the status of a node.
    pub(crate) async fn status(&self, what: &str) -> Result<Box<Status>, Failure> {
        match self.ask(&Request::Status, STATUS_WITHIN).await {
            Ok(Response::Status(status)) => Ok(status),
            Ok(other) => Err(Failure::of_client(&self.doing(what), &unexpected(&other))),
            Err(error) => Err(error.into_failure(&self.doing(what))),
        }
    }

    /// Asks a node which ticks the cluster lacks.
    async fn gaps(&self, what: &str) -> Result<Gaps, Failure> {
        let response = match self.ask(&Request::Gaps { series: None }, STATUS_WITHIN).await {
            Ok(response) => Ok(response),
            Err(AskError::Client(error)) => Err(error),
            Err(AskError::Failure(failure)) => return Err(failure),
        };
        crate::gaps::of(response).map_err(|error| Failure::of_client(&self.doing(what), &error))
    }

    /// Carries out an operation. Returns the index of its entry in the control log.
    async fn operate(&self, what: &str, operation: Operation) -> Result<u64, Failure> {
        self.command(what, &Request::Operate(operation)).await
    }

    /// Sends a request that changes the cluster. Returns the index of its entry in the control log.
    async fn command(&self, what: &str, request: &Request) -> Result<u64, Failure> {
        match self.ask(request, DECIDE_WITHIN).await {
            Ok(Response::Operated { index }) => Ok(index),
            Ok(other) => Err(Failure::of_client(&self.doing(what), &unexpected(&other))),
            Err(error) => Err(error.into_failure(&self.doing(what))),
        }
    }

    /// Sends a request about the plugins of a node. Returns the answer.
    pub(crate) async fn plugin_request(
        &self,
        what: &str,
        request: PluginRequest,
    ) -> Result<String, Failure> {
        match self.ask(&Request::Plugin(request), DECIDE_WITHIN).await {
            Ok(Response::Plugin(text)) => Ok(text),
            Ok(other) => Err(Failure::of_client(&self.doing(what), &unexpected(&other))),
            Err(error) => Err(error.into_failure(&self.doing(what))),
        }
    }

    /// Prints the sentence, or with `--json` the object with the index of the log entry.
    fn print_result(&self, index: u64, object: Value, sentence: &str) -> Result<(), Failure> {
        if !self.json {
            return format::print(&format!("{sentence}\n"));
        }
        let mut object = object;
        object["index"] = json!(index);
        format::print(&format!("{object}\n"))
    }
}

/// The operator, for the history of jobs and snapshots.
fn operator() -> String {
    let user = std::env::var("USER").or_else(|_| std::env::var("LOGNAME"));
    let user = user.unwrap_or_else(|_| "operator".into());
    let host = rustix::system::uname();
    let name = format!("{user}@{}", host.nodename().to_string_lossy());
    name.chars().filter(|c| !c.is_control()).take(64).collect()
}

/// A time in milliseconds since 1970, to the second.
fn time(ms: Option<u64>) -> String {
    let time = ms.and_then(|ms| Timestamp::from_second((ms / 1000) as i64).ok());
    time.map_or_else(|| "-".to_owned(), |time| time.to_string())
}

/// Why no node answered a request.
enum AskError {
    Failure(Failure),
    Client(ClientError),
}

impl AskError {
    /// Converts the error, and adds a hint where the error of the node has none.
    fn into_failure(self, doing: &str) -> Failure {
        let error = match self {
            Self::Failure(failure) => return failure,
            Self::Client(error) => error,
        };
        let hint = match &error {
            ClientError::Refused { reason: Refusal::NoLeader, .. } => {
                "nothing can be decided without a majority of the voters; `zepto-host status` \
                 shows which members are missing"
            }
            ClientError::Refused { reason: Refusal::UnknownSymbol, .. } => {
                "`zepto-host query summary` lists the known symbols"
            }
            ClientError::Unknown(_) => {
                "the operation may have been carried out; check with `zepto-host status`"
            }
            _ => return Failure::of_client(doing, &error),
        };
        Failure::Failed(format!("{doing}: {error}; {hint}"))
    }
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
    let PinArgs { symbol, node, table: TableArgs { table }, cluster } = args;
    let pin = Operation::Pin { table, symbol: symbol.clone(), node: node.clone() };
    let index = cluster.operate("pin", pin).await?;
    let sentence = format!(
        "the partition of {symbol} in table {table} is pinned to {node} and moves there; \
         `zepto-host unpin` undoes it"
    );
    cluster.print_result(index, json!({"symbol": symbol, "table": table, "node": node}), &sentence)
}

/// Undo a pin, so that the partition of the symbol may move again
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
    let UnpinArgs { symbol, table: TableArgs { table }, cluster } = args;
    let unpin = Operation::Unpin { table, symbol: symbol.clone() };
    let index = cluster.operate("unpin", unpin).await?;
    let sentence = format!("the partition of {symbol} in table {table} may move again");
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
