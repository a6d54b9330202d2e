//! The window of a producer in one lane: writes ticks, reads the answers, and returns ticks to be
//! sent again.
//!
//! The slots of the lane are the window. A slot is reused only after it is settled *and* the
//! refusals before it were read, so a refused tick can always be copied out.

use super::parked::Waiting;
use super::tickets::Tickets;
use std::collections::BTreeSet;
use zepto_cluster::view::Destination;
use zepto_core::slot::{self, Control, Slot};
use zepto_core::{Epoch, Incarnation, ProducerId, Refusal};
use zepto_transport::mailbox::{LaneSender, Opened};
use zepto_transport::{Cursors, Full, LaneError, Transport};

/// Called with every acknowledged tick.
pub type Observer = Box<dyn FnMut(&Slot) + Send>;

/// A tick that its receiver refused.
pub(super) struct RefusedTick {
    pub index: u64,
    pub tick: Waiting,
    pub reason: Refusal,
}

/// The sending end of one lane, and which of its slots are ticks that wait for an answer.
pub(super) struct Window<T: Transport> {
    pub to: Destination,
    pub incarnation: Incarnation,
    sender: LaneSender<T>,
    /// Slots that do not count: control records, refused ticks, and ticks to be sent elsewhere.
    excluded: BTreeSet<u64>,
    /// Number of producer ids that the lane knows.
    introduced: u32,
    /// Slots below this are settled and released.
    settled: u64,
    /// The pending position of a named producer waits for the slots below this.
    pub position_end: u64,
    /// The ticket of each slot, if there are tickets.
    tickets: Option<Box<[u64]>>,
}

impl<T: Transport> Window<T> {
    /// Takes over an open lane, and introduces the producer in its first slots.
    pub fn new(
        opened: Opened<T>,
        token: Option<Epoch>,
        ids: &[ProducerId],
        has_tickets: bool,
    ) -> Result<Self, Full> {
        let Opened { to, incarnation, sender } = opened;
        let tickets = has_tickets.then(|| vec![0; sender.capacity() as usize].into_boxed_slice());
        let mut window = Self {
            to,
            incarnation,
            sender,
            excluded: BTreeSet::new(),
            introduced: 0,
            settled: 0,
            position_end: 0,
            tickets,
        };
        if let Some(token) = token {
            window.control(Control::Token(token))?;
        }
        window.introduce(ids)?;
        Ok(window)
    }

    /// Asserts the invariants that hold between any two calls.
    ///
    /// * Exactly the settled slots are released, so each unsettled tick can be sent again.
    /// * The unsettled slots fit the lane, so none has overwritten another.
    /// * Only unsettled slots are excluded. [`Self::in_flight`] subtracts their number.
    /// * A position waits only for slots that were written, or it might wait forever.
    /// * With tickets, each slot has its own place for one.
    pub fn check(&self) {
        let unsettled = self.settled..self.head();
        let capacity = self.sender.capacity();
        assert_eq!(self.sender.released(), self.settled, "released other than the settled slots");
        assert!(unsettled.start <= unsettled.end, "settled slots that were never written");
        assert!(unsettled.end - unsettled.start <= capacity, "overwrote an unsettled slot");
        for index in self.excluded.first().into_iter().chain(self.excluded.last()) {
            assert!(unsettled.contains(index), "excluded slot {index} is outside {unsettled:?}");
        }
        assert!(self.position_end <= unsettled.end, "a position waits for an unwritten slot");
        if let Some(tickets) = &self.tickets {
            assert_eq!(tickets.len() as u64, capacity, "slots share the place of a ticket");
        }
    }

    /// Introduces producer ids that the lane does not know yet.
    pub fn introduce(&mut self, ids: &[ProducerId]) -> Result<(), Full> {
        for &producer in ids.get(self.introduced as usize..).unwrap_or_default() {
            self.control(Control::BindProducer { index: self.introduced, producer })?;
            self.introduced += 1;
        }
        Ok(())
    }

    /// Tells the receiver that no tick will be sent again. In a full lane, the remaining ids go
    /// unclosed, and expire like those of a producer that has crashed.
    pub fn close(&mut self) {
        for index in 0..self.introduced {
            if self.control(Control::CloseProducer { index }).is_err() {
                break;
            }
        }
        self.publish();
    }

    /// Writes a control record.
    pub fn control(&mut self, record: Control) -> Result<(), Full> {
        let index = self.push(&record.slot())?;
        self.excluded.insert(index);
        Ok(())
    }

