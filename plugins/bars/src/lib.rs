//! Makes bars of trades. The README says where a bar ends.
//!
//! Invariant: each trade is in one bar, and each bar is emitted at most once.
#![deny(unsafe_code)]

mod bar;
mod by_time;
mod config;

use bar::Bar;
use by_time::Closing;
use config::{Config, Length};
use serde::{Deserialize, Serialize};
use zepto_sdk::{About, BatchWriter, Error, Host, Open, Plugin, Tick, TickKind};

/// The transform.
pub struct Bars {
    config: Config,
    state: State,
}

#[derive(Default, Serialize, Deserialize)]
struct State {
    /// By the index of each.
    symbols: Vec<Symbol>,
    closing: Closing,
}

#[derive(Default, Serialize, Deserialize)]
struct Symbol {
    /// Empty until its first trade.
    name: Vec<u8>,
    /// The bar of its last trade, while that is open.
    bar: Option<Bar>,
}

impl State {
    #[cold]
    fn add_symbol(&mut self, trade: &Tick<'_>) {
        let index = trade.symbol_index as usize;
        self.symbols.resize_with(self.symbols.len().max(index + 1), Symbol::default);
        self.symbols[index].name = trade.symbol.into();
    }
}

impl Plugin for Bars {
    const ABOUT: About = About::transform("bars", env!("CARGO_PKG_VERSION"), "zepto");

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        Ok(Self { config: Config::read(open.config)?, state: State::default() })
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    fn transform_fields(&mut self, _: &Host, input: &str) -> Result<String, Error> {
        if !input.is_empty() {
            let advice = "`query ohlcv --table` makes longer bars of stored ones";
            return Err(Error::invalid(format!(
                "it needs trades, and this table has rows; {advice}"
            )));
        }
        Ok(format!("open,high,low,close,volume:{},trades:0", self.config.volume_decimals))
    }

    #[inline(always)]
    fn transform_tick(
        &mut self,
        _: &Host,
        trade: &Tick<'_>,
        out: &mut BatchWriter,
    ) -> Result<(), Error> {
        if trade.kind != TickKind::Trade {
            return Ok(());
        }
        let index = trade.symbol_index as usize;
        if self.state.symbols.get(index).is_none_or(|symbol| symbol.name.is_empty()) {
            self.state.add_symbol(trade);
        }
        let State { symbols, closing } = &mut self.state;
        let Symbol { name, bar } = &mut symbols[index];
        let limits = self.config.limits_of(trade);
        match self.config.length {
            Length::Time(interval_ns) => {
                closing.bar_of(trade, bar, interval_ns, out).add(trade, limits)
            }
            Length::Amount { measure, amount } => {
                let open = bar.get_or_insert_with(|| Bar::at(trade.event_time_ns));
                open.add(trade, limits);
                open.measured = open.measured.saturating_add(measure.of(trade, limits));
                if open.measured >= amount {
                    open.emit(name, out)?;
                    *bar = None;
                }
            }
        }
        Ok(())
    }

    fn transform_alarm(
        &mut self,
        _: &Host,
        time_ns: u64,
        out: &mut BatchWriter,
    ) -> Result<(), Error> {
        self.state.closing.close(time_ns, &mut self.state.symbols, out)
    }

    // Only the native library needs these two.
    fn export_state(&mut self, _: &Host) -> Result<Vec<u8>, Error> {
        postcard::to_vec(&self.state).map_err(|error| Error::invalid(error.to_string()))
    }

    fn import_state(&mut self, _: &Host, _version: u32, state: &[u8]) -> Result<(), Error> {
        self.state = postcard::from_bytes(state).map_err(|it| Error::invalid(it.to_string()))?;
        Ok(())
    }
}

zepto_sdk::export!(Bars);
