//! Generic tests that every transport must pass.
//!
//! A crate with its own transport instantiates all of them:
//!
//! ```ignore
//! zepto_transport::conformance!(simulated, || {
//!     let network = Network::new();
//!     Pair::new(network.end(0), network.end(1), move || network.deliver_one())
//! });
//! ```
//!
//! Invariant: no test assumes that a stored value is visible at once; every wait calls the pair's
//! step. Concurrency is not tested here, but by loom and the tests with two processes.

use zepto_core::limits::{LANE_SLOTS_MAX, PUBLISH_EVERY, REGION_LINES_MAX};

mod faulty;

pub use faulty::{
    bad_credit_is_detected, bad_refusal_cursor_is_detected, bad_refusals_are_detected,
    bad_tail_is_detected, other_version_is_detected, wrong_header_is_detected,
};

use crate::mailbox::{
    Cursors, Full, LaneError, LaneSpec, Receiver, RefusedRange, Sender, lane, layout,
};
use crate::transport::{Line, Region, Transport, TransportError};

/// Steps after which a wait fails.
const STEPS_MAX: usize = 100_000;
/// Steps after which all data in transit has arrived.
const STEPS_TO_REST: usize = 20_000;

/// Two ends of a transport, and a function that moves bytes between them.
pub struct Pair<T: Transport> {
    sender: T,
    receiver: T,
    step: Box<dyn FnMut()>,
}

impl<T: Transport> Pair<T> {
    /// `step` is called repeatedly while a test waits. It does nothing if delivery needs no help.
    pub fn new(sender: T, receiver: T, step: impl FnMut() + 'static) -> Self {
        Self { sender, receiver, step: Box::new(step) }
    }

    fn step(&mut self) {
        (self.step)();
        self.sender.progress();
        self.receiver.progress();
    }

    /// Waits until all data in transit has arrived.
    fn deliver_all(&mut self) {
        for _ in 0..STEPS_TO_REST {
            self.step();
        }
    }

    /// Advances a region that has no sender or receiver, until its reader sees it or the steps run
    /// out.
    fn advance(&mut self, region: &mut T::Region, mut is_seen: impl FnMut() -> bool) {
        for _ in 0..STEPS_MAX {
            if is_seen() {
                return;
            }
            region.advance();
            self.step();
        }
    }

    fn wait_until(&mut self, what: &str, mut is_done: impl FnMut() -> bool) {
        for _ in 0..STEPS_MAX {
            if is_done() {
                return;
            }
            self.step();
        }
        panic!("timed out before {what}");
    }

    fn lane(&mut self, slots: u32) -> (Sender<T>, Receiver<T>) {
        let (mut tx, mut rx) = lane(&self.sender, &self.receiver, spec(slots)).expect("a lane");
        self.wait_until("both ends are open", || {
            // Call both, because each end may have work to do for the other.
            let sender = tx.open();
            let receiver = rx.open();
            sender.expect("our own credit") && receiver.expect("our own slots")
        });
        (tx, rx)
    }

    /// Consumes and settles slots as they arrive, until all slots below `tail` are settled.
    fn wait_for_drain(&mut self, rx: &mut Receiver<T>, tail: u64) {
        self.wait_until("slots arrive", || {
            drain(rx);
            assert!(rx.tail() <= tail, "a slot is visible that was never published");
            rx.settled() == tail
        });
    }

    /// Waits until the receiver sees all slots below `tail` at once.
    fn wait_for_slots(&mut self, rx: &mut Receiver<T>, tail: u64) {
        // A receiver with slots left does not load the tail again, and the first of two
        // publications may arrive alone. So both have to arrive before the first poll.
        self.deliver_all();
        self.wait_until("slots arrive", || {
            rx.poll().expect("a valid tail");
            assert!(rx.tail() <= tail, "a slot is visible that was never published");
            rx.tail() == tail
        });
    }

    /// Waits until the sender sees `settled`.
    fn wait_for_settled(&mut self, tx: &mut Sender<T>, settled: u64) {
        self.wait_until("the cursors arrive", || {
            tx.poll().expect("valid cursors").settled == settled
        });
    }
}

fn spec(slots: u32) -> LaneSpec {
    LaneSpec { nonce: 0x0123_4567_89ab_cdef_0011_2233_4455_6677, slots }
}

/// A slot whose every word depends on its index.
fn pattern(index: u64) -> Line {
    std::array::from_fn(|word| index.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(word as u32))
}

fn push<T: Transport>(tx: &mut Sender<T>, count: u64) {
    for _ in 0..count {
        let index = tx.head();
        assert_eq!(tx.push(&pattern(index)), Ok(index));
    }
}

