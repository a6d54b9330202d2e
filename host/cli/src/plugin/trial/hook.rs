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
use zepto_plugin::manager::NoReply;
use zepto_plugin::runner::Delivery;
use zepto_plugin::vet::vet_veto;

use super::running::Running;
use super::snapshot::Snapshot;
use super::{Shown, TrialArgs};
use zepto_console::format;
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
    /// Each has a part of what the body of `EV_SNAP_KEPT` has.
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

/// An event, and what the plugin made of it.
#[derive(Serialize)]
struct Step {
    event: &'static str,
    /// `ok`, `veto`, or `ignored` if it does not know the question.
    answer: &'static str,
    why: String,
    /// The time in a veto, or 0.
    again_ns: u64,
    #[serde(skip)]
    status: i32,
}

impl Step {
    fn plain(event: &'static str, answer: &'static str) -> Self {
        Self { event, answer, why: String::new(), again_ns: 0, status: 0 }
    }

    fn text(&self) -> String {
        match (self.answer, Timestamp::from_nanosecond(self.again_ns.into())) {
            ("veto", Ok(again)) if self.again_ns != 0 => {
                format!("veto until {again}: {}", self.why)
            }
            ("veto", _) => format!("veto: {}", self.why),
            (answer, _) => answer.to_owned(),
        }
    }
}

async fn ask(
    running: &Running,
    event: &'static str,
    kind: u32,
    body: &[u8],
) -> Result<Step, String> {
    let answer = running.handle.ask(Delivery::question(kind, body.into())).await;
    running.settled().await.map_err(|error| format!("{event}: {error}"))?;
    match answer {
        Ok(_) => Ok(Step::plain(event, "ok")),
        Err(NoReply::Unsupported(_)) => Ok(Step::plain(event, "ignored")),
        Err(NoReply::Refused { status, why, bytes }) => {
            let time = vet_veto(&bytes);
            let time = time.map_err(|error| format!("{event}: its veto is malformed: {error}"))?;
            Ok(Step { event, answer: "veto", why, again_ns: time.again_ns, status })
        }
        Err(error) => Err(format!("{event}: {error}")),
    }
}

/// Delivers an event that needs no reply, and waits for the requests that it begins.
async fn tell(
    running: &Running,
    event: &'static str,
    kind: u32,
    body: &[u8],
) -> Result<Step, String> {
    let status = if kind == EV_SNAP_ABORT { PluginStatus::Canceled } else { PluginStatus::Ok };
    let errors = running.report().errors;
    running.handle.notify(Delivery::notice(kind, 0, status.code(), body.into())).await;
    while running.handle.is_requesting().await {
        sleep(PAUSE).await;
    }
    running.settled().await.map_err(|error| format!("{event}: {error}"))?;
    match running.report() {
        report if report.errors > errors => Err(format!("{event}: {}", report.last_error)),
        _ => Ok(Step::plain(event, "ok")),
    }
}

/// What follows the question whether the snapshot may begin.
async fn finish(
    running: &Running,
    messages: &Messages,
    steps: &mut Vec<Step>,
) -> Result<(), String> {
    if steps.iter().any(|step| step.answer == "veto") {
        steps.push(tell(running, "abort", EV_SNAP_ABORT, &messages.begun).await?);
        return Ok(());
    }
    steps.push(tell(running, "prepared", EV_SNAP_PREPARED, &messages.prepared).await?);
    steps.push(tell(running, "commit", EV_SNAP_COMMIT, &messages.committed).await?);
    loop {
        let step = ask(running, "kept", EV_SNAP_KEPT, &messages.kept).await?;
        if step.status != PluginStatus::Busy.code() {
            if step.answer == "veto" {
                return Err(format!("kept: {}", step.why));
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
) -> Result<Shown, String> {
    let Snapshot { manifest, directory } = snapshot;
    let kept = zepto_node::kept_message(manifest, directory, &args.node_id, args.limit.message.0);
    let kept = kept.map_err(|error| format!("{}: {error}", directory.display()))?;
    let messages = Messages::of(&kept).map_err(|error| error.to_string())?;
    let mut steps = vec![ask(running, "begin", EV_SNAP_BEGIN, &messages.begun).await?];
    let time = args.wait.unwrap_or(WORK_WITHIN);
    timeout(time, finish(running, &messages, &mut steps)).await.map_err(|_| {
        format!("it still works after {}; --wait gives it more time", format::seconds(time))
    })??;
    steps.push(ask(running, "delete", EV_SNAP_DELETE, &messages.without_files).await?);
    steps.push(ask(running, "restore", EV_SNAP_RESTORE, &messages.without_files).await?);
    let table =
        Table::of(&steps).left("EVENT", |step| step.event).left("ANSWER", |step| step.text());
    Ok(Shown { text: table.text(), json: json!({"snapshot": manifest.name, "events": steps}) })
}
