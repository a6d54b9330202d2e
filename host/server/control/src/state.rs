//! The topology that this node has applied, and its only writer.
//!
//! All threads read [`State`]: the view without a lock, names and placement under a short read lock
//! that is never on the path of a tick. Each state has one [`Applier`], owned by the loop that
//! receives entries. It publishes topology, view and position in this order, so a reader that sees
//! a position finds the rest at least as new. Meanwhile the view lags behind the topology, so
//! code that compares the two reads them with [`State::with_view`].

use crate::entry::{self, DecodeError};
use crate::watch;
use arc_swap::ArcSwap;
use core::fmt;
use core::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use core::time::Duration;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use zepto_cluster::topology::deploys::Deploys;
use zepto_cluster::topology::jobs::Jobs;
use zepto_cluster::topology::snapshots::Snapshots;
use zepto_cluster::topology::{Applied, Balancing, Event, Placement, Topology};
use zepto_cluster::view::View;
use zepto_core::lock::Lock;
use zepto_core::version::Version;

/// How far a log is applied: equal index means equal hash, on every node (C3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Index of the last applied entry; zero before the first.
    pub index: u64,
    /// Chain hash over all entries up to it.
    pub hash: u64,
}

impl Position {
    fn of(topology: &Topology) -> Self {
        Self { index: topology.placement.index, hash: topology.placement.hash }
    }
}

/// Receives index and events of each entry that changed something, in order, outside all locks, and
/// a view that includes the entry. It runs in the loop of the log, so it must not wait.
pub type EventSink = Box<dyn FnMut(u64, Vec<Event>, Arc<View>) + Send>;

/// Why an entry was not applied. Nothing changed. The caller must stop: if it continued, the
/// topology of this node would differ from the cluster's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// Not the next entry.
    #[error("expected entry {expected}, got entry {index}")]
    Gap {
        /// The next index.
        expected: u64,
        /// The index of the entry.
        index: u64,
    },
    /// The topology to restore is older than the applied one.
    #[error("the topology of entry {index} is older than the applied entry {applied}")]
    Backwards {
        /// The applied index.
        applied: u64,
        /// The index of the topology.
        index: u64,
    },
    /// The bytes are not an entry that this program knows.
    #[error("entry {index}: {error}")]
    Entry {
        /// Its index.
        index: u64,
        /// What is wrong with it.
        error: DecodeError,
    },
}

/// Why a wait ended before its index was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WaitError {
    /// The deadline passed. The log continues.
    #[error("entry {wanted} is not applied yet; the last applied entry is {applied}")]
    Deadline {
        /// The index that was waited for.
        wanted: u64,
        /// The index that is applied.
        applied: u64,
    },
    /// The loop that applies entries has ended. No further entry will be applied.
    #[error("entry {wanted} will not be applied: the log ended at entry {applied}")]
    Ended {
        /// The index that was waited for.
        wanted: u64,
        /// The index that is applied.
        applied: u64,
    },
}

/// Positions that a state remembers: one MiB.
const HISTORY_MAX: usize = 1 << 16;

/// The applied topology of this node. Shared by all threads.
pub struct State {
    topology: RwLock<Topology>,
    views: Arc<ArcSwap<View>>,
    /// The index of the view that matches the topology. It changes under the write lock.
    view_index: AtomicU64,
    view_readers: Mutex<Vec<Box<dyn Fn() + Send>>>,
    symbols: AtomicU32,
    position: watch::Receiver<Position>,
    /// The last positions that this process has reached, in order.
    history: Mutex<VecDeque<Position>>,
}

/// The only writer of a [`State`]. When it is dropped, all waits for an index end with an error.
pub struct Applier {
    state: Arc<State>,
    position: watch::Sender<Position>,
    events: EventSink,
    /// Events of entries that are applied and not published yet.
    pending: Vec<(u64, Vec<Event>)>,
    /// The last change of the placement, while the published view is older. The next view has this
    /// position, wherever its batch ends: clients take a higher index of any member for a change.
    changed: Option<Position>,
}

impl State {
    /// An empty state, before the first entry, and its writer.
    pub fn new(events: EventSink) -> (Arc<Self>, Applier) {
        let topology = Topology::empty();
        let view = View::compile(topology.placement.clone());
        let (sender, position) = watch::channel(Position::default());
        let state = Arc::new(Self {
            topology: RwLock::new(topology),
            views: Arc::new(ArcSwap::from_pointee(view)),
            view_index: AtomicU64::new(0),
            view_readers: Mutex::default(),
            symbols: AtomicU32::new(0),
            position,
            history: Mutex::default(),
        });
        let applier = Applier {
            state: Arc::clone(&state),
            position: sender,
            events,
            pending: Vec::new(),
            changed: None,
        };
        (state, applier)
    }

