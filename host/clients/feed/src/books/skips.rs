//! Which books have lost a change, because the user lets the feed skip malformed rows.

use zepto_abi::Kind;

use super::Entry;

/// The skipped rows that no later change of their books has shown yet.
#[derive(Default)]
pub(crate) struct Skips {
    /// The skipped rows whose symbol is known. Any other may belong to every book.
    attributed: u64,
    by_symbol: Vec<OfSymbol>,
}

#[derive(Clone, Copy, Default)]
struct OfSymbol {
    has_lost_row: bool,
    /// The skipped rows without a symbol before its last change.
    unattributed: u64,
}

impl Skips {
    /// Takes a skipped row of a symbol.
    pub(crate) fn attribute(&mut self, symbol: u32) {
        self.attributed += 1;
        self.of(symbol).has_lost_row = true;
    }

    /// Takes an entry, after so many skipped rows. Returns whether it follows a gap in its book.
    #[inline]
    pub(crate) fn precede(&mut self, entry: &Entry, skipped: u64) -> bool {
        if skipped == 0 || entry.row.kind == Kind::TRADE {
            return false;
        }
        let unattributed = skipped.saturating_sub(self.attributed);
        let now = OfSymbol { has_lost_row: false, unattributed };
        let before = core::mem::replace(self.of(entry.row.symbol), now);
        // Garbage before a file's first snapshots must not spoil them all.
        let may_have_lost_row = before.unattributed < unattributed && !entry.is_snapshot;
        entry.row.kind != Kind::CLEAR && (before.has_lost_row || may_have_lost_row)
    }

    fn of(&mut self, symbol: u32) -> &mut OfSymbol {
        let len = self.by_symbol.len().max(symbol as usize + 1);
        self.by_symbol.resize(len, OfSymbol::default());
        &mut self.by_symbol[symbol as usize]
    }
}
