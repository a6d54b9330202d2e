//! An invented market for `--serve`: prices that wander, with trades and books of levels.

use zepto_client::market::word::{self, mark, side};
use zepto_client::{Kind, Tick};
use zepto_core::hash::mix;

/// The names, with their first prices in cents.
pub(super) const SYMBOLS: [(&str, i64); 12] = [
    ("ALDER", 18_450),
    ("ASPEN", 4_210),
    ("BEECH", 9_875),
    ("BIRCH", 31_020),
    ("CEDAR", 12_640),
    ("ELM", 2_355),
    ("FIR", 7_790),
    ("HAZEL", 5_505),
    ("LARCH", 22_180),
    ("MAPLE", 46_330),
    ("OAK", 15_015),
    ("PINE", 3_860),
];
/// Levels on each side of a book.
const DEPTH: i64 = 10;
/// Units of a tick in a cent, and in a share.
const CENT: i64 = 10_000_000;
const SHARE: u64 = 1_000_000_000;

/// One symbol.
pub(super) struct Instrument {
    id: u32,
    /// In cents; the best ask is one more.
    best_bid: i64,
    random: u64,
}

impl Instrument {
    pub fn new(id: u32, best_bid: i64, seed: u64) -> Self {
        Self { id, best_bid, random: mix(seed ^ mix(id.into())) }
    }

    /// A trade of the past, which has no book.
    pub fn past_trade(&mut self, time_ns: u64) -> Tick {
        self.best_bid = (self.best_bid + self.below(9) - 4).max(DEPTH);
        self.trade(time_ns)
    }

    /// Begins the book again.
    pub fn snapshot(&mut self, time_ns: u64, ticks: &mut Vec<Tick>) {
        ticks.push(self.empty_level(time_ns, Kind::CLEAR, 0));
        let prices = self.best_bid - DEPTH + 1..=self.best_bid + DEPTH;
        ticks.extend(prices.map(|cents| self.level(time_ns, cents)));
    }

    /// One event. The book is crossed after none of its ticks.
    pub fn step(&mut self, time_ns: u64, ticks: &mut Vec<Tick>) {
        let bid = self.best_bid;
        match self.below(100) {
            0 => {
                self.best_bid += 1;
                ticks.push(self.empty_level(time_ns, Kind::ASK, bid + 1));
                ticks.push(self.empty_level(time_ns, Kind::BID, bid + 1 - DEPTH));
                ticks.extend([bid + 1, bid + 1 + DEPTH].map(|cents| self.level(time_ns, cents)));
            }
            1 if bid > DEPTH => {
                self.best_bid -= 1;
                ticks.push(self.empty_level(time_ns, Kind::BID, bid));
                ticks.push(self.empty_level(time_ns, Kind::ASK, bid + DEPTH));
                ticks.extend([bid, bid - DEPTH].map(|cents| self.level(time_ns, cents)));
            }
            2..15 => ticks.push(self.trade(time_ns)),
            _ => {
                let cents = bid + DEPTH - self.below(2 * DEPTH);
                ticks.push(self.level(time_ns, cents));
            }
        }
    }

    fn trade(&mut self, time_ns: u64) -> Tick {
        let buys = self.below(2);
        Tick {
            size: (1 + self.below(50)) as u64 * SHARE,
            user: [0, word::of(mark::TRADE, [side::SELL, side::BUY][buys as usize], 0)],
            ..self.empty_level(time_ns, Kind::TRADE, self.best_bid + buys)
        }
    }

    fn level(&mut self, time_ns: u64, cents: i64) -> Tick {
        let kind = if cents > self.best_bid { Kind::ASK } else { Kind::BID };
        let shares = 50 + self.below(300) + 40 * (cents - self.best_bid).abs();
        Tick { size: shares as u64 * SHARE, ..self.empty_level(time_ns, kind, cents) }
    }

    fn empty_level(&self, event_time_ns: u64, kind: u8, cents: i64) -> Tick {
        let user = [0, word::of(mark::LEVEL, 0, 0)];
        Tick { symbol: self.id, event_time_ns, kind, price: cents * CENT, user, ..Tick::default() }
    }

    fn below(&mut self, end: i64) -> i64 {
        self.random = self.random.wrapping_add(1);
        (mix(self.random) % end as u64) as i64
    }
}
