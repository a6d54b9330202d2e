//! Runs a transform over ticks as they arrive, and stores each tick of its output once.

mod begin;
mod error;
mod input;
mod rebuild;
mod sink;
mod status;
mod written;

pub use crate::machine::Counts;
pub use error::RunError;
pub use status::Status;

use crate::folder::{Folder, Log, Start, State};
use crate::machine::{Entry, Machine};
use crate::stage::Stage;
use core::time::Duration;
use input::Input;
use sink::Sink;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use zepto_client::Refusal;
use zepto_client::blocking::Blocking;
use zepto_client::scan::Symbols;
use zepto_client::tables::{Fields, TableRef};
use zepto_core::kinds::KindSet;
use zepto_plugin::direct::Transform;

/// The pause before a runner begins again from its folder.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// What an operator asks for.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The name of the transform, which is that of its producer.
    pub name: String,
    /// Its folder.
    pub folder: PathBuf,
    /// The symbols of the input, as they were written.
    pub words: Vec<String>,
    /// What they mean now.
    pub symbols: Symbols,
    /// The table of the input.
    pub table: u16,
    /// Its fields; none for plain ticks.
    pub input_fields: Fields,
    /// The kinds of the input.
    pub kinds: KindSet,
    /// The table of the output. One with an unknown name is made.
    pub into: TableRef,
    /// Whether the transform gets its input in the order of a replay.
    pub is_sorted: bool,
    /// For how long after a tick has arrived earlier ones may still come.
    pub wait: Duration,
    /// The event time from which a first start or a rebuild takes stored ticks.
    pub from_ns: Option<u64>,
    /// Whether to begin again, and to replace the output from that time on.
    pub is_rebuild: bool,
    /// Whether that replaces also the rows that are not known to be its own.
    pub replaces_all: bool,
    /// The size of the log from which a checkpoint replaces it, unless that is larger.
    pub log_bytes: u64,
}

/// What a runner works with.
#[derive(Clone, Copy)]
pub struct Setting<'a> {
    /// The cluster. Its gauges stop the runner.
    pub cluster: Blocking<'a>,
    /// The transform.
    pub transform: &'a Transform,
    /// What to do with it.
    pub plan: &'a Plan,
    /// Gets the current figures.
    pub status: &'a Mutex<Status>,
    /// Gets messages for the operator.
    pub say: &'a dyn Fn(String),
}

impl Setting<'_> {
    fn update(&self, change: impl FnOnce(&mut Status)) {
        change(&mut self.status.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Shows these counts, unless an earlier attempt has got further. Counters must not fall.
    fn report(&self, counts: Counts) {
        self.update(|status| {
            if (counts.input, counts.output) >= (status.counts.input, status.counts.output) {
                status.counts = counts;
            }
        });
    }

    /// Counts and reports something that keeps the runner waiting.
    fn warn_of_error(&self, text: String) {
        self.update(|status| status.errors += 1);
        (self.say)(format!("warning: {text}"));
    }
}

/// Runs until the gauges are stopped. It outlasts failures of the cluster. Call it on a thread that
/// may block.
///
/// # Errors
/// What needs an operator. The output so far is the beginning of the right one.
pub fn run(setting: Setting<'_>) -> Result<(), RunError> {
    let ended = persist(setting, || begin::take_folder(setting)).and_then(|folder| {
        persist(setting, || {
            let ended = Runner::recover(setting, &folder).and_then(Runner::follow);
            ended.map_err(|error| folder.check().map_or_else(RunError::from, |()| error))
        })
    });
    match ended {
        Err(error) if setting.cluster.gauges.is_stopped() && error.is_of_waiting() => Ok(()),
        ended => ended,
    }
}

/// Repeats an attempt while its errors may pass.
fn persist<T>(
    setting: Setting<'_>,
    attempt: impl Fn() -> Result<T, RunError>,
) -> Result<T, RunError> {
    let Setting { cluster, say, .. } = setting;
    let mut last_error = String::new();
    loop {
        let error = match attempt() {
            Err(error) if error.is_temporary() && !cluster.gauges.is_stopped() => error,
            ended => return ended,
        };
        let mut was_live = false;
        setting.update(|status| {
            status.errors += 1;
            was_live = core::mem::take(&mut status.is_live);
        });
        let is_new = core::mem::replace(&mut last_error, error.to_string()) != last_error;
        if is_new || was_live {
            let mut text = last_error.clone();
            if matches!(error, RunError::Refused(Refusal::Overloaded)) {
                let full = async { Ok::<_, RunError>(cluster.client.explain_overload().await) };
                text = format!("{text}; {}", cluster.wait(full)?);
            }
            say(format!("warning: {text}; trying again each second"));
        }
        cluster.pause(RETRY_AFTER)?;
    }
}

/// One attempt, from the folder until an error.
struct Runner<'a> {
    setting: Setting<'a>,
    folder: &'a Folder,
    start: Start,
    machine: Machine,
    sink: Sink<'a>,
    /// The number of late ticks at which the next warning is due.
    warns_at_late: u64,
}

