//! A client, and its calls that have one answer.

use crate::errors::{self, UnknownOutcomeError, failed, invalid, is_unavailable, may_return};
use crate::position::text_of;
use crate::runtime::{ProcessLocal, call, wait};
use crate::scan::encode;
use crate::timeout::{Watchdog, retry};
use crate::values::{Batch, Filter, Late, batch, late};
use core::time::Duration;
use pyo3::prelude::*;
use std::collections::BTreeMap;
use std::path::PathBuf;
use tokio::time::Instant;
use zepto_arrow::{LateTimes, answers};
use zepto_client::query;
use zepto_client::scan::{self, ColumnSet};
use zepto_client::tables::{Fields, TableName, TableRef};
use zepto_client::{Client, ClientError, ClientOptions, ClusterSecret, admin};
use zepto_console::feed::SpareProducer;

/// The timeout of a user who gives none.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// Least time for a deletion, which waits for all copies and their disks.
const DELETE_WITHIN: Duration = Duration::from_secs(60);
/// A connect that fails sooner than this is not retried: the address has no node, and is probably
/// wrong.
const SILENT_AFTER: Duration = Duration::from_secs(1);

#[pyclass(frozen)]
pub(crate) struct Connection {
    /// The producer of the last write. It is dropped first, while its client still runs.
    pub(crate) spare: ProcessLocal<SpareProducer>,
    watchdog: ProcessLocal<Watchdog>,
    timeout: Duration,
}

#[pyclass(frozen)]
pub(crate) struct Cut(scan::Cut);

#[pyclass(frozen)]
pub(crate) struct GapCheck(ProcessLocal<query::GapCheck>);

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
        Ok(&self.watchdog()?.client)
    }

    pub(crate) fn watchdog(&self) -> PyResult<&Watchdog> {
        self.watchdog.get()
    }

    /// Makes a call that is safe to repeat, and retries it until the timeout while its node is
    /// unavailable.
    pub(crate) fn ask<'a, T: Send, F: Future<Output = Result<T, ClientError>> + Send>(
        &'a self,
        py: Python<'_>,
        question: impl Fn(&'a Client) -> F + Sync,
    ) -> PyResult<T> {
        self.answer(py, question)?.map_err(errors::of_scan)
    }

    /// Like [`Self::ask`], but the caller turns the client's error into an exception.
    pub(crate) fn answer<'a, T: Send, F: Future<Output = Result<T, ClientError>> + Send>(
        &'a self,
        py: Python<'_>,
        question: impl Fn(&'a Client) -> F + Sync,
    ) -> PyResult<Result<T, ClientError>> {
        let client = self.client()?;
        let answer = retry(self.timeout, may_return, || question(client));
        wait(py, self.watchdog()?.guard(answer))
    }

    /// Waits until a node answers, before a call that must not be repeated.
    pub(crate) fn reach(&self, py: Python<'_>) -> PyResult<()> {
        self.ask(py, Client::cluster_version).map(drop)
    }
}

#[pymethods]
impl Connection {
    #[new]
    fn new(
        py: Python<'_>,
        seeds: Vec<String>,
        secret_file: Option<PathBuf>,
        timeout_s: Option<f64>,
        allows_gaps: bool,
    ) -> PyResult<Self> {
        let limit = timeout_s.map(seconds);
        let timeout = limit.unwrap_or(TIMEOUT_DEFAULT);
        let secret = secret_file.map(|path| ClusterSecret::open(&path)).transpose();
        let secret = secret.map_err(invalid("secret_file"))?;
        let options = ClientOptions { name: "python".into(), secret, ..ClientOptions::new(seeds) };
        let begun = Instant::now();
        let is_silent = |error: &_| is_unavailable(error) && begun.elapsed() > SILENT_AFTER;
        let connect = || Client::connect(options.clone(), timeout);
        let client = call(py, retry(timeout, is_silent, connect))?;
        let client = if allows_gaps { client.allowing_gaps() } else { client };
        let watchdog = ProcessLocal::new(Watchdog { client: client.within(timeout), limit });
        Ok(Self { spare: ProcessLocal::new(SpareProducer::default()), watchdog, timeout })
    }

