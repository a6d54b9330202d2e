//! `snapshot create`: begins a snapshot, and waits for its end.

use core::time::Duration;
use zepto_cluster::controllers::stall::USUAL_MS;
use zepto_console::remark;

use indicatif::ProgressBar;
use serde_json::json;
use zepto_client::message::{Operation, SnapshotReport};

use super::{CreateArgs, LIST_WITHIN, operator};
use crate::{gaps, progress};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::signal::Signals;

pub(super) async fn create(args: CreateArgs) -> Result<(), Failure> {
    let CreateArgs { label, dir, timeout, cluster } = args;
    let directory = dir.map_or_else(String::new, |dir| dir.display().to_string());
    let within_ms =
        timeout.map_or(USUAL_MS, |timeout| u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX));
    let begin = Operation::CreateSnapshot { label, directory, asked_by: operator(), within_ms };
    let mut signals = Signals::listen()?;
    let id = signals.unless_interrupted(cluster.operate("snapshot create", begin)).await??;
    let bar = progress::bar(Some(0), "{human_pos}/{human_len} ticks");
    let client = cluster.client()?.within(LIST_WITHIN);
    let wait = client.wait_for_snapshot(id, |report| draw(&bar, report));
    let waited = signals.unless_interrupted(wait).await;
    bar.finish_and_clear();
    let goes_on = "zepto-host: the snapshot goes on; `zepto-host snapshot cancel` gives it up";
    let report =
        cluster.explain("snapshot create", waited.inspect_err(|_| remark!("{goes_on}"))?)?;
    gaps::warn_afterwards(&client, "snapshot").await;
    let millis = report.begun_ms.zip(report.ended_ms).map(|(begun, end)| end.saturating_sub(begun));
    let seconds = Duration::from_millis(millis.unwrap_or_default());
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
