//! `zepto-host producers`: shows and forgets the names of producers.

use clap::Args;
use serde_json::json;
use zepto_console::failure::Failure;

use crate::cluster::{ClusterArgs, DECIDE_WITHIN};

const WHAT: &str = "producers";

/// Show the named producers and their positions, or forget one
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host producers --at localhost:9000
  zepto-host producers --forget itch-2026-03-02      its source will never be sent again

The ticks of a forgotten producer stay. If it runs, its next ticks are refused. A new producer
with the name begins at position 0, and all its ticks count as new.")]
pub struct ProducersArgs {
    /// Forget this name and its position
    #[arg(long, value_name = "NAME")]
    pub forget: Option<String>,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// No node answers, the cluster has an older version, or the name is unknown.
pub async fn producers(ProducersArgs { forget, cluster }: ProducersArgs) -> Result<(), Failure> {
    let client = cluster.client()?.within(DECIDE_WITHIN);
    if let Some(name) = forget {
        if !cluster.explain(WHAT, client.forget_producer(&name).await)? {
            let why = format!("no producer is called {name:?}; `zepto-host producers` lists them");
            return Err(Failure::failed(WHAT, why));
        }
        return cluster.print(&json!({"forgotten": name}), &format!("{name} is forgotten"));
    }
    let names = cluster.explain(WHAT, client.producer_names().await)?;
    let objects = names.iter().map(|it| json!({"name": it.name, "position": it.position}));
    let lines = names.iter().map(|it| format!("{}: position {}", it.name, it.position));
    let text = if names.is_empty() {
        "no producer has a name".into()
    } else {
        Vec::from_iter(lines).join("\n")
    };
    cluster.print(&json!({"producers": Vec::from_iter(objects)}), &text)
}
