//! Which times of day belong to the day after `--date`.
//!
//! A file shows that plainly if its times ascend, fall from the evening to the early morning, and
//! span less than a day. Every other large step back in time is unclear, which the feed reports.

use std::collections::BTreeSet;

use jiff::SignedDuration;
use jiff::civil::{Time, time};
use zepto_core::limits::SYMBOLS_MAX;

use crate::error::Place;
use crate::flag::Flag;

const EVENING: Time = time(18, 0, 0, 0);
const MORNING: Time = time(6, 0, 0, 0);
const DAY: SignedDuration = SignedDuration::from_hours(24);
/// The largest backward step that still counts as a late row in an ascending file. It also covers
/// the end of daylight saving time.
const LATE: SignedDuration = SignedDuration::from_hours(2);

/// Follows the times of day in one column.
#[derive(Default)]
pub(super) struct Midnight {
    /// When the day starts, if the user or the vendor says it.
    start: Option<Time>,
    /// The first and the most recent time of day. After midnight, late rows of the evening do not
    /// update it.
    span: Option<(Time, Time)>,
    /// How much more often the times have risen than fallen.
    rises: i64,
    /// Whether the user says that the file runs backward.
    is_backward: bool,
    is_passed: bool,
    /// Whether the times have begun again, as they do in a file that is sorted by symbol.
    has_restarted: bool,
    /// Hashes of the symbols seen so far; `symbol` is the most recent. Tracking stops when a symbol
    /// reappears after another, which shows that the file is not sorted by symbol.
    symbols: BTreeSet<u64>,
    symbol: u64,
    has_mixed_symbols: bool,
    /// Whether a date so far may be wrong.
    pub(super) is_unclear: bool,
    /// Whether the last time was of the next day.
    pub(super) was_next_day: bool,
}

/// The note about the first row whose date may be wrong.
pub(super) fn warning(place: Place) -> String {
    format!(
        "jump of the time of day at {place}, so dates may be wrong: if the file passes midnight, \
         delete its rows, add {} and say when its day starts, such as {}; if not, add {}",
        Flag::On("again"),
        Flag::With("day-start", "18:00"),
        Flag::With("day-start", "00:00")
    )
}

impl Midnight {
    pub(super) fn new(start: Option<Time>, is_backward: bool) -> Self {
        Self { start, is_backward, ..Self::default() }
    }

    /// Whether the time of the next row is of the next day. `symbol` is a checksum.
    pub(super) fn is_next_day(&mut self, clock: Time, symbol: u64) -> bool {
        let (first, last) = *self.span.get_or_insert((clock, clock));
        self.was_next_day = match self.start {
            Some(start) => clock < start,
            // A late row of the evening.
            None if self.is_passed && last.duration_since(clock) + DAY <= LATE => false,
            None if self.is_passed => {
                self.is_unclear |= clock >= first || last.duration_since(clock) > LATE;
                clock < first
            }
            None => self.passes([first, last, clock], symbol),
        };
        self.is_passed |= self.was_next_day;
        if self.is_passed == self.was_next_day {
            self.span = Some((first, clock));
        }
        self.was_next_day
    }

    /// Whether midnight plainly lies between the last time and this one.
    fn passes(&mut self, [first, last, clock]: [Time; 3], symbol: u64) -> bool {
        let begins_symbol = self.begins_symbol(symbol);
        let ascends = self.rises >= 0 && !self.is_backward;
        let fall = last.duration_since(clock);
        let is_night = last >= EVENING && clock < MORNING;
        self.rises -= i64::from(fall.signum());
        if fall <= LATE {
            let is_night_backward = last < MORNING && clock >= EVENING;
            self.is_unclear |= is_night_backward || !ascends && -fall > LATE;
        } else if begins_symbol {
            self.has_restarted = true;
            self.is_unclear |= is_night && first.duration_since(clock) > LATE;
        } else if is_night && clock < first && ascends && !self.has_restarted && !self.is_unclear {
            return true;
        } else {
            self.is_unclear = true;
        }
        self.is_unclear |= self.has_restarted && self.has_mixed_symbols;
        false
    }

    /// Whether a row is the first of its symbol, in a file that may be sorted by symbol.
    fn begins_symbol(&mut self, symbol: u64) -> bool {
        if self.has_mixed_symbols || core::mem::replace(&mut self.symbol, symbol) == symbol {
            return false;
        }
        let is_full = self.symbols.len() > SYMBOLS_MAX as usize;
        self.has_mixed_symbols = is_full || !self.symbols.insert(symbol);
        !self.has_mixed_symbols
    }
}
