//! Blocks: the ticks of a scan, in columns. On the wire, a column is its little-endian bytes.

use core::ops::BitOr;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};
use zepto_abi::Tick;
use zepto_core::limits::BLOCK_ROWS_MAX;
use zepto_core::lock::Lock;

use crate::series::rows::Rows;

/// About the most bytes in the columns of a block. The allocator of a node reuses the memory of an
/// answer below 1 MiB. Faults on new pages would take most of the time of a scan.
const BYTES_MAX: usize = 768 << 10;
/// Most blocks whose columns are kept for later ones, usually with 1 MiB each.
const SPARES_MAX: usize = 4;

static SPARES: Mutex<Vec<Block>> = Mutex::new(Vec::new());

/// The columns that a scan asks for. The symbol always comes with them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnSet(pub u8);

impl ColumnSet {
    /// No column but the symbol.
    pub const NONE: Self = Self(0);
    /// The sequence of a tick in its partition.
    pub const SEQUENCE: Self = Self(1);
    /// The event time.
    pub const TIME: Self = Self(2);
    /// The kind.
    pub const KIND: Self = Self(4);
    /// The price. A block then has sizes and flags, too: they tell whether a price is missing.
    pub const PRICE: Self = Self(8);
    /// The size.
    pub const SIZE: Self = Self(16);
    /// The flags.
    pub const FLAGS: Self = Self(32);
    /// The time of receipt.
    pub const RECEIVE_TIME: Self = Self(64);
    /// The two words of the user.
    pub const USER: Self = Self(128);
    /// Every column.
    pub const ALL: Self = Self(u8::MAX);

    /// Whether the set has all columns of another one.
    pub const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// The columns that are sent when a scan requests this set.
    #[must_use]
    pub fn sent(self) -> Self {
        if self.contains(Self::PRICE) { self | Self::SIZE | Self::FLAGS } else { self }
    }
}

impl BitOr for ColumnSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// Consecutive rows of a block that have the same symbol.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockSeries {
    /// The id of the symbol.
    pub symbol: u32,
    /// Its name.
    pub name: String,
    /// The number of rows.
    pub rows: u32,
}

/// Up to 65,536 ticks in columns. The ticks of a symbol are together, in order of (event time,
/// sequence).
///
/// A column has a value for each row, or none at all: if it was not asked for, and if all of its
/// flags, times of receipt or user words are zero.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    /// The symbols of the rows, in order.
    #[serde(with = "zepto_core::packed")]
    pub series: Vec<BlockSeries>,
    /// The table.
    pub table: u16,
    /// Sequences in the partition of the symbol.
    #[serde(with = "column")]
    pub sequences: Vec<u64>,
    /// Event times in nanoseconds.
    #[serde(with = "column")]
    pub event_times_ns: Vec<u64>,
    /// Kinds.
    #[serde(with = "column")]
    pub kinds: Vec<u8>,
    /// Prices in units of 1e-9.
    #[serde(with = "column")]
    pub prices: Vec<i64>,
    /// Sizes in units of 1e-9.
    #[serde(with = "column")]
    pub sizes: Vec<u64>,
    /// Flags.
    #[serde(with = "column")]
    pub flags: Vec<u8>,
    /// Times of receipt in nanoseconds.
    #[serde(with = "column")]
    pub receive_times_ns: Vec<u64>,
    /// The words of the user.
    #[serde(with = "pair")]
    pub user: [Vec<u64>; 2],
}

impl Block {
    /// The number of ticks.
    pub fn len(&self) -> usize {
        self.series.iter().map(|series| series.rows as usize).sum()
    }

    /// Whether the block has no tick.
    pub fn is_empty(&self) -> bool {
        self.series.iter().all(|series| series.rows == 0)
    }

    /// The ticks one by one, each with the name of its symbol. Missing columns read as zero.
    pub fn ticks(&self) -> impl Iterator<Item = (&str, Tick)> {
        let series = self.series.iter().flat_map(|it| core::iter::repeat_n(it, it.rows as usize));
        series.enumerate().map(|(row, it)| (it.name.as_str(), self.tick(row, it.symbol)))
    }

    /// The tick in a row, which is one of this symbol.
    #[inline(always)]
    pub fn tick(&self, row: usize, symbol: u32) -> Tick {
        fn at<T: Copy + Default>(column: &[T], row: usize) -> T {
            column.get(row).copied().unwrap_or_default()
        }
        Tick {
            sequence: at(&self.sequences, row),
            event_time_ns: at(&self.event_times_ns, row),
            receive_time_ns: at(&self.receive_times_ns, row),
            symbol,
            table: self.table,
            kind: at(&self.kinds, row),
            flags: at(&self.flags, row),
            price: at(&self.prices, row),
            size: at(&self.sizes, row),
            user: [at(&self.user[0], row), at(&self.user[1], row)],
        }
    }

