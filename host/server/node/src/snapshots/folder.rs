//! This node's folder of snapshots: what is in it, and what should be.

use super::Snapshots;
use super::part::blocking;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use zepto_cluster::recovery::files::{Folder, Offer, Receipts, Saved};
use zepto_core::NodeId;
use zepto_core::lock::Lock;
use zepto_snapshot::SnapshotError;
use zepto_snapshot::directory::{self, Survey};
use zepto_snapshot::manifest::Manifest;

/// The file in the data directory that stores [`Kept`].
const FILE: &str = "snapshots.json";

/// What a node keeps in its data directory about its snapshots.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Kept {
    /// When it first ran with scheduled snapshots: milliseconds since 1970, UTC.
    pub scheduled_since_ms: Option<u64>,
    /// Log index of the first stop snapshot written by a release that rotates stop snapshots.
    pub rotating_since: Option<u64>,
    pub receipts: Receipts,
}

/// [`Kept`] and its file.
pub(super) struct Notes {
    path: PathBuf,
    /// Changed only through [`Self::change`].
    pub kept: Mutex<Kept>,
    /// Held while the file is written, so that readers do not wait for the disk.
    writing: Mutex<()>,
    /// Snapshots whose files the system has just refused to read, and why.
    pub unreadable: Mutex<BTreeMap<String, String>>,
}

impl Notes {
    /// Reads the file. Without it, a folder that is not there looks like an empty one.
    pub fn open(data_dir: &Path) -> Arc<Self> {
        let path = data_dir.join(FILE);
        let read = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        let kept = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(%error, file = %path.display(), "the list of snapshots is not used");
            }
            Kept::default()
        });
        Arc::new(Self {
            path,
            kept: Mutex::new(kept),
            writing: Mutex::default(),
            unreadable: Mutex::default(),
        })
    }

    /// Changes what is kept, and writes the file.
    pub async fn change<T>(self: &Arc<Self>, change: impl FnOnce(&mut Kept) -> T) -> T {
        let changed = change(&mut self.kept.locked());
        let notes = Arc::clone(self);
        let written = tokio::task::spawn_blocking(move || notes.write()).await;
        if let Err(error) = written.unwrap_or_else(|error| Err(error.into())) {
            let file = self.path.display();
            tracing::warn!(%error, %file, "the list of snapshots is not kept");
        }
        changed
    }

    fn write(&self) -> io::Result<()> {
        let _turn = self.writing.locked();
        let bytes = serde_json::to_vec(&*self.kept.locked())?;
        let draft = self.path.with_extension("new");
        let mut file = zepto_private::create(&draft)?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        fs::rename(&draft, &self.path)?;
        self.path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
    }
}

/// A snapshot in the folder of a node, without the positions of feeds.
pub(super) fn saved(node: NodeId, manifest: &Manifest) -> Saved {
    let offer = Offer {
        node,
        snapshot: manifest.name.clone(),
        cluster: u128::from_str_radix(&manifest.cluster, 16).unwrap_or_default(),
        index: manifest.index,
        cut_ms: manifest.cut_ms,
        stop: manifest.stop.clone(),
        partitions: manifest.here().flat_map(|part| part.partitions.iter()).collect(),
        of: manifest.partitions,
    };
    let Manifest { ticks, scheduled: is_scheduled, writer, .. } = *manifest;
    Saved { offer, ticks, is_scheduled, writer, absence: None }
}

/// A name for the folder of a hidden snapshot, by which its cluster recognises it.
pub(super) fn name_for(cluster: u128, random: u64) -> String {
    format!("{:08x}{:08x}", cluster as u32, random as u32)
}

/// Whether a cluster has given the folder of a hidden snapshot its name.
pub(super) fn is_named_by(cluster: u128, name: &str) -> bool {
    name.starts_with(&name_for(cluster, 0)[..8])
}

/// Makes the snapshots of a node's stops visible that are complete and still hidden.
fn publish_stops(base: &Path, cluster: u128, node: NodeId) -> Result<(), SnapshotError> {
    for name in directory::unfinished(base)? {
        let found = match Manifest::read(&directory::partial(base, &name)) {
            Ok(manifest) => saved(node, &manifest),
            Err(error @ SnapshotError::File { .. }) => return Err(error),
            Err(_) => continue,
        };
        if found.offer.cluster == cluster && found.writer.is_some_and(|one| one.node == node) {
            directory::publish(base, &name)?;
        }
    }
    Ok(())
}

impl Snapshots {
    /// What this node tells the leader about its folder.
    pub(super) async fn folder(&self) -> Folder {
        let base = self.base.clone();
        let cluster = self.cluster;
        let node = self.node;
        let surveyed = blocking(move || {
            let published = publish_stops(&base, cluster, node);
            Ok((directory::survey(&base)?.unwrap_or_default(), published.err()))
        });
        let (Survey { manifests, unreadable }, error) = match surveyed.await {
            Ok((survey, error)) => (survey, error.map(|error| error.to_string())),
            Err(why) => (Survey::default(), Some(why.to_string())),
        };
        let is_refused = |error: &SnapshotError| matches!(error, SnapshotError::File { .. });
        let refused = unreadable.iter().find(|(_, error)| is_refused(error));
        let error = error.or_else(|| refused.map(|(_, error)| error.to_string()));
        let found = |manifest: Manifest| {
            let mut saved = saved(node, &manifest);
            saved.absence = self.notes.unreadable.locked().get(&manifest.name).cloned();
            saved
        };
        let absence = |name: &str| match unreadable.iter().find(|(other, _)| other == name) {
            // A damaged snapshot counts as present: the attempt to send it reports the damage.
            Some((_, error)) if !is_refused(error) => None,
            _ => error.clone().or_else(|| Some(self.not_there(name))),
        };
        let found = manifests.into_iter().map(found).collect();
        let folder = self.notes.kept.locked().receipts.folder(found, absence);
        Folder { saves: self.saves(), error, ..folder }
    }

    /// Says that the folder lacks a snapshot.
    pub(super) fn not_there(&self, name: &str) -> String {
        format!("{} is not there", self.base.join(name).display())
    }
}
