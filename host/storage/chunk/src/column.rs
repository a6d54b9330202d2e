//! One column of a chunk.
//!
//! Most values are the *usual* one, or differ from the value before by the usual step. A bitmap
//! marks the others. Their *deviations* are divided by their common divisor, and packed. All
//! arithmetic wraps.

use crate::interleaved;
use crate::packing::{Window, pack, unpack};
use core::hint::select_unpredictable;
use serde::{Deserialize, Serialize};
use zepto_core::limits::CHUNK_TICKS_MAX;
use zepto_store::with_modern_cpu;

/// About how many values are sampled to find the usual value or step.
const SAMPLES: usize = 16;

/// The flags in the low bits of [`Head::form`]. The higher bits are the number of deviations.
const HAS_STEPS: u16 = 1;
const IS_SIGNED: u16 = 2;
const FLAG_BITS: u32 = 2;

#[derive(Serialize, Deserialize)]
struct Head {
    form: u16,
    first: u64,
    usual: u64,
    divisor: u64,
}

type Numbers = [u64; CHUNK_TICKS_MAX];

/// The memory in which columns are encoded and decoded.
pub(crate) struct Codec {
    deviations: Numbers,
    codes: Numbers,
    bitmap: [u8; CHUNK_TICKS_MAX / 8],
    packed: [u8; CHUNK_TICKS_MAX / 8 * size_of::<Window>()],
}

impl Default for Codec {
    fn default() -> Self {
        Self { deviations: [0; _], codes: [0; _], bitmap: [0; _], packed: [0; _] }
    }
}

impl Codec {
    /// Appends a column of 1 to [`CHUNK_TICKS_MAX`] values: delta-encoded if `STEPS` is set, or as
    /// they are.
    pub fn encode<const STEPS: bool>(&mut self, values: &[u64], out: &mut Vec<u8>) -> Option<()> {
        with_modern_cpu(
            #[inline(always)]
            || self.write::<STEPS>(values, out),
        )
    }

    #[inline(always)]
    fn write<const STEPS: bool>(&mut self, values: &[u64], out: &mut Vec<u8>) -> Option<()> {
        let (&first, rest) = values.split_first()?;
        let (usual, is_unanimous) = vote::<STEPS>(values);
        let is_regular = is_unanimous && are_all::<STEPS>(values, usual);
        let count = if is_regular { 0 } else { self.find_deviations::<STEPS>(first, rest, usual) };
        let deviations = &self.deviations[..count];
        let is_signed = deviations.iter().fold(0, |bits, one| bits | one) >> 63 == 1;
        let divisor = if is_signed {
            divide::<true>(deviations, &mut self.codes)
        } else {
            divide::<false>(deviations, &mut self.codes)
        };
        let flags = u16::from(STEPS) * HAS_STEPS + u16::from(is_signed) * IS_SIGNED;
        let head = Head { form: (count as u16) << FLAG_BITS | flags, first, usual, divisor };
        out.extend_from_slice(postcard::to_slice(&head, &mut self.packed).ok()?);
        if (1..rest.len()).contains(&count) {
            out.extend_from_slice(&self.bitmap[..rest.len().div_ceil(8)]);
        }
        let codes = &mut self.codes[..count.next_multiple_of(8)];
        let mut length = 0;
        codes[count..].fill(0);
        for group in codes.as_chunks().0 {
            length += pack(group, self.packed[length..].first_chunk_mut()?);
        }
        out.extend_from_slice(&self.packed[..length]);
        Some(())
    }

    /// Fills the bitmap and the deviations without a branch on the values, and counts the latter.
    #[inline(always)]
    fn find_deviations<const STEPS: bool>(
        &mut self,
        first: u64,
        rest: &[u64],
        usual: u64,
    ) -> usize {
        let mut before = first;
        let mut count = 0;
        let mut mark = |marks: u8, value: &u64| {
            let deviation = term::<STEPS>(before, *value).wrapping_sub(usual);
            self.deviations[count % CHUNK_TICKS_MAX] = deviation;
            before = *value;
            count += usize::from(deviation != 0);
            (marks << 1) + u8::from(deviation != 0)
        };
        let (groups, last) = rest.as_chunks::<8>();
        for (marks, group) in self.bitmap.iter_mut().zip(groups) {
            *marks = group.iter().fold(0, &mut mark);
        }
        self.bitmap[groups.len()] = last.iter().fold(0, mark) << ((8 - last.len()) % 8);
        count
    }

    /// Fills `values` from the column at the start of `bytes`, and advances `bytes` past the
    /// column.
    pub fn decode(&mut self, bytes: &mut &[u8], values: &mut [u64]) -> Option<()> {
        match interleaved::take_period(bytes) {
            Some(period) => interleaved::decode(self, bytes, period, values),
            None => self.decode_plain(bytes, values),
        }
    }

