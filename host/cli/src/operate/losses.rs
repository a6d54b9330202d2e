//! `zepto-host losses`: shows and clears the record of losses.

use clap::Args;
use serde_json::json;
use zepto_client::admin::Problem;
use zepto_cluster::recovery::losses::Loss;
use zepto_console::argument::TableArgs;
use zepto_console::failure::Failure;
use zepto_console::format::{count, counted};
use zepto_core::text;

use super::time;
use crate::cluster::{ClusterArgs, DECIDE_WITHIN};

const WHAT: &str = "losses";
/// Symbols that a sentence names.
const SYMBOLS_SHOWN: usize = 10;

/// Show which symbols may lack ticks, or clear that record
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host losses --at localhost:9000
  zepto-host losses --json | jq -r '.losses[].symbols[]'       all symbols
  zepto-host losses --clear                                     after the ticks were loaded again

With a journal, `status` and queries warn of a loss until it is cleared, also after restarts.
Without one, each node warns for a day. The symbols are those of the affected partitions; not each
of them need have lost a tick.")]
pub struct LossesArgs {
    /// Clear the losses that are shown
    #[arg(long)]
    pub clear: bool,
    /// The table whose symbols are named
    #[command(flatten)]
    pub table: TableArgs,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// No node answers.
pub async fn losses(LossesArgs { clear, table, cluster }: LossesArgs) -> Result<(), Failure> {
    let client = cluster.client()?.within(DECIDE_WITHIN);
    let table = cluster.table(WHAT, &table.table).await?;
    let report = cluster.explain(WHAT, client.recovery().await)?;
    let mut objects = Vec::new();
    let mut lines = Vec::new();
    for loss @ Loss { is_shortened, nodes, partitions, at_ms, ticks, extent, .. } in &report.losses
    {
        let symbols = client.symbols_in(table, (partitions, report.bits), loss.symbols()).await;
        let symbols = cluster.explain(WHAT, symbols)?;
        // A count of 0 is not shown, because it may be from before the first tick.
        let ticks = ticks.filter(|ticks| *ticks > 0);
        let had =
            ticks.map_or_else(String::new, |it| format!(" ({} at the last count)", count(it)));
        let (kind, what) = if let Some(snapshot) = &extent.snapshot {
            ("restored", format!("got the ticks of snapshot {snapshot}, which may lack some"))
        } else if *is_shortened {
            ("shortened", format!("went on from the journal of {nodes}, and may lack ticks"))
        } else {
            ("emptied", format!("lost their ticks{had}, which only {nodes} had"))
        };
        let at = time(Some(*at_ms));
        let number = counted(partitions.len() as u64, "partition");
        let times = loss.times();
        let extent = if times.is_empty() {
            "no tick was unsynced".to_owned()
        } else {
            format!("event times {}, {}", text::times(times.clone()), in_words(&symbols, table))
        };
        lines.push(format!("{at}: {number} {what}; {extent}"));
        objects.push(json!({
            "at_ms": at_ms, "kind": kind, "node": nodes, "partitions": partitions.len(),
            "ticks": ticks, "symbols": symbols,
            "from_ns": times.start.min(times.end), "to_ns": times.end,
        }));
    }
    let clears = clear && (!lines.is_empty() || report.restored > 0);
    if clears {
        cluster.explain(WHAT, client.clear_losses(&report).await)?;
    }
    lines.push(String::from(match lines.is_empty() {
        true => "no loss is on record",
        false if clears => "the record is cleared",
        false => {
            "reads of these ticks fail without --allow-gaps; once they are back or given up, run \
             `zepto-host losses --clear`"
        }
    }));
    lines.extend(report.disks.iter().filter_map(Problem::of_aside).map(|problem| problem.text));
    cluster.print(&json!({"losses": objects, "cleared": clears}), &lines.join("\n"))
}

/// The first of some symbols, and the number of the others.
pub(super) fn in_words(symbols: &[String], table: u16) -> String {
    let (first, rest) = symbols.split_at(symbols.len().min(SYMBOLS_SHOWN));
    match (first.join(", "), rest.len() as u64) {
        _ if symbols.is_empty() => format!("no symbol of table {table}"),
        (names, 0) => format!("in table {table}: {names}"),
        (names, more) => format!("in table {table}: {names} and {} more", count(more)),
    }
}
