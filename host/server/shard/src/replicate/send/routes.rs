//! Follows views, and computes the lanes that carry the ticks of each partition.

use super::SendLanes;
use crate::ledger::Ledger;
use crate::replicate::send::backfill::Need;
use crate::replicate::send::lane::SendLane;
use crate::replicate::send::route::{Route, Targets, is_filling};
use std::sync::Arc;
use zepto_cluster::topology::Assignment;
use zepto_cluster::view::{Destination, View};
use zepto_core::defect::Defect;
use zepto_core::{Epoch, PartitionId};
use zepto_transport::Transport;

impl<T: Transport> SendLanes<T> {
    /// Follows a new view. Lanes to shards without replicas are dropped: they have nothing more to
    /// confirm, and ticks that only they could confirm are uncommitted.
    ///
    /// Ingestion waits meanwhile, so steady routes that are not flagged in `changes` are skipped.
    pub fn install(&mut self, view: &Arc<View>, mut changes: Vec<bool>, ledger: &Ledger) {
        let old = self.view.replace(Arc::clone(view));
        let mut repairs = Vec::new();
        self.copies = usize::from(view.placement().copies);
        self.wanted.clear();
        for partition in self.lanes.iter().flat_map(|lane| lane.backfill.repairs()) {
            changes[partition.0 as usize] = true;
        }
        for (partition, is_changed) in (0..).map(PartitionId).zip(&mut changes) {
            let Some(targets) = Targets::of(view, self.me, partition) else { continue };
            self.wanted.extend(targets.all());
            let route = self.route(partition);
            *is_changed |= !route.is_plain() || route.lanes().len() < targets.all().count();
            if !*is_changed {
                continue;
            }
            for (to, _) in targets.in_sync() {
                // A replica that did not get every tick before it became in sync may lack some. So
                // may a replica that is still being sent the ticks it missed.
                if !self.is_on_route(partition, to) {
                    self.uncommitted.insert(partition);
                    repairs.push((partition, to));
                } else if self.is_unfinished(partition, to) {
                    self.uncommitted.insert(partition);
                }
            }
            let copies = targets.in_sync().count() + 1;
            let changed =
                old.as_ref().is_none_or(|old| old.epoch(partition) != view.epoch(partition));
            if changed && (copies < self.copies || ledger.is_unreleased(partition)) {
                self.uncommitted.insert(partition);
            }
        }
        let wanted = &self.wanted;
        let lanes = self.lanes.len();
        self.lanes.retain(|lane| wanted.get(&lane.to) == Some(&lane.incarnation));
        let me = self.me.node;
        self.diverged.retain(|(partition, node), (epoch, _)| {
            let assignment = view.placement().assignment(*partition);
            // If the log still wants the copy after its decision, the copy is filled again.
            let decided = |a: &&Assignment| {
                a.owner() == Some(me) && !(a.is_filling(*node) && a.epoch > *epoch)
            };
            assignment.filter(decided).is_some_and(|a| a.holds(*node) || a.is_filling(*node))
        });
        self.reported.retain(|(partition, _), epoch| view.epoch(*partition) == *epoch);
        self.given_up.retain(|(partition, _), (epoch, _)| view.epoch(*partition) == *epoch);
        for lane in &mut self.lanes {
            let node = lane.to.node;
            lane.backfill.install(|partition| is_filling(view, me, partition, node));
            lane.memory.install(|partition| is_filling(view, me, partition, node) == Some(true));
        }
        for (partition, to) in repairs {
            for lane in self.lanes.iter_mut().filter(|lane| lane.to == to) {
                if !lane.backfill.has_job(partition) {
                    lane.backfill.queue(partition, Need::Repair, Epoch(0));
                }
            }
        }
        if (self.lanes.len(), self.routes.len()) != (lanes, changes.len()) {
            return self.rebuild(ledger);
        }
        let changed = (0..).map(PartitionId).zip(changes).filter(|(_, is_changed)| *is_changed);
        self.rebuild_some(changed.map(|(partition, _)| partition), ledger);
        debug_assert!(self.is_up_to_date(ledger));
    }

    /// Whether all routes are what [`Self::rebuild`] would make of them.
    fn is_up_to_date(&mut self, ledger: &Ledger) -> bool {
        let mut all = (0..).map(PartitionId).zip(self.routes.clone());
        all.all(|(partition, route)| self.compute_route(partition, ledger) == route)
    }

