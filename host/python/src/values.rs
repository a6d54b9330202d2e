//! Arguments and results that need no cluster.

use crate::connection::Connection;
use crate::errors::{failed, invalid, of_argument};
use arrow_array::cast::AsArray as _;
use arrow_array::{Array as _, make_array};
use arrow_pyarrow::{FromPyArrow, PyArrowType, ToPyArrow as _};
use core::ops::Range;
use pyo3::prelude::*;
use zepto_arrow::{ArrowError, LateTimes, RecordBatch};
use zepto_client::Client;
use zepto_client::market::Venue;
use zepto_client::query::TradeRule;
use zepto_client::query::{KindSet, Series};
use zepto_client::scan::{ColumnSet, Selection, Symbols, TimeRange};
use zepto_client::{Kind, Star};
use zepto_console::argument::{self, parse_kinds, parse_time, parse_zone};

/// A batch that becomes one of pyarrow.
pub(crate) type Batch = PyArrowType<RecordBatch>;

pub(crate) fn batch(made: Result<RecordBatch, ArrowError>) -> PyResult<Batch> {
    made.map(PyArrowType).map_err(failed)
}

/// The numbers of event times and of receive times that are null in a batch, because they are after
/// 2262, where Arrow's timestamps end.
pub(crate) type Late = (u64, u64);

pub(crate) fn late(times: LateTimes) -> Late {
    (times.event, times.received)
}

/// Which ticks a call is about: `zepto_client._arguments.Filter`.
pub(crate) struct Filter {
    /// Names and prefixes; `None` for all symbols.
    pub symbols: Option<Vec<String>>,
    pub start_ns: Option<u64>,
    end_ns: Option<u64>,
    pub kinds: Option<KindSet>,
    pub table: u16,
    star: Star,
    venue: Option<Venue>,
    trades: TradeRule,
}

// Not derived, because that would turn the error about a kind into a `TypeError`.
impl FromPyObject<'_, '_> for Filter {
    type Error = PyErr;

    fn extract(value: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        let text = |name| value.getattr(name)?.extract::<Option<String>>();
        let kinds = text("kinds")?.as_deref().map(parse_kinds).transpose();
        let star = text("star")?.map_or(Ok(Star::Auto), |it| it.parse());
        let venue = text("venue")?.as_deref().map(str::parse::<Venue>).transpose();
        let is_set = |name| value.getattr(name)?.is_truthy();
        let trades = match (is_set("all_trades")?, is_set("extended_hours")?) {
            (true, _) => TradeRule::All,
            (_, true) => TradeRule::ExtendedHours,
            _ => TradeRule::Eligible,
        };
        Ok(Self {
            symbols: value.getattr("symbols")?.extract()?,
            start_ns: value.getattr("start_ns")?.extract()?,
            end_ns: value.getattr("end_ns")?.extract()?,
            kinds: kinds.map_err(invalid("kinds"))?,
            table: value.getattr("table")?.extract()?,
            star: star.map_err(invalid("star"))?,
            venue: venue.map_err(invalid("venue"))?,
            trades,
        })
    }
}

impl Filter {
    /// The client that counts the ticks of its venue, and trades by its rule.
    pub(crate) fn counting(&self, client: &Client) -> Client {
        client.at_venue(self.venue).with_trades(self.trades)
    }

    pub(crate) fn times(&self) -> Range<u64> {
        self.start_ns.unwrap_or(0)..self.end_ns.unwrap_or(TimeRange::NO_END)
    }

    /// The series, if there is exactly one name.
    pub(crate) fn series(&self) -> PyResult<Series> {
        let Some([symbol]) = self.symbols.as_deref() else {
            return Err(invalid("symbol")("name exactly one"));
        };
        Ok(Series { table: self.table, symbol: symbol.clone(), kinds: self.kinds })
    }

    /// The series, if there is exactly one name, which cannot be a prefix.
    pub(crate) fn plain_series(&self) -> Option<Series> {
        self.series().ok().filter(|series| !series.symbol.ends_with('*'))
    }