    /// The same for a column that is not [`interleaved`].
    pub fn decode_plain(&mut self, bytes: &mut &[u8], values: &mut [u64]) -> Option<()> {
        with_modern_cpu(
            #[inline(always)]
            || self.read(bytes, values),
        )
    }

    #[inline(always)]
    fn read(&mut self, bytes: &mut &[u8], values: &mut [u64]) -> Option<()> {
        let (Head { form, first, usual, divisor }, after) =
            postcard::take_from_bytes(bytes).ok()?;
        let (head, rest) = values.split_first_mut()?;
        let count = usize::from(form >> FLAG_BITS);
        let has_steps = form & HAS_STEPS != 0;
        *bytes = after;
        *head = first;
        if count == 0 {
            let (mut value, step) = if has_steps { (first, usual) } else { (usual, 0) };
            rest.fill_with(|| {
                value = value.wrapping_add(step);
                value
            });
            return Some(());
        }
        let bitmap = match rest.len().checked_sub(count)? {
            0 => None,
            _ => Some(bytes.split_off(..rest.len().div_ceil(8))?),
        };
        let terms = &mut self.deviations[..count.next_multiple_of(8)];
        if form & IS_SIGNED != 0 {
            unpack_terms::<true>(bytes, divisor, usual, terms)?
        } else {
            unpack_terms::<false>(bytes, divisor, usual, terms)?
        }
        let terms = &self.deviations;
        let used = match (bitmap, has_steps) {
            (Some(bitmap), true) => spread::<true>(bitmap, terms, first, usual, rest),
            (Some(bitmap), false) => spread::<false>(bitmap, terms, first, usual, rest),
            (None, true) => {
                rest.iter_mut().zip(terms).fold(first, |before, (value, term)| {
                    *value = before.wrapping_add(*term);
                    *value
                });
                count
            }
            (None, false) => {
                rest.copy_from_slice(&terms[..count]);
                count
            }
        };
        (used == count).then_some(())
    }
}

/// The reverse of [`Codec::find_deviations`]: each mark takes the next term, and the other values
/// the usual one. Returns the number of marks.
#[inline(always)]
fn spread<const STEPS: bool>(
    bitmap: &[u8],
    terms: &Numbers,
    first: u64,
    usual: u64,
    rest: &mut [u64],
) -> usize {
    let mut before = first;
    let mut count = 0;
    let mut apply = |marks: u8, value: &mut u64| {
        let is_marked = marks >> 7 == 1;
        let term = select_unpredictable(is_marked, terms[count % CHUNK_TICKS_MAX], usual);
        count += usize::from(is_marked);
        before = if STEPS { before.wrapping_add(term) } else { term };
        *value = before;
        marks << 1
    };
    let (groups, last) = rest.as_chunks_mut::<8>();
    for (marks, group) in bitmap.iter().zip(&mut *groups) {
        group.iter_mut().fold(*marks, &mut apply);
    }
    last.iter_mut().fold(bitmap.get(groups.len()).copied().unwrap_or(0), apply);
    count
}

/// Takes a column of so many values from some bytes without decoding it. Returns whether it says
/// that all are zero.
pub(crate) fn skip(bytes: &mut &[u8], values: usize) -> Option<bool> {
    match interleaved::take_period(bytes) {
        Some(period) => interleaved::skip(bytes, period, values),
        None => skip_plain(bytes, values),
    }
}

/// The same for a column that is not [`interleaved`].
pub(crate) fn skip_plain(bytes: &mut &[u8], values: usize) -> Option<bool> {
    let (Head { form, first, usual, .. }, after) = postcard::take_from_bytes(bytes).ok()?;
    let count = usize::from(form >> FLAG_BITS);
    let rest = values.checked_sub(1)?;
    *bytes = after.get(if (1..rest).contains(&count) { rest.div_ceil(8) } else { 0 }..)?;
    (0..count.div_ceil(8)).try_for_each(|_| crate::packing::skip(bytes))?;
    Some((count, first, usual) == (0, 0, 0))
}

/// What is compared with the usual number.
#[inline(always)]
fn term<const STEPS: bool>(before: u64, value: u64) -> u64 {
    if STEPS { value.wrapping_sub(before) } else { value }
}

/// The term of at least half of some samples, or else zero; and whether all samples have it.
fn vote<const STEPS: bool>(values: &[u64]) -> (u64, bool) {
    let pairs = values.windows(2).step_by((values.len() / SAMPLES) | 1);
    let samples = pairs.map(|pair| term::<STEPS>(pair[0], pair[1]));
    let (leader, _) = samples.clone().fold((0, 0), |(leader, lead), sample| match lead {
        0 => (sample, 1),
        _ => (leader, if sample == leader { lead + 1 } else { lead - 1 }),
    });
    let all = samples.len();
    let votes = samples.filter(|sample| *sample == leader).count();
    (if 2 * votes >= all { leader } else { 0 }, votes == all)
}

