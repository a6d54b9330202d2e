//! The only function that changes the topology.
//!
//! It checks an entry before it changes anything, so a refused entry changes nothing. It is
//! deterministic: the same entries give the same topology everywhere.

use super::copies::Tally;
use super::event::Event;
use super::history::HistoryStep;
use super::jobs::Trigger;
use super::journals::JournalStep;
use super::{Assignment, Balancing, Command, Member, MemberState, Placement, Refused, Topology};
use crate::recovery::choice::Absent;
use crate::replay::{self, EarlierVersions};
use std::sync::Arc;
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_core::defect::Defect;
use zepto_core::hash::mix;
use zepto_core::limits::{
    ADDRESS_BYTES_MAX, COPIES_DEFAULT, COPIES_MAX, INTERN_BATCH_MAX, MEMBERS_MAX,
    NODE_NAME_BYTES_MAX, PARTITION_BITS_MAX, PINS_MAX, SHARDS_MAX, WEIGHT_MAX,
};
use zepto_core::symbols::Symbols;
use zepto_core::version::Version;

/// The result of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The entry changed the topology, and these events happened, in order.
    Changed(Vec<Event>),
    /// The entry was refused, and changed only the index and the hash.
    Refused(Refused),
}

/// Takes the place of the digest in the chain of hashes for an entry without bytes.
const SKIPPED: u64 = 0x7a65_7074_6f00_0003;

type Result<T = Vec<Event>> = core::result::Result<T, Refused>;

impl Topology {
    /// Applies the entry with the next index. `digest` is a hash of the entry's bytes.
    ///
    /// A refused entry counts, too, so that equal index means equal topology.
    pub fn apply(&mut self, index: u64, digest: u64, command: &Command) -> Applied {
        debug_assert_eq!(index, self.placement.index + 1, "the log has no gaps");
        let done = self.dispatch(Epoch(index), command);
        self.placement.index = index;
        self.placement.hash = mix(self.placement.hash ^ mix(digest ^ index));
        self.placement.is_blank = self.symbols.is_blank();
        match done {
            Ok(mut events) => {
                events.extend(self.close_copies(Epoch(index)));
                if !command.leaves_placement() {
                    self.assign_blank(Epoch(index), command, &mut events);
                }
                self.advance_jobs(Epoch(index), command);
                if self.deploys.is_due(&self.placement) {
                    events.extend(Arc::make_mut(&mut self.deploys).advance(&self.placement));
                }
                if events
                    .iter()
                    .any(|event| matches!(event, Event::Shortened { .. } | Event::Overtaken { .. }))
                {
                    self.renew_feeds(Epoch(index));
                }
                self.drop_blank_losses(command, &mut events);
                self.placement.record_losses(&events, self.symbols.len());
                if !command.leaves_placement() {
                    self.placement.tidy_offers(self.version);
                    if self.version >= Version::HISTORY {
                        self.placement.note_counted_fills(Epoch(index));
                    }
                }
                Applied::Changed(events)
            }
            Err(refused) => Applied::Refused(refused),
        }
    }

    /// Skips the entry with the next index: an internal entry of the consensus, such as the first
    /// one of a new leader. Only the index and the hash change.
    pub fn pass(&mut self, index: u64) {
        debug_assert_eq!(index, self.placement.index + 1, "the log has no gaps");
        self.placement.index = index;
        self.placement.hash = mix(self.placement.hash ^ mix(SKIPPED ^ index));
    }