    /// The selections of its names and prefixes. It warns of names that hide a prefix.
    pub(crate) fn parts(&self, py: Python<'_>, connection: &Connection) -> PyResult<Vec<Symbols>> {
        let words = self.symbols.as_deref().unwrap_or_default();
        let resolved =
            connection.ask(py, |client| client.resolve_in_table(self.table, words, self.star))?;
        for warning in resolved.warnings {
            warn(py, &format!("{warning}; choose with star='prefix' or star='name'"))?;
        }
        Ok(resolved.parts)
    }

    pub(crate) fn selection(&self, py: Python<'_>, connection: &Connection) -> PyResult<Selection> {
        Ok(self.joined(py, connection)?.0)
    }

    /// The selection, and whether prefixes have become names in it.
    pub(crate) fn joined(
        &self,
        py: Python<'_>,
        connection: &Connection,
    ) -> PyResult<(Selection, bool)> {
        let mut is_joined = false;
        let symbols = match self.symbols.as_deref() {
            None => Symbols::All,
            Some([]) => Symbols::Named(Vec::new()),
            Some(_) => {
                let parts = self.parts(py, connection)?;
                is_joined = parts.len() > 1;
                connection.ask(py, |client| client.join_symbols(parts.clone()))?
            }
        };
        let table = self.table;
        let kinds = self.kinds.unwrap_or(KindSet::ALL);
        Ok((Selection { table, kinds, ..Selection::of(symbols) }.during(self.times()), is_joined))
    }
}

/// Gives the user a `ZeptoWarning`.
pub(crate) fn warn(py: Python<'_>, text: &str) -> PyResult<()> {
    let category = py.import("zepto_client.errors")?.getattr("ZeptoWarning")?;
    py.import("zepto_client._messages")?.call_method1("warn", (category, text)).map(drop)
}

/// The addresses of a client that names none.
#[pyfunction]
pub(crate) fn addresses() -> Vec<String> {
    argument::addresses()
}

/// Reads the time of the argument `name` as the command line does.
#[pyfunction]
pub(crate) fn time_ns(name: &str, text: &str, zone: &str) -> PyResult<u64> {
    let wrong = |name, text, why| of_argument(name, format!("{name}={text:?}: {why}"));
    let zone = parse_zone(zone).map_err(|why| wrong("timezone", zone, why))?;
    let time = parse_time(text).and_then(|time| time.nanoseconds(&zone));
    time.map_err(|why| wrong(name, text, why))
}

/// The kinds that a tick can have, as its column shows them.
#[pyfunction]
pub(crate) fn kinds() -> Vec<String> {
    (0..Kind::CONTROL).map(argument::show_kind).collect()
}

/// The schema of ticks with all columns.
#[pyfunction]
pub(crate) fn schema(py: Python<'_>) -> PyResult<Bound<'_, PyAny>> {
    zepto_arrow::schema(ColumnSet::ALL).to_pyarrow(py)
}

/// The columns `side` and `id` for a batch of ticks.
#[pyfunction]
pub(crate) fn sides_and_ids(ticks: &Bound<'_, PyAny>) -> PyResult<Batch> {
    batch(zepto_arrow::answers::sides_and_ids(&FromPyArrow::from_pyarrow_bound(ticks)?))
}

/// The columns of venues and sale conditions for a batch of ticks.
#[pyfunction]
pub(crate) fn venues_and_conditions(ticks: &Bound<'_, PyAny>) -> PyResult<Batch> {
    batch(zepto_arrow::answers::venues_and_conditions(&FromPyArrow::from_pyarrow_bound(ticks)?))
}

/// An array of decimals as the nearest floats.
#[pyfunction]
pub(crate) fn floats<'py>(array: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
    let py = array.py();
    let array = make_array(FromPyArrow::from_pyarrow_bound(array)?);
    let decimals = array.as_primitive_opt().ok_or_else(|| failed("the array has no decimals"))?;
    py.detach(|| zepto_arrow::floats(decimals)).into_data().to_pyarrow(py)
}
