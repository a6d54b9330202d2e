//! Deletes snapshots: those that an operator names, and those whose ticks the log shows to be in
//! newer ones ([`zepto_core::controllers::files`]).

use super::Snapshots;
use super::folder::saved;
use super::part::blocking;
use crate::refusal::refused;
use std::path::PathBuf;
use zepto_control::ControlLog;
use zepto_core::Refusal;
use zepto_core::controllers::files::{Saved, replaced, rotated};
use zepto_core::lock::Lock;
use zepto_protocol::message::SnapshotAnswer;
use zepto_rpc::HandlerError;
use zepto_snapshot::directory;

/// Removes a snapshot from a folder. Returns whether it was there.
async fn remove(snapshots: &Snapshots, base: PathBuf, name: &str) -> Result<bool, String> {
    let (notes, owned) = (&snapshots.notes, name.to_owned());
    // A receipt without its snapshot would make the next return wait for it.
    let is_noted = notes.kept.locked().receipts.saved.iter().any(|one| one.offer.snapshot == name);
    if is_noted {
        notes.change(|kept| kept.receipts.remove(name)).await;
    }
    Ok(blocking(move || directory::remove(&base, &owned)).await? || is_noted)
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
    let mut parts = view.placement().returns.parts.iter().filter(|part| !part.has_failed());
    if parts.any(|part| part.source.snapshot == name) {
        let text = format!(
            "ticks are returning from snapshot {name}; wait for them, or give them up with \
             `zepto-host snapshot cancel-return`"
        );
        return Err(refused(Refusal::Malformed, &text));
    }
    let mut is_removed = false;
    for base in snapshots.accepted_bases() {
        is_removed |= remove(snapshots, base, &name).await.map_err(HandlerError::Unknown)?;
    }
    Ok(SnapshotAnswer::Deleted(is_removed))
}

/// Removes the snapshots of earlier stops whose ticks have returned from later ones.
pub(super) async fn after_return(snapshots: &Snapshots) {
    let saved = snapshots.folder(false).await.saved;
    let view = snapshots.log.state().view();
    for old in replaced(view.placement(), &saved) {
        remove_old(snapshots, &old.offer.snapshot).await;
    }
}

/// Notes a snapshot that has just become complete, and removes the oldest ones that the cluster has
/// made by itself, beyond the number to keep.
pub(super) async fn after_snapshot(snapshots: &Snapshots, name: &str) {
    let base = snapshots.base.clone();
    let manifests = match blocking(move || directory::list(&base)).await {
        Ok(listed) => listed,
        Err(error) => return tracing::error!(error, "old snapshots were not removed"),
    };
    let found: Vec<Saved> = manifests.iter().map(|one| saved(snapshots.node, one)).collect();
    if let Some(new) = found.iter().find(|one| one.offer.snapshot == name) {
        snapshots.notes.change(|kept| kept.receipts.add(new.clone())).await;
    }
    let (Some(keep), view) = (snapshots.keep, snapshots.log.state().view()) else { return };
    let old = rotated(view.placement(), &found, keep);
    for manifest in &manifests {
        if !old.iter().any(|old| old.offer.snapshot == manifest.name) {
            continue;
        }
        match snapshots.hook.may_delete(manifest, &snapshots.base).await {
            Some(veto) => {
                tracing::info!(snapshot = manifest.name, veto, "an old snapshot stays for now");
            }
            None => remove_old(snapshots, &manifest.name).await,
        }
    }
}

async fn remove_old(snapshots: &Snapshots, name: &str) {
    match remove(snapshots, snapshots.base.clone(), name).await {
        Ok(_) => tracing::info!("snapshot {name} was deleted: its ticks are in a newer one"),
        Err(error) => tracing::error!(error, "an old snapshot was not removed"),
    }
}
