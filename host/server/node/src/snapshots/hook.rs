//! Asks the plugins with snapshot hooks whether a snapshot may begin or be restored, and tells them
//! which files this node has written, and how the snapshot has ended.

use super::kept::Kept;
use super::part::Work;
use super::veto;
use crate::service::refusal::refused;
use futures_util::future::join_all;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use zepto_abi::plugin::{
    EV_SNAP_ABORT, EV_SNAP_BEGIN, EV_SNAP_COMMIT, EV_SNAP_DELETE, EV_SNAP_PREPARED,
    EV_SNAP_RESTORE, KIND_SNAPSHOT, PluginStatus,
};
use zepto_cluster::topology::snapshots::{Snapshot, Stage};
use zepto_core::Refusal;
use zepto_message::{Snap, SnapDetails, SnapFile, SnapFiles, SnapKept, VetoAnswer};
use zepto_plugin::manager::{Handle, NoReply};
use zepto_plugin::plugins::Plugins;
use zepto_plugin::runner::Delivery;
use zepto_plugin::vet::vet_veto;
use zepto_rpc::HandlerError;
use zepto_snapshot::directory::{self, label_of};
use zepto_snapshot::manifest::{self, FileEntry, Manifest};

/// Most files in a message, which then has about 400 KiB. By default, a plugin gets up to 4 MiB.
const FILES_MAX: usize = 4096;

fn uri_of(base: &Path, name: &str) -> String {
    format!("file://{}", base.join(name).display())
}

/// A snapshot, as far as the log knows it.
fn describe<'a>(snapshot: &'a Snapshot, uri: &'a str) -> (Snap<'a>, SnapDetails<'a>) {
    let snapshot_id = snapshot.id.0;
    let asked_by = snapshot.asked_by.as_str();
    let label = label_of(&snapshot.name);
    let snap = Snap { snapshot_id, index: snapshot_id, uri, label, ..Snap::default() };
    let cut_ns = snapshot.begun_ms * 1_000_000;
    let details = SnapDetails { cut_ns, asked_by, why: "" };
    match &snapshot.stage {
        Stage::Preparing => (snap, details),
        Stage::Writing(cut) => {
            let details = SnapDetails { cut_ns: cut.at_ms * 1_000_000, ..details };
            (Snap { index: cut.index, ..snap }, details)
        }
        Stage::Complete { cut_ms, ticks, bytes, .. } => {
            let details = SnapDetails { cut_ns: cut_ms * 1_000_000, ..details };
            (Snap { ticks: *ticks, bytes: *bytes, ..snap }, details)
        }
        Stage::Aborted { why, .. } => (snap, SnapDetails { why, ..details }),
    }
}

/// The message about a snapshot of which this node has written files into a directory.
fn with_files(snapshot: &Snapshot, base: &Path, directory: &Path, files: &[FileEntry]) -> Vec<u8> {
    let uri = uri_of(base, &snapshot.name);
    let directory = directory.display().to_string();
    let (snap, details) = describe(snapshot, &uri);
    if files.is_empty() {
        return snap.write_with(&details);
    }
    snap.write_all(&details, &listed(&directory, files.iter(), FILES_MAX))
}

/// The first files of a directory, and the number of all.
fn listed<'a>(
    directory: &'a str,
    files: impl Iterator<Item = &'a FileEntry> + Clone,
    most: usize,
) -> SnapFiles<'a> {
    let count = files.clone().count() as u32;
    let files = files.take(most).map(|file| SnapFile {
        path: &file.path,
        checksum: &file.checksum,
        bytes: file.bytes,
    });
    SnapFiles { directory, manifest: manifest::FILE, files: files.collect(), count }
}

/// A snapshot as its manifest describes it. The log may not know it.
fn of_manifest<'a>(manifest: &'a Manifest, uri: &'a str) -> (Snap<'a>, SnapDetails<'a>) {
    let snap = Snap {
        snapshot_id: 0,
        index: manifest.index,
        ticks: manifest.ticks,
        bytes: manifest.bytes(),
        uri,
        label: label_of(&manifest.name),
    };
    (snap, SnapDetails { cut_ns: manifest.cut_ms * 1_000_000, ..SnapDetails::default() })
}

/// The body of `EV_SNAP_KEPT` for the snapshot in a directory, with the files of `node` first, and
/// with as many of them as fit into `most_bytes`.
///
/// # Errors
/// The file of the manifest cannot be found.
pub fn kept_message(
    manifest: &Manifest,
    directory: &Path,
    node: &str,
    most_bytes: u64,
) -> std::io::Result<Vec<u8>> {
    let manifest_bytes = directory.join(manifest::FILE).metadata()?.len();
    let kept = SnapKept { name: &manifest.name, folder: &manifest.folder, manifest_bytes };
    let directory = directory.display().to_string();
    let uri = format!("file://{directory}");
    let (snap, details) = of_manifest(manifest, &uri);
    let (own, others): (Vec<_>, Vec<_>) = manifest.here().partition(|part| part.node == node);
    // Another node that shares the folder begins with the first of its files.
    let others = others.iter().flat_map(|part| part.files.iter().rev());
    let files = own.iter().flat_map(|part| &part.files).chain(others);
    let mut most = files.clone().count();
    loop {
        let message = snap.write_kept(&details, &listed(&directory, files.clone(), most), &kept);
        if message.len() as u64 <= most_bytes || most == 0 {
            return Ok(message);
        }
        most = most * 3 / 4;
    }
}

/// A plugin with snapshot hooks.
pub(super) struct Hook {
    pub name: String,
    pub handle: Handle,
    pub kept: Kept,
}

