//! The ticks of one chunk, and its bytes: a checksum, its length, the number of ticks, and the
//! columns.

use crate::column::{Codec, skip};
use crate::interleaved;
use core::ops::Range;
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::Tick;
use zepto_core::defect::Defect;
use zepto_core::fetch::SeriesKey;
use zepto_core::limits::CHUNK_TICKS_MAX;
use zepto_rows::{Assembler, is_of_row};
use zepto_store::SequencedColumns;
use zepto_store::cold::Decoded;
use zepto_store::reading::ColumnSet;

const COLUMNS: usize = 10;
/// What a reader asks for to get each column. Every reader gets those with `NONE`.
const ASKED_AS: [ColumnSet; COLUMNS] = {
    let none = ColumnSet::NONE;
    let (received, flags, user) = (ColumnSet::RECEIVE_TIME, ColumnSet::FLAGS, ColumnSet::USER);
    [none, none, none, received, none, flags, ColumnSet::PRICE, ColumnSet::SIZE, user, user]
};
/// The index of the size column, the only column that is not delta-encoded.
const SIZES: usize = 7;
const CHECKSUM_BYTES: usize = 8;
const HEADER_BYTES: usize = CHECKSUM_BYTES + 4 + 2;

/// Why there is no chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChunkError {
    /// The bytes are not what was written.
    #[error("the checksum of a chunk is wrong")]
    Checksum,
    /// No encoder writes such bytes.
    #[error("a chunk is malformed")]
    Malformed,
    /// The encoder or the memory of the machine has a defect.
    #[error("a new chunk does not decode to its ticks; check the memory of this machine")]
    Unfaithful,
}

/// Ticks in order of table, symbol and sequence. Reuse the value: it has large buffers.
#[derive(Default)]
pub struct Chunk {
    /// In the order of [`values_of`].
    pub(crate) columns: [Vec<u64>; COLUMNS],
    codec: Box<Codec>,
}

fn series_word((table, symbol): SeriesKey) -> u64 {
    u64::from(table) << 32 | u64::from(symbol)
}

pub(crate) fn series_of(word: u64) -> SeriesKey {
    ((word >> 32) as u16, word as u32)
}

fn values_of(tick: &Tick) -> [u64; COLUMNS] {
    let Tick { sequence, event_time_ns: time, receive_time_ns: received, user: [a, b], .. } = *tick;
    let series = series_word((tick.table, tick.symbol));
    let price = tick.price as u64;
    [series, sequence, time, received, tick.kind.into(), tick.flags.into(), price, tick.size, a, b]
}

impl Chunk {
    /// Decodes the chunk at the start of `bytes`, replacing the current ticks, and advances `bytes`
    /// past it. The order of the ticks is not checked.
    ///
    /// # Errors
    /// The bytes begin with no intact chunk. There are no ticks then.
    pub fn decode(&mut self, bytes: &mut &[u8]) -> Result<(), ChunkError> {
        self.decode_some(bytes, ColumnSet::ALL)
    }

    /// As [`Self::decode`], but only the series, sequences, times, kinds and `wanted`. The other
    /// columns have zeros.
    ///
    /// # Errors
    /// As for [`Self::decode`].
    pub fn decode_some(&mut self, bytes: &mut &[u8], wanted: ColumnSet) -> Result<(), ChunkError> {
        let body = take_checked(bytes).ok_or(ChunkError::Checksum);
        let decoded = body.and_then(|it| self.decode_body(it, wanted).ok_or(ChunkError::Malformed));
        decoded.inspect_err(|_| self.clear())
    }

    fn decode_body(&mut self, body: &[u8], wanted: ColumnSet) -> Option<()> {
        let (count, mut rest) = take_count(body)?;
        for (column, asked_as) in self.columns.iter_mut().zip(ASKED_AS) {
            column.resize(count, 0);
            if wanted.contains(asked_as) {
                self.codec.decode(&mut rest, column)?;
            } else {
                skip(&mut rest, count)?;
                column.fill(0);
            }
        }
        rest.is_empty().then_some(())
    }

