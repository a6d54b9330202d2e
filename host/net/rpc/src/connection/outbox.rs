//! The queue of frames to be written on one connection.
//!
//! Callers and handlers add frames; the connection's task takes them in batches. The queue
//! has a limit in bytes, and a frame counts until the kernel has it. Control frames go first.
//! Frames of one class keep their order. The lock is never held during a system call or a wait.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use zepto_core::lock::Lock;

use tokio::sync::Notify;

use crate::client::call::CallCell;
use crate::connection::budget::Charge;
use crate::connection::close::CloseReason;
use crate::frame::{HEADER_BYTES, Kind};

/// Bytes taken for one write, unless a single frame is larger.
const BATCH_BYTES: usize = 256 << 10;
/// Memory that a queued frame uses besides its payload.
const FRAME_COST_BYTES: usize = size_of::<OutFrame>() + HEADER_BYTES;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Control,
    Call,
}

/// Released when the kernel has the frame, or when the frame is dropped.
#[derive(Debug)]
#[expect(dead_code, reason = "held for its drop alone")]
pub(crate) enum Hold {
    Nothing,
    Charge(Charge),
}

/// The payload of a frame; shared if the caller may have to send it again.
#[derive(Debug)]
pub(crate) enum Payload {
    Owned(Vec<u8>),
    Shared(Arc<Vec<u8>>),
}

impl Deref for Payload {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Payload::Owned(bytes) => bytes,
            Payload::Shared(bytes) => bytes,
        }
    }
}

#[derive(Debug)]
pub(crate) struct OutFrame {
    pub kind: Kind,
    pub id: u64,
    pub deadline_ms: u32,
    pub payload: Payload,
    /// The call that waits for the response. Its id is assigned when the frame is committed.
    pub call: Option<Arc<CallCell>>,
    pub hold: Hold,
}

impl OutFrame {
    pub(crate) fn new(kind: Kind, id: u64, payload: Vec<u8>) -> OutFrame {
        let payload = Payload::Owned(payload);
        OutFrame { kind, id, deadline_ms: 0, payload, call: None, hold: Hold::Nothing }
    }

    pub(crate) fn cost_bytes(&self) -> usize {
        self.payload.len() + FRAME_COST_BYTES
    }
}

#[derive(Debug)]
pub(crate) enum Rejected {
    /// The queue has no room now.
    Full(OutFrame),
    /// The connection accepts no more frames.
    Closed(CloseReason),
}

#[derive(Debug)]
enum Stage {
    Open,
    /// No new frames are accepted. Queued frames are written, then the connection closes.
    Finishing,
    Closed(CloseReason),
}

#[derive(Debug)]
struct Queues {
    control: VecDeque<OutFrame>,
    calls: VecDeque<OutFrame>,
    bytes: usize,
    frames: usize,
    stage: Stage,
    signalled: bool,
    waker: Option<Waker>,
}

#[derive(Debug)]
pub(crate) struct Outbox {
    queues: Mutex<Queues>,
    room: Notify,
    bytes_max: usize,
    frames_max: usize,
}

impl Outbox {
    pub(crate) fn new(bytes_max: usize, frames_max: usize) -> Outbox {
        Outbox {
            queues: Mutex::new(Queues {
                control: VecDeque::new(),
                calls: VecDeque::new(),
                bytes: 0,
                frames: 0,
                stage: Stage::Open,
                signalled: false,
                waker: None,
            }),
            room: Notify::new(),
            bytes_max,
            frames_max,
        }
    }

    /// Queues a frame. Control frames always fit: each source queues only a few.
    pub(crate) fn push(&self, class: Class, frame: OutFrame) -> Result<(), Rejected> {
        let mut queues = self.queues.locked();
        match &queues.stage {
            Stage::Open => {}
            Stage::Finishing => return Err(Rejected::Closed(CloseReason::Finished)),
            Stage::Closed(reason) => return Err(Rejected::Closed(reason.clone())),
        }
        let cost_bytes = frame.cost_bytes();
        if class == Class::Call && queues.bytes > 0 && queues.bytes + cost_bytes > self.bytes_max {
            return Err(Rejected::Full(frame));
        }
        queues.bytes += cost_bytes;
        queues.frames += 1;
        match class {
            Class::Control => queues.control.push_back(frame),
            Class::Call => queues.calls.push_back(frame),
        }
        wake(queues);
        Ok(())
    }

    /// Waits for room and queues a frame. The caller must limit the wait.
    pub(crate) async fn push_when_room(
        &self,
        class: Class,
        mut frame: OutFrame,
    ) -> Result<(), CloseReason> {
        loop {
            let room = self.room.notified();
            tokio::pin!(room);
            // Registered before the attempt, so that room made in between is not missed.
            room.as_mut().enable();
            match self.push(class, frame) {
                Ok(()) => return Ok(()),
                Err(Rejected::Closed(reason)) => return Err(reason),
                Err(Rejected::Full(back)) => frame = back,
            }
            room.await;
        }
    }

