//! The queries of a table with fields.

use serde_json::json;
use zepto_client::query::TradeRule;
use zepto_client::rows::{RowBlock, RowScan};
use zepto_client::scan::{Selection, Symbols};
use zepto_client::tables::{Fields, TableError, TableRef};
use zepto_client::{Client, ClientError};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::remark;
use zepto_feed::csv::exported::field;

use super::many::Asked;
use super::out::Out;
use super::{QueryArgs, QueryName, usage};
use crate::printer::Style;
use crate::selection::ChosenTable;

const NONE: &str = "zepto-host: no row is selected; `zepto-host query summary` shows what there is";

/// Refuses a query or a flag that does not suit the table.
pub(super) fn check(args: &QueryArgs, chosen: &ChosenTable) -> Result<(), Failure> {
    use QueryName::{Count, Ohlcv, Rows, Summary};
    let Some(table) = &chosen.with_fields else {
        let plain = || TableError::NoFields(args.selection.table().clone()).to_string();
        return if args.query == Rows { Err(usage(&plain())) } else { Ok(()) };
    };
    if !matches!(args.query, Count | Ohlcv | Rows | Summary) {
        return Err(usage(&format!(
            "table {} has rows, and no plain ticks; ask for rows, rows --last, count or ohlcv",
            table.name
        )));
    }
    let market = args.market;
    let flags = [
        (args.kinds.is_some(), "--kinds"),
        (market.venue.is_some(), "--venue"),
        (market.price.is_some(), "--price"),
        (market.trades() != TradeRule::Eligible, "a rule for trades"),
        (args.partial && args.query != Summary, "--partial"),
    ];
    let given = flags.into_iter().find(|(is_given, _)| *is_given);
    given.map_or(Ok(()), |(_, flag)| Err(chosen.refuse("query", flag)))
}

fn selection(args: &QueryArgs, table: u16, asked: &Asked) -> Result<Selection, Failure> {
    let symbols = match asked {
        Asked::All => Symbols::All,
        Asked::One(series) => series.symbol.as_str().into(),
        Asked::Many(symbols) => symbols.clone(),
    };
    Ok(Selection { table, times: args.times()?, ..Selection::of(symbols) })
}

/// Prints the number of rows.
pub(super) async fn count(
    args: &QueryArgs,
    client: &Client,
    table: u16,
    asked: &Asked,
) -> Result<(), Failure> {
    let failed = |error: ClientError| args.failure(&error);
    let mut scan = client.rows(selection(args, table, asked)?).await.map_err(failed)?;
    let rows = scan.count().await.map_err(failed)?;
    let symbol = args.symbols.first();
    if args.csv {
        let symbol = symbol.map(|name| field(name)).unwrap_or_default();
        return format::print(&format!("symbol,rows\n{symbol},{rows}\n"));
    }
    args.cluster.print(&json!({"symbol": symbol, "rows": rows}), &rows.to_string())
}

/// Prints the rows of each symbol in turn, from one cut.
pub(super) async fn show(
    args: &QueryArgs,
    client: &Client,
    table: u16,
    asked: &Asked,
    out: Option<&Out>,
) -> Result<(), Failure> {
    let failed = |error: ClientError| args.failure(&error);
    let selection = selection(args, table, asked)?;
    let mut style = Style::new(false, args.cluster.json, args.zone());
    let mut print = |fields: &Fields, rows: RowBlock| match out {
        Some(out) => out.write(|encoder| encoder.rows(rows)),
        None => format::print(&style.rows(fields, &rows)),
    };
    if args.last {
        let (table, rows) = client.last_rows(selection).await.map_err(failed)?;
        if rows.is_empty() {
            remark!("{NONE}");
        }
        return print(&table.fields, rows);
    }
    let many = client.many_symbols(selection.clone()).await.map_err(failed)?;
    let table = client.row_table(&TableRef::Number(table)).await.map_err(failed)?;
    if many.series().is_empty() {
        remark!("{NONE}");
    }
    for series in many.series() {
        let one = Selection { symbols: series.symbol.as_str().into(), ..selection }.of_rows();
        let scan = many.client().scan(one).await.map_err(failed)?;
        let mut scan = RowScan::new(scan, table.clone());
        let mut left = usize::try_from(args.limit.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
        while let Some(mut rows) = scan.next_block().await.map_err(failed)? {
            let has_more = rows.len() > left;
            rows.truncate(left);
            left -= rows.len();
            print(&table.fields, rows)?;
            if has_more {
                remark!(
                    "{}: more rows follow; raise --limit, narrow --from and --to, or use export",
                    series.symbol
                );
                break;
            }
        }
    }
    Ok(())
}
