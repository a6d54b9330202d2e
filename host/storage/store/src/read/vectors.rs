//! The sums of a scan with AVX-512 or AVX2, whichever the processor has, and a way for other
//! loops to use AVX2.
//!
//! One loop without branches is compiled for both. Vectors multiply only 32 by 32 bits, so price
//! and size are split in two, and the four products are summed apart. That is exact for prices
//! within about 9 million units and sizes below half of that. The loop checks this afterwards, and
//! leaves other numbers to the loops in `sums`.

use core::hint::select_unpredictable;

use zepto_core::limits::SEGMENT_ROWS_MAX;

use crate::query::KindSet;
use crate::read::sums::{Numbers, Sums, count_where};

/// Rows from which vectors are faster.
const ROWS_MIN: usize = 32;
/// Vectors read all rows, so they are faster only if one in so many matches.
const SPARSE: usize = 16;
/// Bits of each half of a number. The products of all rows of a segment add up within 64 bits.
const HALF_BITS: u32 = (u64::BITS - SEGMENT_ROWS_MAX.ilog2()) / 2;
/// Prices are from `-OFFSET` to below `OFFSET`. With it added, they have two halves and no sign.
const OFFSET: i64 = 1 << (2 * HALF_BITS - 1);

/// The sums over the rows of some kinds. `None` if another loop is faster, or the only exact one.
#[inline]
pub(crate) fn sums(numbers: Numbers<'_>, kinds: &KindSet) -> Option<Sums> {
    // Prices change slowly, so the first one tells whether an attempt is worth it.
    if numbers.prices.len() < ROWS_MIN || !has_two_halves(numbers.prices[0]) {
        return None;
    }
    let (first, last) = kinds.consecutive()?;
    versions().next()?(numbers, first, last)
}

