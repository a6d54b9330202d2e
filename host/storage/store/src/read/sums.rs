//! Sums over rows of one segment, a row at a time.
//!
//! The loop avoids 128-bit multiplication by treating sizes as signed. It also collects the highest
//! and lowest price and the bits of all sizes, which prove afterwards that nothing has overflowed.

use core::hint::select_unpredictable;

use zepto_core::limits::SEGMENT_ROWS_MAX;

/// Bits by which a sum over the rows of one segment may be longer than its terms.
const ROWS_BITS: u32 = SEGMENT_ROWS_MAX.ilog2() + 1;
/// Rows of a chunk. In most chunks, either all rows match or none.
const CHUNK_ROWS: usize = 32;

/// The columns that sums need, of at most one segment.
#[derive(Clone, Copy)]
pub(crate) struct Numbers<'a> {
    pub(crate) kinds: &'a [u8],
    pub(crate) prices: &'a [i64],
    pub(crate) sizes: &'a [u64],
}

/// Number of matching rows, of at most one segment.
#[inline(always)]
pub(crate) fn count_where(kinds: &[u8], keep: impl Fn(u8) -> bool) -> usize {
    const { assert!(SEGMENT_ROWS_MAX <= u16::MAX as usize) };
    // The compiler puts more of these short counters in a vector.
    kinds.iter().fold(0u16, |count, kind| count.wrapping_add(u16::from(keep(*kind)))).into()
}

pub(crate) struct Sums {
    pub(crate) count: u64,
    pub(crate) size: u64,
    pub(crate) notional: i128,
    pub(crate) high: i64,
    pub(crate) low: i64,
    /// The bits that are set in any size.
    pub(crate) size_bits: u64,
}

impl Sums {
    pub(crate) const EMPTY: Self =
        Self { count: 0, size: 0, notional: 0, high: i64::MIN, low: i64::MAX, size_bits: 0 };
    /// Bits of the largest size whose sums are exact.
    pub(crate) const SIZE_BITS_MAX: u32 = 63 - ROWS_BITS;

    /// `None` if the numbers are so large that a sum might not fit. `ZEROS` means that a size may
    /// be 0.
    #[inline(always)]
    pub(crate) fn of<const ZEROS: bool>(
        numbers: Numbers<'_>,
        keep: impl Fn(u8) -> bool,
    ) -> Option<Self> {
        let mut sums = Self::EMPTY;
        let columns = numbers.prices.chunks(CHUNK_ROWS).zip(numbers.sizes.chunks(CHUNK_ROWS));
        for (kinds, (prices, sizes)) in numbers.kinds.chunks(CHUNK_ROWS).zip(columns) {
            let kept = count_where(kinds, &keep);
            sums.count += kept as u64;
            if kept == kinds.len() {
                prices.iter().zip(sizes).for_each(|(price, size)| sums.add::<ZEROS>(*price, *size));
            } else if kept > 0 {
                for ((kind, price), size) in kinds.iter().zip(prices).zip(sizes) {
                    if keep(*kind) {
                        sums.add::<ZEROS>(*price, *size);
                    }
                }
            }
        }
        sums.is_exact().then_some(sums)
    }

    /// Whether `size` and `notional` certainly had room.
    #[inline(always)]
    pub(crate) fn is_exact(&self) -> bool {
        // No price has more bits below its sign than the longer of these two; -x - 1 has as many
        // as x.
        let below_sign = |price: i64| (price ^ (price >> 63)) as u64;
        let price_len = 64 - (below_sign(self.high) | below_sign(self.low)).leading_zeros();
        let size_len = 64 - self.size_bits.leading_zeros();
        size_len <= Self::SIZE_BITS_MAX && price_len + size_len + ROWS_BITS < 127
    }

    #[inline(always)]
    fn add<const ZEROS: bool>(&mut self, price: i64, size: u64) {
        self.notional = self.notional.wrapping_add(i128::from(price) * i128::from(size as i64));
        self.add_without_notional::<ZEROS>(price, size);
    }

    #[inline(always)]
    pub(crate) fn add_without_notional<const ZEROS: bool>(&mut self, price: i64, size: u64) {
        self.size = self.size.wrapping_add(size);
        let has_price = !ZEROS || size != 0;
        self.high = self.high.max(select_unpredictable(has_price, price, i64::MIN));
        self.low = self.low.min(select_unpredictable(has_price, price, i64::MAX));
        self.size_bits |= size;
    }
}
