//! A client, and its calls that have one answer.

use crate::errors::{self, UnknownOutcomeError, failed, invalid};
use crate::runtime::{Local, call, wait};
use crate::scan::encode;
use crate::values::{Batch, Filter, batch};
use core::time::Duration;
use pyo3::prelude::*;
use std::collections::BTreeMap;
use std::path::PathBuf;
use zepto_arrow::answers;
use zepto_client::query::{self, Calendar, CalendarError};
use zepto_client::scan::{self, ColumnSet};
use zepto_client::{Client, ClientError, ClientOptions, ClusterSecret, admin};
use zepto_console::argument::{parse_wait, parse_zone};

/// Least time for a deletion, which waits for all copies and their disks.
const DELETE_WITHIN: Duration = Duration::from_secs(60);

#[pyclass(frozen)]
pub(crate) struct Connection {
    client: Local<Client>,
    timeout: Duration,
}

#[pyclass(frozen)]
pub(crate) struct Cut(scan::Cut);

#[pyclass(frozen)]
pub(crate) struct GapCheck(Local<query::GapCheck>);

#[pymethods]
impl GapCheck {
    fn known(&self) -> PyResult<Option<String>> {
        Ok(self.0.get()?.known.clone())
    }

    fn end(&self, py: Python<'_>) -> PyResult<Option<String>> {
        wait(py, self.0.get()?.end())
    }
}

impl Connection {
    pub(crate) fn client(&self) -> PyResult<&Client> {
        self.client.get()
    }
}

#[pymethods]
impl Connection {
    #[new]
    fn new(
        py: Python<'_>,
        seeds: Vec<String>,
        secret_file: Option<PathBuf>,
        timeout_s: f64,
    ) -> PyResult<Self> {
        let timeout = Duration::try_from_secs_f64(timeout_s).unwrap_or(Duration::MAX);
        let secret = secret_file.map(|path| ClusterSecret::open(&path)).transpose();
        let secret = secret.map_err(invalid("secret_file"))?;
        let options = ClientOptions { name: "python".into(), secret, ..ClientOptions::new(seeds) };
        let client = call(py, Client::connect(options, timeout))?;
        Ok(Self { client: Local::new(client.within(timeout)), timeout })
    }

    /// The addresses of the members that run.
    fn members(&self) -> PyResult<Vec<String>> {
        let view = self.client()?.view();
        let members = view.placement().members.iter().filter(|member| member.takes_part());
        Ok(members.map(|member| member.address.clone()).collect())
    }

    fn status(&self, py: Python<'_>) -> PyResult<String> {
        serde_json::to_string(&call(py, self.client()?.report())?).map_err(failed)
    }

    fn check_gaps(&self, py: Python<'_>, filter: Filter) -> PyResult<GapCheck> {
        let series = filter.series().ok().filter(|series| !series.symbol.ends_with('*'));
        Ok(GapCheck(Local::new(call(py, self.client()?.check_gaps(series.as_ref()))?)))
    }

    fn symbols(&self, py: Python<'_>, pattern: &str) -> PyResult<Vec<String>> {
        let symbols = call(py, self.client()?.match_symbols(pattern))?;
        Ok(symbols.into_iter().map(|(_, name)| name).collect())
    }

    fn ids(&self, py: Python<'_>, names: Vec<String>) -> PyResult<Vec<Option<u32>>> {
        call(py, self.client()?.find_symbols(&names))
    }

    fn names(&self, py: Python<'_>, ids: Vec<u32>) -> PyResult<Vec<(u32, String)>> {
        let names = call(py, self.client()?.symbol_names(&ids))?;
        let named = |(id, name): (u32, Option<String>)| {
            Ok((id, name.ok_or_else(|| failed(format!("the symbol id {id} has no name")))?))
        };
        ids.into_iter().zip(names).map(named).collect()
    }

