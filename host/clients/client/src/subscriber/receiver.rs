//! The cursors of a subscriber, and its lanes. No I/O and no clock: the simulator runs it, too.
//!
//! One lane at a time serves a partition, and it begins at the cursor. When a shard gets a
//! partition, its lane is replaced by a new one. What the old one still has about that partition is
//! ignored, and so no tick is missed or delivered twice.

use super::{Event, Gap, GapReason};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::LazyLock;
use zepto_cluster::view::{Destination, View};
use zepto_core::defect::Defect;
use zepto_core::slot::{self, Slot};
use zepto_core::symbols::{for_cluster, for_programs};
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId, Tick};
use zepto_store::reading::End;
use zepto_store::subscription::{ControlRecord, Cursor, Interest, ShardRequest, slots_per_report};
use zepto_transport::Transport;
use zepto_transport::mailbox::LaneReceiver;

static UNREADABLE: LazyLock<String> = LazyLock::new(|| {
    "a node cannot read the next ticks from its disk; `zepto-host history verify` names damage, \
     and `zepto-host history discard` gives it up"
        .into()
});

/// Opens the lanes of a [`Receiver`].
pub trait Lanes {
    /// What the lanes are made of.
    type Transport: Transport;

    /// Begins to open a lane. Each request gets one answer.
    fn request(&mut self, lane: WantedLane, view: &View);

    /// The next answer.
    fn poll(&mut self) -> Option<Answer<Self::Transport>>;

    /// Why the open lanes from a node may bring no ticks.
    fn absence(&self, _node: NodeId, _incarnation: Incarnation) -> Option<&String> {
        None
    }
}

/// The number of a lane, and the lane or why it could not be opened.
type Answer<T> = (u64, Result<LaneReceiver<T>, String>);

/// A lane that a [`Receiver`] needs.
#[derive(Clone, Debug)]
pub struct WantedLane {
    /// Its number, which no other lane of the receiver has.
    pub number: u64,
    /// The shard that is to send.
    pub from: Destination,
    /// The incarnation of its node.
    pub incarnation: Incarnation,
    /// What it is to send.
    pub terms: ShardRequest,
    /// Whether the last lane from there has failed, so that the request should pause first.
    pub follows_failure: bool,
}

/// The lane from one shard.
struct Route<T: Transport> {
    number: u64,
    incarnation: Incarnation,
    /// `None` while it opens.
    lane: Option<LaneReceiver<T>>,
    /// Why the previous lane has ended. It is cleared when this one opens.
    failure: Option<String>,
    /// The lane has ended, and the next one is not requested yet.
    has_ended: bool,
}

/// Takes the ticks of a subscriber from its lanes.
pub struct Receiver<L: Lanes> {
    lanes: L,
    delivery: Delivery,
    routes: BTreeMap<Destination, Route<L::Transport>>,
    /// Lanes that were requested so far.
    requested: u64,
    /// The index of the view that the routes follow.
    followed: Option<u64>,
    /// Why a partition has no owner that runs.
    offline: Option<String>,
    is_interrupted: bool,
    is_parked: bool,
    /// The route that last had slots. The next read begins after it, so that no lane starves.
    last_read: Option<Destination>,
}

/// The cursor of a partition, and the only lane that may advance it.
#[derive(Clone)]
struct ServedCursor {
    cursor: Cursor,
    /// The number of the lane; zero until the first one is requested.
    lane: u64,
}

/// Where an owner could not read a partition from its disk. The stall ends when the cursor moves,
/// or another lane serves it.
struct Stall {
    /// The sequence of the cursor at that time.
    next: u64,
    /// The number of the lane that has reported it.
    lane: u64,
}

/// The state that reading a slot changes. It is apart from the routes, so both can be borrowed.
struct Delivery {
    interest: Interest,
    /// By partition; `None` for one that is not subscribed.
    cursors: Vec<Option<Box<ServedCursor>>>,
    /// Cursors that are still catching up.
    catching_up: usize,
    /// The partitions that wait for the disks of their owners.
    unreadable: BTreeMap<PartitionId, Stall>,
    events: VecDeque<Event>,
}

