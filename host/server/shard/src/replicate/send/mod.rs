//! The lanes to this shard's replicas, and which partitions may take ticks.
//!
//! A batch waits for every in-sync replica and every copy that is being filled. A partition takes
//! ticks only while it has as many copies as declared.
//!
//! What happens when...
//! * *a replica refuses a slot, or its lane is lost*: the unsettled ticks of the partition are
//!   refused to their producers, who send them again. The copy is repaired meanwhile. Usually, the
//!   replica knew a newer view.
//! * *a repair is refused*: because of a newer epoch, the partition is fenced until that view
//!   arrives. For any other reason, the copy differs from the owner's, and the log is asked to drop
//!   it.
//! * *a replica is slow*: its lane fills up, and producers have to wait.
//! * *a replica is full*: new ticks of its partitions are refused, and its copies stay in sync (see
//!   [`crate::replicate::send::replica_memory`]).

pub(crate) mod backfill;
pub(crate) mod lane;
pub(crate) mod pace;
pub(crate) mod replica_memory;
pub(crate) mod route;
mod routes;
pub(crate) mod saved;
pub(crate) mod watermarks;

use crate::Identity;
use crate::fetch::{Draft, PageSize};
use crate::ledger::Ledger;
use crate::replicate::send::backfill::{Allowance, Need};
use crate::replicate::send::lane::{Refused, SendLane};
use crate::replicate::send::pace::Pace;
use crate::replicate::send::route::{Route, Targets, is_filling};
use crate::run::{Run, Target};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zepto_cluster::balance::is_optional;
use zepto_cluster::links::{SentLane, WaitingLane};
use zepto_cluster::topology::jobs::Obstacle;
use zepto_cluster::topology::{AssignmentChange, ChangeKind};
use zepto_cluster::view::{Destination, View};
use zepto_core::copying::{CopyProgress, CopyStage};
use zepto_core::defect::Defect;
use zepto_core::fetch::{Fetch, NoPage};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId, Refusal};
use zepto_transport::Transport;
use zepto_transport::mailbox::Opened;

/// Set in a lane number to refer to the replica's synced position instead of its acknowledged
/// position.
const SYNCED: u32 = 1 << 31;

pub(crate) struct SendLanes<T: Transport> {
    pub(crate) lanes: Vec<SendLane<T>>,
    /// By partition.
    pub(crate) routes: Vec<Route>,
    view: Option<Arc<View>>,
    me: Identity,
    /// The shards with replicas, in sync or not.
    wanted: BTreeMap<Destination, Incarnation>,
    /// Copies that differ from the owner's, and the epoch at which this was found.
    diverged: BTreeMap<(PartitionId, NodeId), (Epoch, ChangeKind)>,
    /// Optional copies that are given up, with the epoch at which this was decided.
    given_up: BTreeMap<(PartitionId, NodeId), (Epoch, Obstacle)>,
    /// How fast optional copies may be sent.
    pub(crate) pace: Pace,
    /// Copies reported as complete in an epoch. While it lasts, they may become in sync.
    reported: BTreeMap<(PartitionId, NodeId), Epoch>,
    /// Partitions whose unsettled ticks must be sent again, because copies may lack them.
    pub(crate) uncommitted: BTreeSet<PartitionId>,
    next_number: u32,
    /// Declared number of copies.
    copies: usize,
    changed: bool,
}

impl<T: Transport> SendLanes<T> {
    pub fn new(me: Identity) -> Self {
        Self {
            lanes: Vec::new(),
            routes: Vec::new(),
            view: None,
            me,
            wanted: BTreeMap::new(),
            diverged: BTreeMap::new(),
            given_up: BTreeMap::new(),
            pace: Pace::default(),
            reported: BTreeMap::new(),
            uncommitted: BTreeSet::new(),
            next_number: 0,
            copies: 1,
            changed: false,
        }
    }

    /// Takes over a new lane, if it is still wanted.
    pub fn attach(&mut self, opened: Opened<T>, ledger: &Ledger) {
        if self.wanted.get(&opened.to) != Some(&opened.incarnation) {
            return;
        }
        if self.lanes.iter().any(|lane| lane.to == opened.to) {
            return;
        }
        self.next_number += 1;
        let mut lane = SendLane::new(self.next_number, opened);
        // An in-sync copy may lack ticks of an earlier lane or an earlier owner.
        if let Some(view) = &self.view {
            for partition in (0..view.partitions() as u32).map(PartitionId) {
                let targets = Targets::of(view, self.me, partition);
                if targets.is_some_and(|it| it.in_sync().any(|(to, _)| to == lane.to)) {
                    lane.backfill.queue(partition, Need::Repair, Epoch(0));
                }
            }
        }
        self.lanes.push(lane);
        self.rebuild(ledger);
    }