    /// The addresses of the members that run.
    fn members(&self) -> PyResult<Vec<String>> {
        let view = self.client()?.view();
        let members = view.placement().members.iter().filter(|member| member.takes_part());
        Ok(members.map(|member| member.address.clone()).collect())
    }

    fn status(&self, py: Python<'_>) -> PyResult<String> {
        // Without the watchdog: the report is what tells of silent nodes.
        let client = self.client()?;
        let report = call(py, retry(self.timeout, may_return, || client.report()))?;
        serde_json::to_string(&report).map_err(failed)
    }

    fn producers(&self, py: Python<'_>) -> PyResult<String> {
        serde_json::to_string(&self.ask(py, Client::producer_names)?).map_err(failed)
    }

    fn forget_producer(&self, py: Python<'_>, name: &str) -> PyResult<bool> {
        self.reach(py)?;
        call(py, self.client()?.forget_producer(name))
    }

    fn check_gaps(&self, py: Python<'_>, filter: Filter) -> PyResult<GapCheck> {
        let series = filter.plain_series();
        Ok(GapCheck(ProcessLocal::new(self.ask(py, |client| client.check_gaps(series.as_ref()))?)))
    }

    fn symbols(&self, py: Python<'_>, pattern: &str) -> PyResult<Vec<String>> {
        let symbols = self.ask(py, |client| client.match_symbols(pattern))?;
        Ok(symbols.into_iter().map(|(_, name)| name).collect())
    }

    fn tables(&self, py: Python<'_>) -> PyResult<String> {
        serde_json::to_string(&self.ask(py, Client::tables)?).map_err(failed)
    }

    fn table_number(&self, py: Python<'_>, table: &str) -> PyResult<u16> {
        let table = table.parse::<TableRef>().map_err(invalid("table"))?;
        self.ask(py, |client| client.table_number(&table))
    }

    /// The tables that a node knows, also without a leader.
    fn tables_at_node(&self, py: Python<'_>) -> PyResult<String> {
        let all = self.ask(py, Client::tables_at_node)?;
        serde_json::to_string(&all).map_err(failed)
    }

    /// The definition of a table, if it has fields.
    fn table_with_fields(&self, py: Python<'_>, number: u16) -> PyResult<Option<String>> {
        let table = self.ask(py, |client| client.table_with_fields(number))?;
        table.as_ref().map(serde_json::to_string).transpose().map_err(failed)
    }

    fn create_table(
        &self,
        py: Python<'_>,
        name: &str,
        number: Option<u16>,
        fields: Option<&str>,
    ) -> PyResult<u16> {
        let name = name.parse::<TableName>().map_err(invalid("name"))?;
        let fields = fields.map(str::parse::<Fields>).transpose().map_err(invalid("fields"))?;
        self.reach(py)?;
        let fields = fields.unwrap_or_default();
        Ok(call(py, self.client()?.create_table_with(&name, number, &fields))?.number)
    }

    fn add_fields(&self, py: Python<'_>, number: u16, fields: &str) -> PyResult<()> {
        let fields = fields.parse::<Fields>().map_err(invalid("fields"))?;
        self.reach(py)?;
        call(py, self.client()?.add_fields(&TableRef::Number(number), &fields)).map(drop)
    }

    fn ids(&self, py: Python<'_>, names: Vec<String>) -> PyResult<Vec<Option<u32>>> {
        self.ask(py, |client| client.find_symbols(&names))
    }

    /// `None` if they have not come in time.
    fn names(
        &self,
        py: Python<'_>,
        ids: Vec<u32>,
        within_s: f64,
    ) -> PyResult<Option<Vec<(u32, String)>>> {
        let client = self.client()?;
        let names = retry(self.timeout, may_return, || client.symbol_names(&ids));
        let names = async { tokio::time::timeout(seconds(within_s), names).await.ok().transpose() };
        let Some(names) = call(py, names)? else { return Ok(None) };
        let named = |(id, name): (u32, Option<String>)| {
            Ok((id, name.ok_or_else(|| failed(format!("the symbol id {id} has no name")))?))
        };
        ids.into_iter().zip(names).map(named).collect::<PyResult<_>>().map(Some)
    }

