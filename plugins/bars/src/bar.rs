//! One bar. Its figures follow the rules of `query ohlcv`.

use serde::{Deserialize, Serialize};
use zepto_sdk::{BatchWriter, Error, SaleLimits, Tick, Value};

/// The decimals of the prices and sizes of ticks.
pub const DECIMALS: u8 = 9;

/// The first or the last price.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Edge {
    time_ns: u64,
    price: i64,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Bar {
    pub start_ns: u64,
    /// Whether its time was over before its first trade came. It may then add to an earlier row.
    pub is_late: bool,
    /// The trades, volume or value so far, if that ends the bar.
    pub measured: u128,
    open: Option<Edge>,
    close: Option<Edge>,
    high: Option<i64>,
    low: Option<i64>,
    volume: u128,
    trades: i64,
}

impl Bar {
    pub fn at(start_ns: u64) -> Self {
        Self { start_ns, ..Self::default() }
    }

    /// Whether its trades have set a last price, or added volume.
    pub fn has_figures(&self) -> bool {
        self.open.is_some() || self.volume > 0
    }

    /// Adds a trade. One of size 0 is only counted.
    #[inline(always)]
    pub fn add(&mut self, trade: &Tick<'_>, limits: SaleLimits) {
        self.trades += 1;
        let Some(price) = trade.price.filter(|_| trade.size > 0) else { return };
        let edge = Edge { time_ns: trade.event_time_ns, price };
        if !limits.no_volume {
            self.volume += u128::from(trade.size);
        }
        if !limits.no_range {
            self.high = Some(self.high.map_or(price, |high| high.max(price)));
            self.low = Some(self.low.map_or(price, |low| low.min(price)));
        }
        if !limits.no_last {
            if self.open.is_none_or(|open| edge.time_ns < open.time_ns) {
                self.open = Some(edge);
            }
            if self.close.is_none_or(|close| edge.time_ns >= close.time_ns) {
                self.close = Some(edge);
            }
        }
    }

    #[inline(never)]
    pub fn emit(&self, symbol: &[u8], out: &mut BatchWriter) -> Result<(), Error> {
        let [open, close] = [self.open, self.close].map(|edge| edge.map(|edge| edge.price));
        let [open, high, low, close] = [open, self.high, self.low, close].map(Value::of_price);
        let volume = self.volume().ok_or_else(|| {
            let symbol = String::from_utf8_lossy(symbol);
            Error::invalid(format!("a volume of {symbol} has over 18 digits; make shorter bars"))
        })?;
        out.push_row(symbol, self.start_ns, &[open, high, low, close, volume, self.trades.into()]);
        Ok(())
    }

    /// The volume, with fewer decimals if it needs the room.
    fn volume(&self) -> Option<Value> {
        let (mut units, mut decimals) = (self.volume, DECIMALS);
        while i64::try_from(units).is_err() && decimals > 0 && units.is_multiple_of(10) {
            units /= 10;
            decimals -= 1;
        }
        Some(Value::Decimal { units: units.try_into().ok()?, decimals })
    }
}
