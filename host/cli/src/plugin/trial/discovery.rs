//! The trial of a discovery plugin: the nodes that it reports.

use std::time::Duration;

use serde_json::{Value, json};
use zepto_plugin::manager::Report;
use zepto_plugin::vet::Discovered;

use super::Shown;
use super::error::TrialError;
use super::running::Running;
use zepto_console::format;
use zepto_console::table::{Table, or_dash};

/// The time for the first answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

fn has_answered(report: &Report) -> bool {
    report.discovery.as_ref().is_some_and(|found| found.answered.is_some() || found.held.is_some())
}

pub(super) async fn run(running: &Running, wait: Option<Duration>) -> Result<Shown, TrialError> {
    let time = wait.unwrap_or(ANSWER_WITHIN);
    running.within(time, |report| wait.is_none() && has_answered(report)).await?;
    running.settled().await?;
    let report = running.report();
    if !has_answered(&report) {
        return Err(if report.last_error.is_empty() {
            TrialError::DiscoverySilent { within: time }
        } else {
            TrialError::DiscoveryFailed { within: time, last_error: report.last_error }
        });
    }
    let nodes = running.handle.nodes.borrow().clone();
    let table = Table::of(nodes.iter())
        .left("ID", |node| node.id.clone())
        .left("ADDRESS", |node| node.address())
        .left("ZONE", |node| or_dash(node.zone()));
    let mut text = if nodes.is_empty() { String::new() } else { table.text() };
    text += &format!(
        "{}; a node would accept the answer\n",
        format::counted(nodes.len() as u64, "node")
    );
    let held = report.discovery.and_then(|found| found.held).map(|held| held.removes);
    if let Some(removes) = held {
        text += &format!("it would hold back a later answer, which removes {removes} of them\n");
    }
    if report.errors > 0 {
        text += &format!("its last error: {}\n", report.last_error);
    }
    let row = |node: &Discovered| {
        let meta = serde_json::from_str::<Value>(&node.meta).ok();
        let Discovered { id, incarnation, .. } = node;
        json!({"id": id, "address": node.address(), "incarnation": incarnation, "meta": meta})
    };
    let nodes: Vec<Value> = nodes.iter().map(row).collect();
    let last_error = (report.errors > 0).then_some(report.last_error);
    Ok(Shown {
        text,
        json: json!({"nodes": nodes, "held_removals": held, "last_error": last_error}),
    })
}
