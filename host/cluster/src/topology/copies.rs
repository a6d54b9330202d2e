//! Who holds which partition after an entry: promotions, backfills and moves. Part of `apply`.
//!
//! Three rules always hold. Only an in-sync member becomes the owner. Only an owner marks a member
//! as in sync. A member that has lost its memory counts for nothing until it is backfilled. An
//! entry that takes a copy away also starts to backfill another member, if copies are missing and
//! there is one.

use super::event::Event;
use super::{Assignment, AssignmentChange, ChangeKind, Member, MemberState, Placement, Refused};
use crate::balance::ownership::{self, Candidate, Holder};
use crate::balance::ring::Ring;
use crate::replay::EarlierVersions;
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_core::limits::{CHANGES_MAX, COPIES_MAX};
use zepto_core::version::Version;

/// How many partitions each member owns and holds, by its position in the list. Updated while an
/// entry is applied, so that choices spread over the members.
pub(super) struct Shares {
    owned: Vec<usize>,
    held: Vec<usize>,
}

/// What an entry did, counted for its events.
#[derive(Default)]
pub(crate) struct Tally {
    moved: Vec<(NodeId, NodeId, usize)>,
    pub filling: Vec<(NodeId, usize)>,
    filled: Vec<(NodeId, usize)>,
    dropped: Vec<(NodeId, usize)>,
    overtaken: Vec<(NodeId, usize)>,
    pub offline: Vec<(NodeId, usize)>,
    /// Whether the member that is gone had announced it.
    pub is_expected: bool,
}

impl Tally {
    fn moved(&mut self, from: NodeId, to: NodeId) {
        match self.moved.iter_mut().find(|(f, t, _)| (*f, *t) == (from, to)) {
            Some((.., count)) => *count += 1,
            None => self.moved.push((from, to, 1)),
        }
    }

    /// The events, the most important first.
    pub fn events(self) -> Vec<Event> {
        let offline = self.offline.into_iter();
        let offline = offline.map(|(node, partitions)| {
            if self.is_expected {
                Event::Stopped { node, partitions }
            } else {
                Event::Offline { node, partitions }
            }
        });
        let moved = self.moved.into_iter();
        let moved = moved.map(|(from, to, partitions)| Event::Moved { partitions, from, to });
        let filled = self.filled.into_iter();
        let filled = filled.map(|(node, partitions)| Event::Filled { node, partitions });
        let dropped = self.dropped.into_iter();
        let dropped = dropped.map(|(node, partitions)| Event::Dropped { node, partitions });
        let filling = self.filling.into_iter();
        let filling = filling.map(|(node, partitions)| Event::Filling { node, partitions });
        let overtaken = self.overtaken.into_iter();
        let overtaken = overtaken.map(|(node, partitions)| Event::Overtaken { node, partitions });
        offline.chain(overtaken).chain(moved).chain(filled).chain(dropped).chain(filling).collect()
    }
}

pub(crate) fn count(counts: &mut Vec<(NodeId, usize)>, node: NodeId) {
    match counts.iter_mut().find(|(counted, _)| *counted == node) {
        Some((_, count)) => *count += 1,
        None => counts.push((node, 1)),
    }
}

impl Placement {
    pub(super) fn shares(&self) -> Shares {
        let mut shares =
            Shares { owned: vec![0; self.members.len()], held: vec![0; self.members.len()] };
        for assignment in &self.assignments {
            if let Some(owner) = assignment.owner().and_then(|owner| self.position(owner)) {
                shares.owned[owner] += 1;
            }
            for node in assignment.in_sync().chain(assignment.filling()) {
                if let Some(position) = self.position(node) {
                    shares.held[position] += 1;
                }
            }
        }
        shares
    }

    /// The members that may be given partitions, and their ring.
    pub fn candidates(&self) -> (Vec<Candidate>, Ring) {
        let active = self.members.iter().filter(|member| member.state == MemberState::Active);
        let candidates: Vec<Candidate> =
            active.map(|m| Candidate { node: m.id, weight: m.weight }).collect();
        let ring = Ring::new(candidates.iter().zip(0u16..).map(|(c, i)| (i, c.node, c.weight)));
        (candidates, ring)
    }

    /// A number for the zone of a member. Each member without a zone counts as a separate one.
    fn zone_number(&self, node: NodeId) -> u32 {
        let zone = self.member(node).map_or("", |member| &member.zone);
        let first = self.members.iter().find(|member| !zone.is_empty() && member.zone == zone);
        first.map_or(node.0, |member| member.id.0)
    }

