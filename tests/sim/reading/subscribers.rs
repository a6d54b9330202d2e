//! A program subscribes with small lanes, which fill up, stall and break.

use super::{Program, Stage};
use crate::lanes::send;
use crate::oracle::Verdict;
use crate::oracle::reading::Taken;
use crate::oracle::subscriptions::Delivered;
use crate::plan::{MS, US};
use crate::transport::SimTransport;
use crate::world::{End, OpenLane, World};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use zepto_client::subscriber::{Event, Lanes, Receiver, WantedLane};
use zepto_cluster::view::View;
use zepto_core::{NodeId, Tick};
use zepto_shard::ShardCommand;
use zepto_store::subscription::{Cursor, Interest, ShardRequest};
use zepto_transport::mailbox::{LaneReceiver, LaneSender, Silent};

/// Most events that a program takes in one step.
const EVENTS_MAX: u64 = 16;

/// The requests of a subscriber for lanes, and their answers.
#[derive(Default)]
struct SimLanes {
    requests: VecDeque<WantedLane>,
    answers: VecDeque<(u64, Result<LaneReceiver<SimTransport>, String>)>,
}

impl Lanes for SimLanes {
    type Transport = SimTransport;

    fn request(&mut self, lane: WantedLane, _: &View) {
        self.requests.push_back(lane);
    }

    fn poll(&mut self) -> Option<(u64, Result<LaneReceiver<SimTransport>, String>)> {
        self.answers.pop_front()
    }
}

/// A subscription.
pub(super) struct Subscribing {
    receiver: Receiver<SimLanes>,
    slots: u32,
    ticks_max: usize,
    /// Its lanes of which no end is gone, by their indexes among all lanes.
    lanes: Vec<usize>,
    pub delivered: Delivered,
}

impl World {
    pub(super) fn subscribe(&mut self, program: &mut Program, taken: Taken) -> Stage {
        let selection = program.selection.clone();
        let kinds = selection.kinds;
        let from_ns = selection.times.from_ns;
        let has_past = from_ns > 0 || self.rng.chance(500_000);
        let symbols_from = selection.symbols.is_none().then_some(0);
        let interest = Interest { table: 0, kinds, from_ns, symbols_from };
        let cursors = taken.cut.ends.iter().filter_map(|end| {
            let mut symbols = selection.symbols.clone().unwrap_or_default();
            symbols.retain(|symbol| program.view.partition(0, *symbol) == end.partition);
            let is_wanted = symbols_from.is_some() || !symbols.is_empty();
            is_wanted.then(|| Cursor::first(*end, has_past, symbols))
        });
        let request = ShardRequest { interest, cursors: cursors.collect() };
        let receiver = Receiver::new(request, has_past, SimLanes::default());
        let start = (&taken.cut, has_past);
        let now = self.now();
        let number = program.number;
        self.trace().note(|| format!("{now:>12} subscriber {number}: {selection:?}, {start:?}"));
        program.idle = 0;
        Stage::Subscribing(Box::new(Subscribing {
            receiver,
            slots: *self.rng.pick(&[8, 16, 64, 512]),
            ticks_max: self.rng.log_within(4, 256) as usize,
            lanes: Vec::new(),
            delivered: Delivered::new(number, selection, taken, has_past, self.plan.bits),
        }))
    }

    /// Takes some events, and looks after the lanes.
    pub(super) fn receive(&mut self, program: &mut Program, it: &mut Subscribing) -> Verdict {
        let mut ticks = Vec::new();
        let now = self.now();
        let number = program.number;
        for _ in 0..self.rng.within(1, EVENTS_MAX) {
            let Some(event) = it.receiver.poll(&program.view, &mut ticks, it.ticks_max) else {
                break;
            };
            self.trace().note(|| {
                let ticks: Vec<_> = ticks.iter().map(|it| (it.symbol, it.sequence)).collect();
                format!("{now:>12} subscriber {number}: {event:?} {ticks:?}")
            });
            self.trace().mix(&[now, ticks.len() as u64]);
            if event == Event::Ticks {
                self.check_copied(&ticks)?;
                program.idle = 0;
            }
            it.delivered.add(&event, &ticks)?;
        }
        self.close_dropped(it);
        if !self.healed && !it.lanes.is_empty() && self.rng.chance(20_000) {
            let lane = *self.rng.pick(&it.lanes);
            let until = now + self.rng.log_within(100 * US, 10 * MS);
            match self.rng.below(3) {
                0 => self.sever(lane, End::Sender),
                1 => self.sever(lane, End::Receiver),
                _ => self.network.link(self.lanes[lane].slots_link).stall(until),
            }
        }
        if self.rng.chance(500_000)
            && let Some(wanted) = it.receiver.lanes().requests.pop_front()
        {
            self.open_for_subscriber(program, it, wanted);
        }
        Ok(())
    }

    /// Checks that delivered ticks would survive a failover. Journals and losses have other rules.
    fn check_copied(&self, ticks: &[Tick]) -> Verdict {
        if self.lost_data || self.has_retention() || self.plan.journals.is_some() {
            return Ok(());
        }
        ticks.iter().try_for_each(|tick| self.durability.delivered(tick, self.log.placement()))
    }

    /// Tells one end of a lane that the other one was dropped, as a socket would.
    fn close_dropped(&mut self, it: &mut Subscribing) {
        it.lanes.retain(|&lane| {
            let OpenLane { from, sender_gone, receiver_gone, .. } = &self.lanes[lane];
            let is_dropped = |flag: &Arc<AtomicBool>| Arc::strong_count(flag) == 1;
            // Whether the end of a node is noticed is decided with that end.
            let runs = from.is_some_and(|node| self.answering(node).is_some());
            let end = match (is_dropped(sender_gone), is_dropped(receiver_gone) && runs) {
                (true, _) => End::Sender,
                (_, true) => End::Receiver,
                _ => return true,
            };
            self.hang_up(lane, end);
            false
        });
    }

    fn open_for_subscriber(&mut self, program: &Program, it: &mut Subscribing, lane: WantedLane) {
        let number = lane.number;
        let from = lane.from;
        let node = from.node.0 as usize - 1;
        let refused = |why: &str| (number, Err(why.into()));
        if !self.machines[node].holds_memory_of(lane.incarnation) {
            return it.receiver.lanes().answers.push_back(refused("it is gone"));
        }
        // A real node serves only once it has a view.
        if self.answering(from.node).is_none_or(|(_, view)| view.index() == 0) {
            return it.receiver.lanes().requests.push_back(lane);
        }
        let new = self.create_lane(self.machines[node].party(), program.party(), it.slots);
        let (sender_gone, receiver_gone) = <(Arc<AtomicBool>, Arc<AtomicBool>)>::default();
        let sender = LaneSender::new(new.sender, Silent(Arc::clone(&receiver_gone)));
        let now = self.now();
        let reader = program.number;
        self.trace().note(|| format!("{now:>12} subscriber {reader} opens {lane:?}"));
        if !send(
            &self.machines[node],
            from.shard,
            ShardCommand::Subscriber(sender, lane.terms, Default::default()),
        ) {
            return it.receiver.lanes().answers.push_back(refused("it is overloaded"));
        }
        let receiver = LaneReceiver::new(new.receiver, Silent(Arc::clone(&sender_gone)));
        it.receiver.lanes().answers.push_back((number, Ok(receiver)));
        it.lanes.push(self.lanes.len());
        self.lanes.push(OpenLane {
            from: Some(from.node),
            producer: usize::MAX,
            node: NodeId(0),
            slots_link: new.slots_link,
            sender_gone,
            receiver_gone,
        });
    }
}
