//! The numbers that a source gives the updates of a book, by which lost ones show.

use super::Record;
use crate::Rules;
use crate::books::Entry;
use zepto_abi::Kind;
use zepto_market::word::Update;

/// Where a record says which update it continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Numbering {
    /// The number of its last update.
    pub last: usize,
    /// The last number of the record before it, as Binance's `pu` and OKX's `prevSeqId`.
    pub previous: Option<usize>,
    /// The number of its first update. Without this and `previous`, a record has one update.
    pub first: Option<usize>,
}

impl Numbering {
    /// The columns, each with its use.
    pub(super) fn uses(&self) -> impl Iterator<Item = (String, usize)> {
        let columns = [Some(self.last), self.previous.or(self.first)];
        columns.into_iter().flatten().map(|column| ("update number".to_owned(), column))
    }
}

/// Follows the numbers of each symbol. Within a file it finds the gaps itself, and it gives the
/// levels their numbers, so that readers find those between files.
pub(super) struct Updates {
    by_symbol: Vec<OfSymbol>,
    numbers_levels: bool,
}

#[derive(Clone, Copy, Default)]
struct OfSymbol {
    /// The last number so far.
    last: Option<u64>,
    /// Whether updates are missing, which no tick says yet.
    has_gap: bool,
    /// The number that its first record continues, and whether a tick has had that.
    first_follows: Option<u64>,
    has_ticks: bool,
}

impl Updates {
    pub(super) fn new(rules: Rules) -> Self {
        Self { by_symbol: Vec::new(), numbers_levels: rules == Rules::Current }
    }

    /// Takes a record, and tells its entry the number and whether updates are missing before it.
    #[inline]
    pub(super) fn describe(
        &mut self,
        numbering: Numbering,
        record: &impl Record,
        entry: &mut Entry,
    ) {
        let numbers_levels = self.numbers_levels;
        let own = self.take(numbering, record, entry.row.symbol);
        let begins = entry.is_snapshot || entry.row.kind == Kind::CLEAR;
        entry.follows_gap = core::mem::take(&mut own.has_gap) && !begins;
        let is_first = !core::mem::replace(&mut own.has_ticks, true);
        let update = match own.first_follows.filter(|_| is_first && !begins) {
            Some(previous) => Some(Update::After(previous)),
            None => own.last.map(Update::Is),
        };
        if let Some(update) = update.filter(|_| numbers_levels) {
            entry.row.word = update.in_word(entry.row.word);
        }
    }

    /// Takes a record that gives no tick. A gap before it is left for the next record to show.
    pub(super) fn pass(&mut self, numbering: Numbering, record: &impl Record, symbol: u32) {
        self.take(numbering, record, symbol);
    }

    #[inline]
    fn take(&mut self, numbering: Numbering, record: &impl Record, symbol: u32) -> &mut OfSymbol {
        let Numbering { last, previous, first } = numbering;
        let previous = match previous {
            Some(column) => record.whole(column),
            None => record.whole(first.unwrap_or(last)).and_then(|first| first.checked_sub(1)),
        };
        self.by_symbol.resize(self.by_symbol.len().max(symbol as usize + 1), OfSymbol::default());
        let own = &mut self.by_symbol[symbol as usize];
        let last = record.whole(last);
        match core::mem::replace(&mut own.last, last) {
            // The levels of one update are records of their own.
            known if known == last => {}
            Some(known) => own.has_gap |= previous.is_some_and(|it| Update::skips(known, it)),
            None => own.first_follows = previous,
        }
        own
    }
}
