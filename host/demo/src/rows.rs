//! The rows that were read back, to find lost and duplicate ones.
//!
//! Each tick carries its row number in the first user word. The demo reads the ticks back and marks
//! their numbers in a [`RowSet`], so this check trusts no counter of the nodes. The set has one bit
//! for each row and is allocated once.

use thiserror::Error;
use zepto_core::limits::FEED_ROWS_MAX;

/// Why a set cannot be created.
#[derive(Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum RowSetError {
    /// More rows than [`FEED_ROWS_MAX`]. Nothing was allocated.
    #[error("{rows} rows are too many to check: at most {FEED_ROWS_MAX}")]
    TooMany {
        /// The requested number of rows.
        rows: u64,
    },
    /// There is not enough memory. Nothing was allocated.
    #[error("cannot allocate {bytes} bytes, one bit for each row")]
    NoMemory {
        /// The size of the set.
        bytes: u64,
    },
}

/// What [`RowSet::mark`] found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seen {
    /// The row is seen for the first time.
    New,
    /// The row was seen before.
    Duplicate,
    /// The feed has no such row.
    Beyond,
}

/// A set of the rows 0 to n - 1 that have been seen.
#[derive(Debug)]
pub struct RowSet {
    words: Vec<u64>,
    rows: u64,
    seen: u64,
    duplicates: u64,
    beyond: u64,
}

impl RowSet {
    /// An empty set for a feed of `rows` rows.
    ///
    /// # Errors
    /// See [`RowSetError`].
    pub fn new(rows: u64) -> Result<Self, RowSetError> {
        if rows > FEED_ROWS_MAX {
            return Err(RowSetError::TooMany { rows });
        }
        // At most 2^26 because of the limit above.
        let length = rows.div_ceil(64) as usize;
        let mut words = Vec::new();
        if words.try_reserve_exact(length).is_err() {
            return Err(RowSetError::NoMemory { bytes: length as u64 * 8 });
        }
        words.resize(length, 0);
        Ok(Self { words, rows, seen: 0, duplicates: 0, beyond: 0 })
    }

    /// Marks a row as seen.
    #[inline]
    pub fn mark(&mut self, row: u64) -> Seen {
        if row >= self.rows {
            self.beyond += 1;
            return Seen::Beyond;
        }
        let word = &mut self.words[(row / 64) as usize];
        let bit = 1u64 << (row % 64);
        if *word & bit != 0 {
            self.duplicates += 1;
            return Seen::Duplicate;
        }
        *word |= bit;
        self.seen += 1;
        Seen::New
    }

    /// Number of rows of the feed.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Number of different rows that have been seen.
    pub fn seen(&self) -> u64 {
        self.seen
    }

    /// Number of times that a row was seen again.
    pub fn duplicates(&self) -> u64 {
        self.duplicates
    }

    /// Number of times that a row number beyond the feed was seen.
    pub fn beyond(&self) -> u64 {
        self.beyond
    }

    /// Number of rows that have not been seen.
    pub fn lost_count(&self) -> u64 {
        self.rows - self.seen
    }

    /// The rows that have not been seen, ascending.
    pub fn lost(&self) -> impl Iterator<Item = u64> {
        let rows = self.rows;
        (0u64..).zip(&self.words).flat_map(move |(index, word)| {
            let first = index * 64;
            let inside = (rows - first).min(64);
            Bits(!word & u64::MAX >> (64 - inside)).map(move |bit| first + bit)
        })
    }
}

/// The positions of the set bits of a word, ascending.
struct Bits(u64);

impl Iterator for Bits {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        if self.0 == 0 {
            return None;
        }
        let bit = u64::from(self.0.trailing_zeros());
        self.0 &= self.0 - 1;
        Some(bit)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn rows_are_new_then_duplicate() {
        let mut set = RowSet::new(65).unwrap();
        assert_eq!(set.mark(64), Seen::New);
        assert_eq!(set.mark(64), Seen::Duplicate);
        assert_eq!(set.mark(65), Seen::Beyond);
        assert_eq!(set.mark(u64::MAX), Seen::Beyond);
        assert_eq!((set.seen(), set.duplicates(), set.beyond(), set.lost_count()), (1, 1, 2, 64));
        assert_eq!(set.lost().collect::<Vec<_>>(), (0..64).collect::<Vec<_>>());
    }

    #[test]
    fn empty_feed_has_no_lost_rows() {
        let mut set = RowSet::new(0).unwrap();
        assert_eq!((set.lost_count(), set.lost().next()), (0, None));
        assert_eq!(set.mark(0), Seen::Beyond);
    }

    #[test]
    fn too_many_rows_are_refused() {
        assert_eq!(RowSet::new(u64::MAX).err(), Some(RowSetError::TooMany { rows: u64::MAX }));
    }

    proptest! {
        #[test]
        fn set_agrees_with_btree_set(
            rows in 1u64..300,
            seen in prop::collection::vec(0u64..320, 0..400),
        ) {
            let mut set = RowSet::new(rows).unwrap();
            let mut model = BTreeSet::new();
            for row in &seen {
                let expected = match () {
                    () if *row >= rows => Seen::Beyond,
                    () if model.insert(*row) => Seen::New,
                    () => Seen::Duplicate,
                };
                prop_assert_eq!(set.mark(*row), expected);
            }
            let lost: Vec<u64> = (0..rows).filter(|row| !model.contains(row)).collect();
            prop_assert_eq!(set.lost_count(), lost.len() as u64);
            prop_assert_eq!(set.lost().collect::<Vec<_>>(), lost);
            let account = set.seen() + set.duplicates() + set.beyond();
            prop_assert_eq!(account, seen.len() as u64);
        }
    }
}
