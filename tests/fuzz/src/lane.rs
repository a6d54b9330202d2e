//! Lanes over a connection: how each end checks the payloads of its peer.
//!
//! The input's first byte chooses the end. The rest is a list of payloads.

use std::sync::{Arc, Mutex, PoisonError};

use zepto_core::limits::LANE_SLOTS_MAX;
use zepto_rpc::frame::{REFUSED_RANGE_BYTES, SLOT_BYTES};
use zepto_rpc::lane::{Receiving, Sending};
use zepto_rpc::{LaneEnd, LaneFailure, LaneSink, RefusedRange};

use crate::Target;
use crate::bytes::{Choices, joined};

/// The target.
pub const TARGET: Target =
    Target { name: "lane", run, seeds, bytes_fixed: 64 << 10, bytes_per_byte: 64 };

/// Slots that the receiving end can hold. None of them is ever settled.
const WINDOW: u64 = 6;

/// Passes any bytes to one end of a lane, as payloads of its peer.
pub fn run(input: &[u8]) {
    let mut choices = Choices::new(input);
    if choices.byte() & 1 == 0 {
        receiver(choices);
    } else {
        sender(choices);
    }
}

/// Keeps all slots where the target can see them.
struct Sink(Arc<Mutex<Vec<u8>>>);

impl LaneSink for Sink {
    fn capacity(&self) -> u64 {
        WINDOW
    }

    fn push(&mut self, slots: &[u8]) -> Result<usize, LaneFailure> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(slots);
        Ok(slots.len() / SLOT_BYTES)
    }

    fn poll_credit(
        &mut self,
        _: &mut Vec<RefusedRange>,
    ) -> Result<Option<(u64, u64)>, LaneFailure> {
        Ok(None)
    }

    fn closed(&mut self, _: &LaneEnd) {}
}

/// Data frames: only whole slots that continue the previous ones and fit the window are accepted.
fn receiver(mut choices: Choices<'_>) {
    let taken = Arc::new(Mutex::new(Vec::new()));
    let Ok(mut receiver) = Receiving::new(Box::new(Sink(Arc::clone(&taken)))) else {
        unreachable!("the window is valid")
    };
    let mut expected = Vec::new();
    while !choices.is_empty() {
        let payload = choices.piece();
        let due = (expected.len() / SLOT_BYTES) as u64;
        let fits = payload.split_first_chunk::<8>().filter(|(first, slots)| {
            let count = (slots.len() / SLOT_BYTES) as u64;
            let is_whole = count > 0 && slots.len() % SLOT_BYTES == 0;
            is_whole && u64::from_le_bytes(**first) == due && due + count <= WINDOW
        });
        let result = receiver.data(payload);
        assert_eq!(result.is_ok(), fits.is_some(), "{result:?}");
        if let Some((_, slots)) = fits {
            expected.extend_from_slice(slots);
        }
        assert_eq!(*taken.lock().unwrap_or_else(PoisonError::into_inner), expected);
    }
}

/// Credit frames: cursors never go back and never pass the last sent slot, and refusals name only
/// slots that are not settled.
fn sender(mut choices: Choices<'_>) {
    let opened = choices.piece();
    let sent = u64::from(choices.byte());
    let Ok(mut sending) = Sending::new(opened) else { return };
    assert!((1..=LANE_SLOTS_MAX as u64).contains(&sending.window()));
    let sent = sending.take(sent, sent).end;
    assert!(sent <= sending.window());
    while !choices.is_empty() {
        let before = (sending.consumed(), sending.settled());
        let payload = choices.piece();
        let result = sending.credit(payload);
        let consumed = sending.consumed();
        let settled = sending.settled();
        assert!(settled <= consumed && consumed <= sent);
        assert!(consumed >= before.0 && settled >= before.1);
        assert!(sending.refusals.len() * REFUSED_RANGE_BYTES <= payload.len());
        for range in sending.refusals.drain(..) {
            assert!(range.count > 0 && range.first >= before.1);
            assert!(range.first + u64::from(range.count) <= sent);
        }
        if let Err(end) = result {
            assert!(!end.to_string().is_empty());
            return assert_eq!((consumed, settled), before);
        }
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let data = |first: u64, count: usize| {
        [&first.to_le_bytes()[..], &vec![first as u8; count * SLOT_BYTES]].concat()
    };
    let credit = |consumed: u64, settled: u64, refusals: &[(u64, u32, u16)]| {
        let mut payload = [consumed.to_le_bytes(), settled.to_le_bytes()].concat();
        for (first, count, reason) in refusals {
            payload.extend(first.to_le_bytes());
            payload.extend(count.to_le_bytes());
            payload.extend(reason.to_le_bytes());
            payload.extend([0; 2]);
        }
        payload
    };
    let window = 64u64.to_le_bytes();
    let first = credit(4, 3, &[(3, 1, 1), (5, 2, 9)]);
    let dialogue = [&joined(&[&window])[..], &[10], &joined(&[&first])].concat();
    let longer = [&dialogue[..], &joined(&[&credit(9, 9, &[])])].concat();
    vec![
        [&[0][..], &joined(&[&data(0, 1), &data(1, 2), &data(3, 3)])].concat(),
        [&[0][..], &joined(&[&data(0, 3), &data(2, 1)])].concat(),
        [&[1][..], &dialogue].concat(),
        [&[1][..], &longer].concat(),
    ]
}