    /// Replicas without a lane.
    pub fn missing(&self) -> impl Iterator<Item = (Destination, Incarnation)> + '_ {
        let has = |to: &Destination| self.lanes.iter().any(|lane| lane.to == *to);
        self.wanted
            .iter()
            .filter(move |(to, _)| !has(to))
            .map(|(to, incarnation)| (*to, *incarnation))
    }

    /// Changes for the log: admit complete copies, rewind those that differ from the owner's, give
    /// up those without room.
    pub fn changes(&mut self, ledger: &Ledger) -> Vec<AssignmentChange> {
        let Some(view) = self.view.clone() else { return Vec::new() };
        let mut newly_reported = Vec::new();
        let change =
            |partition, what| AssignmentChange { partition, epoch: view.epoch(partition), what };
        let diverged = self.diverged.iter();
        let mut changes =
            Vec::from_iter(diverged.map(|((partition, _), (_, what))| change(*partition, *what)));
        for ((partition, node), (_, obstacle)) in &self.given_up {
            changes.push(change(*partition, ChangeKind::GiveUp(*node, *obstacle)));
        }
        for lane in &self.lanes {
            let node = lane.to.node;
            let no_room = ChangeKind::GiveUp(node, Obstacle::NoRoom);
            changes.extend(lane.memory.reported().map(|partition| change(partition, no_room)));
            for partition in lane.backfill.complete() {
                let assignment = view.placement().assignment(partition);
                let filling = assignment.is_some_and(|a| a.is_filling(node));
                if filling && !self.diverged.contains_key(&(partition, node)) {
                    let epoch = view.epoch(partition);
                    if self.reported.insert((partition, node), epoch) != Some(epoch) {
                        newly_reported.push(partition);
                    }
                    changes.push(change(partition, ChangeKind::Admit(node)));
                }
            }
        }
        // From now on, these copies may become in sync at any time.
        newly_reported.into_iter().for_each(|partition| self.refresh(partition, ledger));
        changes
    }

    /// What a copy that is being filled needs after a refusal.
    fn need_of_filling(&self, partition: PartitionId, node: NodeId, held: Epoch) -> Need {
        if self.is_reported(partition, node, held) { Need::RepairReported } else { Need::Fill }
    }

    /// Whether the log was asked to count this copy as in sync.
    fn is_reported(&self, partition: PartitionId, node: NodeId, epoch: Epoch) -> bool {
        self.reported.get(&(partition, node)) == Some(&epoch)
    }

    /// Whether [`Self::missing`] and [`Self::changes`] may have changed since the last call.
    pub fn take_changed(&mut self) -> bool {
        core::mem::take(&mut self.changed)
    }

    #[inline]
    pub(crate) fn route(&self, partition: PartitionId) -> &Route {
        self.routes.get(partition.0 as usize).unwrap_or(&Route::NONE)
    }

    /// Whether a partition has enough copies to take a tick. If the producer waits only for the
    /// owner, the in-sync replicas are enough.
    ///
    /// # Errors
    /// `NotEnoughCopies`, for now.
    #[inline]
    pub fn admits(&self, partition: PartitionId, memory_only: bool) -> Result<(), Refusal> {
        let route = self.route(partition);
        if route.has_enough_copies || (memory_only && route.is_complete) {
            Ok(())
        } else {
            Err(Refusal::NotEnoughCopies)
        }
    }

    /// Whether every lane of a partition has room for one more tick.
    #[inline]
    pub fn has_room(&self, partition: PartitionId, is_synced: bool) -> bool {
        let mut lanes = self.route(partition).lanes().iter();
        lanes.all(|lane| {
            let lane = &self.lanes[usize::from(*lane)];
            lane.has_room()
                && lane.backfill.has_room_for(1)
                && !lane.memory.is_unknown()
                && (!is_synced || lane.has_room_to_sync())
        })
    }

    /// Whether every lane has room for so many ticks, of whichever partitions.
    pub fn has_room_for_all(&self, ticks: usize) -> bool {
        self.lanes.iter().all(|lane| {
            lane.has_room_for(ticks as u64)
                && lane.backfill.has_room_for(ticks)
                && !lane.memory.is_unknown()
        })
    }

    /// Writes appended ticks of one producer to the lanes of all copies. The caller has checked the
    /// room.
    #[inline(never)]
    pub fn send(&mut self, run: &Run<'_>, producer: u32, ledger: &mut Ledger) {
        let Some(id) =
            ledger.producers_mut().get_mut(producer).map(|sequences| sequences.producer())
        else {
            return;
        };
        for (tick, &Target { partition, sequence, .. }) in run.slots.iter().zip(&*run.places) {
            for lane in self.routes[partition.0 as usize].lanes() {
                let lane = &mut self.lanes[usize::from(*lane)];
                lane.bind(partition, ledger.epoch(partition), sequence, ledger);
                lane.introduce(producer, id);
                lane.send(tick);
                lane.backfill.note_tick(partition);
            }
        }
    }

    /// Makes the current batch wait until the replicas of a partition have confirmed everything
    /// that was sent, such as the first copy of a repeated tick. In a new epoch, they first have to
    /// agree that their copies are the owner's. The caller has checked the room.
    pub fn confirm(&mut self, partition: PartitionId, ledger: &Ledger) {
        let epoch = ledger.epoch(partition);
        let next = ledger.store().next_sequence(partition).unwrap_or(1);
        let route = *self.route(partition);
        for lane in route.lanes() {
            let lane = &mut self.lanes[usize::from(*lane)];
            lane.bind(partition, epoch, next, ledger);
            lane.join_batch();
        }
    }

    /// Asks the replicas of a partition that are in sync, or may be by now, whether they still
    /// accept this owner. They do so by acknowledging the returned (lane, position) pairs. `None`
    /// if a lane is missing or full.
    pub fn request_confirmation(
        &mut self,
        partition: PartitionId,
        ledger: &Ledger,
    ) -> Option<Vec<(u32, u64)>> {
        let route = *self.route(partition);
        let places = route.binding_lanes();
        let has_room = |lane: &u16| self.lanes[usize::from(*lane)].has_room();
        if !route.is_complete || !places.iter().all(has_room) {
            return None;
        }
        let epoch = ledger.epoch(partition);
        let next = ledger.store().next_sequence(partition)?;
        let positions = places.iter().map(|place| {
            let lane = &mut self.lanes[usize::from(*place)];
            lane.rebind(partition, epoch, next, ledger.commit_watermark(partition));
            (lane.number, lane.head())
        });
        Some(positions.collect())
    }

    /// Publishes the slots of a batch, lane by lane; yields the (lane, position) pairs that it
    /// waits for.
    pub fn finish_batch(&mut self, is_synced: bool) -> impl Iterator<Item = (u32, u64)> + '_ {
        let bit = if is_synced { SYNCED } else { 0 };
        let lanes = self.lanes.iter_mut();
        lanes.filter_map(move |lane| Some((lane.number | bit, lane.finish_batch(is_synced)?)))
    }

    /// Whether all replicas of a partition that are in sync, or may be by now, have a lane and have
    /// confirmed their repairs.
    pub fn is_confirmed(&self, partition: PartitionId) -> bool {
        let route = self.route(partition);
        let done = |lane: &u16| !self.lanes[usize::from(*lane)].backfill.is_unfinished(partition);
        route.is_complete && route.binding_lanes().iter().all(done)
    }

    /// Whether a partition is confirmed, with as many copies as declared. A new copy that is still
    /// fetching its earlier ticks counts, or all ticks of a long fill would be sent again after an
    /// interruption.
    pub fn is_fully_replicated(&self, partition: PartitionId) -> bool {
        let route = self.route(partition);
        let lanes = route.lanes().iter().map(|lane| &self.lanes[usize::from(*lane)]);
        let new = lanes.filter(|lane| lane.backfill.has_confirmed(partition, lane.acknowledged()));
        self.is_confirmed(partition) && route.in_sync_lanes().len() + new.count() + 1 >= self.copies
    }

    /// Answers the request of a node with a new copy.
    pub fn draft(
        &mut self,
        ledger: &mut Ledger,
        node: NodeId,
        fetch: Fetch,
        size: PageSize,
    ) -> Result<Draft, NoPage> {
        let mut lanes = self.lanes.iter_mut().filter(|lane| lane.to.node == node);
        let supply = lanes.find_map(|lane| lane.backfill.supply(fetch.partition));
        let supply = supply.ok_or(NoPage::End)?;
        let view = self.view.as_ref().ok_or(NoPage::End)?;
        let is_optional = is_optional(view.placement(), self.me.node, fetch.partition);
        supply.draft(ledger, fetch, size, is_optional.then_some(&mut self.pace))
    }

    /// How far the copies are that are being filled.
    pub fn copies(&self) -> Vec<CopyProgress> {
        let mut copies = Vec::new();
        for lane in &self.lanes {
            let to = lane.to.node;
            let stage = CopyStage::NoRoom;
            let waiting = |partition| CopyProgress { partition, to, stage, ticks: 0, of: 0 };
            copies.extend(lane.backfill.progress(to).chain(lane.memory.reported().map(waiting)));
        }
        let Some(placement) = self.view.as_ref().map(|view| view.placement()) else {
            return copies;
        };
        for copy in copies.iter_mut().filter(|copy| copy.stage == CopyStage::Copying) {
            if placement.waits_for_disk(copy.partition, copy.to) {
                copy.stage = CopyStage::NoRoom;
            }
        }
        copies
    }

    pub fn debug_state(&self) -> String {
        let lanes = self.lanes.iter().map(SendLane::debug_state).collect::<Vec<_>>();
        let routes = self.routes.iter().enumerate().filter(|(_, route)| !route.has_enough_copies);
        let short = routes.map(|(p, route)| (p, route.is_complete)).collect::<Vec<_>>();
        format!("lanes {lanes:?}, diverged {:?}, too few copies {short:?}", self.diverged)
    }

    pub fn publish(&mut self) {
        self.lanes.iter_mut().for_each(SendLane::publish);
    }

    /// Sends ticks that copies lack; returns the number of slots.
    pub fn fill(
        &mut self,
        ledger: &mut Ledger,
        pages: PageSize,
        unchecked: &BTreeSet<PartitionId>,
        now: Nanos,
    ) -> usize {
        if self.lanes.iter().all(|lane| lane.backfill.is_idle()) {
            return 0;
        }
        let mut changed = Vec::new();
        let mut sent = 0;
        let view = self.view.clone();
        let me = self.me.node;
        let is_optional = |partition| {
            view.as_ref().is_some_and(|view| is_optional(view.placement(), me, partition))
        };
        self.pace.advance(now);
        for lane in self.lanes.iter_mut().filter(|lane| now >= lane.backfill.rests_until) {
            let ticks = self.pace.ticks();
            let is_limited = self.pace.is_limited();
            let mut allowance =
                Allowance { is_optional: &is_optional, ticks, is_limited, pages, unchecked };
            sent += lane.fill(ledger, now, &mut allowance, &mut changed);
            self.pace.spend(ticks - allowance.ticks);
            if let Some(partition) = lane.backfill.too_slow(&is_optional) {
                let given_up = (ledger.epoch(partition), Obstacle::TooSlow);
                let is_new = self.given_up.insert((partition, lane.to.node), given_up).is_none();
                self.changed |= is_new;
            }
        }
        // New ticks also go to copies that have begun, and are taken once enough copies count.
        changed.into_iter().for_each(|partition| self.refresh(partition, ledger));
        sent
    }

    /// Reads acknowledgements and refusals; returns whether there were any, or a lane was lost.
    pub fn poll(&mut self, ledger: &mut Ledger, now: Nanos) -> bool {
        let mut has_news = false;
        let mut refused = Vec::new();
        let mut closed = Vec::new();
        let mut counts = Vec::new();
        for lane in &mut self.lanes {
            let before = lane.acknowledged();
            let answers = lane.poll(ledger);
            let is_further = lane.acknowledged() != before;
            has_news |= is_further;
            refused.extend(answers.refused.into_iter().map(|refused| (lane.number, refused)));
            if answers.is_closed {
                closed.push(lane.number);
            }
            if is_further && lane.backfill.acknowledge(lane.acknowledged(), &mut counts) {
                self.changed = true;
            }
        }
        if !refused.is_empty() || !closed.is_empty() {
            let partitions = BTreeSet::from_iter(refused.iter().map(|(_, it)| it.partition));
            for (lane, refused) in refused {
                self.handle_refusal(lane, refused, ledger, now);
            }
            closed.iter().for_each(|lane| self.remove_lane(*lane, ledger));
            if closed.is_empty() {
                self.rebuild_some(partitions.into_iter(), ledger)
            } else {
                self.rebuild(ledger)
            }
            has_news = true;
        }
        counts.into_iter().for_each(|partition| self.refresh(partition, ledger));
        self.ask_for_room(ledger, now);
        self.advance_checkpoint(ledger);
        has_news
    }

    /// Decides what to do about a copy whose replica refused a slot.
    fn handle_refusal(&mut self, number: u32, refused: Refused, ledger: &mut Ledger, now: Nanos) {
        let Refused { partition, reason, index, begin } = refused;
        let Some(place) = self.lanes.iter().position(|lane| lane.number == number) else { return };
        let Some(view) = &self.view else { return };
        let node = self.lanes[place].to.node;
        let Some(filling) = is_filling(view, self.me.node, partition, node) else { return };
        let held = ledger.epoch(partition);
        let need = if filling { self.need_of_filling(partition, node, held) } else { Need::Repair };
        let lane = &mut self.lanes[place];
        // The current repair began later, and includes what was refused.
        if lane.backfill.started_at(partition).is_some_and(|begun| index < begun) {
            return;
        }
        self.uncommitted.insert(partition);
        let has_no_room = need == Need::Fill && reason == Refusal::Overloaded;
        match begin {
            // Another refusal of the same attempt.
            _ if lane.memory.is_awaited_by(partition) => {}
            _ if has_no_room => {
                lane.backfill.cancel(partition);
                lane.memory.refuse_copy(partition, ledger.store().bytes_of(partition), now);
            }
            // The replica knows a newer epoch. Nothing can begin here before that view arrives.
            Some(epoch) if epoch == held && reason == Refusal::StaleEpoch => {
                lane.backfill.queue(partition, need, held);
                ledger.fence(partition);
            }
            Some(epoch) if epoch == held => {
                tracing::warn!(
                    %partition, %node, ?reason,
                    "a copy differs from the owner's; asking the log to fill it again"
                );
                // A copy that is in sync has the settled ticks.
                let settled = if filling { 1 } else { ledger.unsettled(partition) };
                let end = ledger.store().next_sequence(partition).unwrap_or(1);
                let rewind = ChangeKind::Rewind { node, settled: settled.clamp(1, end), end };
                self.diverged.insert((partition, node), (held, rewind));
            }
            _ => {
                lane.backfill.retry(partition, need, reason, now);
                let is_optional = is_optional(view.placement(), self.me.node, partition);
                if is_optional && need == Need::Fill && lane.backfill.has_no_room(partition) {
                    self.given_up.insert((partition, node), (held, Obstacle::NoRoom));
                    self.changed = true;
                }
            }
        }
    }

    /// The lanes with slots that their replicas have yet to acknowledge.
    pub fn waiting(&self) -> impl Iterator<Item = SentLane> + '_ {
        self.lanes.iter().filter(|lane| lane.is_waiting()).map(|lane| {
            let Destination { node: peer, shard } = lane.to;
            let waits = WaitingLane { peer, shard, settled: lane.acknowledged() };
            SentLane { shard: self.me.shard, number: lane.number, waits }
        })
    }

    /// Gives up a lane as if it were lost.
    pub fn close(&mut self, number: u32, ledger: &mut Ledger) {
        self.remove_lane(number, ledger);
        self.rebuild(ledger);
    }

    /// Removes a lost lane. Its replica keeps its role: another lane is opened, and ticks that the
    /// replica may lack are sent again.
    fn remove_lane(&mut self, number: u32, ledger: &mut Ledger) {
        let Some(place) = self.lanes.iter().position(|lane| lane.number == number) else { return };
        let lane = self.lanes.remove(place);
        tracing::warn!(to = %lane.to.node, "lost the lane to a replica; opening another one");
        ledger.counters_mut().broken_lanes += 1;
        let Some(view) = self.view.clone() else { return };
        if Defect::LostLaneCountsAsTaken.planted() {
            return;
        }
        for partition in (0..view.partitions() as u32).map(PartitionId) {
            let Some(targets) = Targets::of(&view, self.me, partition) else { continue };
            if targets.all().any(|(to, _)| to == lane.to) {
                self.uncommitted.insert(partition);
            }
        }
    }

    /// The position that a replica has acknowledged; a lane that is gone has nothing to confirm.
    pub fn acknowledged(&self, number: u32) -> u64 {
        let lane = self.lanes.iter().find(|lane| lane.number == number & !SYNCED);
        lane.map_or(
            u64::MAX,
            if number & SYNCED == 0 { SendLane::acknowledged } else { SendLane::synced },
        )
    }

    /// The position up to which a replica has taken slots, even if its journal lacks them.
    pub fn consumed(&self, number: u32) -> u64 {
        let lane = self.lanes.iter().find(|lane| lane.number == number);
        lane.map_or(u64::MAX, SendLane::consumed)
    }

    pub fn has_lane(&self, number: u32) -> bool {
        self.lanes.iter().any(|lane| lane.number == number)
    }
}
