//! Reads a whole body into the rows for each table. It blocks, and stores nothing.

use axum::body::Bytes;
use axum::http::StatusCode;
use tokio::runtime::Handle;
use zepto_client::Client;
use zepto_client::market::word::{self, mark};
use zepto_client::message::Role;
use zepto_client::real::Real;
use zepto_client::tables::TableRef;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_core::env::Env;
use zepto_core::time_unit::TimeUnit;
use zepto_feed::{Feed, FeedError, Loaded, Options, Row, Unit, line_protocol};

use super::{WriteArgs, too_large};
use crate::feed::target_of;
use crate::gateway::limits::{BODY_TICKS_MAX, MEASUREMENTS_MAX, UNPACKED_BYTES_MAX};
use crate::gateway::notes::Notes;
use crate::gateway::parameters::Parameters;
use crate::gateway::problem::Problem;
use crate::gateway::routes::{Route, WRITE};
use crate::gateway::sessions::Session;
use crate::selection::ChosenTable;

/// What errors call the input.
pub(super) const BODY: &str = "body";

/// The rows of a body for one table.
pub(super) struct Part {
    pub table: u16,
    pub options: Options,
    pub feed: Loaded,
}

impl Part {
    pub(super) fn cancels_trades(&self) -> bool {
        let cancels = |row: &Row| word::parts(row.word).0 == mark::TRADE_CANCELLED;
        self.feed.may_cancel_trades() && self.feed.rows().iter().any(cancels)
    }
}

/// The value of `--measurement`.
#[derive(Clone, Debug)]
pub(in crate::gateway) struct Mapping {
    measurement: String,
    /// Its table, and how its lines are read.
    args: WriteArgs,
}

pub(in crate::gateway) fn parse_mapping(text: &str) -> Result<Mapping, Problem> {
    let example = || Problem::invalid("write NAME?PARAMETERS, such as 'trades?table=0'");
    let (measurement, query) = text.rsplit_once('?').ok_or_else(example)?;
    let uri = format!("/?{}", query.replace(' ', "+")).parse().map_err(|_| example())?;
    let parameters = Parameters::read(Route::of_files(), &uri)?;
    let mut args: WriteArgs = parameters.arguments(&WRITE, None)?;
    if args.producer.is_some() || args.reading.measurement.is_some() {
        return Err(Problem::invalid("producer and measurement are not for a mapping"));
    }
    if parameters.get("table").is_none() {
        args.table.table = table_called(measurement)?;
    }
    Ok(Mapping { measurement: measurement.to_owned(), args })
}

fn table_called(measurement: &str) -> Result<TableRef, Problem> {
    measurement.parse().map(TableRef::Name).map_err(|why| unmapped(measurement, why))
}

fn unmapped(measurement: &str, why: impl core::fmt::Display) -> Problem {
    Problem::invalid(format!(
        "the measurement {measurement:.80?} has no table ({why}); create one with that name, or \
         start the gateway with --measurement"
    ))
}

fn unreadable(error: FeedError) -> Problem {
    match error {
        FeedError::Temporary { .. } => Failure::Failed(error.to_string()).into(),
        _ => Problem::invalid(format!("{error}; nothing is stored")),
    }
}

fn unpack(body: Bytes) -> Result<Bytes, Problem> {
    zepto_feed::unpack(BODY, body, UNPACKED_BYTES_MAX).map_err(unreadable)?.ok_or_else(|| {
        let limit = format::bytes(UNPACKED_BYTES_MAX as u64);
        too_large(&format!("unpacks to more than {limit}, or is compressed twice"))
    })
}

fn find(client: &Client, table: &TableRef) -> Result<ChosenTable, Problem> {
    Ok(Handle::current().block_on(ChosenTable::find(client, table))?)
}

/// Reads a feed that may have so many ticks.
fn load(feed: Result<Box<dyn Feed>, FeedError>, most: usize) -> Result<Loaded, Problem> {
    let loaded = feed.and_then(|feed| Loaded::read(feed, most)).map_err(unreadable)?;
    loaded.ok_or_else(|| too_large(&format!("has more than {BODY_TICKS_MAX} ticks")))
}

