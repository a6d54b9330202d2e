//! Arguments of queries, and partial results that merge into complete ones.
//!
//! All arithmetic is exact. Prices and sizes are integers in units of 1e-9. A sum of sizes has 128
//! bits, and a sum of price times size has 192, more than 2^64 ticks can fill. So partial results
//! merge into the same result in any order and grouping, and whether a sum fits 128 bits depends
//! only on the ticks. Nothing here panics or overflows on values from outside: counts saturate.

use serde::{Deserialize, Serialize};
use zepto_abi::Tick;
use zepto_core::counting::Eligibility;
pub use zepto_core::kinds::KindSet;
use zepto_core::time_unit::{Contradiction, contradiction};

pub use crate::read::filter::Filter;

/// A half-open range of event times: `from_ns <= t < to_ns`; [`TimeRange::NO_END`] includes all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeRange {
    /// Start of the time range, included, in nanoseconds.
    pub from_ns: u64,
    /// End of the time range, not included, in nanoseconds.
    pub to_ns: u64,
}

impl TimeRange {
    /// An end that excludes no event time.
    pub const NO_END: u64 = u64::MAX;
    /// All event times.
    pub const ALL: Self = Self { from_ns: 0, to_ns: Self::NO_END };

    /// The last event time in the range, in nanoseconds; `None` if the range is empty.
    pub const fn last_ns(&self) -> Option<u64> {
        let last = match self.to_ns {
            Self::NO_END => u64::MAX,
            0 => return None,
            to => to - 1,
        };
        if self.from_ns <= last { Some(last) } else { None }
    }

    /// Whether an event time is inside.
    #[inline]
    pub const fn contains(&self, time_ns: u64) -> bool {
        self.from_ns <= time_ns && (time_ns < self.to_ns || self.to_ns == Self::NO_END)
    }

    /// Compares the unit of the range with that of a series, whose first and last event time
    /// `bounds` returns.
    ///
    /// # Errors
    /// The units differ, so the range would select all ticks or none.
    pub fn check_unit(
        self,
        bounds: impl FnOnce() -> Option<(u64, u64)>,
    ) -> Result<(), Contradiction> {
        let ticks = (self != Self::ALL).then(bounds).flatten();
        ticks
            .and_then(|(first, last)| contradiction(self.from_ns..=self.to_ns, first..=last))
            .map_or(Ok(()), Err)
    }
}

/// The names of the kinds that have one, by their number.
pub const KIND_NAMES: [&str; 6] = ["other", "trade", "bid", "ask", "fill", "clear"];

/// Set in the flags of a tick without a price, such as a bid that reports an empty side of the
/// book. Its price and size are 0.
pub const NO_PRICE: u8 = 1;

/// The price of a tick, in units of 1e-9, if it has one.
pub const fn price_of(tick: &Tick) -> Option<i64> {
    let is_missing = tick.flags & NO_PRICE != 0 && tick.price == 0 && tick.size == 0;
    if is_missing { None } else { Some(tick.price) }
}

/// A tick's place in the order of its partition, (event time, sequence), with its price.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Edge {
    /// Event time in nanoseconds.
    pub time_ns: u64,
    /// The partition's sequence.
    pub sequence: u64,
    /// Price in units of 1e-9.
    pub price: i64,
}

impl Edge {
    /// The place and the price of a tick.
    #[inline]
    pub fn of(tick: &Tick) -> Self {
        Self { time_ns: tick.event_time_ns, sequence: tick.sequence, price: tick.price }
    }
}

/// Open, high, low, close, volume and notional of some ticks; merges in any order.
///
/// A tick of size 0 has no trade and no quote behind it: it reports that a price level is gone. It
/// counts as a tick, but its price is never first, last, highest or lowest. A trade with
/// [sale conditions](zepto_core::sale) is a tick, too, whatever else it counts for. So there may be
/// volume without prices, or a high and a low without a first and a last price.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aggregate {
    /// Number of ticks.
    pub count: u64,
    /// Sum of sizes, in units of 1e-9.
    pub size: u128,
    /// Sum of price times size in units of 1e-18, if [`overflow`](Self::overflow) is false.
    /// Otherwise the lower part of that sum.
    pub notional: i128,
    /// The upper part of that sum, which exactly is `notional + notional_carry * 2^128`.
    pub notional_carry: i64,
    /// First tick in order whose price counts.
    pub first: Option<Edge>,
    /// Last tick in order whose price counts.
    pub last: Option<Edge>,
    /// Highest price.
    pub high: Option<i64>,
    /// Lowest price.
    pub low: Option<i64>,
}

impl Aggregate {
    /// Adds one tick that counts for everything.
    #[inline]
    pub fn add(&mut self, edge: Edge, size: u64) {
        self.add_eligible(edge, size, Eligibility::FULL);
    }

