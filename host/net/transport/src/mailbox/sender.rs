//! The sending end: writes slots, publishes them, and keeps them until they are released.
//!
//! Invariant: a push accesses only memory that this side writes. Only [`Sender::poll`] reads the
//! peer's memory, and [`Sender::publish`] reads one word of it that seldom changes.

use super::pages::{PAGES, Pages};
use zepto_core::limits::PUBLISH_EVERY;

use super::layout::{self, CURSORS, RECEIVER_PARKED, REFUSALS, SENDER_PARKED};
use super::parking::Parking;
use super::proof::Proof;
use super::{Cursors, Full, LaneError, LaneSpec, RefusedRange, refusal_from_words};
use crate::sync::{Ordering, fence};
use crate::transport::{Line, Region, Remote, Transport};

/// The sending end of a lane. One thread at a time; may move between threads.
pub struct Sender<T: Transport> {
    region: T::Region,
    credit: T::Remote,
    pages: Pages,
    /// Next slot to write.
    head: u64,
    /// First slot that may not be written yet: released + capacity.
    limit: u64,
    /// Slots below this are published.
    tail: u64,
    /// Slots below this are published, and a full fence has ordered them before a read of `parked`.
    announced: u64,
    /// The checksum of the slots below `tail`, if the receiver wants it.
    proof: Option<Proof>,
    parking: Parking,
    seen: Cursors,
    refusals_seen: u64,
    refusals_read: u64,
    refusals_acked: u64,
    is_open: bool,
    spec: LaneSpec,
}

/// A sender whose receiver has not answered yet.
pub struct Offer<T: Transport> {
    region: T::Region,
    pages: Pages,
    spec: LaneSpec,
}

impl<T: Transport> Offer<T> {
    /// Completes the lane with the receiver's address.
    ///
    /// # Errors
    /// [`LaneError::Transport`]: the receiver's region cannot be opened. The lane is gone.
    pub fn complete(self, transport: &T, credit: T::Address) -> Result<Sender<T>, LaneError> {
        let Self { region, pages, spec } = self;
        let slots = u64::from(spec.slots);
        Ok(Sender {
            region,
            credit: transport.connect(credit, layout::CREDIT_LINES)?,
            pages,
            head: 0,
            limit: slots,
            tail: 0,
            announced: 0,
            proof: None,
            parking: Parking::default(),
            seen: Cursors::default(),
            refusals_seen: 0,
            refusals_read: 0,
            refusals_acked: 0,
            is_open: false,
            spec,
        })
    }
}

impl<T: Transport> Sender<T> {
    /// Creates the slots, and the address with which the receiver opens them.
    ///
    /// # Errors
    /// [`LaneError::Slots`] and [`LaneError::Transport`]; nothing remains open.
    pub fn offer(transport: &T, spec: LaneSpec) -> Result<(Offer<T>, T::Address), LaneError> {
        spec.check()?;
        let (mut region, address) = transport.register(layout::slot_lines(&spec))?;
        let mut pages =
            Pages::new(spec.slots, region.is_sparse() && u64::from(spec.slots) >= PAGES);
        if pages.has_table() {
            region.store(layout::HEADER, layout::HEADER_PAGED, 1);
        }
        pages.assign(0, PUBLISH_EVERY, &mut region);
        layout::write_header(&mut region, layout::MAGIC_SLOTS, &spec);
        Ok((Offer { region, pages, spec }, address))
    }

    /// The memory that this end writes.
    pub fn region(&self) -> &T::Region {
        &self.region
    }

    /// The memory that this end reads.
    pub fn remote(&self) -> &T::Remote {
        &self.credit
    }

    /// The same end of the lane, as one of a transport that includes this one.
    pub fn into_transport<U: Transport>(self) -> Sender<U>
    where
        U::Region: From<T::Region>,
        U::Remote: From<T::Remote>,
    {
        Sender {
            region: self.region.into(),
            credit: self.credit.into(),
            pages: self.pages,
            head: self.head,
            limit: self.limit,
            tail: self.tail,
            announced: self.announced,
            proof: self.proof,
            parking: self.parking,
            seen: self.seen,
            refusals_seen: self.refusals_seen,
            refusals_read: self.refusals_read,
            refusals_acked: self.refusals_acked,
            is_open: self.is_open,
            spec: self.spec,
        }
    }

