//! The receiving end: consumes slots in order, and reports its progress and its refusals.
//!
//! Invariant: nothing that the sender writes is trusted. Cursors are checked when they are loaded,
//! which only [`Receiver::load`] does; slots are copied out before they are read.

use super::layout::{self, CURSORS, RECEIVER_PARKED, REFUSALS, SENDER_PARKED};
use super::pages::Pages;
use super::parking::Parking;
use super::proof::Proof;
use super::{Full, LaneError, LaneSpec, RefusedRange, refusal_to_words};
use crate::sync::{Ordering, fence};
use crate::transport::{Line, Region, Remote, Transport};
use core::ops::Range;

/// The receiving end of a lane. One thread at a time; may move between threads.
pub struct Receiver<T: Transport> {
    slots: T::Remote,
    region: T::Region,
    pages: Pages,
    /// The sender's `tail`, as last loaded.
    tail: u64,
    consumed: u64,
    settled: u64,
    published: Published,
    refusals: u64,
    /// Number of refusals that the sender had read, as last loaded.
    refusals_read: u64,
    /// The newest refusal: counted, but not stored yet, because it may still grow.
    newest: Option<RefusedRange>,
    /// The checksum of the slots below `tail`, if this end has asked the sender for it.
    proof: Option<Proof>,
    parking: Parking,
    is_open: bool,
    spec: LaneSpec,
}

/// The values that the sender can see.
#[derive(Default)]
struct Published {
    consumed: u64,
    settled: u64,
    refusals: u64,
}

impl<T: Transport> Receiver<T> {
    /// Opens the slots that a sender offers. Also returns the address with which the sender
    /// completes the lane.
    ///
    /// # Errors
    /// [`LaneError::Slots`] and [`LaneError::Transport`]; nothing remains open. The sender's region
    /// is checked later, by [`open`](Receiver::open) and [`poll`](Receiver::poll).
    pub fn accept(
        transport: &T,
        slots: T::Address,
        spec: LaneSpec,
    ) -> Result<(Self, T::Address), LaneError> {
        spec.check()?;
        let slots = transport.connect(slots, layout::slot_lines(&spec))?;
        let (mut region, address) = transport.register(layout::CREDIT_LINES)?;
        let proof = slots.needs_proof().then(Proof::default);
        if proof.is_some() {
            region.store(layout::HEADER, layout::HEADER_WANTS_PROOF, 1);
        }
        layout::write_header(&mut region, layout::MAGIC_CREDIT, &spec);
        let receiver = Self {
            slots,
            region,
            pages: Pages::new(spec.slots, false),
            tail: 0,
            consumed: 0,
            settled: 0,
            published: Published::default(),
            refusals: 0,
            refusals_read: 0,
            newest: None,
            proof,
            parking: Parking::default(),
            is_open: false,
            spec,
        };
        Ok((receiver, address))
    }

    /// The memory that this end writes.
    pub fn region(&self) -> &T::Region {
        &self.region
    }

    /// The memory that this end reads.
    pub fn remote(&self) -> &T::Remote {
        &self.slots
    }

    /// The same end of the lane, as one of a transport that includes this one.
    pub fn into_transport<U: Transport>(self) -> Receiver<U>
    where
        U::Region: From<T::Region>,
        U::Remote: From<T::Remote>,
    {
        Receiver {
            slots: self.slots.into(),
            region: self.region.into(),
            pages: self.pages,
            tail: self.tail,
            consumed: self.consumed,
            settled: self.settled,
            published: self.published,
            refusals: self.refusals,
            refusals_read: self.refusals_read,
            newest: self.newest,
            proof: self.proof,
            parking: self.parking,
            is_open: self.is_open,
            spec: self.spec,
        }
    }

    /// Returns how many slots can be consumed. Loads the sender's cursors only when no slot is left
    /// from the last call, or when the refusals are full.
    ///
    /// # Errors
    /// A [`LaneError`] that describes the sender's fault; nothing changed here.
    #[inline]
    pub fn poll(&mut self) -> Result<u64, LaneError> {
        if self.consumed == self.tail || self.refusals - self.refusals_read == REFUSALS {
            self.load()?;
        }
        Ok(self.tail - self.consumed)
    }

