//! A subscriber gets every selected tick from its cut on, or from the first one on: once, in order,
//! and with the sequence that the tick has for good. Where ticks are missing or come again, a gap
//! says so beforehand, and no gap comes without a cause.

use super::reading::{Selection, Stored, Taken, place};
use super::{Oracle, Verdict, ensure};
use std::collections::{BTreeMap, BTreeSet};
use zepto_client::subscriber::{Event, Gap, GapReason};
use zepto_core::hash::partition_of;
use zepto_core::{PartitionId, Tick};

const ORACLE: Oracle = Oracle::Subscriptions;

/// What a subscriber has got.
pub struct Delivered {
    number: usize,
    selection: Selection,
    taken: Taken,
    bits: u8,
    has_past: bool,
    is_caught_up: bool,
    interruption: Option<String>,
    partitions: BTreeMap<PartitionId, Received>,
}

/// What has come from a partition since it last began again.
#[derive(Default)]
struct Received {
    is_new: bool,
    /// In order of sequence.
    ticks: Vec<Tick>,
    /// Gaps by retention: the symbol if it was named, and the number of ticks before the gap.
    drops: BTreeSet<(Option<u32>, usize)>,
}

impl Received {
    /// Whether a gap has come between the ticks of its symbol before and after a missing one, which
    /// belongs at this place.
    fn has_gap(&self, symbol: u32, at: usize) -> bool {
        let is_own = |tick: &Tick| tick.symbol == symbol;
        let from = self.ticks[..at].iter().rposition(is_own).map_or(0, |before| before + 1);
        let to = self.ticks[at..].iter().position(is_own).map_or(usize::MAX, |after| at + after);
        let mut named = [None, Some(symbol)].into_iter();
        named.any(|named| self.drops.range((named, from)..=(named, to)).next().is_some())
    }
}

impl Delivered {
    /// A subscriber that begins with a cut, or with the past, among 2^`bits` partitions.
    pub fn new(
        number: usize,
        selection: Selection,
        taken: Taken,
        has_past: bool,
        bits: u8,
    ) -> Self {
        let partitions = match &selection.symbols {
            Some(symbols) => symbols.iter().map(|symbol| partition_of(0, *symbol, bits)).collect(),
            None => (0..1 << bits).map(PartitionId).collect::<Vec<_>>(),
        };
        let partitions = partitions.into_iter().map(|id| (id, Received::default())).collect();
        Self {
            number,
            selection,
            taken,
            bits,
            has_past,
            is_caught_up: false,
            interruption: None,
            partitions,
        }
    }

    /// Checks the next event.
    pub fn add(&mut self, event: &Event, ticks: &[Tick]) -> Verdict {
        let is_expected = match event {
            Event::Ticks => return ticks.iter().try_for_each(|tick| self.add_tick(tick)),
            Event::CaughtUp => self.has_past && !core::mem::replace(&mut self.is_caught_up, true),
            Event::Gap(gap) => self.add_gap(gap).is_some(),
            Event::Interrupted(why) => self.interruption.replace(why.clone()).is_none(),
            Event::Resumed => self.interruption.take().is_some(),
            _ => false,
        };
        ensure(ORACLE, is_expected, || format!("subscriber {} got {event:?}", self.number))
    }

    fn add_gap(&mut self, gap: &Gap) -> Option<()> {
        let received = self.partitions.get_mut(&PartitionId(gap.partition))?;
        match gap.reason {
            GapReason::Lost => *received = Received { is_new: true, ..Received::default() },
            GapReason::Dropped => drop(received.drops.insert((gap.symbol, received.ticks.len()))),
        }
        Some(())
    }

    fn add_tick(&mut self, tick: &Tick) -> Verdict {
        self.selection.check(ORACLE, tick)?;
        let number = self.number;
        let partition = partition_of(0, tick.symbol, self.bits);
        let received = self.partitions.entry(partition).or_default();
        let last = received.ticks.last().map_or(0, |last| last.sequence);
        ensure(ORACLE, last < tick.sequence, || {
            format!("subscriber {number} got {tick:?} after sequence {last} of {partition}")
        })?;
        let is_past = !received.is_new && tick.sequence < self.taken.end(partition).sequence;
        ensure(ORACLE, !is_past || self.has_past && !self.is_caught_up, || {
            format!("subscriber {number} is not in the past, and got {tick:?}")
        })?;
        received.ticks.push(*tick);
        Ok(())
    }

    /// Checks that the subscriber has all that is due.
    pub fn at_rest(&self, all: &[Stored]) -> Verdict {
        let number = self.number;
        for stored in all {
            let Some(received) = self.partitions.get(&stored.partition) else { continue };
            self.compare(received, stored)?;
        }
        ensure(ORACLE, self.has_past == self.is_caught_up, || {
            format!("subscriber {number} is not told that it has caught up")
        })?;
        ensure(ORACLE, self.interruption.is_none(), || {
            format!("subscriber {number} stays interrupted: {:?}", self.interruption)
        })
    }

    fn compare(&self, received: &Received, stored: &Stored) -> Verdict {
        let number = self.number;
        let partition = stored.partition;
        let end = self.taken.end(partition);
        ensure(ORACLE, received.is_new == (stored.base_epoch != end.life), || {
            let told = if received.is_new { "told" } else { "not told" };
            format!("subscriber {number} is {told} that partition {partition} has begun again")
        })?;
        ensure(ORACLE, stored.drops || received.drops.is_empty(), || {
            format!("subscriber {number} is told of retention in partition {partition}")
        })?;
        if !received.is_new {
            self.taken.check(stored)?;
        }
        received.ticks.iter().try_for_each(|tick| stored.check(ORACLE, tick))?;
        let from = if self.has_past || received.is_new { 0 } else { end.sequence };
        let due = stored.ticks.iter().filter(|tick| tick.sequence >= from);
        due.filter(|tick| self.selection.has(tick)).try_for_each(|tick| {
            let found = received.ticks.binary_search_by_key(&tick.sequence, |got| got.sequence);
            ensure(ORACLE, found.err().is_none_or(|at| received.has_gap(tick.symbol, at)), || {
                format!("subscriber {number} lacks {}", place(tick, stored))
            })
        })
    }
}
