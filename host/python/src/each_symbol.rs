//! Reads the bars, depths, quotes or trades of one symbol or of many, and gathers them in batches.

use crate::connection::Connection;
use crate::market::{Answer, of_book_in, warnings};
use crate::position::text_of;
use crate::readers::{Ending, Reader, Rows};
use crate::room::Room;
use crate::values::{Filter, batch, late};
use futures_util::{StreamExt, stream};
use pyo3::prelude::*;
use std::collections::BTreeMap;
use zepto_arrow::answers::{SymbolRows, with_symbols};
use zepto_arrow::{ArrowError, LateTimes, RecordBatch};
use zepto_client::market::MarketError;
use zepto_client::query::Series;
use zepto_client::scan::Selection;
use zepto_client::subscriber::Position;
use zepto_client::{Client, ClientError};

/// A batch ends with the page that takes it to so many rows. They are still in the caches of the
/// core when they are converted.
const BATCH_ROWS: usize = 1 << 13;
/// The symbols that are read at the same time, so that owners and the client all have work.
const AT_ONCE: usize = 8;
/// The most symbols that a warning names.
const NAMED_MAX: usize = 3;

/// The answer about all symbols, and the position of the read if it has one.
pub(crate) struct Gathered {
    pub answer: Answer,
    pub position: Option<String>,
}

/// The symbols of a call.
enum Asked {
    One(Series),
    Many { selection: Selection, is_joined: bool },
}

impl Asked {
    fn of(py: Python<'_>, connection: &Connection, filter: &Filter) -> PyResult<Self> {
        // A plain name needs no request, and works with nodes that have no scans.
        if let Some(series) = filter.plain_series() {
            return Ok(Self::One(series));
        }
        let (selection, is_joined) = filter.joined(py, connection)?;
        let only = Series::only(filter.table, core::slice::from_ref(&selection.symbols));
        Ok(match only.filter(|_| !is_joined) {
            Some(series) => Self::One(series),
            None => Self::Many { selection, is_joined },
        })
    }
}

/// Calls `open` for each symbol of a filter, in order of name. Many symbols are read at one cut.
/// `convert` makes a batch, and may leave its symbols empty.
pub(crate) fn gather<R: Reader, F: Future<Output = Result<R, MarketError>> + Send>(
    py: Python<'_>,
    connection: &Connection,
    filter: &Filter,
    open: impl Fn(Client, Series) -> F + Sync,
    convert: impl Fn(&R::Rows) -> Result<RecordBatch, ArrowError> + Sync,
) -> PyResult<Gathered> {
    let asked = &Asked::of(py, connection, filter)?;
    let is_many = matches!(asked, Asked::Many { .. });
    let (open, convert) = (&open, &convert);
    let all = connection.ask(py, |client| async move {
        let client = filter.counting(client);
        let room = &Room::default();
        let mut all = Answers::default();
        let (client, each) = match asked {
            Asked::One(series) => (client, vec![series.clone()]),
            Asked::Many { selection, .. } => {
                let many = client.many_symbols(selection.clone()).await?;
                all.position = Some(many.position().clone());
                (many.client().clone(), many.series().to_vec())
            }
        };
        let begin = move |series: Series| {
            let symbol = series.symbol.clone();
            let reader = Box::pin(open(client.clone(), Series { kinds: filter.kinds, ..series }));
            async move { (read(&symbol, reader, convert, room).await, symbol) }
        };
        let mut each = stream::iter(each).map(begin).buffered(AT_ONCE);
        while let Some((one, symbol)) = each.next().await {
            match one {
                Ok(one) => all.add(symbol, one, convert),
                Err(MarketError::Book(why)) => return Ok(Err((symbol, why))),
                Err(MarketError::Client(ClientError::Gap(why))) if is_many => {
                    return Err(ClientError::Gap(format!("{symbol}: {why}")));
                }
                Err(MarketError::Client(error)) => return Err(error),
            }
        }
        // Even an answer without rows has a batch, for its columns.
        if !all.batches.symbols.is_empty() || all.batches.made.is_empty() {
            all.batches.end(convert);
        }
        Ok(Ok(all))
    })?;
    let all = all.map_err(|(symbol, why)| of_book_in(is_many.then_some(&symbol), &why))?;
    let warning = |(text, symbols): (String, Vec<String>)| match is_many {
        true => format!("{}: {text}", some_of(&symbols)),
        false => text,
    };
    let batches = all.batches.made.into_iter().map(batch).collect::<PyResult<_>>()?;
    let is_joined = matches!(asked, Asked::Many { is_joined: true, .. });
    Ok(Gathered {
        answer: (batches, late(all.batches.late), all.warnings.into_iter().map(warning).collect()),
        position: all.position.map(|position| text_of([position], is_joined)),
    })
}

