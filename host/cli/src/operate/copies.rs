//! `copies`: changes the number of copies of every partition.

use clap::Args;
use serde_json::json;

use super::{ClusterArgs, check_room};
use zepto_client::message::Operation;
use zepto_console::failure::Failure;
use zepto_core::limits::COPIES_MAX;

/// Change the number of copies of every partition
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host copies 3 --at localhost:9000    an acknowledged tick survives two nodes
  zepto-host copies 1 --at localhost:9000    one node is enough, and its loss loses its ticks

Producers go on meanwhile. `zepto-host status` shows how many partitions are still short of copies.")]
pub struct CopiesArgs {
    /// The number of copies, at most that of the nodes
    #[arg(value_parser = clap::value_parser!(u8).range(1..=COPIES_MAX as i64))]
    pub copies: u8,
    /// Begin even if the ticks will not fit the nodes, and drop copies of history unchecked
    #[arg(long)]
    pub force: bool,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Changes the number of copies.
///
/// # Errors
/// The copies will not fit, the operation is refused, or no node answers.
pub async fn copies(args: CopiesArgs) -> Result<(), Failure> {
    let CopiesArgs { copies, force, cluster } = args;
    if !force {
        check_room(&cluster, "copies", &[], Some(copies)).await?;
        super::verify::before_fewer_copies(&cluster, copies).await?;
    }
    let index = cluster.operate("copies", Operation::Copies { copies }).await?;
    let sentence = match copies {
        1 => "every partition has 1 copy; the loss of a node loses its ticks".to_owned(),
        _ => format!(
            "every partition has {copies} copies; `zepto-host status` shows how many are still \
             being filled"
        ),
    };
    cluster.print_result(index, json!({ "copies": copies }), &sentence)
}