impl<L: Lanes> Receiver<L> {
    /// A receiver that begins at these cursors. With `reports_past`, it tells when it has passed
    /// their [`Cursor::past_end`].
    pub fn new(
        ShardRequest { interest, cursors }: ShardRequest,
        reports_past: bool,
        lanes: L,
    ) -> Self {
        let catching_up = cursors.iter().filter(|cursor| cursor.past_end.is_some()).count();
        let events = (reports_past && catching_up == 0).then_some(Event::CaughtUp).into_iter();
        let mut all = Vec::new();
        for cursor in cursors {
            let at = cursor.partition.0 as usize;
            all.resize(all.len().max(at + 1), None);
            all[at] = Some(Box::new(ServedCursor { cursor, lane: 0 }));
        }
        let delivery = Delivery {
            interest,
            cursors: all,
            catching_up,
            unreadable: BTreeMap::new(),
            events: events.collect(),
        };
        Self {
            lanes,
            delivery,
            routes: BTreeMap::new(),
            requested: 0,
            followed: None,
            offline: None,
            is_interrupted: false,
            is_parked: false,
            last_read: None,
        }
    }

    /// What opens the lanes.
    pub fn lanes(&mut self) -> &mut L {
        &mut self.lanes
    }

    /// How far the receiver is in each of its partitions.
    pub fn cursors(&self) -> impl Iterator<Item = &Cursor> {
        self.delivery.cursors.iter().flatten().map(|served| &served.cursor)
    }

    /// The cursors as they were before `ticks` and the queued losses. A subscriber that continues
    /// from them gets these again.
    pub(super) fn cursors_before(&self, ticks: &[Tick], view: &View) -> Vec<End> {
        let end =
            |it: &Cursor| End { partition: it.partition, life: it.base_epoch, sequence: it.next };
        let mut all: Vec<End> = self.cursors().map(end).collect();
        let find = |all: &[End], id: u32| all.binary_search_by_key(&id, |it| it.partition.0);
        for tick in ticks.iter().rev() {
            if let Ok(at) = find(&all, view.partition(tick.table, for_cluster(tick.symbol)).0) {
                all[at].sequence = tick.sequence;
            }
        }
        for event in &self.delivery.events {
            if let Event::Gap(Gap { reason: GapReason::Lost, partition, .. }) = event
                && let Ok(at) = find(&all, *partition)
            {
                // An outdated base epoch makes a subscriber that resumes here report the loss.
                all[at].life = Epoch(0);
            }
        }
        all
    }

    /// Queues gap events for a partition that was emptied or shortened, ahead of all other events.
    pub(super) fn tell_loss(&mut self, partition: PartitionId) {
        let Delivery { interest, cursors, events, .. } = &mut self.delivery;
        if let Some(Some(served)) = cursors.get(partition.0 as usize) {
            losses(interest, &served.cursor).into_iter().for_each(|gap| events.push_front(gap));
        }
    }

    /// The next event if it is a gap. Unlike [`Self::poll`], it opens no lane.
    pub(super) fn take_gap(&mut self) -> Option<Event> {
        self.delivery.events.pop_front_if(|event| matches!(event, Event::Gap(_)))
    }

    /// Returns the next event, without waiting. For [`Event::Ticks`], `ticks` has at least one and
    /// at most `most`.
    pub fn poll(&mut self, view: &View, ticks: &mut Vec<Tick>, most: usize) -> Option<Event> {
        ticks.clear();
        self.connect(view);
        while self.delivery.events.is_empty() && ticks.is_empty() && self.take(view, ticks, most) {}
        if !ticks.is_empty() {
            return Some(Event::Ticks);
        }
        self.connect(view);
        self.delivery.events.pop_front().or_else(|| self.change_of_state())
    }

    /// Follows the view, replaces lanes that have ended, and takes those that have opened. Returns
    /// whether all partitions have their lanes.
    pub fn connect(&mut self, view: &View) -> bool {
        while let Some((number, opened)) = self.lanes.poll() {
            if let Some(route) = self.routes.values_mut().find(|route| route.number == number) {
                match opened {
                    Ok(mut lane) => {
                        lane.set_parked(self.is_parked);
                        route.lane = Some(lane);
                        route.failure = None;
                    }
                    Err(why) => route.end(why),
                }
            }
        }
        if self.followed != Some(view.index()) || self.routes.values().any(|it| it.has_ended) {
            self.follow(view);
        }
        self.offline.is_none() && self.routes.values().all(|route| route.lane.is_some())
    }

    /// Why some partitions get no ticks.
    pub fn failure(&self) -> Option<&String> {
        let of_lane = || {
            self.routes.iter().find_map(|(from, route)| {
                route.failure.as_ref().or_else(|| self.lanes.absence(from.node, route.incarnation))
            })
        };
        let of_disk = (!self.delivery.unreadable.is_empty()).then(|| &*UNREADABLE);
        self.offline.as_ref().or_else(of_lane).or(of_disk)
    }