    /// The ticks.
    #[inline(always)]
    pub fn ticks(&self) -> impl ExactSizeIterator<Item = Tick> + '_ {
        let count = self.len();
        let [series, sequences, times, received, kinds, flags, prices, sizes, a, b] = &self.columns;
        let sequences = &sequences[..count];
        let times = &times[..count];
        let received = &received[..count];
        let kinds = &kinds[..count];
        let flags = &flags[..count];
        let prices = &prices[..count];
        let series = &series[..count];
        let sizes = &sizes[..count];
        let a = &a[..count];
        let b = &b[..count];
        (0..count).map(
            #[inline(always)]
            move |row| Tick {
                sequence: sequences[row],
                event_time_ns: times[row],
                receive_time_ns: received[row],
                symbol: series_of(series[row]).1,
                table: series_of(series[row]).0,
                kind: kinds[row] as u8,
                flags: flags[row] as u8,
                price: prices[row] as i64,
                size: sizes[row],
                user: [a[row], b[row]],
            },
        )
    }

    /// The ticks for the readers of a store.
    ///
    /// # Errors
    /// They are out of order, or their sequences are too far apart.
    pub fn decoded(&self) -> Result<Decoded, ChunkError> {
        let [keys, sequences, times, received, kinds, flags, prices, sizes, a, b] = &self.columns;
        let mut series = Vec::new();
        let mut start = 0;
        let mut base = u64::MAX;
        let mut last = 0;
        for run in keys.chunk_by(|a, b| a == b) {
            let key = series_of(run[0]);
            let rows = start..start + run.len();
            let is_next = series.last().is_none_or(|(before, _)| *before < key);
            if !is_next || !sequences[rows.clone()].is_sorted_by(|a, b| a < b) {
                return Err(ChunkError::Malformed);
            }
            base = base.min(sequences[start]);
            last = last.max(sequences[rows.end - 1]);
            start = rows.end;
            series.push((key, rows));
        }
        u32::try_from(last.saturating_sub(base)).or(Err(ChunkError::Malformed))?;
        let is_used = |column: &&Vec<u64>| column.iter().fold(0, |a, b| a | b) != 0;
        let bytes = |column: &Vec<u64>| column.iter().map(|value| *value as u8).collect();
        Ok(Decoded {
            series,
            base,
            offsets: sequences.iter().map(|sequence| (sequence - base) as u32).collect(),
            times: times.clone(),
            prices: prices.iter().map(|price| *price as i64).collect(),
            sizes: sizes.clone(),
            kinds: bytes(kinds),
            flags: Some(flags).filter(is_used).map(bytes),
            words: [received, a, b].map(|column| Some(column).filter(is_used).cloned()),
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.columns[0].len()
    }

    pub(crate) fn clear(&mut self) {
        self.columns.iter_mut().for_each(Vec::clear);
    }

    pub(crate) fn push(&mut self, tick: &Tick) {
        self.columns.iter_mut().zip(values_of(tick)).for_each(|(column, value)| column.push(value));
    }

    /// Adds some rows of a series.
    pub(crate) fn extend(&mut self, key: SeriesKey, from: &SequencedColumns, rows: Range<usize>) {
        fn add<T: Copy + Into<u64>>(to: &mut Vec<u64>, from: Option<&[T]>, rows: &Range<usize>) {
            match from {
                Some(from) => to.extend(from[rows.clone()].iter().map(|value| (*value).into())),
                None => to.resize(to.len() + rows.len(), 0),
            }
        }
        let SequencedColumns { base, offsets, columns: from } = *from;
        let [series, sequences, times, received, kinds, flags, prices, sizes, a, b] =
            &mut self.columns;
        series.resize(series.len() + rows.len(), series_word(key));
        sequences.extend(offsets[rows.clone()].iter().map(|offset| base + u64::from(*offset)));
        prices.extend(from.prices[rows.clone()].iter().map(|price| *price as u64));
        add(times, Some(from.event_times_ns), &rows);
        add(received, from.receive_times_ns, &rows);
        add(kinds, Some(from.kinds), &rows);
        add(flags, from.flags, &rows);
        add(sizes, Some(from.sizes), &rows);
        add(a, from.user[0], &rows);
        add(b, from.user[1], &rows);
    }

    /// If it begins with wide rows, the number of ticks in one. Their checksum proves that they are
    /// rows, which only a cluster whose nodes all read interleaved columns has.
    fn period(&self) -> Option<u8> {
        let mut rows = Assembler::default();
        let mut widths = self
            .ticks()
            .take_while(is_of_row)
            .filter_map(|tick| Some(rows.take(&tick)?.ticks().len()));
        u8::try_from(widths.next()?).ok().filter(|ticks| *ticks > 1)
    }

    /// Replaces `out` by the bytes. Each column is decoded into `back` and compared: a wrong tick
    /// with a right checksum would never be found.
    pub(crate) fn encode(&mut self, out: &mut Vec<u8>, back: &mut Vec<u64>) -> Option<()> {
        back.resize(self.len(), 0);
        out.resize(HEADER_BYTES, 0);
        let period = self.period();
        for (number, column) in self.columns.iter().enumerate() {
            let start = out.len();
            match number {
                SIZES => self.codec.encode::<false>(column, out)?,
                _ => self.codec.encode::<true>(column, out)?,
            }
            if let Some(period) = period {
                let end = out.len();
                interleaved::encode(&mut self.codec, column, period, out)?;
                let is_shorter = out.len() - end < end - start;
                out.drain(if is_shorter { start..end } else { end..out.len() });
            }
            let mut bytes = &out[start..];
            self.codec.decode(&mut bytes, back).filter(|()| bytes.is_empty() && back == column)?;
        }
        if Defect::EncoderUnchecked.planted() {
            *out.last_mut()? ^= 1;
        }
        let (sum, checked) = out.split_at_mut(CHECKSUM_BYTES);
        let length = checked.len() as u32;
        checked[..4].copy_from_slice(&length.to_le_bytes());
        checked[4..6].copy_from_slice(&(self.len() as u16).to_le_bytes());
        sum.copy_from_slice(&xxh3_64(checked).to_le_bytes());
        Some(())
    }
}

/// Verifies the checksum of the chunk at the start of `bytes`, and advances `bytes` past it.
/// Returns the part of the chunk after the length field.
pub(crate) fn take_checked<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (sum, rest) = bytes.split_first_chunk()?;
    let (checked, rest) =
        rest.split_at_checked(u32::from_le_bytes(*rest.first_chunk()?) as usize)?;
    *bytes = rest;
    checked.get(4..).filter(|_| xxh3_64(checked) == u64::from_le_bytes(*sum))
}

