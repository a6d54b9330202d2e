//! One attempt to send a part: checks its files, then sends their ticks.

use crate::log::wait;
use crate::snapshots::Snapshots;
use core::time::Duration;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use zepto_client::sending::{Gauges, SendError};
use zepto_client::{Client, ClientOptions};
use zepto_cluster::topology::deletions::Selector;
use zepto_control::ControlLog;
use zepto_core::lock::Lock;
use zepto_core::partitions::Partitions;
use zepto_core::{ProducerId, Refusal};
use zepto_load::restore::tables::{Naming, NamingError};
use zepto_load::restore::{Restore, RestoreError, Restored};
use zepto_rpc::HandlerError;
use zepto_snapshot::manifest::{Manifest, Source};
use zepto_snapshot::read::Selection;
use zepto_snapshot::{SnapshotError, verify};

/// Time to connect to this node's cluster.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// Time for the tables to get their names. A new cluster may first have to raise its version.
const NAME_WITHIN: Duration = Duration::from_mins(1);
/// Longest time between two checks whether the ticks are still wanted.
const POLL_EVERY: Duration = Duration::from_millis(100);

/// Why an attempt has not sent all ticks.
pub(super) enum Obstacle {
    /// These partitions can never be sent from these files, for this reason.
    Failed(Partitions, String),
    /// The files cannot be read just now.
    Folder(String),
    /// A node has no room for the ticks, in its memory or on its disk.
    Memory,
    /// The cluster has not taken the ticks for another reason.
    Cluster(String),
    /// The node stops, or the part has changed.
    Stopped,
}

/// The files of a part, which are intact.
pub(super) struct Checked {
    pub manifest: Manifest,
    sources: Vec<Source>,
}

/// An attempt to send some partitions of a snapshot in this node's folder.
pub(super) struct Attempt<'a> {
    pub snapshots: &'a Snapshots,
    pub snapshot: &'a str,
    pub partitions: &'a Partitions,
}

