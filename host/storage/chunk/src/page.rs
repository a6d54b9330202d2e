//! Decodes the chunks of a scan's page into its block, one column after another.

use core::mem::take;

use zepto_core::limits::{BLOCK_ROWS_MAX, CHUNK_TICKS_MAX};
use zepto_store::reading::{Block, ColumnSet, Page};

use crate::ChunkError;
use crate::chunk::{take_checked, take_count};
use crate::column::{Codec, skip};

/// Decodes the chunks of a page into its block. Only `columns` are decoded.
///
/// # Errors
/// A chunk is damaged, or does not fit the block. The page is useless then.
pub fn decode_page(page: &mut Page, columns: ColumnSet) -> Result<(), ChunkError> {
    let stored = take(&mut page.chunks);
    let rows = page.block.len();
    if stored.is_empty() {
        return Ok(());
    }
    let mut chunks = Vec::new();
    let mut before = 0;
    for chunk in &stored {
        let body = take_checked(&mut &chunk.bytes[..]).ok_or(ChunkError::Checksum)?;
        let (count, rest) = take_count(body).ok_or(ChunkError::Malformed)?;
        chunks.push(Unread { start: before + chunk.after as usize, count, rest, order: None });
        before += count;
    }
    let fits = rows <= BLOCK_ROWS_MAX
        && stored.is_sorted_by_key(|it| it.after)
        && chunks.iter().all(|it| it.start + it.count <= rows);
    let mut decoder =
        Decoder { chunks, rows, wanted: columns.sent(), codec: Box::default(), values: [0; _] };
    let is_right =
        fits && decoder.fill(&mut page.block).is_some() && page.block.has_columns(columns);
    is_right.then_some(()).ok_or(ChunkError::Malformed)
}

/// The columns of a chunk that are left.
struct Unread<'a> {
    /// Its first row in the block.
    start: usize,
    count: usize,
    rest: &'a [u8],
    /// The chunk's row indices sorted by time; `None` if the rows are already in that order.
    order: Option<Vec<usize>>,
}

struct Decoder<'a> {
    chunks: Vec<Unread<'a>>,
    rows: usize,
    wanted: ColumnSet,
    codec: Box<Codec>,
    values: [u64; CHUNK_TICKS_MAX],
}

impl Decoder<'_> {
    fn fill(&mut self, block: &mut Block) -> Option<()> {
        let word = |value| value;
        let byte = |value| value as u8;
        // The block knows the series.
        self.skip()?;
        self.column(ColumnSet::SEQUENCE, &mut block.sequences, word)?;
        if !self.wanted.contains(ColumnSet::TIME) {
            self.pad(&mut block.event_times_ns);
        }
        self.decode(&mut block.event_times_ns, word)?;
        for chunk in &mut self.chunks {
            let times = &block.event_times_ns[chunk.start..][..chunk.count];
            chunk.order = (!times.is_sorted()).then(|| Vec::from_iter(0..chunk.count));
            chunk.order.iter_mut().for_each(|order| order.sort_by_key(|row| times[*row]));
        }
        if !self.wanted.contains(ColumnSet::TIME) {
            block.event_times_ns = Vec::new();
        }
        self.sort(&mut block.sequences);
        self.sort(&mut block.event_times_ns);
        self.optional(ColumnSet::RECEIVE_TIME, &mut block.receive_times_ns, word)?;
        self.column(ColumnSet::KIND, &mut block.kinds, byte)?;
        self.optional(ColumnSet::FLAGS, &mut block.flags, byte)?;
        self.column(ColumnSet::PRICE, &mut block.prices, u64::cast_signed)?;
        self.column(ColumnSet::SIZE, &mut block.sizes, word)?;
        block.user.iter_mut().try_for_each(|column| self.optional(ColumnSet::USER, column, word))
    }

    fn skip(&mut self) -> Option<()> {
        self.chunks.iter_mut().try_for_each(|it| skip(&mut it.rest, it.count).map(drop))
    }

    /// A column that stays empty if it has only zeros.
    fn optional<T: Copy + Default>(
        &mut self,
        which: ColumnSet,
        column: &mut Vec<T>,
        convert: impl Fn(u64) -> T,
    ) -> Option<()> {
        let is_zero = |it: &Unread<'_>| skip(&mut { it.rest }, it.count) == Some(true);
        if !self.wanted.contains(which) || column.is_empty() && self.chunks.iter().all(is_zero) {
            return self.skip();
        }
        self.pad(column);
        self.column(which, column, convert)
    }

    /// Gives an empty column zeros for the rows that are in no chunk.
    fn pad<T: Copy + Default>(&self, column: &mut Vec<T>) {
        if column.is_empty() {
            column.resize(
                self.rows - self.chunks.iter().map(|it| it.count).sum::<usize>(),
                T::default(),
            );
        }
    }

    fn column<T: Copy + Default>(
        &mut self,
        which: ColumnSet,
        column: &mut Vec<T>,
        convert: impl Fn(u64) -> T,
    ) -> Option<()> {
        if !self.wanted.contains(which) {
            return self.skip();
        }
        self.decode(column, convert)?;
        self.sort(column);
        Some(())
    }

    /// Puts the next column of each chunk between the values of the block.
    fn decode<T: Copy + Default>(
        &mut self,
        column: &mut Vec<T>,
        convert: impl Fn(u64) -> T,
    ) -> Option<()> {
        let given = core::mem::replace(column, Vec::with_capacity(self.rows));
        let mut left = &given[..];
        let mut fill = |column: &mut Vec<T>, rows: usize| {
            column.extend_from_slice(left.split_off(..rows - column.len())?);
            Some(())
        };
        for chunk in &mut self.chunks {
            fill(column, chunk.start)?;
            let values = &mut self.values[..chunk.count];
            self.codec.decode(&mut chunk.rest, values)?;
            column.extend(values.iter().map(|value| convert(*value)));
        }
        fill(column, self.rows)
    }

    fn sort<T: Copy>(&self, column: &mut [T]) {
        for Unread { start, count, order, .. } in &self.chunks {
            if let (Some(order), Some(rows)) = (order, column.get_mut(*start..start + count)) {
                let sorted = Vec::from_iter(order.iter().map(|row| rows[*row]));
                rows.copy_from_slice(&sorted);
            }
        }
    }
}
