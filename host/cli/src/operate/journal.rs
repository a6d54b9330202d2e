//! `zepto-host journal`: switches the journal on, and shows it for each node.

use core::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use thiserror::Error;
use tokio::time::timeout;
use zepto_client::ClientError;
use zepto_client::admin::MemberJournal;
use zepto_client::message::{JournalCounters, JournalState, JournalStatus};

use super::restore::{self, RestoreArgs};
use crate::cluster::{ClusterArgs, DECIDE_WITHIN};
use crate::export::journal::{self as export, JournalExportArgs};
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::{Table, or_dash};

/// The state of the journal in messages, if the cluster has none.
pub(super) const OFF: &str =
    "off, so a crash of all copies loses ticks; `zepto-host journal on` changes that";

/// Switch the journal on, show it, or get ticks out of it
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host journal status --at localhost:9000
  zepto-host journal on --at localhost:9000
  zepto-host journal verify --at localhost:9000
  zepto-host journal export zepto-data/a -o ticks.csv

With a journal, every node writes its ticks to its disk, so they survive the death of all nodes. A
new cluster has one, unless its first node says `--journal off` or runs inside another program. An
upgraded cluster gets it with `journal on`. It cannot be switched off again.")]
pub struct JournalArgs {
    /// What to do
    #[command(subcommand)]
    pub command: JournalCommand,
}

/// The commands about the journal.
#[derive(Clone, Debug, Subcommand)]
pub enum JournalCommand {
    /// Make all nodes keep a journal, for good, and wait until they have written their ticks
    On {
        /// How long to wait; the nodes go on afterwards
        #[arg(long, value_name = "LENGTH", default_value = "10m", value_parser = parse_wait)]
        timeout: Duration,
        /// The cluster
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Show the journal of each node
    Status {
        /// The cluster
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Make all nodes read their files now, and repair the damaged ones
    Verify {
        /// The cluster
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Write the ticks of a stopped node to a file, without a cluster
    Export(JournalExportArgs),
    /// Bring back the ticks that a node has set aside
    Restore(RestoreArgs),
}

/// Runs the command.
///
/// # Errors
/// The operation is refused or takes too long, a disk is full or has failed, or no node answers.
pub async fn journal(args: JournalArgs) -> Result<(), Failure> {
    match args.command {
        JournalCommand::On { timeout, cluster } => switch_on(&cluster, timeout).await,
        JournalCommand::Restore(args) => restore::run(args).await,
        JournalCommand::Verify { cluster } => super::verify::run(&cluster).await,
        JournalCommand::Export(args) => export::run(args).await,
        JournalCommand::Status { cluster } => {
            let all = cluster.explain("journal status", cluster.client()?.journals().await)?;
            let nodes: Vec<Value> = all.iter().map(object).collect();
            cluster.print(&json!({ "nodes": nodes }), text(&all).trim_end())
        }
    }
}

async fn switch_on(cluster: &ClusterArgs, within: Duration) -> Result<(), Failure> {
    let client = cluster.client()?;
    let what = "journal on";
    let index = cluster.explain(what, client.within(DECIDE_WITHIN).switch_journal_on().await)?;
    let mut late = "some nodes".to_owned();
    let waiting = client.wait_for_journals(|all| {
        late = all.iter().map(|one| one.member.name.as_str()).collect::<Vec<_>>().join(", ");
    });
    let Ok(waited) = timeout(within, waiting).await else {
        let text = format!(
            "the journal is switched on, but not complete on {late} after {}; repeat the command \
             to wait longer, or see `zepto-host journal status`",
            format::seconds(within)
        );
        return Err(Failure::failed(&cluster.doing(what), text));
    };
    cluster.explain(what, waited)?;
    let sentence = "the journal is on: every running node has written its ticks";
    cluster.print_result(index, json!({"state": JournalState::On}), sentence)
}

/// The lines of `zepto-host status` about the journal of a node.
pub(crate) fn journal_lines(journal: &JournalStatus) -> String {
    if journal.state == JournalState::Off {
        return format!("journal    {OFF}\n");
    }
    let JournalCounters { checkpoint_bytes, log_bytes, unsynced_bytes, .. } = journal.counters;
    let mut text = format!(
        "journal    {} in {}: {} in checkpoints, {} of log, {} not synced\n",
        journal.state.name(),
        journal.dir,
        format::bytes(checkpoint_bytes),
        format::bytes(log_bytes),
        format::bytes(unsynced_bytes),
    );
    text.extend(journal.damage.iter().map(|damage| format!("damage     {damage}\n")));
    text
}

/// Why the journal of a member is unknown.
#[derive(Debug, Error)]
enum UnknownJournal<'a> {
    #[error("it has told none")]
    NotTold,
    #[error("{0}")]
    NoAnswer(&'a ClientError),
}

/// The journal of a member, or why it is unknown.
fn known(one: &MemberJournal) -> Result<&JournalStatus, UnknownJournal<'_>> {
    match &one.journal {
        Ok(Some(journal)) => Ok(journal),
        Ok(None) => Err(UnknownJournal::NotTold),
        Err(error) => Err(UnknownJournal::NoAnswer(error)),
    }
}

fn object(one: &MemberJournal) -> Value {
    let error = known(one).err().map(|why| why.to_string());
    json!({"name": one.member.name, "journal": known(one).ok(), "error": error})
}

fn text(all: &[MemberJournal]) -> String {
    let bytes = |one: &MemberJournal, of: fn(&JournalCounters) -> u64| {
        or_dash(known(one).ok().map(|journal| format::bytes(of(&journal.counters))))
    };
    let mut text = Table::of(all)
        .left("NODE", |one| &*one.member.name)
        .left("STATE", |one| known(one).map_or("unknown", |journal| journal.state.name()))
        .right("CHECKPOINTS", |one| bytes(one, |counters| counters.checkpoint_bytes))
        .right("LOG", |one| bytes(one, |counters| counters.log_bytes))
        .right("NOT SYNCED", |one| bytes(one, |counters| counters.unsynced_bytes))
        .left("FOLDER", |one| or_dash(known(one).ok().map(|journal| &journal.dir)))
        .text();
    for one in all {
        let notes = match known(one) {
            Ok(journal) => journal.problem.iter().chain(&journal.damage).cloned().collect(),
            Err(why) => vec![why.to_string()],
        };
        text.extend(notes.iter().map(|note| format!("node {}: {note}\n", one.member.name)));
    }
    if all.iter().all(|one| known(one).is_ok_and(|journal| journal.state == JournalState::Off)) {
        text += &format!("the journal is {OFF}\n");
    }
    text
}
