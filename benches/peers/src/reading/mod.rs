//! Compares scans into Arrow, and exports to files, with ClickHouse, PostgreSQL and DuckDB.
//!
//! The peers load the files of a snapshot, which no scan has touched. All systems hold their ticks
//! at the same time, and are measured alternately. What each one gives back is counted and summed.

mod postgres;
mod python;

use crate::beside;
use crate::compare::Settings;
use crate::failure::{Context as _, Result, check_interrupted, fail};
use crate::figures::Figures;
use crate::machine::Disturbance;
use crate::nodes::{ANSWER_WITHIN, Nodes, NodesArgs};
use crate::server::directory;
use arrow_array::RecordBatch;
use arrow_array::cast::AsArray as _;
use arrow_array::types::{Decimal128Type, TimestampNanosecondType};
use clap::Args;
use postgres::Postgres;
use python::Python;
use serde::Deserialize;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::Instant;
use zepto_arrow::Batches;
use zepto_client::ProducerOptions;
use zepto_client::scan::{ColumnSet, Selection, Symbols};

/// Compare scans into Arrow and exports with ClickHouse, PostgreSQL and DuckDB
#[derive(Args, Clone, Debug)]
pub struct ReadingArgs {
    /// Generated trades of one symbol
    #[arg(long, value_name = "N", default_value_t = 3_400_000)]
    ticks: u64,
    /// File of ticks to use instead, in any format of `zepto-host feed`
    #[arg(long, value_name = "FILE")]
    input: Option<PathBuf>,
    /// Python with the packages duckdb, chdb, pyarrow and adbc-driver-postgresql
    #[arg(long, value_name = "PROGRAM", default_value = "python3")]
    python: PathBuf,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// What identifies a set of ticks: their number, and sums that wrap at 64 bits.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
struct Sums {
    rows: u64,
    times: u64,
    prices: u64,
    sizes: u64,
}

/// One reading of all ticks. Only batches that are kept are summed, after the time is taken.
#[derive(Deserialize)]
struct Reading {
    first_seconds: f64,
    seconds: f64,
    sums: Sums,
}

/// The peers, once they have the ticks.
#[derive(Deserialize)]
struct Loaded {
    systems: Vec<String>,
    sums: Sums,
}

/// Runs the measurements, and prints the figures.
pub fn run(settings: Settings, args: &ReadingArgs) -> Result<()> {
    let program = args.nodes.prepare()?;
    let dir = directory()?;
    let nodes = beside::cluster(&program, 1, 1)?;
    match &args.input {
        Some(input) => drop(nodes.command(&["feed", &input.display().to_string()])?),
        None => generate(&nodes, args.ticks)?,
    }
    let snapshot = nodes.command(&["snapshot", "create"])?["stored"][0][1].take();
    let postgres = Postgres::start()?;
    let mut python = Python::start(&args.python, dir.path())?;
    let uri = postgres.as_ref().map(Postgres::uri);
    let Loaded { systems, sums } = python.call("load", json!([snapshot, uri]))?;
    eprintln!("{} ticks", sums.rows);

    let mut figures = Figures::default();
    let mut disturbance = Disturbance::default();
    let few = ColumnSet::TIME | ColumnSet::KIND | ColumnSet::PRICE | ColumnSet::SIZE;
    let ours = [("zepto", few | ColumnSet::SEQUENCE), ("zepto, all columns", ColumnSet::ALL)];
    for _ in 0..settings.rounds {
        disturbance.look();
        for keeps in [true, false] {
            for (name, columns) in ours {
                add(&mut figures, name, keeps, &scan(&nodes, columns, keeps)?, sums)?;
            }
            for name in &systems {
                add(&mut figures, name, keeps, &python.call("read", json!([name, keeps]))?, sums)?;
            }
        }
    }
    for round in 0..settings.rounds {
        disturbance.look();
        for format in ["parquet", "csv"] {
            let path = dir.path().join(format!("zepto.{format}"));
            export(&mut figures, &nodes, &mut python, &path, (round == 0).then_some(sums))?;
        }
    }
    figures.print(settings);
    disturbance.print(settings);
    Ok(())
}

fn generate(nodes: &Nodes, ticks: u64) -> Result<()> {
    let mut producer = nodes.client()?.producer(ProducerOptions::default());
    let symbols = producer.symbols(&["ES".into()], ANSWER_WITHIN).doing("the symbol")?;
    beside::store(&mut producer, (0..ticks).map(|number| beside::tick(number, &symbols)))
}

/// Checks a reading, and adds its figures.
fn add(figures: &mut Figures, name: &str, keeps: bool, read: &Reading, all: Sums) -> Result<()> {
    check_interrupted()?;
    let rate = all.rows as f64 / read.seconds / 1e6;
    if keeps {
        figures.add("into Arrow, all batches kept, M rows/s", name, rate);
        check(name, read.sums, all)
    } else {
        figures.add("into Arrow, each batch dropped, M rows/s", name, rate);
        figures.add("first batch, ms", name, read.first_seconds * 1e3);
        check(name, read.sums, Sums { rows: all.rows, ..Sums::default() })
    }
}

fn check(name: &str, found: Sums, expected: Sums) -> Result<()> {
    if found == expected { Ok(()) } else { fail(format!("{name}: {found:?}, not {expected:?}")) }
}

fn scan(nodes: &Nodes, columns: ColumnSet, keeps: bool) -> Result<Reading> {
    let (client, runtime) = nodes.with_runtime()?;
    let begun = Instant::now();
    let scan = runtime.block_on(client.scan(Selection { columns, ..Selection::of(Symbols::All) }));
    let mut first = None;
    let mut kept = Vec::new();
    let mut sums = Sums::default();
    for batch in Batches::new(scan.doing("the scan")?).blocking(runtime.handle().clone()) {
        let batch = batch.doing("the scan")?;
        first.get_or_insert_with(|| begun.elapsed());
        sums.rows += batch.num_rows() as u64;
        kept.extend(keeps.then_some(batch));
    }
    let seconds = begun.elapsed().as_secs_f64();
    kept.iter().for_each(|batch| sum(&mut sums, batch));
    Ok(Reading { first_seconds: first.unwrap_or_default().as_secs_f64(), seconds, sums })
}

fn sum(sums: &mut Sums, batch: &RecordBatch) {
    let times = batch["time"].as_primitive::<TimestampNanosecondType>().values().iter();
    sums.times = times.fold(sums.times, |sum, time| sum.wrapping_add(*time as u64));
    for (name, sum) in [("price", &mut sums.prices), ("size", &mut sums.sizes)] {
        let values = batch[name].as_primitive::<Decimal128Type>().values().iter();
        *sum = values.fold(*sum, |sum, value| sum.wrapping_add(*value as u64));
    }
}

/// One file from DuckDB's `COPY`.
#[derive(Deserialize)]
struct Copied {
    name: String,
    path: PathBuf,
    seconds: f64,
}

/// Exports all ticks, and has DuckDB write the same rows and columns from a table. With
/// `expected`, all files are read again.
fn export(
    figures: &mut Figures,
    nodes: &Nodes,
    python: &mut Python,
    path: &Path,
    expected: Option<Sums>,
) -> Result<()> {
    let begun = Instant::now();
    let output = nodes.program().args(["export", "-o"]).arg(path).output().doing("the export")?;
    let seconds = begun.elapsed().as_secs_f64();
    if !output.status.success() {
        return fail(String::from_utf8_lossy(&output.stderr));
    }
    let mut files = vec![Copied { name: "zepto".into(), path: path.into(), seconds }];
    files.extend(python.call::<Vec<Copied>>("copy", json!([path]))?);
    let format = path.extension().unwrap_or_default().display();
    for Copied { name, path, seconds } in files {
        check_interrupted()?;
        let bytes = std::fs::metadata(&path).doing(&name)?.len();
        figures.add(&format!("export to {format}, ms"), &name, seconds * 1e3);
        figures.add(&format!("export to {format}, MB"), &name, bytes as f64 / 1e6);
        if let Some(expected) = expected {
            check(&name, python.call("sums", json!([path]))?, expected)?;
        }
        std::fs::remove_file(&path).doing(&name)?;
    }
    Ok(())
}
