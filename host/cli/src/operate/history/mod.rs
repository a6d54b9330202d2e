//! `zepto-host history`: ticks beyond the memory.

mod keep;
mod status;

use crate::cluster::{ClusterArgs, DECIDE_WITHIN};
use clap::{Args, Subcommand};
use core::time::Duration;
use keep::Age;
use serde_json::json;
use zepto_client::tables::TableRef;
use zepto_cluster::topology::MemberState;
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::format;

pub(crate) use status::history_line;

/// The state of history in messages, if the cluster has none.
const OFF: &str =
    "off, so a node holds no more than its memory; `zepto-host history on` changes that";

/// Keep ticks beyond the memory on disk, and choose for how long
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  zepto-host history status --at localhost:9000
  zepto-host history on --at localhost:9000
  zepto-host history keep 400d --at localhost:9000      how many ticks are older
  zepto-host history keep 30d --table 1 --yes           delete them, now and every day

With history, old ticks leave the memory and stay on disk, where all queries find them. A new
cluster has it, unless its first node says `--history off` or has [retention]. It cannot be
switched off again.")]
pub struct HistoryArgs {
    /// What to do
    #[command(subcommand)]
    pub command: HistoryCommand,
}

/// The commands about history.
#[derive(Debug, Subcommand)]
pub enum HistoryCommand {
    /// Make all nodes keep history, for good
    On {
        /// As `history keep`. It is needed if a node has [retention], which then drops no ticks
        #[arg(long, value_name = "AGE|forever")]
        keep: Option<Age>,
        /// How to do it
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Show the ticks in memory and on disk, and how long each disk will do
    Status {
        /// The cluster
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Delete the ticks beyond an age, now and from now on
    Keep {
        /// The age by event time, such as 400d or 36h, or forever
        #[arg(value_name = "AGE|forever")]
        age: Age,
        /// Only this table [default: all that have no age of their own]
        #[arg(long, value_name = "TABLE")]
        table: Option<TableRef>,
        /// How to do it
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Read all files now and repair them; the same as `journal verify`
    Verify {
        /// The cluster
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Give up the damaged ticks that no node has, so that their times can be queried again
    Discard(ChangeArgs),
}

/// What the commands share that may remove ticks.
#[derive(Debug, Args)]
pub struct ChangeArgs {
    /// Remove the ticks for good; without it, they are only counted
    #[arg(long)]
    yes: bool,
    /// How long to wait
    #[arg(long, value_name = "LENGTH", default_value = "10m", value_parser = parse_wait)]
    timeout: Duration,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// The operation is refused or takes too long, or no node answers.
pub async fn history(args: HistoryArgs) -> Result<(), Failure> {
    match args.command {
        HistoryCommand::On { keep, change } => switch_on(keep, &change).await,
        HistoryCommand::Status { cluster } => status::run(&cluster).await,
        HistoryCommand::Keep { age, table, change } => {
            let table = match &table {
                Some(table) => Some(change.cluster.table("history keep", table).await?),
                None => None,
            };
            keep::run(age, table, &change).await
        }
        HistoryCommand::Verify { cluster } => super::verify::run(&cluster).await,
        HistoryCommand::Discard(change) => discard(&change).await,
    }
}

async fn switch_on(
    age: Option<Age>,
    ChangeArgs { yes, timeout, cluster }: &ChangeArgs,
) -> Result<(), Failure> {
    let client = cluster.client()?;
    let what = "history on";
    let failed = |why: String| Err(Failure::failed(&cluster.doing(what), why));
    let was_on = cluster.explain(what, client.has_history().await)?;
    for one in cluster.explain(what, client.histories(false).await)?.iter().filter(|_| !was_on) {
        let name = &one.member.name;
        match &one.history {
            // A member that gives no answer may have [retention], and drop ticks when it starts.
            Err(why) => {
                return failed(format!("node {name}: {why}; all members must run this release"));
            }
            Ok(history) if history.has_retention && age.is_none() => {
                return failed(format!(
                    "node {name} has [retention], which drops no ticks with history; say how long \
                     to keep them with --keep, such as --keep 400d or --keep forever"
                ));
            }
            Ok(_) => {}
        }
    }
    let patient = client.within(*timeout);
    if let Some(Age(age)) = age.filter(|_| !yes) {
        let old = cluster.explain(what, patient.count_old_ticks(None, age).await)?;
        if !old.is_empty() {
            return failed(format!(
                "{} would be deleted; add --yes to do it",
                keep::describe(&old)
            ));
        }
    }
    let index = cluster.explain(what, client.within(DECIDE_WITHIN).switch_history_on().await)?;
    let mut sentence = "history is on: old ticks leave the memory and stay on disk".to_owned();
    if let Some(age) = age {
        let old = cluster.explain(what, patient.keep_history(None, age.0).await)?;
        sentence += &format!(" {age}; deleted {}", keep::describe(&old));
    }
    let why = match tokio::time::timeout(*timeout, client.wait_for_histories()).await {
        Ok(Ok(())) => return cluster.print_result(index, json!({"state": "on"}), &sentence),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "see `zepto-host history status`".into(),
    };
    failed(format!("history is on, but not every node has begun it: {why}"))
}

async fn discard(ChangeArgs { yes, timeout, cluster }: &ChangeArgs) -> Result<(), Failure> {
    let client = cluster.client()?.within(*timeout);
    let what = "history discard";
    let mut members = cluster.status(what).await?.members;
    let mut nodes = Vec::new();
    let mut text = String::new();
    members.retain(|member| member.state != MemberState::Dead);
    // All members count before any discards: a copy that has given up its ticks would tell the
    // others that there never were any.
    for member in &members {
        let (ticks, missing) =
            cluster.explain(what, client.discard_damaged(&member.address, true).await)?;
        if ticks > 0 {
            text +=
                &format!("node {} lacks up to {}\n", member.name, format::counted(ticks, "tick"));
            let lines = missing.iter().map(super::verify::describe_ticks);
            text.extend(lines.map(|which| format!("  up to {which}\n")));
        }
        nodes.push(json!({"name": member.name, "missing_ticks": ticks, "missing": missing}));
    }
    for member in members.iter().filter(|_| *yes) {
        cluster.explain(what, client.discard_damaged(&member.address, false).await)?;
    }
    text += match (text.is_empty(), yes) {
        (true, _) => "no ticks are known to be lost; `zepto-host journal verify` looks for damage",
        (_, false) => "no copy has them; add --yes to give them up",
        (_, true) => {
            "they are given up; `zepto-host journal restore` brings back any that a node has set \
             aside, and `zepto-host feed --overlap skip` loads the others"
        }
    };
    cluster.print(&json!({"nodes": nodes, "discarded": yes}), &text)
}