    #[inline(always)]
    pub fn push(&mut self, slot: &Slot) -> Result<u64, Full> {
        self.sender.push_and_tell(slot)
    }

    /// The fast path: writes a tick with `first` as its first word. Returns false, and writes
    /// nothing, if tickets are kept, the lane is full, or a publication is due.
    #[inline(always)]
    pub fn push_plainly(&mut self, first: u64, slot: &Slot) -> bool {
        self.tickets.is_none() && self.sender.push_plainly(first, slot)
    }

    /// Writes a tick and notes its ticket.
    #[inline]
    pub fn push_waiting(&mut self, tick: &Waiting) -> Result<(), Full> {
        let index = self.push(&tick.slot)?;
        self.set_ticket(index, tick.ticket);
        Ok(())
    }

    /// Notes the ticket of a slot.
    #[inline(always)]
    pub fn set_ticket(&mut self, index: u64, ticket: u64) {
        if let Some(tickets) = &mut self.tickets {
            let mask = tickets.len() - 1;
            tickets[index as usize & mask] = ticket;
        }
    }

    /// A tick of the window, with its ticket.
    fn waiting(&self, index: u64) -> Option<Waiting> {
        let slot = self.slot(index)?;
        let tickets = self.tickets.as_ref();
        let ticket = tickets.map_or(0, |tickets| tickets[index as usize & (tickets.len() - 1)]);
        Some(Waiting { slot, ticket })
    }

    /// Publishes the written slots, and wakes the receiver if it sleeps.
    pub fn publish(&mut self) {
        self.sender.publish();
    }

    /// Wakes the receiver if it sleeps although slots were published automatically, or if it waits
    /// for its refusals to be read.
    pub fn wake(&mut self) {
        self.sender.wake();
    }

    pub fn set_parked(&mut self, is_parked: bool) {
        self.sender.set_parked(is_parked);
    }

    /// Whether answers may arrive without a wakeup.
    pub fn needs_polling(&self) -> bool {
        self.sender.needs_polling()
    }

    /// Reads positions and refusals. Calls `refused` with every refused tick that still counts for
    /// this lane. Releases no slot before [`Window::release`].
    pub fn poll(
        &mut self,
        mut refused: impl FnMut(&mut Self, RefusedTick),
    ) -> Result<Cursors, LaneError> {
        // Read the positions first: every refusal below them is listed by then.
        let cursors = self.sender.poll()?;
        while let Some(range) = self.sender.next_refusal()? {
            // A reason of a later version is still a refusal.
            let reason = Refusal::from_code(range.reason).unwrap_or(Refusal::Malformed);
            for index in range.first..range.end() {
                let kept = self.waiting(index).filter(|tick| !slot::is_control(&tick.slot));
                if let Some(tick) = kept.filter(|_| !self.excluded.contains(&index)) {
                    refused(self, RefusedTick { index, tick, reason });
                }
            }
        }
        Ok(cursors)
    }

    /// Reads the positions, unless refusals or an error need the work of [`Self::poll`].
    pub fn poll_acknowledgements(&mut self) -> Option<Cursors> {
        self.sender.poll().ok().filter(|_| !self.sender.has_refusals())
    }

    /// Releases settled slots, once all refused ticks among them are excluded. Reports every
    /// acknowledged tick to `observer` and `tickets`, and returns the number of these ticks.
    pub fn release(
        &mut self,
        cursors: Cursors,
        observer: &mut Option<Observer>,
        tickets: &mut Option<Tickets>,
    ) -> u64 {
        self.settled = cursors.settled;
        let before = self.sender.released();
        if before == cursors.settled {
            return 0;
        }
        if observer.is_some() || tickets.is_some() {
            let settled = (before..cursors.settled).filter(|index| !self.excluded.contains(index));
            for tick in settled.filter_map(|index| self.waiting(index)) {
                if let Some(observer) = observer {
                    observer(&tick.slot);
                }
                if let Some(tickets) = tickets {
                    tickets.acknowledge(tick.ticket);
                }
            }
        }
        let excluded = self.excluded.extract_if(..cursors.settled, |_| true).count() as u64;
        self.sender.release(cursors.settled);
        cursors.settled - before - excluded
    }

    /// Excludes a slot from the ticks that count for this lane.
    pub fn exclude(&mut self, index: u64) {
        self.excluded.insert(index);
    }

