//! Finds which ticks of an input are already stored. Equal ticks are legitimate, so each stored
//! tick matches at most one input tick. Both sides are sorted in temporary files.

use super::books::{BookKinds, Superseding, order_digest};
use super::checksums::Checksums;
use super::extent::Extent;
use super::sorter::{Sorted, Sorter};
use super::{Names, OverlapError, Passed, grown};
use crate::survey::despite_deletions;
use std::collections::BTreeMap;
use zepto_client::ClientError;
use zepto_client::blocking::Blocking;
use zepto_client::market::BookKind;
use zepto_client::query::Summary;
use zepto_client::scan::Selection;
use zepto_core::Tick;
use zepto_core::hash::mix;
use zepto_core::slot::{slot_of, tick_of};

/// When two ticks count as the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Equality {
    /// All fields but the sequence are equal.
    Exact,
    /// Like `Exact`, but ignores the flags and the second user word, which earlier releases filled
    /// differently.
    Numbered,
    /// Symbol, time, kind, price and size are equal, and what happens to an order: two downloads
    /// may differ in all else. Equal ticks are paired first, and then those that differ only in the
    /// number of their row.
    Market,
}

/// The sort key of a tick: event time, digest of the fields that [`Equality::Market`] compares,
/// digest of the other fields, first user word, and row number.
type Key = [u64; 5];

fn digest(words: &[u64]) -> u64 {
    words.iter().fold(0, |state, word| mix(state ^ word))
}

/// A digest of what [`Equality::Market`] compares.
pub(crate) fn market_digest(tick: &Tick) -> u64 {
    let series = u64::from(tick.symbol) << 32 | u64::from(tick.table) << 8 | u64::from(tick.kind);
    digest(&[series, tick.event_time_ns, tick.price.cast_unsigned(), tick.size])
}

impl Equality {
    fn key(self, tick: &Tick, row: u64) -> Key {
        let rest = match self {
            Self::Numbered => tick.receive_time_ns,
            _ => digest(&[tick.flags.into(), tick.receive_time_ns, tick.user[1]]),
        };
        let order = if self == Self::Market { order_digest(tick) } else { 0 };
        [tick.event_time_ns, market_digest(tick) ^ order, rest, tick.user[0], row]
    }

    /// The rows of the input that no stored tick stands for.
    fn missing(
        self,
        mut sides: Sides,
        check: impl Fn() -> Result<(), ClientError>,
    ) -> Result<Sorted<1>, OverlapError> {
        if self == Self::Market {
            sides = sides.unpaired(3, &check)?.unpaired(2, &check)?;
        }
        let mut unpaired = sides.unpaired(2, &check)?.input.finish()?;
        let mut rows = Sorter::default();
        while let Some([.., row]) = unpaired.pop()? {
            rows.push([row])?;
        }
        Ok(rows.finish()?)
    }
}

/// The keys of both sides of a comparison.
#[derive(Default)]
struct Sides {
    input: Sorter<5>,
    stored: Sorter<5>,
}

impl Sides {
    /// Removes pairs of equal keys, the earliest rows first. The remaining keys keep only their row
    /// and their first `kept` words, so that the next round compares less strictly.
    fn unpaired(
        self,
        kept: usize,
        check: impl Fn() -> Result<(), ClientError>,
    ) -> Result<Self, OverlapError> {
        let coarse = |mut key: Key| {
            key[kept..4].fill(0);
            key
        };
        let mut input = self.input.finish()?;
        let mut stored = self.stored.finish()?;
        let mut left = Self::default();
        while let Some(key) = input.pop()? {
            check()?;
            while let Some(other) = stored.pop_if(|other| other[..4] < key[..4])? {
                left.stored.push(coarse(other))?;
            }
            if stored.pop_if(|other| other[..4] == key[..4])?.is_none() {
                left.input.push(coarse(key))?;
            }
        }
        while let Some(other) = stored.pop()? {
            left.stored.push(coarse(other))?;
        }
        Ok(left)
    }
}

/// A comparison that takes the ticks of an input.
pub(crate) struct Comparison<'a> {
    pub cluster: Blocking<'a>,
    equality: Equality,
    /// If set, only stored ticks in buckets with differing checksums are compared.
    pub within: Option<&'a Checksums>,
    /// Whether a read is repeated after a deletion. The deleted ticks then count as missing, so the
    /// caller must learn of new deletions after each read.
    pub outlasts_deletions: bool,
    /// Set whenever stored time ranges were read.
    pub has_read: bool,
    /// By table and symbol index: the first and last stored event time, fetched before the input
    /// sent any tick of that symbol.
    bounds: Vec<Vec<Option<(u64, u64)>>>,
    passed_ns: Passed,
    /// The ticks that wait for the result, as slots, which sort by row.
    held: Sorter<8>,
    books: BookKinds,
    extent: Extent,
    sides: Sides,
}

impl<'a> Comparison<'a> {
    pub fn new(cluster: Blocking<'a>, equality: Equality) -> Self {
        Self {
            cluster,
            equality,
            within: None,
            outlasts_deletions: false,
            has_read: false,
            bounds: Vec::new(),
            passed_ns: Passed::default(),
            held: Sorter::default(),
            books: BookKinds::default(),
            extent: Extent::default(),
            sides: Sides::default(),
        }
    }

