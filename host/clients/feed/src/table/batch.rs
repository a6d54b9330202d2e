//! Rows of typed columns, and the fast path for the usual ones among them.
//!
//! Symbol, kind and side come from columns with few distinct values. The first record with a given
//! combination of these values is parsed in full, and the result is cached. Later records with that
//! combination only add their times, prices and sizes, which were converted a column at a time.
//! Records with unusual values are always parsed in full.

use zepto_abi::Kind;
use zepto_core::sale::Conditions;
use zepto_market::{Extras, Venue};
use zepto_store::query::NO_PRICE;

use super::Rows;
use super::column::{Cells, Column, Meaning, UNKNOWN};
use super::layout::{Layout, Pair};
use super::sides::is_placeholder;
use super::times::UNKNOWN_NS;
use crate::Row;
use crate::books::Entry;
use crate::error::FeedError;

/// Base-2 logarithm of the number of results that are remembered.
const KNOWN_BITS: u32 = 14;
/// The key of a record that is not remembered.
const NO_KEY: u64 = u64::MAX;
/// A column of integers can be part of a key if its value is below this.
const CODES: u64 = 256;

/// A cache entry: the parsed result for one combination of symbol, kind, side and similar values.
#[derive(Clone, Copy, Default)]
struct Known {
    key: u64,
    word: u64,
    /// The [`Batch::revision`] for which the key holds.
    revision: u64,
    symbol: u32,
    kind: u8,
    flags: u8,
    venue: Option<Venue>,
    conditions: Option<Conditions>,
}

/// Some rows of a file's columns.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) columns: Vec<Column>,
    /// `row` is the index of the next row, `rows` the size of the batch, and `before` the number of
    /// rows in earlier batches.
    row: usize,
    rows: usize,
    before: u64,
    /// The cache key of each row. Empty if the batch cannot use the fast path.
    keys: Vec<u64>,
    /// For each row: its time, and that of its receipt if there is one.
    times: [Vec<u64>; 2],
    known: Vec<Known>,
    /// Rises when the texts of a column get other indexes.
    revision: u64,
}

fn slot(key: u64) -> usize {
    (key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - KNOWN_BITS)) as usize
}

impl Batch {
    pub(crate) fn new(columns: Vec<Column>) -> Self {
        Self { columns, ..Self::default() }
    }

    /// Rows of the file that were taken.
    pub(crate) fn taken(&self) -> u64 {
        self.before + self.row as u64
    }

    pub(crate) fn is_done(&self) -> bool {
        self.row == self.rows
    }

    /// Starts a batch, after `count` new rows were loaded into `columns`.
    pub(crate) fn begin(&mut self, count: usize, rows: &Rows) {
        self.before = self.taken();
        self.row = 0;
        self.rows = count;
        let layout = &rows.layout;
        for (index, column) in self.columns.iter_mut().enumerate() {
            column.prepare(layout.fields.is_none() && layout.numbers().any(|it| it == index));
        }
        self.keys.clear();
        if layout.is_simple() && self.find_keys(layout).is_some() {
            let [time, received] = &mut self.times;
            rows.time.read_all(&self.columns, time);
            rows.received.iter().for_each(|times| times.read_all(&self.columns, received));
        } else {
            self.keys.clear();
        }
    }

    fn find_keys(&mut self, layout: &Layout) -> Option<()> {
        self.keys.resize(self.rows, 0);
        self.known.resize(1 << KNOWN_BITS, Known::default());
        let revisions = layout.labels().map(|at| self.columns[at].texts.revision());
        self.revision = 1 + revisions.sum::<u64>();
        let mut possible = 1u64;
        for column in layout.labels().map(|index| &self.columns[index]) {
            let count =
                if column.meaning == Meaning::Text { column.texts.len() as u64 } else { CODES };
            possible = possible.checked_mul(count)?;
            let add = |(key, code): (&mut u64, u64)| {
                *key = if *key == NO_KEY || code >= count { NO_KEY } else { *key * count + code };
            };
            let keys = self.keys.iter_mut();
            match column.meaning {
                Meaning::Text => keys.zip(column.indexes.iter().map(|at| *at as u64)).for_each(add),
                Meaning::Signed | Meaning::Unsigned | Meaning::Truth
                    if column.is_null.is_empty() =>
                {
                    keys.zip(column.numbers.iter().map(|code| *code as u64)).for_each(add);
                }
                _ => return None,
            }
        }
        Some(())
    }

    /// Gives the next record to `rows`, on the ordinary path.
    ///
    /// # Errors
    /// Every error ends the feed.
    #[inline(never)]
    pub(crate) fn step(&mut self, rows: &mut Rows, out: &mut Vec<Row>) -> Result<(), FeedError> {
        let record = Cells { columns: &self.columns, row: self.row, before: self.before };
        match rows.take(&record, out) {
            Ok(Entry { is_snapshot: true, .. }) => {}
            Ok(_) if rows.has_noted => {}
            Ok(entry) => self.remember(&entry.row, &rows.layout),
            Err(bad) => rows.refuse(&record, bad)?,
        }
        self.row += 1;
        Ok(())
    }

