//! `zepto-host table`: defines tables, and shows them.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::json;
use zepto_client::scan::{Selection, Symbols};
use zepto_client::tables::{Fields, TableName, TableRef};
use zepto_console::failure::Failure;
use zepto_console::feed::unreadable;
use zepto_console::format::counted;
use zepto_console::input::InputArgs;
use zepto_console::remark;
use zepto_console::table::{Table, or_dash};
use zepto_core::limits::TABLES_MAX;
use zepto_feed::Proposal;

use crate::cluster::{ClusterArgs, DECIDE_WITHIN};

/// Name tables, give them fields, and list them
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  zepto-host table create simulated --at localhost:9000
  zepto-host table create live --number 0 --at localhost:9000
  zepto-host table create bars_1m --fields open,high,low,close,volume:0
  zepto-host table create funding --like ticker.csv --dry-run
  zepto-host table add-field bars_1m vwap,trades:0
  zepto-host table show bars_1m

A name works wherever the number of a table does. Names and fields never change.")]
pub struct TablesArgs {
    #[command(subcommand)]
    command: TableCommand,
}

#[derive(Debug, Subcommand)]
enum TableCommand {
    /// Give a table a name, and fields if it is for rows
    Create(Box<CreateArgs>),
    /// Add fields to a table that has some; they are empty in its stored rows
    AddField {
        /// Its name or its number
        table: TableRef,
        /// The fields, as for create
        #[arg(value_name = "FIELD,...")]
        fields: Fields,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// List the tables that have names
    List {
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Show the name, the number, the fields and the size of a table
    Show {
        /// Its name or its number
        table: TableRef,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Args, Debug)]
#[command(mut_group("InputArgs", |group| group.requires("like")))]
struct CreateArgs {
    /// The name: a-z, 0-9 and _
    name: TableName,
    /// The fields of its rows: NAME for a number with 9 decimals, NAME:DECIMALS for 0 to 18, or
    /// NAME:float. A value has 64 bits, so 9 decimals reach 9.2 billion [default: plain ticks]
    #[arg(long, value_name = "FIELD,...")]
    fields: Option<Fields>,
    /// Take the fields that hold the values of this file
    #[arg(long, value_name = "FILE", conflicts_with = "fields")]
    like: Option<PathBuf>,
    /// Only show the fields of --like
    #[arg(long, requires = "like", conflicts_with = "fields")]
    dry_run: bool,
    /// The table; without fields, it may have ticks [default: the highest without a name and
    /// without ticks]
    #[arg(long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u16).range(..i64::from(TABLES_MAX)))]
    number: Option<u16>,
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(flatten)]
    reading: InputArgs,
}

/// Runs the command.
///
/// # Errors
/// The definition is refused, the table is unknown, or no node answers.
pub async fn run(TablesArgs { command }: TablesArgs) -> Result<(), Failure> {
    match command {
        TableCommand::Create(args) => create(&args).await,
        TableCommand::AddField { table, fields, cluster } => add(&table, &fields, &cluster).await,
        TableCommand::List { cluster } => list(&cluster).await,
        TableCommand::Show { table, cluster } => show(&table, &cluster).await,
    }
}

async fn create(args: &CreateArgs) -> Result<(), Failure> {
    let CreateArgs { name, number, cluster, .. } = args;
    let fields = match &args.like {
        Some(file) => propose(file, &args.reading)?,
        None => args.fields.clone().unwrap_or_default(),
    };
    if args.dry_run {
        let command = format!("zepto-host table create {name} --fields {fields}");
        return cluster.print(&json!({"name": name, "fields": fields}), &command);
    }
    let client = cluster.client()?.within(DECIDE_WITHIN);
    let created = client.create_table_with(name, *number, &fields).await;
    let table = cluster.explain("table create", created)?;
    let more =
        if fields.is_empty() { String::new() } else { format!(", with the fields {fields}") };
    cluster.print(&json!(table), &format!("table {} is called {name}{more}", table.number))
}

/// The fields of a file. It says which flags a feed of that file needs.
fn propose(file: &Path, reading: &InputArgs) -> Result<Fields, Failure> {
    let proposal = zepto_feed::propose(file, &reading.options());
    let Proposal { fields, left_out, has_symbols } =
        proposal.map_err(|error| unreadable(error).during("table create"))?;
    if fields.is_empty() {
        let why = format!("{} has no column of numbers beside its time", file.display());
        return Err(Failure::failed("table create", why));
    }
    if !left_out.is_empty() {
        remark!(
            "zepto-host: columns without numbers, with names that no field can have, or beyond the most \
             fields of a table get none; feed the file with --ignore {:?}",
            left_out.join(",")
        );
    }
    if !has_symbols && reading.symbol.is_none() {
        remark!("zepto-host: no column has the symbol; feed the file with --symbol NAME");
    }
    Ok(fields)
}

async fn add(table: &TableRef, fields: &Fields, cluster: &ClusterArgs) -> Result<(), Failure> {
    let added = cluster.client()?.within(DECIDE_WITHIN).add_fields(table, fields).await;
    let table = cluster.explain("table add-field", added)?;
    cluster.print(&json!(table), &format!("table {} has the fields {}", table.name, table.fields))
}

async fn list(cluster: &ClusterArgs) -> Result<(), Failure> {
    let all = cluster.explain("table list", cluster.client()?.tables().await)?;
    let rows = Table::of(all.iter())
        .right("NUMBER", |it| it.number)
        .left("NAME", |it| &it.name)
        .left("FIELDS", |it| or_dash(it.has_fields().then_some(&it.fields)));
    let text = match all.is_empty() {
        true => {
            "no table that you may use has a name; `zepto-host table create NAME` gives one".into()
        }
        false => rows.text(),
    };
    cluster.print(&json!({"tables": all}), text.trim_end())
}

async fn show(table: &TableRef, cluster: &ClusterArgs) -> Result<(), Failure> {
    const WHAT: &str = "table show";
    let client = cluster.client()?.within(DECIDE_WITHIN);
    let number = cluster.table(WHAT, table).await?;
    cluster.explain(WHAT, client.check_table(number).await)?;
    let all = cluster.explain(WHAT, client.tables().await)?;
    let name = all.numbered(number).map(|it| &it.name);
    let fields = all.numbered(number).map(|it| it.fields.clone()).unwrap_or_default();
    let (count, unit, more) = if fields.is_empty() {
        let totals = cluster.explain(WHAT, client.allowing_gaps().totals().await)?;
        (totals.tables.get(&number).copied().unwrap_or_default(), "tick", String::new())
    } else {
        let rows = client.count_rows(Selection { table: number, ..Selection::of(Symbols::All) });
        (cluster.explain(WHAT, rows.await)?, "row", format!(", with the fields {fields}"))
    };
    let sentence = format!(
        "table {number} {}, and has {} of {}{more}",
        name.map_or_else(|| "has no name".into(), |name| format!("is called {name}")),
        counted(count.ticks, unit),
        counted(count.symbols, "symbol"),
    );
    let mut object =
        json!({"number": number, "name": name, "fields": fields, "symbols": count.symbols});
    object[format!("{unit}s")] = json!(count.ticks);
    cluster.print(&object, &sentence)
}
