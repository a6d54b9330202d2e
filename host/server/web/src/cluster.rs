//! Gathers the view of the cluster from all members.

use crate::members::Answers;
use crate::rates::Rates;
use crate::{partitions, problems};
use core::time::Duration;
use futures_util::future::join_all;
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::time::Instant;
use zepto_client::admin::Report;
use zepto_client::message::{JobsReport, SnapshotList};
use zepto_client::{Client, ClientError};
use zepto_cluster::topology::Placement;

/// Time for a member to answer. The page shows the others without it.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How long the list of snapshots is cached while no snapshot runs and the log is unchanged. A new
/// list makes all members read their folders.
const SNAPSHOTS_KEPT_FOR: Duration = Duration::from_secs(10);
/// Rows shown in each of the lists of jobs, moves and snapshots.
const ROWS: usize = 4;

/// What the view of the cluster keeps between two requests.
#[derive(Debug, Default)]
pub struct ClusterView {
    rates: Rates,
    snapshots: SnapshotCache,
}

impl ClusterView {
    /// Asks the members of a report, and returns the JSON of the new view.
    pub async fn gather(
        &mut self,
        client: &Client,
        report: &Report,
        placement: &Placement,
    ) -> Value {
        let status = &report.status;
        let asked_ms = Timestamp::now().as_millisecond();
        let (answers, jobs, snapshots) = tokio::join!(
            join_all(status.members.iter().map(|it| Answers::ask(client, &status.cluster, it))),
            jobs(client),
            self.snapshots.get(client, status.topology_index),
        );
        for Answers { status, activity, .. } in answers.iter().flatten() {
            if let Some((at_ms, activity)) = activity {
                self.rates.insert(status.node, status.incarnation, *at_ms, activity);
            }
        }
        let members = Vec::from_iter(status.members.iter().zip(answers));
        let nodes = members.iter().map(|(member, answers)| {
            let figures = answers.as_ref().map(|it| it.figures(&self.rates, asked_ms));
            json!({ "member": member, "figures": figures })
        });
        let silent = members
            .iter()
            .filter(|(_, answers)| answers.is_none())
            .map(|(it, _)| it.node)
            .collect();
        let mut problems = problems::of_members(report, &members);
        problems.extend(jobs.iter().filter_map(|all| problems::of_jobs(all, placement)));
        problems.extend(snapshots.iter().filter_map(problems::of_snapshots));
        let failure = |error: ClientError| json!({ "error": error.to_string() });
        json!({
            "node": status.name,
            "copies": status.copies,
            "symbols": status.symbols,
            "problems": problems,
            "nodes": Vec::from_iter(nodes),
            "rates": self.rates.columns(asked_ms),
            "groups": partitions::groups(placement, &silent),
            "jobs": jobs.map_or_else(failure, |all| json!(all)),
            "snapshots": snapshots.map_or_else(failure, |list| json!(list.with_shown_states())),
            "uploads": report.uploads,
        })
    }
}

/// The running jobs and the newest others, and the moves that have failed or are furthest.
async fn jobs(client: &Client) -> Result<JobsReport, ClientError> {
    let mut all = client.jobs(true, ANSWER_WITHIN).await?;
    let has_ended = |state: &str| !matches!(state, "RUNNING" | "PAUSED");
    all.jobs.reverse();
    all.jobs.sort_by_key(|job| has_ended(&job.state));
    all.jobs.truncate(all.jobs.partition_point(|job| !has_ended(&job.state)).max(ROWS));
    all.moves.retain(|it| it.stage != "PENDING" || it.failures > 0);
    all.moves.sort_by_key(|it| core::cmp::Reverse((it.failures, it.ticks)));
    all.moves.truncate(ROWS);
    Ok(all)
}

/// The last list of snapshots in which none was running, with its time and the index of the log.
#[derive(Debug, Default)]
struct SnapshotCache(Option<CachedList>);

#[derive(Debug)]
struct CachedList {
    at: Instant,
    index: u64,
    list: SnapshotList,
}

impl SnapshotCache {
    async fn get(&mut self, client: &Client, index: u64) -> Result<SnapshotList, ClientError> {
        if let Some(CachedList { at, index: known, list }) = &self.0
            && *known == index
            && at.elapsed() < SNAPSHOTS_KEPT_FOR
        {
            return Ok(list.clone());
        }
        let SnapshotList { snapshots, mut restores } = client.snapshots(ANSWER_WITHIN).await?;
        restores.retain(|it| it.is_running());
        let is_still = restores.is_empty() && snapshots.iter().all(|it| it.of.is_none());
        let snapshots = snapshots.into_iter().rev().take(ROWS).collect();
        let list = SnapshotList { snapshots, restores };
        self.0 = is_still.then(|| CachedList { at: Instant::now(), index, list: list.clone() });
        Ok(list)
    }
}
