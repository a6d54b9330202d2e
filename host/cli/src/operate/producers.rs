//! `zepto-host producers`: shows and forgets the names of producers, and hands them over.

use clap::Args;
use serde_json::json;
use zepto_client::ProducerName;
use zepto_console::failure::Failure;

use crate::cluster::{ClusterArgs, DECIDE_WITHIN};

const WHAT: &str = "producers";

/// Show the named producers, or forget or hand over one
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host producers --at localhost:9000
  zepto-host producers --forget itch-2026-03-02      its source will never be sent again
  zepto-host producers --hand-over itch --identity equities

A position tells how far a producer has got in its source.

The ticks of a forgotten producer stay. If it runs, its next ticks are refused. A new producer
with the name begins at position 0, and all its ticks count as new.

A name that is handed over keeps its position. The new identity fences the old one's producer
when it opens the name.")]
pub struct ProducersArgs {
    /// Forget this name and its position
    #[arg(long, value_name = "NAME")]
    pub forget: Option<String>,
    /// Give this name to another identity
    #[arg(long, value_name = "NAME", requires = "identity", conflicts_with = "forget")]
    pub hand_over: Option<String>,
    /// The identity that gets the name
    #[arg(long, value_name = "IDENTITY", requires = "hand_over")]
    pub identity: Option<String>,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// No node answers, or the name is unknown.
pub async fn producers(args: ProducersArgs) -> Result<(), Failure> {
    let ProducersArgs { forget, hand_over, identity, cluster } = args;
    let client = cluster.client()?.within(DECIDE_WITHIN);
    if let Some(name) = forget {
        check_known(&name, cluster.explain(WHAT, client.forget_producer(&name).await)?)?;
        return cluster.print(&json!({"forgotten": name}), &format!("{name} is forgotten"));
    }
    if let (Some(name), Some(identity)) = (hand_over, identity) {
        let handed = client.hand_over_producer(&name, &identity).await;
        check_known(&name, cluster.explain(WHAT, handed)?)?;
        let text = format!("{name} belongs to {identity}");
        return cluster.print(&json!({"handed_over": name, "identity": identity}), &text);
    }
    let names = cluster.explain(WHAT, client.producer_names().await)?;
    let text = if names.is_empty() {
        "no producer has a name".into()
    } else {
        Vec::from_iter(names.iter().map(line)).join("\n")
    };
    cluster.print(&json!({"producers": names}), &text)
}

fn check_known(name: &str, is_known: bool) -> Result<(), Failure> {
    let why = || format!("no producer is called {name:?}; `zepto-host producers` lists them");
    if is_known { Ok(()) } else { Err(Failure::failed(WHAT, why())) }
}

fn line(ProducerName { name, position, session, identity, .. }: &ProducerName) -> String {
    let session = if *session > 0 { format!(" in session {session}") } else { String::new() };
    let identity = identity.as_ref().map_or_else(String::new, |it| format!(", of identity {it}"));
    format!("{name}: position {position}{session}{identity}")
}
