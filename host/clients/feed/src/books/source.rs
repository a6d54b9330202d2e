//! Keeps a book what its source means: changes apply in the order of their rows, a book belongs to
//! one instrument, and a gap stays visible.
//!
//! Readers see ticks in the order of their event times, and those stay as the vendor gave them. So
//! a row that was received after one with a later event time gives its ticks twice:
//!
//! | row | event time | ticks |
//! |---|---|---|
//! | adds a bid | 5 | the bid at 5 |
//! | removes it | 3 | the removal at 3, [restated](Extras::is_restated) at 5 |

use zepto_abi::Kind;
use zepto_market::word::{self, mark, side};
use zepto_market::{BookKind, Extras, LAST, is_of_snapshot};
use zepto_store::query::NO_PRICE;

use super::{Book, Books, Entry, quote};
use crate::{Notes, Row};

/// Databento's flag after a gap that it could not repair.
const MAYBE_BAD_BOOK: u8 = 4;
/// An event time that is further ahead of its receipt is wrong. Later rows do not wait for it.
const CLOCK_AHEAD_NS_MAX: u64 = 60_000_000_000;

/// What the rows so far say about the source of one book.
#[derive(Default)]
pub(super) struct Source {
    instrument: Option<u32>,
    changes: Arrivals,
    /// Whether the book's next tick follows a gap.
    has_gap: bool,
    has_orders: bool,
    /// Whether an order has changed since the last record that ended an event.
    is_event_open: bool,
}

/// Whether a row says that it changes a book.
#[inline(always)]
pub(super) fn is_change(row: &Row) -> bool {
    row.kind != Kind::TRADE && BookKind::of(&row.tick(0)).is_some()
}

/// The receive time of the last row, and the time at which that took effect.
#[derive(Clone, Copy, Default)]
pub(super) struct Arrivals {
    received_ns: u64,
    effective_ns: u64,
}

impl Arrivals {
    /// The time at which a change takes effect. Only receive times prove that a row came after the
    /// one before: without them, the file may just be unsorted.
    #[inline(always)]
    pub(super) fn place(&mut self, &Row { event_time_ns, receive_time_ns, .. }: &Row) -> u64 {
        if !(1..=receive_time_ns).contains(&self.received_ns) {
            self.effective_ns = 0;
        }
        self.received_ns = receive_time_ns;
        let effective_ns = self.effective_ns.max(event_time_ns);
        if event_time_ns <= receive_time_ns.saturating_add(CLOCK_AHEAD_NS_MAX) {
            self.effective_ns = effective_ns;
        }
        effective_ns
    }
}

impl Source {
    /// Takes a record of an order book that is stored by its receive time. Readers of books do not
    /// get trades and fills, so if one of those ends an event, a further tick has to say that.
    #[inline]
    fn follow_event(&mut self, row: &Row, is_change: bool, out: &mut Vec<Row>, notes: &mut Notes) {
        let is_last = row.flags & LAST != 0;
        if is_last && self.is_event_open && matches!(row.kind, Kind::TRADE | Kind::FILL) {
            notes.count("further tick that ends an event");
            let word = word::of(mark::NO_ACTION, side::UNKNOWN, 0);
            out.push(Row { kind: Kind::OTHER, flags: LAST | NO_PRICE, word, ..bare(row) });
        }
        self.is_event_open = !is_last && (self.is_event_open || is_change);
    }
}

/// A row with only the symbol, the venue and the times of another.
fn bare(&Row { event_time_ns, receive_time_ns, symbol, extras, .. }: &Row) -> Row {
    let extras = Extras { venue: extras.venue, ..Extras::default() };
    Row { event_time_ns, receive_time_ns, symbol, extras, ..Row::default() }
}