/// Checks and consumes all visible slots.
fn take<T: Transport>(rx: &mut Receiver<T>) {
    let available = rx.poll().expect("a valid tail");
    for index in rx.consumed()..rx.consumed() + available {
        assert_eq!(rx.slot(index), pattern(index), "slot {index}");
    }
    rx.consume(available);
}

/// Publishes; no receiver sleeps in these tests.
fn publish<T: Transport>(tx: &mut Sender<T>) {
    assert!(!tx.publish(), "no receiver sleeps");
}

/// Consumes, settles and publishes all visible slots.
fn drain<T: Transport>(rx: &mut Receiver<T>) {
    take(rx);
    rx.settle(rx.consumed());
    rx.publish();
}

/// Slots arrive complete and in the order of their indices.
pub fn slots_arrive_in_order<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(16);
    push(&mut tx, 11);
    publish(&mut tx);
    pair.wait_for_slots(&mut rx, 11);
    drain(&mut rx);
    pair.wait_for_settled(&mut tx, 11);
    assert_eq!(tx.cursors(), Cursors { consumed: 11, settled: 11 });
}

/// No slot is lost, repeated or mixed up over thousands of laps of the ring.
pub fn order_survives_thousands_of_laps<T: Transport>(pair: &mut Pair<T>) {
    const SLOTS: u64 = 8;
    let (mut tx, mut rx) = pair.lane(SLOTS as u32);
    let mut round = 0;
    while tx.head() < 2_500 * SLOTS {
        round += 1;
        let count = (round % SLOTS + 1).min(tx.room());
        push(&mut tx, count);
        publish(&mut tx);
        if round % 3 != 0 {
            pair.wait_for_drain(&mut rx, tx.tail());
            pair.wait_for_settled(&mut tx, rx.settled());
            tx.release(rx.settled());
        }
    }
    publish(&mut tx);
    pair.wait_for_drain(&mut rx, tx.head());
}

/// `push_plainly` replaces the first word. It fails if the lane is full or a publication is due.
pub fn push_plainly_replaces_first_word<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(4);
    let mut slot = pattern(0);
    slot[0] = 7;
    for index in 0..4 {
        let pushed = tx.push_plainly(pattern(index)[0], &[7, 1, 2, 3, 4, 5, 6, index]);
        assert!(pushed && tx.head() == index + 1, "slot {index}");
    }
    assert!(!tx.push_plainly(0, &slot), "the lane is full");
    publish(&mut tx);
    pair.wait_for_slots(&mut rx, 4);
    for index in 0..4 {
        assert_eq!(rx.slot(index), [pattern(index)[0], 1, 2, 3, 4, 5, 6, index]);
    }
    let (mut tx, _rx) = pair.lane(2 * PUBLISH_EVERY as u32);
    let plain = (0..PUBLISH_EVERY).take_while(|_| tx.push_plainly(0, &slot)).count() as u64;
    assert_eq!(plain, PUBLISH_EVERY - 1, "the next push publishes");
    assert_eq!(tx.push(&slot), Ok(plain));
    assert_eq!(tx.tail(), PUBLISH_EVERY);
}

/// A push into a full lane fails and leaves every slot unchanged, until one is released.
pub fn full_lane_overwrites_nothing<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(4);
    push(&mut tx, 4);
    assert_eq!(tx.room(), 0);
    assert_eq!(tx.push(&[u64::MAX; 8]), Err(Full));
    publish(&mut tx);
    pair.wait_for_slots(&mut rx, 4);
    assert_eq!(tx.push(&[u64::MAX; 8]), Err(Full), "published slots are not released");
    rx.consume(2);
    rx.settle(1);
    rx.publish();
    pair.wait_for_settled(&mut tx, 1);
    assert_eq!(tx.push(&[u64::MAX; 8]), Err(Full), "settled slots are not released");
    tx.release(1);
    push(&mut tx, 1);
    assert_eq!(tx.push(&[u64::MAX; 8]), Err(Full), "consumed slots are not settled");
    publish(&mut tx);
    for index in 1..4 {
        assert_eq!(rx.slot(index), pattern(index), "slot {index}");
    }
    take(&mut rx);
    pair.wait_for_slots(&mut rx, 5);
    take(&mut rx);
}

/// Pushed slots are invisible until they are published.
pub fn unpublished_slots_are_invisible<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(16);
    push(&mut tx, 3);
    pair.deliver_all();
    assert_eq!(rx.poll().expect("a valid tail"), 0);
    publish(&mut tx);
    push(&mut tx, 3);
    pair.wait_for_slots(&mut rx, 3);
    pair.deliver_all();
    take(&mut rx);
    assert_eq!(rx.poll().expect("a valid tail"), 0);
}