impl Attempt<'_> {
    /// Compares the files with their checksums, and asks the snapshot hook.
    pub async fn check(&self) -> Result<Checked, Obstacle> {
        let snapshots = self.snapshots;
        let directory = snapshots.base.join(self.snapshot);
        let partitions = self.partitions.clone();
        let path = directory.display().to_string();
        let checked = tokio::task::spawn_blocking(move || check(&directory, &partitions)).await;
        let checked = checked.unwrap_or_else(|error| Err(Obstacle::Folder(error.to_string())));
        match &checked {
            Err(Obstacle::Folder(why)) => {
                snapshots.notes.unreadable.locked().insert(self.snapshot.to_owned(), why.clone())
            }
            _ => snapshots.notes.unreadable.locked().remove(self.snapshot),
        };
        let checked = checked?;
        if self.deleted_since(&checked.manifest).is_none() {
            let why = format!(
                "it may have ticks that were deleted long ago; `zepto-host snapshot restore \
                 {path}` brings back all of them"
            );
            return Err(Obstacle::Failed(self.partitions.clone(), why));
        }
        let manifest = &checked.manifest;
        match snapshots
            .hooks
            .may_restore(self.snapshot, &path, manifest.ticks, manifest.bytes())
            .await
        {
            Err(HandlerError::Refused(_, why)) => {
                Err(Obstacle::Failed(self.partitions.clone(), why))
            }
            _ => Ok(checked),
        }
    }

    /// The ticks that were deleted after a snapshot; `None` if the log has forgotten some of them.
    fn deleted_since(&self, manifest: &Manifest) -> Option<Vec<Selector>> {
        if manifest.cluster != format!("{:032x}", self.snapshots.cluster) {
            return Some(Vec::new());
        }
        let view = self.snapshots.log.state().view();
        let deletions = &view.placement().deletions;
        let later = deletions.after(manifest.index).map(|(_, deletion)| deletion.selector.clone());
        (manifest.index >= deletions.forgotten).then(|| later.collect())
    }

    /// Sends the ticks while `is_wanted`, and returns their number. It sends them all under a
    /// producer id, and owners leave out those that they have.
    pub async fn send(
        &self,
        checked: &Checked,
        producer: ProducerId,
        is_wanted: impl Fn() -> bool,
    ) -> Result<u64, Obstacle> {
        let snapshots = self.snapshots;
        let state = self.snapshots.log.state();
        let cluster = |error: &dyn ToString| Obstacle::Cluster(error.to_string());
        let name = "restore".into();
        let secret = snapshots.secret.clone();
        let options = ClientOptions { name, secret, ..ClientOptions::new([&snapshots.address]) };
        let client = Client::connect(options, CONNECT_WITHIN).await.map_err(|e| cluster(&e))?;
        match name_tables(&client.within(NAME_WITHIN), &checked.manifest).await {
            Ok(()) => {}
            Err(NamingError::Cluster(error)) => {
                return Err(cluster(&error));
            }
            // Nobody is there to choose, and the ticks matter more than their names.
            Err(error) => tracing::warn!(%error, "ticks return without the names of their tables"),
        }
        let restore =
            Restore::new(&checked.manifest, checked.sources.clone(), Selection::default());
        let restore = restore.without(self.deleted_since(&checked.manifest).unwrap_or_default());
        restore.keep_losses(&client.within(NAME_WITHIN)).await.map_err(|e| cluster(&e))?;
        let gauges = Arc::new(Gauges::default());
        *snapshots.sending.locked() = Some(Arc::clone(&gauges));
        let inside = Arc::clone(&gauges);
        let mut sending =
            tokio::task::spawn_blocking(move || restore.run_as(&client, producer, &inside));
        let sent = loop {
            let index = state.index();
            if !is_wanted() || snapshots.is_stopping.load(Ordering::Acquire) {
                gauges.stop();
            }
            tokio::select! {
                sent = &mut sending => break sent,
                () = wait::for_change(state, index, POLL_EVERY) => {}
            }
        };
        *snapshots.sending.locked() = None;
        let Restored { account, ticks, end, .. } = sent.map_err(|error| cluster(&error))?;
        match (end, account.refused.keys().next()) {
            (Ok(()), None) => Ok(ticks),
            (Err(RestoreError::Send(SendError::Stopped)), _) => Err(Obstacle::Stopped),
            _ if account.refused.contains_key(&Refusal::Overloaded) => Err(Obstacle::Memory),
            // The next check tells whether the file is damaged.
            (Err(RestoreError::Snapshot(error)), _) => Err(Obstacle::Folder(error.to_string())),
            (_, Some(refusal)) => Err(cluster(refusal)),
            (Err(error), None) => Err(cluster(&error)),
        }
    }
}

fn check(directory: &Path, partitions: &Partitions) -> Result<Checked, Obstacle> {
    let obstacle = |error: SnapshotError, partitions: &Partitions| {
        match (error, directory.try_exists()) {
            // A folder that has gone away makes every file look missing.
            (_, Ok(false)) => Obstacle::Folder(format!("{} is not there", directory.display())),
            (error @ SnapshotError::File { .. }, _) | (error, Err(_)) => {
                Obstacle::Folder(error.to_string())
            }
            (error, Ok(true)) => Obstacle::Failed(partitions.clone(), error.to_string()),
        }
    };
    let manifest = Manifest::read(directory).map_err(|error| obstacle(error, partitions))?;
    let sources = manifest.sources(directory, |partition| partitions.contains(partition));
    let missing =
        partitions.without(&sources.iter().flat_map(|one| one.partitions.iter()).collect());
    if !missing.is_empty() {
        let why = format!("{} lacks the partitions that it had", directory.display());
        return Err(Obstacle::Failed(missing, why));
    }
    for source in &sources {
        verify::check(source).map_err(|error| obstacle(error, &source.partitions))?;
    }
    Ok(Checked { manifest, sources })
}

async fn name_tables(client: &Client, manifest: &Manifest) -> Result<(), NamingError> {
    Ok(Naming::compare(client, &manifest.tables).await?.define(client).await?)
}
