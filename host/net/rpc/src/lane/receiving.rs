//! The rules of a lane for its receiver, without I/O: passes slots to a sink and makes its credit.
//!
//! The window is checked against the settled index that was last sent to the peer, because the peer
//! may not know a newer one.

use zepto_core::limits::{LANE_REFUSALS, LANE_SLOTS_MAX};

use super::{LaneEnd, LaneSink, RefusedRange};
use crate::frame::SLOT_BYTES;

/// The capacity of a sink is zero, or above the limit for a lane.
#[derive(Debug, thiserror::Error)]
#[error("a window of {slots} slots is not supported")]
pub struct UnsupportedWindow {
    slots: u64,
}

/// The receiver's progress, with which a LaneCredit frame begins.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Cursors {
    pub consumed: u64,
    pub settled: u64,
}

/// What a receiver has got, and what it has answered.
pub struct Receiving {
    sink: Box<dyn LaneSink>,
    window: u64,
    received: u64,
    /// The cursors that were last sent to the peer.
    reported: Cursors,
    synced: u64,
    refusals: Vec<RefusedRange>,
}

impl Receiving {
    /// The end of a lane that writes to `sink`.
    ///
    /// # Errors
    /// The capacity of the sink is no valid window. The sink is told so.
    pub fn new(mut sink: Box<dyn LaneSink>) -> Result<Receiving, UnsupportedWindow> {
        let window = sink.capacity();
        if !(1..=LANE_SLOTS_MAX as u64).contains(&window) {
            let error = UnsupportedWindow { slots: window };
            sink.closed(&LaneEnd::Failed(error.to_string()));
            return Err(error);
        }
        Ok(Receiving {
            sink,
            window,
            received: 0,
            reported: Cursors::default(),
            synced: 0,
            refusals: Vec::new(),
        })
    }

    /// The payload of the LaneOpened frame.
    pub(crate) fn opened(&self) -> [u8; 8] {
        self.window.to_le_bytes()
    }

    /// Tells the sink that the lane ended.
    pub(crate) fn close(&mut self, end: &LaneEnd) {
        self.sink.closed(end);
    }

    /// Handles the payload of a LaneData frame.
    ///
    /// # Errors
    /// Why the lane ends.
    pub fn data(&mut self, payload: &[u8]) -> Result<(), LaneEnd> {
        let Some((first, slots)) = payload.split_first_chunk::<8>() else {
            return Err(LaneEnd::Protocol("a data frame without an index".to_owned()));
        };
        let first = u64::from_le_bytes(*first);
        let (complete @ [_, ..], []) = slots.as_chunks::<SLOT_BYTES>() else {
            return Err(LaneEnd::Protocol(format!("invalid slot data of {} bytes", slots.len())));
        };
        if first != self.received {
            let expected = self.received;
            return Err(LaneEnd::Protocol(format!("received slot {first}, expected {expected}")));
        }
        let count = complete.len() as u64;
        let unsettled = self.received - self.reported.settled + count;
        let window = self.window;
        if unsettled > window {
            let text = format!("{unsettled} unsettled slots in a window of {window}");
            return Err(LaneEnd::Protocol(text));
        }
        let taken = self.sink.push(slots).map_err(|failure| LaneEnd::Failed(failure.0))?;
        if taken as u64 != count {
            return Err(LaneEnd::Failed(format!("the sink took {taken} of {count} slots")));
        }
        self.received += count;
        Ok(())
    }

    /// Calls `send` with the cursors and the refusals of each LaneCredit frame that is due.
    pub(crate) fn credit(
        &mut self,
        mut send: impl FnMut(Cursors, &[RefusedRange]),
    ) -> Result<(), LaneEnd> {
        self.refusals.clear();
        let polled = self.sink.poll_credit(&mut self.refusals);
        let before = self.reported;
        let polled = polled.map_err(|failure| LaneEnd::Failed(failure.0))?;
        let (consumed, settled) = polled.unwrap_or((before.consumed, before.settled));
        let now = Cursors { consumed, settled };
        let is_ordered = settled <= consumed && consumed <= self.received;
        if !is_ordered || consumed < before.consumed || settled < before.settled {
            let text =
                format!("invalid credit of the sink: consumed {consumed}, settled {settled}");
            return Err(LaneEnd::Failed(text));
        }
        // The last refusals go with the new cursors; all others are sent before.
        let mut frames = self.refusals.chunks(LANE_REFUSALS);
        let last = frames.next_back().unwrap_or_default();
        frames.for_each(|refusals| send(before, refusals));
        if now != before || !last.is_empty() {
            send(now, last);
        }
        self.reported = now;
        Ok(())
    }

    /// The payload of a further LaneCredit frame, if more slots are synced.
    pub(crate) fn synced(&mut self) -> Option<[u8; 8]> {
        let synced = self.sink.synced();
        (core::mem::replace(&mut self.synced, synced) != synced).then(|| synced.to_le_bytes())
    }
}

/// Appends the payload of a LaneCredit frame.
pub(super) fn encode_credit(cursors: Cursors, refusals: &[RefusedRange], payload: &mut Vec<u8>) {
    payload.extend_from_slice(&cursors.consumed.to_le_bytes());
    payload.extend_from_slice(&cursors.settled.to_le_bytes());
    for range in refusals {
        payload.extend_from_slice(&range.first.to_le_bytes());
        payload.extend_from_slice(&range.count.to_le_bytes());
        payload.extend_from_slice(&range.reason.to_le_bytes());
        payload.extend_from_slice(&[0, 0]);
    }
}
