//! `zepto-host journal export`: writes the ticks of a node that does not run to a file.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use tokio::sync::mpsc;
use zepto_console::argument::TableArgs;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::remark;
use zepto_console::signal::Signals;
use zepto_export::{Content, ExportError, Format, Output, Writer};
use zepto_node::{OfflineError, OfflineJournal, OfflineReport};

use super::output::OutputArgs;

const DOING: &str = "journal export";

/// Write the ticks of a stopped node to a file, without a cluster
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host journal export zepto-data/a -o ticks.csv
  zepto-host journal export /mnt/old-disk/journal -o ticks.parquet

The file is like that of `export`, and has the copies that this one node held. No file of the node
is changed, and its control log may be damaged. If ticks or names of symbols are lost, the file has
all that a start would replay, and the exit code is 1.")]
pub struct JournalExportArgs {
    /// The data directory of the node, or the folder of its journal
    #[arg(value_name = "DIR")]
    pub dir: PathBuf,
    /// The file
    #[command(flatten)]
    pub file: OutputArgs,
    /// The table
    #[command(flatten)]
    pub table: TableArgs,
    /// Read the files that were set aside as damaged-N-*, instead of the current ones
    #[arg(long, value_name = "N")]
    pub generation: Option<u64>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// Runs the command.
///
/// # Errors
/// Not all ticks were read, or not all were written.
pub async fn run(args: JournalExportArgs) -> Result<(), Failure> {
    let Exported { report, table, is_stream } =
        Signals::listen()?.unless_interrupted(export(&args)).await??;
    let faults = report.faults();
    let OfflineReport { mut tables, other_generations, .. } = report;
    let ticks = tables.remove(&table).unwrap_or(0);
    match args.file.path().map(|path| path.display().to_string()) {
        Some(path) if args.json => {
            format::print(&format!("{}\n", json!({"file": path, "ticks": ticks})))?
        }
        Some(path) if !is_stream => {
            format::print(&format!("{} written to {path}\n", format::counted(ticks, "tick")))?;
        }
        _ => {}
    }
    for (table, ticks) in tables {
        let ticks = format::counted(ticks, "tick");
        remark!("zepto-host: table {table} has {ticks}; export it with --table {table}");
    }
    for other in other_generations.into_iter().filter(|_| args.generation.is_none()) {
        remark!("zepto-host: some files are set aside; export them with --generation {other}");
    }
    faults.map_or(Ok(()), |why| Err(Failure::failed(DOING, format!("it may be incomplete: {why}"))))
}

/// A complete export.
struct Exported {
    /// What the journal had.
    report: OfflineReport,
    table: u16,
    is_stream: bool,
}

async fn export(args: &JournalExportArgs) -> Result<Exported, Failure> {
    // The open journal keeps its folder locked until the export has ended.
    let journal = OfflineJournal::open(&args.dir).map_err(|why| Failure::failed(DOING, why))?;
    let table =
        journal.table_number(&args.table.table).map_err(|why| Failure::failed(DOING, why))?;
    let old = args.file.path().and_then(|path| path.canonicalize().ok());
    let own = [&args.dir, &journal.dir].map(|dir| dir.canonicalize().ok());
    if let Some(old) = old.filter(|old| own.iter().flatten().any(|dir| old.starts_with(dir))) {
        let text = format!("{DOING}: {} may be a file of the node; choose another", old.display());
        return Err(Failure::Usage(text));
    }
    if !journal.dir.starts_with(&args.dir) {
        let dir = journal.dir.display();
        remark!("zepto-host: the ticks are from {dir}, where this node had its journal");
    }
    let mut output = args.file.open().await?;
    let format = args.file.format(&output, args.json)?;
    let is_stream = output.is_stream();
    let writing =
        args.file.write(&mut output, format, async |to, it| write(args, table, to, it).await);
    let report = writing.await?;
    args.file.on_output(|| output.complete()).await?;
    Ok(Exported { report, table, is_stream })
}

/// Writes all ticks. The outer error is one of reading.
async fn write(
    args: &JournalExportArgs,
    table: u16,
    output: &Output,
    format: Format,
) -> Result<Result<OfflineReport, ExportError>, Failure> {
    let file = output.file().map_err(|error| args.file.failure(error.into()))?;
    let mut writer = Writer::new(file, format, Content::Ticks(args.file.extras()));
    let (sender, mut blocks) = mpsc::channel(1);
    let JournalExportArgs { dir, generation, .. } = args.clone();
    let reading = tokio::task::spawn_blocking(move || {
        let take = |block| sender.blocking_send(block).map_err(|_| OfflineError::Stopped);
        OfflineJournal::open(&dir)?.read(generation, table, take)
    });
    while let Some(block) = blocks.recv().await {
        if let Err(error) = writer.push(block).await {
            return Ok(Err(error));
        }
    }
    let report = reading.await.map_err(|error| Failure::failed(DOING, error))?;
    let report = report.map_err(|why| Failure::failed(DOING, why))?;
    Ok(writer.finish().await.map(|()| report))
}
