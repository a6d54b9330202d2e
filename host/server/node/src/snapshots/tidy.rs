//! Deletes snapshots: those that an operator names, and those whose ticks the log shows to be in
//! newer ones ([`zepto_cluster::recovery::files`], [`zepto_cluster::recovery::rotation`]).

use super::Snapshots;
use super::error::WorkError;
use super::folder::saved;
use super::part::blocking;
use crate::log::wait;
use crate::service::refusal::refused;
use core::time::Duration;
use std::path::PathBuf;
use std::sync::Arc;
use zepto_cluster::recovery::files::{Saved, replaced, rotated};
use zepto_cluster::recovery::rotation::{Rotation, Stops};
use zepto_control::ControlLog;
use zepto_core::Refusal;
use zepto_core::lock::Lock;
use zepto_protocol::message::SnapshotAnswer;
use zepto_rpc::HandlerError;
use zepto_snapshot::manifest::Manifest;
use zepto_snapshot::{SnapshotError, directory, verify};

/// Longest time between two checks of the log.
const CHECK_EVERY: Duration = Duration::from_secs(60);

/// Removes a snapshot from a folder. Returns whether it was there.
async fn remove(snapshots: &Snapshots, base: PathBuf, name: &str) -> Result<bool, WorkError> {
    let notes = &snapshots.notes;
    let owned = name.to_owned();
    // A receipt without its snapshot would make the next automatic restore wait for it.
    let is_noted = notes.kept.locked().receipts.saved.iter().any(|one| one.offer.snapshot == name);
    if is_noted {
        notes.change(|kept| kept.receipts.remove(name)).await;
    }
    let existed = blocking(move || directory::remove(&base, &owned)).await?;
    snapshots.hooks.look_again();
    Ok(existed || is_noted)
}

/// Removes a snapshot that an operator has named from this node's folders.
pub(super) async fn delete(
    snapshots: &Snapshots,
    name: String,
) -> Result<SnapshotAnswer, HandlerError> {
    if !directory::is_valid_name(&name) {
        return Err(refused(Refusal::Malformed, &format!("{name:?} is no snapshot")));
    }
    let view = snapshots.log.state().view();
    let mut parts = view.placement().auto_restores.parts.iter().filter(|part| !part.has_failed());
    if parts.any(|part| part.source.snapshot == name) {
        let text = format!(
            "ticks are returning from snapshot {name}; wait for them, or give them up with \
             `zepto-host snapshot cancel-return`"
        );
        return Err(refused(Refusal::Malformed, &text));
    }
    let mut is_removed = false;
    for base in snapshots.accepted_bases() {
        is_removed |= remove(snapshots, base, &name)
            .await
            .map_err(|error| HandlerError::Unknown(error.to_string()))?;
    }
    Ok(SnapshotAnswer::Deleted(is_removed))
}

/// Removes the snapshots of earlier stops whose ticks have been restored from later ones.
pub(super) async fn after_auto_restore(snapshots: &Snapshots) {
    let mut saved = snapshots.folder().await.saved;
    let view = snapshots.log.state().view();
    // Without a journal, every start continues from the folder, whatever the data directory has.
    if view.placement().journals.is_on() {
        saved = without_forks(snapshots, &saved);
    }
    for old in replaced(view.placement(), &saved) {
        remove_old(snapshots, &old.offer.snapshot).await;
    }
}

/// Notes a snapshot that has just become complete, and removes old ones.
pub(super) async fn after_snapshot(snapshots: &Snapshots, name: &str) {
    let found = complete(snapshots).await;
    if let Some(new) = found.iter().find(|one| one.offer.snapshot == name) {
        snapshots.notes.change(|kept| kept.receipts.add(new.clone())).await;
    }
    rotate(snapshots, &found).await;
}

/// Removes the old snapshots that have stayed only for a hook.
pub(super) async fn after_release(snapshots: &Snapshots) {
    rotate(snapshots, &complete(snapshots).await).await;
    if !snapshots.log.state().view().placement().auto_restores.is_running() {
        after_auto_restore(snapshots).await;
    }
    rotate_stops(snapshots, &mut own_stops(snapshots).await).await;
}

