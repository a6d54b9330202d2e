//! Rows as columns.

use crate::layout::{Row, empty_flag};
use crate::value::Value;
use zepto_core::fields::FieldType;
use zepto_store::reading::{Block, BlockSeries};

/// The words of one field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Words {
    /// For each row, the units of a decimal or the bits of a float; zero where the field is empty.
    pub words: Vec<u64>,
    /// For each row, whether the field has a value.
    pub is_present: Vec<bool>,
}

impl Words {
    /// The value in a row, for a field of this type.
    #[inline]
    pub fn value(&self, row: usize, holds: FieldType) -> Value {
        if self.is_present[row] { Value::of_word(self.words[row], holds) } else { Value::Empty }
    }
}

/// Whole rows of one table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowBlock {
    /// The symbols of the rows, in order.
    pub series: Vec<BlockSeries>,
    /// Their times, in nanoseconds since 1970.
    pub times_ns: Vec<u64>,
    /// Their fields, in the order of the table.
    pub fields: Vec<Words>,
}

impl RowBlock {
    /// A block without rows, for so many fields.
    pub fn new(fields: usize) -> Self {
        Self { fields: vec![Words::default(); fields], ..Self::default() }
    }

    /// Takes over the columns of a block in which each tick is a row.
    pub(crate) fn of_narrow(block: Block, fields: usize) -> Self {
        let Block { series, event_times_ns: times_ns, flags, user: [first, second], .. } = block;
        let prices = block.prices.into_iter().map(i64::cast_unsigned).collect();
        let mut slots = [prices, second, block.receive_times_ns, first, block.sizes].into_iter();
        let rows = times_ns.len();
        let field = |slot| {
            let Some(mut words) = slots.next() else {
                return Words { words: vec![0; rows], is_present: vec![false; rows] };
            };
            // A block has no column if all its values are zero.
            words.resize(rows, 0);
            Words { words, is_present: flags.iter().map(|it| it & empty_flag(slot) == 0).collect() }
        };
        Self { series, fields: (0..fields).map(field).collect(), times_ns }
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.times_ns.len()
    }

    /// Whether it has no row.
    pub fn is_empty(&self) -> bool {
        self.times_ns.is_empty()
    }

    /// The name of each row's symbol.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.series.iter().flat_map(|it| core::iter::repeat_n(&*it.name, it.rows as usize))
    }

    /// Adds a row. It asks for the name of a symbol that differs from that of the last row.
    #[inline]
    pub fn push(&mut self, row: Row<'_>, name_of: impl FnOnce(u32) -> String) {
        let symbol = row.head().symbol;
        match self.series.last_mut() {
            Some(last) if last.symbol == symbol => last.rows += 1,
            _ => self.series.push(BlockSeries { symbol, name: name_of(symbol), rows: 1 }),
        }
        self.times_ns.push(row.head().event_time_ns);
        for (index, Words { words, is_present }) in self.fields.iter_mut().enumerate() {
            let word = row.word(index);
            words.push(word.unwrap_or(0));
            is_present.push(word.is_some());
        }
    }

    /// Keeps only the first rows.
    pub fn truncate(&mut self, rows: usize) {
        let mut left = rows;
        self.series.retain_mut(|series| {
            series.rows = left.min(series.rows as usize) as u32;
            left -= series.rows as usize;
            series.rows > 0
        });
        self.times_ns.truncate(rows);
        for Words { words, is_present } in &mut self.fields {
            words.truncate(rows);
            is_present.truncate(rows);
        }
    }
}
