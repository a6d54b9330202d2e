//! Makes snapshots visible or removes them, as the log has decided.

use super::part::blocking;
use super::{Snapshots, folder, tidy};
use crate::log::wait;
use core::time::Duration;
use std::path::Path;
use std::sync::Arc;
use zepto_cluster::controllers::part::CleanUp;
use zepto_cluster::topology::snapshots::{Snapshot, Snapshots as Known, Stage};
use zepto_control::ControlLog;
use zepto_snapshot::manifest::Manifest;
use zepto_snapshot::{SnapshotError, directory};

/// Longest time between two checks of the log.
const CHECK_EVERY: Duration = Duration::from_secs(10);
/// Time for this node to learn what the log has decided.
const BARRIER_WITHIN: Duration = Duration::from_secs(5);
/// Attempts in a row to end a snapshot. The next ones come with later checks of the log.
const ATTEMPTS: u32 = 3;

/// Runs until the node ends.
pub(super) async fn run(snapshots: Arc<Snapshots>) {
    let state = snapshots.log.state();
    let mut cleaned_up = CleanUp::default();
    let mut returned = 0;
    loop {
        let index = state.index();
        let known = state.snapshots();
        if !end_work(&snapshots, &known).await {
            cleaned_up = CleanUp::default();
        }
        if cleaned_up.is_due(&known) && clean_up(&snapshots, &known, cleaned_up.is_first()).await {
            cleaned_up = CleanUp::done(&known);
        }
        let auto_restores = Arc::clone(&state.view().placement().auto_restores);
        if !auto_restores.is_running() && returned != auto_restores.changed {
            returned = auto_restores.changed;
            tidy::after_auto_restore(&snapshots).await;
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}

/// Publishes or removes the hidden snapshots that earlier incarnations have left; with `is_first`,
/// also those that the log has forgotten. Returns false if a retry is needed.
async fn clean_up(snapshots: &Snapshots, known: &Known, is_first: bool) -> bool {
    let mut left = Vec::new();
    let mut is_done = true;
    for base in snapshots.bases(known) {
        let from = base.clone();
        match blocking(move || directory::unfinished(&from)).await {
            Ok(names) => left.extend(names.into_iter().map(|name| (base.clone(), name))),
            // Retry only for the configured directory: another may have been named by mistake.
            Err(_) => is_done &= base != snapshots.base,
        }
    }
    // Another node that shares the directory may know a newer snapshot than this one.
    let is_current = is_first && !left.is_empty();
    if is_current && snapshots.log.read_barrier(BARRIER_WITHIN).await.is_err() {
        return false;
    }
    let known = snapshots.known();
    for (base, name) in left {
        let snapshot = known.named(&name);
        // Another node that shares the directory may be stopping just now.
        let is_of_other =
            directory::stopping_node(&name).is_some_and(|node| node != snapshots.node);
        let is_stopping = snapshot.is_none() && is_of_other;
        if known.has_ended(&name, is_current) && !is_stopping {
            is_done &= end(snapshots.cluster, &base, &name, snapshot).await;
            snapshots.hooks.look_again();
        }
    }
    is_done
}

/// Makes the directory of a snapshot visible if the snapshot is complete, and removes it otherwise.
/// Returns false if the system has refused it.
async fn end(cluster: u128, base: &Path, name: &str, snapshot: Option<&Snapshot>) -> bool {
    let is_complete = snapshot.map(|known| matches!(known.stage, Stage::Complete { .. }));
    let base = base.to_owned();
    let name = name.to_owned();
    let end = move || {
        let is_useless = match is_complete {
            // A node that has written nothing has no manifest.
            Some(true) => !directory::publish(&base, &name)?,
            Some(false) => true,
            None => is_abandoned(cluster, &base, &name)?,
        };
        if is_useless { directory::discard(&base, &name) } else { Ok(()) }
    };
    let attempts = move || (1..ATTEMPTS).fold(end(), |ended, _| ended.or_else(|_| end()));
    let ended = blocking(attempts).await;
    ended
        .inspect_err(|error| {
            tracing::error!(error = error.to_string(), "a snapshot stays hidden for now")
        })
        .is_ok()
}

/// Whether a hidden snapshot that the log does not know is incomplete, and of this cluster.
fn is_abandoned(cluster: u128, base: &Path, name: &str) -> Result<bool, SnapshotError> {
    match Manifest::read(&directory::partial(base, name)) {
        Err(error @ SnapshotError::File { .. }) => Err(error),
        Err(SnapshotError::NoSnapshot { .. }) => {
            let named = directory::folder_of(base, name)?;
            Ok(named.is_none_or(|name| folder::is_named_by(cluster, &name)))
        }
        _ => Ok(false),
    }
}

/// Ends the work for a snapshot that is not running any more. Returns false if its directory is
/// still hidden.
async fn end_work(snapshots: &Snapshots, known: &Known) -> bool {
    let Some(work) = snapshots.parts.any() else { return true };
    let snapshot = known.get(work.id);
    if snapshot.is_some_and(Snapshot::is_running) {
        return true;
    }
    work.stop().await;
    let has_ended = end(snapshots.cluster, &work.base, &work.name, snapshot).await;
    drop(snapshots.parts.take());
    if let Some(snapshot) = snapshot {
        snapshots.hooks.tell_end(snapshot, &work, &snapshots.name).await;
    }
    snapshots.hooks.look_again();
    tidy::after_snapshot(snapshots, &work.name).await;
    has_ended
}