/// Removes the snapshots of earlier stops, as soon as the journals have brought their ticks back.
pub(super) async fn after_start(snapshots: Arc<Snapshots>) {
    let state = snapshots.log.state();
    let mut stops = own_stops(&snapshots).await;
    while stops.has_earlier() {
        let index = state.index();
        rotate_stops(&snapshots, &mut stops).await;
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}

fn without_forks(snapshots: &Snapshots, saved: &[Saved]) -> Vec<Saved> {
    snapshots.notes.kept.locked().receipts.without_forks(snapshots.cluster, snapshots.node, saved)
}

async fn own_stops(snapshots: &Snapshots) -> Stops {
    let found = without_forks(snapshots, &complete(snapshots).await);
    let since = snapshots.notes.kept.locked().rotating_since;
    Stops::new(snapshots.cluster, snapshots.node, snapshots.incarnation, found, since)
}

async fn rotate_stops(snapshots: &Snapshots, stops: &mut Stops) {
    let rotation = stops.rotate(snapshots.log.state().view().placement());
    let Some(Rotation { newest, old }) = rotation else { return };
    let directory = snapshots.base.join(&newest);
    let checked = blocking(move || {
        Manifest::read(&directory)?.sources(&directory, |_| true).iter().try_for_each(verify::check)
    });
    if let Err(error) = checked.await {
        return tracing::warn!(
            error = error.to_string(),
            "earlier stops stay, because snapshot {newest} is not intact"
        );
    }
    for name in old {
        remove_old(snapshots, &name).await;
    }
}

/// The complete snapshots in the node's own folder.
async fn complete(snapshots: &Snapshots) -> Vec<Saved> {
    let base = snapshots.base.clone();
    let manifests = blocking(move || directory::list(&base)).await.unwrap_or_else(|error| {
        tracing::error!(error = error.to_string(), "old snapshots were not removed");
        Vec::new()
    });
    manifests.iter().map(|one| saved(snapshots.node, one)).collect()
}

/// Removes the oldest snapshots that the cluster has made by itself, beyond the number to keep.
async fn rotate(snapshots: &Snapshots, found: &[Saved]) {
    let Some(keep) = snapshots.keep else { return };
    let view = snapshots.log.state().view();
    for old in rotated(view.placement(), found, keep) {
        remove_old(snapshots, &old.offer.snapshot).await;
    }
}

/// Why a hook keeps an old snapshot, if one does.
async fn veto(snapshots: &Snapshots, name: &str) -> Option<String> {
    if snapshots.hooks.all.is_empty() {
        return None;
    }
    let directory = snapshots.base.join(name);
    let from = directory.clone();
    let manifest = match blocking(move || Ok(Manifest::read(&from))).await {
        Ok(Ok(manifest)) => manifest,
        // The snapshot is gone, or damaged and so of no use to a hook.
        Ok(Err(SnapshotError::NoSnapshot { .. } | SnapshotError::Damaged { .. })) => return None,
        Ok(Err(error)) => return Some(error.to_string()),
        Err(error) => return Some(error.to_string()),
    };
    if let Some(hook) = snapshots.hooks.all.iter().find(|hook| hook.may_need(&directory)) {
        return Some(format!("plugin {} still needs it", hook.name));
    }
    snapshots.hooks.may_delete(&manifest, &snapshots.base).await
}

async fn remove_old(snapshots: &Snapshots, name: &str) {
    if let Some(veto) = veto(snapshots, name).await {
        return tracing::info!(snapshot = name, veto, "an old snapshot stays for now");
    }
    match remove(snapshots, snapshots.base.clone(), name).await {
        Ok(true) => tracing::info!("snapshot {name} was deleted: its ticks are in a newer one"),
        Ok(false) => {}
        Err(error) => tracing::error!(error = error.to_string(), "an old snapshot was not removed"),
    }
}
