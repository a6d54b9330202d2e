//! The mailbox: a bounded lane of 64-byte slots from one [`Sender`] to one [`Receiver`].
//!
//! # Model
//!
//! Slots are numbered from 0 and never renumbered. Five cursors divide the sequence:
//!
//! ```text
//!   released <= settled <= consumed <= tail <= head          head - released <= capacity
//!   |           |          |           |       |
//!   |           |          |           |       next slot that the sender writes
//!   |           |          |           published: the receiver may read below it
//!   |           |          consumed by the receiver
//!   |           final: acknowledged, or refused and listed in the refusals
//!   slots below it are reused; the owner of the sender moves it, up to settled
//! ```
//!
//! The slots are the sender's resend window: it can read back any slot in `released..head`, even
//! when the receiver is dead. A slot is reused only after it was released. So a push into a full
//! lane returns [`Full`]: no slot is overwritten, and the lane does not grow.
//!
//! The *refusals* are a bounded ring of (index range, reason). The receiver lists a refused slot
//! there before `consumed` and `settled` pass the slot. So a sender that sees `settled` also sees
//! every refusal below it; it copies the refused slots and releases them only then. When the
//! refusals are full, the receiver waits.
//!
//! # Layout, version 1
//!
//! The sender's region, in lines of eight words:
//!
//! | line | word | content |
//! |---|---|---|
//! | 0 | 0 | magic `zeptSLOT`, stored last |
//! | 0 | 1 | version of this table |
//! | 0 | 2 | capacity in slots, a power of two |
//! | 0 | 3 | capacity of the refusals, a power of two |
//! | 0 | 4, 5 | nonce of the lane, low and high half |
//! | 0 | 7 | 1 if the ring is sparse and has a table of pages |
//! | 1 | 0 | `parked`: odd while the sender sleeps, and never the same odd number twice |
//! | 2 | 0 | `tail` |
//! | 2 | 1 | number of refusals that the sender has read |
//! | 2 | 2 | if wanted, in place of `tail`: its low bits, and a checksum of all slots |
//! | 3 | 0-7 | the table of pages |
//! | 4.. | 0-7 | slots; without a table, slot `n` is in line `4 + n % capacity` |
//!
//! The receiver's region, the *credit*:
//!
//! | line | word | content |
//! |---|---|---|
//! | 0 | 0-5 | as above, with magic `zeptCRED` |
//! | 0 | 7 | 1 if a device writes the slots, and this end wants their checksum |
//! | 2 | 0 | `consumed` |
//! | 2 | 1 | `settled` |
//! | 2 | 2 | number of refusals made |
//! | 2 | 3 | `synced`: the slots below it are on the disk of a replica that was asked to sync |
//! | 4 | 0 | `parked` of the receiver; with its highest bit, the lane rests |
//! | 6.. | 2k, 2k+1 | refusals, four to a line: first index; count u32, reason u16, zero u16 |
//!
//! Lines that are written often are two lines apart, because processors fetch lines in pairs.
//! `parked` has its own line because the other end reads it at every publication: beside the
//! cursors, each change of a cursor would slow that read down.
//!
//! # Ordering
//!
//! The sender writes slots, then a fence, then `tail`. The receiver writes refusals, then their
//! number, then `consumed`, then `settled`, with a fence between each; the sender loads them in the
//! opposite order. No slot has a flag, and there is no lock or read-modify-write.
//!
//! One full fence orders the cursors against `parked`: each side writes its own word, fences, and
//! reads the other's, so at least one of the two sees the other's write. This costs one fence per
//! publication, not per slot.
//!
//! # Sleeping
//!
//! A thread that found no work calls `set_parked` with `true` on each of its ends, polls each once
//! more, and sleeps only if there is still nothing. After waking it calls `set_parked` with
//! `false`, and polls. A sender wakes its receiver when [`Sender::publish`] returns true, and a
//! receiver its sender when [`Receiver::wakeup_due`] does: at most once for each sleep.
//! [`LaneSender`] and [`LaneReceiver`] do that through their [`Link`].
//!
//! A lane with a sparse ring may *rest*: it stays parked while its thread works on other lanes.
//! Its sender then [signals](Link::signal), which tells the thread which lane has work.
//!
//! # Failures
//!
//! * *The receiver dies*: the lane does not notice. `settled` no longer moves, and the lane fills
//!   up until it is [`Full`]; the window stays readable. A failure detector decides what happens.
//! * *The sender dies*: published slots stay readable until the receiver drops its end.
//! * *The peer writes invalid data*: the next poll returns a [`LaneError`]. The state of the lane
//!   does not change and memory stays valid; the owner drops the lane. The contents of slots are
//!   not checked here.
//! * *The peer has another version*: [`LaneError::Version`] before the first slot.

#[cfg(not(loom))]
mod lane_receiver;
#[cfg(not(loom))]
mod lane_sender;
pub(crate) mod layout;
#[cfg(not(loom))]
mod link;
#[cfg(all(test, loom))]
mod loom_tests;
mod pages;
mod parking;
mod proof;
mod receiver;
mod sender;