#[inline(always)]
fn are_all<const STEPS: bool>(values: &[u64], usual: u64) -> bool {
    let terms = values.iter().zip(&values[1..]).map(|(a, b)| term::<STEPS>(*a, *b));
    terms.fold(0, |bits, term| bits | (term ^ usual)) == 0
}

/// Returns the greatest common divisor of some deviations, and writes the codes of the quotients:
/// 0, 1, 2 for 1, 2, 3, or if `SIGNED` for -1, 1, -2.
#[inline(always)]
fn divide<const SIGNED: bool>(deviations: &[u64], codes: &mut Numbers) -> u64 {
    let size = |deviation: u64| if SIGNED { (deviation as i64).unsigned_abs() } else { deviation };
    let mut divisor = deviations.first().map_or(1, |first| size(*first));
    'again: loop {
        // A multiple of the divisor gives its quotient, and any other number more than `most`.
        let twos = divisor.trailing_zeros();
        let most = u64::MAX / divisor;
        let inverse = inverse(divisor >> twos);
        for (deviation, code) in deviations.iter().zip(&mut *codes) {
            let quotient = size(*deviation).wrapping_mul(inverse).rotate_right(twos);
            if quotient > most {
                divisor = gcd(divisor, size(*deviation));
                continue 'again;
            }
            *code = if SIGNED { (quotient - 1) << 1 | !deviation >> 63 } else { quotient - 1 };
        }
        return divisor;
    }
}

/// Unpacks codes, reverses [`divide`], and adds the usual term.
#[inline(always)]
fn unpack_terms<const SIGNED: bool>(
    bytes: &mut &[u8],
    divisor: u64,
    usual: u64,
    all: &mut [u64],
) -> Option<()> {
    // With a copy, the position stays in a register.
    let mut rest = *bytes;
    for terms in all.as_chunks_mut::<8>().0 {
        for (term, code) in terms.iter_mut().zip(unpack(&mut rest)?) {
            let code = code.wrapping_add(1);
            let quotient = if SIGNED { code >> 1 ^ (code & 1).wrapping_neg() } else { code };
            *term = quotient.wrapping_mul(divisor).wrapping_add(usual);
        }
    }
    *bytes = rest;
    Some(())
}

/// The multiplicative inverse of `odd` modulo 2^64, by Newton's method. Each iteration doubles the
/// number of correct bits.
fn inverse(odd: u64) -> u64 {
    (0..5).fold(odd, |guess, _| guess.wrapping_mul(2u64.wrapping_sub(odd.wrapping_mul(guess))))
}

fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn round_trip<const STEPS: bool>(values: &[u64]) -> usize {
        let mut codec = Codec::default();
        let mut bytes = Vec::new();
        codec.encode::<STEPS>(values, &mut bytes).unwrap();
        let mut rest = &bytes[..];
        let mut back = vec![7; values.len()];
        Codec::default().decode(&mut rest, &mut back).unwrap();
        assert_eq!((&back[..], rest), (values, &[][..]));
        assert_eq!(codec.decode(&mut &bytes[..bytes.len() - 1], &mut back), None);
        bytes.len()
    }

    proptest! {
        #[test]
        fn any_values_come_back(
            draws in prop::collection::vec((any::<u64>(), 0..8u8), 1..=CHUNK_TICKS_MAX),
            (shift, share, base) in (0..64u32, 0..=8u8, any::<u64>()),
            factor in prop_oneof![Just(1), Just(1 << 63), Just(10_000_000), any::<u64>()],
        ) {
            let terms = draws.iter().map(|(it, lot)| if *lot < share { it >> shift } else { 1 });
            let mut values: Vec<u64> = terms.map(|it| it.wrapping_mul(factor)).collect();
            round_trip::<false>(&values);
            round_trip::<true>(&values);
            values.iter_mut().fold(base, |sum, it| { *it = it.wrapping_add(sum); *it });
            round_trip::<true>(&values);
        }
    }

    #[test]
    fn regular_values_take_no_room_and_a_tick_size_costs_nothing() {
        assert_eq!(round_trip::<true>(&Vec::from_iter(1..=1024)), 4);
        let prices = |step| Vec::from_iter((0..1024u64).map(|row| row * row % 31 * step));
        assert!(round_trip::<true>(&prices(250_000_000)) <= round_trip::<true>(&prices(1)) + 4);
    }
}