    /// Shows the shards whether the receiver sleeps.
    pub fn set_parked(&mut self, is_parked: bool) {
        self.is_parked = is_parked;
        let lanes = self.routes.values_mut().filter_map(|route| route.lane.as_mut());
        lanes.for_each(|lane| lane.set_parked(is_parked));
    }

    /// Subscribes to `symbols` explicitly, and to unlisted symbols only if their id is at least
    /// `symbols_from`. This affects only lanes that open later.
    pub fn narrow(&mut self, view: &View, symbols: &[u32], symbols_from: u32) {
        for &symbol in symbols {
            let partition = view.partition(self.delivery.interest.table, symbol);
            if let Some(Some(served)) = self.delivery.cursors.get_mut(partition.0 as usize) {
                served.cursor.symbols.push(symbol);
            }
        }
        self.delivery.interest.symbols_from = Some(symbols_from);
    }

    /// Notes that the program was told of an interruption, so that [`Event::Resumed`] follows.
    pub(super) fn note_interruption(&mut self) {
        self.is_interrupted = true;
    }

    /// Replaces all lanes.
    pub fn reopen(&mut self) {
        self.followed = None;
        self.routes.retain(|_, route| route.lane.is_none());
    }

    fn change_of_state(&mut self) -> Option<Event> {
        let Delivery { cursors, unreadable, .. } = &mut self.delivery;
        unreadable.retain(|id, Stall { next, lane }| {
            served(cursors, *id, *lane).is_some_and(|it| it.next == *next)
        });
        let event = match (self.is_interrupted, self.failure()) {
            (false, Some(why)) => Event::Interrupted(why.clone()),
            (true, None) if self.routes.values().all(|it| it.lane.is_some()) => Event::Resumed,
            _ => return None,
        };
        self.is_interrupted = !self.is_interrupted;
        Some(event)
    }

    /// Requests a lane from each owner that has a partition which its lane does not serve.
    fn follow(&mut self, view: &View) {
        self.followed = Some(view.index());
        self.offline = None;
        let mut owned: BTreeMap<Destination, Vec<&mut ServedCursor>> = BTreeMap::new();
        // The lane of an owner that is gone may still have ticks, which no other node has.
        let mut draining = BTreeSet::new();
        for served in self.delivery.cursors.iter_mut().flatten() {
            let partition = served.cursor.partition;
            match view.destinations().get(usize::from(view.destination(partition))) {
                Some(from) => owned.entry(*from).or_default().push(served),
                None => {
                    draining.insert(served.lane);
                    self.offline.get_or_insert_with(|| offline(view, partition));
                }
            }
        }
        self.routes.retain(|from, route| {
            owned.contains_key(from) || route.lane.is_some() && draining.contains(&route.number)
        });
        for (from, mut cursors) in owned {
            let Some(incarnation) = view.placement().member(from.node).map(|it| it.incarnation)
            else {
                continue;
            };
            let old = self.routes.get(&from).filter(|route| route.incarnation == incarnation);
            if old
                .is_some_and(|old| !old.has_ended && cursors.iter().all(|it| it.lane == old.number))
            {
                continue;
            }
            let failure = old.and_then(|old| old.failure.clone());
            let follows_failure = old.is_some_and(|old| old.has_ended);
            self.requested += 1;
            let number = self.requested;
            let cursors = cursors.iter_mut().map(|ServedCursor { cursor, lane }| {
                let is_moved = core::mem::replace(lane, number) != 0;
                cursor.next += u64::from(is_moved && Defect::CursorLostInFailover.planted());
                cursor.clone()
            });
            let terms =
                ShardRequest { interest: self.delivery.interest, cursors: cursors.collect() };
            let route = Route { number, incarnation, lane: None, failure, has_ended: false };
            self.routes.insert(from, route);
            self.lanes
                .request(WantedLane { number, from, incarnation, terms, follows_failure }, view);
        }
    }

    /// Reads from the next lane that has slots; returns whether one had.
    fn take(&mut self, view: &View, ticks: &mut Vec<Tick>, most: usize) -> bool {
        for is_after_last in [true, false] {
            for (from, route) in &mut self.routes {
                if (Some(*from) > self.last_read) == is_after_last
                    && route.take(*from, view, &mut self.delivery, ticks, most)
                {
                    self.last_read = Some(*from);
                    return true;
                }
            }
        }
        false
    }
}

fn offline(view: &View, partition: PartitionId) -> String {
    match view.owner(partition) {
        Some(owner) => format!("the partitions of node {:?} are offline", owner.name),
        None => "some partitions have no owner yet".into(),
    }
}

