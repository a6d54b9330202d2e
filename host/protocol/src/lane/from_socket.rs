//! The receiver's end of a lane over TCP: a ring that is filled from the socket, and that a shard
//! or a subscriber reads.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;
use tokio::sync::Notify;
use zepto_core::Refusal;
use zepto_rpc::{IncomingLane, LaneEnd, LaneFailure, LaneSink, OfferedLane, RefusedRange};
use zepto_transport::mailbox::{LaneReceiver, LaneSender, Link, Silent};
use zepto_transport::waiting::{Carries, Poller, Watched};
use zepto_transport::{LaneError, Line, Receiver, Shm};

/// What a connection fills, and what a shard reads.
type SharedEnds = (Box<dyn LaneSink>, LaneReceiver<Shm>);

/// Accepts a lane that has a connection of its own. `None` if it had to be refused.
pub fn accept_lane(offered: OfferedLane, slots: u32) -> Option<LaneReceiver<Shm>> {
    let (sink, ring) = match sink(slots).map_err(refusal) {
        Ok(ends) => ends,
        Err((reason, text)) => {
            offered.refuse(reason, &text);
            return None;
        }
    };
    Some(receiver(offered.accept(sink)?, ring))
}

/// What a socket fills, and the ring in which that arrives.
pub(super) fn sink(slots: u32) -> Result<(Box<dyn LaneSink>, Receiver<Shm>), LaneError> {
    let (sender, ring) = super::ring(slots)?;
    Ok((Box::new(RingSink(LaneSender::new(sender, Silent::default()))), ring))
}

/// The receiving end of an open lane, with the ring of its [`sink`].
pub(super) fn receiver(lane: IncomingLane, ring: Receiver<Shm>) -> LaneReceiver<Shm> {
    LaneReceiver::new(ring, FromSocket { lane: Watched::new(lane, Carries::Data), is_left: false })
}

/// Accepts a lane that shares its connection. Tasks fill the sink, and wait for `credit`; the
/// thread that sleeps on `poller` gets the receiver.
///
/// # Errors
/// Why the lane is refused.
pub fn accept_shared_lane(
    slots: u32,
    poller: Arc<Poller>,
    credit: Arc<Notify>,
) -> Result<SharedEnds, (Refusal, String)> {
    let (ring, receiver) = super::ring(slots).map_err(refusal)?;
    let is_left = Arc::<AtomicBool>::default();
    let ring = LaneSender::new(ring, ToThread { poller, is_left: Arc::clone(&is_left) });
    Ok((Box::new(RingSink(ring)), LaneReceiver::new(receiver, ToTask { credit, is_left })))
}

fn refusal(error: LaneError) -> (Refusal, String) {
    match error {
        LaneError::Slots { .. } => (Refusal::LimitReached, error.to_string()),
        _ => (Refusal::Overloaded, error.to_string()),
    }
}

struct FromSocket {
    lane: Watched<IncomingLane>,
    is_left: bool,
}

impl FromSocket {
    /// Sends the credit; with `is_ready`, reads the socket first.
    fn exchange(&mut self, is_ready: bool) -> Result<(), LaneEnd> {
        if is_ready {
            self.lane.receive()?;
        }
        self.lane.answer()?;
        let is_blocked = self.lane.is_blocked();
        self.lane.want_room(is_blocked).map_err(|error| LaneEnd::Failed(error.to_string()))
    }

    fn run(&mut self, is_ready: bool) {
        if !self.is_left
            && let Err(end) = self.exchange(is_ready)
        {
            self.lane.close(&end);
            self.lane.unwatch();
            self.is_left = true;
        }
    }
}

impl Link for FromSocket {
    fn rest(&mut self, rouse: Waker) -> bool {
        self.lane.rest(rouse)
    }

    fn published(&mut self, _: bool) {
        self.run(false);
    }

    fn receive(&mut self) {
        if self.lane.take_ready() {
            self.run(true);
        }
    }

    fn is_left(&self) -> bool {
        self.is_left
    }

    fn watch(&mut self, poller: &Arc<Poller>) -> io::Result<()> {
        self.lane.watch(poller)
    }
}

/// Wakes the thread that reads a ring, the last time when the lane ends.
struct ToThread {
    poller: Arc<Poller>,
    is_left: Arc<AtomicBool>,
}

impl Link for ToThread {
    fn published(&mut self, is_asleep: bool) {
        if is_asleep {
            self.poller.wake();
        }
    }
}

impl Drop for ToThread {
    fn drop(&mut self) {
        self.is_left.store(true, Ordering::Release);
        self.poller.wake();
    }
}

/// Wakes the task that returns the credit of a ring.
struct ToTask {
    credit: Arc<Notify>,
    is_left: Arc<AtomicBool>,
}

impl Link for ToTask {
    fn published(&mut self, _: bool) {
        self.credit.notify_one();
    }

    fn is_left(&self) -> bool {
        self.is_left.load(Ordering::Acquire)
    }
}

struct RingSink(LaneSender<Shm>);

impl LaneSink for RingSink {
    fn capacity(&self) -> u64 {
        self.0.capacity()
    }

    fn push(&mut self, slots: &[u8]) -> Result<usize, LaneFailure> {
        let slots = slots.as_chunks::<8>().0.as_chunks::<8>().0.iter();
        let lines = slots.map(|words| -> Line { words.map(u64::from_le_bytes) });
        let taken = lines.take_while(|line| self.0.push(line).is_ok()).count();
        self.0.publish();
        Ok(taken)
    }

    /// Reports only with a settled slot or a refusal: the peer waits for nothing else.
    fn poll_credit(
        &mut self,
        refusals: &mut Vec<RefusedRange>,
    ) -> Result<Option<(u64, u64)>, LaneFailure> {
        let failure = |error: LaneError| LaneFailure(error.to_string());
        let cursors = self.0.poll().map_err(failure)?;
        while let Some(range) = self.0.next_refusal().map_err(failure)? {
            refusals.push(range);
        }
        let is_new = cursors.settled != self.0.released() || !refusals.is_empty();
        self.0.release(cursors.settled);
        self.0.wake();
        Ok(is_new.then_some((cursors.consumed, cursors.settled)))
    }

    fn synced(&self) -> u64 {
        self.0.synced()
    }

    fn closed(&mut self, end: &LaneEnd) {
        tracing::debug!(%end, "a lane over TCP ended");
    }
}
