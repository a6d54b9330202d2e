//! The rules of a lane for its sender, without I/O: what may be sent, and which credit is valid.
//!
//! An index never decreases or exceeds what was sent, and refusals are only for unsettled slots.

use std::collections::VecDeque;
use std::ops::Range;

use zepto_core::limits::{LANE_REFUSALS, LANE_SLOTS_MAX};

use super::{LaneEnd, RefusedRange};
use crate::frame::REFUSED_RANGE_BYTES;

/// What a sender has sent, and what its receiver has answered.
#[derive(Clone, Debug)]
pub struct Sending {
    window: u64,
    sent: u64,
    consumed: u64,
    settled: u64,
    synced: u64,
    /// Refusals that have arrived. The owner removes them before it acts on the indices.
    pub refusals: VecDeque<RefusedRange>,
}

impl Sending {
    /// Begins with the payload of the receiver's LaneOpened frame.
    ///
    /// # Errors
    /// The payload is no valid window.
    pub fn new(opened: &[u8]) -> Result<Sending, LaneEnd> {
        let window = opened.try_into().map_or(0, u64::from_le_bytes);
        if !(1..=LANE_SLOTS_MAX as u64).contains(&window) {
            return Err(LaneEnd::Protocol(format!("invalid lane window of {window} slots")));
        }
        Ok(Sending {
            window,
            sent: 0,
            consumed: 0,
            settled: 0,
            synced: 0,
            refusals: VecDeque::new(),
        })
    }

    /// How many slots may be unsettled at the same time.
    pub fn window(&self) -> u64 {
        self.window
    }

    /// Slots below this were sent.
    pub fn sent(&self) -> u64 {
        self.sent
    }

    /// The receiver has consumed the slots below this.
    pub fn consumed(&self) -> u64 {
        self.consumed
    }

    /// Slots below this are final.
    pub fn settled(&self) -> u64 {
        self.settled
    }

    /// The receiver has the slots below this on its disk.
    #[must_use]
    pub fn synced(&self) -> u64 {
        self.synced
    }

    /// The next slots below `published` that fit into the window. They count as sent.
    pub fn take(&mut self, published: u64, slots_max: u64) -> Range<u64> {
        let first = self.sent;
        self.sent = published.min(self.settled + self.window).clamp(first, first + slots_max);
        first..self.sent
    }

    /// Takes the payload of a LaneCredit frame.
    ///
    /// # Errors
    /// The credit is invalid, and the indices stay as they were.
    pub fn credit(&mut self, payload: &[u8]) -> Result<(), LaneEnd> {
        let invalid = |text: String| Err(LaneEnd::Protocol(text));
        if let Ok(synced) = payload.try_into().map(u64::from_le_bytes)
            && (self.synced + 1..=self.settled).contains(&synced)
        {
            self.synced = synced;
            return Ok(());
        }
        let ([consumed, settled, ..], _) = payload.as_chunks::<8>() else {
            return invalid("malformed credit".to_owned());
        };
        let consumed = u64::from_le_bytes(*consumed);
        let settled = u64::from_le_bytes(*settled);
        let ([_, ranges @ ..], []) = payload.as_chunks::<REFUSED_RANGE_BYTES>() else {
            return invalid("malformed credit".to_owned());
        };
        if consumed < self.consumed || settled < self.settled {
            return invalid(format!("credit decreased to consumed {consumed}, settled {settled}"));
        }
        if settled > consumed || consumed > self.sent {
            let sent = self.sent;
            return invalid(format!("consumed {consumed} and settled {settled} of {sent} sent"));
        }
        // A receiver may refuse a slot again after a change of the view.
        if (self.refusals.len() + ranges.len()) as u64 > 2 * self.window + LANE_REFUSALS as u64 {
            return invalid("more refusals than slots in the window".to_owned());
        }
        for range in ranges {
            let [first @ .., c0, c1, c2, c3, r0, r1, 0, 0] = *range else {
                return invalid("malformed credit".to_owned());
            };
            let first = u64::from_le_bytes(first);
            let count = u32::from_le_bytes([c0, c1, c2, c3]);
            let is_sent = first.checked_add(count.into()).is_some_and(|end| end <= self.sent);
            if count == 0 || first < self.settled || !is_sent {
                return invalid(format!("invalid refusal of {count} slots from {first}"));
            }
            let reason = u16::from_le_bytes([r0, r1]);
            self.refusals.push_back(RefusedRange { first, count, reason });
        }
        self.consumed = consumed;
        self.settled = settled;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::receiving::encode_credit;
    use super::*;
    use crate::lane::receiving::Cursors;

    fn range(first: u64, count: u32) -> RefusedRange {
        RefusedRange { first, count, reason: 1 }
    }

    fn credit(consumed: u64, settled: u64, refusals: &[RefusedRange]) -> Vec<u8> {
        let mut payload = Vec::new();
        encode_credit(Cursors { consumed, settled }, refusals, &mut payload);
        payload
    }

    fn ten_sent() -> Sending {
        let mut sending = Sending::new(&100u64.to_le_bytes()).unwrap();
        assert_eq!(sending.take(10, 50), 0..10);
        sending
    }

    #[test]
    fn credit_round_trips_and_rejects_truncation() {
        let refusals = [range(3, 2), RefusedRange { reason: u16::MAX, ..range(9, 1) }];
        let mut sending = ten_sent();
        let payload = credit(9, 7, &refusals);
        sending.credit(&payload).unwrap();
        assert_eq!((sending.consumed(), sending.settled()), (9, 7));
        assert_eq!(sending.refusals, refusals);
        assert_eq!(sending.take(1000, 500), 10..107, "the window has moved");
        for cut in 0..payload.len() {
            let whole = cut >= 16 && cut % 16 == 0;
            assert_eq!(ten_sent().credit(&payload[..cut]).is_ok(), whole, "cut at {cut}");
        }
    }

    #[test]
    fn invalid_credit_ends_lane() {
        let cases: [(u64, u64, &[RefusedRange]); 7] = [
            (11, 0, &[]),
            (5, 6, &[]),
            (2, 2, &[]),
            (6, 2, &[]),
            (6, 6, &[range(2, 1)]),
            (6, 6, &[range(9, 2)]),
            (6, 6, &[range(u64::MAX, 2)]),
        ];
        for (consumed, settled, refusals) in cases {
            let mut sending = ten_sent();
            sending.credit(&credit(4, 3, &[range(3, 1)])).unwrap();
            let end = sending.credit(&credit(consumed, settled, refusals));
            assert!(matches!(end, Err(LaneEnd::Protocol(_))), "{consumed} {settled}: {end:?}");
            assert_eq!((sending.consumed(), sending.settled()), (4, 3));
        }
    }
}
