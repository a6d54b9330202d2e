//! The ticks of a record: only what it changes in its book, in the order in which that happened.

use std::sync::LazyLock;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use zepto_abi::Kind;
use zepto_market::word::{self, mark};
use zepto_market::{Extras, Venue};
use zepto_store::query::NO_PRICE;

use crate::{Notes, Options, Row, Rules};
use best::Best;
use pictures::{Pictures, Shown};
use plain::PlainRows;
pub(crate) use skips::Skips;
use source::Source;
use withheld::Withheld;

mod best;
mod pictures;
mod plain;
mod skips;
mod source;
mod withheld;

const SEED: u64 = 0x7a65_7074_6f5f_7175;
/// Sides of quotes that are remembered for rows that come late.
const WITHHELD_SIDES: usize = 1 << 17;

/// The price and size of a side; `None` if the side is empty.
pub(crate) type Level = Option<(i64, u64)>;

/// What a record says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The times and the symbol, and the trade, order or level if there is one.
    pub(crate) row: Row,
    pub(crate) has_event: bool,
    /// Whether the level belongs to a book snapshot. For a one-sided snapshot, that side is
    /// `Some(None)` in `sides`.
    pub(crate) is_snapshot: bool,
    /// A bid and an ask; `None` if the record says nothing about a side.
    pub(crate) sides: [Option<Level>; 2],
    /// Their publishers, for the id bits of their words.
    pub(crate) venues: [u16; 2],
    /// The venue of the trade, if the quote has none. Otherwise `row` has that of both.
    pub(crate) venue_of_trade: Option<Venue>,
    /// Databento's id of the instrument. Its records have the flags of that vendor.
    pub(crate) instrument: Option<u32>,
    /// Whether the source's sequence numbers show that changes before this one are missing.
    pub(crate) follows_gap: bool,
    /// Zero if `sides` has the best prices. Otherwise the record has all levels of the book, spread
    /// over this many consecutive entries in any order.
    pub(crate) parts: u16,
    /// For earlier rules, the index of the book: that of the symbol, or one of [`Books::index_of`].
    pub(crate) book: u32,
}

impl Entry {
    /// Whether its quote needs a tick although it repeats the last one, to show that it still
    /// holds. Databento also has records for changes behind the best prices, which need none.
    #[inline]
    fn confirms(&self, rules: Rules) -> bool {
        rules >= Rules::BestOnly && (self.instrument.is_none() || self.has_event)
    }
}

/// The times of a record.
#[derive(Clone, Copy, Debug, Default)]
struct Times {
    event_time_ns: u64,
    /// Zero if it has none.
    received_ns: u64,
}

/// The books of a feed.
pub(crate) struct Books {
    all: Vec<Book>,
    indexes: HashMap<u64, u32, FixedState>,
    /// By symbol: the index of its book without a venue.
    of_symbols: Vec<Option<u32>>,
    withheld: Withheld<Row>,
    pictures: Pictures,
    pub(crate) plain: PlainRows,
    pub(crate) rules: Rules,
    marks_repeats: bool,
    drops_extras: bool,
}

#[derive(Default)]
struct Book {
    source: Source,
    best: Best,
    shown: Shown,
    /// The event and receive time of the last record, if that was of a snapshot.
    snapshot: Option<Times>,
    /// With [`Rules::OneBook`], the times of the last snapshot's clear.
    cleared: Times,
    /// The latest time of a quote, changed or not.
    last_ns: u64,
}

impl Book {
    /// Moves a level's event time up to the last snapshot's if the level was received after that
    /// snapshot. Its time may come from another clock, and the snapshot's clear would erase it.
    #[inline(always)]
    fn after_clear(&self, row: Row, notes: &mut Notes) -> Row {
        let Times { event_time_ns, received_ns } = self.cleared;
        let is_early = row.event_time_ns < event_time_ns
            && (1..=row.receive_time_ns).contains(&received_ns)
            && matches!(row.kind, Kind::BID | Kind::ASK);
        if !is_early {
            return row;
        }
        notes.count("level that is older than the snapshot before it, stored at that one's time");
        Row { event_time_ns, ..row }
    }
}

impl Books {
    pub(crate) fn new(options: &Options) -> Self {
        Self {
            all: Vec::new(),
            indexes: HashMap::with_hasher(FixedState::with_seed(SEED)),
            of_symbols: Vec::new(),
            withheld: Withheld::new(WITHHELD_SIDES),
            pictures: Pictures::default(),
            plain: PlainRows::default(),
            rules: options.rules,
            marks_repeats: options.marks_repeats,
            drops_extras: options.drops_extras,
        }
    }

    /// The index of the book with a publisher and an instrument, or with a venue and a symbol.
    #[inline]
    pub(crate) fn index_of(&mut self, place: u16, subject: u32) -> u32 {
        let next = self.indexes.len() as u32;
        *self.indexes.entry(u64::from(place) << 32 | u64::from(subject)).or_insert(next)
    }

    /// The index of a row's book, which then exists.
    #[inline(always)]
    fn find(&mut self, row: &Row) -> usize {
        let venue = row.extras.venue;
        let known = self.of_symbols.get(row.symbol as usize).filter(|_| venue.is_none());
        known.copied().flatten().unwrap_or_else(|| self.find_slowly(venue, row.symbol)) as usize
    }

    #[inline(never)]
    fn find_slowly(&mut self, venue: Option<Venue>, symbol: u32) -> u32 {
        let index = self.index_of(Venue::code(venue), symbol);
        self.all.resize_with(self.indexes.len(), Book::default);
        if venue.is_none() {
            self.of_symbols.resize(self.of_symbols.len().max(symbol as usize + 1), None);
            self.of_symbols[symbol as usize] = Some(index);
        }
        index
    }

