//! Sends settled ticks to subscribers.
//!
//! A subscriber has a cursor in each of its partitions, and a tick is sent only at its cursor. So
//! no tick is skipped or sent twice, wherever it comes from. Usually it comes from the queue of
//! [`recent`](crate::subscribers::recent) ticks, in the round in which it settles. Otherwise the
//! subscriber is *behind* in this partition, and gets its ticks from the store, a few in each
//! round, until it is *live* again. A subscriber that asks for the past, or whose lane was full,
//! catches up in this way.
//!
//! A visit to a lane may cost a system call. So a busy shard visits only a few lanes in each round,
//! and those that have to wait get their ticks in larger batches. An idle shard visits all.

mod cold;
pub(crate) mod discards;
pub(crate) mod lane;
pub(crate) mod recent;
mod turns;

use crate::clients::LaneUse;
use crate::fetch::{Errand, Errands};
use crate::ledger::Ledger;
use crate::replicate::send::SendLanes;
use discards::Discards;
use lane::{SubscriberLane, Wait};
use recent::Recent;
use turns::Turns;
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_core::slot::Slot;
use zepto_transport::Transport;

/// The lanes with news that a busy round visits, and as many that are behind.
const VISITS_PER_ROUND: usize = 4;

/// The subscribers of a shard.
pub(super) struct Subscribers<X: Transport> {
    /// A lane keeps its index.
    lanes: Vec<Option<SubscriberLane<X>>>,
    count: usize,
    /// By partition: the lanes that want it, each with the index of its cursor there.
    watchers: Vec<Vec<Watcher>>,
    /// The lanes with ticks that their subscribers were not told of.
    with_news: Turns,
    /// The lanes that need the store.
    behind: Turns,
    /// The lane that a busy round visits in any case, to find those whose subscribers are gone.
    turn: usize,
    /// Partitions with readable ticks that are not final yet.
    held: Vec<PartitionId>,
    slots: Vec<Slot>,
}

/// A lane that wants the ticks of a partition.
struct Watcher {
    /// The index of the lane.
    lane: u32,
    /// The index of the partition among the cursors of that lane.
    cursor: u32,
}

/// How far the partitions of a shard may be sent.
#[derive(Clone, Copy)]
struct Ends<'a, T: Transport> {
    ledger: &'a Ledger,
    send_lanes: &'a SendLanes<T>,
    discards: &'a Discards,
}

impl<T: Transport> Ends<'_, T> {
    /// The end of the ticks that every later owner will have, and that of the readable ones, if the
    /// shard owns the partition. They differ while a promoted copy brings the others up to date.
    fn of(&self, partition: PartitionId) -> Option<(u64, u64)> {
        let Self { ledger, send_lanes, .. } = self;
        let watermark = ledger.own_watermark(partition).filter(|_| ledger.owns(partition))?;
        let is_final = || {
            Defect::DeliversUnconfirmed.planted()
                || send_lanes.is_confirmed(partition) && ledger.keeps_all(partition)
        };
        let unsettled = ledger.commit_watermark(partition).filter(|_| !is_final());
        Some((unsettled.map_or(watermark, |from| from.min(watermark)), watermark))
    }
}

impl<X: Transport> Subscribers<X> {
    pub fn new() -> Self {
        Self {
            lanes: Vec::new(),
            count: 0,
            watchers: Vec::new(),
            with_news: Turns::default(),
            behind: Turns::default(),
            turn: 0,
            held: Vec::new(),
            slots: Vec::new(),
        }
    }

    pub fn count(&self) -> usize {
        self.count
    }

    /// The counts of all lanes.
    pub fn usage(&mut self, ledger: &Ledger) -> impl Iterator<Item = LaneUse> {
        self.lanes.iter_mut().flatten().map(|lane| lane.usage(ledger))
    }

    /// Takes a lane whose request is valid in a cluster with this many partitions.
    pub fn add(&mut self, lane: SubscriberLane<X>, partitions: usize) {
        let index = self.lanes.iter().position(Option::is_none).unwrap_or(self.lanes.len());
        self.lanes.resize_with(self.lanes.len().max(index + 1), || None);
        self.watchers.resize_with(self.watchers.len().max(partitions), Vec::new);
        for (partition, at) in lane.partitions().zip(0..) {
            self.watchers[partition.0 as usize].push(Watcher { lane: index as u32, cursor: at });
        }
        self.lanes[index] = Some(lane);
        self.behind.add(index);
        self.count += 1;
    }

    fn remove(&mut self, index: usize, ledger: &mut Ledger) {
        let Some(lane) = self.lanes.get_mut(index).and_then(Option::take) else { return };
        for partition in lane.partitions() {
            self.watchers[partition.0 as usize].retain(|watcher| watcher.lane as usize != index);
        }
        self.count -= 1;
        if self.count == 0 {
            *self = Self::new();
            *ledger.recent_mut() = Recent::default();
        }
    }

    /// Follows a new view, in which a sequence may come to mean another tick.
    pub fn install(&mut self, ledger: &mut Ledger) {
        ledger.recent_mut().ticks.clear();
        self.lanes.iter_mut().flatten().for_each(SubscriberLane::fall_behind_everywhere);
        (0..self.lanes.len()).for_each(|index| self.behind.add(index));
    }

