//! `feed --dry-run`: how a file is read, and its first rows.

use serde_json::json;
use zepto_console::argument::{show_kind, show_time};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::pumped::report_skipped;
use zepto_console::table::{Table, or_dash};
use zepto_feed::decimal::Units;
use zepto_feed::{Feed, Row};
use zepto_store::query::NO_PRICE;

use super::FeedArgs;

/// Rows that are shown.
const ROWS_SHOWN: usize = 10;

/// Shows how a file is read, and its first rows.
pub(super) fn show(file: &str, feed: &mut dyn Feed, args: &FeedArgs) -> Result<(), Failure> {
    let mut rows = Vec::new();
    let mut end = Ok(1);
    while rows.len() < ROWS_SHOWN && matches!(end, Ok(1..)) {
        let missing = ROWS_SHOWN - rows.len();
        end = feed.next_batch(&mut rows, missing);
    }
    rows.truncate(ROWS_SHOWN);
    if args.json {
        let facts: serde_json::Map<_, _> =
            feed.facts().into_iter().map(|(name, text)| (name.to_owned(), json!(text))).collect();
        let shown = |row: &Row| {
            json!({
                "event_time_ns": row.event_time_ns,
                "receive_time_ns": row.receive_time_ns,
                "symbol": feed.names()[row.symbol as usize],
                "kind": show_kind(row.kind),
                "price": price(row).map(|_| row.price),
                "size": row.size,
            })
        };
        let rows: Vec<_> = rows.iter().map(shown).collect();
        let object = json!({"file": file, "read": facts, "rows": rows});
        format::print(&format!("{object}\n"))?;
    } else {
        let mut text = format!("{file}\n");
        for (name, fact) in feed.facts() {
            text += &format!("  {name}: {fact}\n");
        }
        let table = Table::of(&rows)
            .left("TIME", |row| show_time(row.event_time_ns))
            .left("SYMBOL", |row| &*feed.names()[row.symbol as usize])
            .left("KIND", |row| show_kind(row.kind))
            .right("PRICE", |row| or_dash(price(row)))
            .right("SIZE", |row| Units(row.size.into()));
        format::print(&format!("{text}{}", table.text()))?;
    }
    report_skipped(feed);
    end.map(|_| ()).map_err(|error| Failure::failed("feed", error))
}

/// The price of a row, if it has any.
fn price(row: &Row) -> Option<String> {
    let has_price = row.flags & NO_PRICE == 0 || row.price != 0;
    has_price.then(|| Units(row.price.into()).to_string())
}
