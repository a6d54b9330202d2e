//! `zepto-host journal restore`: brings ticks back that a node has set aside.

use core::time::Duration;
use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use zepto_client::sending::Gauges;
use zepto_console::failure::Failure;
use zepto_console::format::{count, counted};
use zepto_console::overlap::WITHOUT_ROOM;
use zepto_console::remark;
use zepto_console::signal::Signals;
use zepto_load::merge::{Merge, Merged};
use zepto_node::{OfflineJournal, RestoreScope};

use super::table_names::{self, Files};
use crate::cluster::{self, ClusterArgs};

const WHAT: &str = "journal restore";
/// Time for a node to answer.
const WITHIN: Duration = Duration::from_secs(30);

/// Bring back the ticks that a node has set aside
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host journal restore zepto-data/a --at localhost:9000
  zepto-host journal restore --all /mnt/old-disk/journal --at localhost:9000

It reads the files aside-* and damaged-* of a node, which may be running, and sends the ticks that
the cluster lacks and has not deleted since. Then it removes the files aside-*. It can be repeated,
but do not run it beside another restore, or beside a feed of the same ticks.")]
pub struct RestoreArgs {
    /// The data directory of the node, or the folder of its journal
    #[arg(value_name = "DIR")]
    pub dir: PathBuf,
    /// Read the current files, too, of this or another cluster; their node must not run
    #[arg(long)]
    pub all: bool,
    /// Also send the ticks that a deletion selects
    #[arg(long)]
    pub with_deleted: bool,
    /// Also send the symbols whose names are lost, as #7 and so on
    #[arg(long)]
    pub with_unnamed: bool,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
pub(super) async fn run(args: RestoreArgs) -> Result<(), Failure> {
    let RestoreArgs { dir, all, with_deleted, with_unnamed, cluster } = args;
    let open = if all { OfflineJournal::open } else { OfflineJournal::open_beside_node };
    let mut journal = open(&dir).map_err(|why| Failure::failed(WHAT, why))?;
    let mut signals = Signals::listen()?;
    let doing = cluster.doing(WHAT);
    let client = cluster.connect("restore", &doing, &mut signals).await?.within(WITHIN);
    let is_own = journal.cluster() == Some(client.view().placement().cluster);
    if !is_own && !all {
        let text = format!("{} is not of this cluster; check --at, or add --all", dir.display());
        return Err(Failure::failed(&doing, text));
    }
    cluster::wait_for_automatic_restore(&client, &doing, &mut signals).await?;
    if all {
        let files = Files {
            names: journal.tables(),
            may_have_ticks: &|_| !is_own,
            advice: "write each table to a file with `zepto-host journal export`, and feed it",
        };
        let naming = table_names::check(&client, files, &doing).await?;
        cluster.explain(WHAT, naming.define(&client).await)?;
    }
    let deletions = if with_deleted { Ok(None) } else { client.deletions().await.map(Some) };
    let deletions = cluster.explain(WHAT, deletions)?;
    let scope = RestoreScope { has_current: all, is_own, has_unnamed: with_unnamed };
    let work = tokio::task::spawn_blocking(move || {
        journal.restore(Merge::new(&client, deletions, &Gauges::default()), scope)
    });
    let done = signals.unless_interrupted(work).await?.map_err(|why| repeatable(&doing, why))?;
    let (Merged { sent, present, deleted, undecided, without_room, may_undelete }, report) =
        done.map_err(|why| repeatable(&doing, why))?;
    if may_undelete {
        remark!(
            "zepto-host: warning: the files may be older than the deletions that the cluster \
             remembers, so deleted ticks may be back"
        );
    }
    if undecided > 0 {
        remark!(
            "zepto-host: warning: {} stayed in the files: a deletion selects them, and the files do \
             not show whether they were loaded after it; add --with-deleted to bring them back, or \
             remove the files",
            counted(undecided, "tick")
        );
    }
    if without_room > 0 {
        remark!("zepto-host: warning: {} {WITHOUT_ROOM}", counted(without_room, "tick"));
    }
    let sentence = format!(
        "{} brought back, {} already there, {} deleted since; when nothing is missing any more, run \
         `zepto-host losses --clear`",
        counted(sent, "tick"),
        count(present),
        count(deleted)
    );
    let object = json!({
        "ticks": sent, "present": present, "deleted": deleted, "undecided": undecided,
        "without_room": without_room, "unnamed": report.left_out,
    });
    cluster.print(&object, &sentence)?;
    report.faults().map_or(Ok(()), |why| Err(Failure::failed(&doing, why)))
}

fn repeatable(doing: &str, why: impl core::fmt::Display) -> Failure {
    Failure::failed(doing, format!("{why}; the command can be repeated"))
}