/// Splits the result of [`take_checked`] into the number of ticks and the bytes of the columns.
pub(crate) fn take_count(body: &[u8]) -> Option<(usize, &[u8])> {
    let (count, rest) = body.split_first_chunk()?;
    Some((u16::from_le_bytes(*count).into(), rest)).filter(|(count, _)| *count <= CHUNK_TICKS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::hash::mix;

    /// The bytes of a bar with so many fields: four prices in cents, and then counts.
    fn bytes_of_a_bar(fields: u64, change: impl Fn(Tick) -> Tick) -> usize {
        let mut ticks = Vec::new();
        for bar in 0..CHUNK_TICKS_MAX as u64 {
            let noise = |field| mix(bar << 8 | field) % 16;
            let word =
                |field| if field < 4 { (5000 + noise(field)) * 10_000_000 } else { noise(field) };
            let words = Vec::from_iter((0..fields).map(word).map(Some));
            let key = Tick { event_time_ns: bar * 60_000_000_000, ..Tick::default() };
            zepto_rows::encode(&key, &words, |tick| ticks.push(change(tick)));
        }
        // A chunk may begin within a row.
        let stored = &ticks[1..][..CHUNK_TICKS_MAX - 1];
        let (mut chunk, mut bytes) = (Chunk::default(), Vec::new());
        stored.iter().for_each(|tick| chunk.push(tick));
        chunk.encode(&mut bytes, &mut Vec::new()).unwrap();
        chunk.decode(&mut &bytes[..]).unwrap();
        assert!(chunk.ticks().eq(stored.iter().copied()));
        bytes.len() * (ticks.len() / CHUNK_TICKS_MAX) / stored.len()
    }

    #[test]
    fn wide_row_costs_its_fields_and_its_checksum() {
        for fields in [6, 9, 20] {
            assert!(bytes_of_a_bar(fields, |tick| tick) <= fields as usize + 9, "{fields}");
        }
    }

    #[test]
    fn ticks_that_only_look_like_rows_keep_the_columns_of_earlier_releases() {
        assert!(bytes_of_a_bar(6, |tick| Tick { size: tick.size + 1, ..tick }) > 20);
    }
}
