//! Pairs the ticks of an input with stored ones. Equal ticks are legitimate, so each stored tick
//! stands for at most one row. Both sides are sorted in temporary files.

use super::OverlapError;
use super::books::order_digest;
use super::sorter::{Sorted, Sorter};
use zepto_client::ClientError;
use zepto_client::market::{BookKind, Venue};
use zepto_core::Tick;
use zepto_core::hash::mix;
use zepto_market::Extras;

/// When two ticks count as the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Equality {
    /// All fields but the sequence are equal.
    Exact,
    /// Like `Exact`, but ignores the flags and the second user word, which earlier releases filled
    /// differently.
    Numbered,
    /// Symbol, time, kind, price and size are equal, what happens to an order, and the venue if
    /// both have one: two downloads may differ in all else. Equal ticks are paired first, and then
    /// those that differ only in the number of their row.
    Market,
}

/// The sort key of a tick: event time, digest of the fields that [`Equality::Market`] compares,
/// digest of the other fields, first user word, and row number.
type Key = [u64; 5];
/// With [`Equality::Market`], these bits of a key's third word are the code of the tick's venue,
/// followed by [`IS_RESTATED`].
const EXTRAS_BITS: u64 = 0xffff;
/// The tick changes an order, and the next row restates that.
const IS_RESTATED: u64 = 1;

fn digest(words: &[u64]) -> u64 {
    words.iter().fold(0, |state, word| mix(state ^ word))
}

/// A digest of what [`Equality::Market`] compares.
pub(crate) fn market_digest(tick: &Tick) -> u64 {
    let series = u64::from(tick.symbol) << 32 | u64::from(tick.table) << 8 | u64::from(tick.kind);
    let market = digest(&[series, tick.event_time_ns, tick.price.cast_unsigned(), tick.size]);
    if !zepto_rows::is_of_row(tick) {
        return market;
    }
    // Every word of a row's tick is a value.
    digest(&[market, tick.flags.into(), tick.receive_time_ns, tick.user[0], tick.user[1]])
}

impl Equality {
    pub(super) fn key(self, tick: &Tick, row: u64) -> Key {
        let rest = match self {
            Self::Numbered => tick.receive_time_ns,
            _ => digest(&[tick.flags.into(), tick.receive_time_ns, tick.user[1]]),
        };
        let market = market_digest(tick);
        if zepto_rows::is_of_row(tick) {
            return [tick.event_time_ns, market, 0, 0, row];
        }
        if self != Self::Market {
            return [tick.event_time_ns, market, rest, tick.user[0], row];
        }
        let Extras { venue, is_restated, .. } = Extras::of(tick);
        let is_restated = is_restated && BookKind::of(tick) == Some(BookKind::Orders);
        let extras = u64::from(Venue::code(venue)) << 1 | u64::from(is_restated);
        let market = market ^ order_digest(tick);
        [tick.event_time_ns, market, rest & !EXTRAS_BITS | extras, tick.user[0], row]
    }

    /// The rows of the input that no stored tick stands for.
    pub(super) fn missing(
        self,
        mut sides: Sides,
        check: impl Fn() -> Result<(), ClientError>,
    ) -> Result<Sorted<1>, OverlapError> {
        // Restatements whose first tick is stored as one that changes the book, as an earlier
        // release has stored it. They would cancel an order twice.
        let mut needless = Sorter::default();
        let is_equal = |key: &Key, other: &Key| key[..4] == other[..4];
        let sides = if self == Self::Market {
            for kept in [u64::MAX, EXTRAS_BITS] {
                sides = sides.unpaired(kept, is_equal, |_, _| Ok(()), &check)?;
            }
            let note = |&[_, _, extras, _, row]: &Key, stored: &Key| {
                if extras & !stored[2] & IS_RESTATED != 0 {
                    needless.push([row + 1])
                } else {
                    Ok(())
                }
            };
            sides.unpaired(0, may_have_one_venue, note, &check)?
        } else {
            sides.unpaired(0, is_equal, |_, _| Ok(()), &check)?
        };
        let mut unpaired = sides.input.finish()?;
        let mut rows = Sorter::default();
        while let Some([.., row]) = unpaired.pop()? {
            rows.push([row])?;
        }
        without(rows.finish()?, needless.finish()?)
    }
}

/// Whether two keys that have only their extras left are of the same venue, or one has none.
fn may_have_one_venue(key: &Key, other: &Key) -> bool {
    let [venue, other_venue] = [key, other].map(|key| key[2] >> 1);
    key[..2] == other[..2] && (venue == other_venue || venue == 0 || other_venue == 0)
}

fn without(mut rows: Sorted<1>, mut others: Sorted<1>) -> Result<Sorted<1>, OverlapError> {
    let mut next = others.pop()?;
    if next.is_none() {
        return Ok(rows);
    }
    let mut left = Sorter::default();
    while let Some(row) = rows.pop()? {
        while next.is_some_and(|next| next < row) {
            next = others.pop()?;
        }
        if next != Some(row) {
            left.push(row)?;
        }
    }
    Ok(left.finish()?)
}

