//! `rebalance status` and `rebalance history`.

use core::time::Duration;

use serde_json::json;
use zepto_client::message::{JobReport, JobsReport, Outlook, Waiting};
use zepto_cluster::forecast::Forecast;
use zepto_cluster::topology::Balancing;

use super::super::time;
use super::plan::{forecast_json, transfers};
use crate::cluster::{ANSWER_WITHIN, ClusterArgs};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::{Table, or_dash};

async fn jobs(cluster: &ClusterArgs, history: bool) -> Result<JobsReport, Failure> {
    cluster.explain("rebalance", cluster.client()?.jobs(history, ANSWER_WITHIN).await)
}

/// What the jobs will still do.
async fn outlook(cluster: &ClusterArgs) -> Result<Outlook, Failure> {
    cluster.explain("rebalance", cluster.client()?.outlook(ANSWER_WITHIN).await)
}

const PLAN_HOLDS: &str = "nothing moves: a plan holds until nodes, weights or pins change\n";
const AWAITS_RETRY: &str = "moves have failed, as `zepto-host rebalance history` shows; they are \
    tried again ten minutes later, or with `zepto-host rebalance resume`\n";

/// Why no job runs although nodes lack their share.
fn why_uneven(history: &JobsReport) -> &'static str {
    if history.failed_balancing().is_some() { AWAITS_RETRY } else { PLAN_HOLDS }
}

pub(super) async fn status(cluster: &ClusterArgs) -> Result<(), Failure> {
    let (balancing, placement) =
        cluster.explain("rebalance", cluster.client()?.balancing().await)?;
    let report = jobs(cluster, false).await?;
    let Outlook { moves, waiting, suspended, undecided } = outlook(cluster).await?;
    let forecast = match moves.filter(|_| !report.jobs.is_empty()) {
        Some(moves) => Forecast::of_moves(placement, &moves),
        None => Forecast::of(placement),
    };
    let is_paused = balancing == Balancing::Paused;
    if cluster.json {
        let mut object = forecast_json(&forecast, None);
        object["paused"] = json!(is_paused);
        object["waiting"] = json!(waiting);
        object["suspended"] = json!(Some(suspended).filter(|why| !why.is_empty()));
        object["undecided"] = json!(!undecided.is_empty());
        for (key, value) in json!(report).as_object().into_iter().flatten() {
            object[key] = value.clone();
        }
        return format::print(&format!("{object}\n"));
    }
    let left = forecast.owners().count() + forecast.copies().count();
    let only_waits = |job: &JobReport| {
        let open = job.total - job.done - job.failed;
        waiting.iter().any(|waiting| waiting.job == job.id && waiting.moves >= open)
    };
    let state = match (is_paused, report.jobs.is_empty(), left) {
        (_, true, 0) => "every node has its share\n",
        (true, ..) => "paused; `zepto-host rebalance resume` continues\n",
        (false, true, _) if !undecided.is_empty() || !suspended.is_empty() => "nothing moves\n",
        (false, true, _) => why_uneven(&jobs(cluster, true).await?),
        (false, ..) if report.jobs.iter().all(only_waits) => "moves wait for their time\n",
        (false, ..) => "partitions are moving\n",
    };
    let table =
        if left > 0 && !report.jobs.is_empty() { transfers(&forecast) } else { String::new() };
    let strategy = [suspended, undecided].into_iter().filter(|text| !text.is_empty());
    let strategy: String = strategy.map(|text| text + "\n").collect();
    let jobs = table_of(&report.jobs, false);
    let waits = String::from_iter(waiting.iter().map(wait));
    format::print(&format!("{state}{strategy}{jobs}{waits}{}{table}", speeds(&report)))
}

/// A line about the moves of a job that wait.
fn wait(&Waiting { job, moves, until_ms }: &Waiting) -> String {
    let until = time(Some(until_ms));
    match moves {
        1 => format!("job {job}: 1 move waits until {until}\n"),
        _ => {
            format!("job {job}: {} wait, the first until {until}\n", format::counted(moves, "move"))
        }
    }
}

pub(super) async fn history(cluster: &ClusterArgs) -> Result<(), Failure> {
    let report = jobs(cluster, true).await?;
    if cluster.json {
        return format::print(&format!("{}\n", json!(report.jobs)));
    }
    if report.jobs.is_empty() {
        format::print("there were no jobs yet\n")
    } else {
        format::print(&table_of(&report.jobs, true))
    }
}

/// How fast nodes send, and how fast they may.
fn speeds(report: &JobsReport) -> String {
    let sends = |sender: &zepto_client::message::SenderReport| {
        format!("{} sends {}/s", sender.node, format::bytes(sender.bytes_per_s))
    };
    let mut parts: Vec<String> = report.senders.iter().map(sends).collect();
    if let Some(limit) = report.limit_bytes_per_s {
        parts.push(format!("the limit is {}/s for each node", format::bytes(limit)));
    }
    if parts.is_empty() { String::new() } else { format!("{}\n", parts.join(", ")) }
}

/// A row for each job, and then why moves failed.
fn table_of(jobs: &[JobReport], is_history: bool) -> String {
    if jobs.is_empty() {
        return String::new();
    }
    let left = |seconds| format::seconds(Duration::from_secs(seconds)).replace(".000", "");
    let table = Table::of(jobs)
        .right("JOB", |job| job.id)
        .left("PURPOSE", |job| &*job.purpose)
        .left("STATE", |job| &*job.state)
        .count("DONE", |job| job.done)
        .count("OF", |job| job.total)
        .count("FAILED", |job| job.failed)
        .left("BEGUN", |job| time(job.begun_ms));
    let table = if is_history {
        table.left("ENDED", |job| time(job.ended_ms))
    } else {
        table.right("LEFT", |job| or_dash(job.left_s.map(left)))
    };
    let table = table.left("ASKED BY", |job| or_dash(Some(&job.asked_by)));
    let mut text = table.left("REASON", |job| or_dash(Some(&job.reason))).text();
    for job in jobs.iter().filter(|job| !job.error.is_empty()) {
        text += &format!("job {}: {}\n", job.id, job.error);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(kind: &str, failed: u64) -> JobReport {
        JobReport {
            id: 1,
            kind: kind.into(),
            purpose: String::new(),
            reason: String::new(),
            asked_by: String::new(),
            state: String::new(),
            total: failed,
            done: 0,
            failed,
            error: String::new(),
            begun_ms: None,
            ended_ms: Some(1),
            left_s: None,
        }
    }

    #[test]
    fn failed_moves_are_named_until_a_plan_follows() {
        let failure_and = |kind| JobsReport {
            jobs: vec![ended("balance", 9), ended(kind, 0)],
            ..JobsReport::default()
        };
        assert_eq!(why_uneven(&failure_and("refill")), AWAITS_RETRY);
        assert_eq!(why_uneven(&failure_and("plan")), PLAN_HOLDS);
    }
}