impl Books {
    /// Appends the ticks of an entry that may concern a book.
    #[inline]
    pub(super) fn emit_of_source(&mut self, entry: &Entry, out: &mut Vec<Row>, notes: &mut Notes) {
        let row = &entry.row;
        let index = self.find(row);
        let book = &mut self.all[index];
        if core::mem::replace(&mut book.source.instrument, entry.instrument)
            .is_some_and(|before| Some(before) != entry.instrument)
        {
            book.begin_again(row, out, notes);
        }
        let source = &mut book.source;
        let is_change = entry.has_event && is_change(row);
        let is_quote = entry.sides != [None; 2];
        let is_record = entry.instrument.is_some();
        source.has_gap &= !(entry.is_snapshot || is_change && row.kind == Kind::CLEAR);
        source.has_gap |= entry.follows_gap || is_record && row.flags & MAYBE_BAD_BOOK != 0;
        source.has_orders |= is_record && is_change;
        // A snapshot of orders has its own rule: it takes effect when it was received.
        let is_ordered = is_quote || is_change && !is_of_snapshot(&row.tick(0));
        let effective_ns = if is_ordered { source.changes.place(row) } else { row.event_time_ns };

        let first = out.len();
        if effective_ns == row.event_time_ns {
            self.emit_changes(index, entry, out, notes);
        } else {
            self.emit_twice(index, entry, effective_ns, out, notes);
        }
        let source = &mut self.all[index].source;
        if source.has_gap && mark_gap(&mut out[first..]) {
            notes.count("change after a gap in the source, so queries refuse its book");
            source.has_gap = false;
        }
        if entry.venue_of_trade.is_some() {
            let trades = out[first..].iter_mut().filter(|row| row.kind == Kind::TRADE);
            trades.for_each(|trade| trade.extras.venue = entry.venue_of_trade);
        }
        if is_record && !is_quote && row.event_time_ns == row.receive_time_ns {
            source.follow_event(row, is_change, out, notes);
        }
    }

    /// Appends the ticks of an entry at its own time, and its changes again at a later one.
    #[inline(never)]
    fn emit_twice(
        &mut self,
        index: usize,
        entry: &Entry,
        effective_ns: u64,
        out: &mut Vec<Row>,
        notes: &mut Notes,
    ) {
        let event_time_ns = entry.row.event_time_ns;
        let has_trade = entry.has_event && !is_change(&entry.row);
        let row = Row { event_time_ns: effective_ns, ..entry.row };
        let later = Entry { row, has_event: entry.has_event && !has_trade, ..*entry };
        let first = out.len();
        self.emit_changes(index, &later, out, notes);
        let changes = out.split_off(first);
        let original = |row: Row| Row {
            event_time_ns,
            extras: Extras { is_restated: true, ..row.extras },
            ..row
        };
        if has_trade && entry.parts == 0 {
            // The trade keeps the quote of its own row, changed or not.
            for (side, level) in entry.sides.into_iter().enumerate() {
                let word = word::of(mark::BEST_AMONG_TRADES, 0, entry.venues[side].into());
                out.extend(level.map(|level| original(quote(&row, side, level, word))));
            }
        } else {
            out.extend(changes.iter().copied().map(original));
        }
        out.extend(has_trade.then_some(entry.row));
        for change in changes.into_iter().filter(|row| row.repeated_kind().is_none()) {
            notes.count("further tick for a change that came after one with a later time");
            out.push(restatement(change));
        }
    }
}

impl Book {
    /// Forgets the book of another instrument. The first quote or picture then replaces all of it.
    #[cold]
    fn begin_again(&mut self, row: &Row, out: &mut Vec<Row>, notes: &mut Notes) {
        let Source { instrument, changes, has_orders, .. } = self.source;
        let source = Source { instrument, changes, ..Source::default() };
        if has_orders && row.kind != Kind::CLEAR {
            notes.count("further tick that clears the book of a symbol's former instrument");
            out.push(Row {
                event_time_ns: row.event_time_ns.max(changes.effective_ns),
                kind: Kind::CLEAR,
                flags: NO_PRICE,
                word: word::of(mark::RESET, side::UNKNOWN, 0),
                ..bare(row)
            });
        }
        *self = Self { source, last_ns: self.last_ns, ..Self::default() };
    }
}

/// Marks the last of these rows that changes the book. Returns false if there is none.
#[cold]
pub(super) fn mark_gap(rows: &mut [Row]) -> bool {
    let Some(row) = rows.iter_mut().rfind(|row| is_change(row) && !row.extras.is_restated) else {
        return false;
    };
    row.extras.follows_gap = true;
    true
}

/// The tick that makes a change again.
fn restatement(change: Row) -> Row {
    let (mark, side, id) = word::parts(change.word);
    let mark = match (change.kind, mark) {
        (Kind::OTHER, mark::ADD) => mark::ADD_AGAIN,
        (Kind::OTHER, mark::MODIFY) => mark::MODIFY_AGAIN,
        (Kind::OTHER, mark::CANCEL) => mark::CANCEL_AGAIN,
        _ => mark,
    };
    Row { word: word::of(mark, side, id), ..change }
}