    /// Whether the event time of `tick` lies within the stored time range of its series.
    #[inline]
    pub fn may_have(&mut self, names: Names<'_>, tick: &Tick) -> Result<bool, OverlapError> {
        let bounds = grown(&mut self.bounds, tick.table.into());
        if bounds.len() <= tick.symbol as usize {
            let new = &names.texts[bounds.len()..];
            let stored = read(self.cluster, self.outlasts_deletions, || {
                Ok(summaries_of(self.cluster, tick.table, new)?)
            })?;
            self.has_read = true;
            bounds.extend(stored.map(|it| it.first_time_ns.zip(it.last_time_ns)));
        }
        let has = |(first_ns, last_ns)| (first_ns..=last_ns).contains(&tick.event_time_ns);
        Ok(bounds[tick.symbol as usize].is_some_and(has))
    }

    /// Whether a tick that was not held is earlier than the stored ones of its series.
    pub fn is_before_stored(&self, tick: &Tick) -> bool {
        let bounds = self.bounds[usize::from(tick.table)][tick.symbol as usize];
        bounds.is_some_and(|(first_ns, _)| tick.event_time_ns < first_ns)
    }

    /// Returns true and buffers `tick` until [`Self::finish`] if it may be stored already. False
    /// means that the tick is certainly missing, and may be sent now.
    #[inline]
    pub fn holds(&mut self, names: Names<'_>, tick: &Tick) -> Result<bool, OverlapError> {
        if !self.may_have(names, tick)? {
            return Ok(false);
        }
        self.extent.add(tick);
        self.held.push(slot_of(tick))?;
        self.books.add(tick);
        self.sides.input.push(self.equality.key(&names.resolve(tick), tick.sequence))?;
        Ok(true)
    }

    /// Notes a tick of the input that is known to be stored.
    pub fn pass(&mut self, tick: &Tick) {
        self.passed_ns.add(tick);
    }

    /// Calls `give` for each buffered tick in row order, with whether it is stored. Returns the
    /// number of unmatched stored ticks in the compared time range, counting only ticks later than
    /// those given to [`Self::pass`].
    pub fn finish(
        self,
        names: Names<'_>,
        mut give: impl FnMut(&Tick, bool) -> Result<(), OverlapError>,
    ) -> Result<u64, OverlapError> {
        let Self {
            cluster,
            equality,
            within,
            bounds,
            passed_ns,
            held,
            books,
            extent,
            mut sides,
            ..
        } = self;
        let indexes: BTreeMap<u32, usize> = names.ids.iter().copied().zip(0..).collect();
        let is_between = |tick: &Tick, index: usize| {
            let last_ns = bounds[usize::from(tick.table)][index].map(|(_, last_ns)| last_ns);
            passed_ns.0.get(index) < Some(&tick.event_time_ns)
                && Some(tick.event_time_ns) <= last_ns
        };
        let mut others = 0;
        read(cluster, self.outlasts_deletions, || {
            others = 0;
            sides.stored = Sorter::default();
            extent.scan(cluster, names.texts, |tick| {
                let is_of_other_book = BookKind::of(tick).is_some_and(|kind| books.excludes(kind));
                if is_of_other_book || within.is_some_and(|sums| !sums.differ_at(tick)) {
                    return Ok(());
                }
                others +=
                    u64::from(indexes.get(&tick.symbol).is_some_and(|at| is_between(tick, *at)));
                sides.stored.push(equality.key(tick, 0))
            })
        })?;
        let mut missing = equality.missing(sides, || cluster.check())?;
        let mut held = held.finish()?;
        let mut delayed = Superseding::default();
        while let Some(slot) = held.pop()? {
            cluster.check()?;
            let tick = tick_of(&slot);
            let is_stored = missing.pop_if(|[row]| *row == tick.sequence)?.is_none();
            others -= u64::from(is_stored && is_between(&tick, tick.symbol as usize));
            if equality == Equality::Exact {
                give(&tick, is_stored)?;
            } else if let Some((tick, is_stored)) = delayed.push(tick, is_stored) {
                give(&tick, is_stored)?;
            }
        }
        while let Some((tick, is_stored)) = delayed.pop() {
            give(&tick, is_stored)?;
        }
        Ok(others)
    }
}

fn read<T>(
    cluster: Blocking<'_>,
    outlasts_deletions: bool,
    mut once: impl FnMut() -> Result<T, OverlapError>,
) -> Result<T, OverlapError> {
    if outlasts_deletions {
        despite_deletions(cluster, OverlapError::is_of_scan, once)
    } else {
        once()
    }
}

/// What the cluster has of some symbols, in their order.
#[cold]
pub(super) fn summaries_of(
    cluster: Blocking<'_>,
    table: u16,
    names: &[String],
) -> Result<impl Iterator<Item = Summary>, ClientError> {
    let summaries = cluster.persist(async || {
        let selection = Selection { table, ..Selection::of(names.to_vec()) };
        cluster.client.uncounted_scan(None, selection).await?.summaries().await
    })?;
    let summaries = BTreeMap::from_iter(summaries);
    Ok(names.iter().map(move |name| summaries.get(name).cloned().unwrap_or_default()))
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