    /// Writes one slot and returns its index. The receiver sees the slot after the next
    /// publication, which happens automatically every [`PUBLISH_EVERY`] slots. But only
    /// [`publish`](Sender::publish) reports that a sleeping receiver needs a wakeup.
    ///
    /// # Errors
    /// [`Full`]: every slot waits for its release. Nothing was written. Publish, poll, release,
    /// retry.
    #[inline(always)]
    pub fn push(&mut self, slot: &Line) -> Result<u64, Full> {
        let index = self.head;
        if index == self.limit {
            return Err(Full);
        }
        self.region.write(self.line(index), slot);
        self.head = index + 1;
        if self.head - self.tail >= PUBLISH_EVERY {
            self.publish_tail();
        }
        Ok(index)
    }

    /// Writes one slot with another first word, if there is room and the slot would not trigger an
    /// automatic publication. Otherwise changes nothing and returns false; call
    /// [`push`](Sender::push) then. It neither calls nor panics, so a function built on it needs no
    /// stack frame.
    #[inline(always)]
    pub fn push_plainly(&mut self, first: u64, slot: &Line) -> bool {
        let line = self.line(self.head);
        let is_plain = self.head != self.limit && self.head - self.tail < PUBLISH_EVERY - 1;
        // Every line is within the region. This comparison lets the compiler drop its bounds check.
        if !is_plain || line >= self.region.lines() {
            return false;
        }
        self.region.write_with(line, first, slot);
        self.head += 1;
        true
    }

    /// Publishes all pushed slots. True if the receiver sleeps and has had no wakeup since it
    /// parked: the caller must then wake it. Cheap when there is nothing new.
    ///
    /// Call this after every batch, and before waiting for anything.
    #[inline]
    #[must_use = "true means that the receiver must be woken"]
    pub fn publish(&mut self) -> bool {
        if self.tail != self.head {
            self.publish_tail();
        }
        if self.announced == self.tail {
            return false;
        }
        self.announced = self.tail;
        // Pairs with the fence in `Receiver::set_parked`: either this side sees `parked`, or the
        // receiver sees `tail` in the poll that follows that fence.
        fence(Ordering::SeqCst);
        self.wakeup_due()
    }

    /// True if the receiver sleeps, has not consumed all published slots, and has had no wakeup
    /// since it parked. [`publish`](Sender::publish) includes this check. Over a transport whose
    /// stores take time to arrive, check again after a [`poll`](Sender::poll).
    #[inline]
    #[must_use = "true means that the receiver must be woken"]
    pub fn wakeup_due(&mut self) -> bool {
        self.seen.consumed != self.tail && self.parking.wakeup_due(&self.credit, RECEIVER_PARKED)
    }

    /// Shows the receiver whether this sender is about to sleep. After `true`, poll once more
    /// before sleeping: a receiver that published just before sent no wakeup. Set `false` after
    /// waking.
    pub fn set_parked(&mut self, is_parked: bool) {
        self.parking.set(&mut self.region, SENDER_PARKED, is_parked);
    }

    /// Whether the receiver was resting when a wakeup was last due. It then needs a signal, which
    /// names the lane.
    pub fn is_resting(&self) -> bool {
        self.parking.is_peer_resting()
    }

    /// The receiver has the slots below this on its disk. They were settled at the last poll.
    pub fn synced(&self) -> u64 {
        self.credit.load(CURSORS, layout::SYNCED).min(self.seen.settled)
    }

    /// Reads the receiver's progress, which stays at zero until the receiver's region has arrived.
    ///
    /// # Errors
    /// A [`LaneError`] that describes the receiver's fault; nothing changed here.
    pub fn poll(&mut self) -> Result<Cursors, LaneError> {
        if !self.open()? {
            return Ok(self.seen);
        }
        // In the opposite order of the receiver's stores: `settled` is never newer than the others.
        let settled = self.credit.load(CURSORS, layout::SETTLED);
        let consumed = self.credit.load(CURSORS, layout::CONSUMED);
        let refusals = self.credit.load(CURSORS, layout::REFUSAL_TAIL);
        let forward = settled >= self.seen.settled && consumed >= self.seen.consumed;
        if !forward || settled > consumed || consumed > self.tail {
            return Err(LaneError::Credit { consumed, settled, tail: self.tail });
        }
        if refusals < self.refusals_seen || refusals - self.refusals_acked > REFUSALS {
            return Err(LaneError::RefusalCursor { found: refusals, seen: self.refusals_seen });
        }
        self.seen = Cursors { consumed, settled };
        self.refusals_seen = refusals;
        self.ack_refusals();
        Ok(self.seen)
    }

    /// Whether the last [`poll`](Sender::poll) found refusals that are not read yet.
    pub fn has_refusals(&self) -> bool {
        self.refusals_read != self.refusals_seen
    }

