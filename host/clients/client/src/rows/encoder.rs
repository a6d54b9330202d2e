//! Makes the ticks of rows for a producer.

use crate::Tick;
use crate::tables::Table;
use zepto_rows::{RowError, Value, WIDEST_ROW_TICKS, encode, words_of};

/// Turns the rows of a table into ticks, without an allocation.
#[derive(Clone, Debug)]
pub struct RowEncoder {
    table: Table,
    words: Vec<Option<u64>>,
    ticks: Vec<Tick>,
}

impl RowEncoder {
    /// The encoder of a table with fields; see [`Client::row_table`](crate::Client::row_table).
    pub fn new(table: Table) -> Self {
        Self {
            words: vec![None; table.fields.len()],
            ticks: Vec::with_capacity(WIDEST_ROW_TICKS),
            table,
        }
    }

    /// Its table.
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// The ticks of a row, to be sent in this order. `values` are those of the first fields, and
    /// the others are empty. Readers get the row once all its ticks are stored.
    ///
    /// # Errors
    /// A value does not fit its field, or has none.
    #[inline]
    pub fn ticks(
        &mut self,
        symbol: u32,
        time_ns: u64,
        values: &[Value],
    ) -> Result<&[Tick], RowError> {
        let words = words_of(&self.table.fields, values, &mut self.words)?;
        let key =
            Tick { symbol, table: self.table.number, event_time_ns: time_ns, ..Tick::default() };
        self.ticks.clear();
        encode(&key, words, |tick| self.ticks.push(tick));
        Ok(&self.ticks)
    }
}