    /// How far the log is applied: index and hash of the same moment.
    pub fn position(&self) -> Position {
        *self.position.borrow()
    }

    /// Index of the last applied entry.
    pub fn index(&self) -> u64 {
        self.position().index
    }

    /// Chain hash over all applied entries.
    pub fn hash(&self) -> u64 {
        self.position().hash
    }

    /// The chain hash after an earlier entry, if this process has applied that one lately.
    pub fn hash_at(&self, index: u64) -> Option<u64> {
        let history = self.history.locked();
        Some(history[history.binary_search_by_key(&index, |at| at.index).ok()?].hash)
    }

    fn remember(&self, position: Position) {
        let mut history = self.history.locked();
        if history.len() == HISTORY_MAX {
            history.pop_front();
        }
        history.push_back(position);
    }

    /// The current view. Symbol names and refused entries publish no new view, so its index may be
    /// lower than that of the state. For a view that includes a certain entry, wait for the index
    /// of the entry with [`Self::wait_for`] first.
    pub fn view(&self) -> Arc<View> {
        self.views.load_full()
    }

    /// Calls `wake` after each new view, on the thread that applies the log. It must not block.
    pub fn on_view(&self, wake: impl Fn() + Send + 'static) {
        self.view_readers.locked().push(Box::new(wake));
    }

    /// The place where views are published, for an `arc_swap::Cache`.
    pub fn views(&self) -> &Arc<ArcSwap<View>> {
        &self.views
    }