impl<'a> Runner<'a> {
    /// Takes the name, and sends what the cluster may lack of the logged entries' output.
    fn recover(setting: Setting<'a>, folder: &'a Folder) -> Result<Self, RunError> {
        let state = folder.state()?.ok_or(RunError::FolderLost)?;
        begin::check_name(setting, Some(&state))?;
        let end = state.end();
        let State { mut start, saved, entries } = state;
        setting.report(saved.progress.counts);
        let mut stage = Stage::open(setting.transform, start.input_fields.clone())?;
        stage.aim_at(begin::fields_of(setting, start.into)?)?;
        let machine = Machine::restore(stage, saved)?;
        let sink = Sink::open(setting, folder, &start)?;
        if !(machine.progress.position..=end).contains(&sink.kept_before()) {
            return Err(RunError::OtherPosition { cluster: sink.kept_before(), folder: end });
        }
        start.has_name = true;
        let mut runner = Self { setting, folder, start, machine, sink, warns_at_late: u64::MAX };
        entries.into_iter().try_for_each(|entry| runner.apply(entry))?;
        runner.warns_at_late = runner.machine.progress.counts.late + 1;
        Ok(runner)
    }

    /// Logs and applies what arrives, until the runner is stopped.
    fn follow(mut self) -> Result<(), RunError> {
        let Setting { cluster, plan, .. } = self.setting;
        let mut log = self.checkpoint()?;
        let mut input = Input::open(self.setting, &self.start, &self.machine)?;
        while !cluster.gauges.is_stopped() {
            match input.next(&self.machine, self.sink.is_idle())? {
                Some(entry) => {
                    self.folder.append(&mut log, &entry)?;
                    self.apply(entry)?;
                }
                None => self.folder.check()?,
            }
            self.sink.poll()?;
            if log.bytes >= plan.log_bytes.max(log.checkpoint_bytes) {
                log = self.checkpoint()?;
            }
            if input.is_live() && self.machine.held.is_empty() && self.machine.alarm_ns().is_none()
            {
                self.sink.old.warn();
            }
            self.setting.update(|status| {
                status.is_live = input.is_live();
                status.folder_bytes = log.checkpoint_bytes + log.bytes;
            });
        }
        self.sink.old.warn();
        Ok(())
    }

    fn apply(&mut self, entry: Entry) -> Result<(), RunError> {
        let Self { machine, sink, .. } = self;
        let end = machine.progress.position + entry.steps();
        if end <= sink.kept_before() {
            machine.apply(entry, |output| sink.note(output, end))?;
        } else {
            machine.apply(entry, |output| sink.send(output, end))?;
            sink.mark(end)?;
        }
        self.setting.report(machine.progress.counts);
        let late = machine.progress.counts.late;
        if late >= self.warns_at_late {
            self.warns_at_late = late.saturating_mul(10);
            (self.setting.say)(format!(
                "warning: {} came late so far, so the output may differ from that of a replay; a \
                 longer --wait helps",
                zepto_core::text::counted(late, "tick")
            ));
        }
        Ok(())
    }

    /// Replaces the log by the state after it, once the cluster has all output so far for good.
    fn checkpoint(&mut self) -> Result<Log, RunError> {
        self.sink.commit(self.machine.progress.position)?;
        Ok(self.folder.checkpoint(&self.start, &self.machine.save()?)?)
    }
}
