//! What a comparison must know about books.
//!
//! A file begins with its whole book, where an overlapping one has only a change. The missing ticks
//! would be stored behind the others of their time, and could undo these.

use std::collections::{BTreeMap, VecDeque};
use zepto_client::market::BookKind;
use zepto_core::{Kind, Tick};

/// Rows within which a later tick of the same time is found.
const WINDOW_TICKS: usize = 1 << 16;

/// Whether an input has best prices, and whether it has levels.
#[derive(Clone, Copy, Default)]
pub(super) struct BookKinds {
    top: bool,
    levels: bool,
}

impl BookKinds {
    pub fn add(&mut self, tick: &Tick) {
        self.top |= BookKind::of(tick) == Some(BookKind::Top);
        self.levels |= BookKind::of(tick) == Some(BookKind::Levels);
    }

    /// Whether a stored tick is of another book, so that it stands for no tick of the input.
    pub fn excludes(self, stored: &Tick) -> bool {
        match BookKind::of(stored) {
            Some(BookKind::Top) => self.levels && !self.top,
            Some(BookKind::Levels) => self.top && !self.levels,
            _ => false,
        }
    }
}

/// What a tick sets, and when: the time, table, symbol, kind, and the price of a level.
type Place = (u64, u16, u32, u8, Option<i64>);

fn place(tick: &Tick) -> Option<Place> {
    let book = BookKind::of(tick).filter(|book| *book != BookKind::Orders)?;
    let price = (book == BookKind::Levels && tick.kind != Kind::CLEAR).then_some(tick.price);
    Some((tick.event_time_ns, tick.table, tick.symbol, tick.kind, price))
}

/// Delays the ticks of an input, each with whether it is stored. A missing one comes out as stored
/// if it would undo a later one of its time that is.
#[derive(Default)]
pub(super) struct Superseding {
    window: VecDeque<(Tick, bool)>,
    /// For the missing ticks in the window: the last row of these, and of the stored ones.
    places: BTreeMap<Place, (u64, u64)>,
}

impl Superseding {
    /// Takes the next tick, and returns the oldest one if that need not wait any longer.
    #[inline]
    pub fn push(&mut self, tick: Tick, is_stored: bool) -> Option<(Tick, bool)> {
        match place(&tick) {
            Some(own @ (time_ns, table, symbol, ..)) if is_stored => {
                for undoing in [own, (time_ns, table, symbol, Kind::CLEAR, None)] {
                    self.places.entry(undoing).and_modify(|(_, stored)| *stored = tick.sequence);
                }
            }
            Some(own) => self.places.entry(own).or_default().0 = tick.sequence,
            None => {}
        }
        self.window.push_back((tick, is_stored));
        if self.places.is_empty() || self.window.len() > WINDOW_TICKS { self.pop() } else { None }
    }

    /// The oldest tick.
    pub fn pop(&mut self) -> Option<(Tick, bool)> {
        let (tick, is_stored) = self.window.pop_front()?;
        let Some(own) = place(&tick).filter(|_| !is_stored) else { return Some((tick, is_stored)) };
        let (missing, stored) = self.places.get(&own).copied().unwrap_or_default();
        if missing == tick.sequence {
            self.places.remove(&own);
        }
        Some((tick, stored > tick.sequence))
    }
}
