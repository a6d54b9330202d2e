//! Which ticks a deletion is about.

use crate::hash::mix;
use crate::kinds::KindSet;
use core::ops::RangeInclusive;
use serde::{Deserialize, Serialize};
use zepto_abi::Tick;

/// Ticks by table, symbol, event time and kind; or a single tick.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Encoded", into = "Encoded")]
pub struct Selector {
    /// The table.
    pub table: u16,
    /// The ids of the symbols, in order; `None` for all.
    pub symbols: Option<Vec<u32>>,
    /// The first event time.
    pub first_ns: u64,
    /// The last event time, which is included.
    pub last_ns: u64,
    /// The kinds.
    pub kinds: KindSet,
    /// The only tick that is meant.
    pub single: Option<SingleTick>,
}

/// One tick. Copies know it by its sequence. Snapshots have none, so they know it by its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SingleTick {
    /// Its sequence in its partition.
    pub sequence: u64,
    /// A hash of the tick's values. The log stores it, so the hash function must never change.
    digest: u64,
}

impl SingleTick {
    fn of(tick: &Tick) -> Self {
        let values = [tick.price.cast_unsigned(), tick.size, tick.receive_time_ns];
        let values = values.into_iter().chain(tick.user);
        let digest = values.fold(mix(tick.flags.into()), |state, word| mix(state ^ word));
        Self { sequence: tick.sequence, digest }
    }

    /// Whether a tick of the same symbol, time and kind has the same other values.
    pub fn has_values_of(&self, tick: &Tick) -> bool {
        self.digest == Self::of(tick).digest
    }
}

impl Selector {
    /// The ticks of all kinds.
    pub fn new(table: u16, symbols: Option<Vec<u32>>, times: RangeInclusive<u64>) -> Self {
        let (first_ns, last_ns) = times.into_inner();
        Self { table, symbols, first_ns, last_ns, kinds: KindSet::ALL, single: None }
    }

    /// One stored tick, which has the cluster's id of its symbol.
    pub fn of_tick(tick: &Tick) -> Self {
        let times = tick.event_time_ns..=tick.event_time_ns;
        Self {
            kinds: KindSet::of(tick.kind),
            single: Some(SingleTick::of(tick)),
            ..Self::new(tick.table, Some(vec![tick.symbol]), times)
        }
    }

    /// Whether the selector is limited to some kinds or to one tick, which earlier versions cannot
    /// express.
    pub fn is_narrow(&self) -> bool {
        self.kinds != KindSet::ALL || self.single.is_some()
    }

    /// Whether ticks of a series may be selected.
    pub fn has_series(&self, table: u16, symbol: u32) -> bool {
        let is_named = |symbols: &Vec<u32>| symbols.binary_search(&symbol).is_ok();
        table == self.table && self.symbols.as_ref().is_none_or(is_named)
    }

    /// Whether series, time and kind of a tick are selected. [`Self::single`] may be another tick.
    pub fn covers(&self, tick: &Tick) -> bool {
        (self.first_ns..=self.last_ns).contains(&tick.event_time_ns)
            && self.kinds.contains(tick.kind)
            && self.has_series(tick.table, tick.symbol)
    }

    /// The ids of the symbols; empty for all.
    pub fn named(&self) -> &[u32] {
        self.symbols.as_deref().unwrap_or_default()
    }
}

/// A selector that is not narrow has the bytes of cluster version 11.
#[derive(Serialize, Deserialize)]
struct Encoded {
    table: u16,
    scope: Scope,
    first_ns: u64,
    last_ns: u64,
}

/// The first two variants are encoded as an `Option` is.
#[derive(Serialize, Deserialize)]
enum Scope {
    All,
    Named(Vec<u32>),
    Narrow(Option<Vec<u32>>, KindSet, Option<SingleTick>),
}

impl From<Selector> for Encoded {
    fn from(selector: Selector) -> Self {
        let Selector { table, first_ns, last_ns, kinds, single, .. } = selector;
        let scope = if selector.is_narrow() {
            Scope::Narrow(selector.symbols, kinds, single)
        } else {
            selector.symbols.map_or(Scope::All, Scope::Named)
        };
        Self { table, scope, first_ns, last_ns }
    }
}

impl TryFrom<Encoded> for Selector {
    type Error = &'static str;

    fn try_from(Encoded { table, scope, first_ns, last_ns }: Encoded) -> Result<Self, Self::Error> {
        let of = |symbols| Self::new(table, symbols, first_ns..=last_ns);
        match scope {
            Scope::All => Ok(of(None)),
            Scope::Named(symbols) => Ok(of(Some(symbols))),
            Scope::Narrow(_, KindSet::ALL, None) => Err("a narrow selector leaves nothing out"),
            Scope::Narrow(symbols, kinds, single) => Ok(Self { kinds, single, ..of(symbols) }),
        }
    }
}