/// A sender that only pushes publishes every [`PUBLISH_EVERY`] slots.
pub fn busy_sender_publishes_automatically<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(4 * PUBLISH_EVERY as u32);
    push(&mut tx, 2 * PUBLISH_EVERY + 1);
    pair.deliver_all();
    pair.wait_for_slots(&mut rx, 2 * PUBLISH_EVERY);
    take(&mut rx);
}

/// The sender can read its window until it releases the slots, whatever the receiver has done.
pub fn slots_stay_readable_until_released<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(8);
    push(&mut tx, 6);
    publish(&mut tx);
    pair.wait_for_slots(&mut rx, 6);
    drain(&mut rx);
    push(&mut tx, 2);
    pair.wait_for_settled(&mut tx, 6);
    for index in 0..8 {
        assert_eq!(tx.slot(index), Some(pattern(index)), "slot {index}");
    }
    assert_eq!(tx.slot(8), None, "never pushed");
    tx.release(5);
    assert_eq!(tx.slot(4), None, "released");
    push(&mut tx, 5);
    for index in 5..13 {
        assert_eq!(tx.slot(index), Some(pattern(index)), "slot {index}");
    }
}

/// A sender that sees a cursor also sees every refusal below it, and can read the refused slots.
pub fn refusals_arrive_before_cursors<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(8);
    for round in 0..200 {
        let first = round * 8;
        push(&mut tx, 8);
        publish(&mut tx);
        pair.wait_for_slots(&mut rx, first + 8);
        let expected = [
            RefusedRange { first: first + 2, count: 1, reason: 7 },
            RefusedRange { first: first + 5, count: 3, reason: 9 },
        ];
        for range in expected {
            rx.refuse(range.first, range.count, range.reason).expect("room");
            rx.consume(range.end() - rx.consumed());
            rx.publish();
        }
        rx.settle(first + 8);
        rx.publish();
        let mut found = Vec::new();
        pair.wait_until("all slots settle", || {
            rx.poll().expect("valid cursors");
            let Cursors { consumed, settled } = tx.poll().expect("valid cursors");
            while let Some(range) = tx.next_refusal().expect("valid refusals") {
                for index in range.first..range.end() {
                    assert_eq!(tx.slot(index), Some(pattern(index)), "slot {index}");
                }
                found.push(range);
            }
            assert_eq!(found, expected[..found.len()]);
            for passed in &expected[found.len()..] {
                assert!(consumed <= passed.first, "{consumed} has passed {passed:?}");
            }
            settled == first + 8
        });
        assert_eq!(found, expected);
        tx.release(first + 8);
    }
}

/// Adjacent slots refused for the same reason become one refusal, unless it is already published.
pub fn adjacent_refusals_are_merged<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(16);
    push(&mut tx, 10);
    publish(&mut tx);
    pair.wait_for_slots(&mut rx, 10);
    for (first, count, reason) in [(0, 1, 1), (1, 2, 1), (3, 1, 2), (5, 1, 2), (6, 1, 2)] {
        rx.refuse(first, count, reason).expect("room");
    }
    rx.publish();
    rx.refuse(7, 1, 2).expect("room");
    drain(&mut rx);
    pair.wait_for_settled(&mut tx, 10);
    let mut found = Vec::new();
    while let Some(range) = tx.next_refusal().expect("valid refusals") {
        found.push((range.first, range.count, range.reason));
    }
    let published_is_final = (7, 1, 2);
    assert_eq!(found, [(0, 3, 1), (3, 1, 2), (5, 2, 2), published_is_final]);
}

/// When the refusals are full, the receiver has to wait; no refusal is lost or overwritten.
pub fn full_refusals_make_receiver_wait<T: Transport>(pair: &mut Pair<T>) {
    let slots = 2 * layout::REFUSALS + 4;
    let (mut tx, mut rx) = pair.lane((slots as u32).next_power_of_two());
    push(&mut tx, slots);
    publish(&mut tx);
    pair.deliver_all();
    pair.wait_for_slots(&mut rx, slots);
    let mut refused = 0;
    let mut read = 0;
    let mut waits = 0;
    while refused < slots {
        // The reason changes each time, so that no two refusals are merged.
        match rx.refuse(refused, 1, (refused % 2) as u16) {
            Ok(()) => {
                refused += 1;
                rx.consume(1);
                continue;
            }
            Err(Full) => waits += 1,
        }
        assert_eq!(refused - read, layout::REFUSALS, "it waits only when the refusals are full");
        rx.settle(refused);
        rx.publish();
        pair.wait_for_settled(&mut tx, refused);
        while let Some(range) = tx.next_refusal().expect("valid refusals") {
            assert_eq!(range, RefusedRange { first: read, count: 1, reason: (read % 2) as u16 });
            read += 1;
        }
        assert_eq!(read, refused);
        pair.wait_until("the receiver sees that the refusals were read", || {
            rx.poll().expect("valid cursors");
            rx.refuse(refused, 1, (refused % 2) as u16).is_ok()
        });
        refused += 1;
        rx.consume(1);
    }
    assert_eq!(waits, 2);
}

