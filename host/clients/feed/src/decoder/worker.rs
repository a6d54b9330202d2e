//! The thread of a decoder. It decodes the next bytes while the feed makes rows of the last ones.
//!
//! Invariant: the [`Replies`] are with one thread at a time, and all events arrive in order. So the
//! rows do not depend on timing, and input is read only when all earlier rows are given out.

use std::io;
use std::ops::ControlFlow;
use std::panic::resume_unwind;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::{self, JoinHandle};

use super::replies::{Replies, Reply, Stop};
use crate::error::DecoderError;

/// Replies by which the decoder may be ahead.
const REPLIES_AHEAD: usize = 4;

/// What the thread reports.
pub(super) enum Event {
    Reply(Reply),
    /// It has stopped for this reason, and gives back what it was lent.
    Stopped {
        replies: Box<Replies>,
        reason: Result<Stop, DecoderError>,
    },
}

/// A thread that ends when this is dropped.
pub(super) struct Worker {
    jobs: SyncSender<Box<Replies>>,
    events: Receiver<Event>,
    /// Dropped last: the thread ends only when the channels are closed.
    thread: Joined,
}

/// Waits for its thread when it is dropped, so that no plugin runs after its feed is gone.
struct Joined(Option<JoinHandle<()>>);

impl Worker {
    pub(super) fn start() -> io::Result<Self> {
        let (jobs, lent) = mpsc::sync_channel(1);
        let (reports, events) = mpsc::sync_channel(REPLIES_AHEAD);
        let named = thread::Builder::new().name("decoder".into());
        let thread = named.spawn(move || serve(&lent, &reports))?;
        Ok(Self { jobs, events, thread: Joined(Some(thread)) })
    }

    /// Lets the thread decode the input that is read, up to an [`Event::Stopped`].
    pub(super) fn lend(&mut self, replies: Box<Replies>) {
        if self.jobs.send(replies).is_err() {
            self.thread.pass_on_panic();
        }
    }

    /// Waits for the next event. Something must be lent.
    pub(super) fn next(&mut self) -> Event {
        self.events.recv().unwrap_or_else(|_| self.thread.pass_on_panic())
    }
}

fn serve(lent: &Receiver<Box<Replies>>, reports: &SyncSender<Event>) {
    let report = |event| match reports.send(event) {
        Ok(()) => ControlFlow::Continue(()),
        Err(_) => ControlFlow::Break(()),
    };
    for mut replies in lent {
        let reason = replies.decode(|reply| report(Event::Reply(reply)));
        if report(Event::Stopped { replies, reason }).is_break() {
            return;
        }
    }
}

impl Joined {
    /// Only a panic ends the thread while its channels are open.
    fn pass_on_panic(&mut self) -> ! {
        let panic = self.0.take().and_then(|thread| thread.join().err());
        resume_unwind(panic.unwrap_or_else(|| Box::new("the thread of the decoder has ended")))
    }
}

impl Drop for Joined {
    fn drop(&mut self) {
        if let Some(Err(panic)) = self.0.take().map(JoinHandle::join)
            && !thread::panicking()
        {
            resume_unwind(panic);
        }
    }
}
