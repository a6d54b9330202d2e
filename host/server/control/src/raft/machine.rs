//! The state machine: applies committed entries to the node's [`State`](crate::State), in order.
//!
//! The topology and the log have the same index. Entries that are internal to consensus only
//! advance it, and index 0, the first membership, stands for the empty topology. An entry that
//! cannot be applied ends this node's consensus. Skipping it would make the topologies of the nodes
//! differ.

use super::disk::Change;
use super::snapshot::{self, BLOCK_NAMES, SnapshotError, Split};
use super::store::LogStore;
use super::types::{
    Answer, Bytes, Entry, LogId, Payload, Snapshot, SnapshotMeta, StoredMembership, Types,
};
use crate::state::{Applier, State};
use core::ops::Range;
use core::sync::atomic::{AtomicBool, Ordering};
use futures_util::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use zepto_cluster::topology::Applied;
use zepto_core::limits::APPLY_BATCH_MAX;
use zepto_core::version::Version;

/// The only writer of the node's state.
pub(crate) struct Machine {
    /// Never locked. openraft requires the machine to be `Sync`, which an event sink is not.
    applier: Mutex<Applier>,
    state: Arc<State>,
    store: LogStore,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// Describes the snapshot in the file.
    snapshot: Option<SnapshotMeta>,
    /// Set while entries of an earlier incarnation are applied, whose events were sent then.
    replaying: Arc<AtomicBool>,
    /// See [`super::Compaction::from`].
    snapshots_from: Version,
}

/// A snapshot that is not stored yet.
pub(crate) struct Builder {
    store: LogStore,
    state: Arc<State>,
    meta: SnapshotMeta,
    /// The topology, encoded when the builder was made.
    split: Result<Split, SnapshotError>,
}

impl Machine {
    pub fn new(
        applier: Applier,
        store: LogStore,
        snapshot: Option<SnapshotMeta>,
        replaying: Arc<AtomicBool>,
    ) -> Self {
        let membership = StoredMembership::default();
        let state = Arc::clone(applier.state());
        let applier = Mutex::new(applier);
        Self {
            applier,
            state,
            store,
            applied: None,
            membership,
            snapshot,
            replaying,
            snapshots_from: Version::FIRST,
        }
    }

    pub fn with_snapshots_from(self, snapshots_from: Version) -> Self {
        Self { snapshots_from, ..self }
    }

    pub(super) fn applier(&mut self) -> &mut Applier {
        self.applier.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    fn step(&mut self, entry: &Entry) -> io::Result<Answer> {
        let index = entry.log_id.index;
        let answer = match &entry.payload {
            Payload::Normal(bytes) => {
                match self.applier().step(index, &bytes.0).map_err(io::Error::other)? {
                    Applied::Changed(_) => Answer::Changed,
                    Applied::Refused(refused) => Answer::Refused(refused),
                }
            }
            Payload::Blank | Payload::Membership(_) => {
                if index > 0 {
                    self.applier().pass(index).map_err(io::Error::other)?;
                }
                Answer::Passed
            }
        };
        if let Payload::Membership(membership) = &entry.payload {
            self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
        }
        self.applied = Some(entry.log_id);
        Ok(answer)
    }

    /// Publishes before it answers, so that a proposer finds its entry applied.
    fn publish(&mut self, answers: &mut Vec<(ApplyResponder<Types>, Answer)>) {
        if self.replaying.load(Ordering::Relaxed) {
            self.applier().forget_events();
        }
        self.applier().publish();
        for (responder, answer) in answers.drain(..) {
            responder.send(answer);
        }
    }

    fn builder(&self) -> Builder {
        let last_log_id = self.applied;
        let last_membership = self.membership.clone();
        Builder {
            store: self.store.clone(),
            state: Arc::clone(&self.state),
            meta: SnapshotMeta { last_log_id, last_membership },
            split: self.state.with_topology(snapshot::split),
        }
    }
}

/// Writes a snapshot to the file. First come the names that the file lacks, block by block, so that
/// entries need not wait for all of them.
async fn store_snapshot(
    store: &LogStore,
    meta: &SnapshotMeta,
    split: Result<Split, SnapshotError>,
    encode_names: impl Fn(Range<u32>) -> Result<Vec<u8>, SnapshotError>,
) -> io::Result<Bytes> {
    let Split { bytes, names } = split.map_err(io::Error::other)?;
    let mut stored = if names > 0 { store.disk().names().map_err(io::Error::other)? } else { 0 };
    while stored < names {
        let block = stored / BLOCK_NAMES;
        let first = block * BLOCK_NAMES;
        stored = names.min(first + BLOCK_NAMES);
        let block_names = encode_names(first..stored).map_err(io::Error::other)?;
        let count = stored - first;
        store.write(Change::Names { block, count, names: Bytes(block_names.into()) }).await?;
    }
    let bytes = Bytes(bytes.into());
    store.write(Change::Snapshot(meta.clone(), bytes.clone())).await?;
    Ok(bytes)
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        let mut answers = Vec::new();
        let mut steps = 0;
        while let Some(entry) = entries.next().await {
            let (entry, responder) = entry?;
            let answer = match self.step(&entry) {
                Ok(answer) => answer,
                Err(error) => {
                    // The entries before the bad one are committed, so they are published.
                    self.publish(&mut answers);
                    return Err(error);
                }
            };
            answers.extend(responder.map(|responder| (responder, answer)));
            steps += 1;
            if steps >= APPLY_BATCH_MAX {
                self.publish(&mut answers);
                steps = 0;
                tokio::task::yield_now().await;
            }
        }
        self.publish(&mut answers);
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        (force || self.state.version() >= self.snapshots_from).then(|| self.builder())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.builder()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: Bytes,
    ) -> Result<(), io::Error> {
        let topology = snapshot::decode(&data.0).map_err(io::Error::other)?;
        let index = topology.placement.index;
        let last = meta.last_log_id.map_or(0, |id| id.index);
        if index != last {
            return Err(io::Error::other(format!(
                "a snapshot of entry {last} has the topology of entry {index}"
            )));
        }
        // At the start, the snapshot comes from the file.
        if self.snapshot.as_ref() != Some(meta) {
            let split = snapshot::split(&topology);
            let names = |ids| snapshot::encode_names(&topology.symbols, ids);
            store_snapshot(&self.store, meta, split, names).await?;
            self.snapshot = Some(meta.clone());
        }
        self.applier().restore(topology).map_err(io::Error::other)?;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let found = self.store.disk().snapshot().map_err(io::Error::other)?;
        Ok(found.map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Bytes;

    /// openraft uses only the description of the result. To send the snapshot, it reads the file.
    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let names = |ids| {
            self.state.with_topology(|topology| snapshot::encode_names(&topology.symbols, ids))
        };
        let snapshot = store_snapshot(&self.store, &self.meta, self.split.clone(), names).await?;
        Ok(Snapshot { meta: self.meta.clone(), snapshot })
    }
}
