//! `snapshot restore`: sends the ticks of a snapshot to a cluster.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use jiff::tz::TimeZone;
use serde_json::json;
use zepto_client::message::{AnswerBody, Query, QueryKind};
use zepto_client::sending::{Gauges, SendError};
use zepto_client::{Client, ClientOptions, FeedPosition};
use zepto_core::limits::TABLES_MAX;
use zepto_node::snapshots::restore::{Restore, RestoreError, Restored};
use zepto_snapshot::choice::{Choice, choose};
use zepto_snapshot::read::{Selection, Ticks};
use zepto_snapshot::totals::{self, Total};
use zepto_store::query::{Summary, TimeRange};

use super::ClusterArgs;
use super::attempt::Attempt;
use crate::{gaps, progress};
use zepto_console::argument::{WrittenTime, parse_time};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::signal::Signals;

/// Time for the first node to answer.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// Time for a summary of all symbols.
const SUMMARY_WITHIN: Duration = Duration::from_secs(60);
/// Time between two updates of the progress bar.
const DRAW_EVERY: Duration = Duration::from_millis(100);

/// What to restore, and where.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host snapshot restore /backup/zepto/20261220T081500Z --at localhost:9000
  zepto-host snapshot restore a/20261220T081500Z b/20261220T081500Z --at localhost:9000
  zepto-host snapshot restore /backup/20261220T081500Z --symbol spot:BTCUSDT --at localhost:9000

The cluster may have any number of nodes. If the nodes have written to folders of their own, name
enough of them. All files are checked first; a damaged one is replaced by a copy from another of the
directories. An interrupted restore continues when it is repeated. Exit code 0 means that every tick
was acknowledged.")]
pub struct RestoreArgs {
    /// Directories of the snapshot
    #[arg(required = true, value_name = "DIR")]
    pub directories: Vec<PathBuf>,
    /// Restore only this table
    #[arg(long, value_name = "N",
        value_parser = clap::value_parser!(u16).range(..i64::from(TABLES_MAX)))]
    pub table: Option<u16>,
    /// Restore only this symbol; may be repeated
    #[arg(long, value_name = "NAME")]
    pub symbol: Vec<String>,
    /// Restore only event times from here on
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<WrittenTime>,
    /// Restore only event times before this one
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub to: Option<WrittenTime>,
    /// Show how much would be restored; send nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Restore although the cluster has ticks of the same symbols and times, which may be the same
    #[arg(long)]
    pub add: bool,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

impl RestoreArgs {
    fn selection(&self) -> Result<Selection, Failure> {
        let read = |flag: &str, time: Option<WrittenTime>, default| match time {
            Some(time) => time
                .nanoseconds(&TimeZone::UTC)
                .map_err(|why| Failure::Usage(format!("snapshot restore: {flag}: {why}"))),
            None => Ok(default),
        };
        let from_ns = read("--from", self.from, 0)?;
        let range = TimeRange { from_ns, to_ns: read("--to", self.to, TimeRange::NO_END)? };
        if range.last_ns().is_none() {
            let text = "snapshot restore: --from is not before --to, so nothing is selected";
            return Err(Failure::Usage(text.into()));
        }
        let symbols: BTreeSet<String> = self.symbol.iter().cloned().collect();
        Ok(Selection { table: self.table, symbols, range })
    }
}