    /// Returns the next refusal that the last [`poll`](Sender::poll) found, in the order in which
    /// the receiver made them. The refused slots can be read until they are released.
    ///
    /// # Errors
    /// [`LaneError::Refusal`]: the receiver wrote an invalid refusal, which stays the next one.
    pub fn next_refusal(&mut self) -> Result<Option<RefusedRange>, LaneError> {
        if self.refusals_read == self.refusals_seen {
            self.ack_refusals();
            return Ok(None);
        }
        let (line, word) = layout::refusal(self.refusals_read);
        let first = self.credit.load(line, word);
        let rest = self.credit.load(line, word + 1);
        let released = self.released();
        let tail = self.tail;
        let refused = refusal_from_words(first, rest)
            .filter(|range| (released..tail).contains(&range.first))
            .filter(|range| u64::from(range.count) <= tail - range.first)
            .ok_or(LaneError::Refusal { released, tail })?;
        self.refusals_read += 1;
        Ok(Some(refused))
    }

    /// Releases the slots below `upto` for reuse.
    ///
    /// # Panics
    /// If `upto` is not in `released()..=settled`, as the last poll saw it, or if refusals found by
    /// that poll are unread: the refused slots would be lost. Only the caller can cause this.
    #[inline]
    pub fn release(&mut self, upto: u64) {
        assert!(upto <= self.seen.settled, "released before it was settled");
        assert!(upto >= self.released(), "released backwards");
        assert!(self.refusals_read == self.refusals_seen, "released with refusals unread");
        self.limit = upto + self.capacity();
    }

    /// A slot of the window, `released()..head()`; `None` outside. Works when the peer is dead.
    #[inline]
    pub fn slot(&self, index: u64) -> Option<Line> {
        let is_kept = (self.released()..self.head).contains(&index);
        is_kept.then(|| self.region.read(self.line(index)))
    }

    /// Whether the receiver's region has arrived and belongs to the agreed lane.
    /// [`poll`](Sender::poll) checks this, too.
    ///
    /// # Errors
    /// [`LaneError::Magic`], `Version`, `Geometry` or `Nonce`.
    #[inline]
    pub fn open(&mut self) -> Result<bool, LaneError> {
        self.region.advance();
        if !self.is_open {
            self.is_open = layout::check_header(&self.credit, layout::MAGIC_CREDIT, &self.spec)?;
            let proves = self.is_open
                && self.tail == 0
                && self.region.needs_proof()
                && self.credit.load(layout::HEADER, layout::HEADER_WANTS_PROOF) == 1;
            self.proof = proves.then(Proof::default);
        }
        Ok(self.is_open)
    }

    /// Whether the receiver is known to be gone.
    pub fn is_left(&self) -> bool {
        self.region.is_left() || self.credit.is_left()
    }

    /// Slots that can be pushed before the lane is full.
    #[inline]
    pub fn room(&self) -> u64 {
        self.limit - self.head
    }

    /// Index of the next slot to be pushed.
    #[inline]
    pub fn head(&self) -> u64 {
        self.head
    }

    /// Slots below this are published.
    #[inline]
    pub fn tail(&self) -> u64 {
        self.tail
    }

    /// Slots below this are released.
    #[inline]
    pub fn released(&self) -> u64 {
        self.limit - self.capacity()
    }

    /// The receiver's progress at the last poll.
    #[inline]
    pub fn cursors(&self) -> Cursors {
        self.seen
    }

    /// Capacity in slots.
    #[inline]
    pub fn capacity(&self) -> u64 {
        self.spec.slots.into()
    }

    /// Nonce and capacity of the lane.
    #[inline]
    pub fn spec(&self) -> LaneSpec {
        self.spec
    }

    /// Not inlined, so that a push stays small: only one push in many publishes.
    #[inline(never)]
    fn publish_tail(&mut self) {
        while self.tail < self.head {
            let first = self.line(self.tail);
            let end = self.pages.run_end(self.tail).min(self.head);
            let lines = first..first + (end - self.tail) as usize;
            if let Some(proof) = &mut self.proof {
                *proof = lines.clone().map(|line| self.region.read(line)).fold(*proof, Proof::add);
            }
            self.region.put(lines);
            self.tail = end;
        }
        self.region.fence();
        match self.proof {
            None => self.region.store(CURSORS, layout::TAIL, self.head),
            Some(proof) => self.region.store(CURSORS, layout::PROVED_TAIL, proof.word(self.head)),
        }
        self.pages.assign(self.released(), self.head + PUBLISH_EVERY, &mut self.region);
    }

    fn ack_refusals(&mut self) {
        if self.refusals_acked != self.refusals_read {
            self.region.fence();
            self.region.store(CURSORS, layout::REFUSAL_HEAD, self.refusals_read);
            self.refusals_acked = self.refusals_read;
        }
    }

    #[inline(always)]
    fn line(&self, index: u64) -> usize {
        self.pages.line(index)
    }
}
