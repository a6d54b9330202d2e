//! Closes bars of time. Only the alarm does that, so trades may come in any order until then.

use crate::Symbol;
use crate::bar::Bar;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_sdk::{BatchWriter, Error, Tick};

/// Names an open bar.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Key {
    start_ns: u64,
    symbol: u32,
}

/// Invariant: each open bar is listed once in `due`, and is either with its symbol or `parked`.
#[derive(Default, Serialize, Deserialize)]
pub struct Closing {
    /// By the time at which they close.
    due: BTreeMap<u64, Vec<Key>>,
    /// The open bars whose symbols have had a trade of another interval since.
    parked: BTreeMap<Key, Bar>,
    /// The time of the last alarm.
    closed_ns: u64,
}

impl Closing {
    /// Makes the bar of a trade the `current` one of its symbol.
    #[inline(always)]
    pub fn bar_of<'a>(
        &mut self,
        trade: &Tick<'_>,
        current: &'a mut Option<Bar>,
        interval_ns: u64,
        out: &mut BatchWriter,
    ) -> &'a mut Bar {
        let Tick { event_time_ns: time_ns, symbol_index: symbol, .. } = *trade;
        if let Some(other) = current.take_if(|it| time_ns.wrapping_sub(it.start_ns) >= interval_ns)
        {
            self.parked.insert(Key { start_ns: other.start_ns, symbol }, other);
        }
        current.get_or_insert_with(|| {
            self.open(Key { start_ns: time_ns - time_ns % interval_ns, symbol }, interval_ns, out)
        })
    }

    #[inline(never)]
    fn open(&mut self, key: Key, interval_ns: u64, out: &mut BatchWriter) -> Bar {
        if let Some(bar) = self.parked.remove(&key) {
            return bar;
        }
        // Late trades wait for the next alarm, so that those of one interval share a row.
        let due_ns = key.start_ns.max(self.closed_ns).saturating_add(interval_ns);
        self.due.entry(due_ns).or_default().push(key);
        out.set_alarm(self.due.keys().next().copied());
        let mut bar = Bar::at(key.start_ns);
        bar.is_late = key.start_ns < self.closed_ns;
        bar
    }

    /// Emits the bars that are due at the time of an alarm.
    pub fn close(
        &mut self,
        time_ns: u64,
        symbols: &mut [Symbol],
        out: &mut BatchWriter,
    ) -> Result<(), Error> {
        self.closed_ns = time_ns;
        for key in self.due.remove(&time_ns).unwrap_or_default() {
            let Symbol { name, bar } = &mut symbols[key.symbol as usize];
            let bar = bar.take_if(|it| it.start_ns == key.start_ns);
            let bar = bar.or_else(|| self.parked.remove(&key));
            if let Some(bar) = bar.filter(|bar| bar.has_figures() || bar.is_late) {
                bar.emit(name, out)?;
            }
        }
        out.set_alarm(self.due.keys().next().copied());
        Ok(())
    }
}