    /// Removes all copies of a member that is dead or came back empty. An in-sync replica takes
    /// over its partitions. A partition without one waits for the member.
    pub(super) fn drop_member(&mut self, epoch: Epoch, node: NodeId, tally: &mut Tally) {
        let (candidates, ring) = self.candidates();
        let mut shares = self.shares();
        for partition in 0..self.assignments.len() {
            let old = self.assignments[partition];
            if !old.holds(node) && !old.is_filling(node) {
                continue;
            }
            let mut new = Assignment { epoch, ..old };
            remove(&mut new, node);
            if new.in_sync().next().is_none() {
                // The backfills of other members are incomplete: they cannot take over.
                let alone =
                    Assignment { base_epoch: old.base_epoch, ..Assignment::of(epoch, &[node]) };
                if old.count() > 1 {
                    self.assignments[partition] = alone;
                    self.note_unfinished(PartitionId(partition as u32), &old);
                }
                count(&mut tally.offline, node);
                continue;
            }
            if old.owner() == Some(node) {
                let next_owner = self.next_owner(&new, &shares);
                promote(&mut new, next_owner);
                tally.moved(node, next_owner);
                if let Some(position) = self.position(next_owner) {
                    shares.owned[position] += 1;
                }
            } else {
                count(&mut tally.dropped, node);
            }
            self.replenish(partition, &mut new, &candidates, &ring, &mut shares, tally);
            self.assignments[partition] = new;
        }
    }

    /// The member that takes over: one that is not leaving, and that owns the fewest partitions.
    fn next_owner(&self, assignment: &Assignment, shares: &Shares) -> NodeId {
        let rank = |node: &NodeId| {
            let position = self.position(*node);
            let member = position.map(|position| &self.members[position]);
            let stays = member.is_some_and(|member| member.state == MemberState::Active);
            (!stays, position.map_or(usize::MAX, |position| shares.owned[position]), *node)
        };
        assignment.in_sync().min_by_key(rank).unwrap_or(NodeId(0))
    }

    /// Starts backfills until there are as many copies as declared, at the next members on the
    /// ring. Members of zones without a copy go first.
    fn replenish(
        &self,
        partition: usize,
        new: &mut Assignment,
        candidates: &[Candidate],
        ring: &Ring,
        shares: &mut Shares,
        tally: &mut Tally,
    ) {
        let copies = usize::from(self.copies);
        while new.count() < copies {
            let token = ownership::token_of(PartitionId(partition as u32), self.assignments.len());
            let used: Vec<u32> =
                new.in_sync().chain(new.filling()).map(|node| self.zone_number(node)).collect();
            let walk = ring.walk(token).map(|i| candidates[usize::from(i)].node);
            let free: Vec<NodeId> =
                walk.filter(|node| !new.holds(*node) && !new.is_filling(*node)).collect();
            let apart = free.iter().find(|node| !used.contains(&self.zone_number(**node)));
            let Some(&node) = apart.or(free.first()) else { return };
            if !add(&mut new.filling, node) {
                return;
            }
            if let Some(position) = self.position(node) {
                shares.held[position] += 1;
            }
            count(&mut tally.filling, node);
        }
    }

    /// Drops surplus copies, but not those of the owner and of `keep`: first from leaving members,
    /// then from tight ones, then from the member that holds most for its weight. Since jobs exist,
    /// zones with two copies lose one before that, and the earlier owner keeps its copy if
    /// possible: it can get the partition back at once.
    fn trim(
        &self,
        new: &mut Assignment,
        keep: NodeId,
        earlier_owner: NodeId,
        version: Version,
        shares: &mut Shares,
        tally: &mut Tally,
    ) {
        while new.in_sync().count() > usize::from(self.copies) {
            let is_doubled = |node: NodeId| {
                let zone = self.zone_number(node);
                new.in_sync().any(|other| other != node && self.zone_number(other) == zone)
            };
            let preference = |node: NodeId| {
                if version >= Version::JOBS {
                    (is_doubled(node), node != earlier_owner)
                } else {
                    (false, false)
                }
            };
            let rank = |node: &NodeId| {
                let position = self.position(*node)?;
                let member = &self.members[position];
                let leaving = member.state != MemberState::Active || member.weight == 0;
                let load = shares.held[position] * 1000 / usize::from(member.weight.max(1));
                // Of several tight members, the earlier owner is the one that a move relieves.
                let tight = self.is_tight(*node).then_some(*node == earlier_owner);
                Some((leaving, tight, preference(*node), load))
            };
            // The target of a move keeps its copy.
            let spare = new.replicas().filter(|node| *node != keep && *node != new.target);
            let Some(node) = spare.max_by_key(|node| (rank(node), *node)) else { return };
            self.drop_copy(new, node, shares, tally);
        }
    }

