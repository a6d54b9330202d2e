//! `feed --dry-run`: how a file is read, its first rows, and what it would replace.

use core::time::Duration;

use jiff::tz::TimeZone;
use serde_json::{Value, json};
use zepto_client::blocking::Blocking;
use zepto_client::rows::{Assembler, RowBlock};
use zepto_client::tables::{self, Fields, TableRef};
use zepto_client::{Client, ClientOptions};
use zepto_console::argument::{show_kind, show_time};
use zepto_console::failure::Failure;
use zepto_console::feed::{Plan, unfinished, unreadable};
use zepto_console::format;
use zepto_console::overlap::{count_replaced, would_replace};
use zepto_console::pumped::report_skipped;
use zepto_console::signal::Signals;
use zepto_console::table::{Table, or_dash};
use zepto_feed::decimal::Units;
use zepto_feed::{Feed, Row, Target};
use zepto_load::inputs::Input;
use zepto_load::overlap::{Overlap, Replacement};
use zepto_load::pump::Gauges;
use zepto_load::route::Choices;
use zepto_load::start::StartError;
use zepto_store::query::NO_PRICE;

use super::{FeedArgs, of_feed, say};
use crate::printer::Style;
use crate::selection::ChosenTable;
use crate::{cluster, progress};

/// Rows that are shown.
pub(crate) const ROWS_SHOWN: usize = 10;

/// Time for a node to tell the fields of a table.
const FIELDS_WITHIN: Duration = Duration::from_secs(2);

/// The table, if it has fields. A dry run works without a cluster, too, and then reads ticks.
pub(super) async fn table_with_fields(args: &FeedArgs) -> Option<tables::Table> {
    let secret = args.secret.read().ok()?.cloned();
    let client = Client::direct(ClientOptions { secret, ..ClientOptions::new(&args.to) });
    match (
        ChosenTable::find(&client.within(FIELDS_WITHIN), &args.table.table).await,
        &args.table.table,
    ) {
        (Ok(chosen), _) => return chosen.with_fields,
        (Err(error), TableRef::Name(name)) => {
            say(format!("table {name} is taken to have plain ticks: {error}"));
        }
        (Err(_), TableRef::Number(_)) => {}
    }
    None
}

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
        let replaced = replaced.filter(|_| number == files);
        show(&name, &mut *feed, &plan.choices.options.target, replaced, args)?;
        unfinished(&name, &*feed, &say);
    }
    if replaces && !args.json {
        format::print(&would_replace(replaced, plan.choices.options.has_fields()))?;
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
    let table = client.table_number(&args.table.table).await;
    choices.table = table.map_err(|error| Failure::of_client(&doing, &error))?;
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
    target: &Target,
    replaced: Option<u64>,
    args: &FeedArgs,
) -> Result<(), Failure> {
    let mut rows = Vec::new();
    let mut end = Ok(1);
    while let count @ ..ROWS_SHOWN = rows.len() - feed.ticks_of_rows().parts as usize
        && matches!(end, Ok(1..))
    {
        end = feed.next_batch(&mut rows, ROWS_SHOWN - count);
    }
    let FirstRows { objects, table } = match target {
        Target::Rows(fields) => FirstRows::of_rows(&rows, feed.names(), fields)?,
        _ => FirstRows::of_ticks(&rows[..ROWS_SHOWN.min(rows.len())], feed.names()),
    };
    if args.json {
        let facts: serde_json::Map<_, _> =
            feed.facts().into_iter().map(|(name, text)| (name.to_owned(), json!(text))).collect();
        let object =
            json!({"file": file, "read": facts, "rows": objects, "would_delete": replaced});
        format::print(&format!("{object}\n"))?;
    } else {
        let facts = feed.facts().into_iter().map(|(name, fact)| format!("  {name}: {fact}\n"));
        format::print(&format!("{file}\n{}{table}", String::from_iter(facts)))?;
    }
    report_skipped(feed);
    end.map(|_| ()).map_err(|error| Failure::failed("feed", error))
}

/// The first rows, for JSON and for people.
pub(crate) struct FirstRows {
    pub objects: Vec<Value>,
    pub table: String,
}

impl FirstRows {
    pub(crate) fn of_ticks(rows: &[Row], names: &[String]) -> Self {
        let object = |row: &Row| {
            json!({
                "event_time_ns": row.event_time_ns,
                "receive_time_ns": row.receive_time_ns,
                "symbol": names[row.symbol as usize],
                "kind": show_kind(row.kind),
                "price": price(row).map(|_| row.price),
                "size": row.size,
            })
        };
        let table = Table::of(rows)
            .left("TIME", |row| show_time(row.event_time_ns))
            .left("SYMBOL", |row| &*names[row.symbol as usize])
            .left("KIND", |row| show_kind(row.kind))
            .right("PRICE", |row| or_dash(price(row)))
            .right("SIZE", |row| Units(row.size.into()));
        Self { objects: rows.iter().map(object).collect(), table: table.text() }
    }

    fn of_rows(ticks: &[Row], names: &[String], fields: &Fields) -> Result<Self, Failure> {
        let mut rows = RowBlock::new(fields.len());
        let mut assembler = Assembler::default();
        for tick in ticks.iter().map(|row| row.tick(0)) {
            if let Some(row) = assembler.take(&tick) {
                rows.push(row, |symbol| names[symbol as usize].clone());
            }
        }
        let text = |json| Style::new(false, json, TimeZone::UTC).rows(fields, &rows);
        let objects = text(true).lines().map(serde_json::from_str).collect::<Result<_, _>>();
        let objects = objects.map_err(|error| Failure::failed("feed", error))?;
        Ok(Self { objects, table: text(false) })
    }
}

/// The price of a row, if it has any.
fn price(row: &Row) -> Option<String> {
    let has_price = row.flags & NO_PRICE == 0 || row.price != 0;
    has_price.then(|| Units(row.price.into()).to_string())
}