    pub(crate) fn last_ns(&self) -> Option<u64> {
        self.all.iter().map(|book| book.last_ns).max()
    }

    /// Appends the ticks of an entry.
    #[inline(always)]
    pub(crate) fn emit(&mut self, entry: &Entry, out: &mut Vec<Row>, notes: &mut Notes) {
        let is_quote = entry.sides != [None; 2] || entry.is_snapshot;
        if self.rules >= Rules::BestOnly {
            let first = out.len();
            if is_quote || entry.instrument.is_some() || source::is_change(&entry.row) {
                self.emit_of_source(entry, out, notes);
            } else if entry.has_event {
                self.plain.emit(entry.row, out, notes);
            }
            if self.drops_extras {
                out[first..].iter_mut().for_each(|row| row.extras = Extras::default());
            }
            return;
        }
        let index = entry.book as usize;
        if is_quote && self.all.len() <= index {
            self.all.resize_with(index + 1, Book::default);
        }
        if index < self.all.len() {
            self.emit_changes(index, entry, out, notes);
        } else if entry.has_event {
            self.plain.emit(entry.row, out, notes);
        }
    }

    /// Appends what an entry changes in the book with this index, at the entry's time.
    #[inline(always)]
    fn emit_changes(&mut self, index: usize, entry: &Entry, out: &mut Vec<Row>, notes: &mut Notes) {
        if entry.sides != [None; 2] || entry.is_snapshot {
            return self.emit_quotes(index, entry, out, notes);
        }
        let book = &mut self.all[index];
        book.snapshot = None;
        out.extend(entry.has_event.then(|| book.after_clear(entry.row, notes)));
    }

    #[inline]
    fn emit_quotes(&mut self, index: usize, entry: &Entry, out: &mut Vec<Row>, notes: &mut Notes) {
        let book = &mut self.all[index];
        let row = &entry.row;
        book.last_ns = book.last_ns.max(row.event_time_ns);
        let rows_before = out.len();
        let is_exact = if entry.is_snapshot {
            let times =
                Times { event_time_ns: row.event_time_ns, received_ns: row.receive_time_ns };
            // The levels of one snapshot share at least one of their times.
            let goes_on = |before: Times| {
                before.event_time_ns == times.event_time_ns
                    || before.received_ns == times.received_ns.max(1)
            };
            if !book.snapshot.replace(times).is_some_and(goes_on) {
                if self.rules < Rules::BestOnly {
                    book.cleared = times;
                }
                out.push(match entry.sides.iter().position(Option::is_some) {
                    Some(side) => quote(row, side, None, row.word),
                    None => clear(row),
                });
            }
            out.extend(entry.has_event.then(|| book.after_clear(*row, notes)));
            true
        } else if entry.parts > 0 {
            self.pictures.add(entry, entry.confirms(self.rules), &mut book.shown, out)
        } else if self.rules == Rules::Unmarked {
            out.extend(entry.has_event.then_some(*row));
            book.best.change_unmarked(entry, out);
            row.event_time_ns == book.last_ns
        } else {
            let is_exact =
                book.best.change(entry, entry.confirms(self.rules), &mut self.withheld, out);
            if entry.has_event {
                out.push(*row);
            }
            is_exact
        };
        if self.marks_repeats && !entry.is_snapshot {
            mark_repeats(entry, rows_before, out);
        }
        if !is_exact {
            static NOTE: LazyLock<String> = LazyLock::new(|| {
                format!(
                    "quote far out of order, which may hold until the next change instead of the \
                     next row; sort the file by time, and feed it with {}",
                    crate::Flag::With("overlap", "replace")
                )
            });
            notes.count(NOTE.as_str());
            if self.rules >= Rules::BestOnly {
                source::mark_gap(&mut out[rows_before..]);
            }
        }
    }
}

/// Appends a placeholder row for each unchanged side of `entry`, that is, each side without a row
/// in `out[first..]`.
#[cold]
fn mark_repeats(entry: &Entry, first: usize, out: &mut Vec<Row>) {
    for (side, kind) in entry.sides.iter().zip([Kind::BID, Kind::ASK]) {
        if side.is_some() && out[first..].iter().all(|row| row.kind != kind) {
            out.push(Row { kind: Kind::CONTROL, word: kind.into(), ..entry.row });
        }
    }
}

impl Row {
    /// If this row is the placeholder of an unchanged quote, the kind of that quote; see
    /// [`Options::marks_repeats`].
    pub fn repeated_kind(&self) -> Option<u8> {
        (self.kind == Kind::CONTROL).then_some(self.word as u8)
    }
}

/// A bid or an ask with the times and flags of a row.
#[inline(always)]
fn quote(row: &Row, side: usize, level: Level, word: u64) -> Row {
    let (price, size) = level.unwrap_or_default();
    let flags = row.flags & !NO_PRICE | if level.is_none() { NO_PRICE } else { 0 };
    let mut quote = Row { kind: [Kind::BID, Kind::ASK][side], price, size, flags, word, ..*row };
    // Those belong to the trade of the same record.
    if quote.extras.conditions.take().is_some() {
        quote.flags &= NO_PRICE;
    }
    quote
}

/// The beginning of a book of levels at the times of a row.
fn clear(row: &Row) -> Row {
    Row { kind: Kind::CLEAR, ..quote(row, 0, None, word::of(mark::LEVEL, 0, 0)) }
}