    fn drop_copy(
        &self,
        new: &mut Assignment,
        node: NodeId,
        shares: &mut Shares,
        tally: &mut Tally,
    ) {
        remove(new, node);
        if let Some(position) = self.position(node) {
            shares.held[position] -= 1;
        }
        count(&mut tally.dropped, node);
    }

    /// Resets partitions that only a restarted member held: they begin empty. Returns how many.
    pub(super) fn reset_lost(&mut self, epoch: Epoch, node: NodeId, tally: &mut Tally) -> usize {
        // Partitions with this epoch have just resumed from the member's journal.
        let is_lost = |id: &PartitionId| self.assignments[id.0 as usize].epoch != epoch;
        let lost: Vec<PartitionId> = self.owned_by(node).filter(is_lost).collect();
        self.await_ticks(epoch, &lost);
        self.begin_empty(epoch, &lost, tally);
        lost.len()
    }

    /// Empties partitions at their owners. Offline ones begin empty when their owner is back.
    pub(super) fn begin_empty(
        &mut self,
        epoch: Epoch,
        partitions: &[PartitionId],
        tally: &mut Tally,
    ) {
        let (candidates, ring) = self.candidates();
        let mut shares = self.shares();
        for partition in partitions.iter().map(|partition| partition.0 as usize) {
            let owner = self.assignments[partition].copies[0];
            if self.member(owner).is_some_and(Member::takes_part) {
                self.release(PartitionId(partition as u32));
                let mut new = Assignment::of(epoch, &[owner]);
                self.replenish(partition, &mut new, &candidates, &ring, &mut shares, tally);
                self.assignments[partition] = new;
                self.note_served(epoch, partition, None);
            }
        }
    }

    /// Gives partitions without an owner to active members, and starts the backfills that were
    /// missing because there were too few members.
    pub(crate) fn spread(&mut self, epoch: Epoch, tally: &mut Tally) {
        let (candidates, ring) = self.candidates();
        let holder = |assignment: &Assignment| match assignment.owner() {
            None => Holder::Nobody,
            Some(_) => Holder::Outside,
        };
        let holders: Vec<Holder> = self.assignments.iter().map(holder).collect();
        for step in ownership::plan(&holders, &candidates) {
            let owner = candidates[usize::from(step.to)].node;
            self.assignments[step.partition.0 as usize] = Assignment::of(epoch, &[owner]);
            self.note_served(epoch, step.partition.0 as usize, None);
            tally.moved(NodeId(0), owner);
        }
        let mut shares = self.shares();
        for partition in 0..self.assignments.len() {
            let old = self.assignments[partition];
            let there = old.owner().and_then(|owner| self.member(owner));
            if old.count() < usize::from(self.copies) && there.is_some_and(Member::takes_part) {
                let mut new = old;
                self.replenish(partition, &mut new, &candidates, &ring, &mut shares, tally);
                if new != old {
                    self.assignments[partition] = Assignment { epoch, ..new };
                }
            }
        }
    }

    /// Changes the declared copies of every partition. Missing ones are filled, and surplus ones
    /// dropped.
    pub(super) fn set_copies(
        &mut self,
        epoch: Epoch,
        copies: u8,
        version: Version,
    ) -> Result<Vec<Event>, Refused> {
        let wanted = usize::from(copies);
        if !(1..=COPIES_MAX).contains(&wanted) {
            return Err(Refused::Invalid(format!("a partition has 1 to {COPIES_MAX} copies")));
        }
        let holders = self.members.iter().filter(|member| member.can_hold()).count();
        if copies > self.copies && wanted > holders {
            let text = format!(
                "{copies} copies need {copies} active nodes with a weight, and there are {holders}; \
                 start more nodes first"
            );
            return Err(Refused::Invalid(text));
        }
        let before = core::mem::replace(&mut self.copies, copies);
        let mut tally = Tally::default();
        if copies < before {
            self.trim_all(epoch, version, &mut tally);
            (0..self.assignments.len()).for_each(|one| self.note_served(epoch, one, None));
        }
        self.spread(epoch, &mut tally);
        let changed = core::iter::once(Event::Copies(copies));
        Ok(changed.chain(tally.events()).collect())
    }