pub use receiver::Receiver;
pub use sender::{Offer, Sender};
use zepto_core::limits::{LANE_SLOTS_MAX, LANE_SLOTS_MIN};
pub use zepto_core::refusals::RefusedRange;
#[cfg(not(loom))]
pub use {
    lane_receiver::LaneReceiver,
    lane_sender::{LaneSender, Opened},
    link::{Link, Silent, Supervisor},
};

use crate::transport::{Transport, TransportError};

/// The parameters that both ends agree on before the lane exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneSpec {
    /// Fresh random number of this lane. With it, each end recognizes memory of an earlier lane.
    pub nonce: u128,
    /// Capacity in slots: a power of two within the limits.
    pub slots: u32,
}

impl LaneSpec {
    fn check(&self) -> Result<(), LaneError> {
        let slots = self.slots as usize;
        if !slots.is_power_of_two() || !(LANE_SLOTS_MIN..=LANE_SLOTS_MAX).contains(&slots) {
            return Err(LaneError::Slots { slots: self.slots });
        }
        Ok(())
    }
}

/// The lane has no room. Nothing was written; try again after the other side has made progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no room in the lane")]
pub struct Full;

/// The receiver's progress, as last seen by the sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursors {
    /// Slots below this were consumed. This shows progress only.
    pub consumed: u64,
    /// Slots below this are final: acknowledged unless a refusal names them.
    pub settled: u64,
}

/// Encodes a refusal as two words of the credit.
fn refusal_to_words(range: RefusedRange) -> (u64, u64) {
    (range.first, u64::from(range.count) | u64::from(range.reason) << 32)
}

fn refusal_from_words(first: u64, rest: u64) -> Option<RefusedRange> {
    let count = rest as u32;
    let reason = u16::try_from(rest >> 32).ok()?;
    (count > 0).then_some(RefusedRange { first, count, reason })
}

/// Why a lane cannot be opened or used. The lane's state is as before the call. Unless it is
/// [`LaneError::Slots`] or [`LaneError::Transport`], the peer is faulty: drop the lane.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LaneError {
    /// The capacity is not a power of two or is outside the limits. Nothing was created.
    #[error("a lane cannot have {slots} slots")]
    Slots {
        /// Slots requested.
        slots: u32,
    },
    /// The memory could not be shared. Nothing was created; the source says whether to retry.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The tail has overtaken its slots, or they were changed on their way.
    #[error("the slots below {tail} have not arrived whole; the card may place puts out of order")]
    NotWhole {
        /// The tail.
        tail: u64,
    },
    /// The peer's region does not belong to a lane.
    #[error("not a lane: magic {found:#018x}")]
    Magic {
        /// First word found.
        found: u64,
    },
    /// The peer uses another version of the layout.
    #[error("the peer's lane has version {found}, ours is {ours}")]
    Version {
        /// The peer's version.
        found: u64,
        /// Our version.
        ours: u64,
    },
    /// The peer's capacities are not the agreed capacities.
    #[error(
        "the peer's lane has {slots} slots and {refusals} refusals instead of the agreed numbers"
    )]
    Geometry {
        /// Slots found.
        slots: u64,
        /// Refusals found.
        refusals: u64,
    },
    /// The peer's region belongs to another lane.
    #[error("the peer's region belongs to another lane")]
    Nonce,
    /// The sender's `tail` went back, or is beyond the capacity.
    #[error("invalid tail {found}: it was {seen} before, with {settled} settled")]
    Tail {
        /// Value found.
        found: u64,
        /// Value seen before.
        seen: u64,
        /// Slots settled here.
        settled: u64,
    },
    /// The receiver's cursors went back, passed each other, or passed the published slots.
    #[error("invalid cursors: consumed {consumed}, settled {settled}, tail {tail}")]
    Credit {
        /// `consumed` found.
        consumed: u64,
        /// `settled` found.
        settled: u64,
        /// Slots published here.
        tail: u64,
    },
    /// The number of refusals, made or read, went back or is beyond the capacity.
    #[error("invalid number of refusals {found}: it was {seen} before")]
    RefusalCursor {
        /// Value found.
        found: u64,
        /// Value seen before.
        seen: u64,
    },
    /// A refusal names slots outside the window.
    #[error("a refusal names slots outside {released}..{tail}")]
    Refusal {
        /// First slot of the window.
        released: u64,
        /// Slots published here.
        tail: u64,
    },
}

/// Creates both ends of a lane in one process.
///
/// # Errors
/// As for [`Sender::offer`] and [`Receiver::accept`].
pub fn lane<T: Transport>(
    sender: &T,
    receiver: &T,
    spec: LaneSpec,
) -> Result<(Sender<T>, Receiver<T>), LaneError> {
    let (offer, slots) = Sender::offer(sender, spec)?;
    let (receiver, credit) = Receiver::accept(receiver, slots, spec)?;
    Ok((offer.complete(sender, credit)?, receiver))
}
