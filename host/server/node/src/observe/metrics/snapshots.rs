//! Metrics of the snapshots of the ticks.

use super::{Page, plain};
use core::fmt;
use core::time::Duration;
use zepto_cluster::topology::snapshots::{Snapshot, Snapshots, Stage};

/// Writes the metrics of snapshots; without samples before the node is a member.
pub(super) fn write(
    page: &mut Page<'_>,
    known: Option<&Snapshots>,
    is_returning: bool,
    every: Option<Duration>,
) -> fmt::Result {
    let mut gauge = |name: &str, help: &str, value: Option<f64>| {
        page.gauge(name, help, value.into_iter().flat_map(plain))
    };
    let last = |time: fn(&Snapshot) -> Option<u64>| {
        let last_ms = known?.iter().rev().find_map(time);
        Some(last_ms.unwrap_or_default() as f64 / 1e3)
    };
    let help = "Time to which the newest complete snapshot belongs, in seconds since 1970; 0 if \
                there is none. It rises with each snapshot, so its age shows whether they work";
    let cut = last(|one| match &one.stage {
        Stage::Complete { cut_ms, .. } => Some(*cut_ms),
        _ => None,
    });
    gauge("zepto_snapshot_last_timestamp_seconds", help, cut)?;
    let help = "Time at which a snapshot was last given up, in seconds since 1970; 0 if none was";
    let failed = last(|one| match &one.stage {
        Stage::Aborted { at_ms, .. } => Some(*at_ms),
        _ => None,
    });
    gauge("zepto_snapshot_last_failure_timestamp_seconds", help, failed)?;
    let help = "Time between two scheduled snapshots; 0 without a schedule";
    let every_s = every.unwrap_or_default().as_secs_f64();
    gauge("zepto_snapshot_interval_seconds", help, known.map(|_| every_s))?;
    let help = "1 while a snapshot is being written";
    let running = known.map(|known| f64::from(u8::from(known.running().is_some())));
    gauge("zepto_snapshot_running", help, running)?;
    let help = "1 while ticks return from snapshots";
    gauge("zepto_restore_running", help, known.map(|_| f64::from(u8::from(is_returning))))
}