    /// Drops the copies that are surplus now, backfills first.
    fn trim_all(&mut self, epoch: Epoch, version: Version, tally: &mut Tally) {
        let mut shares = self.shares();
        for partition in 0..self.assignments.len() {
            let old = self.assignments[partition];
            let mut new = old;
            let surplus = old.count().saturating_sub(usize::from(self.copies));
            for node in old.filling().filter(|node| *node != old.target).take(surplus) {
                self.drop_copy(&mut new, node, &mut shares, tally);
            }
            self.trim(&mut new, NodeId(0), NodeId(0), version, &mut shares, tally);
            if new != old {
                self.assignments[partition] = Assignment { epoch, ..new };
            }
        }
    }

    /// Applies the changes of an owner. Those that do not fit are skipped.
    pub(super) fn change(
        &mut self,
        epoch: Epoch,
        node: NodeId,
        incarnation: Incarnation,
        changes: &[AssignmentChange],
        version: Version,
    ) -> Result<Vec<Event>, Refused> {
        let owner = self.member(node).ok_or(Refused::NoMember(node))?;
        if owner.incarnation != incarnation || !owner.takes_part() {
            return Err(Refused::Outdated { node, incarnation });
        }
        if changes.is_empty() || changes.len() > CHANGES_MAX {
            return Err(Refused::Invalid(format!("an entry has 1 to {CHANGES_MAX} changes")));
        }
        let mut candidates = None;
        let mut shares = self.shares();
        let mut tally = Tally::default();
        let mut fit = false;
        for change in changes {
            let Some(old) = self.assignment(change.partition).copied() else { continue };
            if old.epoch != change.epoch || old.owner() != Some(node) {
                continue;
            }
            if let ChangeKind::Yield(to) = change.what {
                if self.follow_claim(epoch, change.partition, to) {
                    count(&mut tally.overtaken, to);
                    fit = true;
                }
                continue;
            }
            let mut new = old;
            if !self.step(change.what, &mut new, version, &mut shares, &mut tally) {
                continue;
            }
            if change.what == ChangeKind::Release && !self.release(change.partition) {
                continue;
            }
            let partition = change.partition.0 as usize;
            if let Some(copy) = change.what.dropped() {
                match change.what {
                    ChangeKind::Rewind { settled, end, .. } => {
                        self.offer_rewound(copy, change.partition, settled..end);
                    }
                    _ => self.withdraw(copy, change.partition, version),
                }
                let (candidates, ring) = candidates.get_or_insert_with(|| self.candidates());
                self.replenish(partition, &mut new, candidates, ring, &mut shares, &mut tally);
            }
            // A dropped copy may be wanted again at once. The new epoch tells the owner that this
            // was decided, and the owner starts another backfill.
            let decides = change.what == ChangeKind::Renew || change.what.dropped().is_some();
            if decides || (new.copies, new.filling) != (old.copies, old.filling) {
                new.epoch = epoch;
            }
            self.assignments[partition] = new;
            match change.what {
                ChangeKind::Admit(copy) => {
                    self.forget_surplus(change.partition, copy);
                    self.note_finished(change.partition, copy);
                    self.note_served(epoch, partition, Some((node, incarnation)))
                }
                // The copy may have been saved, and the owner goes on without it.
                ChangeKind::Drop(copy) | ChangeKind::Rewind { node: copy, .. }
                    if old.holds(copy) && new.in_sync().count() >= usize::from(self.copies) =>
                {
                    self.note_served(epoch, partition, Some((node, incarnation)));
                }
                // The old owner may have saved its ticks, and goes on as a replica.
                ChangeKind::Switch(_) => self.note_served(epoch, partition, None),
                _ => {}
            }
            fit = true;
        }
        if !tally.overtaken.is_empty() {
            self.spread(epoch, &mut tally);
        }
        if fit {
            return Ok(tally.events());
        }
        let partition = changes[0].partition;
        let held = self.assignment(partition).map_or(Epoch(0), |assignment| assignment.epoch);
        Err(Refused::Changed { partition, epoch: held })
    }

