//! Lets a sync notice that acknowledged ticks were lost before it.
//!
//! Say that a producer has a tick acknowledged, and then all copies lose power before they sync it.
//! A later sync finds all disks in order. Only the client knows that the tick is from before the
//! loss, so it remembers the view in which its oldest unsynced tick was acknowledged.

use crate::connection::placement::NodeChange;
use crate::{ClientError, Durability};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use zepto_cluster::topology::Placement;
use zepto_core::lock::Lock;

/// Sentinel for a view index: no tick waits for a sync.
const NO_TICK: u64 = u64::MAX;

/// What the producers of one client have had acknowledged since its last sync. All numbers are
/// indexes of views.
pub(crate) struct Unsynced {
    /// The view in which the oldest unsynced tick was acknowledged.
    oldest: AtomicU64,
    /// Like `oldest`, but only for ticks sent with [`Durability::Memory`].
    oldest_in_memory: AtomicU64,
    /// The last view that lacked an owner of the view before it.
    owner_gone: AtomicU64,
    /// What each running sync has taken out of `oldest` and `oldest_in_memory`.
    running: Mutex<Vec<Oldest>>,
}

/// The views in which the first of some ticks were acknowledged.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Oldest {
    of_all: u64,
    in_memory: u64,
}

impl Oldest {
    const NONE: Self = Self { of_all: NO_TICK, in_memory: NO_TICK };

    fn with(self, other: Self) -> Self {
        Self {
            of_all: self.of_all.min(other.of_all),
            in_memory: self.in_memory.min(other.in_memory),
        }
    }
}

/// The ticks that a running sync covers. If this is dropped without [`Self::check`], the next sync
/// covers them.
pub(super) struct Syncing<'a> {
    unsynced: &'a Unsynced,
    taken: Oldest,
    /// `taken`, and the ticks of the syncs that ran when this one began: those may never finish.
    covered: Oldest,
    is_checked: bool,
}

impl Unsynced {
    pub fn new() -> Self {
        Self {
            oldest: NO_TICK.into(),
            oldest_in_memory: NO_TICK.into(),
            owner_gone: 0.into(),
            running: Mutex::default(),
        }
    }

    /// Notes that an owner of a view has acknowledged ticks.
    #[inline]
    pub fn add(&self, level: Durability, view_index: u64) {
        if level < Durability::Synced {
            lower(&self.oldest, view_index);
        }
        if level == Durability::Memory {
            lower(&self.oldest_in_memory, view_index);
        }
    }

    /// Notes whether an owner has gone. Must be called before the new placement is published.
    pub fn follow(&self, old: &Placement, new: &Placement) {
        let mut gone = NodeChange::between(old, new).filter(|it| it.0 != NodeChange::Joined);
        if gone.any(|(_, member)| old.owned_by(member.id).next().is_some()) {
            self.owner_gone.fetch_max(new.index, SeqCst);
        }
    }

    pub(super) fn begin_sync(&self) -> Syncing<'_> {
        let mut running = self.running.locked();
        let taken = Oldest {
            of_all: self.oldest.swap(NO_TICK, SeqCst),
            in_memory: self.oldest_in_memory.swap(NO_TICK, SeqCst),
        };
        let covered = running.iter().copied().fold(taken, Oldest::with);
        running.push(taken);
        Syncing { unsynced: self, taken, covered, is_checked: false }
    }
}

/// Lowers `oldest` to `view_index`. It loads first to avoid needless writes, which would make
/// producers on different cores contend for the cache line.
#[inline]
fn lower(oldest: &AtomicU64, view_index: u64) {
    if view_index < oldest.load(SeqCst) {
        oldest.fetch_min(view_index, SeqCst);
    }
}

impl Syncing<'_> {
    pub fn is_empty(&self) -> bool {
        self.covered == Oldest::NONE
    }

    /// Fails if the ticks may be lost. `placement` is from after the disks have synced.
    pub fn check(mut self, placement: &Placement) -> Result<(), ClientError> {
        self.is_checked = true;
        let Oldest { of_all, in_memory } = self.covered;
        let cause = if placement.assignments.iter().any(|it| it.base_epoch.0 > of_all) {
            "`zepto-host losses` names the symbols"
        } else if self.unsynced.owner_gone.load(SeqCst) > in_memory {
            "they have the durability \"memory\", and an owner has gone down"
        } else {
            return Ok(());
        };
        Err(ClientError::Failed(format!(
            "ticks that this client has sent since its last sync may be lost: {cause}; compare \
             them with their source; all that the cluster still has is synced"
        )))
    }
}

impl Drop for Syncing<'_> {
    fn drop(&mut self) {
        let mut running = self.unsynced.running.locked();
        if let Some(index) = running.iter().position(|taken| *taken == self.taken) {
            running.swap_remove(index);
        }
        if !self.is_checked {
            lower(&self.unsynced.oldest, self.taken.of_all);
            lower(&self.unsynced.oldest_in_memory, self.taken.in_memory);
        }
    }
}
