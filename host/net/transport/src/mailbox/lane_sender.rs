//! The sending end of a lane with its [`Link`]. Producers send through it, and owners to their
//! replicas.

use super::link::Supervision;
use super::{Cursors, Full, LaneError, Link, RefusedRange, Sender, Supervisor};
use crate::transport::{Line, Transport};
use core::ops::{Deref, DerefMut};
use zepto_core::Incarnation;
use zepto_core::destination::Destination;

/// A sender that wakes its receiver.
pub struct LaneSender<T: Transport> {
    sender: Sender<T>,
    link: Box<dyn Link>,
    supervision: Supervision,
    /// Refusals were read since the last poll. Where there was no room for all of them, the
    /// receiver holds the others back, and sleeps.
    has_read_refusals: bool,
}

/// An open lane.
pub struct Opened<T: Transport> {
    /// Where it leads.
    pub to: Destination,
    /// The incarnation of the node that it leads to.
    pub incarnation: Incarnation,
    /// Its sending end.
    pub sender: LaneSender<T>,
}

impl<T: Transport> LaneSender<T> {
    /// Joins a sender and its link.
    pub fn new(sender: Sender<T>, link: impl Link + 'static) -> Self {
        Self {
            sender,
            link: Box::new(link),
            supervision: Supervision::default(),
            has_read_refusals: false,
        }
    }

    /// The same end of the lane, as one of a transport that includes this one.
    pub fn into_transport<U: Transport>(self) -> LaneSender<U>
    where
        U::Region: From<T::Region>,
        U::Remote: From<T::Remote>,
    {
        let Self { sender, link, supervision, has_read_refusals } = self;
        LaneSender { sender: sender.into_transport(), link, supervision, has_read_refusals }
    }

    /// The same end, with one more supervisor.
    #[must_use]
    pub fn supervised_by(mut self, supervisor: Box<dyn Supervisor>) -> Self {
        self.supervision.supervisors.push(supervisor);
        self
    }

    /// As [`Sender::set_parked`], also for the link.
    pub fn set_parked(&mut self, is_parked: bool) {
        self.sender.set_parked(is_parked);
        self.link.set_parked(is_parked);
    }

    /// The link of this end.
    pub fn link(&mut self) -> &mut dyn Link {
        &mut *self.link
    }

    /// As [`Sender::push`], for a thread that may not publish soon: tells the receiver of the
    /// automatic publications.
    ///
    /// # Errors
    /// The lane is full.
    #[inline(always)]
    pub fn push_and_tell(&mut self, slot: &Line) -> Result<u64, Full> {
        let index = self.sender.push(slot)?;
        if self.sender.tail() > index {
            let is_due = self.sender.publish();
            self.tell(is_due, Link::published_part);
        }
        Ok(index)
    }

    /// Publishes the slots that were pushed, and wakes the receiver if it sleeps.
    #[inline]
    pub fn publish(&mut self) {
        let is_due = self.sender.publish();
        self.tell(is_due, Link::published);
    }

    #[inline]
    fn tell(&mut self, is_due: bool, published: impl Fn(&mut (dyn Link + 'static), bool)) {
        if is_due && self.sender.is_resting() {
            self.link.signal()
        } else {
            published(&mut *self.link, is_due)
        }
    }

    /// As [`Sender::poll`], after the link has taken in what has arrived.
    ///
    /// # Errors
    /// What the receiver did wrong.
    #[inline]
    pub fn poll(&mut self) -> Result<Cursors, LaneError> {
        self.has_read_refusals = false;
        if self.supervision.has_read_last {
            return Ok(self.sender.cursors());
        }
        self.supervision.has_read_last = self.supervision.has_ended();
        self.link.receive();
        self.sender.poll()
    }

    /// Wakes the receiver if it fell asleep over slots that were published before, or if it waits
    /// until refusals are read.
    #[inline]
    pub fn wake(&mut self) {
        if self.sender.wakeup_due() || self.has_read_refusals {
            self.tell(true, Link::published);
        }
    }

    /// Whether answers may arrive without a wakeup.
    pub fn needs_polling(&self) -> bool {
        self.has_read_refusals || self.link.needs_polling()
    }

    /// The next refusal that the last poll found. [`LaneSender::wake`] follows the last one.
    ///
    /// # Errors
    /// What the receiver did wrong.
    pub fn next_refusal(&mut self) -> Result<Option<RefusedRange>, LaneError> {
        let refusal = self.sender.next_refusal()?;
        self.has_read_refusals |= refusal.is_some();
        Ok(refusal)
    }

    /// Whether the receiver is known to be gone.
    pub fn is_left(&self) -> bool {
        self.sender.is_left() || self.link.is_left() || self.supervision.has_ended()
    }
}

impl<T: Transport> Deref for LaneSender<T> {
    type Target = Sender<T>;

    #[inline(always)]
    fn deref(&self) -> &Sender<T> {
        &self.sender
    }
}

impl<T: Transport> DerefMut for LaneSender<T> {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut Sender<T> {
        &mut self.sender
    }
}

impl<T: Transport> Opened<T> {
    /// The same lane, as one of a transport that includes this one.
    pub fn into_transport<U: Transport>(self) -> Opened<U>
    where
        U::Region: From<T::Region>,
        U::Remote: From<T::Remote>,
    {
        Opened { to: self.to, incarnation: self.incarnation, sender: self.sender.into_transport() }
    }
}
