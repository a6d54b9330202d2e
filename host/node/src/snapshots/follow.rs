//! Makes snapshots visible or removes them, as the log has decided.

use super::Snapshots;
use super::last;
use super::part::blocking;
use crate::log::wait;
use crate::service::{Joined, Service};
use core::time::Duration;
use std::sync::Arc;
use zepto_control::ControlLog;
use zepto_core::controllers::part::CleanUp;
use zepto_core::topology::snapshots::{Snapshot, Snapshots as Known, Stage};
use zepto_snapshot::directory;

/// Longest time between two looks at the log.
const CHECK_EVERY: Duration = Duration::from_secs(10);
/// Time for this node to learn what the log has decided.
const BARRIER_WITHIN: Duration = Duration::from_secs(5);

/// Runs until the node ends.
pub(crate) async fn run(service: Arc<Service>) {
    let Some(joined) = service.joined.get() else { return };
    let state = joined.log.state();
    let mut cleaned_up = CleanUp::default();
    loop {
        let index = state.index();
        if let Some(known) = state.snapshots() {
            end_work(&service, joined, &known).await;
            if cleaned_up.is_due(&known) && clean_up(joined, &known, cleaned_up.is_first()).await {
                cleaned_up = CleanUp::done(&known);
            }
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}

/// Ends what earlier incarnations of this node have left; the first time also what the log does not
/// know any more. Returns false if it has to try again.
async fn clean_up(joined: &Joined, known: &Known, is_first: bool) -> bool {
    let mut left = Vec::new();
    for base in joined.snapshots.bases(known) {
        let from = base.clone();
        let names = blocking(move || directory::unfinished(&from)).await.unwrap_or_default();
        left.extend(names.into_iter().map(|name| (base.clone(), name)));
    }
    // Another node that shares the directory may know a newer snapshot than this one.
    let is_current = is_first && !left.is_empty();
    if is_current && joined.log.read_barrier(BARRIER_WITHIN).await.is_err() {
        return false;
    }
    let Some(known) = joined.log.state().snapshots() else { return false };
    for (base, name) in left {
        let snapshot = known.named(&name);
        // Another node that shares the directory may be stopping just now.
        let is_stopping = snapshot.is_none() && last::is_of_other_node(&name, joined.node);
        if known.has_ended(&name, is_current) && !is_stopping {
            end(&base, &name, snapshot).await;
        }
    }
    true
}

/// Makes the directory of a snapshot visible if the snapshot is complete, and removes it otherwise.
async fn end(base: &std::path::Path, name: &str, snapshot: Option<&Snapshot>) {
    let is_complete = matches!(snapshot.map(|s| &s.stage), Some(Stage::Complete { .. }));
    let (from, name) = (base.to_owned(), name.to_owned());
    let ended = blocking(move || {
        // A node that has written nothing has no manifest.
        if !is_complete || !directory::publish(&from, &name)? {
            directory::discard(&from, &name)?;
        }
        Ok(())
    });
    if let Err(error) = ended.await {
        tracing::error!(error, "the directory of a snapshot is in the way; remove it");
    }
}

/// Ends the work for a snapshot that is not running any more.
async fn end_work(service: &Service, joined: &Joined, known: &Known) {
    let snapshots = &joined.snapshots;
    let Some(work) = snapshots.parts.any() else { return };
    let snapshot = known.get(work.id);
    if snapshot.is_some_and(Snapshot::is_running) {
        return;
    }
    work.stop().await;
    end(&work.base, &work.name, snapshot).await;
    drop(snapshots.parts.take());
    if let Some(snapshot) = snapshot {
        service.tell_end(snapshot, &work).await;
    }
    forget_old(service, snapshots).await;
}

/// Removes the oldest snapshots that the cluster has made by itself, beyond the number to keep.
async fn forget_old(service: &Service, snapshots: &Snapshots) {
    let (Some(keep), base) = (snapshots.keep, snapshots.base.clone()) else { return };
    let from = base.clone();
    let mut scheduled = match blocking(move || directory::list(&from)).await {
        Ok(listed) => listed,
        Err(error) => return tracing::error!(error, "old snapshots were not removed"),
    };
    scheduled.retain(|manifest| manifest.scheduled);
    let surplus = scheduled.len().saturating_sub(keep);
    for manifest in scheduled.into_iter().take(surplus) {
        if let Some(veto) = service.may_delete(&manifest, &base).await {
            tracing::info!(snapshot = manifest.name, veto, "an old snapshot stays for now");
            continue;
        }
        let (from, name) = (base.clone(), manifest.name.clone());
        if let Err(error) = blocking(move || directory::remove(&from, &name)).await {
            tracing::error!(error, "an old snapshot was not removed");
        }
    }
}
