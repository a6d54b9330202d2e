//! Reads the bars, quotes or trades of one symbol or of many, and gathers them in large batches.

use crate::connection::Connection;
use crate::market::{Answer, of_book_in, warnings};
use crate::position::text_of;
use crate::values::{Filter, batch, late};
use pyo3::prelude::*;
use std::collections::BTreeMap;
use zepto_arrow::answers::{SymbolRows, with_symbols};
use zepto_arrow::{ArrowError, LateTimes, RecordBatch};
use zepto_client::Client;
use zepto_client::market::{Flaws, MarketError, Quote, TradePage};
use zepto_client::query::{Bar, Series};
use zepto_client::scan::Selection;
use zepto_client::subscriber::Position;

/// A batch ends with the symbol that takes it to so many rows.
const BATCH_ROWS: usize = 1 << 15;
/// The most symbols that a warning names.
const NAMED_MAX: usize = 3;

/// The rows of an answer.
pub(crate) trait Rows: Default + Send {
    fn times_ns(&self) -> impl ExactSizeIterator<Item = u64>;
    fn add(&mut self, more: Self);
}

impl Rows for Vec<Bar> {
    fn times_ns(&self) -> impl ExactSizeIterator<Item = u64> {
        self.iter().map(|bar| bar.start_ns)
    }

    fn add(&mut self, more: Self) {
        self.extend(more);
    }
}

impl Rows for Vec<Quote> {
    fn times_ns(&self) -> impl ExactSizeIterator<Item = u64> {
        self.iter().map(|quote| quote.time_ns)
    }

    fn add(&mut self, more: Self) {
        self.extend(more);
    }
}

impl Rows for TradePage {
    fn times_ns(&self) -> impl ExactSizeIterator<Item = u64> {
        self.trades.iter().map(|trade| trade.event_time_ns)
    }

    fn add(&mut self, more: Self) {
        self.append(more);
    }
}

/// What was read about one symbol.
pub(crate) struct Read<R> {
    pub rows: R,
    pub flaws: Flaws,
    pub position: Option<Position>,
}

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
        if let Some([symbol]) = filter.symbols.as_deref()
            && !symbol.ends_with('*')
        {
            return filter.series().map(Self::One);
        }
        let (selection, is_joined) = filter.joined(py, connection)?;
        let only = Series::only(filter.table, core::slice::from_ref(&selection.symbols));
        Ok(match only.filter(|_| !is_joined) {
            Some(series) => Self::One(series),
            None => Self::Many { selection, is_joined },
        })
    }
}

/// Calls `read` for each symbol of a filter, in order of name. Many symbols are read at one cut.
/// `convert` makes a batch, and may leave its symbols empty.
pub(crate) fn gather<R: Rows, F: Future<Output = Result<Read<R>, MarketError>> + Send>(
    py: Python<'_>,
    connection: &Connection,
    filter: &Filter,
    read: impl Fn(Client, Series) -> F + Sync,
    convert: impl Fn(&R) -> Result<RecordBatch, ArrowError> + Sync,
) -> PyResult<Gathered> {
    let asked = &Asked::of(py, connection, filter)?;
    let is_many = matches!(asked, Asked::Many { .. });
    let (read, convert) = (&read, &convert);
    let all = connection.ask(py, |client| async move {
        let client = filter.counting(client);
        let mut all = Batches::default();
        let (client, each) = match asked {
            Asked::One(series) => (client, vec![series.clone()]),
            Asked::Many { selection, .. } => {
                let many = client.many_symbols(selection.clone()).await?;
                all.position = Some(many.position().clone());
                (many.client().clone(), many.series().to_vec())
            }
        };
        for series in each {
            let symbol = series.symbol.clone();
            match read(client.clone(), Series { kinds: filter.kinds, ..series }).await {
                Ok(one) => all.add(symbol, one, convert),
                Err(MarketError::Book(why)) => return Ok(Err((symbol, why))),
                Err(MarketError::Client(error)) => return Err(error),
            }
        }
        all.end(convert);
        Ok(Ok(all))
    })?;
    let all = all.map_err(|(symbol, why)| of_book_in(is_many.then_some(&symbol), &why))?;
    let warning = |(text, symbols): (String, Vec<String>)| match is_many {
        true => format!("{}: {text}", some_of(&symbols)),
        false => text,
    };
    let batches = all.made.into_iter().map(batch).collect::<PyResult<_>>()?;
    let is_joined = matches!(asked, Asked::Many { is_joined: true, .. });
    Ok(Gathered {
        answer: (batches, late(all.late), all.warnings.into_iter().map(warning).collect()),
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

#[derive(Default)]
struct Batches<R> {
    made: Vec<Result<RecordBatch, ArrowError>>,
    /// The rows of the next batch, and their symbols.
    rows: R,
    symbols: Vec<SymbolRows>,
    late: LateTimes,
    /// The symbols of each warning.
    warnings: BTreeMap<String, Vec<String>>,
    position: Option<Position>,
}

impl<R: Rows> Batches<R> {
    fn add(
        &mut self,
        symbol: String,
        Read { rows, flaws, position }: Read<R>,
        convert: impl Fn(&R) -> Result<RecordBatch, ArrowError>,
    ) {
        for text in warnings(flaws) {
            self.warnings.entry(text).or_default().push(symbol.clone());
        }
        self.position = self.position.take().or(position);
        self.late += LateTimes::of_events(rows.times_ns());
        let count @ 1.. = rows.times_ns().len() else { return };
        self.symbols.push(SymbolRows { symbol, rows: count });
        // The rows of a single symbol are not copied.
        if self.symbols.len() == 1 {
            self.rows = rows
        } else {
            self.rows.add(rows)
        }
        if self.rows.times_ns().len() >= BATCH_ROWS {
            self.end(convert);
        }
    }

    /// Ends the batch. Even an answer without rows has one, for its columns.
    fn end(&mut self, convert: impl Fn(&R) -> Result<RecordBatch, ArrowError>) {
        let rows = core::mem::take(&mut self.rows);
        let symbols = core::mem::take(&mut self.symbols);
        if !symbols.is_empty() || self.made.is_empty() {
            self.made.push(convert(&rows).and_then(|made| with_symbols(&made, &symbols)));
        }
    }
}