    /// Ready when frames are queued or after [`Outbox::signal`].
    pub(crate) fn poll_work(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut queues = self.queues.locked();
        if std::mem::take(&mut queues.signalled) || !queues.is_empty() {
            return Poll::Ready(());
        }
        if !queues.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            queues.waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Wakes the connection's task, so that it checks for changes made elsewhere.
    pub(crate) fn signal(&self) {
        let mut queues = self.queues.locked();
        queues.signalled = true;
        wake(queues);
    }

    /// Moves the next batch to `out`.
    pub(crate) fn take(&self, out: &mut Vec<OutFrame>) {
        let mut queues = self.queues.locked();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(frame) = queues.control.pop_front().or_else(|| queues.calls.pop_front())
        {
            bytes += frame.cost_bytes();
            out.push(frame);
        }
    }

    /// Releases the charge of frames that were written or withdrawn.
    pub(crate) fn release(&self, bytes: usize, frames: usize) {
        let mut queues = self.queues.locked();
        queues.bytes -= bytes;
        queues.frames -= frames;
        let roomy = queues.bytes <= self.bytes_max / 2;
        drop(queues);
        if roomy {
            self.room.notify_waiters();
        }
    }

    /// True when a server should stop reading requests.
    pub(crate) fn is_congested(&self) -> bool {
        let queues = self.queues.locked();
        queues.frames >= self.frames_max || queues.bytes >= self.bytes_max
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queues.locked().is_empty()
    }

    pub(crate) fn is_open(&self) -> bool {
        matches!(self.queues.locked().stage, Stage::Open)
    }

    pub(crate) fn is_finishing(&self) -> bool {
        matches!(self.queues.locked().stage, Stage::Finishing)
    }

    /// Accepts no more frames. Queued frames are still written.
    pub(crate) fn finish(&self) {
        let mut queues = self.queues.locked();
        if matches!(queues.stage, Stage::Open) {
            queues.stage = Stage::Finishing;
            queues.signalled = true;
            wake(queues);
            self.room.notify_waiters();
        }
    }

    /// Closes the queue and returns the frames that were never committed.
    pub(crate) fn close(&self, reason: CloseReason) -> Vec<OutFrame> {
        let mut queues = self.queues.locked();
        queues.stage = Stage::Closed(reason);
        let mut left = Vec::new();
        left.extend(queues.control.drain(..));
        left.extend(queues.calls.drain(..));
        drop(queues);
        self.room.notify_waiters();
        left
    }
}

impl Queues {
    fn is_empty(&self) -> bool {
        self.control.is_empty() && self.calls.is_empty()
    }
}

/// Wakes the connection's task after the lock is released.
fn wake(mut queues: MutexGuard<'_, Queues>) {
    let waker = queues.waker.take();
    drop(queues);
    if let Some(waker) = waker {
        waker.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(id: u64, payload_bytes: usize) -> OutFrame {
        OutFrame::new(Kind::Ping, id, vec![0; payload_bytes])
    }

    fn push(outbox: &Outbox, class: Class, id: u64, bytes: usize) {
        assert!(outbox.push(class, frame(id, bytes)).is_ok());
    }

    fn taken(outbox: &Outbox) -> Vec<u64> {
        let mut out = Vec::new();
        outbox.take(&mut out);
        out.iter().map(|frame| frame.id).collect()
    }

    #[test]
    fn control_frames_go_first() {
        let outbox = Outbox::new(100 << 20, 1000);
        (0..3).for_each(|id| push(&outbox, Class::Call, id, BATCH_BYTES / 2));
        push(&outbox, Class::Control, 20, 0);
        assert_eq!(taken(&outbox), [20, 0, 1]);
        assert_eq!(taken(&outbox), [2]);
    }

    #[test]
    fn full_queue_rejects_calls_until_released() {
        let outbox = Outbox::new(1000, 10);
        push(&outbox, Class::Call, 1, 900);
        assert!(matches!(outbox.push(Class::Call, frame(2, 900)), Err(Rejected::Full(_))));
        push(&outbox, Class::Control, 3, 0);
        let mut out = Vec::new();
        outbox.take(&mut out);
        let bytes = out.iter().map(OutFrame::cost_bytes).sum();
        assert!(matches!(outbox.push(Class::Call, frame(2, 900)), Err(Rejected::Full(_))));
        outbox.release(bytes, out.len());
        push(&outbox, Class::Call, 2, 900);
    }

    #[test]
    fn oversized_frame_fits_empty_queue() {
        let outbox = Outbox::new(1000, 10);
        push(&outbox, Class::Call, 1, 5000);
    }

    #[test]
    fn close_returns_uncommitted_frames() {
        let outbox = Outbox::new(1000, 10);
        push(&outbox, Class::Call, 1, 1);
        push(&outbox, Class::Control, 2, 1);
        let left = outbox.close(CloseReason::PeerClosed);
        assert_eq!(left.len(), 2);
        assert!(matches!(
            outbox.push(Class::Control, frame(3, 0)),
            Err(Rejected::Closed(CloseReason::PeerClosed))
        ));
    }
}
