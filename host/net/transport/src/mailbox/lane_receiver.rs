//! The receiving end of a lane with its [`Link`]. Shards receive through it.

use super::link::Supervision;
use super::{LaneError, Link, Receiver, Supervisor};
use crate::transport::Transport;
use core::ops::{Deref, DerefMut};
use std::task::Waker;

/// A receiver that wakes its sender.
pub struct LaneReceiver<T: Transport> {
    receiver: Receiver<T>,
    link: Box<dyn Link>,
    supervision: Supervision,
}

impl<T: Transport> LaneReceiver<T> {
    /// Joins a receiver and its link.
    pub fn new(receiver: Receiver<T>, link: impl Link + 'static) -> Self {
        Self { receiver, link: Box::new(link), supervision: Supervision::default() }
    }

    /// The same end of the lane, as one of a transport that includes this one.
    pub fn into_transport<U: Transport>(self) -> LaneReceiver<U>
    where
        U::Region: From<T::Region>,
        U::Remote: From<T::Remote>,
    {
        LaneReceiver {
            receiver: self.receiver.into_transport(),
            link: self.link,
            supervision: self.supervision,
        }
    }

    /// The same end, with one more supervisor.
    #[must_use]
    pub fn supervised_by(mut self, supervisor: Box<dyn Supervisor>) -> Self {
        self.supervision.supervisors.push(supervisor);
        self
    }

    /// As [`Receiver::set_parked`], also for the link.
    pub fn set_parked(&mut self, is_parked: bool) {
        self.receiver.set_parked(is_parked);
        self.link.set_parked(is_parked);
    }

    /// The link of this end.
    pub fn link(&mut self) -> &mut dyn Link {
        &mut *self.link
    }

    /// As [`Receiver::poll`], after the link has taken in what has arrived.
    ///
    /// # Errors
    /// What the sender did wrong.
    #[inline]
    pub fn poll(&mut self) -> Result<u64, LaneError> {
        if !self.supervision.has_ended() {
            self.link.receive();
            return self.receiver.poll();
        }
        if !core::mem::replace(&mut self.supervision.has_read_last, true) {
            self.link.receive();
            self.receiver.load()?;
        }
        Ok(self.receiver.tail() - self.receiver.consumed())
    }

    /// As [`Receiver::publish`], and tells the sender if slots were settled or refused.
    #[inline]
    pub fn publish(&mut self) {
        if self.receiver.publish_answers() {
            self.link.published(self.receiver.wakeup_due());
        }
    }

    /// As [`Receiver::publish_synced`], and tells the sender.
    pub fn publish_synced(&mut self, upto: u64) {
        self.receiver.publish_synced(upto);
        self.link.published(self.receiver.wakeup_due());
    }

    /// Lets an empty lane rest, and returns whether it does. The thread may skip a resting lane
    /// until the waker fires, and must then call `set_parked` with `false`.
    pub fn rest(&mut self, waker: impl FnOnce() -> Waker) -> bool {
        if !self.receiver.may_rest() {
            return false;
        }
        self.receiver.set_resting();
        let rests = matches!(self.poll(), Ok(0)) && !self.is_left() && self.link.rest(waker());
        if !rests {
            self.receiver.set_parked(false);
        }
        rests
    }

    /// Whether slots may arrive without a wakeup.
    pub fn needs_polling(&self) -> bool {
        self.link.needs_polling()
    }

    /// Whether the sender is known to be gone.
    pub fn is_left(&self) -> bool {
        self.receiver.is_left() || self.link.is_left() || self.supervision.has_ended()
    }
}

impl<T: Transport> Deref for LaneReceiver<T> {
    type Target = Receiver<T>;

    #[inline(always)]
    fn deref(&self) -> &Receiver<T> {
        &self.receiver
    }
}

impl<T: Transport> DerefMut for LaneReceiver<T> {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut Receiver<T> {
        &mut self.receiver
    }
}