    fn cut(&self, py: Python<'_>) -> PyResult<Cut> {
        call(py, self.client()?.cut()).map(Cut)
    }

    /// The ticks of a filter as one split, at a cut or now.
    fn select(&self, py: Python<'_>, filter: Filter, cut: Option<&Cut>) -> PyResult<Vec<u8>> {
        let client = self.client()?;
        let selection = call(py, filter.selection(client))?;
        let scan = match cut {
            Some(Cut(cut)) => wait(py, client.scan_at(cut, selection))?,
            None => wait(py, client.scan(selection))?,
        };
        encode(&scan.map_err(errors::of_scan)?.whole())
    }

    fn summary(&self, py: Python<'_>, filter: Filter) -> PyResult<Batch> {
        let client = self.client()?;
        let rows = async { client.scan(filter.selection(client).await?).await?.summaries().await };
        batch(answers::summaries(&call(py, rows)?))
    }

    fn last(&self, py: Python<'_>, filter: Filter) -> PyResult<Batch> {
        let series = filter.series()?;
        let last = call(py, self.client()?.last(series.clone(), filter.times()))?;
        batch(answers::ticks(last.as_slice(), |_| series.symbol.clone(), ColumnSet::ALL))
    }

    fn last_ticks(&self, py: Python<'_>, filter: Filter) -> PyResult<Batch> {
        let client = self.client()?;
        let all = call(py, async { client.last_ticks(filter.selection(client).await?).await })?;
        let (names, ticks): (BTreeMap<_, _>, Vec<_>) =
            all.into_iter().map(|(name, tick)| ((tick.symbol, name), tick)).unzip();
        batch(answers::ticks(&ticks, |id| names[&id].clone(), ColumnSet::ALL))
    }

    fn vwap(&self, py: Python<'_>, filter: Filter) -> PyResult<Option<i64>> {
        call(py, self.client()?.vwap(filter.series()?, filter.times()))
    }

    fn bars(
        &self,
        py: Python<'_>,
        filter: Filter,
        interval: &str,
        offset: Option<&str>,
        zone: &str,
    ) -> PyResult<Batch> {
        let length = interval.parse().map_err(invalid::<CalendarError>("interval"))?;
        let offset = offset.map(parse_wait).transpose().map_err(invalid("offset"))?;
        // Arrow needs the name as the database spells it.
        let zone = parse_zone(zone).map_err(invalid("timezone"))?;
        let zone = zone.iana_name().unwrap_or("UTC");
        let calendar = Calendar::new(length, offset.unwrap_or_default(), zone);
        let (series, calendar) = (filter.series()?, calendar.map_err(invalid("ohlcv"))?);
        let bars = call(py, self.client()?.bars(series.clone(), filter.times(), calendar).all())?;
        batch(py.detach(|| answers::bars(&series.symbol, &bars, zone)))
    }

    fn delete(
        &self,
        py: Python<'_>,
        filter: Filter,
        sequence: Option<u64>,
        is_dry: bool,
    ) -> PyResult<u64> {
        let (client, times) =
            (self.client()?.within(self.timeout.max(DELETE_WITHIN)), filter.times());
        let symbols = match filter.symbols {
            Some(names) => admin::Symbols::named(filter.table, names),
            None => admin::Symbols::all(filter.table),
        };
        let symbols = filter.kinds.into_iter().fold(symbols, admin::Symbols::of_kinds);
        let symbols = sequence.into_iter().fold(symbols, admin::Symbols::at_sequence);
        if is_dry {
            return Ok(call(py, client.count_to_delete(symbols, times))?.ticks);
        }
        match wait(py, client.delete(symbols, times))? {
            Ok(deleted) => Ok(deleted.ticks),
            Err(ClientError::Unknown(why)) => Err(UnknownOutcomeError::new_err(format!(
                "{why}; the ticks may have been deleted; count them with dry_run=True"
            ))),
            Err(error) => Err(errors::of_client(error)),
        }
    }
}
