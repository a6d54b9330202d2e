//! Makes rows of the ticks of a subscriber or a replay.
//!
//! Such a reader may begin between the ticks of a row, as at a saved position. The head comes last,
//! so the row is due to the reader that gets its head. That reader finds the earlier ticks among
//! the stored ones.

use crate::scan::Selection;
use crate::tables::Table;
use crate::{Client, ClientError, Tick};
use std::collections::BTreeMap;
use zepto_rows::{Assembler, RowBlock, is_wide_head};

/// The most rows that wait for ticks. Those that are dropped are read again if their heads come.
const WAITING_MAX: usize = 4096;

/// Finds the rows among the ticks of a [`TickSource`](crate::subscriber::TickSource). After each
/// call, the position of the source is also that of the rows.
#[derive(Debug)]
pub struct RowJoiner {
    client: Client,
    table: Table,
    assembler: Assembler,
}

/// The result of [`RowJoiner::join`].
#[derive(Debug)]
pub struct Joined {
    /// The rows that the ticks have completed, in that order. There may be none.
    pub rows: RowBlock,
    /// How many of the ticks were taken: all, unless the limit was reached.
    pub ticks: usize,
}

impl RowJoiner {
    /// A joiner for the rows of a table. It leaves out fields that the table gets later.
    pub fn new(client: &Client, table: Table) -> Self {
        Self { client: client.clone(), table, assembler: Assembler::default() }
    }

    /// Its table.
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// Takes the next ticks, which need all their columns, until `limit` rows are whole. `name_of`
    /// gives the name of a symbol. After an error or a dropped future, it has taken none.
    ///
    /// # Errors
    /// A row has begun before the first tick, and its owner does not answer.
    pub async fn join(
        &mut self,
        ticks: &[Tick],
        limit: usize,
        name_of: impl Fn(u32) -> String,
    ) -> Result<Joined, ClientError> {
        let mut earlier = BTreeMap::new();
        if ticks.iter().any(is_wide_head) {
            let mut trial = self.assembler.clone();
            for (index, tick) in ticks.iter().enumerate() {
                if trial.take(tick).is_none() && is_wide_head(tick) {
                    earlier.insert(index, self.stored_before(tick, name_of(tick.symbol)).await?);
                }
            }
        }
        let mut rows = RowBlock::new(self.table.fields.len());
        let mut taken = 0;
        while let Some(tick) = ticks.get(taken).filter(|_| rows.len() < limit) {
            let mut stored = earlier.remove(&taken);
            let row = stored.as_mut().and_then(|stored| stored.take(tick));
            if let Some(row) = row.or_else(|| self.assembler.take(tick)) {
                rows.push(row, &name_of);
            }
            taken += 1;
        }
        if self.assembler.waiting() > WAITING_MAX {
            self.assembler.forget_waiting();
        }
        Ok(Joined { rows, ticks: taken })
    }

    /// An assembler that has taken the stored ticks of a head's symbol and time before that head.
    async fn stored_before(&self, head: &Tick, name: String) -> Result<Assembler, ClientError> {
        let Tick { table, event_time_ns: time_ns, sequence, .. } = *head;
        let selection = Selection { table, ..Selection::of(vec![name]) }.during(time_ns..=time_ns);
        let mut scan = self.client.prompt_scan(selection.of_rows()).await?;
        let mut assembler = Assembler::default();
        while let Some(block) = scan.next_block().await? {
            for (_, tick) in block.ticks().filter(|(_, tick)| tick.sequence < sequence) {
                assembler.take(&tick);
            }
        }
        Ok(assembler)
    }
}
