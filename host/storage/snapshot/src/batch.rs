//! Ticks on their way into a row group.

use crate::SnapshotError;
use crate::column::Column;
use crate::file::ParquetFile;
use crate::runs;
use crate::schema::{GROUP_ROWS, Numbers};
use parquet::data_type::ByteArray;
use parquet::errors::Result;
use zepto_store::{Columns, Run};

/// The columns of up to [`GROUP_ROWS`] ticks.
#[derive(Default)]
pub(crate) struct Batch {
    /// Each symbol, and the number of its rows.
    symbols: Vec<(ByteArray, usize)>,
    tables: Vec<u16>,
    times: Vec<i64>,
    kinds: Vec<u8>,
    prices: Vec<i64>,
    sizes: Vec<u64>,
    flags: Vec<u8>,
    received: Vec<u64>,
    user: [Vec<u64>; 2],
}

fn extend<T: Copy + Default>(column: &mut Vec<T>, more: Option<&[T]>, rows: usize) {
    match more {
        Some(more) => column.extend_from_slice(more),
        None => column.resize(column.len() + rows, T::default()),
    }
}

/// Rows `from..to` of columns.
fn part<'a>(columns: &Columns<'a>, from: usize, to: usize) -> Columns<'a> {
    let word = |column: Option<&'a [u64]>| column.map(|column| &column[from..to]);
    Columns {
        event_times_ns: &columns.event_times_ns[from..to],
        prices: &columns.prices[from..to],
        sizes: &columns.sizes[from..to],
        kinds: &columns.kinds[from..to],
        flags: columns.flags.map(|column| &column[from..to]),
        receive_times_ns: word(columns.receive_times_ns),
        user: columns.user.map(word),
    }
}

impl Batch {
    pub(crate) fn len(&self) -> usize {
        self.times.len()
    }

    /// Takes ticks of a series from the front of a run, as far as there is room. Returns how many.
    pub(crate) fn take(
        &mut self,
        name: &ByteArray,
        table: u16,
        run: &Run<'_>,
        from: usize,
    ) -> usize {
        let room = GROUP_ROWS - self.len();
        let taken = match run {
            Run::Columns(columns) => {
                let to = columns.prices.len().min(from + room);
                self.extend(&part(columns, from, to));
                to - from
            }
            Run::Ticks(ticks) => {
                let ticks = &ticks[from..ticks.len().min(from + room)];
                for tick in ticks {
                    self.times.push(tick.event_time_ns as i64);
                    self.kinds.push(tick.kind);
                    self.prices.push(tick.price);
                    self.sizes.push(tick.size);
                    self.flags.push(tick.flags);
                    self.received.push(tick.receive_time_ns);
                    self.user[0].push(tick.user[0]);
                    self.user[1].push(tick.user[1]);
                }
                ticks.len()
            }
        };
        self.tables.resize(self.len(), table);
        match self.symbols.last_mut() {
            Some((last, rows)) if *last == *name => *rows += taken,
            _ => self.symbols.push((name.clone(), taken)),
        }
        taken
    }

    fn extend(&mut self, columns: &Columns<'_>) {
        let rows = columns.prices.len();
        self.times.extend(columns.event_times_ns.iter().map(|time| *time as i64));
        self.kinds.extend_from_slice(columns.kinds);
        self.prices.extend_from_slice(columns.prices);
        self.sizes.extend_from_slice(columns.sizes);
        extend(&mut self.flags, columns.flags, rows);
        extend(&mut self.received, columns.receive_times_ns, rows);
        extend(&mut self.user[0], columns.user[0], rows);
        extend(&mut self.user[1], columns.user[1], rows);
    }

    /// Writes the ticks as a row group, and forgets them. Calls `give_way` after each chunk.
    pub(crate) fn flush(
        &mut self,
        file: &mut ParquetFile,
        numbers: Numbers,
        give_way: &dyn Fn(),
    ) -> core::result::Result<(), SnapshotError> {
        let path = file.path().to_owned();
        self.write(file, numbers, give_way).map_err(SnapshotError::parquet(&path))?;
        let Self { symbols, tables, times, kinds, prices, sizes, flags, received, user } = self;
        symbols.clear();
        tables.clear();
        times.clear();
        [kinds, flags].into_iter().for_each(Vec::clear);
        prices.clear();
        let [first, second] = user;
        [sizes, received, first, second].into_iter().for_each(Vec::clear);
        Ok(())
    }

    fn write(&self, file: &mut ParquetFile, numbers: Numbers, give_way: &dyn Fn()) -> Result<()> {
        let symbols = file.writer.schema_descr().column(0);
        let mut group = file.writer.next_row_group()?;
        let names = self.symbols.iter().map(|(name, rows)| (name.data(), *rows));
        runs::names(&mut group, symbols, names)?;
        let mut next = |fill: &dyn Fn(&mut Column<'_>) -> Result<()>| {
            Column::write(&mut group, give_way, fill)
        };
        next(&|column| column.int32(&self.tables))?;
        next(&|column| column.int64(&self.times, None, |time| time))?;
        next(&|column| column.int32(&self.kinds))?;
        let Numbers { is_long, has_nulls } = numbers;
        next(&|column| match (has_nulls, is_long) {
            (true, _) => column.prices(&self.prices, &self.sizes, &self.flags, is_long),
            (false, true) => column.long_decimal(&self.prices, None),
            (false, false) => column.int64(&self.prices, None, |price| price),
        })?;
        next(&|column| {
            if is_long {
                column.long_decimal(&self.sizes, None)
            } else {
                column.int64(&self.sizes, None, u64::cast_signed)
            }
        })?;
        next(&|column| column.int32(&self.flags))?;
        for words in [&self.received, &self.user[0], &self.user[1]] {
            next(&|column| column.optional(words))?;
        }
        group.close()?;
        Ok(())
    }
}
