//! A cut has every tick that was acknowledged before it, and none that was sent after it. A scan
//! returns exactly the selected ticks below its cut, those of a symbol together and in order.
//!
//! What a program has read is compared with what the owners have once the cluster is at rest.

use super::{Failure, Oracle, Verdict, ensure, name};
use crate::feeder::tick_of;
use std::collections::{BTreeMap, BTreeSet};
use zepto_client::scan::Cut;
use zepto_core::hash::partition_of;
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::End;

/// The ticks that a program wants.
#[derive(Clone, Debug)]
pub struct Selection {
    /// The symbols; `None` for all.
    pub symbols: Option<Vec<u32>>,
    /// The kinds.
    pub kinds: KindSet,
    /// The event times.
    pub times: TimeRange,
}

impl Selection {
    /// Every tick.
    pub const ALL: Self = Self { symbols: None, kinds: KindSet::ALL, times: TimeRange::ALL };

    /// Whether a tick is wanted.
    pub fn has(&self, tick: &Tick) -> bool {
        self.symbols.as_ref().is_none_or(|symbols| symbols.contains(&tick.symbol))
            && self.kinds.contains(tick.kind)
            && self.times.contains(tick.event_time_ns)
    }

    /// Checks that a tick which has arrived is wanted and unchanged.
    pub fn check(&self, oracle: Oracle, tick: &Tick) -> Verdict {
        let sent = Tick { sequence: tick.sequence, ..tick_of(tick.user[0], tick.symbol) };
        ensure(oracle, *tick == sent, || format!("{tick:?} was sent as {sent:?}"))?;
        ensure(oracle, self.has(tick), || format!("{tick:?} is not in {self:?}"))
    }
}

/// What the owner of a partition has at rest.
pub struct Stored {
    /// The partition.
    pub partition: PartitionId,
    /// Its base epoch.
    pub base_epoch: Epoch,
    /// Its ticks, by sequence.
    pub ticks: Vec<Tick>,
    /// Whether retention drops ticks.
    pub drops: bool,
    /// Whether `ticks` lacks none but the deleted ones.
    pub is_whole: bool,
    /// The ids of deleted ticks.
    pub deleted: BTreeSet<u64>,
}

impl Stored {
    /// Adds what retention has dropped. `sent` has the ids of the only producer, by symbol.
    pub fn restore(&mut self, sent: &BTreeMap<u32, Vec<u64>>, bits: u8) {
        let own =
            sent.iter().filter(|(symbol, _)| partition_of(0, **symbol, bits) == self.partition);
        let ids: BTreeMap<u64, u32> =
            own.flat_map(|(symbol, ids)| ids.iter().map(|id| (*id, *symbol))).collect();
        let tick = |(sequence, (id, symbol))| Tick { sequence, ..tick_of(id, symbol) };
        (self.ticks, self.is_whole) = ((1..).zip(ids).map(tick).collect(), true);
    }

    /// Checks that a tick which a program has got is stored, with the same sequence.
    pub fn check(&self, oracle: Oracle, tick: &Tick) -> Verdict {
        let found = self.ticks.binary_search_by_key(&tick.sequence, |stored| stored.sequence);
        let found = found.ok().map(|at| self.ticks[at].user[0]);
        let may_be_gone = !self.is_whole || self.deleted.contains(&tick.user[0]);
        ensure(oracle, found.map_or(may_be_gone, |id| id == tick.user[0]), || {
            format!("{} was read, but the owner has {:?} there", place(tick, self), found.map(name))
        })
    }
}

/// Names a tick and its place.
pub fn place(tick: &Tick, stored: &Stored) -> String {
    let Tick { symbol, sequence, .. } = tick;
    let partition = stored.partition;
    format!("{} (symbol {symbol}, sequence {sequence} in {partition})", name(tick.user[0]))
}

