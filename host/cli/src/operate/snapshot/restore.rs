//! `snapshot restore`: sends the ticks of a snapshot to a cluster.

use core::time::Duration;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use jiff::tz::TimeZone;
use serde_json::json;
use zepto_client::Client;
use zepto_client::blocking::Blocking;
use zepto_client::lease::Lease;
use zepto_client::message::Role;
use zepto_client::sending::{Gauges, SendError};
use zepto_client::tables::TableRef;
use zepto_console::remark;
use zepto_load::overlap::{Counts, Overlap};
use zepto_load::restore::{Begin, Import, ImportError, RestoreError, Restored};
use zepto_snapshot::choice::tables_in;
use zepto_snapshot::choice::{Choice, choose};
use zepto_snapshot::read::Selection;

use crate::cluster::{self, ClusterArgs, DECIDE_WITHIN};
use crate::operate::table_names::{self, Files};
use crate::progress;
use crate::selection::TimeArgs;
use zepto_console::argument::{WrittenTime, parse_time};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::overlap::{self, OverlapArgs};
use zepto_console::pumped::explain_refusals;
use zepto_console::signal::Signals;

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
was acknowledged and, in a cluster with a journal, is on the disks.")]
pub struct RestoreArgs {
    /// Directories of the snapshot
    #[arg(required = true, value_name = "DIR")]
    pub directories: Vec<PathBuf>,
    /// Restore only this table: its name in the snapshot, or its number
    #[arg(long, value_name = "TABLE")]
    pub table: Option<TableRef>,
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
    /// What happens to ticks of the same times
    #[command(flatten)]
    pub overlap: OverlapArgs,
    /// The same as --overlap append; without either flag, an overlap is refused
    #[arg(long, conflicts_with = "overlap")]
    pub add: bool,
    /// Send all ticks, also those that an earlier restore has stored
    #[arg(long)]
    pub again: bool,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

impl RestoreArgs {
    fn selection(&self) -> Result<Selection, Failure> {
        let range = TimeArgs { from: self.from, to: self.to }.nonempty_range(&TimeZone::UTC);
        let range = range.map_err(|why| Failure::Usage(format!("snapshot restore: {why}")))?;
        let symbols: BTreeSet<String> = self.symbol.iter().cloned().collect();
        let table = self.table.as_ref().map(|table| self.number_of(table)).transpose()?;
        Ok(Selection { table, symbols, range })
    }

