//! Finds the whole rows among ticks that come in any order.

use crate::block::RowBlock;
use crate::layout::{HEAD, Row, WIDEST_ROW_TICKS, count_of, is_narrow, is_of_row};
use std::collections::BTreeMap;
use zepto_core::Tick;
use zepto_store::reading::Block;

/// What the ticks of a wide row have in common. Equal rows have the same key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    symbol: u32,
    time_ns: u64,
    link: u64,
}

/// One of the ticks of a wide row, and how often it has come without making a row.
#[derive(Clone, Copy, Debug, Default)]
struct Held {
    tick: Tick,
    copies: u64,
}

/// The least number of equal rows that these ticks are left of.
fn rows_in(held: &[Held]) -> u64 {
    held.iter().map(|held| held.copies).max().unwrap_or(0)
}

/// Takes the ticks of one table, and gives each row when the last of its ticks comes.
///
/// Invariant: each tick is part of at most one row that is given.
#[derive(Clone, Debug, Default)]
pub struct Assembler {
    /// The ticks with the latest key, by their place in the row. Usually all follow each other.
    key: Key,
    held: Vec<Held>,
    /// The same for the other rows that lack ticks.
    waiting: BTreeMap<Key, Vec<Held>>,
    /// The row that was given last.
    row: Vec<Tick>,
    /// The number of rows that lacked ticks, and were forgotten.
    forgotten: u64,
}

impl Assembler {
    /// Takes a tick, and returns the row that it completes. It ignores ticks of no row.
    #[inline]
    pub fn take<'a>(&'a mut self, tick: &'a Tick) -> Option<Row<'a>> {
        if is_narrow(tick.kind, tick.flags) {
            Some(Row(core::slice::from_ref(tick)))
        } else {
            self.take_wide(tick)
        }
    }

    /// As [`Self::take`], where the ticks of one symbol and time are together, as in a scan or a
    /// replay. It keeps none of an earlier time.
    #[inline]
    pub fn take_sorted<'a>(&'a mut self, tick: &'a Tick) -> Option<Row<'a>> {
        if let Some((key, _)) = self.waiting.first_key_value()
            && (key.symbol, key.time_ns) != (tick.symbol, tick.event_time_ns)
        {
            self.forget_waiting();
        }
        self.take(tick)
    }

    fn take_wide(&mut self, tick: &Tick) -> Option<Row<'_>> {
        let count = count_of(tick);
        if !is_of_row(tick) || !(2..=WIDEST_ROW_TICKS).contains(&count) {
            return None;
        }
        let key = Key { symbol: tick.symbol, time_ns: tick.event_time_ns, link: tick.user[0] };
        if key != self.key {
            self.turn_to(key, count);
        }
        let place = self.held.get_mut(usize::from(tick.kind - HEAD))?;
        *place = Held { tick: *tick, copies: place.copies + 1 };
        if self.held.iter().any(|held| held.copies == 0) {
            return None;
        }
        self.held.iter_mut().for_each(|held| held.copies -= 1);
        self.row.clear();
        self.row.extend(self.held.iter().map(|held| held.tick));
        Some(Row(&self.row)).filter(Row::is_intact)
    }

    fn turn_to(&mut self, key: Key, count: usize) {
        if self.held.iter().any(|held| held.copies > 0) {
            self.waiting.insert(self.key, core::mem::take(&mut self.held));
        }
        self.key = key;
        if let Some(held) = self.waiting.remove(&key) {
            self.held = held;
        }
        self.held.resize(count, Held::default());
    }

    /// How many rows lack ticks, apart from the latest one.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Forgets the rows that lack ticks, apart from the latest one.
    pub fn forget_waiting(&mut self) {
        self.forgotten += self.waiting.values().map(|held| rows_in(held)).sum::<u64>();
        self.waiting.clear();
    }

    /// How many rows have some ticks and lack others, also those that were forgotten.
    pub fn incomplete(&self) -> u64 {
        let all = self.waiting.values().chain([&self.held]);
        self.forgotten + all.map(|held| rows_in(held)).sum::<u64>()
    }

    /// The rows of the next block of a scan or a replay, with their first `fields` fields.
    pub fn rows_of(&mut self, block: Block, fields: usize) -> RowBlock {
        let mut ticks = block.kinds.iter().zip(&block.flags);
        if ticks.len() == block.len() && ticks.all(|(kind, flags)| is_narrow(*kind, *flags)) {
            return RowBlock::of_narrow(block, fields);
        }
        let mut rows = RowBlock::new(fields);
        for (name, tick) in block.ticks() {
            if let Some(row) = self.take_sorted(&tick) {
                rows.push(row, |_| name.to_owned());
            }
        }
        rows
    }
}
