//! The trial of snapshot hooks: the events of one snapshot in their order, and each answer.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;
use serde_json::json;
use tokio::time::{sleep, timeout};
use zepto_abi::plugin::{
    EV_SNAP_ABORT, EV_SNAP_BEGIN, EV_SNAP_COMMIT, EV_SNAP_DELETE, EV_SNAP_KEPT, EV_SNAP_PREPARED,
    EV_SNAP_RESTORE, PluginStatus,
};
use zepto_message::{Malformed, Snap, SnapDetails, SnapFiles};
use zepto_plugin::config::Limits;
use zepto_plugin::manager::NoReply;
use zepto_plugin::runner::Delivery;
use zepto_plugin::vet::vet_veto;

use super::error::TrialError;
use super::running::Running;
use super::snapshot::Snapshot;
use super::{Shown, TrialArgs};
use zepto_console::table::Table;

/// The time for the requests and the uploads of a complete snapshot.
const WORK_WITHIN: Duration = Duration::from_secs(60);
/// The time between two questions whether that work has ended.
const PAUSE: Duration = Duration::from_millis(100);

/// What a node tells about a snapshot, step by step.
struct Messages {
    begun: Vec<u8>,
    prepared: Vec<u8>,
    committed: Vec<u8>,
    kept: Vec<u8>,
    without_files: Vec<u8>,
}

impl Messages {
    /// Derives all messages from the body of `EV_SNAP_KEPT`, which has the fields of the others.
    fn of(kept: &[u8]) -> Result<Self, Malformed> {
        let snap = Snap::read(kept)?;
        let details = SnapDetails::read(kept)?;
        let files = SnapFiles::read(kept, u32::MAX)?;
        let complete = Snap { snapshot_id: snap.index, ..snap };
        let begun = Snap { ticks: 0, bytes: 0, ..complete };
        Ok(Self {
            begun: begun.write_with(&details),
            prepared: begun.write_all(&details, &files),
            committed: complete.write_all(&details, &files),
            kept: kept.to_vec(),
            without_files: snap.write_with(&details),
        })
    }
}

/// How a hook has answered an event.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Answer {
    Ok,
    Veto,
    /// The plugin does not know the question.
    Ignored,
}

/// An event, and what the plugin made of it.
#[derive(Serialize)]
struct Step {
    event: &'static str,
    answer: Answer,
    why: String,
    /// The time in a veto, or 0.
    again_ns: u64,
    #[serde(skip)]
    status: i32,
}

impl Step {
    fn plain(event: &'static str, answer: Answer) -> Self {
        Self { event, answer, why: String::new(), again_ns: 0, status: 0 }
    }

    fn text(&self) -> String {
        match (self.answer, Timestamp::from_nanosecond(self.again_ns.into())) {
            (Answer::Veto, Ok(again)) if self.again_ns != 0 => {
                format!("veto until {again}: {}", self.why)
            }
            (Answer::Veto, _) => format!("veto: {}", self.why),
            (Answer::Ok, _) => "ok".to_owned(),
            (Answer::Ignored, _) => "ignored".to_owned(),
        }
    }
}

async fn ask(
    running: &Running,
    event: &'static str,
    kind: u32,
    body: &[u8],
) -> Result<Step, TrialError> {
    let answer = running.handle.ask(Delivery::question(kind, body.into())).await;
    running.settled().await.map_err(|error| error.during(event))?;
    match answer {
        Ok(_) => Ok(Step::plain(event, Answer::Ok)),
        Err(NoReply::Unsupported(_)) => Ok(Step::plain(event, Answer::Ignored)),
        Err(NoReply::Refused { status, why, bytes }) => {
            let time = vet_veto(&bytes);
            let time = time.map_err(|source| TrialError::MalformedVeto { event, source })?;
            Ok(Step { event, answer: Answer::Veto, why, again_ns: time.again_ns, status })
        }
        Err(source) => Err(TrialError::NoAnswer { event, source }),
    }
}

/// Delivers an event that needs no reply, and waits for the requests that it begins.
async fn tell(
    running: &Running,
    event: &'static str,
    kind: u32,
    body: &[u8],
) -> Result<Step, TrialError> {
    let status = if kind == EV_SNAP_ABORT { PluginStatus::Canceled } else { PluginStatus::Ok };
    let errors = running.report().errors;
    running.handle.notify(Delivery::notice(kind, 0, status.code(), body.into())).await;
    while running.handle.is_requesting().await {
        sleep(PAUSE).await;
    }
    running.settled().await.map_err(|error| error.during(event))?;
    match running.report() {
        report if report.errors > errors => {
            Err(TrialError::HookFailed { event, last_error: report.last_error })
        }
        _ => Ok(Step::plain(event, Answer::Ok)),
    }
}

/// Delivers the events after `begin`: `abort` after a veto, and otherwise `prepared`, `commit` and
/// `kept`. The question `kept` is repeated while the plugin answers that it is busy.
async fn finish(
    running: &Running,
    messages: &Messages,
    steps: &mut Vec<Step>,
) -> Result<(), TrialError> {
    if steps.iter().any(|step| step.answer == Answer::Veto) {
        steps.push(tell(running, "abort", EV_SNAP_ABORT, &messages.begun).await?);
        return Ok(());
    }
    steps.push(tell(running, "prepared", EV_SNAP_PREPARED, &messages.prepared).await?);
    steps.push(tell(running, "commit", EV_SNAP_COMMIT, &messages.committed).await?);
    loop {
        let step = ask(running, "kept", EV_SNAP_KEPT, &messages.kept).await?;
        if step.status != PluginStatus::Busy.code() {
            if step.answer == Answer::Veto {
                return Err(TrialError::NotKept { why: step.why });
            }
            steps.push(step);
            return Ok(());
        }
        sleep(PAUSE).await;
    }
}

pub(super) async fn run(
    running: &Running,
    snapshot: &Snapshot,
    args: &TrialArgs,
) -> Result<Shown, TrialError> {
    let Snapshot { manifest, directory } = snapshot;
    let kept = zepto_node::kept_message(
        manifest,
        directory,
        &args.node_id,
        args.limit.applied_to(Limits::default()).message.0,
    );
    let kept = kept.map_err(|error| TrialError::of_file(directory, error))?;
    let messages = Messages::of(&kept).map_err(|error| TrialError::Snapshot(error.into()))?;
    let mut steps = vec![ask(running, "begin", EV_SNAP_BEGIN, &messages.begun).await?];
    let time = args.wait.unwrap_or(WORK_WITHIN);
    timeout(time, finish(running, &messages, &mut steps))
        .await
        .map_err(|_| TrialError::StillWorking { within: time })??;
    steps.push(ask(running, "delete", EV_SNAP_DELETE, &messages.without_files).await?);
    steps.push(ask(running, "restore", EV_SNAP_RESTORE, &messages.without_files).await?);
    let table =
        Table::of(&steps).left("EVENT", |step| step.event).left("ANSWER", |step| step.text());
    Ok(Shown { text: table.text(), json: json!({"snapshot": manifest.name, "events": steps}) })
}
