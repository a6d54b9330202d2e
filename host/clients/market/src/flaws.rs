//! What may be wrong with the books behind an answer.

/// The reasons not to trust a book, or some quotes of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Flaws {
    /// The stored ticks lack the beginning of the book, or a deleted part of it.
    pub lacks_beginning: bool,
    /// The source has lost changes, and has not begun the book again since.
    pub has_gap: bool,
    /// The book has ticks with and without venues, so it may count one market twice.
    pub mixes_sources: bool,
    /// The first time at which a feed has found the prices of two sources in the book.
    pub mixed_ns: Option<u64>,
    /// The first time at which a venue's bid was above its own ask.
    pub crossed_ns: Option<u64>,
}

/// Those of the [`Flaws`] that follow from a book's ticks, but not from its prices. A join copies
/// them for each time, so they are kept small.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct History {
    pub lacks_beginning: bool,
    pub has_gap: bool,
    pub mixes_sources: bool,
}

impl From<History> for Flaws {
    #[inline]
    fn from(History { lacks_beginning, has_gap, mixes_sources }: History) -> Self {
        Self { lacks_beginning, has_gap, mixes_sources, mixed_ns: None, crossed_ns: None }
    }
}

impl Flaws {
    /// Whether no change of the book is known to be missing.
    #[inline]
    pub fn has_beginning(&self) -> bool {
        !self.lacks_beginning && !self.has_gap
    }

    /// Whether the book is that of one market, with all its changes. It may be crossed, as in an
    /// auction.
    #[inline]
    pub fn is_sound(&self) -> bool {
        self.has_beginning() && !self.mixes_sources && self.mixed_ns.is_none()
    }

    /// Adds the flaws of a later book.
    #[inline]
    pub fn merge(&mut self, later: Self) {
        self.lacks_beginning |= later.lacks_beginning;
        self.has_gap |= later.has_gap;
        self.mixes_sources |= later.mixes_sources;
        self.mixed_ns = self.mixed_ns.or(later.mixed_ns);
        self.crossed_ns = self.crossed_ns.or(later.crossed_ns);
    }

    /// A sentence for each flaw. `show_time` writes a time in nanoseconds since 1970.
    pub fn warnings(&self, show_time: impl Fn(u64) -> String) -> Vec<String> {
        let texts = [
            self.lacks_beginning.then_some(
                "the stored ticks lack the beginning of the book, or a deleted part of it, so \
                 prices that have not changed since may be missing or outdated",
            ),
            self.has_gap.then_some(
                "the source has lost changes of the book, or its feed has skipped or misplaced some, \
                 so prices may be missing or outdated until its next snapshot",
            ),
            self.mixes_sources.then_some(
                "the book has ticks with and without a venue, so it may count one market twice; \
                 choose a venue, or give each source its own symbol",
            ),
        ];
        let mixed = self.mixed_ns.map(|time_ns| {
            format!(
                "a feed has mixed the quotes of two sources from {} on, so the book may have prices \
                 of both; replace them with a file that covers both",
                show_time(time_ns)
            )
        });
        let crossed = self.crossed_ns.map(|time_ns| {
            format!(
                "the book is crossed at {}: a bid is above the ask of the same source; outside an \
                 auction, changes are missing",
                show_time(time_ns)
            )
        });
        texts.into_iter().flatten().map(str::to_owned).chain(mixed).chain(crossed).collect()
    }
}
