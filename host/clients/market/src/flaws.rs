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
    /// The first time at which a venue's bid was above its own ask.
    pub crossed_ns: Option<u64>,
}

impl Flaws {
    /// Whether no change of the book is known to be missing.
    #[inline]
    pub fn has_beginning(&self) -> bool {
        !self.lacks_beginning && !self.has_gap
    }

    /// Adds the flaws of a later book.
    #[inline]
    pub fn merge(&mut self, later: Self) {
        self.lacks_beginning |= later.lacks_beginning;
        self.has_gap |= later.has_gap;
        self.mixes_sources |= later.mixes_sources;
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
                "the source has lost changes of the book, as its flags or sequence numbers show, \
                 so prices may be missing or outdated until its next snapshot",
            ),
            self.mixes_sources.then_some(
                "the book has ticks with and without a venue, so it may count one market twice; \
                 choose a venue, or give each source its own symbol",
            ),
        ];
        let crossed = self.crossed_ns.map(|time_ns| {
            format!(
                "the book is crossed at {}: a bid is above the ask of the same source; outside an \
                 auction, changes are missing",
                show_time(time_ns)
            )
        });
        texts.into_iter().flatten().map(str::to_owned).chain(crossed).collect()
    }
}