impl<T: Transport> Route<T> {
    fn end(&mut self, why: String) {
        self.lane = None;
        self.failure = Some(why);
        self.has_ended = true;
    }

    /// Takes slots until there are `most` ticks or an event; returns whether there were any.
    fn take(
        &mut self,
        from: Destination,
        view: &View,
        delivery: &mut Delivery,
        ticks: &mut Vec<Tick>,
        most: usize,
    ) -> bool {
        let Some(lane) = &mut self.lane else { return false };
        let ended = |why: &dyn core::fmt::Display| {
            let name = view.placement().member(from.node).map(|member| member.name.as_str());
            format!("the lane from node {:?} has ended: {why}", name.unwrap_or_default())
        };
        // If the sender is gone, poll once more: it may have published slots just before it left.
        let polled = match lane.poll() {
            Ok(0) if !lane.is_left() => return false,
            Ok(0) => lane.poll(),
            polled => polled,
        };
        let end = match polled {
            Ok(0) => Err(ended(&"the node has closed it, or its path has changed")),
            Ok(available) => Ok(lane.consumed() + available),
            Err(error) => Err(ended(&error)),
        };
        let taken = end.and_then(|end| {
            while lane.consumed() < end && ticks.len() < most && delivery.events.is_empty() {
                let slot = lane.slot(lane.consumed());
                delivery.take(self.number, &slot, view, ticks).map_err(|why| ended(&why))?;
                lane.consume(1);
            }
            Ok(())
        });
        if lane.consumed() - lane.settled() >= slots_per_report(lane.capacity()) {
            let consumed = lane.consumed();
            lane.settle(consumed);
            lane.publish();
        }
        taken.map_err(|why| self.end(why)).is_ok()
    }
}

impl Delivery {
    /// Takes a slot of a lane.
    #[inline]
    fn take(
        &mut self,
        lane: u64,
        slot: &Slot,
        view: &View,
        ticks: &mut Vec<Tick>,
    ) -> Result<(), &'static str> {
        if slot::is_control(slot) {
            let (partition, record) = ControlRecord::of(slot).ok_or("it has an unknown record")?;
            self.take_record(lane, partition, record);
            return Ok(());
        }
        let tick = slot::tick_of(slot);
        if let Some(cursor) =
            served(&mut self.cursors, view.partition(tick.table, tick.symbol), lane)
        {
            cursor.next = tick.sequence.saturating_add(1);
            ticks.push(Tick { symbol: for_programs(tick.symbol), ..tick });
        }
        Ok(())
    }

    #[cold]
    fn take_record(&mut self, lane: u64, partition: PartitionId, record: ControlRecord) {
        let Some(cursor) = served(&mut self.cursors, partition, lane) else { return };
        let past_end = cursor.past_end;
        self.unreadable.remove(&partition);
        match record {
            ControlRecord::Unreadable => {
                self.unreadable.insert(partition, Stall { next: cursor.next, lane });
            }
            ControlRecord::Dropped { symbol, .. } => {
                self.events.push_back(gap(GapReason::Dropped, cursor, symbol))
            }
            ControlRecord::Began(base_epoch) => {
                cursor.base_epoch = base_epoch;
                cursor.next = 1;
                cursor.past_end = None;
                self.events.extend(losses(&self.interest, cursor));
            }
            ControlRecord::Passed(next) => {
                cursor.next = next;
                cursor.past_end = None;
            }
        }
        if past_end != cursor.past_end {
            self.catching_up -= 1;
            self.events.extend((self.catching_up == 0).then_some(Event::CaughtUp));
        }
    }
}

fn gap(reason: GapReason, cursor: &Cursor, symbol: Option<u32>) -> Event {
    Event::Gap(Gap { reason, partition: cursor.partition.0, symbol: symbol.map(for_programs) })
}

/// The gaps of a partition that has begun again.
fn losses(interest: &Interest, cursor: &Cursor) -> Vec<Event> {
    match interest.symbols_from {
        Some(_) => vec![gap(GapReason::Lost, cursor, None)],
        None => cursor.symbols.iter().map(|id| gap(GapReason::Lost, cursor, Some(*id))).collect(),
    }
}

/// The cursor of a partition, if this lane serves it.
#[inline]
fn served(
    cursors: &mut [Option<Box<ServedCursor>>],
    partition: PartitionId,
    lane: u64,
) -> Option<&mut Cursor> {
    let ServedCursor { cursor, lane: serving } =
        &mut **cursors.get_mut(partition.0 as usize)?.as_mut()?;
    (*serving == lane).then_some(cursor)
}