    /// Shows the subscribers whose lanes are full whether the shard sleeps.
    pub fn set_parked(&mut self, is_parked: bool) {
        self.lanes.iter_mut().flatten().for_each(|lane| lane.set_parked(is_parked));
    }

    /// Whether ticks wait for something that does not wake the shard.
    pub fn holds_ticks(&self) -> bool {
        !self.held.is_empty() || self.lanes.iter().flatten().any(|lane| lane.cold.is_reading())
    }

    /// Looks again at the partitions with ticks that were not final.
    pub fn recheck(&mut self, ledger: &mut Ledger) {
        self.held.drain(..).for_each(|partition| ledger.recent_mut().note_change(partition));
    }

    /// Sends what has settled, and some stored ticks to one subscriber that is behind. After a
    /// round that is not busy and has no work here, no lane waits for a visit that could help it.
    #[inline]
    pub fn deliver<T: Transport>(
        &mut self,
        ledger: &mut Ledger,
        lanes: &SendLanes<T>,
        discards: &Discards,
        errands: &mut Option<Errands>,
        is_busy: bool,
    ) -> usize {
        if self.count == 0 {
            return 0;
        }
        self.deliver_to_some(ledger, lanes, discards, errands, is_busy)
    }

    fn deliver_to_some<T: Transport>(
        &mut self,
        ledger: &mut Ledger,
        send_lanes: &SendLanes<T>,
        discards: &Discards,
        errands: &mut Option<Errands>,
        is_busy: bool,
    ) -> usize {
        let mut recent = core::mem::take(ledger.recent_mut());
        let ends = Ends { ledger, send_lanes, discards };
        let mut work = 0;
        while let Some((partition, slot)) = recent.ticks.front() {
            let partition = *partition;
            let is_anyone_live = match ends.of(partition) {
                Some((_, watermark)) if slot[0] >= watermark => break,
                Some((end, _)) if slot[0] < end => {
                    let base_epoch = ends.ledger.base_epoch(partition);
                    self.each_watcher(partition, |lane, at| lane.send_live(at, base_epoch, slot))
                }
                _ => self.each_watcher(partition, SubscriberLane::fall_behind),
            };
            if !is_anyone_live {
                // Stop queuing the partition's ticks, so that stalled subscribers do not slow down
                // ingestion.
                recent.watch(partition, false);
            }
            recent.ticks.pop_front();
            work = 1;
        }
        while let Some(partition) = recent.next_changed() {
            if let Some((_, watermark)) = ends.of(partition) {
                self.each_watcher(partition, |lane, at| lane.note_watermark(at, watermark));
            }
        }
        let is_busy = is_busy || work > 0;
        let most = if is_busy { VISITS_PER_ROUND } else { usize::MAX };
        for _ in 0..self.with_news.len().min(most) {
            let lane = self.with_news.next().and_then(|index| self.lanes[index].as_mut());
            lane.into_iter().for_each(SubscriberLane::publish);
        }
        let mut ended = Vec::new();
        for _ in 0..if is_busy { 1 } else { self.lanes.len() } {
            self.turn = (self.turn + 1) % self.lanes.len();
            match self.lanes[self.turn].as_mut().map(SubscriberLane::look) {
                Some(Wait::Store) => self.behind.add(self.turn),
                Some(Wait::Ended) => ended.push(self.turn),
                Some(Wait::Others) | None => {}
            }
        }
        work += usize::from(self.serve_one_behind(most, &ends, &mut recent, errands, &mut ended));
        *ledger.recent_mut() = recent;
        ended.iter().for_each(|index| self.remove(*index, ledger));
        work + ended.len()
    }

    /// Looks at up to `most` lanes that are behind, and sends stored ticks to the first that has
    /// room. Returns whether there was one.
    fn serve_one_behind<T: Transport>(
        &mut self,
        most: usize,
        ends: &Ends<'_, T>,
        recent: &mut Recent,
        errands: &mut Option<Errands>,
        ended: &mut Vec<usize>,
    ) -> bool {
        for _ in 0..self.behind.len().min(most) {
            let Some(index) = self.behind.next() else { break };
            let Some(lane) = &mut self.lanes[index] else { continue };
            let mut wait = lane.look();
            let is_served = wait == Wait::Store;
            if is_served {
                wait = lane.send_past(ends, &mut self.slots, &mut self.held, recent);
                if let (Some(read), Some(errands)) = (lane.cold.errand.take(), &mut *errands) {
                    errands(Errand::Read(read));
                }
                lane.publish();
            }
            if wait == Wait::Ended {
                ended.push(index);
            } else if lane.needs_store() {
                self.behind.add(index);
            }
            if is_served {
                return true;
            }
        }
        false
    }

    /// Calls `act` for each subscriber of the partition. Returns whether any subscriber is live
    /// afterwards.
    #[inline]
    fn each_watcher(
        &mut self,
        partition: PartitionId,
        mut act: impl FnMut(&mut SubscriberLane<X>, usize),
    ) -> bool {
        let mut is_anyone_live = false;
        for Watcher { lane: index, cursor } in &self.watchers[partition.0 as usize] {
            if let Some(lane) = &mut self.lanes[*index as usize] {
                act(lane, *cursor as usize);
                let is_live = lane.is_live(*cursor as usize);
                is_anyone_live |= is_live;
                if lane.has_news() {
                    self.with_news.add(*index as usize);
                }
                if !is_live {
                    self.behind.add(*index as usize);
                }
            }
        }
        is_anyone_live
    }
}
