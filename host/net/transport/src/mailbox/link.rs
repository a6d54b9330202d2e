//! What connects the two ends of a lane besides their memory: wakeups, the notice that the other
//! end is gone, and, where the ends share no memory, the slots themselves.

use crate::waiting::Poller;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

/// One end of that connection. The thread that owns the lane calls it; no method may block.
pub trait Link: Send {
    /// This end has published something. `is_asleep`: the other end must be woken for it.
    fn published(&mut self, is_asleep: bool);

    /// As [`Link::published`], in the middle of a batch: more follows.
    fn published_part(&mut self, is_asleep: bool) {
        self.published(is_asleep);
    }

    /// Wakes a receiver whose lane rests.
    fn signal(&mut self) {
        self.published(true);
    }

    /// Asks the poller of this end to fire the waker once, when the other end signals or leaves.
    /// Returns false if the link cannot do that.
    fn rest(&mut self, _waker: Waker) -> bool {
        false
    }

    /// Takes in what has arrived from the other end.
    fn receive(&mut self) {}

    /// This end is about to sleep, or has woken.
    fn set_parked(&mut self, _: bool) {}

    /// Whether work may arrive without a wakeup.
    fn needs_polling(&self) -> bool {
        false
    }

    /// Whether the other end is known to be gone. All that it published has been taken in.
    fn is_left(&self) -> bool {
        false
    }

    /// Lets the other end wake the thread that sleeps on this poller.
    ///
    /// # Errors
    /// The system watches no more descriptors.
    fn watch(&mut self, _: &Arc<Poller>) -> io::Result<()> {
        Ok(())
    }
}

/// Watches over an end of a lane from outside its thread, and is dropped with it.
pub trait Supervisor: Send {
    /// Whether the lane has to end, as if the other end were gone.
    fn has_ended(&self) -> bool;
}

/// The supervisors of an end. After one of them has ended the lane, the end reads the peer's
/// cursors one last time: a thread keeps a lane for as long as it makes progress, so further reads
/// would let the peer keep it open.
#[derive(Default)]
pub(super) struct Supervision {
    pub supervisors: Vec<Box<dyn Supervisor>>,
    pub has_read_last: bool,
}

impl Supervision {
    #[inline]
    pub fn has_ended(&self) -> bool {
        self.supervisors.iter().any(|it| it.has_ended())
    }
}

/// A link that wakes nobody, for tests whose one thread drives both ends. The flag is set when the
/// other end is gone.
#[derive(Clone, Debug, Default)]
pub struct Silent(pub Arc<AtomicBool>);

impl Link for Silent {
    fn published(&mut self, _: bool) {}

    fn is_left(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Shm;
    use crate::mailbox::{LaneReceiver, LaneSender, LaneSpec, lane};

    struct Ended;

    impl Supervisor for Ended {
        fn has_ended(&self) -> bool {
            true
        }
    }

    #[test]
    fn busy_lane_ends_after_one_last_poll() {
        for is_sender in [true, false] {
            let (tx, rx) = lane(&Shm, &Shm, LaneSpec { nonce: 1, slots: 8 }).unwrap();
            let mut tx = LaneSender::new(tx, Silent::default());
            let mut rx = LaneReceiver::new(rx, Silent::default());
            if is_sender {
                tx = tx.supervised_by(Box::new(Ended));
            } else {
                rx = rx.supervised_by(Box::new(Ended));
            }
            for _ in 0..3 {
                tx.push(&[0; 8]).unwrap();
                tx.publish();
                let count = rx.poll().unwrap();
                let end = rx.tail();
                rx.consume(count);
                rx.settle(end);
                rx.publish();
                assert_eq!(tx.poll().unwrap().settled, 1);
            }
        }
    }
}