    fn number_of(&self, table: &TableRef) -> Result<u16, Failure> {
        let all = tables_in(&self.directories);
        all.number_of(table).map_err(|_| {
            let names = Vec::from_iter(all.iter().map(|it| it.name.to_string())).join(", ");
            let has = if all.is_empty() { "no names of tables" } else { &names };
            let text = format!("the snapshot has no table {table}; it has {has}");
            Failure::failed("snapshot restore", text)
        })
    }
}

pub(super) async fn restore(args: RestoreArgs) -> Result<(), Failure> {
    let doing = args.cluster.doing("snapshot restore");
    let asked = args.overlap.overlap.or(args.add.then_some(Overlap::Append));
    let import = Arc::new(open_snapshot(&args, asked)?);
    let mut signals = Signals::listen()?;
    let client = args.cluster.connect("restore", &doing, &mut signals).await?;
    args.cluster.explain("snapshot restore", client.check_role(Role::Operator).await)?;
    cluster::wait_for_automatic_restore(&client, &doing, &mut signals).await?;
    let waits = || remark!("zepto-host: {}", overlap::WAITS_FOR_LEASE);
    // The lease keeps other imports from comparing or replacing the same ticks meanwhile.
    let lease = if args.dry_run {
        Ok(None)
    } else {
        signals.unless_interrupted(Lease::take(&client, import.table(), waits)).await?.map(Some)
    };
    let lease = lease.map_err(|error| Failure::of_client(&doing, &error))?.map(Arc::new);
    let restored = restore_under_lease(args, asked, client, lease.clone(), import, signals).await;
    if let Some(lease) = lease.and_then(Arc::into_inner) {
        lease.end().await;
    }
    restored
}

/// Checks the flags and chooses the files, before the command connects to the cluster.
fn open_snapshot(args: &RestoreArgs, asked: Option<Overlap>) -> Result<Import, Failure> {
    let selection = args.selection()?;
    let checked = overlap::check_again(asked.unwrap_or_default(), args.again);
    checked.map_err(|why| Failure::Usage(format!("snapshot restore: {why}")))?;
    let replaced_times =
        args.overlap.replaced_times(None).map_err(|it| it.during("snapshot restore"))?;
    if let Some(times) = &replaced_times
        && !(selection.range.contains(*times.start()) && selection.range.contains(*times.end()))
    {
        return Err(Failure::Usage(
            "snapshot restore: --replace-from and --replace-to reach beyond --from and --to, and \
             would delete times that are not restored; name the same times"
                .into(),
        ));
    }
    let failed = |error| Failure::failed("snapshot restore", error);
    let choice = choose(&args.directories, &selection).map_err(failed)?;
    warn(&choice);
    let mut import = Import::new(choice, selection).map_err(failed)?;
    import.replaced_times = replaced_times;
    if import.totals.is_empty() {
        let text = format!("snapshot {} has no such ticks", import.choice.manifest.name);
        return Err(Failure::failed("snapshot restore", text));
    }
    warn_of_absent(&args.symbol, &import);
    Ok(import)
}

/// Compares the snapshot with the cluster, sends its ticks and reports. A dry run has no lease.
async fn restore_under_lease(
    args: RestoreArgs,
    asked: Option<Overlap>,
    client: Client,
    lease: Option<Arc<Lease>>,
    import: Arc<Import>,
    mut signals: Signals,
) -> Result<(), Failure> {
    let doing = args.cluster.doing("snapshot restore");
    let failure = |error| match error {
        ImportError::Cluster(error) => Failure::of_client(&doing, &error),
        error => Failure::failed(&doing, error),
    };
    let mut begin = import.check(&client, asked, args.again).await.map_err(failure)?;
    let files = Files {
        names: import.tables(),
        may_have_ticks: &|number| import.totals.iter().any(|total| total.table == number),
        advice: "restore the other tables with --table, or restore into another cluster",
    };
    let naming = table_names::check(&client, files, &doing).await?;
    if args.dry_run {
        let replaced = match begin.overlap {
            Overlap::Replace => count_replaced(client, Arc::clone(&import), &mut signals).await?,
            _ => None,
        };
        return preview(&args, &import, &begin, replaced);
    }
    if let twice @ [first, ..] = &begin.twice[..] {
        let text = format!(
            "the cluster has ticks of {} from the same time, such as {first}; they may be the \
             same, and would be stored twice; add --overlap skip for those that are missing, \
             --overlap replace, or --add for all",
            format::counted(twice.len() as u64, "symbol"),
        );
        return Err(Failure::failed(&doing, text));
    }
    // The snapshot hook may veto the restore here. The cluster also records which copies are read.
    let announced = import.announce(&client, &args.directories[0].display().to_string()).await;
    announced.map_err(|error| Failure::of_client(&doing, &error))?;
    naming.define(&client).await.map_err(|error| Failure::of_client(&doing, &error))?;
    import.restore.keep_losses(&client).await.map_err(|error| Failure::failed(&doing, error))?;
    let ticks = import.totals.iter().map(|total| total.ticks).sum();
    let bar = progress::bar(Some(ticks), progress::COUNT);
    let inside = Arc::clone(&import);
    let sender = client.clone();
    let send = move |gauges: &Gauges| {
        let cluster = Blocking { client: &sender, gauges };
        (inside.run(cluster, &mut begin, lease.as_deref()), begin.overlap, gauges.is_stopped())
    };
    let (restored, overlap, is_stopped) =
        progress::while_sending(&bar, |_| String::new(), &mut signals, send).await?;
    let unless_stopped = |failure| if is_stopped { Failure::Interrupted } else { failure };
    let (restored, counts) = restored.map_err(|error| unless_stopped(failure(error)))?;
    if (asked, overlap) == (Some(Overlap::Append), Overlap::Skip) {
        remark!(
            "zepto-host: these ticks were restored before, and some may be gone since, so only \
             those that the cluster lacks were added; --again adds all"
        );
    }
    for warning in overlap::warnings("the snapshot", &counts, overlap) {
        remark!("zepto-host: {warning}");
    }
    let reported =
        report(&args, &import.choice, &restored, &counts, bar.elapsed()).map_err(unless_stopped);
    explain_refusals(&client, &restored.account, reported).await?;
    // Restores the positions of feeds, so that they do not send all their rows again.
    let kept = import.restore.keep_feeds(&client, DECIDE_WITHIN).await;
    kept.map_err(|error| Failure::of_client(&doing, &error))?;
    check_complete(&args, &import)
}

/// Says which files are not used, and what the directories lack.
fn warn(choice: &Choice) {
    super::verify::warn_of_loss(&choice.manifest);
    for error in &choice.damaged {
        remark!("zepto-host: {error}; another copy is used");
    }
    if let Some(missing) = describe_missing(choice) {
        remark!("zepto-host: {missing}, so their ticks are not restored");
    }
}

fn describe_missing(choice: &Choice) -> Option<String> {
    let missing = format::count(choice.missing.len() as u64);
    let all = format::count(choice.manifest.partitions.into());
    let text = format!("{missing} of {all} partitions are in none of these directories");
    (!choice.missing.is_empty()).then_some(text)
}

/// Fails if a selected tick may be in a missing partition. A symbol of a table has one partition,
/// so it is complete if any of its ticks is there.
fn check_complete(args: &RestoreArgs, import: &Import) -> Result<(), Failure> {
    let names_series = args.table.is_some() && !args.symbol.is_empty();
    match describe_missing(&import.choice) {
        None => Ok(()),
        Some(_) if names_series && absent(&args.symbol, import).is_empty() => Ok(()),
        Some(missing) => Err(Failure::failed(
            "snapshot restore",
            format!(
                "{missing}; the others are restored; for the rest, also name what the other nodes \
                 wrote at the same stop, and add --overlap skip"
            ),
        )),
    }
}

/// Those of the selected symbols of which nothing is restored.
fn absent<'a>(symbols: &'a [String], import: &Import) -> Vec<&'a String> {
    let present = BTreeSet::from_iter(import.totals.iter().map(|total| &total.symbol));
    symbols.iter().filter(|name| !present.contains(name)).collect()
}

