//! Bars as plain words, in which they travel and wait for their reader.
//!
//! An answer about a whole market has hundreds of thousands of bars, and most of them have a single
//! trade. Such a bar takes five words, any other fifteen, and both are copied without encoding.

use serde::{Deserialize, Serialize};

use crate::query::{Aggregate, Bar, Bars, Edge};
use crate::read::block::column;

/// The bits of a shape that say which of the optional figures a bar has.
const FIRST: u8 = 1;
const LAST: u8 = 2;
const HIGH: u8 = 4;
const LOW: u8 = 8;
/// The shape of a bar that is one tick, which counts for everything.
const SINGLE: u8 = 16;

/// What a missing edge is stored as.
const NO_EDGE: Edge = Edge { time_ns: 0, sequence: 0, price: 0 };

/// [`Bars`] in less memory. Those from another process may be inconsistent until they are unpacked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedBars {
    /// The shape of each bar.
    #[serde(with = "column")]
    shapes: Vec<u8>,
    /// The words of one bar after another.
    #[serde(with = "column")]
    words: Vec<u64>,
    next_start_ns: Option<u64>,
}

impl PackedBars {
    /// Packs any bars without a loss.
    pub fn of(Bars { bars, next_start_ns }: &Bars) -> Self {
        let shapes = Vec::from_iter(bars.iter().map(|bar| shape_of(&bar.aggregate)));
        let mut words = Vec::with_capacity(words_of(&shapes));
        for (Bar { start_ns, aggregate: of }, shape) in bars.iter().zip(&shapes) {
            let first = of.first.unwrap_or(NO_EDGE);
            let price = first.price.cast_unsigned();
            words.extend([*start_ns, first.time_ns, first.sequence, price, of.size as u64]);
            if *shape != SINGLE {
                let last = of.last.unwrap_or(NO_EDGE);
                words.extend([
                    (of.size >> 64) as u64,
                    of.count,
                    of.notional as u64,
                    (of.notional >> 64) as u64,
                    of.notional_carry.cast_unsigned(),
                    last.time_ns,
                    last.sequence,
                    last.price.cast_unsigned(),
                    of.high.unwrap_or(0).cast_unsigned(),
                    of.low.unwrap_or(0).cast_unsigned(),
                ]);
            }
        }
        Self { shapes, words, next_start_ns: *next_start_ns }
    }

    /// The bars; `None` if the words do not fit the shapes.
    pub fn unpack(&self) -> Option<Bars> {
        if self.shapes.iter().any(|it| *it > SINGLE) || self.words.len() != words_of(&self.shapes) {
            return None;
        }
        let mut bars = Vec::with_capacity(self.shapes.len());
        let mut words = &self.words[..];
        for &shape in &self.shapes {
            let [start_ns, time_ns, sequence, price, size] = take(&mut words)?;
            let first = Edge { time_ns, sequence, price: price.cast_signed() };
            let aggregate = match shape {
                SINGLE => single(first, size),
                _ => whole(shape, first, size, take(&mut words)?),
            };
            bars.push(Bar { start_ns, aggregate });
        }
        Some(Bars { bars, next_start_ns: self.next_start_ns })
    }

    /// About the bytes on the wire, and no fewer.
    pub fn bytes(&self) -> usize {
        self.shapes.len() + size_of_val(&self.words[..]) + 32
    }
}

fn words_of(shapes: &[u8]) -> usize {
    shapes.iter().map(|shape| if *shape == SINGLE { 5 } else { 15 }).sum()
}

fn take<const N: usize>(words: &mut &[u64]) -> Option<[u64; N]> {
    let (first, rest) = words.split_first_chunk()?;
    *words = rest;
    Some(*first)
}

fn shape_of(of: &Aggregate) -> u8 {
    if of.count == 1 && of.first.is_some_and(|edge| *of == single(edge, of.size as u64)) {
        return SINGLE;
    }
    let bit = |has: bool, bit: u8| if has { bit } else { 0 };
    bit(of.first.is_some(), FIRST)
        | bit(of.last.is_some(), LAST)
        | bit(of.high.is_some(), HIGH)
        | bit(of.low.is_some(), LOW)
}

#[inline]
fn single(edge: Edge, size: u64) -> Aggregate {
    Aggregate {
        count: 1,
        size: size.into(),
        notional: i128::from(edge.price) * i128::from(size),
        notional_carry: 0,
        first: Some(edge),
        last: Some(edge),
        high: Some(edge.price),
        low: Some(edge.price),
    }
}

/// A bar of any other shape, from its first edge, the lower half of its size, and its other words.
#[inline]
fn whole(shape: u8, first: Edge, size: u64, words: [u64; 10]) -> Aggregate {
    let [upper_size, count, notional, upper_notional, carry, time_ns, sequence, price, high, low] =
        words;
    let joined = |lower: u64, upper: u64| u128::from(upper) << 64 | u128::from(lower);
    let has = |bit: u8| shape & bit != 0;
    Aggregate {
        count,
        size: joined(size, upper_size),
        notional: joined(notional, upper_notional).cast_signed(),
        notional_carry: carry.cast_signed(),
        first: has(FIRST).then_some(first),
        last: has(LAST).then_some(Edge { time_ns, sequence, price: price.cast_signed() }),
        high: has(HIGH).then_some(high.cast_signed()),
        low: has(LOW).then_some(low.cast_signed()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use zepto_core::counting::Eligibility;

    /// Bars of up to three ticks, with extreme numbers and all kinds of sale conditions.
    fn bars() -> impl Strategy<Value = Bars> {
        let size = prop_oneof![Just(0), Just(u64::MAX), any::<u64>()];
        let price = prop_oneof![Just(i64::MIN), Just(i64::MAX), any::<i64>()];
        let tick =
            (any::<[u64; 2]>(), price, size, prop::array::uniform3(prop::bool::weighted(0.8)));
        let bar =
            (any::<u64>(), prop::collection::vec(tick, 0..4)).prop_map(|(start_ns, ticks)| {
                let mut aggregate = Aggregate::default();
                for ([time_ns, sequence], price, size, [last, range, volume]) in ticks {
                    let edge = Edge { time_ns, sequence, price };
                    aggregate.add_eligible(edge, size, Eligibility { last, range, volume });
                }
                Bar { start_ns, aggregate }
            });
        (prop::collection::vec(bar, 1..20), any::<Option<u64>>())
            .prop_map(|(bars, next_start_ns)| Bars { bars, next_start_ns })
    }

    proptest! {
        #[test]
        fn bars_arrive_exactly(bars in bars()) {
            prop_assert_eq!(PackedBars::of(&bars).unpack(), Some(bars));
        }

        #[test]
        fn words_that_do_not_fit_their_shapes_are_refused(bars in bars(), shape in SINGLE + 1..) {
            let [mut short, mut long, mut unknown] = [(); 3].map(|()| PackedBars::of(&bars));
            short.words.pop();
            long.words.push(0);
            unknown.shapes[0] = shape;
            prop_assert_eq!([short, long, unknown].map(|it| it.unpack()), [None, None, None]);
        }
    }
}
