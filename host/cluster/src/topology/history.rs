//! What the log knows about history: how long it is kept, and which members are restarting.

use super::deletions::Deletion;
use super::{AssignmentChange, ChangeKind};
use super::{Event, Member, Placement, Refused};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_core::limits::CHANGES_MAX;
use zepto_core::limits::TABLES_MAX;
use zepto_core::partitions::Partitions;
use zepto_core::time::DAY_NS;
use zepto_core::version::Version;

/// A sweep needs an operator if the last one is further away than the shortest age, within these
/// bounds. The lower one lets a cluster be off for a long weekend.
const STEP_NS_MIN: u64 = 4 * DAY_NS;
const STEP_NS_MAX: u64 = 7 * DAY_NS;
/// Time after the start of a node in which a time server may still set its clock.
const SETTLING_NS: u64 = DAY_NS / 24;
/// The shortest time between two sweeps.
const SWEEP_NS_MIN: u64 = 1_000_000_000;

/// The state of a cluster with history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// How long ticks are kept.
    pub keep: Keep,
    /// The members that are expected back, with the partitions that they held.
    pub restarting: BTreeMap<NodeId, (Incarnation, Partitions)>,
}

/// The retention of a cluster. A *sweep* deletes the ticks that are too old. `None` is forever.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    /// The age up to which ticks are kept, by event time.
    pub age_ns: Option<u64>,
    /// The tables that have an age of their own.
    pub tables: BTreeMap<u16, Option<u64>>,
    /// The time of the last sweep.
    pub swept_ns: u64,
}

/// An entry of the log about history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HistoryStep {
    /// Switches history on, for good.
    On,
    /// An operator gives up the cold ticks that a member has lost, and no other one has.
    Discard(NodeId, Partitions),
    /// Replaces the first retention by the second.
    Keep(Keep, Keep),
    /// Deletes old ticks, if the retention is still this one.
    Sweep(Keep, Deletion),
    /// A member stops, and its copies are worth waiting for.
    Restart(NodeId, Incarnation),
    /// A restarting member has stayed away for too long.
    Overdue(NodeId, Incarnation),
    /// The same as [`Self::On`] after retention, which has left other ticks in each copy. All are
    /// filled again from their owners.
    OnAfterRetention,
}

impl Keep {
    /// This retention, with another age for one table, or for all tables that have none of their
    /// own.
    #[must_use]
    pub fn with(mut self, table: Option<u16>, age_ns: Option<u64>) -> Self {
        match table {
            Some(table) => drop(self.tables.insert(table, age_ns)),
            None => self.age_ns = age_ns,
        }
        self
    }

    /// The age up to which the ticks of a table are kept.
    #[must_use]
    pub fn of(&self, table: u16) -> Option<u64> {
        self.tables.get(&table).copied().unwrap_or(self.age_ns)
    }

    /// The shortest age of any table.
    #[must_use]
    pub fn shortest_ns(&self) -> Option<u64> {
        self.tables.values().flatten().copied().chain(self.age_ns).min()
    }

    /// The longest age of any table; `None` if some ticks are kept forever.
    #[must_use]
    pub fn longest_ns(&self) -> Option<u64> {
        self.tables.values().try_fold(self.age_ns?, |longest, age| Some(longest.max((*age)?)))
    }

    /// Whether sweeps wait for an operator, because the clocks may be wrong.
    #[must_use]
    pub fn is_paused(&self, now_ns: u64) -> bool {
        let step_ns = now_ns.abs_diff(self.swept_ns);
        self.shortest_ns().is_some_and(|age_ns| step_ns > age_ns.clamp(STEP_NS_MIN, STEP_NS_MAX))
    }

    /// Whether a node that has run for `running_ns` holds a sweep back. If sweeps were missed, the
    /// cluster was off or the clock is wrong, and the node cannot tell which.
    #[must_use]
    pub fn waits_for_clock(&self, now_ns: u64, running_ns: u64) -> bool {
        let step_ns = now_ns.saturating_sub(self.swept_ns);
        self.every_ns().is_some_and(|every_ns| step_ns > 2 * every_ns)
            && self.shortest_ns().is_some_and(|age_ns| running_ns < age_ns.min(SETTLING_NS))
    }