/// A cut, and what had happened when it was taken.
pub struct Taken {
    /// The cut.
    pub cut: Cut,
    /// The ticks that were acknowledged before it began.
    pub acknowledged: BTreeSet<u64>,
    /// By producer: the number of ticks that were sent when it was complete.
    pub sent: Vec<u64>,
}

impl Taken {
    /// The end of a partition.
    pub fn end(&self, partition: PartitionId) -> End {
        self.cut.ends[partition.0 as usize]
    }

    /// Checks the end of a partition that has not begun again since.
    pub fn check(&self, stored: &Stored) -> Verdict {
        let end = self.end(stored.partition).sequence;
        stored.ticks.iter().try_for_each(|tick| {
            let id = tick.user[0];
            let is_right = if tick.sequence < end {
                id & 0xFFFF_FFFF <= self.sent[(id >> 32) as usize - 1]
            } else {
                !self.acknowledged.contains(&id)
            };
            ensure(Oracle::Scans, is_right, || {
                format!("{} is on the wrong side of a cut at {end}", place(tick, stored))
            })
        })
    }
}

/// What a scan has returned.
pub struct Scanned {
    selection: Selection,
    taken: Taken,
    /// By partition and symbol.
    ticks: BTreeMap<(PartitionId, u32), Vec<Tick>>,
    last_symbol: Option<u32>,
}

impl Scanned {
    /// A scan at its beginning.
    pub fn new(selection: Selection, taken: Taken) -> Self {
        Self { selection, taken, ticks: BTreeMap::new(), last_symbol: None }
    }

    /// Checks the next tick, in a cluster with 2^`bits` partitions.
    pub fn add(&mut self, tick: Tick, bits: u8) -> Verdict {
        self.selection.check(Oracle::Scans, &tick)?;
        let end = self.taken.end(partition_of(0, tick.symbol, bits));
        ensure(Oracle::Scans, tick.sequence < end.sequence, || {
            format!("a scan has {tick:?}, which is beyond {end:?}")
        })?;
        let series = self.ticks.entry((end.partition, tick.symbol)).or_default();
        let is_together = self.last_symbol.replace(tick.symbol) == Some(tick.symbol);
        let order = |tick: &Tick| (tick.event_time_ns, tick.sequence);
        let follows = series.last().is_none_or(|last| is_together && order(last) < order(&tick));
        ensure(Oracle::Scans, follows, || format!("a scan has {tick:?} out of order"))?;
        series.push(tick);
        Ok(())
    }
}

/// Checks a complete scan in the partitions that have not begun again since.
pub fn check_scan(Scanned { selection, taken, ticks, .. }: &Scanned, all: &[Stored]) -> Verdict {
    for stored in all.iter().filter(|stored| stored.base_epoch == taken.end(stored.partition).life)
    {
        taken.check(stored)?;
        let own = ticks.range((stored.partition, 0)..=(stored.partition, u32::MAX));
        let own: Vec<&Tick> = own.flat_map(|(_, ticks)| ticks).collect();
        own.iter().try_for_each(|tick| stored.check(Oracle::Scans, tick))?;
        let read: BTreeSet<u64> = own.iter().map(|tick| tick.sequence).collect();
        let end = taken.end(stored.partition).sequence;
        let mut begun = BTreeSet::new();
        for tick in stored.ticks.iter().filter(|tick| tick.sequence < end && selection.has(tick)) {
            if read.contains(&tick.sequence) {
                begun.insert(tick.symbol);
                continue;
            }
            // Retention may drop the oldest ticks of a symbol before the scan gets there.
            ensure(Oracle::Scans, stored.drops && !begun.contains(&tick.symbol), || {
                format!("a scan below {end} lacks {}", place(tick, stored))
            })?;
        }
    }
    Ok(())
}

/// The failure of a program that does not get its cut or its pages.
pub fn unfinished(program: usize) -> Failure {
    Failure { oracle: Oracle::Liveness, message: format!("program {program} gets no answer") }
}