    fn dispatch(&mut self, epoch: Epoch, command: &Command) -> Result {
        let placement = &mut self.placement;
        let version = self.version;
        if let Command::Bootstrap { cluster, bits, copies } = command {
            return placement.bootstrap(*cluster, *bits, *copies);
        }
        if let Command::CreateCluster { cluster, bits, copies } = command {
            return self.found(*cluster, *bits, *copies);
        }
        if let Command::Journal(step) = command
            && let JournalStep::Create { cluster, bits, copies }
            | JournalStep::CreateWithHistory { cluster, bits, copies } = **step
        {
            let mut events = self.found(cluster, bits, copies)?;
            self.upgrade(Version::JOURNAL)?;
            events.extend(self.step_journal(epoch, &JournalStep::On)?);
            if matches!(**step, JournalStep::CreateWithHistory { .. }) {
                self.upgrade(Version::HISTORY)?;
                self.placement.step_history(epoch, &HistoryStep::On, self.version)?;
            }
            return Ok(events);
        }
        if placement.cluster == 0 {
            return Err(Refused::NotBootstrapped);
        }
        match command {
            Command::Bootstrap { .. } | Command::CreateCluster { .. } => Err(Refused::Bootstrapped),
            Command::Join { .. } => placement.join(epoch, command, self.version),
            Command::Activate { node, incarnation } => {
                placement.activate(epoch, *node, *incarnation, self.balancing)
            }
            Command::Leave { node, incarnation } => {
                let events = placement.leave(*node, *incarnation)?;
                if version >= Version::BALANCING {
                    placement.cancel_moves_to(*node);
                }
                Ok(events)
            }
            Command::DeclareDead { node, incarnation } => {
                placement.declare_dead(epoch, *node, *incarnation)
            }
            Command::Change { node, incarnation, changes } => {
                placement.change(epoch, *node, *incarnation, changes, version)
            }
            Command::Stay { node, incarnation } => placement.stay(epoch, *node, *incarnation),
            Command::Pin { partition, node } => placement.pin(*partition, *node),
            Command::Unpin { partition } => placement.unpin(*partition),
            Command::Weight { node, weight } => placement.set_weight(epoch, *node, *weight),
            Command::Zone { node, zone } => placement.set_zone(*node, zone),
            Command::Remove { node } => placement.remove_member(epoch, *node),
            Command::Recover { partitions } => placement.recover(epoch, *partitions),
            Command::Intern { names } => intern(&mut self.symbols, names, self.version),
            Command::Upgrade { version } => self.upgrade(*version),
            Command::KeepFeedPosition { position } => {
                self.feeds.apply(epoch, *position).map(|()| Vec::new())
            }
            Command::Claim { id, identity } => {
                self.claim(epoch, *id, identity).map(|()| Vec::new())
            }
            Command::Writer { holder, step } => {
                self.step_writer(epoch, *holder, step).map(|()| Vec::new())
            }
            Command::Balance { balancing } => {
                self.set_balancing(epoch, *balancing);
                Ok(vec![Event::Balancing(*balancing)])
            }
            Command::Plan(plan) => self.plan(epoch, plan),
            Command::EndJob { job, begun_ms, at_ms, changed } => {
                self.end_job(*job, *begun_ms, *at_ms, *changed)
            }
            Command::CancelJob { job, at_ms } => self.cancel_job(epoch, *job, *at_ms),
            Command::LimitBalancing { bytes_per_s } => {
                Arc::make_mut(&mut self.jobs).bytes_per_s = *bytes_per_s;
                Ok(vec![Event::BalancingLimited(*bytes_per_s)])
            }
            Command::Snapshot(step) => self.snapshot(epoch.0, step),
            Command::AutoRestore(step) => {
                let before = Arc::clone(&placement.auto_restores);
                let events = self.step_auto_restore(epoch, step)?;
                self.placement.forget_returned(&before, &self.snapshots.restores);
                Ok(events)
            }
            Command::Recovery(step) => {
                let were_short = placement.short_of_room();
                let events = placement.step_recovery(step, &mut self.feeds, self.symbols.len())?;
                if !were_short.is_subset(&placement.short_of_room()) {
                    self.change_shares(epoch, Trigger::Room);
                }
                Ok(events)
            }
            Command::KeepDrain { node, incarnation, lasts } => {
                placement.keep_drain(*node, *incarnation, *lasts).map(|()| Vec::new())
            }
            Command::Journal(step) => self.step_journal(epoch, step),
            Command::Delete(deletion) => {
                let events = placement.delete(epoch, deletion)?;
                Arc::make_mut(&mut self.mixtures).follow(deletion);
                Ok(events)
            }
            Command::NoteMixtures { mixtures } => {
                Arc::make_mut(&mut self.mixtures).note(epoch, mixtures).map(|()| Vec::new())
            }
            Command::DefineTable(table) => {
                let defined = Arc::make_mut(&mut self.tables).define(table);
                defined.map(|_| Vec::new()).map_err(|why| Refused::Invalid(why.to_string()))
            }
            Command::Deploy(step) => {
                Arc::make_mut(&mut self.deploys).apply(epoch.0, step, placement)
            }
            Command::Strategy(change) => {
                self.strategy.apply(change, placement).map(|()| Vec::new())
            }
            Command::Copies { copies } => {
                let events = placement.set_copies(epoch, *copies, version)?;
                self.copies_are_open = false;
                Ok(events)
            }
        }
    }

