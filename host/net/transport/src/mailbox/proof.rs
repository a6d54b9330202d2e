//! Lets a receiver prove that the slots below a tail have arrived.
//!
//! If a card lets the tail overtake its slots, the receiver finds the slots of the last lap, which
//! look valid. So both ends keep a checksum of all slots, and the sender publishes it in one word
//! with the tail. A receiver whose checksum differs ends the lane, and acknowledges none of these
//! slots.

use crate::transport::Line;
use zepto_core::hash::mix;
use zepto_core::limits::LANE_SLOTS_MAX;

/// The low bits of the word, which are those of the tail.
const TAIL_BITS: u64 = (1 << 24) - 1;
/// Set in every word, so that none is zero.
const IS_SET: u64 = 1 << 63;
const _: () = assert!(LANE_SLOTS_MAX as u64 <= TAIL_BITS / 2);

/// The checksum of the slots so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Proof(u64);

impl Proof {
    /// The checksum with one more slot.
    #[inline]
    pub fn add(self, slot: Line) -> Self {
        // Each word has its own key, and no word waits for the mix of another one.
        let words = (0..).zip(slot).map(|(place, word)| mix(word ^ mix(place)));
        Self(mix(words.fold(self.0, u64::wrapping_add)))
    }

    /// The word that publishes the slots below `tail`.
    pub fn word(self, tail: u64) -> u64 {
        IS_SET | self.0 & !TAIL_BITS | tail & TAIL_BITS
    }

    /// The tail in a word, at or after an earlier one.
    pub fn tail_in(word: u64, earlier: u64) -> u64 {
        earlier + (word.wrapping_sub(earlier) & TAIL_BITS)
    }
}
