//! The sending end of a mailbox, whose receiver may write anything into its credit.
//!
//! The input is read as in [`mailbox_receiver`](crate::mailbox_receiver). Whatever the receiver
//! writes, the sender must still have all slots that are not released.

use zepto_core::limits::LANE_REFUSALS;
use zepto_transport::{Heap, LaneSpec, Region, Sender, Transport, mailbox::LaneError};

use crate::Target;
use crate::bytes::Choices;
use crate::mailbox_receiver::{NONCE, SLOTS, write_header};

/// The target. It allocates as much as the one for the other end.
pub const TARGET: Target =
    Target { name: "mailbox_sender", run, seeds, bytes_fixed: 64 << 10, bytes_per_byte: 16 };

// The documented layout, version 1.
const CURSORS_LINE: usize = 2;
const PARKED_LINE: usize = 4;
const REFUSALS_LINE: usize = 6;
const REFUSALS_PER_LINE: usize = 4;
const CREDIT_LINES: usize = REFUSALS_LINE + LANE_REFUSALS / REFUSALS_PER_LINE;
const REFUSALS_MADE_WORD: usize = 2;

/// Reads any bytes as the actions of both ends.
pub fn run(input: &[u8]) {
    let mut choices = Choices::new(input);
    let spec = LaneSpec { nonce: NONCE, slots: SLOTS };
    let (offer, _slots) = Sender::offer(&Heap, spec).expect("an offer");
    let (mut hostile, address) = Heap.register(CREDIT_LINES).expect("a region");
    let mut sender = offer.complete(&Heap, address).expect("a sender");
    write_header(&mut hostile, b"zeptCRED", &mut choices);
    // After an error, the owner of the sender drops the lane, so no more slots are released.
    let mut is_usable = true;
    while !choices.is_empty() {
        match choices.byte() % 10 {
            0..=2 => {
                let word = usize::from(choices.byte()) % 3;
                let origin = if word == REFUSALS_MADE_WORD { 0 } else { sender.released() };
                let value = choices.cursor(origin);
                hostile.store(CURSORS_LINE, word, value);
            }
            3 => {
                let number = usize::from(choices.byte()) % 8;
                let line = REFUSALS_LINE + number / REFUSALS_PER_LINE;
                let word = number % REFUSALS_PER_LINE * 2;
                hostile.store(line, word, choices.cursor(sender.released()));
                hostile.store(line, word + 1, choices.cursor(1));
            }
            4 => hostile.store(PARKED_LINE, 0, choices.cursor(0)),
            5 | 6 => push(&mut sender, choices.byte()),
            _ if is_usable => is_usable = poll(&mut sender, choices.byte()).is_ok(),
            _ => assert!(sender.publish() || sender.tail() == sender.head()),
        }
        check_window(&sender);
    }
}

/// The content of a slot, from its number.
fn content(index: u64) -> [u64; 8] {
    [index.wrapping_mul(0x9e37_79b9_7f4a_7c15); 8]
}

fn push(sender: &mut Sender<Heap>, count: u8) {
    for _ in 0..count % 10 {
        let index = sender.head();
        let room = sender.room();
        assert_eq!(sender.push(&content(index)).is_ok(), room > 0);
    }
    let wakeups = [sender.publish(), sender.publish(), sender.wakeup_due()];
    assert!(
        wakeups.iter().filter(|is_due| **is_due).count() <= 1,
        "two wakeups of one parked receiver"
    );
}

/// Polls, reads every refusal, and releases some settled slots.
fn poll(sender: &mut Sender<Heap>, release: u8) -> Result<(), LaneError> {
    let before = sender.cursors();
    let polled = sender.poll();
    let after = sender.cursors();
    if polled.is_err() {
        assert_eq!(after, before, "an error must change nothing");
    }
    polled?;
    assert!(after.consumed >= before.consumed && after.settled >= before.settled);
    assert!(after.settled <= after.consumed && after.consumed <= sender.tail());
    let mut refusals = 0;
    while let Some(range) = sender.next_refusal()? {
        assert!(range.count > 0 && range.first >= sender.released());
        assert!(range.end() <= sender.tail());
        refusals += 1;
        assert!(refusals <= LANE_REFUSALS, "more refusals than there is room for");
    }
    let settled = after.settled - sender.released();
    sender.release(sender.released() + u64::from(release) % (settled + 1));
    Ok(())
}

fn check_window(sender: &Sender<Heap>) {
    assert!(sender.head() - sender.released() <= sender.capacity());
    assert_eq!(sender.room(), sender.capacity() - (sender.head() - sender.released()));
    for index in sender.released()..sender.head() {
        assert_eq!(sender.slot(index), Some(content(index)), "slot {index} of the window");
    }
    assert_eq!(sender.slot(sender.head()), None);
}

/// The choice of a valid header.
const RIGHT: u8 = 255;

fn seeds() -> Vec<Vec<u8>> {
    vec![
        // Five slots are pushed, four consumed, three settled and released; then four more.
        vec![RIGHT, 5, 5, 0, 0, 4, 0, 1, 3, 7, 3, 6, 4, 8, 0],
        // Two slots are refused, the refusal is read, and the cursors pass it.
        vec![RIGHT, 5, 8, 3, 0, 2, 1, 0, 2, 1, 0, 0, 6, 0, 1, 6, 9, 6, 6, 9],
        // Settled beyond consumed, a count of refusals that is too large, a parked receiver.
        vec![RIGHT, 5, 3, 0, 1, 9, 7, 0, 5, 2, 7, 0],
        vec![RIGHT, 5, 3, 4, 1, 5, 1, 4, 3, 6, 1, 0, 2, 192, 7, 7],
        vec![0, 1, 5, 2, 7, 1],
    ]
}