    fn found(&mut self, cluster: u128, bits: u8, copies: u8) -> Result {
        let events = self.placement.bootstrap(cluster, bits, copies.max(1))?;
        self.copies_are_open = copies == 0;
        self.symbols = Symbols::from_one();
        self.version = Version::COPIES;
        Ok(events)
    }

    /// Declares the default number of copies once there are members for them. It never falls by
    /// itself.
    fn close_copies(&mut self, epoch: Epoch) -> Vec<Event> {
        if !self.copies_are_open {
            return Vec::new();
        }
        match self.placement.set_copies(epoch, COPIES_DEFAULT, self.version) {
            Ok(events) => {
                self.copies_are_open = false;
                events
            }
            // There are too few members.
            Err(_) => Vec::new(),
        }
    }

    fn upgrade(&mut self, version: Version) -> Result {
        if version <= self.version {
            let text = format!("the cluster already has version {}", self.version);
            return Err(Refused::Invalid(text));
        }
        if self.version < Version::RETURNS && version >= Version::RETURNS {
            self.inherit_returns(version)?;
        }
        if self.version < Version::DISKS && version >= Version::DISKS {
            self.placement.begin_recovery();
        }
        if self.version < Version::CHUNKS && version >= Version::CHUNKS {
            self.placement.begin_unfinished();
        }
        self.version = version;
        Ok(vec![Event::Upgraded(version)])
    }
}

impl Placement {
    fn bootstrap(&mut self, cluster: u128, bits: u8, copies: u8) -> Result {
        if self.cluster != 0 {
            return Err(Refused::Bootstrapped);
        }
        if cluster == 0 {
            return Err(invalid("a cluster id must not be 0"));
        }
        if !(1..=PARTITION_BITS_MAX).contains(&bits) {
            return Err(invalid("a cluster has 2^1 to 2^16 partitions"));
        }
        if !(1..=COPIES_MAX).contains(&usize::from(copies)) {
            return Err(invalid("a partition has 1 to 4 copies"));
        }
        self.cluster = cluster;
        self.bits = bits;
        self.copies = copies;
        self.assignments = vec![Assignment::NOBODY; 1 << bits];
        Ok(vec![Event::Bootstrapped { cluster }])
    }

    fn join(&mut self, epoch: Epoch, command: &Command, version: Version) -> Result {
        let Command::Join { name, incarnation, address, shards, weight, zone } = command else {
            return Err(invalid("not a join"));
        };
        check_join(name, address, *shards, *weight, zone)?;
        let known = self.members.iter().position(|member| member.name == *name);
        let id = match known {
            Some(position) => self.members[position].id,
            None => NodeId(self.ids + 1),
        };
        let member = Member {
            id,
            name: name.clone(),
            incarnation: *incarnation,
            state: MemberState::Joining,
            address: address.clone(),
            shards: *shards,
            weight: *weight,
            zone: zone.clone(),
        };
        let has_left = self.member(id).is_some_and(|old| !old.is_active());
        let mut events = Vec::new();
        match known {
            Some(position) => {
                let old = &self.members[position];
                if old.incarnation >= *incarnation {
                    return Err(Refused::Outdated { node: id, incarnation: *incarnation });
                }
                if old.state != MemberState::Dead {
                    events.push(Event::Dead(id, old.incarnation));
                }
                let ended = core::mem::replace(&mut self.members[position], member);
                self.make_eligible(&ended);
            }
            None if self.members.len() >= MEMBERS_MAX => return Err(Refused::Full),
            None => {
                self.ids = id.0;
                self.members.push(member);
            }
        }
        events.push(Event::Joining(id, *incarnation));
        if known.is_some() && !Defect::EmptyReplicaInSync.planted() {
            let mut tally = Tally::default();
            let is_expected = has_left && version >= Version::HISTORY;
            self.drop_ended(epoch, id, is_expected, &mut tally);
            events.extend(self.resume_without(epoch, id, &mut tally));
            // Report no offline partitions: the member is joining, and gets them back shortly.
            tally.offline.clear();
            events.extend(tally.events());
        }
        Ok(events)
    }

