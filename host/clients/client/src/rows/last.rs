//! The last row of each symbol.

use crate::scan::{KindSet, Selection, Symbols, TimeRange};
use crate::tables::{Table, TableRef};
use crate::{Client, ClientError, Tick};
use std::collections::BTreeMap;
use zepto_rows::{Assembler, HEAD, RowBlock, is_of_row, is_wide_head};

/// The ticks of each symbol's last row so far, by name.
type Found = BTreeMap<String, Vec<Tick>>;

impl Client {
    /// The last selected row of each symbol that has one, sorted by name, and their table.
    ///
    /// # Errors
    /// Those of [`Client::rows`].
    pub async fn last_rows(&self, selection: Selection) -> Result<(Table, RowBlock), ClientError> {
        let number = selection.table;
        let mut found = Found::new();
        let mut open = vec![Selection { kinds: KindSet::of(HEAD), ..selection.of_rows() }];
        while let Some(heads) = open.pop() {
            // The symbols whose last head is no row by itself, by its time.
            let mut wide = BTreeMap::<u64, Vec<String>>::new();
            for (name, head) in self.last_ticks(heads.clone()).await? {
                if is_of_row(&head) && !is_wide_head(&head) {
                    found.insert(name, vec![head]);
                } else {
                    wide.entry(head.event_time_ns).or_default().push(name);
                }
            }
            for (time_ns, mut names) in wide {
                let of = |names| Selection { symbols: Symbols::Named(names), ..heads };
                self.find_last(of(names.clone()).during(time_ns..=time_ns), &mut found).await?;
                names.retain(|name| !found.contains_key(name));
                let times = TimeRange { to_ns: time_ns, ..heads.times };
                if !names.is_empty() && times.last_ns().is_some() {
                    open.push(Selection { times, ..of(names) });
                }
            }
        }
        let table = self.row_table(&TableRef::Number(number)).await?;
        let mut rows = RowBlock::new(table.fields.len());
        let mut assembler = Assembler::default();
        for (name, ticks) in &found {
            for tick in ticks {
                assembler.take(tick).into_iter().for_each(|row| rows.push(row, |_| name.clone()));
            }
        }
        Ok((table, rows))
    }

    /// Reads all selected rows, and keeps the last one of each symbol.
    async fn find_last(&self, selection: Selection, found: &mut Found) -> Result<(), ClientError> {
        let mut scan = self.prompt_scan(selection.of_rows()).await?;
        let mut assembler = Assembler::default();
        while let Some(block) = scan.next_block().await? {
            for (name, tick) in block.ticks() {
                found.extend(assembler.take(&tick).map(|row| (name.into(), row.ticks().into())));
            }
        }
        Ok(())
    }
}
