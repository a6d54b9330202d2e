//! A transform: a moving average of the prices of each symbol's trades.

use std::collections::BTreeMap;
use zepto_sdk::{About, BatchWriter, Error, Host, Open, Plugin, Tick, TickKind, Value};

struct Transform {
    weight: f64,
    /// By the index of a symbol. The host saves all memory, and brings it back after a crash.
    averages: BTreeMap<u32, f64>,
}

impl Plugin for Transform {
    const ABOUT: About = About::transform(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"), "me");

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        let config = if open.config.is_empty() { "{}" } else { open.config };
        let config: serde_json::Value =
            serde_json::from_str(config).map_err(|error| Error::invalid(error.to_string()))?;
        match config.get("trades").map_or(Some(20), serde_json::Value::as_u64) {
            Some(trades @ 1..) => {
                Ok(Self { weight: 2.0 / (trades as f64 + 1.0), averages: BTreeMap::new() })
            }
            _ => Err(Error::invalid("trades must be a whole number above 0")),
        }
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    fn transform_fields(&mut self, _: &Host, input: &str) -> Result<String, Error> {
        if !input.is_empty() {
            return Err(Error::invalid("it needs trades, not rows"));
        }
        Ok("price,average:float".into())
    }

    /// To act at a time without a tick, call `out.set_alarm`, and add `transform_alarm`.
    fn transform_tick(
        &mut self,
        _: &Host,
        tick: &Tick<'_>,
        out: &mut BatchWriter,
    ) -> Result<(), Error> {
        if let (TickKind::Trade, Some(units)) = (tick.kind, tick.price) {
            // Prices and sizes are in units of 1e-9.
            let price = units as f64 / 1e9;
            let average = self.averages.entry(tick.symbol_index).or_insert(price);
            *average += self.weight * (price - *average);
            let values = [Value::of_price(tick.price), Value::Float(*average)];
            out.push_row(tick.symbol, tick.event_time_ns, &values);
        }
        Ok(())
    }
}

zepto_sdk::export!(Transform);
