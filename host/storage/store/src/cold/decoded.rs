//! A chunk in columns that the loops for segments can read.

use core::ops::Range;
use std::sync::Arc;

use zepto_abi::Tick;
use zepto_core::fetch::SeriesKey;
use zepto_core::limits::{CHUNK_TICKS_MAX, SEGMENT_ROWS_MAX};

use crate::cold::TimeBounds;
use crate::series::rows::{Origin, Rows};
use crate::series::segment::OptionalColumns;

const _: () = assert!(CHUNK_TICKS_MAX <= SEGMENT_ROWS_MAX, "sums over a chunk cannot overflow");

/// The ticks of a chunk, in order of table, symbol and sequence.
#[derive(Debug, Default)]
pub struct Decoded {
    /// Each series with its rows.
    pub series: Vec<(SeriesKey, Range<usize>)>,
    /// The sequence of a row is this plus its offset.
    pub base: u64,
    /// The offsets.
    pub offsets: Vec<u32>,
    /// Event times in nanoseconds.
    pub times: Vec<u64>,
    /// Prices in units of 1e-9.
    pub prices: Vec<i64>,
    /// Sizes in units of 1e-9.
    pub sizes: Vec<u64>,
    /// Kinds.
    pub kinds: Vec<u8>,
    /// Flags, unless all are zero.
    pub flags: Option<Vec<u8>>,
    /// The receive times and the two user words; each column is `None` if all its values are zero.
    pub words: [Option<Vec<u64>>; 3],
}

impl Decoded {
    /// The columns of ticks sorted by table, symbol and sequence, whose sequences differ by less
    /// than 2³².
    pub fn of(ticks: &[Tick]) -> Self {
        fn optional<T: Default + PartialEq>(ticks: &[Tick], of: fn(&Tick) -> T) -> Option<Vec<T>> {
            ticks
                .iter()
                .any(|tick| of(tick) != T::default())
                .then(|| ticks.iter().map(of).collect())
        }
        let base = ticks.iter().map(|tick| tick.sequence).min().unwrap_or(0);
        let mut end = 0;
        let series = ticks.chunk_by(|a, b| (a.table, a.symbol) == (b.table, b.symbol)).map(|run| {
            end += run.len();
            ((run[0].table, run[0].symbol), end - run.len()..end)
        });
        Self {
            series: series.collect(),
            base,
            offsets: ticks.iter().map(|tick| (tick.sequence - base) as u32).collect(),
            times: ticks.iter().map(|tick| tick.event_time_ns).collect(),
            prices: ticks.iter().map(|tick| tick.price).collect(),
            sizes: ticks.iter().map(|tick| tick.size).collect(),
            kinds: ticks.iter().map(|tick| tick.kind).collect(),
            flags: optional(ticks, |tick| tick.flags),
            words: [
                optional(ticks, |tick| tick.receive_time_ns),
                optional(ticks, |tick| tick.user[0]),
                optional(ticks, |tick| tick.user[1]),
            ],
        }
    }

    /// The approximate size in memory, in bytes.
    pub fn bytes(&self) -> usize {
        let row = 30 + 8 * self.words.iter().flatten().count();
        size_of::<Self>() + size_of_val(&self.series[..]) + self.times.len() * row
    }
}

/// Rows of one series in a chunk; at least one.
#[derive(Clone, Debug)]
pub(crate) struct ColdRows {
    pub(crate) key: SeriesKey,
    /// The earliest and the latest event time.
    pub(crate) times: TimeBounds,
    chunk: Arc<Decoded>,
    rows: Range<usize>,
    ordered: bool,
}

impl ColdRows {
    /// The rows of the series with index `place` in the chunk.
    pub(crate) fn new(chunk: &Arc<Decoded>, place: usize) -> Self {
        let (key, rows) = chunk.series[place].clone();
        let all = &chunk.times[rows.clone()];
        let ordered = all.is_sorted();
        let times = match all {
            [first, .., last] if ordered => (*first, *last),
            _ => all.iter().fold((u64::MAX, 0), |(min, max), it| (min.min(*it), max.max(*it))),
        };
        Self { key, times, chunk: chunk.clone(), rows, ordered }
    }

    /// Ticks that are in order of table, symbol and sequence.
    pub(crate) fn all_of(ticks: &[Tick]) -> impl Iterator<Item = Self> {
        let run = |tick: &Tick| (tick.table, tick.symbol, tick.sequence >> u32::BITS);
        let chunks =
            ticks.chunk_by(move |a, b| run(a) == run(b)).flat_map(|it| it.chunks(CHUNK_TICKS_MAX));
        chunks.map(|ticks| Self::new(&Arc::new(Decoded::of(ticks)), 0))
    }

    /// The rows for which `stays` is true, if any.
    pub(crate) fn filter(self, stays: impl Fn(&Tick) -> bool) -> Option<Self> {
        match Vec::from_iter(self.ticks().filter(stays)) {
            left if left.is_empty() => None,
            left if left.len() == self.rows.len() => Some(self),
            left => Some(Self::new(&Arc::new(Decoded::of(&left)), 0)),
        }
    }

    pub(crate) fn rows(&self) -> Rows<'_> {
        let Decoded { base, offsets, times, prices, sizes, kinds, .. } = &*self.chunk;
        let origin = Origin::Chunk(self);
        let ordered = self.ordered;
        let all =
            Rows { origin, base: *base, from: 0, ordered, times, prices, sizes, offsets, kinds };
        all.slice(self.rows.start, self.rows.end)
    }

    pub(crate) fn ticks(&self) -> impl Iterator<Item = Tick> {
        let rows = self.rows();
        (0..rows.len()).map(move |row| rows.tick(row, self.key.0, self.key.1))
    }

    /// The first and the last sequence.
    pub(crate) fn sequences(&self) -> (u64, u64) {
        let of = |row: usize| self.chunk.base + u64::from(self.chunk.offsets[row]);
        (of(self.rows.start), of(self.rows.end - 1))
    }

    /// The optional columns of some rows of the chunk.
    pub(crate) fn optional_columns(&self, rows: Range<usize>) -> OptionalColumns<'_> {
        let words = self.chunk.words.each_ref().map(|it| it.as_ref().map(|it| &it[rows.clone()]));
        OptionalColumns { flags: self.chunk.flags.as_ref().map(|flags| &flags[rows]), words }
    }
}