    /// About the bytes of the block on the wire, and no fewer.
    pub fn bytes(&self) -> usize {
        let names = self.series.iter().map(|series| series.name.len() + 16);
        names.sum::<usize>() + self.len() * self.row_bytes() + 64
    }

    /// The bytes of a row in the columns that have values.
    fn row_bytes(&self) -> usize {
        fn of<T>(column: &[T]) -> usize {
            if column.is_empty() { 0 } else { size_of::<T>() }
        }
        let [first, second] = &self.user;
        let words = [&self.sequences, &self.event_times_ns, &self.sizes, &self.receive_times_ns];
        let words = words.into_iter().chain([first, second]).map(|column| of(column));
        words.sum::<usize>() + of(&self.prices) + of(&self.kinds) + of(&self.flags)
    }

    /// Keeps the memory of the columns for a later block.
    pub fn recycle(mut self) {
        self.series = Vec::new();
        let [first, second] = &mut self.user;
        let words = [&mut self.sequences, &mut self.event_times_ns, &mut self.sizes];
        words.into_iter().chain([&mut self.receive_times_ns, first, second]).for_each(Vec::clear);
        [&mut self.kinds, &mut self.flags].into_iter().for_each(Vec::clear);
        self.prices.clear();
        let mut spares = SPARES.locked();
        if spares.len() < SPARES_MAX {
            spares.push(self);
        }
    }

    /// Whether a block that has arrived has these columns, each with the right length.
    pub fn has_columns(&self, columns: ColumnSet) -> bool {
        let rows = self.len();
        let columns = columns.sent();
        let required = [
            (ColumnSet::SEQUENCE, self.sequences.len()),
            (ColumnSet::TIME, self.event_times_ns.len()),
            (ColumnSet::KIND, self.kinds.len()),
            (ColumnSet::PRICE, self.prices.len()),
            (ColumnSet::SIZE, self.sizes.len()),
        ];
        let [first, second] = self.user.each_ref().map(Vec::len);
        let optional = [self.flags.len(), self.receive_times_ns.len(), first, second];
        rows <= BLOCK_ROWS_MAX
            && required.iter().all(|(it, len)| *len == if columns.contains(*it) { rows } else { 0 })
            && optional.iter().all(|len| [0, rows].contains(len))
    }
}

/// Rows of a block that are sent still encoded, as stored in a file, instead of in the block's
/// columns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredChunk {
    /// The rows of the columns that come before them.
    pub after: u32,
    /// A chunk of one series.
    #[serde(with = "column")]
    pub bytes: Vec<u8>,
}

/// Fills a block.
pub(crate) struct BlockBuilder {
    block: Block,
    columns: ColumnSet,
    /// The rows in the columns of the block, without those in `chunks`.
    rows: usize,
    chunks: Vec<StoredChunk>,
    chunk_rows: usize,
    chunk_bytes: usize,
}

impl BlockBuilder {
    pub(crate) fn new(table: u16, columns: ColumnSet) -> Self {
        let spare = SPARES.locked().pop().unwrap_or_default();
        Self {
            block: Block { table, ..spare },
            columns: columns.sent(),
            rows: 0,
            chunks: Vec::new(),
            chunk_rows: 0,
            chunk_bytes: 0,
        }
    }

    pub(crate) fn columns(&self) -> ColumnSet {
        self.columns
    }

    pub(crate) fn len(&self) -> usize {
        self.rows + self.chunk_rows
    }

    /// Whether the columns are as large as they should be. A segment may take them beyond that.
    pub(crate) fn is_large(&self) -> bool {
        self.rows * self.block.row_bytes() + self.chunk_bytes >= BYTES_MAX
    }

    /// Adds the rows that `picked` names, or all.
    pub(crate) fn add_rows(&mut self, symbol: u32, rows: Rows<'_>, picked: Option<&[u16]>) {
        let Self { block, columns: set, rows: before, .. } = &mut *self;
        let from = rows.columns();
        let adding = Adding { set: *set, before: *before, picked };
        let first = rows.base;
        let sequence = |offset| first + u64::from(offset);
        adding.with(ColumnSet::SEQUENCE, &mut block.sequences, rows.offsets, sequence);
        adding.add(ColumnSet::TIME, &mut block.event_times_ns, Some(rows.times));
        adding.add(ColumnSet::KIND, &mut block.kinds, Some(rows.kinds));
        adding.add(ColumnSet::PRICE, &mut block.prices, Some(rows.prices));
        adding.add(ColumnSet::SIZE, &mut block.sizes, Some(rows.sizes));
        adding.add(ColumnSet::FLAGS, &mut block.flags, from.flags);
        adding.add(ColumnSet::RECEIVE_TIME, &mut block.receive_times_ns, from.receive_times_ns);
        adding.add(ColumnSet::USER, &mut block.user[0], from.user[0]);
        adding.add(ColumnSet::USER, &mut block.user[1], from.user[1]);
        self.count(symbol, picked.map_or(rows.len(), <[u16]>::len));
    }

