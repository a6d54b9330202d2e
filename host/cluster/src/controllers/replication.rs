//! What an owner proposes: which copies to backfill, admit or drop, and when to change the owner.
//!
//! Before the owner of a partition changes, its node compares both copies. Then the partition is
//! frozen: it takes no new ticks, and every copy has confirmed the earlier ones. It is thawed only
//! once the change can no longer happen.
//!
//! Few partitions are frozen at a time, so that each waits only briefly. Nothing waits for a timer
//! unless a proposal has failed: changes that come up during one proposal share the next.

use super::Decision;
use super::comparison::Outcome;
use crate::balance::{self, Detours, Guide};
use crate::topology::{AssignmentChange, ChangeKind, Placement};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::{Epoch, NodeId, PartitionId};
use zepto_core::defect::Defect;
use zepto_core::limits::PARTITION_BITS_DEFAULT;
use zepto_core::time::Nanos;

/// Pause after a proposal that did not take effect: repeating it at once would only fill the log.
const PROPOSE_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// How many partitions an owner freezes and gives away at a time, in a cluster with so many: 64,
/// and more beyond the default number, because every entry costs time for all partitions.
pub fn switches_max(partitions: usize) -> usize {
    64 * (partitions >> PARTITION_BITS_DEFAULT).max(1)
}

/// Partitions whose next owner has the same ticks as this node, and the epochs at which that was
/// found.
pub type Compared = BTreeMap<PartitionId, (Epoch, Outcome)>;

/// What the controller looks at.
#[derive(Clone, Copy, Debug)]
pub struct Look<'a> {
    /// Changes of copies that the shards and comparisons have found.
    pub found: &'a [AssignmentChange],
    /// What decides about moves besides the placement.
    pub guide: Guide<'a>,
    /// The copies that were compared.
    pub compared: &'a Compared,
}

/// An event for the controller.
#[derive(Clone, Copy, Debug)]
pub enum Event<'a> {
    /// Time to look for changes.
    Look(&'a Look<'a>),
    /// Of the partitions that were to be frozen, these are frozen.
    Frozen(&'a BTreeSet<PartitionId>),
    /// The result of the last proposal.
    Decided(Decision),
}

/// An action. Its result comes back as an event, except for `Thaw`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Propose these changes to the log.
    Propose(Vec<AssignmentChange>),
    /// Freeze these partitions, and wait until every copy has confirmed all their ticks.
    Freeze(Vec<PartitionId>),
    /// Let these partitions take ticks again.
    Thaw(Vec<PartitionId>),
}

/// The controller of one node.
#[derive(Debug)]
pub struct Replication {
    me: NodeId,
    stage: Stage,
    /// Switches with an unknown result. They block their partitions until the epochs are replaced.
    unresolved: Vec<AssignmentChange>,
    /// When each copy was last proposed to be dropped.
    dropped: BTreeMap<(PartitionId, NodeId), Nanos>,
    drop_again_after: Duration,
    switches_max: usize,
    pause: Duration,
    /// Partitions that may change their owners.
    compared: Compared,
    detours: Detours,
}

/// What the controller waits for.
#[derive(Debug, Default)]
enum Stage {
    /// The next [`Event::Look`].
    #[default]
    Idle,
    /// The decision about changes of copies.
    Copies,
    /// Frozen partitions, to propose these switches.
    Freezing(Vec<AssignmentChange>),
    /// The decision about these switches.
    Switching(Vec<AssignmentChange>),
    /// The decision about new epochs for the unresolved switches.
    Renewing,
}

impl Replication {
    /// The controller of a node that has just started. It proposes to drop the same copy again only
    /// after `drop_again_after`, so that a copy that always fails does not fill the log. It freezes
    /// at most `switches_max` partitions with ticks at a time.
    pub fn new(me: NodeId, drop_again_after: Duration, switches_max: usize) -> Self {
        Self {
            me,
            stage: Stage::Idle,
            unresolved: Vec::new(),
            dropped: BTreeMap::new(),
            drop_again_after,
            switches_max,
            pause: Duration::ZERO,
            compared: Compared::new(),
            detours: Detours::default(),
        }
    }

    /// How long to wait before the next [`Event::Look`].
    pub fn pause(&self) -> Duration {
        self.pause
    }

