//! Every interleaving of the two ends, explored by loom over [`Heap`].
//!
//! Run with `RUSTFLAGS="--cfg loom" cargo test -p zepto-transport --release loom_`. Slots are loom
//! cells, so loom itself reports an access that is not ordered after the conflicting access. No
//! loop waits: each side makes a few attempts, and the test checks the rest after both have ended.
//! This keeps every model small enough to explore without a bound on preemptions.
#![expect(clippy::unwrap_used, reason = "a test may panic")]

use loom::{model, thread};

use super::{Full, LaneSpec, Receiver, Sender, lane};
use crate::heap::Heap;
use crate::transport::Line;

/// Returns a lane that is already open, so that loom does not explore the headers in every test.
fn open_lane(slots: u32) -> (Sender<Heap>, Receiver<Heap>) {
    let (mut tx, mut rx) = lane(&Heap, &Heap, LaneSpec { nonce: 7, slots }).unwrap();
    assert!(tx.open().unwrap() && rx.open().unwrap());
    (tx, rx)
}

fn pattern(index: u64) -> Line {
    [index + 1; 8]
}

/// Consumes all available slots, checks their contents and order, and settles them.
fn take(rx: &mut Receiver<Heap>) {
    let available = rx.poll().unwrap();
    for index in rx.consumed()..rx.consumed() + available {
        assert_eq!(rx.slot(index), pattern(index));
    }
    rx.consume(available);
    rx.settle(rx.consumed());
    rx.publish();
}

/// Nor are slots overwritten before their release.
#[test]
fn loom_slots_arrive_in_order() {
    model(|| {
        let (mut tx, mut rx) = open_lane(2);
        let sender = thread::spawn(move || {
            for _ in 0..4 {
                let index = tx.head();
                if tx.push(&pattern(index)) == Err(Full) {
                    let settled = tx.poll().unwrap().settled;
                    tx.release(settled);
                }
                let _no_sleeper = tx.publish();
            }
            for index in tx.released()..tx.head() {
                assert_eq!(tx.slot(index), Some(pattern(index)));
            }
            tx
        });
        take(&mut rx);
        take(&mut rx);
        let tx = sender.join().unwrap();
        take(&mut rx);
        assert_eq!(rx.consumed(), tx.head());
    });
}

#[test]
fn loom_refusals_arrive_before_cursors() {
    model(|| {
        let (mut tx, mut rx) = open_lane(2);
        tx.push(&pattern(0)).unwrap();
        tx.push(&pattern(1)).unwrap();
        let _no_sleeper = tx.publish();
        let receiver = thread::spawn(move || {
            assert_eq!(rx.poll().unwrap(), 2);
            for index in 0..2 {
                rx.refuse(index, 1, index as u16).unwrap();
                rx.consume(1);
                rx.settle(index + 1);
                rx.publish();
            }
        });
        let mut refused = 0;
        for _ in 0..2 {
            let settled = tx.poll().unwrap().settled;
            while let Some(range) = tx.next_refusal().unwrap() {
                assert_eq!((range.first, range.count), (refused, 1));
                assert_eq!(range.reason, refused as u16);
                refused += 1;
            }
            assert!(refused >= settled, "settled {settled} with {refused} refusals");
            tx.release(settled);
        }
        receiver.join().unwrap();
    });
}

#[test]
fn loom_sleeping_receiver_is_woken() {
    model(|| {
        let (mut tx, mut rx) = open_lane(2);
        let sender = thread::spawn(move || {
            let mut wakeups = 0;
            for index in 0..2 {
                tx.push(&pattern(index)).unwrap();
                wakeups += u32::from(tx.publish());
            }
            wakeups
        });
        rx.set_parked(true);
        let sleeps = rx.poll().unwrap() == 0;
        let wakeups = sender.join().unwrap();
        assert!(wakeups <= 1, "woken twice for one sleep");
        assert!(!sleeps || wakeups == 1, "the wakeup was lost");
    });
}

#[test]
fn loom_sleeping_sender_is_woken() {
    model(|| {
        let (mut tx, mut rx) = open_lane(2);
        (0..2).for_each(|index| assert_eq!(tx.push(&pattern(index)), Ok(index)));
        let _no_sleeper = tx.publish();
        assert_eq!(rx.poll().unwrap(), 2);
        let receiver = thread::spawn(move || {
            let mut wakeups = 0;
            for settled in 1..=2 {
                rx.consume(1);
                rx.settle(settled);
                wakeups += u32::from(rx.publish_answers() && rx.wakeup_due());
            }
            wakeups
        });
        tx.set_parked(true);
        let misses_answer = tx.poll().unwrap().settled < 2;
        let wakeups = receiver.join().unwrap();
        assert!(wakeups <= 1, "woken twice for one sleep");
        assert!(!misses_answer || wakeups == 1, "the wakeup was lost");
    });
}

#[test]
fn loom_unread_refusals_are_kept() {
    model(|| {
        let (mut tx, mut rx) = open_lane(8);
        for index in 0..6 {
            tx.push(&pattern(index)).unwrap();
        }
        let _no_sleeper = tx.publish();
        let receiver = thread::spawn(move || {
            let mut refused = 0;
            for _ in 0..2 {
                rx.poll().unwrap();
                while refused < 6 && rx.refuse(refused, 1, refused as u16).is_ok() {
                    refused += 1;
                    rx.consume(1);
                }
                rx.publish();
            }
            refused
        });
        let mut read = 0;
        let mut read_all = |tx: &mut Sender<Heap>| {
            tx.poll().unwrap();
            while let Some(range) = tx.next_refusal().unwrap() {
                assert_eq!((range.first, range.reason), (read, read as u16));
                read += 1;
            }
            read
        };
        read_all(&mut tx);
        let refused = receiver.join().unwrap();
        assert_eq!(read_all(&mut tx), refused);
    });
}