/// Tells the caller what the feed has left out.
fn note_omissions(feed: &Loaded, notes: &Notes) {
    let ignored = feed.ignored_columns();
    if !ignored.is_empty() {
        notes.take(&format!("ignored columns: `{}`", ignored.join("`, `")));
    }
    // Lines of other measurements have parts of their own.
    for (what, count) in feed.notes().counts().iter().filter(|it| it.0 != line_protocol::OF_OTHER) {
        notes.take(&format!("{count} x {what}"));
    }
}

/// The one part of a body in a format of `feed`.
pub(super) fn of_file(
    client: &Client,
    body: Bytes,
    args: &WriteArgs,
    notes: &Notes,
) -> Result<Vec<Part>, Problem> {
    let table = find(client, &args.table.table)?;
    let target = target_of(table.with_fields);
    let options = Options { target, keeps_first_word: true, ..args.reading.options() };
    let feed = load(zepto_feed::from_bytes(BODY, unpack(body)?, &options), BODY_TICKS_MAX)?;
    note_omissions(&feed, notes);
    Ok(vec![Part { table: table.number, options, feed }])
}

/// A part for each measurement of line protocol.
pub(super) fn of_lines(
    client: &Client,
    body: Bytes,
    args: &WriteArgs,
    mappings: &[Mapping],
    notes: &Notes,
) -> Result<Vec<Part>, Problem> {
    let body = unpack(body)?;
    let measurements = line_protocol::measurements(&body, MEASUREMENTS_MAX + 1);
    if measurements.len() > MEASUREMENTS_MAX {
        return Err(Problem::invalid(format!(
            "a body has at most {MEASUREMENTS_MAX} measurements"
        )));
    }
    let precision = match args.precision.as_deref() {
        Some("s") => Unit::Since1970(TimeUnit::Seconds),
        Some("ms") => Unit::Since1970(TimeUnit::Milliseconds),
        Some("u" | "us") => Unit::Since1970(TimeUnit::Microseconds),
        _ => Unit::Nanoseconds,
    };
    // A body that is sent again must give the same ticks.
    let now_ns = args.producer.is_none().then(|| Real::new().wall_ns());
    let mut parts = Vec::new();
    let mut room = BODY_TICKS_MAX;
    for measurement in measurements {
        let mapped = mappings.iter().find(|it| it.measurement == measurement).map(|it| &it.args);
        let name =
            mapped.map_or_else(|| table_called(&measurement), |it| Ok(it.table.table.clone()))?;
        let table = find(client, &name).map_err(|problem| match problem.status {
            StatusCode::BAD_REQUEST => unmapped(&measurement, problem),
            _ => problem,
        })?;
        let given = mapped.unwrap_or(args).reading.options();
        let unit = given.time_unit.unwrap_or(precision);
        let unit_ns = if let Unit::Since1970(coarse) = unit { coarse.nanoseconds() } else { 1 };
        let now = now_ns.map(|now_ns| now_ns / unit_ns);
        let options = Options {
            target: target_of(table.with_fields),
            measurement: Some(measurement),
            time_unit: Some(unit),
            ..given
        };
        let feed = load(line_protocol::from_bytes(BODY, body.clone(), now, &options), room)?;
        note_omissions(&feed, notes);
        room -= feed.rows().len();
        parts.push(Part { table: table.number, options, feed });
    }
    Ok(parts)
}

/// Refuses all parts if the nodes would refuse some of their ticks, and store the others.
pub(super) fn check_rights(session: &Session, parts: &[Part]) -> Result<(), Problem> {
    if !session.has_key {
        return Ok(());
    }
    let identity = Handle::current().block_on(session.client.whoami())?;
    let rights = &identity.restriction;
    for part @ Part { table, feed, .. } in parts {
        let lacking = match feed.names().iter().find(|name| !rights.has_symbol(name)) {
            Some(symbol) => format!("the symbol {symbol:?}"),
            None if !rights.has_table(*table) => format!("table {table}"),
            None if identity.role < Role::Operator && part.cancels_trades() => {
                "cancel trades, which needs the role operator".into()
            }
            None => continue,
        };
        let name = &identity.name;
        let text = format!("the identity {name:?} lacks the right to {lacking}; nothing is stored");
        return Err(Problem::new(StatusCode::FORBIDDEN, text));
    }
    Ok(())
}
