//! Reads the rows of one cut.

use crate::scan::{Scan, Selection};
use crate::tables::{Table, TableRef};
use crate::{Client, ClientError};
use std::collections::BTreeSet;
use zepto_rows::{Assembler, NARROW_FIELDS, RowBlock};
use zepto_store::reading::Count;

/// A [scan](Scan) that gives whole rows. Those of a symbol are together, in order of time.
#[derive(Debug)]
pub struct RowScan {
    scan: Scan,
    table: Table,
    assembler: Assembler,
}

impl Client {
    /// Takes a cut, and begins to read the rows of the selected table, symbols and times.
    ///
    /// # Errors
    /// Those of [`Client::scan`], and [`ClientError::Refused`] if the table has no fields.
    pub async fn rows(&self, selection: Selection) -> Result<RowScan, ClientError> {
        let table = TableRef::Number(selection.table);
        let scan = self.scan(selection.of_rows()).await?;
        // After the cut, so that the definition has every field of its rows.
        Ok(RowScan::new(scan, self.row_table(&table).await?))
    }

    /// Counts the rows of a table with fields, and the symbols that have any.
    ///
    /// # Errors
    /// Those of [`Client::rows`].
    pub async fn count_rows(&self, selection: Selection) -> Result<Count, ClientError> {
        let mut rows = self.rows(selection).await?;
        if rows.has_one_tick_each() {
            let all = rows.scan.summaries().await?;
            let symbols = all.iter().filter(|(_, summary)| summary.ticks > 0).count() as u64;
            return Ok(Count { symbols, ticks: rows.scan.count().await? });
        }
        let mut symbols = BTreeSet::new();
        let mut ticks = 0;
        while let Some(block) = rows.next_block().await? {
            symbols.extend(block.series.iter().map(|series| series.symbol));
            ticks += block.len() as u64;
        }
        Ok(Count { symbols: symbols.len() as u64, ticks })
    }
}

impl RowScan {
    /// The rows of a scan that has not given a block yet. Its selection must be one
    /// [of rows](Selection::of_rows).
    pub fn new(scan: Scan, table: Table) -> Self {
        Self { scan, table, assembler: Assembler::default() }
    }

    /// The definition of the table, whose fields the blocks have.
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// The scan of the ticks, which has the position and the splits.
    pub fn scan(&self) -> &Scan {
        &self.scan
    }

    /// The next rows, at least one; `None` after the last ones. Dropping the future loses none.
    ///
    /// # Errors
    /// Those of [`Scan::next_block`].
    pub async fn next_block(&mut self) -> Result<Option<RowBlock>, ClientError> {
        while let Some(block) = self.scan.next_block().await? {
            let rows = self.assembler.rows_of(block, self.table.fields.len());
            if !rows.is_empty() {
                return Ok(Some(rows));
            }
        }
        Ok(None)
    }

    /// The number of rows of a scan that has not given a block yet. The owners count them if the
    /// table has up to five fields. Otherwise this reads them, because only whole ones count.
    ///
    /// # Errors
    /// Those of [`Scan::next_block`].
    pub async fn count(&mut self) -> Result<u64, ClientError> {
        if self.has_one_tick_each() {
            return self.scan.count().await;
        }
        let mut rows = 0;
        while let Some(block) = self.next_block().await? {
            rows += block.len() as u64;
        }
        Ok(rows)
    }

    fn has_one_tick_each(&self) -> bool {
        self.table.fields.len() <= NARROW_FIELDS
    }
}