    /// Whether the ticks of a partition are sent to this shard.
    fn is_on_route(&self, partition: PartitionId, to: Destination) -> bool {
        let lanes = self.route(partition).lanes().iter();
        lanes.map(|lane| &self.lanes[usize::from(*lane)]).any(|lane| lane.to == to)
    }

    /// Whether the copy on this shard has not confirmed a backfill or repair yet.
    fn is_unfinished(&self, partition: PartitionId, to: Destination) -> bool {
        let is_unfinished =
            |lane: &SendLane<T>| lane.to == to && lane.backfill.is_unfinished(partition);
        self.lanes.iter().any(is_unfinished)
    }

    /// Computes all routes again.
    pub fn rebuild(&mut self, ledger: &Ledger) {
        let count = self.view.as_ref().map_or(0, |view| view.partitions());
        self.routes.clear();
        self.routes.resize(count, Route::NONE);
        self.lanes.iter_mut().for_each(|lane| lane.reserve_for(count));
        self.rebuild_some((0..count as u32).map(PartitionId), ledger);
    }

    /// Computes the routes of some partitions again. The indices of the lanes must be unchanged,
    /// because the other routes refer to them.
    pub(super) fn rebuild_some(
        &mut self,
        partitions: impl Iterator<Item = PartitionId>,
        ledger: &Ledger,
    ) {
        partitions.for_each(|partition| self.refresh(partition, ledger));
        self.changed = true;
    }

    pub(super) fn refresh(&mut self, partition: PartitionId, ledger: &Ledger) {
        let route = self.compute_route(partition, ledger);
        if let Some(slot) = self.routes.get_mut(partition.0 as usize) {
            *slot = route;
        }
    }

    fn compute_route(&mut self, partition: PartitionId, ledger: &Ledger) -> Route {
        let mut route = Route::NONE;
        let Some(view) = self.view.clone() else { return route };
        let Some(targets) = Targets::of(&view, self.me, partition) else { return route };
        let mut copies = 1;
        let mut with_room = 1 + targets.all().count();
        for (to, _) in targets.in_sync() {
            let place = self.lanes.iter().position(|lane| lane.to == to);
            route.has_full_replica |= place.is_some_and(|place| self.lanes[place].memory.is_full());
            let diverged = self.diverged.contains_key(&(partition, to.node));
            match place.filter(|place| !diverged && self.lanes[*place].backfill.counts(partition)) {
                Some(place) => {
                    route.add(place);
                    copies += 1;
                }
                None => route.is_complete = false,
            }
        }
        route.end_in_sync();
        let epoch = view.epoch(partition);
        // A copy reported as complete may be in sync by now, so no tick may settle without it.
        let binds = |this: &Self, node| {
            this.is_reported(partition, node, epoch) && !Defect::SaidFullHoldsNothingUp.planted()
        };
        let mut filling = Vec::from_iter(targets.filling());
        filling.sort_by_key(|(to, _)| !binds(self, to.node));
        for (to, _) in filling {
            let binds = binds(self, to.node);
            let diverged = self.diverged.contains_key(&(partition, to.node));
            let place = self.lanes.iter().position(|lane| lane.to == to);
            let Some(place) = place.filter(|_| !diverged) else {
                route.is_complete &= !binds;
                continue;
            };
            let need = self.need_of_filling(partition, to.node, epoch);
            let SendLane { backfill, memory, .. } = &mut self.lanes[place];
            route.has_full_replica |= binds && memory.is_full();
            if memory.lacks_for(partition) {
                with_room -= 1;
                route.waits_for_room = with_room < self.copies;
            }
            if memory.is_awaited_by(partition) {
                continue;
            }
            if !backfill.has_job(partition) && !ledger.is_unreleased(partition) {
                backfill.queue(partition, need, Epoch(0));
            }
            if backfill.started_at(partition).is_some() {
                copies += usize::from(backfill.counts(partition));
                route.add(place);
            }
            if binds {
                route.end_binding();
            }
            route.is_complete &= !binds || backfill.counts(partition);
        }
        route.has_enough_copies = route.is_complete && copies >= self.copies;
        debug_assert!(
            ledger.epoch(partition) == view.epoch(partition),
            "the ledger has the same view"
        );
        route
    }
}
