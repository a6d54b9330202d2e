//! `snapshot create`: begins a snapshot, and waits for its end.

use core::time::Duration;

use indicatif::ProgressBar;
use serde_json::json;
use tokio::time::Instant;
use zepto_client::message::{Operation, SnapshotReport};

use super::{CreateArgs, operator, snapshots};
use crate::progress;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::signal::Signals;

/// Pause before the first look at the progress. Each further pause is half as long again.
const PAUSE_MIN: Duration = Duration::from_millis(150);
/// Longest pause. For each look, all nodes read the manifests in their folders.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Time for the nodes to show the files of a snapshot that is not being written any more.
const VISIBLE_WITHIN: Duration = Duration::from_secs(20);

pub(super) async fn create(args: CreateArgs) -> Result<(), Failure> {
    let CreateArgs { label, dir, timeout, cluster } = args;
    let directory = dir.map_or_else(String::new, |dir| dir.display().to_string());
    let within_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
    let begin = Operation::CreateSnapshot { label, directory, asked_by: operator(), within_ms };
    let mut signals = Signals::listen()?;
    let id = cluster.operate("snapshot create", begin).await?;
    let bar = progress::bar(Some(0), "{human_pos}/{human_len} ticks");
    let doing = cluster.doing("snapshot create");
    let mut pause = PAUSE_MIN;
    let mut ended: Option<Instant> = None;
    let report = loop {
        tokio::select! {
            () = tokio::time::sleep(pause) => pause = PAUSE_MAX.min(pause * 3 / 2),
            () = signals.next() => {
                eprintln!(
                    "zepto-host: the snapshot goes on; `zepto-host snapshot cancel` gives it up"
                );
                return Err(Failure::Interrupted);
            }
        }
        let all = match snapshots(&cluster, "snapshot create").await {
            Ok(all) => all.snapshots,
            // The node may be unreachable for a moment; the snapshot has its own deadline.
            Err(Failure::Unreachable(_)) => continue,
            Err(failure) => return Err(failure),
        };
        match all.into_iter().find(|report| report.id == Some(id)) {
            Some(report) if report.state == "ABORTED" => break Err(report.error),
            Some(report) if report.state != "COMPLETE" => {
                ended = None;
                draw(&bar, &report);
            }
            Some(report) if !report.stored.is_empty() || report.ticks == 0 => break Ok(report),
            _ if ended.get_or_insert_with(Instant::now).elapsed() > VISIBLE_WITHIN => {
                let text = "the snapshot has ended, but no node shows its files: it was deleted, \
                            or their folders fail; see `zepto-host snapshot list` and their logs";
                break Err(text.to_owned());
            }
            _ => {}
        }
    };
    bar.finish_and_clear();
    let report = report.map_err(|why| Failure::failed(&doing, why))?;
    let seconds =
        report.begun_ms.zip(report.ended_ms).map(|(begun, end)| end.saturating_sub(begun));
    let seconds = Duration::from_millis(seconds.unwrap_or_default());
    let object = json!({
        "id": id,
        "name": report.name,
        "ticks": report.ticks,
        "bytes": report.bytes,
        "seconds": seconds.as_millis() as f64 / 1e3,
        "stored": report.stored,
    });
    let sentence = format!(
        "snapshot {} is complete: {}, {} in {}",
        report.name,
        format::counted(report.ticks, "tick"),
        format::bytes(report.bytes),
        format::seconds(seconds),
    );
    cluster.print_result(id, object, &sentence)
}

fn draw(bar: &ProgressBar, report: &SnapshotReport) {
    bar.set_length(report.of.unwrap_or_default());
    bar.set_position(report.ticks);
    bar.set_message(format!("{}, {}", report.state.to_lowercase(), format::bytes(report.bytes)));
}
