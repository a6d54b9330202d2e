//! The first user word of a tick from a feed: its running number, and *extras* for which the second
//! word has no room.
//!
//! | bits | without a long id | with one | with sale conditions |
//! |---|---|---|---|
//! | 48 to 63 | `0x7e5c` | `0x7e5c` | `0x7e5d` |
//! | 32 to 47 | the number's upper bits | the upper 16 bits of the order's id | two conditions |
//! | 16 to 31 | the number | the number | the first two conditions |
//! | 13 to 15 | the number | the number | the number |
//! | 12 | 0 | 1 | the number |
//! | 11 | `follows_gap` | `follows_gap` | the number |
//! | 10 | `is_restated` | `is_restated` | whether the conditions are numbers |
//! | 0 to 9 | the venue | the venue | the venue |
//!
//! A tick without extras has only its number. Only a tick with a mark, which is the highest byte of
//! its second word, has extras. The fields that vary are in the low bits, because a chunk stores
//! the differences between neighbours. This is a stored format, and must not change.

use core::fmt;
use core::num::NonZeroU16;
use core::str::FromStr;
use serde::{Deserialize, Serialize};
use zepto_abi::Tick;

use crate::sale::Conditions;

/// Tells extras from a program's own values. As a time, such a word lies in the year 2258.
const KEY: u64 = 0x7e5c;
const KEY_WITH_CONDITIONS: u64 = KEY | 1;
const KEY_SHIFT: u32 = 48;
const MARK_SHIFT: u32 = 56;
const VENUE_MASK: u64 = (1 << 10) - 1;
const IS_RESTATED: u64 = 1 << 10;
const FOLLOWS_GAP: u64 = 1 << 11;
const HAS_LONG_ID: u64 = 1 << 12;
const NUMBER_SHIFT: u32 = 13;
const ID_SHIFT: u32 = 32;
const ARE_NUMBERS: u64 = 1 << 10;
const SHORT_NUMBER_SHIFT: u32 = 11;
const CODES_SHIFT: u32 = 16;

/// Where a tick has happened: a vendor's number from 1 to 895, or a letter of the US tapes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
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

    /// Whether the tick with these user words is of the chosen venue. `None` admits all ticks.
    #[inline(always)]
    pub fn admits(chosen: Option<Self>, user: [u64; 2]) -> bool {
        chosen.is_none() || chosen == Extras::of_words(user).venue
    }

    /// The venue with a [stored code](Self::code), if there is one.
    pub fn of_stored_code(code: u16) -> Option<Self> {
        match code.checked_sub(Self::LETTERS).map(u8::try_from) {
            None => Self::numbered(code.into()),
            Some(Ok(letter)) if letter.is_ascii_uppercase() => Self::of_code(&[letter]),
            Some(_) => None,
        }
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
    /// The upper 16 bits of an order's id, if the second word has no room for them.
    pub upper_id: Option<u16>,
    /// The sale conditions of a trade, which then has no other extras but its venue.
    pub conditions: Option<Conditions>,
}

impl Extras {
    /// The extras of a tick. One without a mark has none, since its words are its producer's own.
    #[inline(always)]
    pub fn of(tick: &Tick) -> Self {
        Self::of_words(tick.user)
    }

    /// The extras of the tick with these user words.
    #[inline(always)]
    pub fn of_words(user: [u64; 2]) -> Self {
        if Self::are_in(user) { Self::of_word(user[0]) } else { Self::default() }
    }

    /// Whether these user words have extras.
    #[inline(always)]
    pub fn are_in(user: [u64; 2]) -> bool {
        has_extras(user, KEY) || has_conditions(user)
    }

    /// Reads the result of [`Self::word`].
    #[inline(always)]
    pub fn of_word(word: u64) -> Self {
        let venue = NonZeroU16::new((word & VENUE_MASK) as u16).map(Venue);
        match word >> KEY_SHIFT {
            KEY => Self {
                venue,
                is_restated: word & IS_RESTATED != 0,
                follows_gap: word & FOLLOWS_GAP != 0,
                upper_id: (word & HAS_LONG_ID != 0).then_some((word >> ID_SHIFT) as u16),
                conditions: None,
            },
            KEY_WITH_CONDITIONS => {
                let codes = ((word >> CODES_SHIFT) as u32).to_le_bytes();
                let conditions = Conditions { codes, are_numbers: word & ARE_NUMBERS != 0 };
                Self { venue, conditions: Some(conditions), ..Self::default() }
            }
            _ => Self::default(),
        }
    }

    /// The first user word of the tick with this running number. With extras, the number wraps.
    #[inline]
    pub fn word(self, number: u64) -> u64 {
        let venue = u64::from(Venue::code(self.venue));
        if let Some(Conditions { codes, are_numbers }) = self.conditions {
            return KEY_WITH_CONDITIONS << KEY_SHIFT
                | u64::from(u32::from_le_bytes(codes)) << CODES_SHIFT
                | u64::from((number << SHORT_NUMBER_SHIFT) as u16)
                | if are_numbers { ARE_NUMBERS } else { 0 }
                | venue;
        }
        if self == Self::default() {
            return number;
        }
        let id = self.upper_id.map_or(0, |id| u64::from(id) << ID_SHIFT | HAS_LONG_ID);
        KEY << KEY_SHIFT
            | id
            | (number & self.number_mask()) << NUMBER_SHIFT
            | if self.follows_gap { FOLLOWS_GAP } else { 0 }
            | if self.is_restated { IS_RESTATED } else { 0 }
            | venue
    }

    fn number_mask(self) -> u64 {
        let end = if self.upper_id.is_some() { ID_SHIFT } else { KEY_SHIFT };
        (1 << (end - NUMBER_SHIFT)) - 1
    }
}

#[inline(always)]
fn has_extras([first, second]: [u64; 2], key: u64) -> bool {
    first >> KEY_SHIFT == key && second >> MARK_SHIFT != 0
}

/// Whether the tick with these user words has [`Extras::conditions`].
#[inline(always)]
pub fn has_conditions(user: [u64; 2]) -> bool {
    has_extras(user, KEY_WITH_CONDITIONS)
}