    pub(crate) fn add_tick(&mut self, tick: &Tick) {
        fn unless_zero<T: Default + PartialEq>(value: &T) -> Option<&[T]> {
            (*value != T::default()).then(|| core::slice::from_ref(value))
        }
        let block = &mut self.block;
        let adding = Adding { set: self.columns, before: self.rows, picked: None };
        adding.add(ColumnSet::SEQUENCE, &mut block.sequences, Some(&[tick.sequence]));
        adding.add(ColumnSet::TIME, &mut block.event_times_ns, Some(&[tick.event_time_ns]));
        adding.add(ColumnSet::KIND, &mut block.kinds, Some(&[tick.kind]));
        adding.add(ColumnSet::PRICE, &mut block.prices, Some(&[tick.price]));
        adding.add(ColumnSet::SIZE, &mut block.sizes, Some(&[tick.size]));
        adding.add(ColumnSet::FLAGS, &mut block.flags, unless_zero(&tick.flags));
        let received = unless_zero(&tick.receive_time_ns);
        adding.add(ColumnSet::RECEIVE_TIME, &mut block.receive_times_ns, received);
        adding.add(ColumnSet::USER, &mut block.user[0], unless_zero(&tick.user[0]));
        adding.add(ColumnSet::USER, &mut block.user[1], unless_zero(&tick.user[1]));
        self.count(tick.symbol, 1);
    }

    pub(crate) fn add_chunk(&mut self, symbol: u32, rows: usize, bytes: Vec<u8>) {
        self.chunk_rows += rows;
        self.chunk_bytes += bytes.len();
        self.chunks.push(StoredChunk { after: self.rows as u32, bytes });
        self.add_to_series(symbol, rows);
    }

    fn count(&mut self, symbol: u32, rows: usize) {
        self.rows += rows;
        self.add_to_series(symbol, rows);
    }

    fn add_to_series(&mut self, symbol: u32, rows: usize) {
        match self.block.series.last_mut() {
            Some(last) if last.symbol == symbol => last.rows += rows as u32,
            _ if rows == 0 => {}
            _ => {
                let series = BlockSeries { symbol, name: String::new(), rows: rows as u32 };
                self.block.series.push(series);
            }
        }
    }

    /// The block, without the names of its symbols.
    pub(crate) fn finish(mut self) -> (Block, Vec<StoredChunk>) {
        let Block { flags, receive_times_ns, user: [first, second], .. } = &mut self.block;
        if !flags.is_empty() {
            flags.resize(self.rows, 0);
        }
        for column in [receive_times_ns, first, second].into_iter().filter(|it| !it.is_empty()) {
            column.resize(self.rows, 0);
        }
        (self.block, self.chunks)
    }
}

/// Adds the same rows to each column that is in the set.
struct Adding<'a> {
    set: ColumnSet,
    /// Rows of the block so far. A column with fewer has zeros for the others.
    before: usize,
    picked: Option<&'a [u16]>,
}

impl Adding<'_> {
    #[inline]
    fn add<T: Copy + Default>(&self, column: ColumnSet, to: &mut Vec<T>, from: Option<&[T]>) {
        if let Some(from) = from {
            self.with(column, to, from, |value| value);
        }
    }

    #[inline]
    fn with<F: Copy, T: Copy + Default>(
        &self,
        column: ColumnSet,
        to: &mut Vec<T>,
        from: &[F],
        convert: impl Fn(F) -> T,
    ) {
        if !self.set.contains(column) {
            return;
        }
        to.resize(self.before, T::default());
        match self.picked {
            Some(picked) => to.extend(picked.iter().map(|row| convert(from[usize::from(*row)]))),
            None => to.extend(from.iter().map(|value| convert(*value))),
        }
    }
}

/// A column as its bytes.
pub(crate) mod column {
    use bytemuck::Pod;
    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serializer};

    const _: () = assert!(cfg!(target_endian = "little"));

    pub fn serialize<T: Pod, S: Serializer>(values: &[T], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytemuck::cast_slice(values))
    }

    pub fn deserialize<'de, T: Pod, D: Deserializer<'de>>(from: D) -> Result<Vec<T>, D::Error> {
        let values = <&[u8]>::deserialize(from)?.chunks_exact(size_of::<T>());
        if !values.remainder().is_empty() {
            return Err(D::Error::custom("a column ends within a value"));
        }
        Ok(values.map(bytemuck::pod_read_unaligned).collect())
    }
}

/// Two columns.
mod pair {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize)]
    struct Lent<'a>(#[serde(with = "super::column")] &'a [u64]);

    #[derive(Deserialize)]
    struct Owned(#[serde(with = "super::column")] Vec<u64>);

    pub fn serialize<S: Serializer>(columns: &[Vec<u64>; 2], to: S) -> Result<S::Ok, S::Error> {
        columns.each_ref().map(|column| Lent(column)).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<[Vec<u64>; 2], D::Error> {
        Ok(<[Owned; 2]>::deserialize(from)?.map(|column| column.0))
    }
}