    fn activate(
        &mut self,
        epoch: Epoch,
        node: NodeId,
        incarnation: Incarnation,
        balancing: Balancing,
    ) -> Result {
        self.set_state(node, incarnation, &[MemberState::Joining], MemberState::Active)?;
        let mut events = vec![Event::Active(node, incarnation)];
        let mut tally = Tally::default();
        events.extend(self.choose_owners(epoch, Some(node), Absent::Awaited));
        // Other partitions that only an earlier incarnation held have lost their ticks.
        let partitions = self.reset_lost(epoch, node, &mut tally);
        if partitions > 0 {
            events.push(Event::DataLost { node, partitions });
        }
        self.note_back(epoch, node);
        self.end_restart(node);
        events.extend(self.resume_drain(node, incarnation)?);
        let may_exceed = |other| other == node && balancing == Balancing::Running;
        self.prefer_offered(epoch, may_exceed, &mut tally);
        self.spread(epoch, &mut tally);
        events.extend(tally.events());
        Ok(events)
    }

    pub(super) fn leave(&mut self, node: NodeId, incarnation: Incarnation) -> Result {
        // A joining member is empty. It must not hand over the partitions that wait for it.
        let is_awaited = self.has_histories() && self.assignments.iter().any(|a| a.holds(node));
        let from = [MemberState::Active, MemberState::Joining];
        let from = if is_awaited { &from[..1] } else { &from[..] };
        self.set_state(node, incarnation, from, MemberState::Leaving)?;
        Ok(vec![Event::Leaving(node, incarnation)])
    }

    /// Cancels the moves of owners to a member, which otherwise would never end.
    pub(super) fn cancel_moves_to(&mut self, node: NodeId) {
        for assignment in self.assignments.iter_mut().filter(|a| a.target == node) {
            assignment.target = NodeId(0);
        }
    }

    /// Returns a leaving member to service. It keeps everything that has not moved yet.
    pub(super) fn stay(&mut self, epoch: Epoch, node: NodeId, incarnation: Incarnation) -> Result {
        self.set_state(node, incarnation, &[MemberState::Leaving], MemberState::Active)?;
        self.drained.remove(&node);
        let mut tally = Tally::default();
        self.spread(epoch, &mut tally);
        for partition in self.owned_by(node).collect::<Vec<_>>() {
            self.note_served(epoch, partition.0 as usize, None);
        }
        let active = core::iter::once(Event::Active(node, incarnation));
        Ok(active.chain(tally.events()).collect())
    }

    fn declare_dead(&mut self, epoch: Epoch, node: NodeId, incarnation: Incarnation) -> Result {
        let from = [MemberState::Joining, MemberState::Active, MemberState::Leaving];
        let ended = self.member(node).ok_or(Refused::NoMember(node))?.clone();
        let is_expected = !ended.is_active();
        self.set_state(node, incarnation, &from, MemberState::Dead)?;
        self.make_eligible(&ended);
        let mut tally = Tally::default();
        self.drop_ended(epoch, node, is_expected, &mut tally);
        let resumed = self.resume_without(epoch, node, &mut tally);
        tally.is_expected = is_expected;
        let dead = core::iter::once(Event::Dead(node, incarnation));
        Ok(dead.chain(resumed).chain(tally.events()).collect())
    }

    /// Drops the copies of a member that has ended. After an orderly stop (`is_expected`), the
    /// member may have saved them in a snapshot.
    fn drop_ended(&mut self, epoch: Epoch, node: NodeId, is_expected: bool, tally: &mut Tally) {
        let spared = if is_expected { self.spared_by(node) } else { Vec::new() };
        self.drop_member(epoch, node, tally);
        self.note_spared(epoch, &spared);
    }

    fn pin(&mut self, partition: PartitionId, node: NodeId) -> Result {
        let member = self.member(node).ok_or(Refused::NoMember(node))?;
        if member.state == MemberState::Dead {
            return Err(Refused::Outdated { node, incarnation: member.incarnation });
        }
        if self.assignment(partition).is_none() {
            return Err(Refused::Invalid(format!("there is no partition {partition}")));
        }
        if self.pins.len() >= PINS_MAX && !self.pins.contains_key(&partition) {
            return Err(Refused::Invalid(format!(
                "the cluster already has {PINS_MAX} pins, the maximum"
            )));
        }
        self.pins.insert(partition, node);
        Ok(vec![Event::Pinned(partition, node)])
    }

    fn unpin(&mut self, partition: PartitionId) -> Result {
        match self.pins.remove(&partition) {
            Some(_) => Ok(vec![Event::Unpinned(partition)]),
            None => Err(Refused::Invalid(format!("partition {partition} is not pinned"))),
        }
    }

