//! Deletes snapshots: those that an operator names, and those whose ticks the log shows to be in
//! newer ones ([`zepto_core::controllers::files`]).

use super::folder::saved;
use super::part::blocking;
use crate::refusal::refused;
use crate::service::{Joined, Service};
use std::path::PathBuf;
use zepto_control::ControlLog;
use zepto_core::Refusal;
use zepto_core::controllers::files::{Saved, replaced, rotated};
use zepto_protocol::message::SnapshotAnswer;
use zepto_rpc::Failure;
use zepto_snapshot::directory;

/// Removes a snapshot from a folder. Returns whether it was there.
async fn remove(joined: &Joined, base: PathBuf, name: &str) -> Result<bool, String> {
    let (notes, owned) = (&joined.snapshots.notes, name.to_owned());
    // A receipt without its snapshot would make the next return wait for it.
    let is_noted = notes.kept().receipts.saved.iter().any(|one| one.offer.snapshot == name);
    if is_noted {
        notes.change(|kept| kept.receipts.remove(name)).await;
    }
    Ok(blocking(move || directory::remove(&base, &owned)).await? || is_noted)
}

/// Removes a snapshot that an operator has named from this node's folders.
pub(super) async fn delete(joined: &Joined, name: String) -> Result<SnapshotAnswer, Failure> {
    if !directory::is_valid_name(&name) {
        return Err(refused(Refusal::Malformed, &format!("{name:?} is no snapshot")));
    }
    let state = joined.log.state();
    let (view, known) = (state.view(), state.snapshots().unwrap_or_default());
    let mut parts = view.placement().returns.parts.iter().filter(|part| !part.has_failed());
    if parts.any(|part| part.source.snapshot == name) {
        let text = format!(
            "ticks are returning from snapshot {name}; wait for them, or give them up with \
             `zepto-host snapshot cancel-return`"
        );
        return Err(refused(Refusal::Malformed, &text));
    }
    let mut is_removed = false;
    for base in joined.snapshots.accepted_bases(&known) {
        is_removed |= remove(joined, base, &name).await.map_err(Failure::Unknown)?;
    }
    Ok(SnapshotAnswer::Deleted(is_removed))
}

/// Removes the snapshots of earlier stops whose ticks have returned from later ones.
pub(super) async fn after_return(joined: &Joined) {
    let snapshots = &joined.snapshots;
    let saved = snapshots.folder(joined.cluster, joined.node, false).await.saved;
    let view = joined.log.state().view();
    for old in replaced(view.placement(), &saved) {
        remove_old(joined, &old.offer.snapshot).await;
    }
}

/// Notes a snapshot that has just become complete, and removes the oldest ones that the cluster has
/// made by itself, beyond the number to keep.
pub(super) async fn after_snapshot(service: &Service, joined: &Joined, name: &str) {
    let (snapshots, base) = (&joined.snapshots, joined.snapshots.base.clone());
    let manifests = match blocking(move || directory::list(&base)).await {
        Ok(listed) => listed,
        Err(error) => return tracing::error!(error, "old snapshots were not removed"),
    };
    let found: Vec<Saved> = manifests.iter().map(|one| saved(joined.node, one)).collect();
    if let Some(new) = found.iter().find(|one| one.offer.snapshot == name) {
        snapshots.notes.change(|kept| kept.receipts.add(new.clone())).await;
    }
    let (Some(keep), view) = (snapshots.keep, joined.log.state().view()) else { return };
    let old = rotated(view.placement(), &found, keep);
    for manifest in &manifests {
        if !old.iter().any(|old| old.offer.snapshot == manifest.name) {
            continue;
        }
        match service.may_delete(manifest, &snapshots.base).await {
            Some(veto) => {
                tracing::info!(snapshot = manifest.name, veto, "an old snapshot stays for now");
            }
            None => remove_old(joined, &manifest.name).await,
        }
    }
}

async fn remove_old(joined: &Joined, name: &str) {
    match remove(joined, joined.snapshots.base.clone(), name).await {
        Ok(_) => tracing::info!("snapshot {name} was deleted: its ticks are in a newer one"),
        Err(error) => tracing::error!(error, "an old snapshot was not removed"),
    }
}