/// The first of some symbols, and the number of the others.
fn some_of(symbols: &[String]) -> String {
    match symbols.split_at_checked(NAMED_MAX) {
        Some((first, more @ [_, ..])) => format!("{} and {} more", first.join(", "), more.len()),
        _ => symbols.join(", "),
    }
}

/// The answer about one symbol.
struct Read<R> {
    batches: Batches<R>,
    ending: Ending,
}

async fn read<R: Reader>(
    symbol: &str,
    opening: impl Future<Output = Result<R, MarketError>>,
    convert: &impl Fn(&R::Rows) -> Result<RecordBatch, ArrowError>,
    room: &Room,
) -> Result<Read<R::Rows>, MarketError> {
    let mut reader = opening.await?;
    let mut batches = Batches::default();
    while let Some(rows) = reader.page().await? {
        room.take(rows.times_ns().len() as u64)?;
        batches.add(symbol, rows, convert);
        // Pages of filled intervals need no request, so nothing else would let Ctrl-C in.
        tokio::task::yield_now().await;
    }
    Ok(Read { batches, ending: reader.ending() })
}

/// The answers about the symbols so far.
#[derive(Default)]
struct Answers<R> {
    batches: Batches<R>,
    /// The symbols of each warning.
    warnings: BTreeMap<String, Vec<String>>,
    position: Option<Position>,
}

impl<R: Rows> Answers<R> {
    fn add(
        &mut self,
        symbol: String,
        Read { batches: more, ending: Ending { flaws, position } }: Read<R>,
        convert: &impl Fn(&R) -> Result<RecordBatch, ArrowError>,
    ) {
        for text in warnings(flaws) {
            self.warnings.entry(text).or_default().push(symbol.clone());
        }
        self.position = self.position.take().or(position);
        let batches = &mut self.batches;
        if !more.made.is_empty() && !batches.symbols.is_empty() {
            batches.end(convert);
        }
        batches.made.extend(more.made);
        batches.late += more.late;
        batches.add(&symbol, more.rows, convert);
    }
}

#[derive(Default)]
struct Batches<R> {
    made: Vec<Result<RecordBatch, ArrowError>>,
    /// The late times among these.
    late: LateTimes,
    /// The rows of the next batch, and their symbols.
    rows: R,
    symbols: Vec<SymbolRows>,
}

impl<R: Rows> Batches<R> {
    fn add(
        &mut self,
        symbol: &str,
        rows: R,
        convert: &impl Fn(&R) -> Result<RecordBatch, ArrowError>,
    ) {
        let count @ 1.. = rows.times_ns().len() else { return };
        self.symbols.push(SymbolRows { symbol: symbol.to_owned(), rows: count });
        self.rows.add(rows);
        if self.rows.times_ns().len() >= BATCH_ROWS {
            self.end(convert);
        }
    }

    fn end(&mut self, convert: &impl Fn(&R) -> Result<RecordBatch, ArrowError>) {
        self.made.push(convert(&self.rows).and_then(|made| with_symbols(&made, &self.symbols)));
        self.late += LateTimes::of_events(self.rows.times_ns());
        self.rows.clear();
        self.symbols.clear();
    }
}