/// [`in_halves`], compiled for some instructions.
type Version = fn(Numbers<'_>, u8, u8) -> Option<Sums>;

/// The versions that this processor can run, the fastest first.
#[cfg(target_arch = "x86_64")]
fn versions() -> impl Iterator<Item = Version> {
    #[target_feature(enable = "avx512f,avx512bw,avx512dq,avx512vl")]
    fn avx512(numbers: Numbers<'_>, first: u8, last: u8) -> Option<Sums> {
        in_halves(numbers, first, last)
    }
    #[target_feature(enable = "avx2")]
    fn avx2(numbers: Numbers<'_>, first: u8, last: u8) -> Option<Sums> {
        in_halves(numbers, first, last)
    }
    // The first processors with AVX-512 slow down the whole core when they use it, and the ticks
    // with it. They lack IFMA.
    let has_avx512 = is_x86_feature_detected!("avx512ifma")
        && is_x86_feature_detected!("avx512f")
        && is_x86_feature_detected!("avx512bw")
        && is_x86_feature_detected!("avx512dq")
        && is_x86_feature_detected!("avx512vl");
    // SAFETY: it is returned only if the processor has these instructions.
    let wide: Version = |numbers, first, last| unsafe { avx512(numbers, first, last) };
    // SAFETY: as above.
    let narrow: Version = |numbers, first, last| unsafe { avx2(numbers, first, last) };
    let narrow = is_x86_feature_detected!("avx2").then_some(narrow);
    has_avx512.then_some(wide).into_iter().chain(narrow)
}

#[cfg(not(target_arch = "x86_64"))]
fn versions() -> impl Iterator<Item = Version> {
    core::iter::empty()
}

/// Runs code with the instructions that processors have had since 2015, if this one has them. That
/// reaches only what is inlined, so mark the closure and all that it calls `#[inline(always)]`.
#[inline(always)]
pub fn with_modern_cpu<T>(code: impl FnOnce() -> T) -> T {
    #[cfg(target_arch = "x86_64")]
    {
        #[target_feature(enable = "avx2,bmi1,bmi2,lzcnt")]
        fn run<T>(code: impl FnOnce() -> T) -> T {
            code()
        }
        if is_x86_feature_detected!("avx2")
            && is_x86_feature_detected!("bmi1")
            && is_x86_feature_detected!("bmi2")
            && is_x86_feature_detected!("lzcnt")
        {
            // SAFETY: the processor has these instructions.
            return unsafe { run(code) };
        }
    }
    code()
}

fn has_two_halves(price: i64) -> bool {
    (-OFFSET..OFFSET).contains(&price)
}

/// The sums over the rows whose kinds are from `first` to `last`.
#[inline(always)]
fn in_halves(numbers: Numbers<'_>, first: u8, last: u8) -> Option<Sums> {
    let Numbers { kinds, prices, sizes } = numbers;
    let keep = |kind: u8| kind.wrapping_sub(first) <= last.wrapping_sub(first);
    let count = count_where(kinds, keep);
    if count * SPARSE < kinds.len() {
        return (count == 0).then_some(Sums::EMPTY);
    }
    let halves = |number: u64| [number % (1 << HALF_BITS), u64::from((number >> HALF_BITS) as u32)];
    let mut sums = Sums { count: count as u64, ..Sums::EMPTY };
    let mut products = [0u64; 4];
    for ((kind, price), size) in kinds.iter().zip(prices).zip(sizes) {
        let size = select_unpredictable(keep(*kind), *size, 0);
        sums.add_without_notional::<true>(*price, size);
        let [a, b] = halves(price.wrapping_add(OFFSET) as u64);
        let [c, d] = halves(size);
        let [ac, ad, bc, bd] = &mut products;
        *ac = ac.wrapping_add(a * c);
        *ad = ad.wrapping_add(a * d);
        *bc = bc.wrapping_add(b * c);
        *bd = bd.wrapping_add(b * d);
    }
    if sums.size_bits == 0 {
        return Some(sums);
    }
    if !(sums.is_exact() && has_two_halves(sums.high) && has_two_halves(sums.low)) {
        return None;
    }
    let [ac, ad, bc, bd] = products.map(i128::from);
    let with_offset = ac + ((ad + bc) << HALF_BITS) + (bd << (2 * HALF_BITS));
    Some(Sums { notional: with_offset - i128::from(sums.size) * i128::from(OFFSET), ..sums })
}

const _: () = assert!(Sums::SIZE_BITS_MAX <= 2 * HALF_BITS);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::{Aggregate, Edge};
    use zepto_core::hash::mix;

    const SIZE_MAX: u64 = (1 << Sums::SIZE_BITS_MAX) - 1;

    /// Checks that every version is exact, and gives an answer if and only if it should.
    fn check(rows: &[(u8, i64, u64)], first: u8, last: u8) {
        let (kinds, prices, sizes): (Vec<_>, Vec<_>, Vec<_>) = rows.iter().copied().collect();
        let mut plain = Aggregate::default();
        let mut fits = true;
        for (_, price, size) in rows.iter().filter(|row| (first..=last).contains(&row.0)) {
            plain.add(Edge { time_ns: 0, sequence: 0, price: *price }, *size);
            fits &= *size == 0 || (*size <= SIZE_MAX && has_two_halves(*price));
        }
        let is_sparse = plain.count > 0 && plain.count as usize * SPARSE < rows.len();
        let expected = (fits && !is_sparse).then(|| {
            let high = plain.high.unwrap_or(i64::MIN);
            let low = plain.low.unwrap_or(i64::MAX);
            (plain.count, plain.size, plain.notional, high, low)
        });
        for version in versions() {
            let numbers = Numbers { kinds: &kinds, prices: &prices, sizes: &sizes };
            let found = version(numbers, first, last);
            let found = found.map(|s| (s.count, s.size.into(), s.notional, s.high, s.low));
            assert_eq!(found, expected, "kinds {first} to {last} of {rows:?}");
        }
    }

    const PRICES: [i64; 8] = [i64::MIN, -OFFSET - 1, -OFFSET, -1, 0, OFFSET - 1, OFFSET, i64::MAX];
    const SIZES: [u64; 6] = [0, 1, (1 << HALF_BITS) - 1, SIZE_MAX, SIZE_MAX + 1, u64::MAX];

    #[test]
    fn full_segments_of_extremes_are_exact() {
        for price in PRICES {
            SIZES.iter().for_each(|size| check(&[(1, price, *size); SEGMENT_ROWS_MAX], 1, 1));
        }
    }

    #[test]
    fn random_rows_are_exact() {
        for seed in 0..2_000u64 {
            let mut state = seed << 32;
            let mut draw = || {
                state += 1;
                mix(state)
            };
            let price_shift = 10 + draw() % 54;
            let size_shift = 12 + draw() % 52;
            let len = 1 + draw() as usize % SEGMENT_ROWS_MAX;
            let kinds = 1 + draw() % 24;
            let row = |_| {
                let size = if draw() % 8 == 0 { 0 } else { draw() >> size_shift };
                ((draw() % kinds) as u8, draw() as i64 >> price_shift, size)
            };
            let mut rows: Vec<_> = (0..len).map(row).collect();
            if seed % 2 == 0 {
                let row = &mut rows[draw() as usize % len];
                row.1 = PRICES[draw() as usize % 8];
                row.2 = SIZES[draw() as usize % 6];
            }
            let (first, last) = [(1, 1), (2, 3), (0, u8::MAX)][seed as usize % 3];
            check(&rows, first, last);
        }
    }
}
