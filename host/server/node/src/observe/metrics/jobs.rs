//! Metrics of the moves between nodes.

use super::{Labels, Page, by, plain};
use core::fmt;
use prometheus_client::metrics::histogram::Histogram;
use zepto_cluster::topology::Balancing;
use zepto_cluster::topology::jobs::{Job, Jobs};

/// Writes the metrics of jobs; without samples before the node is a member.
pub(super) fn write(
    page: &mut Page<'_>,
    state: Option<(&Jobs, Balancing)>,
    switches: &Histogram,
) -> fmt::Result {
    let help = "1 while an operator has paused the balancing";
    let paused = state.map(|(_, balancing)| u8::from(balancing == Balancing::Paused));
    page.gauge("zepto_balancing_paused", help, paused.map(f64::from).into_iter().flat_map(plain))?;
    let help = "Bytes per second that each node may send to balance the cluster; 0 without a limit";
    let limit = state.map(|(jobs, _)| jobs.bytes_per_s as f64);
    let limit = limit.into_iter().flat_map(plain);
    page.gauge("zepto_balancing_limit_bytes_per_second", help, limit)?;
    let help = "Running jobs by kind";
    let count = |kind: &str| {
        let is_it = |job: &&Job| job.purpose.word() == kind;
        state.map(|(jobs, _)| jobs.running().filter(is_it).count() as f64)
    };
    let kinds = ["balance", "plan", "undo", "leave", "refill"];
    let samples = kinds.into_iter().filter_map(|kind| {
        count(kind).map(|count| (vec![("kind", kind.to_owned())] as Labels, count))
    });
    page.gauge("zepto_jobs", help, samples)?;
    let help = "Moves of running jobs by state";
    let moves = state.map(|(jobs, _)| {
        let begun = jobs.open().filter(|(_, one)| one.has_begun()).count();
        let failed: usize = jobs.running().map(|job| job.failed.len()).sum();
        let pending = jobs.open().count() - begun;
        by("state", [("pending", pending), ("begun", begun), ("failed", failed)])
    });
    let moves = moves.into_iter().flatten().map(|(labels, count)| (labels, count as f64));
    page.gauge("zepto_moves", help, moves)?;
    let help = "Time in which a partition that this node gave away took no ticks";
    page.histogram("zepto_owner_change_seconds", help, switches)
}