    /// Passes ticks that still count for this lane to `take`, from an index on, oldest first.
    /// Excludes those for which `take` returns true.
    pub fn take_back(&mut self, from: u64, mut take: impl FnMut(u64, &Waiting) -> bool) {
        let released = self.sender.released();
        for index in from.max(released)..self.head() {
            let Some(tick) = self.waiting(index) else { continue };
            let counts = !slot::is_control(&tick.slot) && !self.excluded.contains(&index);
            if counts && take(index, &tick) {
                self.excluded.insert(index);
            }
        }
    }

    /// The unsettled ticks that still count for this lane.
    pub fn unsettled(&self) -> impl Iterator<Item = Slot> {
        let counts = |index: &u64| !self.excluded.contains(index);
        (self.sender.released()..self.head()).filter(counts).filter_map(|index| self.slot(index))
    }

    /// The number of [`Self::unsettled`] ticks.
    pub fn in_flight(&self) -> u64 {
        let released = self.sender.released();
        self.head() - released - self.excluded.len() as u64
    }

    pub fn head(&self) -> u64 {
        self.sender.head()
    }

    /// An index that all unsettled ticks are below.
    pub fn ticks_end(&self) -> u64 {
        if self.in_flight() > 0 { self.head() } else { 0 }
    }

    /// Slots below this are settled.
    pub fn settled(&self) -> u64 {
        self.settled
    }

    pub fn is_hung_up(&self) -> bool {
        self.sender.is_left()
    }

    fn slot(&self, index: u64) -> Option<Slot> {
        self.sender.slot(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use zepto_core::NodeId;
    use zepto_transport::Heap;
    use zepto_transport::mailbox::{LaneSpec, Link, lane};

    struct Counted(Arc<AtomicUsize>);

    impl Link for Counted {
        fn published(&mut self, is_asleep: bool) {
            self.0.fetch_add(is_asleep.into(), Ordering::Relaxed);
        }
    }

    #[test]
    fn only_unsettled_ticks_are_taken_back() {
        let (sender, mut receiver) = lane(&Heap, &Heap, LaneSpec { nonce: 1, slots: 8 }).unwrap();
        let opened: Opened<Heap> = Opened {
            to: Destination { node: NodeId(1), shard: 0 },
            incarnation: Incarnation(1),
            sender: LaneSender::new(sender, Counted(Arc::default())),
        };
        // The first slot introduces the producer.
        let mut window = Window::new(opened, None, &[ProducerId(1)], true).unwrap();
        window.check();
        for ticket in 1..=5 {
            window.push_waiting(&Waiting { slot: [0; 8], ticket }).unwrap();
            window.check();
        }
        window.publish();

        assert_eq!(receiver.poll().unwrap(), 6);
        receiver.consume(3);
        receiver.settle(3);
        receiver.publish();
        let cursors = window.poll(|_, _| panic!("no tick was refused")).unwrap();
        window.check();
        assert_eq!(window.release(cursors, &mut None, &mut None), 2);
        window.check();

        let mut tickets = Vec::new();
        window.take_back(0, |_, tick| {
            tickets.push(tick.ticket);
            true
        });
        window.check();
        assert_eq!(tickets, [3, 4, 5]);
        assert_eq!(window.in_flight(), 0);
    }

    /// A receiver sleeps when the lane has no room for more refusals. The producer
    /// wakes it after reading some, even if it has nothing to send.
    #[test]
    fn reading_refusals_wakes_receiver() {
        let (sender, mut receiver) = lane(&Heap, &Heap, LaneSpec { nonce: 1, slots: 8 }).unwrap();
        let wakeups = Arc::new(AtomicUsize::new(0));
        let opened: Opened<Heap> = Opened {
            to: Destination { node: NodeId(1), shard: 0 },
            incarnation: Incarnation(1),
            sender: LaneSender::new(sender, Counted(Arc::clone(&wakeups))),
        };
        let mut window = Window::new(opened, None, &[], false).unwrap();
        window.push(&[0; 8]).unwrap();
        window.publish();
        window.check();
        assert_eq!(receiver.poll().unwrap(), 1);
        receiver.refuse(0, 1, Refusal::NotEnoughCopies.code()).unwrap();
        receiver.consume(1);
        receiver.publish();
        let mut refused = 0;
        window.poll(|_, _| refused += 1).unwrap();
        window.wake();
        window.check();
        assert_eq!((refused, wakeups.load(Ordering::Relaxed)), (1, 1));
        window.poll(|_, _| refused += 1).unwrap();
        window.wake();
        window.check();
        assert_eq!((refused, wakeups.load(Ordering::Relaxed)), (1, 1), "nothing new, so no wakeup");
    }
}