/// The keys of both sides of a comparison.
#[derive(Default)]
pub(super) struct Sides {
    pub input: Sorter<5>,
    pub stored: Sorter<5>,
}

impl Sides {
    /// Removes the pairs of an input's key and a stored one that `pair`, the earliest rows first,
    /// and tells `paired` of each. The remaining keys lose their first user word, and keep only the
    /// bits `kept` of their third word, so that the next round compares less strictly.
    fn unpaired(
        self,
        kept: u64,
        pair: impl Fn(&Key, &Key) -> bool,
        mut paired: impl FnMut(&Key, &Key) -> std::io::Result<()>,
        check: impl Fn() -> Result<(), ClientError>,
    ) -> Result<Self, OverlapError> {
        let coarse = |[time, market, rest, _, row]: Key| [time, market, rest & kept, 0, row];
        let mut input = self.input.finish()?;
        let mut stored = self.stored.finish()?;
        let mut left = Self::default();
        while let Some(key) = input.pop()? {
            check()?;
            let pairs = |other: &Key| pair(&key, other);
            while let Some(other) = stored.pop_if(|other| other[..4] < key[..4] && !pairs(other))? {
                left.stored.push(coarse(other))?;
            }
            match stored.pop_if(pairs)? {
                Some(other) => paired(&key, &other)?,
                None => left.input.push(coarse(key))?,
            }
        }
        while let Some(other) = stored.pop()? {
            left.stored.push(coarse(other))?;
        }
        Ok(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ticks with so few values that many are equal.
    fn ticks(seed: u64) -> Vec<Tick> {
        let tick = |row: u64| {
            let [time, size, word, number] =
                [1u64, 2, 3, 4].map(|n| mix(seed << 32 | row << 3 | n));
            Tick {
                event_time_ns: time % 40,
                size: size % 3,
                user: [number % 2, word % 3],
                ..Tick::default()
            }
        };
        (0..mix(seed) % 1_000).map(tick).collect()
    }

    #[test]
    fn order_that_an_earlier_release_has_stored_is_not_restated() {
        use zepto_client::market::word::{self, mark};
        let tick = |event_time_ns, mark, extras: Extras| Tick {
            event_time_ns,
            user: [extras.word(0), word::of(mark, b'B', 7)],
            ..Tick::default()
        };
        let new = Extras { venue: Venue::numbered(2), ..Extras::default() };
        let restated = Extras { is_restated: true, ..new };
        let rows = [tick(3, mark::CANCEL, restated), tick(5, mark::CANCEL_AGAIN, new)];
        let missing = |stored: Extras| {
            let mut sides = Sides::default();
            for (row, tick) in (0..).zip(&rows) {
                sides.input.push(Equality::Market.key(tick, row)).unwrap();
            }
            sides.stored.push(Equality::Market.key(&tick(3, mark::CANCEL, stored), 0)).unwrap();
            let mut missing = Equality::Market.missing(sides, || Ok(())).unwrap();
            Vec::from_iter(core::iter::from_fn(|| missing.pop().unwrap()).flatten())
        };
        assert_eq!(missing(Extras::default()), [0u64; 0]);
        assert_eq!(missing(restated), [1]);
        assert_eq!(missing(Extras { venue: Venue::numbered(3), ..new }), [0, 1]);
    }

    #[test]
    fn each_stored_tick_stands_for_one_row() {
        for (seed, equality) in (0..60).zip([Equality::Exact, Equality::Market].into_iter().cycle())
        {
            let mut rows: Vec<(u64, Tick)> = (0..).zip(ticks(seed)).collect();
            let mut stored = ticks(seed + 100);
            let mut sides = Sides::default();
            rows.iter().for_each(|(row, tick)| sides.input.push(equality.key(tick, *row)).unwrap());
            stored.iter().for_each(|tick| sides.stored.push(equality.key(tick, 0)).unwrap());
            // The user words from this one on are compared.
            for from in if equality == Equality::Exact { 0..1 } else { 0..3 } {
                let values = |it: &Tick| (it.event_time_ns, it.size, it.user[from..].to_vec());
                rows.retain(|(_, tick)| {
                    let equal = stored.iter().position(|other| values(other) == values(tick));
                    equal.map(|at| stored.swap_remove(at)).is_none()
                });
            }
            let mut missing = equality.missing(sides, || Ok(())).unwrap();
            let found = core::iter::from_fn(|| missing.pop().unwrap());
            assert!(found.eq(rows.iter().map(|(row, _)| [*row])), "seed {seed}");
        }
    }

    #[test]
    fn of_two_equal_trades_the_one_whose_number_is_not_stored_is_missing() {
        let mut sides = Sides::default();
        let twin = |number| Tick { user: [number, 0], ..Tick::default() };
        (0..2).for_each(|row| sides.input.push(Equality::Market.key(&twin(row), row)).unwrap());
        sides.stored.push(Equality::Market.key(&twin(1), 0)).unwrap();
        let mut missing = Equality::Market.missing(sides, || Ok(())).unwrap();
        assert_eq!([missing.pop().unwrap(), missing.pop().unwrap()], [Some([0]), None]);
    }
}
