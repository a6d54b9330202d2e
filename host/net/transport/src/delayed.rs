//! A test transport that guarantees no more than the contract: bytes arrive late, one by one, and
//! in any order that the fences allow.
//!
//! It stands in for RDMA, where a store can overtake a put; shared memory on x86 hides that.
//! Invariant: between two fences nothing is ordered, not even two stores to one word.

use core::ops::Range;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use crate::conformance::Pair;
use crate::mailbox::{LaneError, LaneSpec, lane};
use crate::transport::{Line, Region, Remote, Transport, TransportError, checked_bytes};

/// Both ends, and all packets in transit between them.
#[derive(Clone, Default)]
struct Delayed {
    wires: Rc<RefCell<Vec<SharedWire>>>,
    /// Whether it stands in for a card, whose order the reader checks.
    needs_proof: bool,
}

type SharedWire = Rc<RefCell<Wire>>;

#[derive(Default)]
struct Wire {
    arrived: Vec<Line>,
    under_way: VecDeque<Packet>,
    needs_proof: bool,
    ignores_fences: bool,
}

enum Packet {
    Fence,
    Line(usize, Line),
    Word(usize, usize, u64),
}

struct DelayedRegion {
    local: Vec<Line>,
    wire: SharedWire,
}

struct DelayedRemote {
    wire: SharedWire,
}

impl Delayed {
    /// On each wire, with a chance of one in four: delivers a random packet before the first fence.
    fn deliver(&self, random: &mut u64) {
        for wire in self.wires.borrow().iter() {
            *random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            if *random >> 62 != 0 {
                continue;
            }
            let Wire { arrived, under_way, .. } = &mut *wire.borrow_mut();
            let free = under_way.iter().take_while(|packet| !matches!(packet, Packet::Fence));
            // A fence is delivered once no packet is left before it.
            let choices = free.count().max(1);
            match under_way.remove((*random >> 29) as usize % choices) {
                Some(Packet::Line(line, value)) => arrived[line] = value,
                Some(Packet::Word(line, word, value)) => arrived[line][word] = value,
                Some(Packet::Fence) | None => (),
            }
        }
    }
}

impl Transport for Delayed {
    type Region = DelayedRegion;
    type Remote = DelayedRemote;
    type Address = SharedWire;

    fn register(&self, lines: usize) -> Result<(DelayedRegion, SharedWire), TransportError> {
        checked_bytes(lines)?;
        let local = vec![[0; 8]; lines];
        let wire =
            Wire { arrived: local.clone(), needs_proof: self.needs_proof, ..Wire::default() };
        let wire = Rc::new(RefCell::new(wire));
        self.wires.borrow_mut().push(Rc::clone(&wire));
        Ok((DelayedRegion { local, wire: Rc::clone(&wire) }, wire))
    }

    fn connect(&self, wire: SharedWire, lines: usize) -> Result<DelayedRemote, TransportError> {
        assert_eq!(wire.borrow().arrived.len(), lines);
        Ok(DelayedRemote { wire })
    }

    fn progress(&self) -> usize {
        0
    }
}

impl Region for DelayedRegion {
    fn lines(&self) -> usize {
        self.local.len()
    }

    fn write(&mut self, line: usize, value: &Line) {
        self.local[line] = *value;
    }

    fn read(&self, line: usize) -> Line {
        self.local[line]
    }

    fn put(&mut self, lines: Range<usize>) {
        let packets = lines.map(|line| Packet::Line(line, self.local[line]));
        self.wire.borrow_mut().under_way.extend(packets);
    }

    fn fence(&mut self) {
        let wire = &mut *self.wire.borrow_mut();
        wire.under_way.extend((!wire.ignores_fences).then_some(Packet::Fence));
    }

    fn needs_proof(&self) -> bool {
        self.wire.borrow().needs_proof
    }

    fn store(&mut self, line: usize, word: usize, value: u64) {
        self.wire.borrow_mut().under_way.push_back(Packet::Word(line, word, value));
    }
}

impl Remote for DelayedRemote {
    fn lines(&self) -> usize {
        self.wire.borrow().arrived.len()
    }

    fn get(&self, line: usize) -> Line {
        self.wire.borrow().arrived[line]
    }

    fn load(&self, line: usize, word: usize) -> u64 {
        self.wire.borrow().arrived[line][word]
    }

    fn needs_proof(&self) -> bool {
        self.wire.borrow().needs_proof
    }
}

fn pair(seed: u64, needs_proof: bool) -> Pair<Delayed> {
    let network = Delayed { needs_proof, ..Delayed::default() };
    let mut random = seed;
    Pair::new(network.clone(), network.clone(), move || network.deliver(&mut random))
}

crate::conformance!(seed_1, || pair(1, false));
crate::conformance!(seed_2, || pair(0x9e37_79b9_7f4a_7c15, false));
crate::conformance!(with_proof, || pair(3, true));

/// Sends laps of slots through a card that ignores fences from the second lap on. Returns whether
/// the receiver has taken a wrong slot before the lane has ended.
fn takes_wrong_slot(seed: u64, needs_proof: bool) -> bool {
    const SLOTS: u64 = 8;
    let network = Delayed { needs_proof, ..Delayed::default() };
    let mut random = seed;
    let spec = LaneSpec { nonce: 7, slots: SLOTS as u32 };
    let (mut sender, mut receiver) = lane(&network, &network, spec).expect("the lane works");
    while !(sender.open().expect("the lane works") & receiver.open().expect("the lane works")) {
        network.deliver(&mut random);
    }
    // A slot differs from that of the last lap in a single bit.
    let slot = |index: u64| -> Line {
        core::array::from_fn(|word| u64::from(word as u64 == index / SLOTS % 8))
    };
    for lap in 0..100 {
        network.wires.borrow()[0].borrow_mut().ignores_fences = lap > 0;
        (0..SLOTS).for_each(|_| assert!(sender.push(&slot(sender.head())).is_ok()));
        assert!(!sender.publish());
        while sender.poll().expect("the lane works").settled < sender.head() {
            network.deliver(&mut random);
            let count = match receiver.poll() {
                Err(LaneError::NotWhole { .. }) if lap > 0 => return false,
                polled => polled.expect("the lane works"),
            };
            if (receiver.consumed()..receiver.tail()).any(|at| receiver.slot(at) != slot(at)) {
                return true;
            }
            receiver.consume(count);
            receiver.settle(receiver.consumed());
            receiver.publish();
        }
        sender.release(sender.head());
    }
    panic!("the card has kept the order");
}

#[test]
fn tail_that_overtakes_its_slots_ends_the_lane_before_a_wrong_one_is_taken() {
    assert!((0..1000).all(|seed| takes_wrong_slot(seed, false)), "without a proof");
    assert!(!(0..1000).any(|seed| takes_wrong_slot(seed, true)));
}