/// A sleeping receiver needs one wakeup, or none if it has consumed everything. Some transports
/// cannot wake it at all.
pub fn sleeping_receiver_is_woken_once<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(16);
    push(&mut tx, 1);
    publish(&mut tx);
    pair.wait_for_slots(&mut rx, 1);
    drain(&mut rx);
    pair.wait_for_settled(&mut tx, 1);
    for _ in 0..2 {
        rx.set_parked(true);
        pair.deliver_all();
        assert_eq!(rx.poll().expect("a valid tail"), 0);
        assert!(!tx.publish(), "nothing was pushed");
        assert!(!tx.wakeup_due(), "the receiver has consumed everything");
        push(&mut tx, 1);
        assert_eq!(tx.publish(), rx.region().wakes(), "the receiver sleeps and has a slot");
        push(&mut tx, 1);
        assert!(!tx.publish(), "already woken");
        for _ in 0..4 {
            rx.set_parked(true);
            rx.set_parked(false);
        }
        pair.deliver_all();
        push(&mut tx, 1);
        assert!(!tx.publish(), "the receiver is awake");
        pair.wait_for_drain(&mut rx, tx.tail());
        pair.wait_for_settled(&mut tx, rx.settled());
        tx.release(rx.settled());
    }
}

/// Invalid capacities of lanes and sizes of regions are refused.
pub fn sizes_are_bounded<T: Transport>(pair: &mut Pair<T>) {
    for slots in [0, 1, 3, 100, LANE_SLOTS_MAX as u32 * 2, u32::MAX] {
        let error = lane(&pair.sender, &pair.receiver, spec(slots)).err();
        assert!(matches!(error, Some(LaneError::Slots { .. })), "{slots} slots: {error:?}");
    }
    for lines in [0, REGION_LINES_MAX + 1, usize::MAX] {
        let error = pair.sender.register(lines).err();
        assert!(matches!(error, Some(TransportError::TooLarge { .. })), "{lines}: {error:?}");
    }
}

/// The sender can read its window after the receiver is gone; the lane then fills up.
pub fn sender_outlives_receiver<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(8);
    push(&mut tx, 4);
    publish(&mut tx);
    pair.wait_for_slots(&mut rx, 4);
    drain(&mut rx);
    pair.wait_for_settled(&mut tx, 4);
    drop(rx);
    tx.release(2);
    push(&mut tx, 6);
    publish(&mut tx);
    pair.deliver_all();
    assert_eq!(tx.poll().expect("old but valid cursors"), Cursors { consumed: 4, settled: 4 });
    for index in 2..10 {
        assert_eq!(tx.slot(index), Some(pattern(index)), "slot {index}");
    }
    tx.release(4);
    push(&mut tx, 2);
    assert_eq!(tx.push(&pattern(12)), Err(Full));
}

/// Published slots stay readable after the sender is gone.
pub fn receiver_outlives_sender<T: Transport>(pair: &mut Pair<T>) {
    let (mut tx, mut rx) = pair.lane(8);
    push(&mut tx, 5);
    publish(&mut tx);
    pair.wait_for_slots(&mut rx, 5);
    drop(tx);
    drain(&mut rx);
    pair.deliver_all();
    assert_eq!(rx.poll().expect("old but valid cursors"), 0);
    assert_eq!(rx.consumed(), 5);
}

/// Instantiates every test of this module for one transport, in a module with the given name. The
/// second argument is an expression of type `Fn() -> Pair<T>`.
#[macro_export]
macro_rules! conformance {
    ($module:ident, $factory:expr) => {
        $crate::conformance! { @tests $module, $factory,
            slots_arrive_in_order
            order_survives_thousands_of_laps
            push_plainly_replaces_first_word
            full_lane_overwrites_nothing
            unpublished_slots_are_invisible
            busy_sender_publishes_automatically
            slots_stay_readable_until_released
            refusals_arrive_before_cursors
            adjacent_refusals_are_merged
            full_refusals_make_receiver_wait
            sleeping_receiver_is_woken_once
            sizes_are_bounded
            sender_outlives_receiver
            receiver_outlives_sender
            wrong_header_is_detected
            other_version_is_detected
            bad_tail_is_detected
            bad_credit_is_detected
            bad_refusals_are_detected
            bad_refusal_cursor_is_detected
        }
    };
    (@tests $module:ident, $factory:expr, $($test:ident)*) => {
        mod $module {
            #[allow(unused_imports, reason = "a factory may need nothing from its module")]
            use super::*;
            $(
                #[test]
                fn $test() {
                    let make = $factory;
                    $crate::conformance::$test(&mut make());
                }
            )*
        }
    };
}