    /// Applies one change, if it fits.
    fn step(
        &self,
        what: ChangeKind,
        new: &mut Assignment,
        version: Version,
        shares: &mut Shares,
        tally: &mut Tally,
    ) -> bool {
        let state = |node| self.member(node).map(|member| member.state);
        let is_active = |node| state(node) == Some(MemberState::Active);
        let is_there = |node| self.member(node).is_some_and(Member::takes_part);
        match what {
            ChangeKind::Fill(node) => is_active(node) && self.begin_fill(new, node, shares, tally),
            ChangeKind::Move(node) => {
                let free = new.target == NodeId(0) && new.owner() != Some(node);
                let fits = free && is_active(node);
                let has = new.holds(node) || new.is_filling(node);
                if !fits || !(has || self.begin_fill(new, node, shares, tally)) {
                    return false;
                }
                new.target = node;
                true
            }
            ChangeKind::Admit(node) => {
                if !new.is_filling(node) || !is_there(node) {
                    return false;
                }
                new.filling = without(new.filling, node);
                if !add(&mut new.copies, node) {
                    return false;
                }
                count(&mut tally.filled, node);
                // The next owner needs a copy for now. Its switch decides which one is surplus.
                if new.target != node || version < Version::JOBS {
                    self.trim(new, node, NodeId(0), version, shares, tally);
                }
                true
            }
            ChangeKind::Drop(node) => {
                let has = new.holds(node) || new.is_filling(node);
                if !has || new.owner() == Some(node) {
                    return false;
                }
                self.drop_copy(new, node, shares, tally);
                true
            }
            ChangeKind::Rewind { node, settled, end } => {
                let fits = self.journals.has_history
                    && (1..=end).contains(&settled)
                    && self.step(ChangeKind::Drop(node), new, version, shares, tally);
                let is_needed = new.count() < usize::from(self.copies);
                if fits && is_needed && self.member(node).is_some_and(Member::can_hold) {
                    self.begin_fill(new, node, shares, tally);
                }
                fits
            }
            ChangeKind::Switch(node) => {
                let Some(old) = new.owner().filter(|old| *old != node) else { return false };
                if !new.holds(node) || !is_active(node) {
                    return false;
                }
                promote(new, node);
                new.target = NodeId(0);
                tally.moved(old, node);
                self.trim(new, NodeId(0), old, version, shares, tally);
                true
            }
            ChangeKind::GiveUp(node, _) => {
                let is_tried = new.target == node || new.is_filling(node);
                let is_needed = new.is_filling(node) && new.count() <= usize::from(self.copies);
                if !is_tried || is_needed {
                    return false;
                }
                if new.is_filling(node) {
                    count(&mut tally.dropped, node);
                }
                end_move(new, node, usize::from(self.copies));
                true
            }
            ChangeKind::Renew | ChangeKind::Release => true,
            ChangeKind::Yield(_) => false,
        }
    }

    /// Ends a move that was not carried out. A copy that the partition needs stays.
    pub(super) fn cancel_move(&mut self, epoch: Epoch, partition: PartitionId, to: NodeId) {
        let copies = usize::from(self.copies);
        if let Some(assignment) = self.assignments.get_mut(partition.0 as usize) {
            let before = assignment.filling;
            end_move(assignment, to, copies);
            if assignment.filling != before {
                assignment.epoch = epoch;
            }
        }
    }

    /// Starts to backfill a member. Only one copy more than declared is allowed.
    fn begin_fill(
        &self,
        new: &mut Assignment,
        node: NodeId,
        shares: &mut Shares,
        tally: &mut Tally,
    ) -> bool {
        let has = new.holds(node) || new.is_filling(node);
        if has || new.count() > usize::from(self.copies) || !add(&mut new.filling, node) {
            return false;
        }
        if let Some(position) = self.position(node) {
            shares.held[position] += 1;
        }
        count(&mut tally.filling, node);
        true
    }
}

/// Makes an in-sync member the owner.
fn promote(assignment: &mut Assignment, node: NodeId) {
    if let Some(place) = assignment.copies.iter().position(|copy| *copy == node) {
        assignment.copies[..=place].rotate_right(1);
    }
    if assignment.target == node {
        assignment.target = NodeId(0);
    }
}

/// Ends a move to a member, and its backfill if there are enough other copies.
fn end_move(assignment: &mut Assignment, node: NodeId, copies: usize) {
    if assignment.target == node {
        assignment.target = NodeId(0);
    }
    if assignment.is_filling(node) && assignment.count() > copies {
        assignment.filling = without(assignment.filling, node);
    }
}

/// Removes a member from an assignment.
fn remove(assignment: &mut Assignment, node: NodeId) {
    assignment.copies = without(assignment.copies, node);
    assignment.filling = without(assignment.filling, node);
    if assignment.target == node {
        assignment.target = NodeId(0);
    }
}

fn without<const N: usize>(nodes: [NodeId; N], node: NodeId) -> [NodeId; N] {
    let mut kept = [NodeId(0); N];
    let rest = nodes.into_iter().filter(|other| *other != node);
    for (slot, node) in kept.iter_mut().zip(rest) {
        *slot = node;
    }
    kept
}

fn add<const N: usize>(nodes: &mut [NodeId; N], node: NodeId) -> bool {
    let free = nodes.iter_mut().find(|slot| **slot == NodeId(0));
    free.map(|slot| *slot = node).is_some()
}