    fn remember(&mut self, &Row { symbol, kind, flags, word, extras, .. }: &Row, layout: &Layout) {
        // Two results are not cached: a corrected trade must be counted each time, and the flag of
        // a missing price depends on the price, which is no part of the key.
        let is_special = layout.correction.is_some() && kind == Kind::OTHER
            || layout.exported.is_none() && flags & NO_PRICE != 0;
        if let Some(&key) = self.keys.get(self.row).filter(|key| **key != NO_KEY && !is_special) {
            self.known[slot(key)] = Known {
                key,
                word,
                revision: self.revision,
                symbol,
                kind,
                flags,
                venue: extras.venue,
                conditions: extras.conditions,
            };
        }
    }

    /// Produces up to `room` rows on the fast path. Stops at a record that needs [`Self::step`].
    #[inline(never)]
    pub(crate) fn run(&mut self, rows: &mut Rows, out: &mut Vec<Row>, room: usize) {
        if self.keys.is_empty() || rows.numbers.is_scaled() {
            return;
        }
        let Layout { event, quote, exported, details, .. } = rows.layout;
        let Self { columns, keys, times: [times, received], known, revision, .. } = &*self;
        let received = rows.received.as_ref().map(|_| &**received);
        let usual = Usual { keys, times, received, known, revision: *revision };
        let mut at = self.row;
        if let Some(amounts) = event.map(|pair| Amounts::of(columns, pair)) {
            let words = exported.map(|[_, first, second]| [&columns[first], &columns[second]]);
            let end = at.saturating_add(room);
            let keeps_word = rows.options.keeps_first_word;
            let is_plain =
                details.id.is_none() && !details.have_books() && !rows.options.drops_extras;
            while at < end
                && let Some(mut row) = usual.get(at)
                && let Some((price, size)) = amounts.get(at)
            {
                if let Some([first, second]) = words {
                    let Some((first, second)) = first.word(at).zip(second.word(at)) else { break };
                    row.first_word = keeps_word.then_some(first);
                    row.word = second;
                }
                let row = Row { price, size, ..row };
                if is_plain {
                    rows.books.plain.emit(row, out, &mut rows.account.notes);
                } else {
                    let record = Cells { columns, row: at, before: self.before };
                    let Rows { books, updates, account, .. } = rows;
                    let mut entry =
                        Entry { row, has_event: true, book: row.symbol, ..<_>::default() };
                    details.read_unlabelled(&record, &mut entry, books, &mut account.notes);
                    if let Some(numbering) = details.numbering {
                        updates.describe(numbering, &record, &mut entry);
                    }
                    rows.note_skips(&mut entry);
                    rows.emit(&entry, out);
                }
                at += 1;
            }
        } else if let Some([bid, ask]) = quote.map(|both| both.map(|at| Amounts::of(columns, at))) {
            let is_present = |(price, size)| size != 0 || price != 0 && !is_placeholder(price);
            let end = at.saturating_add(room / 2);
            while at < end
                && let Some(row) = usual.get(at)
                && let Some((bid, ask)) = bid.get(at).zip(ask.get(at))
                && is_present(bid)
                && is_present(ask)
            {
                let sides = [Some(Some(bid)), Some(Some(ask))];
                rows.emit(&Entry { row, sides, book: row.symbol, ..Entry::default() }, out);
                at += 1;
            }
        } else if let Some(fields) = &mut rows.fields {
            let full = out.len().saturating_add(room);
            while out.len() < full
                && let Some(row) = usual.get(at)
                && let Some(words) = fields.typed(&Cells { columns, row: at, before: self.before })
            {
                rows.account.emit_fields(&row, words, out);
                at += 1;
            }
        }
        self.row = at;
    }
}

/// What is known about the rows of a batch, apart from their amounts.
struct Usual<'a> {
    keys: &'a [u64],
    times: &'a [u64],
    received: Option<&'a [u64]>,
    known: &'a [Known],
    revision: u64,
}

impl Usual<'_> {
    #[inline(always)]
    fn get(&self, row: usize) -> Option<Row> {
        let key = *self.keys.get(row)?;
        let event_time_ns = self.times[row];
        let receive_time_ns = self.received.map_or(0, |times| times[row]);
        let known = &self.known[slot(key)];
        let Known { symbol, kind, flags, word, venue, conditions, .. } = *known;
        let is_usual = (known.key, known.revision) == (key, self.revision)
            && !matches!(event_time_ns, 0 | UNKNOWN_NS)
            && receive_time_ns != UNKNOWN_NS;
        let times = Row { event_time_ns, receive_time_ns, ..Row::default() };
        let extras = Extras { venue, conditions, ..Extras::default() };
        is_usual.then_some(Row { symbol, kind, flags, word, extras, ..times })
    }
}

/// The prices and sizes of a batch.
struct Amounts<'a> {
    prices: &'a [i64],
    sizes: Option<&'a [i64]>,
}

impl<'a> Amounts<'a> {
    fn of(columns: &'a [Column], Pair { price, size }: Pair) -> Self {
        Self { prices: columns[price].units(), sizes: size.map(|size| columns[size].units()) }
    }

    #[inline(always)]
    fn get(&self, row: usize) -> Option<(i64, u64)> {
        let price = *self.prices.get(row).filter(|price| **price != UNKNOWN)?;
        let size = self.sizes.map_or(Some(&0), |sizes| sizes.get(row))?;
        Some((price, (*size).try_into().ok()?))
    }
}