    /// Whether the sender is known to be gone. Published slots that have arrived can still be
    /// consumed. Over UCX messages, the notice may overtake slots in transit; those are never
    /// acknowledged.
    pub fn is_left(&self) -> bool {
        self.slots.is_left() || self.region.is_left()
    }

    /// Whether the last [`open`](Receiver::open) or [`poll`](Receiver::poll) found the lane open.
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// A copy of a slot in `settled()..tail()`. The sender wrote it, and it is not checked.
    #[inline]
    pub fn slot(&self, index: u64) -> Line {
        debug_assert!(
            (self.settled..self.tail).contains(&index),
            "slot {index} is outside settled..tail"
        );
        self.slots.get(self.pages.line(index))
    }

    /// Copies of the first slots of a range, as far as they are consecutive in memory: at least
    /// one, unless the range is empty.
    #[inline(always)]
    pub fn slots(&self, Range { start, end }: Range<u64>) -> impl Iterator<Item = Line> {
        debug_assert!(self.settled <= start && end <= self.tail);
        let first = self.pages.line(start);
        let count = end.min(self.pages.run_end(start)) - start;
        (first..first + count as usize).map(|line| self.slots.get(line))
    }

    /// Shows the sender at once that the slots below `upto` are on the disk.
    pub fn publish_synced(&mut self, upto: u64) {
        self.publish();
        self.region.fence();
        self.region.store(CURSORS, layout::SYNCED, upto);
    }

    /// Whether the lane may rest. Only the sender of a sparse ring is known to signal.
    pub fn may_rest(&self) -> bool {
        self.pages.has_table()
    }

    /// As [`set_parked`](Receiver::set_parked), for a lane that is about to rest.
    pub fn set_resting(&mut self) {
        self.parking.rest(&mut self.region, RECEIVER_PARKED);
    }

    /// Consumes the next `count` slots. The sender sees this after [`publish`](Receiver::publish).
    ///
    /// # Panics
    /// If the last poll found fewer slots. Only the caller can cause this, never the peer.
    #[inline]
    pub fn consume(&mut self, count: u64) {
        assert!(count <= self.tail - self.consumed, "consumed more slots than were published");
        self.consumed += count;
    }

    /// Refuses slots in `settled()..tail()`, before they are settled. Extends the previous refusal
    /// if that is unpublished, has the same reason, and ends where these slots begin.
    ///
    /// # Errors
    /// [`Full`]: the sender has not read its refusals. Nothing was recorded; do not consume or
    /// settle these slots, publish, and try again after a poll.
    ///
    /// # Panics
    /// If the slots are outside that range. Only the caller can cause this.
    pub fn refuse(&mut self, first: u64, count: u32, reason: u16) -> Result<(), Full> {
        assert!(count > 0 && first >= self.settled, "refused after it was settled");
        assert!(
            first < self.tail && u64::from(count) <= self.tail - first,
            "refused slots that were never published"
        );
        if let Some(newest) = &mut self.newest
            && newest.end() == first
            && newest.reason == reason
        {
            // All of them are unsettled, so within one lap of the ring: the sum fits.
            newest.count += count;
            return Ok(());
        }
        if self.refusals - self.refusals_read == REFUSALS {
            return Err(Full);
        }
        self.store_newest();
        self.refusals += 1;
        self.newest = Some(RefusedRange { first, count, reason });
        Ok(())
    }

    /// Declares the slots below `upto` final: stored as the lane promises, or refused.
    ///
    /// # Panics
    /// If `upto` is not in `settled()..=consumed()`. Only the caller can cause this.
    #[inline]
    pub fn settle(&mut self, upto: u64) {
        assert!(upto <= self.consumed, "settled before it was consumed");
        assert!(upto >= self.settled, "settled backwards");
        self.settled = upto;
    }

    /// Shows the sender all changes: refusals, then `consumed`, then `settled`. Cheap without
    /// changes.
    #[inline]
    pub fn publish(&mut self) {
        if self.published.refusals != self.refusals {
            self.store_newest();
            self.region.fence();
            self.region.store(CURSORS, layout::REFUSAL_TAIL, self.refusals);
            self.published.refusals = self.refusals;
        }
        if self.published.consumed != self.consumed {
            self.region.fence();
            self.region.store(CURSORS, layout::CONSUMED, self.consumed);
            self.published.consumed = self.consumed;
        }
        if self.published.settled != self.settled {
            self.region.fence();
            self.region.store(CURSORS, layout::SETTLED, self.settled);
            self.published.settled = self.settled;
        }
    }

