//! `zepto-host query depth`: the best levels of a book at each interval.

use jiff::tz::TimeZone;
use serde_json::{Value, json};
use zepto_client::market::{Depth, DepthOptions, DepthRow};
use zepto_console::argument::show_time_in;
use zepto_console::failure::Failure;
use zepto_console::table::{Table, or_dash};
use zepto_store::query::TimeRange;

use super::market::{level_json, note_venue, warn_of};
use super::records;
use super::show::{MissingNodes, Pages, price, size};
use super::subject::Subject;

const LEVELS_DEFAULT: u32 = 10;

pub(super) async fn show(subject: &Subject<'_>) -> Result<(), Failure> {
    let Subject { args, client, ref series, .. } = *subject;
    let TimeRange { from_ns, to_ns } = args.times()?;
    let options = DepthOptions {
        book: args.market.kind(),
        levels: Some(args.market.depth.unwrap_or(LEVELS_DEFAULT) as usize),
        limit: args.limit,
    };
    let failed = |error| subject.failure(&error);
    let depths = client.depths(series.clone(), from_ns..to_ns, args.calendar()?, options).await;
    let mut depths = depths.map_err(failed)?;
    let mut show = Pages::new(subject, "\"levels\"");
    let mut is_empty = true;
    while let Some(page) = depths.next_page().await.map_err(failed)? {
        let rows = Vec::from_iter(page.iter().flat_map(Depth::rows));
        is_empty &= rows.is_empty();
        show.page(&rows, row_json, records::depth, table)?;
    }
    warn_of(subject, depths.flaws());
    if is_empty {
        note_venue(subject);
    }
    let more = depths.next_ns().map(|next_ns| {
        let next = show_time_in(next_ns, &args.zone());
        format!("more books follow; continue with --from {next}, or raise --limit")
    });
    show.end("next_ns", depths.next_ns().into(), more, &MissingNodes::default())
}

fn row_json(row: &DepthRow) -> Value {
    let mut object = level_json(row.level);
    object["time_ns"] = json!(row.time_ns);
    object["side"] = json!(row.side);
    object["level"] = json!(row.rank);
    object
}

fn table<'a>(rows: &'a [DepthRow], zone: &TimeZone) -> Table<&'a DepthRow> {
    Table::of(rows)
        .left("TIME                          ", |row| show_time_in(row.time_ns, zone))
        .left("SIDE", |row| row.side)
        .right("LEVEL", |row| row.rank)
        .right("PRICE", |row| price(Some(row.level.price)))
        .right("SIZE", |row| size(row.level.size))
        .right("ORDERS", |row| or_dash(row.level.orders))
}
