//! Sends a data frame or files on a thread of their own, while Python shows the progress.

use crate::connection::Connection;
use crate::errors::failed;
use crate::frame;
use crate::runtime::{ProcessLocal, runtime, wait};
use crate::settings::{Settings, WritePlan};
use crate::timeout::Watchdog;
use crate::write_failure::WriteFailure;
use arrow_array::ffi_stream::RecordBatchStreamReader;
use arrow_pyarrow::PyArrowType;
use core::time::Duration;
use pyo3::prelude::*;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use zepto_arrow::RecordBatchReader as _;
use zepto_client::Client;
use zepto_client::admin::Problem;
use zepto_client::blocking::Blocking;
use zepto_client::sending::Gauges;
use zepto_console::failure::Failure;
use zepto_console::feed::Plan;
use zepto_console::overlap::{count_replaced, would_replace};
use zepto_console::pumped::skipped;
use zepto_core::lock::Lock;
use zepto_feed::{Column, Flag, Frame, Target};
use zepto_load::inputs::Input;
use zepto_load::overlap::Replacement;
use zepto_load::pump::PumpError;

/// What has happened so far.
#[derive(Clone, Default)]
struct Report {
    /// The counts of each input that was sent, as JSON.
    outcomes: Vec<String>,
    error: Option<WriteFailure>,
}

/// The outcomes of a write, and its exception.
type End = (Vec<String>, Option<PyErr>);

/// The lengths of the inputs: bytes of files, or rows of a frame.
#[derive(Clone, Copy, Default)]
struct Lengths {
    /// The sum for the inputs that are completely sent.
    sent: u64,
    /// The sum for all inputs; `None` if one has no known length.
    total: Option<u64>,
}

/// What the sending thread shares with Python.
#[derive(Default)]
struct Shared {
    gauges: Gauges,
    stopped: Notify,
    /// Why the watchdog has stopped the write.
    silence: OnceLock<String>,
    lengths: Mutex<Lengths>,
    messages: Mutex<Vec<String>>,
    report: Mutex<Report>,
}

impl Shared {
    fn say(&self) -> impl Fn(String) {
        |message| self.messages.locked().push(message)
    }