pub(super) async fn restore(args: RestoreArgs) -> Result<(), Failure> {
    let doing = args.cluster.doing("snapshot restore");
    let selection = args.selection()?;
    let failed = |error| Failure::failed("snapshot restore", error);
    let choice = choose(&args.directories, &selection).map_err(failed)?;
    warn(&choice);
    let manifest = &choice.manifest;
    let totals = totals::of(&choice.sources).map_err(failed)?;
    let wanted: Vec<&Total> =
        totals.iter().filter(|total| is_selected(total, &selection)).collect();
    if wanted.is_empty() {
        let text = format!("snapshot {} has no such ticks", manifest.name);
        return Err(Failure::failed("snapshot restore", text));
    }
    let mut signals = Signals::listen()?;
    let options = ClientOptions {
        seeds: args.cluster.at.clone(),
        name: "restore".into(),
        shared_memory: true,
        secret: args.cluster.secret.read()?.cloned(),
    };
    let connected = Client::connect(options, CONNECT_WITHIN).await;
    let client = connected.map_err(|error| Failure::of_client(&doing, &error))?;
    tokio::select! {
        waited = gaps::wait_for_return(&client, CONNECT_WITHIN) => {
            waited.map_err(|error| Failure::of_client(&doing, &error))?;
        }
        () = signals.next() => return Err(Failure::Interrupted),
    }
    let restore = Arc::new(Restore::new(manifest, choice.sources.clone(), selection.clone()));
    let from = restore.earlier(&client, CONNECT_WITHIN).await;
    let from = from.map_err(|error| Failure::of_client(&doing, &error))?;
    let attempt = Attempt::new(&choice, &selection);
    let is_other = attempt.follows_another(&client, CONNECT_WITHIN).await;
    let is_other = is_other.map_err(|error| Failure::of_client(&doing, &error))?;
    let twice = match !is_other && (from.is_some() || args.add) {
        true => Vec::new(),
        false => stored(&client, &wanted, &selection, &doing).await?,
    };
    if is_other && !twice.is_empty() {
        let text = "the cluster has ticks from an earlier restore of this snapshot, which has read \
                    other copies of its files, so they would be stored twice; to continue, name \
                    the directories that it has read, in the same order, and replace damaged \
                    files from a backup; or restore into an empty cluster";
        return Err(Failure::failed(&doing, text));
    }
    if args.dry_run {
        return preview(&args, &restore, &choice, from, &twice);
    }
    if let Some(first) = twice.first() {
        let text = format!(
            "the cluster has ticks of {} from the same time, such as {first}; they may be the \
             same, and would be stored twice; add --add to restore them nevertheless",
            format::counted(twice.len() as u64, "symbol"),
        );
        return Err(Failure::failed(&doing, text));
    }
    let (path, size) =
        (args.directories[0].display().to_string(), (manifest.ticks, manifest.bytes()));
    let allowed = client.may_restore(&manifest.name, &path, size, CONNECT_WITHIN).await;
    allowed.map_err(|error| Failure::of_client(&doing, &error))?;
    let kept = attempt.keep(&client, CONNECT_WITHIN).await;
    kept.map_err(|error| Failure::of_client(&doing, &error))?;
    let ticks = wanted.iter().map(|total| total.ticks).sum();
    let bar = progress::bar(Some(ticks), progress::COUNT);
    let gauges = Arc::new(Gauges::default());
    let mut sending = {
        let (restore, client, gauges) = (Arc::clone(&restore), client.clone(), Arc::clone(&gauges));
        tokio::task::spawn_blocking(move || restore.run(&client, from, &gauges))
    };
    let mut draw = tokio::time::interval(DRAW_EVERY);
    let restored = loop {
        tokio::select! {
            restored = &mut sending => break restored,
            () = signals.next() => gauges.stop(),
            _ = draw.tick() => {
                bar.set_position(gauges.input_done());
                let speed = format::per_second(gauges.settled(), bar.elapsed());
                bar.set_message(format!("{} ticks/s", format::count(speed)));
            }
        }
    };
    let elapsed = bar.elapsed();
    bar.finish_and_clear();
    let restored = restored.map_err(|error| Failure::failed(&doing, error))?;
    report(&args, &choice, &restored, elapsed)?;
    let kept = restore.keep_feeds(&client, CONNECT_WITHIN).await;
    kept.map_err(|error| Failure::of_client(&doing, &error))
}

/// Says which files are not used, and what the directories lack.
fn warn(choice: &Choice) {
    for error in &choice.damaged {
        eprintln!("zepto-host: {error}; another copy is used");
    }
    if !choice.missing.is_empty() {
        eprintln!(
            "zepto-host: {} of {} partitions are in none of these directories, so their ticks are \
             not restored; name what the other nodes wrote at the same stop, too",
            format::count(choice.missing.len() as u64),
            format::count(choice.manifest.partitions.into()),
        );
    }
}

fn damaged(choice: &Choice) -> Vec<String> {
    choice.damaged.iter().map(ToString::to_string).collect()
}

fn is_selected(total: &Total, selection: &Selection) -> bool {
    let Selection { table, symbols, range } = selection;
    let last = range.last_ns().unwrap_or_default();
    table.is_none_or(|table| table == total.table)
        && (symbols.is_empty() || symbols.contains(&total.symbol))
        && total.first_ns <= last
        && range.from_ns <= total.last_ns
}

