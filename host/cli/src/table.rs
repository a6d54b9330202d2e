//! `zepto-host table`: gives tables their names, and shows them.

use clap::{Args, Subcommand};
use serde_json::json;
use zepto_client::if_supported;
use zepto_client::tables::{TableName, TableRef};
use zepto_console::failure::Failure;
use zepto_console::format::counted;
use zepto_console::table::Table;
use zepto_core::limits::TABLES_MAX;

use crate::cluster::{ClusterArgs, DECIDE_WITHIN};

/// Name tables, and list them
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  zepto-host table create simulated --at localhost:9000
  zepto-host table create live --number 0 --at localhost:9000
  zepto-host feed ticks.csv --table simulated --to localhost:9000
  zepto-host table show simulated --at localhost:9000

A name works wherever the number of a table does. It never changes.")]
pub struct TablesArgs {
    #[command(subcommand)]
    command: TableCommand,
}

#[derive(Debug, Subcommand)]
enum TableCommand {
    /// Give a table a name
    Create {
        /// The name: a-z, 0-9 and _
        name: TableName,
        /// The table, which may have ticks [default: the highest without a name and without ticks]
        #[arg(long, value_name = "N")]
        #[arg(value_parser = clap::value_parser!(u16).range(..i64::from(TABLES_MAX)))]
        number: Option<u16>,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// List the tables that have names
    List {
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Show the name, the number and the size of a table
    Show {
        /// Its name or its number
        table: TableRef,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

/// Runs the command.
///
/// # Errors
/// The definition is refused, the table is unknown, or no node answers.
pub async fn run(TablesArgs { command }: TablesArgs) -> Result<(), Failure> {
    match command {
        TableCommand::Create { name, number, cluster } => create(&name, number, &cluster).await,
        TableCommand::List { cluster } => list(&cluster).await,
        TableCommand::Show { table, cluster } => show(&table, &cluster).await,
    }
}

async fn create(
    name: &TableName,
    number: Option<u16>,
    cluster: &ClusterArgs,
) -> Result<(), Failure> {
    let created = cluster.client()?.within(DECIDE_WITHIN).create_table(name, number).await;
    let table = cluster.explain("table create", created)?;
    cluster.print(&json!(table), &format!("table {} is called {name}", table.number))
}

async fn list(cluster: &ClusterArgs) -> Result<(), Failure> {
    let all = cluster.explain("table list", cluster.client()?.tables().await)?;
    let rows = Table::of(all.iter()).right("NUMBER", |it| it.number).left("NAME", |it| &it.name);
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
    let all = cluster.explain(WHAT, if_supported(client.tables().await))?.unwrap_or_default();
    let name = all.numbered(number).map(|it| &it.name);
    let totals = cluster.explain(WHAT, client.totals().await)?;
    let count = totals.tables.get(&number).copied().unwrap_or_default();
    let sentence = format!(
        "table {number} {}, and has {} of {}",
        name.map_or_else(|| "has no name".into(), |name| format!("is called {name}")),
        counted(count.ticks, "tick"),
        counted(count.symbols, "symbol"),
    );
    let object =
        json!({"number": number, "name": name, "symbols": count.symbols, "ticks": count.ticks});
    cluster.print(&object, &sentence)
}