fn warn_of_absent(symbols: &[String], import: &Import) {
    let advice = if import.choice.missing.is_empty() {
        "check the name"
    } else {
        "they may be in a missing partition"
    };
    for name in absent(symbols, import) {
        remark!("zepto-host: warning: the snapshot has no such ticks of {name:?}; {advice}");
    }
}

fn damaged(choice: &Choice) -> Vec<String> {
    choice.damaged.iter().map(ToString::to_string).collect()
}

/// Counts the stored ticks that a replacement would delete.
async fn count_replaced(
    client: Client,
    import: Arc<Import>,
    signals: &mut Signals,
) -> Result<Option<u64>, Failure> {
    let work = move |gauges: &Gauges| {
        let cluster = Blocking { client: &client, gauges };
        let say = |text| remark!("zepto-host: {text}");
        match import
            .replacement(cluster)
            .and_then(|it| Ok(overlap::count_replaced(cluster, &it, &say)?))
        {
            Err(_) if gauges.is_stopped() => Err(Failure::Interrupted),
            counted => counted.map_err(|error| Failure::failed("snapshot restore", error)),
        }
    };
    progress::without_bar(signals, work).await?
}

/// Counts what would be restored.
fn preview(
    args: &RestoreArgs,
    import: &Import,
    begin: &Begin,
    replaced: Option<u64>,
) -> Result<(), Failure> {
    let Import { choice, .. } = import;
    let Begin { from, twice, overlap, .. } = begin;
    let counted = import.count().map_err(|error| Failure::failed("snapshot restore", error));
    let (ticks, symbols) = counted?;
    let name = &choice.manifest.name;
    let before = from.map_or(0, |from| from.rows);
    if args.cluster.json {
        let object = json!({
            "name": name,
            "ticks": ticks,
            "symbols": symbols,
            "restored_before": before,
            "would_delete": replaced,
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
    match overlap {
        Overlap::Append => {}
        Overlap::Skip => text += "those that the cluster has would be left out\n",
        Overlap::Replace => text += &overlap::would_replace(replaced, false),
    }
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
    counts: &Counts,
    elapsed: Duration,
) -> Result<(), Failure> {
    let Restored { account, rows, ticks, end, .. } = restored;
    let name = &choice.manifest.name;
    let refused = account.refused_total();
    let unknown = account.in_flight + account.parked;
    if args.cluster.json {
        let mut object = json!({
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
        overlap::add_json(&mut object, counts, |it| it.ticks);
        format::print(&format!("{object}\n"))?;
    } else {
        let clauses = overlap::clauses(counts, |it| it.ticks);
        let of_rows = if *rows < account.accepted {
            format!(" of {}", format::counted(*rows, "row"))
        } else {
            String::new()
        };
        format::print(&format!(
            "snapshot {name}: {}{of_rows} sent, {} acknowledged in {} ({} ticks/s){clauses}\n",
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
