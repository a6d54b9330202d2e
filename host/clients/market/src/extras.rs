//! The first user word of a tick from a feed: its running number, and *extras* for which the second
//! word has no room.
//!
//! | bits | without a long id | with one |
//! |---|---|---|
//! | 48 to 63 | [`KEY`] | [`KEY`] |
//! | 32 to 47 | the number's upper bits | the upper 16 bits of the order's id |
//! | 13 to 31 | the number | the number |
//! | 12 | 0 | 1 |
//! | 11 | `follows_gap` | `follows_gap` |
//! | 10 | `is_restated` | `is_restated` |
//! | 0 to 9 | the venue | the venue |
//!
//! A tick without extras has only its number. The fields that vary are in the low bits, because a
//! chunk stores the differences between neighbours. This is a stored format, and must not change.

use crate::word;
use core::fmt;
use core::num::NonZeroU16;
use core::str::FromStr;
use zepto_abi::Tick;

/// Tells extras from a program's own values. As a time, such a word lies in the year 2258.
const KEY: u64 = 0x7e5c;
const KEY_SHIFT: u32 = 48;
const VENUE_MASK: u64 = (1 << 10) - 1;
const IS_RESTATED: u64 = 1 << 10;
const FOLLOWS_GAP: u64 = 1 << 11;
const HAS_LONG_ID: u64 = 1 << 12;
const NUMBER_SHIFT: u32 = 13;
const ID_SHIFT: u32 = 32;

/// Where a tick has happened: a vendor's number from 1 to 895, or a letter of the US tapes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Venue(NonZeroU16);

/// A text that names no [`Venue`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a venue is one letter, or a number from 1 to {}, as in the file", Venue::LETTERS - 1)]
pub struct UnknownVenue;

impl Venue {
    /// A letter is stored as this plus its ASCII code.
    const LETTERS: u16 = 896;

    /// The venue with a vendor's number, if that is in the range.
    #[inline]
    pub fn numbered(number: u64) -> Option<Self> {
        NonZeroU16::new(number.try_into().ok().filter(|it| *it < Self::LETTERS)?).map(Self)
    }

    /// The venue that a file's value names, if any. The case of a letter does not count.
    #[inline]
    pub fn of_code(code: &[u8]) -> Option<Self> {
        match code {
            [letter] if letter.is_ascii_alphabetic() => {
                NonZeroU16::new(Self::LETTERS + u16::from(letter.to_ascii_uppercase())).map(Self)
            }
            _ => Self::numbered(str::from_utf8(code).ok()?.parse().ok()?),
        }
    }

    /// The venue of a tick, if its feed has kept one.
    #[inline]
    pub fn of(tick: &Tick) -> Option<Self> {
        Extras::of(tick).venue
    }

    /// The stored code of a venue; 0 for none.
    #[inline]
    pub fn code(venue: Option<Self>) -> u16 {
        venue.map_or(0, |venue| venue.0.get())
    }
}

impl FromStr for Venue {
    type Err = UnknownVenue;

    fn from_str(text: &str) -> Result<Self, UnknownVenue> {
        Self::of_code(text.as_bytes()).ok_or(UnknownVenue)
    }
}

impl fmt::Display for Venue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.get().checked_sub(Self::LETTERS) {
            Some(letter) => char::from(letter as u8).fmt(f),
            None => self.0.fmt(f),
        }
    }
}

/// What a feed knows about a tick beyond its fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Extras {
    /// Each venue has a book of its own.
    pub venue: Option<Venue>,
    /// The tick changes no book. Its row came after one with a later time, so another tick makes
    /// the same change at that time.
    pub is_restated: bool,
    /// The source has lost changes of the book before this tick.
    pub follows_gap: bool,
    /// The bits of an order's id beyond [those of the second word](word::order_bits), if it has to
    /// be split.
    pub upper_id: Option<u16>,
}

impl Extras {
    /// The extras of a tick. One without a mark has none, since its words are its producer's own.
    #[inline(always)]
    pub fn of(tick: &Tick) -> Self {
        if has_extras(tick) { Self::of_word(tick.user[0]) } else { Self::default() }
    }

    /// Reads the result of [`Self::word`].
    #[inline(always)]
    pub fn of_word(word: u64) -> Self {
        if word >> KEY_SHIFT != KEY {
            return Self::default();
        }
        Self {
            venue: NonZeroU16::new((word & VENUE_MASK) as u16).map(Venue),
            is_restated: word & IS_RESTATED != 0,
            follows_gap: word & FOLLOWS_GAP != 0,
            upper_id: (word & HAS_LONG_ID != 0).then_some((word >> ID_SHIFT) as u16),
        }
    }

    /// The first user word of the tick with this running number. With extras, the number wraps.
    #[inline]
    pub fn word(self, number: u64) -> u64 {
        if self == Self::default() {
            return number;
        }
        let id = self.upper_id.map_or(0, |id| u64::from(id) << ID_SHIFT | HAS_LONG_ID);
        KEY << KEY_SHIFT
            | id
            | (number & self.number_mask()) << NUMBER_SHIFT
            | if self.follows_gap { FOLLOWS_GAP } else { 0 }
            | if self.is_restated { IS_RESTATED } else { 0 }
            | u64::from(Venue::code(self.venue))
    }

    fn number_mask(self) -> u64 {
        let end = if self.upper_id.is_some() { ID_SHIFT } else { KEY_SHIFT };
        (1 << (end - NUMBER_SHIFT)) - 1
    }
}

#[inline(always)]
fn has_extras(tick: &Tick) -> bool {
    tick.user[0] >> KEY_SHIFT == KEY && word::parts(tick.user[1]).0 != 0
}

/// The difference between the running numbers of two ticks of one feed, unless that is too large
/// for the bits that they keep.
pub(crate) fn numbers_between(first: &Tick, later: &Tick) -> u64 {
    let mut mask = u64::MAX;
    let [first, later] = [first, later].map(|tick| {
        if has_extras(tick) {
            mask &= Extras::of(tick).number_mask();
            tick.user[0] >> NUMBER_SHIFT
        } else {
            tick.user[0]
        }
    });
    later.wrapping_sub(first) & mask
}