impl Hook {
    /// Asks a question. Returns the veto.
    async fn veto(&self, question: Delivery) -> Option<String> {
        let name = &self.name;
        match self.handle.ask(question).await {
            Ok(_) | Err(NoReply::Unsupported(_)) => None,
            Err(NoReply::Refused { why, bytes, .. }) => {
                let answer = vet_veto(&bytes).unwrap_or_else(|error| {
                    tracing::warn!(plugin = name, %error, "the veto has no valid time");
                    VetoAnswer::default()
                });
                Some(veto::text(name, answer.again_ns, &why))
            }
            Err(other) => {
                // A plugin that does not work must not prevent snapshots.
                tracing::warn!(plugin = name, error = %other, "the snapshot hook did not answer");
                None
            }
        }
    }
}

/// All plugins of the node that have snapshot hooks.
pub(super) struct Hooks {
    pub all: Vec<Arc<Hook>>,
    has_told_stop: AtomicBool,
}

impl Hooks {
    pub(super) fn among(plugins: Option<&Arc<Plugins>>) -> Self {
        let all = plugins.into_iter().flat_map(|plugins| plugins.all_of_kind(KIND_SNAPSHOT));
        let all = all.map(|(name, handle)| {
            Arc::new(Hook { name: name.to_owned(), handle: handle.clone(), kept: Kept::default() })
        });
        Self { all: all.collect(), has_told_stop: AtomicBool::new(false) }
    }

    /// Makes all hooks list the folders again, because the complete snapshots have changed.
    pub(super) fn look_again(&self) {
        self.all.iter().for_each(|hook| hook.kept.look_again());
    }

    /// Asks whether a snapshot may begin. Returns the veto.
    pub(super) async fn may_begin(&self, snapshot: &Snapshot, base: &Path) -> Option<String> {
        let uri = uri_of(base, &snapshot.name);
        let (snap, details) = describe(snapshot, &uri);
        self.veto(EV_SNAP_BEGIN, snap.write_with(&details)).await
    }

    /// Asks whether the ticks of a snapshot may be restored.
    ///
    /// # Errors
    /// The veto.
    pub(super) async fn may_restore(
        &self,
        name: &str,
        path: &str,
        ticks: u64,
        bytes: u64,
    ) -> Result<(), HandlerError> {
        let uri = format!("file://{path}");
        let snap = Snap { ticks, bytes, uri: &uri, label: label_of(name), ..Snap::default() };
        match self.veto(EV_SNAP_RESTORE, snap.write()).await {
            None => Ok(()),
            Some(veto) => Err(refused(Refusal::Malformed, &veto)),
        }
    }

    /// Asks whether an old snapshot may be deleted. Returns the veto.
    pub(super) async fn may_delete(&self, manifest: &Manifest, base: &Path) -> Option<String> {
        let uri = uri_of(base, &manifest.name);
        let (snap, details) = of_manifest(manifest, &uri);
        self.veto(EV_SNAP_DELETE, snap.write_with(&details)).await
    }

    /// Asks all hooks at once. Returns the first veto.
    async fn veto(&self, event: u32, snap: Vec<u8>) -> Option<String> {
        let asked = self.all.iter().map(|hook| hook.veto(Delivery::question(event, snap.clone())));
        join_all(asked).await.into_iter().flatten().next()
    }

    /// Tells the hooks that this node has written its part, which is still hidden.
    pub(super) async fn tell_prepared(&self, snapshot: &Snapshot, work: &Work, node: &str) {
        let hidden = directory::partial(&work.base, &work.name);
        let snap = with_files(snapshot, &work.base, &hidden, &work.part(node).files);
        self.tell(EV_SNAP_PREPARED, PluginStatus::Ok, snap).await;
    }

    /// Tells the hooks how a snapshot has ended.
    pub(super) async fn tell_end(&self, snapshot: &Snapshot, work: &Work, node: &str) {
        let (event, status, files) = match &snapshot.stage {
            Stage::Complete { .. } => (EV_SNAP_COMMIT, PluginStatus::Ok, work.part(node).files),
            _ => (EV_SNAP_ABORT, PluginStatus::Canceled, Vec::new()),
        };
        let visible = work.base.join(&work.name);
        self.tell(event, status, with_files(snapshot, &work.base, &visible, &files)).await;
    }

    /// Tells the hooks that this node has written the snapshot of its stop, and whether it is
    /// visible.
    pub(super) async fn tell_stop(&self, manifest: &Manifest, base: &Path, is_visible: bool) {
        let (event, directory) = if is_visible {
            (EV_SNAP_COMMIT, base.join(&manifest.name))
        } else {
            (EV_SNAP_PREPARED, directory::partial(base, &manifest.name))
        };
        let uri = uri_of(base, &manifest.name);
        let directory = directory.display().to_string();
        let (snap, details) = of_manifest(manifest, &uri);
        let files = listed(&directory, manifest.parts.iter().flat_map(|p| &p.files), FILES_MAX);
        self.has_told_stop.store(true, Ordering::Release);
        self.tell(event, PluginStatus::Ok, snap.write_all(&details, &files)).await;
    }

    /// Whether the hooks have heard of the snapshot of a stop.
    pub(super) fn has_told_stop(&self) -> bool {
        self.has_told_stop.load(Ordering::Acquire)
    }

    async fn tell(&self, event: u32, status: PluginStatus, snap: Vec<u8>) {
        let event = Delivery::notice(event, 0, status.code(), snap);
        join_all(self.all.iter().map(|hook| hook.handle.notify(event.clone()))).await;
    }
}
