//! The receiving end of a mailbox, whose sender may write anything into its memory.
//!
//! The input is a dialogue between the two. The hostile sender writes words by the documented
//! layout. The receiver is called only as its documentation allows, so every panic is a defect.
//! Each dialogue runs twice: over memory, and over a card, whose slots come with a checksum.

use zepto_core::hash::mix;
use zepto_core::limits::LANE_REFUSALS;
use zepto_transport::{
    Heap, HeapAddress, HeapRegion, HeapRemote, LaneError, LaneSpec, Line, Receiver, Region, Remote,
    Transport, TransportError,
};

use crate::Target;
use crate::bytes::Choices;

/// The target. It allocates a lane of eight slots, and a credit with room for all refusals.
pub const TARGET: Target =
    Target { name: "mailbox_receiver", run, seeds, bytes_fixed: 64 << 10, bytes_per_byte: 16 };

pub(crate) const SLOTS: u32 = 8;
pub(crate) const NONCE: u128 = 0x0123_4567_89ab_cdef_0011_2233_4455_6677;

// The documented layout, version 1.
const SLOTS_LINE: usize = 4;
const CURSORS_LINE: usize = 2;
const TAIL_WORD: usize = 0;
const REFUSALS_READ_WORD: usize = 1;
const PROVED_TAIL_WORD: usize = 2;

/// Memory that a card writes, or else another process.
struct Medium {
    is_card: bool,
}

struct Slots {
    lines: HeapRemote,
    is_card: bool,
}

impl Transport for Medium {
    type Region = HeapRegion;
    type Remote = Slots;
    type Address = HeapAddress;

    fn register(&self, lines: usize) -> Result<(HeapRegion, HeapAddress), TransportError> {
        Heap.register(lines)
    }

    fn connect(&self, address: HeapAddress, lines: usize) -> Result<Slots, TransportError> {
        Ok(Slots { lines: Heap.connect(address, lines)?, is_card: self.is_card })
    }

    fn progress(&self) -> usize {
        0
    }
}

impl Remote for Slots {
    fn lines(&self) -> usize {
        self.lines.lines()
    }

    fn get(&self, line: usize) -> Line {
        self.lines.get(line)
    }

    fn load(&self, line: usize, word: usize) -> u64 {
        self.lines.load(line, word)
    }

    fn needs_proof(&self) -> bool {
        self.is_card
    }
}

/// The checksum `sum` with further slots. It shares no code with the mailbox.
fn checksum(sum: u64, slots: impl Iterator<Item = Line>) -> u64 {
    slots.fold(sum, |sum, slot| {
        let words = (0..).zip(slot).map(|(place, word)| mix(word ^ mix(place)));
        mix(words.fold(sum, u64::wrapping_add))
    })
}

/// The word that publishes a tail with a checksum.
fn proved(sum: u64, tail: u64) -> u64 {
    1 << 63 | sum >> 24 << 24 | tail & 0xff_ffff
}

/// Writes a header in which the input may make one word wrong. The magic is stored last.
pub(crate) fn write_header(region: &mut HeapRegion, magic: &[u8; 8], choices: &mut Choices<'_>) {
    let header = [
        u64::from_le_bytes(*magic),
        1,
        u64::from(SLOTS),
        LANE_REFUSALS as u64,
        NONCE as u64,
        (NONCE >> 64) as u64,
    ];
    let wrong = usize::from(choices.byte());
    for (word, value) in header.into_iter().enumerate().rev() {
        let value = if word == wrong { choices.cursor(value) } else { value };
        region.store(0, word, value);
    }
}

/// Reads any bytes as the actions of both ends.
pub fn run(input: &[u8]) {
    [false, true].into_iter().for_each(|is_card| run_over(&Medium { is_card }, input));
}