    /// Adds one tick to the figures for which it is eligible.
    #[inline(always)]
    pub fn add_eligible(&mut self, edge: Edge, size: u64, eligibility: Eligibility) {
        self.count = self.count.saturating_add(1);
        if size == 0 {
            return;
        }
        if eligibility.volume {
            self.size = self.size.saturating_add(u128::from(size));
            self.add_notional(i128::from(edge.price) * i128::from(size), 0);
        }
        if eligibility.last {
            self.stretch(edge, edge);
        }
        if eligibility.range {
            self.widen(edge.price, edge.price);
        }
    }

    /// Adds a partial result.
    pub fn merge(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.size = self.size.saturating_add(other.size);
        self.add_notional(other.notional, other.notional_carry);
        if let (Some(first), Some(last)) = (other.first, other.last) {
            self.stretch(first, last);
        }
        if let (Some(high), Some(low)) = (other.high, other.low) {
            self.widen(high, low);
        }
    }

    /// The sum of sizes; `None` for a bar made of rows that tell no volume. Such a bar has a carry
    /// but no size, which ticks cannot give.
    pub const fn volume(&self) -> Option<u128> {
        if self.size == 0 && self.overflow() { None } else { Some(self.size) }
    }

    /// Whether the sum of price times size does not fit `notional`.
    pub const fn overflow(&self) -> bool {
        self.notional_carry != 0
    }

    /// Volume-weighted average price in units of 1e-9, rounded down; `None` without volume, or
    /// when the notional overflowed.
    pub fn vwap(&self) -> Option<i64> {
        let size = i128::try_from(self.size).ok().filter(|size| *size > 0 && !self.overflow())?;
        i64::try_from(self.notional.div_euclid(size)).ok()
    }

    /// Adds 192-bit two's complement numbers. The two parts of a number are unique, so equal sums
    /// have equal fields in whatever order they were added.
    #[inline]
    fn add_notional(&mut self, amount: i128, carry: i64) {
        let (sum, wrapped) = self.notional.overflowing_add(amount);
        self.notional = sum;
        let wrap = match (wrapped, amount < 0) {
            (false, _) => 0,
            (true, false) => 1,
            (true, true) => -1,
        };
        self.notional_carry = self.notional_carry.wrapping_add(carry).wrapping_add(wrap);
    }

    #[inline]
    fn stretch(&mut self, first: Edge, last: Edge) {
        self.first = Some(self.first.map_or(first, |edge| edge.min(first)));
        self.last = Some(self.last.map_or(last, |edge| edge.max(last)));
    }

    #[inline]
    fn widen(&mut self, high: i64, low: i64) {
        self.high = Some(self.high.map_or(high, |price| price.max(high)));
        self.low = Some(self.low.map_or(low, |price| price.min(low)));
    }
}

/// A summary of a symbol: ticks by kind, first and last event time, and the aggregate of its
/// trades.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Ticks of any kind.
    pub ticks: u64,
    /// Bids.
    pub bids: u64,
    /// Asks.
    pub asks: u64,
    /// Earliest event time of any kind, in nanoseconds.
    pub first_time_ns: Option<u64>,
    /// Latest event time of any kind, in nanoseconds.
    pub last_time_ns: Option<u64>,
    /// Aggregate of the trades.
    pub trades: Aggregate,
}

impl Summary {
    /// Adds a partial summary of the same symbol.
    pub fn merge(&mut self, other: &Self) {
        self.ticks = self.ticks.saturating_add(other.ticks);
        self.bids = self.bids.saturating_add(other.bids);
        self.asks = self.asks.saturating_add(other.asks);
        self.first_time_ns = earlier(self.first_time_ns, other.first_time_ns);
        self.last_time_ns = self.last_time_ns.max(other.last_time_ns);
        self.trades.merge(&other.trades);
    }
}

fn earlier(a: Option<u64>, b: Option<u64>) -> Option<u64> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (a, b) => a.or(b),
    }
}

/// One bar: the aggregate of an interval of event time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bar {
    /// Start of the interval, a multiple of its length, in nanoseconds.
    pub start_ns: u64,
    /// Aggregate of its ticks.
    pub aggregate: Aggregate,
}

/// Bars in order of time; only intervals that have ticks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bars {
    /// The bars.
    pub bars: Vec<Bar>,
    /// Set if there are more bars: the start of the next interval with ticks, in nanoseconds.
    /// Continue from there.
    pub next_start_ns: Option<u64>,
}

/// Ticks in order of (event time, sequence). All fields are as sent, except `sequence`, which is
/// the partition's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangePage {
    /// The ticks.
    pub ticks: Vec<Tick>,
    /// Set if there are more ticks: pass it as `after` to get the next page.
    pub next: Option<Position>,
}

/// New ticks of a series, in order of sequence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewTicks {
    /// The ticks.
    pub ticks: Vec<Tick>,
    /// The sequence from which to continue.
    pub next: u64,
}

/// A position in a range: the next page begins after the tick with this (event time, sequence).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// Event time in nanoseconds.
    pub time_ns: u64,
    /// The partition's sequence.
    pub sequence: u64,
}

impl Position {
    /// The position of a tick that was read.
    pub const fn of(tick: &Tick) -> Self {
        Self { time_ns: tick.event_time_ns, sequence: tick.sequence }
    }
}