    fn cut(&self, py: Python<'_>) -> PyResult<Cut> {
        self.ask(py, Client::cut).map(Cut)
    }

    /// The ticks of a filter as one split, at a cut or now, and the position after them.
    fn select(
        &self,
        py: Python<'_>,
        filter: Filter,
        cut: Option<&Cut>,
    ) -> PyResult<(Vec<u8>, String)> {
        let (selection, is_joined) = filter.joined(py, self)?;
        let (split, position) = match cut {
            Some(Cut(cut)) => {
                let scan = self.ask(py, |client| client.scan_at(cut, selection.clone()))?;
                (scan.whole(), scan.position())
            }
            None => self.ask(py, |client| client.select(selection.clone()))?,
        };
        Ok((encode(&split)?, text_of([position], is_joined)))
    }

    fn summary(&self, py: Python<'_>, filter: Filter) -> PyResult<(Batch, Late)> {
        let selection = filter.selection(py, self)?;
        let client = filter.counting(self.client()?);
        let rows = self.ask(py, |_| client.summaries_of(selection.clone()))?;
        let times = rows.iter().flat_map(|(_, it)| [it.first_time_ns, it.last_time_ns]);
        Ok((batch(answers::summaries(&rows))?, late(LateTimes::of_events(times.flatten()))))
    }

    /// The tick, and its event time, which the batch may not hold.
    fn last(
        &self,
        py: Python<'_>,
        filter: Filter,
        is_confirmed: bool,
    ) -> PyResult<Option<(Batch, u64)>> {
        let series = filter.series()?;
        let client = filter.counting(self.client()?);
        let client = if is_confirmed { client } else { client.unconfirmed() };
        let last = self.ask(py, |_| client.last(series.clone(), filter.times()))?;
        let Some(tick) = last else { return Ok(None) };
        let made = answers::ticks(&[tick], |_| &series.symbol, ColumnSet::ALL);
        Ok(Some((batch(made)?, tick.event_time_ns)))
    }

    fn last_ticks(&self, py: Python<'_>, filter: Filter) -> PyResult<(Batch, Late)> {
        let selection = filter.selection(py, self)?;
        let client = filter.counting(self.client()?);
        let all = self.ask(py, |_| client.last_ticks(selection.clone()))?;
        let (names, ticks): (BTreeMap<_, _>, Vec<_>) =
            all.into_iter().map(|(name, tick)| ((tick.symbol, name), tick)).unzip();
        let made = answers::ticks(&ticks, |id| &names[&id], ColumnSet::ALL);
        Ok((batch(made)?, late(LateTimes::of_ticks(&ticks))))
    }

    fn vwap(&self, py: Python<'_>, filter: Filter) -> PyResult<Option<i64>> {
        let series = filter.series()?;
        let client = filter.counting(self.client()?);
        self.ask(py, |_| client.vwap(series.clone(), filter.times()))
    }

    fn delete(
        &self,
        py: Python<'_>,
        filter: Filter,
        sequence: Option<u64>,
        trade_id: Option<u64>,
        is_dry: bool,
    ) -> PyResult<u64> {
        let client = self.client()?.within(self.timeout.max(DELETE_WITHIN));
        let times = filter.times();
        let symbols = match filter.symbols {
            Some(names) => admin::Symbols::named(filter.table, names),
            None => admin::Symbols::all(filter.table),
        };
        let symbols = filter.kinds.into_iter().fold(symbols, admin::Symbols::of_kinds);
        let symbols = sequence.into_iter().fold(symbols, admin::Symbols::at_sequence);
        let symbols = trade_id.into_iter().fold(symbols, admin::Symbols::with_trade_id);
        self.reach(py)?;
        let watchdog = self.watchdog()?;
        if is_dry {
            return Ok(call(py, watchdog.guard(client.count_to_delete(symbols, times)))?.ticks);
        }
        match wait(py, watchdog.guard(client.delete(symbols, times)))? {
            Ok(deleted) => Ok(deleted.ticks),
            Err(ClientError::Unknown(why)) => Err(UnknownOutcomeError::new_err(format!(
                "{why}; the ticks may have been deleted; count them with dry_run=True"
            ))),
            Err(error) => Err(errors::of_client(error)),
        }
    }
}

fn seconds(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}
