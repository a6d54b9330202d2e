//! Tries a transform: gives it the ticks of a file as a replay would, and stores nothing.

use std::path::Path;

use jiff::tz::TimeZone;
use serde_json::{Value, json};
use xxhash_rust::xxh3::Xxh3Default;
use zepto_abi::Tick;
use zepto_client::rows::TickCount;
use zepto_client::tables::Fields;
use zepto_console::format;
use zepto_core::limits::TRANSFORM_TRIAL_TICKS_MAX;
use zepto_core::slot::slot_of;
use zepto_feed::{Options, Target};
use zepto_plugin::direct::Transform;
use zepto_plugin::file::PluginFile;
use zepto_transform::{BATCH_TICKS, Output, Stage, Time};

use super::error::TrialError;
use super::{Shown, TrialArgs};
use crate::feed::preview::ROWS_SHOWN;
use crate::plugin::{Cause, Sandbox};
use crate::printer::Style;
use crate::transform::OutputPrinter;

/// The ticks of a batch in the second run, which has at most this many batches of that size.
const FEW_TICKS: usize = 3;
const SMALL_BATCHES_MAX: usize = 10_000;

/// The ticks of a file in the order of a replay. Their symbols are indexes of the names.
struct Input {
    fields: Fields,
    names: Vec<String>,
    ticks: Vec<Tick>,
}

pub(super) async fn run(
    mut sandbox: Sandbox,
    file: PluginFile,
    input: &Path,
    args: &TrialArgs,
) -> Result<Shown, TrialError> {
    let loaded = sandbox.load(file, &args.config, Transform::load).await;
    let transform = loaded.map_err(TrialError::Start)?;
    let target = args.fields.clone().map_or(Target::Ticks, Target::Rows);
    let options = Options { date: args.date, target, ..Options::default() };
    let (input, fields) = (input.to_owned(), args.fields.clone().unwrap_or_default());
    let work = move || try_on(&transform, &read(&input, &options, fields)?);
    let shown = tokio::task::spawn_blocking(work).await;
    shown.map_err(|error| TrialError::OnInput(error.into()))?.map_err(TrialError::OnInput)
}

fn read(path: &Path, options: &Options, fields: Fields) -> Result<Input, Cause> {
    let mut feed = zepto_feed::open(path, options)?;
    feed.forgo_positions();
    let (mut rows, mut ticks) = (Vec::new(), Vec::new());
    while feed.next_batch(&mut rows, BATCH_TICKS)? > 0 {
        ticks.extend(rows.drain(..).map(|row| row.tick(0)));
        if ticks.len() > TRANSFORM_TRIAL_TICKS_MAX {
            return Err(format!(
                "a trial takes at most {}; feed the file, and use `transform run --replay`",
                format::counted(TRANSFORM_TRIAL_TICKS_MAX as u64, "tick")
            )
            .into());
        }
    }
    zepto_console::pumped::report_skipped(&*feed);
    let names = feed.names().to_vec();
    ticks.sort_by_key(|tick| (tick.event_time_ns, &names[tick.symbol as usize]));
    Ok(Input { fields, names, ticks })
}

impl Input {
    fn stage(&self, transform: &Transform) -> Result<Stage, Cause> {
        let mut stage = Stage::open(transform, self.fields.clone())?;
        (0..).zip(&self.names).for_each(|(id, name)| stage.add_name(id, name.clone()));
        Ok(stage)
    }
}

/// Runs a stage over some batches, and returns a checksum of its output.
fn run_batches<'a>(
    mut stage: Stage,
    batches: impl Iterator<Item = &'a [Tick]>,
    mut look: impl FnMut(&Output),
) -> Result<u64, Cause> {
    let time = Time { is_in_order: true, ..Time::default() };
    let end = (&[][..], Time { is_end: true, ..time });
    let mut hasher = Xxh3Default::new();
    for (ticks, time) in batches.map(|ticks| (ticks, time)).chain([end]) {
        let output = stage.run(ticks, time)?;
        for tick in output.ticks() {
            hasher.update(slot_of(tick).map(u64::to_le_bytes).as_flattened());
        }
        look(output);
    }
    Ok(hasher.digest())
}

fn try_on(transform: &Transform, input: &Input) -> Result<Shown, Cause> {
    let stage = input.stage(transform)?;
    let fields = stage.fields().clone();
    let printer = |is_json| OutputPrinter::new(&fields, Style::new(false, is_json, TimeZone::UTC));
    let (mut of_text, mut of_json) = (printer(false), printer(true));
    let (mut text, mut lines) = (String::new(), String::new());
    let (mut taken, mut emitted) = (TickCount::default(), TickCount::default());
    let checksum = run_batches(stage, input.ticks.chunks(BATCH_TICKS), |output| {
        if let left @ 1.. = ROWS_SHOWN.saturating_sub(emitted.rows() as usize) {
            text += &of_text.format(output, left);
            lines += &of_json.format(output, left);
        }
        output.ticks().iter().for_each(|tick| emitted.count(tick));
    })?;
    let (first, rest) = input.ticks.split_at(input.ticks.len().min(FEW_TICKS * SMALL_BATCHES_MAX));
    let batches = first.chunks(FEW_TICKS).chain(rest.chunks(BATCH_TICKS));
    if run_batches(input.stage(transform)?, batches, |_| {})? != checksum {
        return Err("its output depends on how its input is divided into batches, so it would \
                    differ between a live run and a replay; act at each tick or at an alarm"
            .into());
    }
    input.ticks.iter().for_each(|tick| taken.count(tick));
    let unit = |fields: &Fields| if fields.is_empty() { "tick" } else { "row" };
    text += &format!(
        "{} of {} gave {}\n",
        format::counted(taken.rows(), unit(&input.fields)),
        format::counted(input.names.len() as u64, "symbol"),
        format::counted(emitted.rows(), unit(&fields)),
    );
    let rows = lines.lines().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
    let json = json!({
        "input": taken.rows(),
        "symbols": input.names.len(),
        "output": emitted.rows(),
        "fields": fields.to_string(),
        "rows": rows,
    });
    Ok(Shown { text, json })
}
