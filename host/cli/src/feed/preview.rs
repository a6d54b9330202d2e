//! `feed --dry-run`: how a file is read, its first rows, and what it would replace.

use serde_json::json;
use zepto_client::blocking::Blocking;
use zepto_console::argument::{show_kind, show_time};
use zepto_console::failure::Failure;
use zepto_console::feed::{Plan, unfinished, unreadable};
use zepto_console::format;
use zepto_console::overlap::{count_replaced, would_replace};
use zepto_console::pumped::report_skipped;
use zepto_console::signal::Signals;
use zepto_console::table::{Table, or_dash};
use zepto_feed::decimal::Units;
use zepto_feed::{Feed, Row};
use zepto_load::inputs::Input;
use zepto_load::overlap::{Overlap, Replacement};
use zepto_load::pump::Gauges;
use zepto_load::route::Choices;
use zepto_load::start::StartError;
use zepto_store::query::NO_PRICE;

use super::{FeedArgs, of_feed, say};
use crate::{cluster, progress};

/// Rows that are shown.
const ROWS_SHOWN: usize = 10;

/// Shows all inputs.
pub(super) async fn run(
    plan: Plan,
    mut inputs: Vec<Input>,
    args: &FeedArgs,
) -> Result<(), Failure> {
    let replaces = plan.choices.overlap == Overlap::Replace;
    let replaced =
        if replaces { count(plan.choices.clone(), &mut inputs, args).await? } else { None };
    let files = inputs.len();
    for (number, Input { name, rows, .. }) in (1..).zip(inputs) {
        let mut feed = rows.open(&plan.choices.options).map_err(unreadable).map_err(of_feed)?;
        show(&name, &mut *feed, replaced.filter(|_| number == files), args)?;
        unfinished(&name, &*feed, &say);
    }
    if replaces && !args.json {
        format::print(&would_replace(replaced))?;
    }
    Ok(())
}

/// Counts the ticks that the inputs would replace. A dry run works without a cluster, too, and
/// gives `None` then.
async fn count(
    mut choices: Choices,
    inputs: &mut Vec<Input>,
    args: &FeedArgs,
) -> Result<Option<u64>, Failure> {
    let mut signals = Signals::listen()?;
    let doing = format!("counting at {}", args.to.join(", "));
    let client = match cluster::connect("feed", &doing, &args.to, &args.secret, &mut signals).await
    {
        Ok(client) => client,
        Err(Failure::Interrupted) => return Err(Failure::Interrupted),
        Err(failure) => {
            say(failure.to_string());
            return Ok(None);
        }
    };
    choices.table = args.table(&client, &doing).await?;
    let lent = core::mem::take(inputs);
    let work = move |gauges: &Gauges| {
        let cluster = Blocking { client: &client, gauges };
        let replacement = Replacement::by_inputs(cluster, &lent, &choices);
        match replacement.and_then(|it| Ok(count_replaced(cluster, &it, &say)?)) {
            Ok(ticks) => Ok((lent, ticks)),
            Err(_) if gauges.is_stopped() => Err(Failure::Interrupted),
            Err(StartError::Cluster(error)) => {
                say(format!("{doing}: {error}"));
                Ok((lent, None))
            }
            Err(error) => Err(Failure::failed("feed", error)),
        }
    };
    let ticks;
    (*inputs, ticks) = progress::without_bar(&mut signals, work).await??;
    Ok(ticks)
}

/// Shows how a file is read, and its first rows.
fn show(
    file: &str,
    feed: &mut dyn Feed,
    replaced: Option<u64>,
    args: &FeedArgs,
) -> Result<(), Failure> {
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
        let object = json!({"file": file, "read": facts, "rows": rows, "would_delete": replaced});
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