    fn set_weight(&mut self, epoch: Epoch, node: NodeId, weight: u16) -> Result {
        if weight > WEIGHT_MAX {
            return Err(invalid("a weight is 0 to 1000"));
        }
        self.running_member(node)?.weight = weight;
        // The member may be the first one that can hold partitions.
        let mut tally = Tally::default();
        self.spread(epoch, &mut tally);
        Ok(tally.events())
    }

    fn set_zone(&mut self, node: NodeId, zone: &str) -> Result {
        check_zone(zone)?;
        self.running_member(node)?.zone = zone.into();
        Ok(Vec::new())
    }

    fn running_member(&mut self, node: NodeId) -> Result<&mut Member> {
        let position = self.position(node).ok_or(Refused::NoMember(node))?;
        let member = &mut self.members[position];
        if member.state == MemberState::Dead {
            return Err(Refused::Outdated { node, incarnation: member.incarnation });
        }
        Ok(member)
    }

    fn remove_member(&mut self, epoch: Epoch, node: NodeId) -> Result {
        let position = self.position(node).ok_or(Refused::NoMember(node))?;
        let member = &self.members[position];
        if member.state != MemberState::Dead {
            return Err(Refused::Invalid(format!(
                "{} is not dead; drain and stop it first",
                member.name
            )));
        }
        let held = self.assignments.iter().filter(|assignment| assignment.holds(node)).count();
        if held > 0 {
            return Err(Refused::Invalid(format!(
                "{} holds the last copy of {held} partitions; start it again, or recover them",
                member.name
            )));
        }
        let name = self.members.remove(position).name;
        self.pins.retain(|_, pinned| *pinned != node);
        self.drained.remove(&node);
        self.forget_holder(node);
        self.forget_disk(node);
        self.end_restart(node);
        let resumed = self.resume_without(epoch, node, &mut Tally::default());
        Ok([Event::Removed { name }].into_iter().chain(resumed).collect())
    }

    fn set_state(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
        from: &[MemberState],
        to: MemberState,
    ) -> Result<()> {
        let position = self.position(node).ok_or(Refused::NoMember(node))?;
        let member = &mut self.members[position];
        if member.incarnation != incarnation || !from.contains(&member.state) {
            return Err(Refused::Outdated { node, incarnation });
        }
        member.state = to;
        Ok(())
    }
}

fn check_join(name: &str, address: &str, shards: u16, weight: u16, zone: &str) -> Result<()> {
    let text = |text: &str| text.chars().all(|c| !c.is_control() && !c.is_whitespace());
    check_zone(zone)?;
    if name.is_empty() || name.len() > NODE_NAME_BYTES_MAX || !text(name) {
        return Err(invalid("a node id has 1 to 64 bytes without white space"));
    }
    if address.is_empty() || address.len() > ADDRESS_BYTES_MAX || !text(address) {
        return Err(invalid("an address has 1 to 256 bytes without white space"));
    }
    if !shards.is_power_of_two() || shards > SHARDS_MAX {
        return Err(invalid("a node has 1, 2, 4, 8 or 16 shards"));
    }
    if weight > WEIGHT_MAX {
        return Err(invalid("a weight is 0 to 1000"));
    }
    Ok(())
}

fn check_zone(zone: &str) -> Result<()> {
    let plain = zone.chars().all(|c| !c.is_control() && !c.is_whitespace());
    if zone.len() > NODE_NAME_BYTES_MAX || !plain {
        return Err(invalid("a zone has up to 64 bytes without white space"));
    }
    Ok(())
}

fn intern(symbols: &mut Symbols, names: &[String], version: Version) -> Result {
    if names.len() > INTERN_BATCH_MAX {
        return Err(invalid("too many names in one request"));
    }
    for name in names {
        Symbols::check(name).map_err(|error| Refused::symbol(name, error))?;
        replay::symbols::check_name(name, version)?;
    }
    let first = symbols.len();
    for name in names {
        // If the table becomes full now, the ids that were issued before stay issued.
        replay::symbols::check_room(symbols, name, version)?;
        symbols.intern(name).map_err(|error| Refused::symbol(name, error))?;
    }
    let count = symbols.len() - first;
    Ok(if count == 0 { Vec::new() } else { vec![Event::Interned { first, count }] })
}

fn invalid(text: &str) -> Refused {
    Refused::Invalid(text.into())
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