    /// Handles an event. `placement` is the newest that the node knows. After a decision, it must
    /// include that decision.
    pub fn step(&mut self, event: Event<'_>, now: Nanos, placement: &Placement) -> Option<Effect> {
        match (core::mem::take(&mut self.stage), event) {
            (Stage::Idle, Event::Look(look)) => {
                let held = look.guide.jobs.held_back(placement);
                self.compared = look.compared.clone();
                self.compared.retain(|partition, _| !held.contains(partition));
                self.change_copies(look, now, placement)
            }
            (Stage::Copies, Event::Decided(decision)) => {
                if decision != Decision::Committed {
                    self.pause = PROPOSE_AGAIN_AFTER;
                }
                self.switch_owners(placement)
            }
            (Stage::Freezing(wanted), Event::Frozen(frozen)) => {
                let is_frozen = |change: &AssignmentChange| frozen.contains(&change.partition);
                let changes: Vec<AssignmentChange> = wanted.into_iter().filter(is_frozen).collect();
                if changes.is_empty() {
                    return None;
                }
                self.stage = Stage::Switching(changes.clone());
                Some(Effect::Propose(changes))
            }
            (Stage::Switching(changes), Event::Decided(Decision::Unknown)) => {
                self.unresolved = changes;
                None
            }
            (Stage::Switching(changes), Event::Decided(_)) => Some(thaw(&changes, placement)),
            (Stage::Renewing, Event::Decided(Decision::Committed | Decision::Refused)) => {
                Some(thaw(&core::mem::take(&mut self.unresolved), placement))
            }
            (Stage::Renewing, Event::Decided(_)) => {
                self.pause = PROPOSE_AGAIN_AFTER;
                None
            }
            // The controller is busy, or the event is outdated.
            (stage, _) => {
                self.stage = stage;
                None
            }
        }
    }

    fn change_copies(
        &mut self,
        look: &Look<'_>,
        now: Nanos,
        placement: &Placement,
    ) -> Option<Effect> {
        self.pause = Duration::ZERO;
        if !self.unresolved.is_empty() {
            // These switches may have happened or may still happen. A new epoch makes sure that
            // they do not happen later, when the partitions take ticks again.
            self.stage = Stage::Renewing;
            let renew =
                |change: &AssignmentChange| AssignmentChange { what: ChangeKind::Renew, ..*change };
            return Some(Effect::Propose(self.unresolved.iter().map(renew).collect()));
        }
        self.dropped.retain(|_, at| now.since(*at) < self.drop_again_after);
        let is_new = |change: &&AssignmentChange| {
            let dropped = change.what.dropped();
            dropped.is_none_or(|node| !self.dropped.contains_key(&(change.partition, node)))
        };
        // Without history, the owner has all ticks in its memory.
        let may_rewind = placement.journals.has_history;
        let as_supported = |change: &AssignmentChange| match change.what.dropped() {
            Some(node) if !may_rewind => {
                AssignmentChange { what: ChangeKind::Drop(node), ..*change }
            }
            _ => *change,
        };
        let found = balance::with_lack_of_disk(placement, self.me, look.found);
        self.detours.note(placement, self.me, &found);
        let mut redirect = |change| self.detours.redirect(placement, change);
        let found: Vec<_> =
            found.iter().filter(is_new).map(as_supported).filter_map(&mut redirect).collect();
        let changes = balance::proposals(placement, self.me, &found, &look.guide);
        let changes: Vec<_> = changes.into_iter().filter_map(redirect).collect();
        if changes.is_empty() {
            return self.switch_owners(placement);
        }
        for change in &changes {
            if let Some(node) = change.what.dropped() {
                self.dropped.insert((change.partition, node), now);
            }
        }
        self.stage = Stage::Copies;
        Some(Effect::Propose(changes))
    }

    fn switch_owners(&mut self, placement: &Placement) -> Option<Effect> {
        let mut switches = balance::switches(placement, self.me);
        let compared = &self.compared;
        if !Defect::SwitchWithoutComparison.planted() {
            switches.retain(|change| {
                compared.get(&change.partition).is_some_and(|it| it.0 == change.epoch)
            });
        }
        // No producer waits for a partition that has never had a tick.
        let outcome = |partition| Some(self.compared.get(&partition)?.1);
        let mut places = 0..self.switches_max;
        switches
            .retain(|it| outcome(it.partition) == Some(Outcome::Empty) || places.next().is_some());
        if switches.is_empty() {
            return None;
        }
        let partitions = switches.iter().map(|change| change.partition).collect();
        self.stage = Stage::Freezing(switches);
        Some(Effect::Freeze(partitions))
    }
}

/// Thaws the partitions that did not change. Where the owner changed, the shard learns it from its
/// view, which it may not have installed yet.
fn thaw(changes: &[AssignmentChange], placement: &Placement) -> Effect {
    let is_same = |change: &&AssignmentChange| {
        placement.assignment(change.partition).is_some_and(|a| a.epoch == change.epoch)
    };
    Effect::Thaw(changes.iter().filter(is_same).map(|change| change.partition).collect())
}