/// Symbols of which the cluster has ticks from the same time.
async fn stored(
    client: &Client,
    wanted: &[&Total],
    selection: &Selection,
    doing: &str,
) -> Result<Vec<String>, Failure> {
    let query = Query { ask: QueryKind::Summary, partial: false };
    let answer = client.query(query, SUMMARY_WITHIN).await;
    let answer = answer.map_err(|error| Failure::of_client(doing, &error))?;
    let AnswerBody::Summaries(rows) = answer.body else { return Ok(Vec::new()) };
    let known: BTreeMap<(u16, String), Summary> =
        rows.into_iter().map(|(table, name, summary)| ((table, name), summary)).collect();
    let last = selection.range.last_ns().unwrap_or_default();
    let is_stored = |total: &&&Total| {
        let summary = known.get(&(total.table, total.symbol.clone()));
        let times = summary.and_then(|summary| summary.first_time_ns.zip(summary.last_time_ns));
        times.is_some_and(|(first_ns, last_ns)| {
            first_ns <= total.last_ns.min(last)
                && total.first_ns.max(selection.range.from_ns) <= last_ns
        })
    };
    Ok(wanted.iter().filter(is_stored).map(|total| total.symbol.clone()).collect())
}

/// Counts what would be restored.
fn preview(
    args: &RestoreArgs,
    restore: &Restore,
    choice: &Choice,
    from: Option<FeedPosition>,
    twice: &[String],
) -> Result<(), Failure> {
    let failed = |error| Failure::failed("snapshot restore", error);
    let mut all = Ticks::new(&restore.sources, restore.selection.clone()).map_err(failed)?;
    let (mut batch, mut ticks) = (Vec::new(), 0);
    while all.next_batch(&mut batch).map_err(failed)? {
        ticks += batch.len() as u64;
        batch.clear();
    }
    let name = &choice.manifest.name;
    let (symbols, before) = (all.names().len() as u64, from.map_or(0, |from| from.rows));
    if args.cluster.json {
        let object = json!({
            "name": name,
            "ticks": ticks,
            "symbols": symbols,
            "restored_before": before,
            "symbols_with_ticks": twice.len(),
            "damaged": damaged(choice),
            "missing_partitions": choice.missing.len(),
        });
        return format::print(&format!("{object}\n"));
    }
    let mut text = format!(
        "snapshot {name}: {} of {} would be restored\n",
        format::counted(ticks, "tick"),
        format::counted(symbols, "symbol"),
    );
    if before > 0 {
        text += &format!("an earlier restore has stored {} of them\n", format::count(before));
    }
    if !twice.is_empty() {
        let symbols = format::counted(twice.len() as u64, "symbol");
        text += &format!("the cluster has ticks of {symbols} from the same time\n");
    }
    format::print(&text)
}

fn report(
    args: &RestoreArgs,
    choice: &Choice,
    restored: &Restored,
    elapsed: Duration,
) -> Result<(), Failure> {
    let Restored { account, ticks, end } = restored;
    let name = &choice.manifest.name;
    let refused = account.refused_total();
    let unknown = account.in_flight + account.parked;
    if args.cluster.json {
        let object = json!({
            "name": name,
            "ticks": ticks,
            "sent": account.accepted,
            "acked": account.settled,
            "refused": refused,
            "unknown": unknown,
            "seconds": elapsed.as_millis() as f64 / 1e3,
            "damaged": damaged(choice),
            "missing_partitions": choice.missing.len(),
        });
        format::print(&format!("{object}\n"))?;
    } else {
        format::print(&format!(
            "snapshot {name}: {} sent, {} acknowledged in {} ({} ticks/s)\n",
            format::counted(account.accepted, "tick"),
            format::count(account.settled),
            format::seconds(elapsed),
            format::count(format::per_second(account.settled, elapsed)),
        ))?;
    }
    let again = "repeat the command to continue";
    match end {
        Err(RestoreError::Send(SendError::Stopped)) => Err(Failure::Interrupted),
        Err(error) => Err(Failure::failed("snapshot restore", format!("{error}; {again}"))),
        Ok(()) if refused + unknown > 0 => {
            let why = account.refused.keys().map(ToString::to_string).collect::<Vec<_>>();
            let text = format!(
                "{} refused ({}), {} unknown; {again}",
                format::count(refused),
                why.join(", "),
                format::count(unknown)
            );
            Err(Failure::failed("snapshot restore", text))
        }
        Ok(()) => Ok(()),
    }
}