    fn every_ns(&self) -> Option<u64> {
        self.shortest_ns().map(|age_ns| (age_ns / 10).clamp(SWEEP_NS_MIN, DAY_NS))
    }

    /// Whether a sweep is due: after midnight in UTC, or after each tenth of a short age.
    #[must_use]
    pub fn is_due(&self, now_ns: u64) -> bool {
        let every = self.every_ns();
        every.is_some_and(|every| now_ns / every > self.swept_ns / every) && !self.is_paused(now_ns)
    }
}

/// The time for a sweep: the latest one that the clocks of more than half of the members have
/// reached. `None` if too few have told theirs.
#[must_use]
pub fn agreed_time(mut clocks: Vec<u64>, members: usize) -> Option<u64> {
    clocks.sort_unstable();
    clocks.into_iter().nth_back(members / 2)
}

impl Placement {
    fn history_mut(&mut self) -> &mut History {
        &mut Arc::make_mut(&mut self.journals).history
    }

    pub(super) fn step_history(
        &mut self,
        epoch: Epoch,
        step: &HistoryStep,
        version: Version,
    ) -> Result<Vec<Event>, Refused> {
        let invalid = |why: &str| Err(Refused::Invalid(why.into()));
        match *step {
            _ if !self.journals.is_on() => {
                return invalid("history needs the journal; run `zepto-host journal on` first");
            }
            HistoryStep::On => Arc::make_mut(&mut self.journals).has_history = true,
            HistoryStep::OnAfterRetention if self.journals.has_history => {}
            HistoryStep::OnAfterRetention => {
                if !self.members.iter().all(Member::takes_part) {
                    return invalid("a node is missing; start or remove it, and try again");
                }
                Arc::make_mut(&mut self.journals).has_history = true;
                return Ok(self.drop_replicas(epoch, version));
            }
            _ if !self.journals.has_history => {
                return invalid("history is off; run `zepto-host history on` first");
            }
            HistoryStep::Discard(node, ref partitions) => self.discard(epoch, node, partitions)?,
            HistoryStep::Keep(ref seen, _) | HistoryStep::Sweep(ref seen, _)
                if !self.still_keeps(seen) =>
            {
                return invalid(
                    "somebody else has just changed how long ticks are kept; try again",
                );
            }
            HistoryStep::Keep(_, ref next) if next.tables.keys().any(|it| *it >= TABLES_MAX) => {
                return invalid("there is no such table");
            }
            HistoryStep::Keep(_, ref next) => self.history_mut().keep = next.clone(),
            HistoryStep::Sweep(_, ref deletion) => return self.delete(epoch, deletion),
            HistoryStep::Restart(node, incarnation) => {
                let member =
                    self.member(node).filter(|it| it.incarnation == incarnation && it.is_active());
                member.ok_or(Refused::Outdated { node, incarnation })?;
                let all = (0..).map(PartitionId).zip(&self.assignments);
                let held = all
                    .filter(|(id, it)| it.holds(node) || self.catches_up_from(node, *id).is_some())
                    .map(|it| it.0)
                    .collect();
                self.history_mut().restarting.insert(node, (incarnation, held));
            }
            HistoryStep::Overdue(node, incarnation) => {
                self.history_mut().restarting.retain(|id, it| (*id, it.0) != (node, incarnation));
            }
        }
        Ok(Vec::new())
    }

    /// Drops all replicas, with the changes that their owners would propose for copies that differ.
    fn drop_replicas(&mut self, epoch: Epoch, version: Version) -> Vec<Event> {
        let before = self.clone();
        let mut events = Vec::new();
        for owner in &before.members {
            for place in 0..self.copies.into() {
                let changes = Vec::from_iter(before.owned_by(owner.id).filter_map(|partition| {
                    let old = before.assignment(partition)?;
                    let what = ChangeKind::Drop(old.replicas().chain(old.filling()).nth(place)?);
                    Some(AssignmentChange {
                        partition,
                        epoch: self.assignment(partition)?.epoch,
                        what,
                    })
                }));
                for some in changes.chunks(CHANGES_MAX) {
                    let changed = self.change(epoch, owner.id, owner.incarnation, some, version);
                    debug_assert!(changed.is_ok(), "a running owner can drop any replica");
                    events.extend(changed.into_iter().flatten());
                }
            }
        }
        events
    }