fn run_over(medium: &Medium, input: &[u8]) {
    let mut choices = Choices::new(input);
    let spec = LaneSpec { nonce: NONCE, slots: SLOTS };
    let lines = SLOTS_LINE + SLOTS as usize;
    let (mut hostile, address) = Heap.register(lines).expect("a region");
    let (mut receiver, _credit) = Receiver::accept(medium, address, spec).expect("a receiver");
    write_header(&mut hostile, b"zeptSLOT", &mut choices);
    // The checksum of the slots that the receiver has accepted, and the last proof of the sender.
    let (mut sum, mut proof) = (0, 0);
    while !choices.is_empty() {
        let before = (receiver.tail(), receiver.consumed(), receiver.settled());
        match choices.byte() % 10 {
            0 | 1 => {
                let tail = choices.cursor(receiver.tail());
                if medium.is_card {
                    // The checksum is right, until a slot is written again.
                    let new = (receiver.tail()..tail).take(SLOTS as usize);
                    let line = |index| SLOTS_LINE + index as usize % SLOTS as usize;
                    proof = proved(checksum(sum, new.map(|it| hostile.read(line(it)))), tail);
                    hostile.store(CURSORS_LINE, PROVED_TAIL_WORD, proof);
                } else {
                    hostile.store(CURSORS_LINE, TAIL_WORD, tail);
                }
            }
            2 => {
                let read = choices.cursor(0);
                hostile.store(CURSORS_LINE, REFUSALS_READ_WORD, read);
            }
            3 => {
                let line = SLOTS_LINE + usize::from(choices.byte()) % SLOTS as usize;
                hostile.write(line, &[choices.word(); 8]);
            }
            4..=6 => poll(&mut receiver, before),
            7 => take(&mut receiver, &mut choices),
            8 => refuse(&mut receiver, &mut choices),
            _ => receiver.set_parked(choices.byte() & 1 == 1),
        }
        let tail = receiver.tail();
        let consumed = receiver.consumed();
        let settled = receiver.settled();
        assert!(settled <= consumed && consumed <= tail, "{settled} {consumed} {tail}");
        assert!(tail - settled <= u64::from(SLOTS), "more slots than there are");
        if medium.is_card && tail > before.0 {
            sum = checksum(sum, (before.0..tail).map(|index| receiver.slot(index)));
            assert_eq!(proved(sum, tail), proof, "other slots were accepted than were published");
        }
    }
}

fn poll(receiver: &mut Receiver<Medium>, before: (u64, u64, u64)) {
    match receiver.poll() {
        Ok(count) => {
            assert!(count <= u64::from(SLOTS));
            for index in receiver.consumed()..receiver.tail() {
                receiver.slot(index);
            }
        }
        Err(LaneError::Slots { .. } | LaneError::Transport(_)) => {
            panic!("a poll cannot cause this error")
        }
        Err(_) => {
            let after = (receiver.tail(), receiver.consumed(), receiver.settled());
            assert_eq!(after, before, "an error must change nothing");
        }
    }
}

/// Consumes some slots, settles some, and publishes the cursors.
fn take(receiver: &mut Receiver<Medium>, choices: &mut Choices<'_>) {
    let there = receiver.tail() - receiver.consumed();
    receiver.consume(u64::from(choices.byte()) % (there + 1));
    let unsettled = receiver.consumed() - receiver.settled();
    receiver.settle(receiver.settled() + u64::from(choices.byte()) % (unsettled + 1));
    receiver.publish();
}

/// Refuses some unsettled slots. A full ring of refusals is not a defect.
fn refuse(receiver: &mut Receiver<Medium>, choices: &mut Choices<'_>) {
    let settled = receiver.settled();
    let tail = receiver.tail();
    if settled == tail {
        return;
    }
    let first = settled + u64::from(choices.byte()) % (tail - settled);
    let count = 1 + u64::from(choices.byte()) % (tail - first);
    let reason = u16::from(choices.byte());
    let refused = receiver.refuse(first, count as u32, reason);
    if refused.is_err() {
        receiver.publish();
    }
}

/// The choice of a valid header.
const RIGHT: u8 = 255;

fn seeds() -> Vec<Vec<u8>> {
    vec![
        // Five slots are polled and taken; then three more, of which some are refused.
        vec![RIGHT, 0, 5, 4, 7, 5, 5, 0, 3, 4, 8, 1, 1, 9, 7, 3, 3],
        // The tail is too high, goes back, and starts again.
        vec![RIGHT, 0, 5, 4, 0, 9, 4, 0, 159, 5, 1, 6, 6, 7, 9, 9],
        vec![RIGHT, 0, 8, 4, 8, 0, 0, 1, 8, 2, 0, 2, 2, 2, 4, 7, 8, 8, 2, 161, 4],
        // A slot arrives after its tail.
        vec![RIGHT, 0, 2, 3, 1, 1, 2, 3, 4, 5, 6, 7, 8, 4, 0, 2, 4],
        // A header with another version.
        vec![1, 3, 0, 5, 4],
        vec![RIGHT, 3, 2, 1, 2, 3, 4, 5, 6, 7, 8, 0, 4, 4, 9, 1, 4, 9, 0],
    ]
}
