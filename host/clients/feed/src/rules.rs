//! The rules by which releases have turned a file into rows.
//!
//! A cluster knows a row by its place in the file. So a feed that a release has begun goes on with
//! the rules of that release, and what those produce must never change.

/// A set of rules. They are ordered by age.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Releases up to `b4bf8ba`. Rows lack ids, marks and some sides, and a trade precedes its
    /// quote.
    Unmarked,
    /// The release `a804c21`. Rows lack [extras](zepto_market::Extras), so a symbol has one book,
    /// which follows the event times.
    OneBook,
    /// The release `2f7e894d`. Of several levels it keeps the best prices unless asked for all, and
    /// its levels lack the numbers of their updates.
    BestOnly,
    /// This release.
    #[default]
    Current,
}

impl Rules {
    /// The [reading](Self::reading) of a feed whose levels have the numbers of their updates.
    pub(crate) const NUMBERED: u64 = 5;

    /// All rules, the newest first.
    pub(crate) const ALL: [Self; 4] =
        [Self::Current, Self::BestOnly, Self::OneBook, Self::Unmarked];

    /// As [`Feed::reading`](crate::Feed::reading). `has_levels` says whether rows come from deeper
    /// levels. The cluster keeps these numbers, so they stay the same in later versions.
    pub(crate) fn reading(self, has_levels: bool) -> u64 {
        match self {
            Self::Unmarked => 0,
            Self::OneBook => 1 + u64::from(has_levels),
            Self::BestOnly | Self::Current => 3 + u64::from(has_levels),
        }
    }

    /// Whether a feed with this reading has rows from deeper levels.
    pub(crate) fn has_levels(self, reading: u64) -> bool {
        reading != self.reading(false) && reading == self.reading(true)
    }
}