    fn still_keeps(&self, seen: &Keep) -> bool {
        let Keep { age_ns, tables, .. } = &self.journals.history.keep;
        (age_ns, tables) == (&seen.age_ns, &seen.tables)
    }

    /// Stops expecting a member: it is back, or gone for good.
    pub(super) fn end_restart(&mut self, node: NodeId) {
        if self.is_restarting(node) {
            self.history_mut().restarting.remove(&node);
        }
    }

    /// Whether a member has begun to stop, and is expected back.
    #[must_use]
    pub fn is_restarting(&self, node: NodeId) -> bool {
        self.journals.history.restarting.contains_key(&node)
    }

    /// Whether a new copy may inherit the holes that no running member can repair. A member that is
    /// away may have their ticks, and would lose them if the partition had all its copies when it
    /// returns. So a missing copy waits for that member, unless the last one is about to leave.
    #[must_use]
    pub fn may_pass_holes(&self, partition: PartitionId) -> bool {
        let stays = |node| self.member(node).is_some_and(Member::is_active);
        self.members.iter().all(Member::takes_part)
            || self.assignment(partition).is_some_and(|it| {
                it.in_sync().count() >= self.copies.into() || !it.in_sync().any(stays)
            })
    }

    /// Whether a member gets no earlier ticks of a partition for now: it has none yet, all missing
    /// copies are those of restarting members, and another member stays with the partition.
    #[must_use]
    pub fn defers_fill(&self, partition: PartitionId, to: NodeId) -> bool {
        let restarting = self.journals.history.restarting.values();
        let awaited = restarting.filter(|(_, held)| held.contains(partition)).count();
        self.assignment(partition).filter(|_| awaited > 0).is_some_and(|assignment| {
            let staying = assignment.in_sync().filter(|it| !self.is_restarting(*it)).count();
            staying > 0
                && staying + awaited >= self.copies.into()
                && !assignment.holds(to)
                && assignment.target != to
                && self.catches_up_from(to, partition).is_none()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 20_000 * DAY_NS + DAY_NS / 2;

    fn days(days: u64) -> Keep {
        Keep { swept_ns: NOW, ..Keep::default() }.with(None, Some(days * DAY_NS))
    }

    #[test]
    fn sweeps_come_daily_and_more_often_for_short_ages() {
        assert!(!days(400).is_due(NOW + DAY_NS / 3) && days(400).is_due(NOW + DAY_NS / 2));
        assert!(days(400).with(Some(3), Some(DAY_NS)).is_due(NOW + DAY_NS / 10));
        assert!(!Keep::default().is_due(NOW) && !Keep::default().is_paused(NOW));
    }

    #[test]
    fn jump_of_the_clocks_deletes_nothing() {
        let wrong = NOW + 365 * DAY_NS;
        assert_eq!(agreed_time(vec![wrong, NOW, NOW + 1], 3), Some(NOW + 1));
        assert_eq!(agreed_time(vec![wrong, NOW], 2), Some(NOW));
        assert_eq!(agreed_time(vec![wrong], 3), None);
        assert!(days(400).is_paused(wrong) && !days(400).is_due(wrong));
    }

    #[test]
    fn start_long_after_the_last_sweep_deletes_nothing_at_once() {
        assert!(days(5).is_paused(NOW + 6 * DAY_NS));
        let monday = NOW + 3 * DAY_NS;
        assert!(days(1).is_due(monday) && days(1).waits_for_clock(monday, 0));
        assert!(!days(1).waits_for_clock(monday, SETTLING_NS));
        assert!(!days(400).waits_for_clock(NOW + DAY_NS, 0));
    }

    #[test]
    fn table_keeps_its_own_age() {
        let keep = days(400).with(Some(1), None).with(None, Some(5));
        assert_eq!((keep.of(0), keep.of(1), keep.longest_ns()), (Some(5), None, None));
    }
}
