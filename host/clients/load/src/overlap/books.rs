//! What a comparison must know about books.
//!
//! A file begins with a full order book, whereas an overlapping file has only an update at that
//! time. The ticks that seem missing would be appended after the stored ticks of the same
//! timestamp, and could overwrite their newer state.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use zepto_client::market::{BookKind, Venue, effective_ns, word};
use zepto_client::query::price_of;
use zepto_core::hash::mix;
use zepto_core::{Kind, Tick};
use zepto_market::Extras;

/// How many rows to look ahead for a superseding tick with the same timestamp.
const WINDOW_TICKS: usize = 1 << 16;

/// The kinds of book that some ticks change.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BookKinds(u8);

impl BookKinds {
    #[inline]
    pub fn add(&mut self, tick: &Tick) {
        self.0 |= BookKind::of(tick).map_or(0, |kind| 1 << kind as u8);
    }

    pub fn merge(&mut self, other: Self) {
        self.0 |= other.0;
    }

    pub fn has(self, kind: BookKind) -> bool {
        self.0 & 1 << kind as u8 != 0
    }

    /// Whether the set is not empty and lacks `kind`.
    pub fn excludes(self, kind: BookKind) -> bool {
        self.0 != 0 && !self.has(kind)
    }
}

/// What tells two events of orders apart, beside their times, prices and sizes: the mark and the
/// side, and the time of a snapshot. It is zero for other ticks.
#[inline]
pub(super) fn order_digest(tick: &Tick) -> u64 {
    match BookKind::of(tick) {
        Some(BookKind::Orders) => mix(effective_ns(tick)) ^ (tick.user[1] & !word::ID_MASK),
        _ => 0,
    }
}

/// The book entry that a tick sets, and the tick's event time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PriceKey {
    time_ns: u64,
    table: u16,
    symbol: u32,
    venue: Option<Venue>,
    kind: u8,
    /// The price of a level; `None` for a best price, an entire side or a clear.
    price: Option<i64>,
}

/// The numbers of the last missing row and the last stored row with the same [`PriceKey`].
#[derive(Clone, Copy, Default)]
struct LastRows {
    missing: u64,
    stored: u64,
}

/// The kind of book that a tick changes.
fn book_of(tick: &Tick) -> Option<BookKind> {
    BookKind::of(tick).filter(|_| !Extras::of(tick).is_restated)
}

fn place(tick: &Tick) -> Option<PriceKey> {
    let book = book_of(tick).filter(|book| *book != BookKind::Orders)?;
    let price = price_of(tick).filter(|_| book == BookKind::Levels && tick.kind != Kind::CLEAR);
    Some(PriceKey {
        time_ns: tick.event_time_ns,
        table: tick.table,
        symbol: tick.symbol,
        venue: Venue::of(tick),
        kind: tick.kind,
        price,
    })
}

/// A look-ahead queue of input ticks, each with whether it is stored. A missing tick is reported as
/// stored, and so not sent, if it would undo a later, stored row with the same timestamp.
#[derive(Default)]
pub(super) struct Superseding {
    window: VecDeque<(Tick, bool)>,
    /// The places that the missing ticks in the window set.
    places: BTreeMap<PriceKey, LastRows>,
    /// The clears at the times of the missing levels, by [`place_of_clear`].
    clears: BTreeMap<PriceKey, Clears>,
}

/// Rows of one symbol and time.
#[derive(Default)]
struct Clears {
    /// The row of the last missing tick.
    missing: u64,
    /// The row of the last clear.
    last: u64,
    /// The row of the last clear that comes out as stored.
    stored: u64,
}

fn place_of_clear(tick: &Tick) -> PriceKey {
    PriceKey {
        time_ns: tick.event_time_ns,
        table: tick.table,
        symbol: tick.symbol,
        venue: Venue::of(tick),
        kind: Kind::CLEAR,
        price: None,
    }
}

impl Superseding {
    /// Takes the next tick, and returns the oldest one if that need not wait any longer.
    #[inline]
    pub fn push(&mut self, tick: Tick, is_stored: bool) -> Option<(Tick, bool)> {
        match place(&tick) {
            Some(own) if is_stored => {
                let whole_side = PriceKey { price: None, ..own };
                for undoing in [own, whole_side, place_of_clear(&tick)] {
                    self.places.entry(undoing).and_modify(|last| last.stored = tick.sequence);
                }
            }
            Some(own) => self.places.entry(own).or_default().missing = tick.sequence,
            None => {}
        }
        if book_of(&tick) == Some(BookKind::Levels) {
            self.follow_clears(&tick, is_stored);
        }
        self.window.push_back((tick, is_stored));
        if self.places.is_empty() || self.window.len() > WINDOW_TICKS { self.pop() } else { None }
    }

    fn follow_clears(&mut self, tick: &Tick, is_stored: bool) {
        if !is_stored {
            self.clears.entry(place_of_clear(tick)).or_default().missing = tick.sequence;
        }
        let Some(clears) = self.clears.get_mut(&place_of_clear(tick)) else { return };
        if tick.kind == Kind::CLEAR {
            clears.last = tick.sequence;
        }
        if is_stored {
            clears.stored = clears.last;
        }
    }

    /// Whether a missing level would outlast a later clear, which is not sent.
    fn is_cleared(&mut self, tick: &Tick) -> bool {
        let Entry::Occupied(entry) = self.clears.entry(place_of_clear(tick)) else { return false };
        let Clears { missing, stored, .. } = *entry.get();
        if missing == tick.sequence {
            entry.remove();
        }
        stored > tick.sequence && tick.size > 0 && BookKind::of(tick) == Some(BookKind::Levels)
    }

    /// The oldest tick.
    pub fn pop(&mut self) -> Option<(Tick, bool)> {
        let (tick, is_stored) = self.window.pop_front()?;
        let Some(own) = place(&tick).filter(|_| !is_stored) else { return Some((tick, is_stored)) };
        let LastRows { missing, stored } = self.places.get(&own).copied().unwrap_or_default();
        if missing == tick.sequence {
            self.places.remove(&own);
        }
        Some((tick, self.is_cleared(&tick) || stored > tick.sequence))
    }
}
