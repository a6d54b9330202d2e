//! The numbers that a source gives the updates of a book, by which lost ones show.

use super::Record;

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

/// By symbol: the last number so far.
#[derive(Default)]
pub(super) struct Updates(Vec<Option<u64>>);

impl Updates {
    /// Takes a record. Returns whether updates are missing before it. Lower numbers are no gap:
    /// updates overlap their snapshot, and a source that restarts begins with a snapshot.
    #[inline]
    pub(super) fn take(&mut self, numbering: Numbering, record: &impl Record, symbol: u32) -> bool {
        let Numbering { last, previous, first } = numbering;
        let previous = match previous {
            Some(column) => record.whole(column),
            None => record.whole(first.unwrap_or(last)).and_then(|first| first.checked_sub(1)),
        };
        self.0.resize(self.0.len().max(symbol as usize + 1), None);
        let known = core::mem::replace(&mut self.0[symbol as usize], record.whole(last));
        previous.zip(known).is_some_and(|(previous, known)| previous > known)
    }

    /// Takes a record that gives no tick. A gap before it is left for the next record to show.
    pub(super) fn pass(&mut self, numbering: Numbering, record: &impl Record, symbol: u32) {
        let known = self.0.get(symbol as usize).copied().flatten();
        if self.take(numbering, record, symbol) {
            self.0[symbol as usize] = known;
        }
    }
}