    fn unless_stopped<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        Handle::current().block_on(async {
            tokio::select! {
                biased;
                done = work => done,
                () = self.stopped.notified() => Err(Failure::Interrupted),
            }
        })
    }

    async fn end_at_silence(self: Arc<Self>, watchdog: Watchdog) {
        let why = watchdog.silence(|| self.gauges.settled() + self.gauges.input_done()).await;
        self.silence.get_or_init(|| format!("{why}; status() shows which nodes are missing"));
        self.stopped.notify_one();
        self.gauges.abandon();
    }

    fn count(&self, client: &Client, plan: &Plan, inputs: &[Input]) -> Result<(), WriteFailure> {
        let cluster = Blocking { client, gauges: &self.gauges };
        let replacement = Replacement::by_inputs(cluster, inputs, &plan.choices);
        let ticks = replacement.and_then(|it| Ok(count_replaced(cluster, &it, &self.say())?));
        let ticks = ticks.map_err(|error| Failure::Failed(error.to_string()))?;
        let ticks =
            ticks.ok_or_else(|| Failure::Failed(would_replace(None, false).trim_end().into()))?;
        self.report.locked().outcomes.push(format!(r#"{{"would_delete": {ticks}}}"#));
        Ok(())
    }

    fn send(
        &self,
        client: &Client,
        mut plan: Plan,
        inputs: Vec<Input>,
    ) -> Result<(), WriteFailure> {
        self.lengths.locked().total = inputs.iter().map(|input| input.length).sum();
        let say = self.say();
        let mut later = inputs.into_iter();
        while let Some(input) = later.next() {
            let length = input.length.unwrap_or(0);
            self.unless_stopped(async {
                let waiting = client.wait_for_return(|gaps| {
                    Problem::of_gaps(gaps).iter().for_each(|why| say(format!("waiting: {why}")));
                });
                waiting.await.map_err(|error| Failure::from(&error))
            })?;
            let sent = plan.send(
                Blocking { client, gauges: &self.gauges },
                input,
                later.as_slice(),
                &say,
            )?;
            self.report.locked().outcomes.push(sent.json().to_string());
            skipped(&*sent.feed).for_each(&say);
            let is_reversed = sent.feed.facts().iter().any(|(name, _)| *name == "order");
            if is_reversed && plan.choices.options.direction.is_none() {
                say(format!(
                    "{} seems to begin with its newest row, so rows with equal times were sent in \
                     reverse; to decide that, add {} or {}",
                    sent.name,
                    Flag::With("order", "forward"),
                    Flag::With("order", "backward")
                ));
            }
            self.unless_stopped(sent.check(client)).map_err(|failure| match &sent.pumped.end {
                Err(PumpError::Feed(error)) => WriteFailure::from(failure).at(error),
                _ => failure.into(),
            })?;
            self.gauges.next_input();
            self.lengths.locked().sent += length;
        }
        Ok(())
    }
}

/// A write in progress. Dropping it stops it.
#[pyclass(frozen)]
pub(crate) struct Writing {
    shared: ProcessLocal<Arc<Shared>>,
    /// Becomes true at the end; only a panic closes it before.
    is_done: watch::Receiver<bool>,
}

impl Writing {
    fn begin(
        py: Python<'_>,
        connection: &Connection,
        WritePlan { mut plan, is_dry }: WritePlan,
        inputs: impl FnOnce(&Plan, &Shared) -> Result<Vec<Input>, WriteFailure> + Send + 'static,
    ) -> PyResult<Self> {
        connection.reach(py)?;
        let table = connection.ask(py, |client| client.table_with_fields(plan.choices.table))?;
        plan.choices.options.target = table.map_or(Target::Ticks, |it| Target::Rows(it.fields));
        plan.spare = connection.spare.get()?.clone();
        let watchdog = connection.watchdog()?.clone();
        let shared = Arc::<Shared>::default();
        let (done, is_done) = watch::channel(false);
        let writing = Self { shared: ProcessLocal::new(Arc::clone(&shared)), is_done };
        runtime(py)?.spawn_blocking(move || {
            let sent = inputs(&plan, &shared).and_then(|all| {
                let watching = tokio::spawn(Arc::clone(&shared).end_at_silence(watchdog.clone()));
                let sent = if is_dry {
                    shared.count(&watchdog.client, &plan, &all)
                } else {
                    shared.send(&watchdog.client, plan, all)
                };
                watching.abort();
                let silence = shared.silence.get().cloned().map(Failure::Unreachable);
                sent.map_err(|error| silence.map_or(error, WriteFailure::from))
            });
            shared.report.locked().error = sent.err();
            done.send_replace(true);
        });
        Ok(writing)
    }
}

#[pymethods]
impl Writing {
    #[staticmethod]
    fn of_frame(
        py: Python<'_>,
        connection: &Connection,
        table: PyArrowType<RecordBatchStreamReader>,
        settings: Settings,
    ) -> PyResult<Self> {
        // The labels of a frame may be numbers, so a number is no position.
        let mut write = settings.write_plan(|label| Column::Named(label.into()))?;
        write.plan.choices.is_once = true;
        write.plan.counts_rest = true;
        Self::begin(py, connection, write, move |plan, shared| {
            let schema = table.0.schema();
            let batches = table.0.collect::<Result<_, _>>();
            let batches = batches.map_err(|error| WriteFailure::input(error.to_string()))?;
            let frame = Frame::new(schema, batches);
            Ok(vec![frame::input(frame, &plan.choices.options, settings.once, &shared.gauges)?])
        })
    }

    #[staticmethod]
    fn of_files(
        py: Python<'_>,
        connection: &Connection,
        paths: Vec<PathBuf>,
        settings: Settings,
    ) -> PyResult<Self> {
        Self::begin(
            py,
            connection,
            settings.write_plan(|text| text.into())?,
            move |plan, shared| plan.inputs(&paths, &shared.say()).map_err(WriteFailure::of_input),
        )
    }

    /// Waits for the end for some time. Returns it if it has come.
    fn wait(&self, py: Python<'_>, within_ms: u64) -> PyResult<Option<End>> {
        let shared = self.shared.get()?;
        let mut is_done = self.is_done.clone();
        let end = async { is_done.wait_for(|is_done| *is_done).await.is_ok() };
        match wait(py, async { tokio::time::timeout(Duration::from_millis(within_ms), end).await })?
        {
            Ok(true) => {
                let Report { outcomes, error } = shared.report.locked().clone();
                let error = error.map(|error| error.exception(!outcomes.is_empty()));
                Ok(Some((outcomes, error)))
            }
            Ok(false) => Err(failed("the write has panicked; some of its rows may be stored")),
            Err(_) => Ok(None),
        }
    }

    /// How much was read, and the length of all inputs.
    fn progress(&self) -> PyResult<(u64, Option<u64>)> {
        let shared = self.shared.get()?;
        let Lengths { sent, total } = *shared.lengths.locked();
        Ok((sent + shared.gauges.input_done(), total))
    }

    fn take_messages(&self) -> PyResult<Vec<String>> {
        Ok(core::mem::take(&mut self.shared.get()?.messages.locked()))
    }

    fn stop(&self) {
        // A forked child has no thread to stop.
        if let Ok(shared) = self.shared.get() {
            shared.stopped.notify_one();
            shared.gauges.stop();
        }
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        self.stop();
    }
}