    /// As [`publish`](Receiver::publish); returns whether slots were settled or refused.
    #[inline]
    pub fn publish_answers(&mut self) -> bool {
        let Published { settled, refusals, .. } = self.published;
        self.publish();
        (settled, refusals) != (self.settled, self.refusals)
    }

    /// After a publication: true if the sender sleeps and has had no wakeup since it parked.
    #[inline]
    #[must_use = "true means that the sender must be woken"]
    pub fn wakeup_due(&mut self) -> bool {
        // Pairs with the fence in `Sender::set_parked`.
        fence(Ordering::SeqCst);
        self.parking.wakeup_due(&self.slots, SENDER_PARKED)
    }

    /// Shows the sender whether this receiver is about to sleep. After `true`, poll once more
    /// before sleeping: a sender that published just before sent no wakeup. Set `false` after
    /// waking.
    pub fn set_parked(&mut self, is_parked: bool) {
        self.parking.set(&mut self.region, RECEIVER_PARKED, is_parked);
    }

    /// Whether the sender's region has arrived and belongs to the agreed lane.
    /// [`poll`](Receiver::poll) checks this, too.
    ///
    /// # Errors
    /// [`LaneError::Magic`], `Version`, `Geometry` or `Nonce`.
    pub fn open(&mut self) -> Result<bool, LaneError> {
        self.region.advance();
        if !self.is_open {
            self.is_open = layout::check_header(&self.slots, layout::MAGIC_SLOTS, &self.spec)?;
            let has_table =
                self.is_open && self.slots.load(layout::HEADER, layout::HEADER_PAGED) == 1;
            self.pages = Pages::new(self.spec.slots, has_table);
        }
        Ok(self.is_open)
    }

    /// Slots below this were published, according to the last poll.
    #[inline]
    pub fn tail(&self) -> u64 {
        self.tail
    }

    /// Slots below this were consumed; index of the next slot to consume.
    #[inline]
    pub fn consumed(&self) -> u64 {
        self.consumed
    }

    /// Slots below this are final.
    #[inline]
    pub fn settled(&self) -> u64 {
        self.settled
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

    /// Checks the new slots below a tail against the word that has published them.
    #[inline(never)]
    fn prove(&mut self, tail: u64, word: u64) -> Result<(), LaneError> {
        let slots = (self.tail..tail).map(|index| self.slots.get(self.pages.line(index)));
        let proof = slots.fold(self.proof.unwrap_or_default(), Proof::add);
        if proof.word(tail) != word {
            return Err(LaneError::NotWhole { tail });
        }
        self.proof = Some(proof);
        Ok(())
    }

    fn store_newest(&mut self) {
        if let Some(newest) = self.newest.take() {
            let (line, word) = layout::refusal(self.refusals - 1);
            let (first, rest) = refusal_to_words(newest);
            self.region.store(line, word, first);
            self.region.store(line, word + 1, rest);
        }
    }

    /// Loads the sender's cursors, even if slots are left from the last poll.
    ///
    /// # Errors
    /// As of [`poll`](Receiver::poll).
    pub fn load(&mut self) -> Result<(), LaneError> {
        if !self.open()? {
            return Ok(());
        }
        // A sender whose slots do not go by puts gives no proof.
        let proved = self.proof.map_or(0, |_| self.slots.load(CURSORS, layout::PROVED_TAIL));
        let tail = match proved {
            0 => self.slots.load(CURSORS, layout::TAIL),
            word => Proof::tail_in(word, self.tail),
        };
        let settled = self.published.settled;
        // `self.tail >= settled`, so the subtraction cannot overflow once `tail >= self.tail`.
        if tail < self.tail || tail - settled > self.capacity() {
            return Err(LaneError::Tail { found: tail, seen: self.tail, settled });
        }
        let refusals_read = self.slots.load(CURSORS, layout::REFUSAL_HEAD);
        if refusals_read < self.refusals_read || refusals_read > self.published.refusals {
            let found = refusals_read;
            let seen = self.refusals_read;
            return Err(LaneError::RefusalCursor { found, seen });
        }
        self.pages.follow(tail, &self.slots);
        if proved != 0 {
            self.prove(tail, proved)?;
        }
        self.tail = tail;
        self.refusals_read = refusals_read;
        Ok(())
    }
}