    /// Reads the topology under its read lock. `read` must be short and must not use this state:
    /// with a writer waiting in between, that would be a deadlock.
    pub fn with_topology<R>(&self, read: impl FnOnce(&Topology) -> R) -> R {
        // A panic in `apply` ends the loop of the log and publishes nothing. Readers continue.
        read(&self.topology.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// As [`Self::with_topology`], and the view of the same entry, even if it is not published yet.
    pub fn with_view<R>(&self, read: impl FnOnce(&Topology) -> R) -> (Arc<View>, R) {
        self.with_topology(|topology| {
            let view = Some(self.view())
                .filter(|view| view.index() >= self.view_index.load(Ordering::Relaxed))
                .unwrap_or_else(|| Arc::new(View::compile(topology.placement.clone())));
            (view, read(topology))
        })
    }

    /// The view, [`Self::balancing`] and [`Self::jobs`] of one entry.
    pub fn view_with_jobs(&self) -> (Arc<View>, (Balancing, Arc<Jobs>)) {
        self.with_view(|topology| (topology.balancing, Arc::clone(&topology.jobs)))
    }

    /// The cluster version: the newest version that the programs of all members know.
    pub fn version(&self) -> Version {
        self.with_topology(|topology| topology.version)
    }

    /// Whether an operator has paused the balancing.
    pub fn balancing(&self) -> Balancing {
        self.with_topology(|topology| topology.balancing)
    }

    /// The jobs.
    pub fn jobs(&self) -> Arc<Jobs> {
        self.with_topology(|topology| Arc::clone(&topology.jobs))
    }

    /// The snapshots.
    pub fn snapshots(&self) -> Arc<Snapshots> {
        self.with_topology(|topology| Arc::clone(&topology.snapshots))
    }

    /// The deploys of plugins.
    pub fn deploys(&self) -> Arc<Deploys> {
        self.with_topology(|topology| Arc::clone(&topology.deploys))
    }

    /// The id of a symbol name.
    pub fn symbol_id(&self, name: &str) -> Option<u32> {
        self.with_topology(|topology| topology.symbols.id(name))
    }

    /// The name of a symbol id.
    pub fn symbol_name(&self, id: u32) -> Option<String> {
        self.with_topology(|topology| topology.symbols.name(id).map(str::to_owned))
    }

    /// Number of issued symbol ids. Every id below it is known here. Costs one atomic load.
    pub fn symbols_len(&self) -> u32 {
        self.symbols.load(Ordering::Acquire)
    }

    /// Waits until the entry with this index is applied, and returns the position reached.
    ///
    /// # Errors
    /// The deadline passed, or the log's loop has ended.
    pub async fn wait_for(&self, index: u64, deadline: Duration) -> Result<Position, WaitError> {
        let mut position = self.position.clone();
        let reached = async {
            loop {
                let now = *position.borrow();
                if now.index >= index {
                    return Ok(now);
                }
                position.wait().await?;
            }
        };
        match tokio::time::timeout(deadline, reached).await {
            Ok(Ok(position)) => Ok(position),
            Ok(Err(watch::Closed)) => {
                // Without this, a loop around `wait_for` would block its thread and could not be
                // stopped.
                tokio::task::yield_now().await;
                Err(WaitError::Ended { wanted: index, applied: self.index() })
            }
            Err(_) => Err(WaitError::Deadline { wanted: index, applied: self.index() }),
        }
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State").field("position", &self.position()).finish_non_exhaustive()
    }
}

impl Applier {
    /// Applies the next entry and publishes it.
    ///
    /// # Errors
    /// The entry is not the next one, or not valid. Nothing changed.
    pub fn apply_entry(&mut self, index: u64, bytes: &[u8]) -> Result<Applied, ApplyError> {
        let applied = self.step(index, bytes)?;
        self.publish();
        Ok(applied)
    }

    /// The state it writes.
    pub fn state(&self) -> &Arc<State> {
        &self.state
    }

    /// Applies an entry without publishing it: a batch compiles one view, in [`Self::publish`].
    pub(crate) fn step(&mut self, index: u64, bytes: &[u8]) -> Result<Applied, ApplyError> {
        let command = entry::decode(bytes).map_err(|error| ApplyError::Entry { index, error })?;
        let (applied, position) = {
            let topology = &self.state.topology;
            let mut topology = topology.write().unwrap_or_else(PoisonError::into_inner);
            let expected = topology.placement.index + 1;
            if index != expected {
                return Err(ApplyError::Gap { expected, index });
            }
            let was_blank = topology.placement.is_blank;
            let applied = topology.apply(index, entry::digest(bytes), &command);
            let position = Position::of(&topology);
            let ends_blank = was_blank && !topology.placement.is_blank;
            let changes_view = ends_blank || !command.leaves_placement();
            if changes_view && matches!(applied, Applied::Changed(_)) {
                self.changed = Some(position);
                self.state.view_index.store(index, Ordering::Relaxed);
            }
            (applied, position)
        };
        self.state.remember(position);
        if let Applied::Changed(events) = &applied
            && !events.is_empty()
        {
            self.pending.push((index, events.clone()));
        }
        Ok(applied)
    }

    /// Advances past the next entry, which is internal to consensus.
    pub(crate) fn pass(&mut self, index: u64) -> Result<(), ApplyError> {
        let topology = &self.state.topology;
        let mut topology = topology.write().unwrap_or_else(PoisonError::into_inner);
        let expected = topology.placement.index + 1;
        if index != expected {
            return Err(ApplyError::Gap { expected, index });
        }
        topology.pass(index);
        self.state.remember(Position::of(&topology));
        Ok(())
    }

    /// Replaces the topology by one from a snapshot, and publishes it. The events of the entries
    /// between them are not sent on this node.
    pub(crate) fn restore(&mut self, restored: Topology) -> Result<(), ApplyError> {
        self.publish();
        {
            let topology = &self.state.topology;
            let mut topology = topology.write().unwrap_or_else(PoisonError::into_inner);
            let applied = topology.placement.index;
            let index = restored.placement.index;
            if index < applied {
                return Err(ApplyError::Backwards { applied, index });
            }
            self.changed = Some(Position::of(&restored));
            self.state.view_index.store(index, Ordering::Relaxed);
            self.state.remember(Position::of(&restored));
            *topology = restored;
        }
        self.publish();
        Ok(())
    }

    /// Publishes all applied entries: view, then position, then events.
    pub(crate) fn publish(&mut self) {
        self.publish_state();
        for (index, events) in self.pending.drain(..) {
            (self.events)(index, events, self.state.view());
        }
    }

    /// Drops the events of unpublished entries, which an earlier incarnation has sent.
    pub(crate) fn forget_events(&mut self) {
        self.pending.clear();
    }

    /// The applied position, published or not.
    #[cfg(test)]
    pub(crate) fn position(&self) -> Position {
        self.state.with_topology(Position::of)
    }

    fn publish_state(&mut self) {
        let changed = self.changed.take();
        let (position, symbols, placement) = self.state.with_topology(|topology| {
            let at =
                |Position { index, hash }| Placement { index, hash, ..topology.placement.clone() };
            (Position::of(topology), topology.symbols.len(), changed.map(at))
        });
        if let Some(placement) = placement {
            self.state.views.store(Arc::new(View::compile(placement)));
            self.state.view_readers.locked().iter().for_each(|wake| wake());
        }
        self.state.symbols.store(symbols, Ordering::Release);
        self.position.replace(position);
    }
}

impl fmt::Debug for Applier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Applier").field("state", &self.state).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
