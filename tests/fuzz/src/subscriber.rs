//! The lane to a subscriber, into which a node may write any slots.
//!
//! The input's first byte chooses the request. The rest are slots.

use std::sync::Arc;

use zepto_client::subscriber::{Event, Lanes, Receiver, WantedLane};
use zepto_cluster::view::View;
use zepto_core::slot::{self, Slot};
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_store::subscription::ControlRecord;
use zepto_transport::mailbox::{LaneReceiver, LaneSender, Silent};
use zepto_transport::{Heap, LaneSpec, Sender};

use crate::Target;
use crate::slot::{bytes_of, slots_of};

/// The target. It allocates a lane for each node, and another one for each that breaks.
pub const TARGET: Target =
    Target { name: "subscriber", run, seeds, bytes_fixed: 1 << 20, bytes_per_byte: 64 };

const SLOTS: u32 = 16;
const TICKS_MAX: usize = 3;

thread_local! {
    static VIEW: View = View::compile(crate::entry::formed().placement);
}

/// Opens the first lanes at once, with these slots in each, and no later one.
struct Filled {
    slots: Vec<Slot>,
    opened: Vec<(u64, Result<LaneReceiver<Heap>, String>)>,
}

impl Lanes for Filled {
    type Transport = Heap;

    fn request(&mut self, lane: WantedLane, _: &View) {
        if lane.follows_failure {
            return;
        }
        let spec = LaneSpec { nonce: 1, slots: SLOTS };
        let (offer, address) = Sender::offer(&Heap, spec).expect("a valid size");
        let (receiver, address) =
            zepto_transport::Receiver::accept(&Heap, address, spec).expect("the same size");
        let sender = offer.complete(&Heap, address).expect("a valid address");
        let mut sender = LaneSender::new(sender, Silent(Arc::default()));
        self.slots.iter().for_each(|slot| assert!(sender.push(slot).is_ok()));
        sender.publish();
        self.opened.push((lane.number, Ok(LaneReceiver::new(receiver, Silent(Arc::default())))));
    }

    fn poll(&mut self) -> Option<(u64, Result<LaneReceiver<Heap>, String>)> {
        self.opened.pop()
    }
}

/// Passes any bytes to a subscriber. Its events end, and it catches up at most once.
pub fn run(input: &[u8]) {
    let Some((choice, input)) = input.split_first() else { return };
    let request = crate::reading::requests()[usize::from(choice % 2)].clone();
    let lanes =
        Filled { slots: slots_of(input).take(SLOTS as usize).collect(), opened: Vec::new() };
    let mut receiver = Receiver::new(request, true, lanes);
    let mut ticks = Vec::new();
    let mut caught_up = 0;
    for _ in 0..16 * SLOTS {
        match VIEW.with(|view| receiver.poll(view, &mut ticks, TICKS_MAX)) {
            Some(Event::Ticks) => assert!((1..=TICKS_MAX).contains(&ticks.len())),
            Some(Event::CaughtUp) => caught_up += 1,
            Some(_) => assert!(ticks.is_empty()),
            None if receiver.lanes().opened.is_empty() => return assert!(caught_up <= 1),
            None => {}
        }
    }
    panic!("the events do not end");
}

fn seeds() -> Vec<Vec<u8>> {
    let records = [
        ControlRecord::Dropped { symbol: Some(1), sequence: 7 },
        ControlRecord::Dropped { symbol: None, sequence: 8 },
        ControlRecord::Passed(60),
        ControlRecord::Began(Epoch(9)),
    ];
    let records = records.iter().flat_map(|record| [0, 1].map(|id| record.slot(PartitionId(id))));
    let tick =
        |symbol| Tick { symbol, sequence: 5 + u64::from(symbol), kind: 1, ..Tick::default() };
    let is_subscribed = |tick: &Tick| VIEW.with(|view| view.partition(0, tick.symbol).0 < 2);
    let ticks = (0..).map(tick).filter(is_subscribed).take(5).map(|tick| slot::slot_of(&tick));
    let slots: Vec<u8> = ticks.chain(records).flat_map(bytes_of).collect();
    [0, 1].map(|choice| [&[choice][..], &slots].concat()).into()
}
