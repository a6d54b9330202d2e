//! Sets of tick kinds.

use serde::{Deserialize, Serialize};
use zepto_abi::{Kind, Tick};

/// The first of the 64 kinds that the ticks of rows have.
pub const ROW_HEAD: u8 = 64;
/// The flag that tells the ticks of rows from others of these kinds.
pub const OF_ROW: u8 = 1 << 6;

/// Whether a tick belongs to a row. Its receive time and its user words are then values of fields.
#[inline]
pub fn is_of_row(tick: &Tick) -> bool {
    tick.kind & 0xc0 == ROW_HEAD && tick.flags & OF_ROW != 0
}

/// A set of tick kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KindSet([u64; 4]);

impl KindSet {
    /// No kind.
    pub const NONE: Self = Self([0; 4]);
    /// Every kind.
    pub const ALL: Self = Self([u64::MAX; 4]);
    /// Trades only: the default of vwap, ohlcv and last.
    pub const TRADES: Self = Self::of(Kind::TRADE);

    /// The set of one kind.
    pub const fn of(kind: u8) -> Self {
        let mut words = [0; 4];
        words[(kind >> 6) as usize] = 1 << (kind & 63);
        Self(words)
    }

    /// The set of the kinds whose bits are set: bit k of word k / 64 is kind k.
    pub const fn of_words(words: [u64; 4]) -> Self {
        Self(words)
    }

    /// The words that [`Self::of_words`] takes.
    pub const fn words(self) -> [u64; 4] {
        self.0
    }

    /// Whether two sets have a kind in common.
    pub fn intersects(self, other: Self) -> bool {
        self.0.iter().zip(other.0).any(|(a, b)| a & b != 0)
    }

    /// The union of two sets.
    pub const fn union(self, other: Self) -> Self {
        let a = self.0;
        let b = other.0;
        Self([a[0] | b[0], a[1] | b[1], a[2] | b[2], a[3] | b[3]])
    }

    /// The only kind in the set, if there is exactly one.
    pub fn single(&self) -> Option<u8> {
        self.consecutive().and_then(|(first, last)| (first == last).then_some(first))
    }

    /// The first and the last kind of the set, if it has all kinds between them.
    pub fn consecutive(&self) -> Option<(u8, u8)> {
        let count: u32 = self.0.iter().map(|word| word.count_ones()).sum();
        let low = self.0.iter().position(|word| *word != 0)?;
        let high = self.0.iter().rposition(|word| *word != 0)?;
        let first = low as u32 * 64 + self.0[low].trailing_zeros();
        let last = high as u32 * 64 + self.0[high].ilog2();
        (count == last - first + 1).then_some((first as u8, last as u8))
    }

    /// Whether a kind is in the set.
    #[inline]
    pub const fn contains(&self, kind: u8) -> bool {
        self.0[(kind >> 6) as usize] >> (kind & 63) & 1 == 1
    }
}
