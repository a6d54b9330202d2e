//! Prints summaries row by row, because there may be millions.

use std::io::{self, BufWriter, Write, stdout};

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::Table;
use zepto_demo::report::{self, SymbolReport};
use zepto_store::query::Summary;

use super::out::Out;
use super::show::{MissingNodes, price, size};
use super::{QueryArgs, records};

/// Rows of a table that are aligned together. Columns only grow from one page to the next.
const PAGE_ROWS: usize = 16_384;

/// Table, symbol and summary.
type Row = (u16, String, Summary);

/// The symbols that have ticks.
fn reports(rows: &[Row]) -> impl Iterator<Item = (&str, SymbolReport)> {
    let rows = rows.iter().filter(|(.., summary)| summary.ticks > 0);
    rows.map(|(_, name, summary)| (name.as_str(), SymbolReport::of_answer(summary)))
}

fn total_ticks(rows: &[Row]) -> u64 {
    rows.iter().map(|(.., summary)| summary.ticks).sum()
}

/// Prints rows of one table that are sorted by name.
pub(super) fn show(
    args: &QueryArgs,
    records: Option<&Out>,
    rows: &[Row],
    missing: &MissingNodes,
) -> Result<(), Failure> {
    if let Some(out) = records {
        let cells = |(name, report)| records::summary(name, &report);
        let write = |page| out.write(|encoder| encoder.records(reports(page).map(cells)));
        return rows.chunks(PAGE_ROWS).try_for_each(write);
    }
    let mut out = BufWriter::with_capacity(64 << 10, stdout().lock());
    if args.cluster.json {
        json(&mut out, rows, missing)?;
    } else {
        table(&mut out, rows)?;
    }
    Ok(out.flush()?)
}

fn table(out: &mut impl Write, rows: &[Row]) -> io::Result<()> {
    let mut left = reports(rows).peekable();
    let mut widths = Vec::new();
    let mut symbols = 0;
    while widths.is_empty() || left.peek().is_some() {
        let table = Table::of(left.by_ref().take(PAGE_ROWS).inspect(|_| symbols += 1))
            .left("SYMBOL", |(name, _)| *name)
            .right("TICKS", |(_, symbol)| symbol.ticks)
            .right("TRADES", |(_, symbol)| symbol.trades)
            .right("BIDS", |(_, symbol)| symbol.bids)
            .right("ASKS", |(_, symbol)| symbol.asks)
            .right("VOLUME", |(_, symbol)| size(symbol.trade_size))
            .right("FIRST", |(_, symbol)| price(symbol.first_trade_price))
            .right("HIGH", |(_, symbol)| price(symbol.high))
            .right("LOW", |(_, symbol)| price(symbol.low))
            .right("LAST", |(_, symbol)| price(symbol.last_trade_price))
            .right("VWAP", |(_, symbol)| price(symbol.vwap));
        out.write_all(table.page(&mut widths).as_bytes())?;
    }
    let ticks = format::counted(total_ticks(rows), "tick");
    writeln!(out, "{ticks} of {}", format::counted(symbols, "symbol"))
}

/// A [`report::Report`], and the fields of a partial answer.
#[derive(Serialize)]
struct Object<'a> {
    total_ticks: u64,
    #[serde(serialize_with = "by_name")]
    symbols: &'a [Row],
    #[serde(flatten)]
    partial: Map<String, Value>,
}

fn by_name<S: Serializer>(rows: &[Row], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(reports(rows))
}

fn json(out: &mut impl Write, rows: &[Row], missing: &MissingNodes) -> io::Result<()> {
    let object =
        Object { total_ticks: total_ticks(rows), symbols: rows, partial: missing.fields() };
    report::write_indented(&object, &mut *out)?;
    writeln!(out)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use zepto_client::message::Missing;

    use super::*;

    fn text(rows: &[Row], missing: Vec<Missing>) -> String {
        let mut text = Vec::new();
        json(&mut text, rows, &MissingNodes(missing)).unwrap();
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn json_is_the_report_of_the_demo() {
        let summary = |ticks| Summary { ticks, ..Summary::default() };
        let rows = [("A", 2), ("B", 0), ("C", 1)].map(|(name, n)| (0, name.to_owned(), summary(n)));
        for rows in [&rows[..], &[]] {
            let answers = rows.iter().cloned().map(|(_, name, summary)| (name, summary)).collect();
            let mut expected = Vec::new();
            report::Report::of_answers(&answers).write_json(&mut expected).unwrap();
            assert_eq!(text(rows, Vec::new()), String::from_utf8(expected).unwrap() + "\n");
        }
    }

    #[test]
    fn partial_answer_names_missing_nodes() {
        let missing = vec![Missing { node: "b".into(), why: "gone".into() }];
        let partial: Value = serde_json::from_str(&text(&[], missing)).unwrap();
        assert_eq!(partial["partial"], true);
        assert_eq!(partial["missing"], json!([{"node": "b", "why": "gone"}]));
    }

    #[test]
    fn long_table_has_one_heading_and_all_rows() {
        let row = |n| (0, format!("S{n:06}"), Summary { ticks: 1, ..Summary::default() });
        let mut text = Vec::new();
        table(&mut text, &(0..=PAGE_ROWS).map(row).collect::<Vec<_>>()).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert_eq!((text.lines().count(), text.matches("SYMBOL").count()), (PAGE_ROWS + 3, 1));
        assert!(text.ends_with("16,385 ticks of 16,385 symbols\n"));
    }
}
