//! A ring that is filled from a socket, perhaps by another thread than the one that reads it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Wake, Waker};
use zepto_core::Refusal;
use zepto_core::lock::Lock;
use zepto_rpc::Rejection;
use zepto_rpc::{LaneEnd, LaneFailure, LaneSink, RefusedRange};
use zepto_transport::mailbox::{LaneSender, Link};
use zepto_transport::waiting::Poller;
use zepto_transport::{LaneError, Line, Receiver, Shm};

/// The end of a ring from which a thread reads.
pub(super) struct Ring {
    pub receiver: Receiver<Shm>,
    pub reader: Arc<Reader>,
}

/// Creates a ring. Returns the sink that a socket fills, and the reading end.
pub(super) fn sink(slots: u32) -> Result<(Box<dyn LaneSink>, Ring), LaneError> {
    let (sender, receiver) = super::ring(slots)?;
    let reader = Arc::<Reader>::default();
    let sink = RingSink(LaneSender::new(sender, ToThread(Arc::clone(&reader))));
    Ok((Box::new(sink), Ring { receiver, reader }))
}

pub(super) fn refusal(error: LaneError) -> Rejection {
    match error {
        LaneError::Slots { .. } => Rejection::new(Refusal::LimitReached, error.to_string()),
        _ => Rejection::new(Refusal::Overloaded, error.to_string()),
    }
}

/// The thread that reads a ring, as others see it.
#[derive(Default)]
pub(super) struct Reader {
    /// The poller on which the thread sleeps.
    pub poller: OnceLock<Arc<Poller>>,
    is_left: AtomicBool,
    rest: Mutex<Rest>,
}

#[derive(Default)]
enum Rest {
    #[default]
    Awake,
    /// A signal has come while the lane may have been about to rest.
    Signalled,
    Resting(Waker),
}

impl Reader {
    /// Whether the ring gets no more slots.
    pub fn is_left(&self) -> bool {
        self.is_left.load(Ordering::Acquire)
    }

    /// Stores the waker that the next signal fires. Returns false if a signal has come already.
    pub fn rest(&self, waker: Waker) -> bool {
        let mut rest = self.rest.locked();
        let may_rest = !matches!(*rest, Rest::Signalled);
        *rest = if may_rest { Rest::Resting(waker) } else { Rest::Awake };
        may_rest
    }

    /// Makes the thread look at the lane, even if the lane is resting.
    pub fn signal(&self) {
        self.wake_lane();
        self.wake_thread();
    }

    fn wake_lane(&self) {
        let mut rest = self.rest.locked();
        match core::mem::take(&mut *rest) {
            Rest::Resting(waker) => waker.wake(),
            Rest::Awake | Rest::Signalled => *rest = Rest::Signalled,
        }
    }

    fn wake_thread(&self) {
        self.poller.get().into_iter().for_each(|poller| poller.wake());
    }
}

/// The reader's own poller calls this. Its thread is awake then, so only the lane needs waking.
impl Wake for Reader {
    fn wake(self: Arc<Self>) {
        self.wake_lane();
    }
}

/// Wakes the thread that reads a ring, the last time when the lane ends.
struct ToThread(Arc<Reader>);

impl Link for ToThread {
    fn published(&mut self, is_asleep: bool) {
        if is_asleep {
            self.0.wake_thread();
        }
    }

    fn signal(&mut self) {
        self.0.signal();
    }
}

impl Drop for ToThread {
    fn drop(&mut self) {
        self.0.is_left.store(true, Ordering::Release);
        self.0.signal();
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
