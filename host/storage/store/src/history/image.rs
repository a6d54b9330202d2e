//! A partition as it was at one moment, for a checkpoint that another thread writes.
//!
//! Taking an image costs the writer almost nothing, and it holds no rows. So retention goes on, and
//! a reader finds out which rows it has dropped meanwhile.

use crate::cold::walk::ALL_TIMES;
use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zepto_abi::{PartitionId, Tick};
use zepto_core::fetch::SeriesKey;
use zepto_core::slot::Expired;

use crate::cold::walk::{ALL_SERIES, ColdView, Patience};
use crate::cold::{Bounds, Cold, ColdRows, SeriesBounds, TimeBounds};
use crate::partition::SeriesList;
use crate::read::since::first_from;
use crate::series::rows::Rows;
use crate::series::{KeptView, ReadView, Series};
use crate::{Columns, ReadError, Store};

/// Ticks in each part of [`ColdImage::intact`].
const LOADED_TICKS_MAX: u64 = 1 << 17;

/// The series of a partition, with or without a watermark above their rows.
#[derive(Debug)]
pub struct PartitionImage {
    /// The next sequence of the partition.
    pub end: u64,
    /// See [`Store::kept_from`].
    pub kept_from: u64,
    /// See [`Store::note_forgotten`]. Its sequence is zero if no series was removed.
    pub forgotten: Expired,
    /// The ticks that its series lack, because they have left the memory.
    pub cold: ColdImage,
    series: Listed,
}

/// The saved ticks of a [`PartitionImage`], if its store has any.
#[derive(Clone, Debug, Default)]
pub struct ColdImage(pub Option<Arc<Cold>>);

#[derive(Debug)]
enum Listed {
    /// All rows are below the end of the partition. Series that come later have none of them.
    Complete(SeriesList),
    /// Each series has its own end.
    Filling(Vec<SeriesImage>),
}

/// The rows of a series below a sequence.
#[derive(Clone, Debug)]
pub struct SeriesImage {
    series: Arc<Series>,
    /// Rows from this sequence on are not part of the image.
    pub end: u64,
}

/// The rows of a [`SeriesImage`], by their sequences.
#[derive(Debug)]
pub struct SeriesRows {
    /// Rows before those in memory, if they were [loaded](ColdImage::load).
    cold: Vec<ColdRows>,
    view: KeptView,
    /// Where the rows in memory begin.
    pub left: Left,
}

/// Consecutive rows of a series.
#[derive(Clone, Copy, Debug)]
pub struct SequencedColumns<'a> {
    /// The sequence of a row is this plus its offset.
    pub base: u64,
    /// The offsets.
    pub offsets: &'a [u32],
    /// The other values.
    pub columns: Columns<'a>,
}

/// What retention had left of a series when it was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Left {
    /// The first sequence that was there, or the end.
    pub first: u64,
    /// Retention has dropped the rows below this sequence; zero if it has dropped none.
    pub expired_below: u64,
}

impl Store {
    /// The image of an open partition. One that `is_filling` has rows beyond its next sequence.
    pub fn image(&self, id: PartitionId, is_filling: bool) -> Option<PartitionImage> {
        let end = self.next_sequence(id)?;
        let local = &self.partitions[id.0 as usize];
        let partition = local.shared.as_ref()?;
        let with_end = |series: Arc<Series>| {
            let end = series.end(self.cursors[series.index as usize].staged);
            SeriesImage { series, end }
        };
        let series = if is_filling {
            Listed::Filling(partition.all_series().into_iter().map(with_end).collect())
        } else {
            Listed::Complete(partition.series_list())
        };
        Some(PartitionImage {
            end,
            kept_from: local.kept_from,
            forgotten: local.forgotten(),
            cold: ColdImage(partition.cold()),
            series,
        })
    }
}

impl PartitionImage {
    /// The rows of some series, in order of table and symbol.
    pub fn into_rows(self, is_wanted: impl Fn(SeriesKey) -> bool) -> Vec<SeriesRows> {
        let mut all = self.into_series();
        all.retain(|series| is_wanted(series.key()));
        all.sort_unstable_by_key(SeriesImage::key);
        all.iter().map(SeriesImage::rows).collect()
    }

    /// The series, in no particular order.
    pub fn into_series(self) -> Vec<SeriesImage> {
        let image = |series: &Arc<Series>| SeriesImage { series: series.clone(), end: self.end };
        match self.series {
            Listed::Complete(ref list) => list.iter().map(image).collect(),
            Listed::Filling(all) => all,
        }
    }
}

#[expect(clippy::missing_errors_doc, reason = "all reads fail in the ways of `ReadError`")]
impl ColdImage {
    /// The lowest and the highest series that there can be.
    pub const ALL_SERIES: SeriesBounds = ALL_SERIES;

    /// See [`Cold::border`].
    pub fn border(&self) -> u64 {
        self.0.as_ref().map_or(1, |cold| cold.border)
    }

    /// A prefix of `sequences` that contains at most `ticks` cold ticks.
    pub fn first_of(&self, sequences: &Range<u64>, ticks: u64) -> Range<u64> {
        let reach = self.0.as_ref().map_or(u64::MAX, |cold| cold.reach(sequences.start, ticks));
        sequences.start..sequences.end.min(reach)
    }

    /// Ranges that cover all event times, each with about so many cold ticks.
    #[must_use]
    pub fn periods(&self, ticks: u64) -> Vec<TimeBounds> {
        let slices = self.0.iter().flat_map(|cold| cold.saved.slices.bounds().iter());
        let mut slices = Vec::from_iter(slices.copied());
        slices.sort_unstable_by_key(|slice| slice.times.1);
        let mut periods = Vec::new();
        let mut first = 0;
        let mut sum = 0;
        for Bounds { times: (_, last), ticks: more, .. } in slices {
            sum += more;
            if sum >= ticks && (first..u64::MAX).contains(&last) {
                periods.push((first, last));
                first = last + 1;
                sum = 0;
            }
        }
        periods.push((first, u64::MAX));
        periods
    }

    fn view(&self, series: SeriesBounds, sequences: Range<u64>) -> Option<ColdView> {
        ColdView::of(self.0.as_ref()?, series, sequences, &Patience::Endless)
    }

    /// Adds the cold ticks among some series and sequences to rows that are in order of their keys.
    /// Returns the bounds of the damaged chunks.
    pub fn load(
        &self,
        series: SeriesBounds,
        sequences: Range<u64>,
        all: &mut Vec<SeriesRows>,
    ) -> Result<Vec<Bounds>, ReadError> {
        let mut holes = Vec::new();
        if let Some(view) = self.view(series, sequences) {
            SeriesRows::add(all, view.load(ALL_TIMES, &mut holes)?);
        }
        Ok(holes)
    }

    /// The intact cold ticks of some series from a sequence on, a bounded number at a time. Chunks
    /// without any of the `times` are left out.
    pub fn intact(
        &self,
        series: SeriesBounds,
        times: TimeBounds,
        mut from: u64,
    ) -> impl Iterator<Item = Result<Vec<SeriesRows>, ReadError>> {
        core::iter::from_fn(move || {
            let next = Some(self.first_of(&(from..self.border()), LOADED_TICKS_MAX))
                .filter(|it| !it.is_empty())?;
            let mut all = Vec::new();
            from = next.end;
            let loaded = self.view(series, next)?.load(times, &mut Vec::new());
            Some(loaded.map(|rows| SeriesRows::add(&mut all, rows)).map(|()| all))
        })
    }

    /// The series that have a cold tick among some sequences.
    pub fn keys(
        &self,
        series: SeriesBounds,
        sequences: Range<u64>,
    ) -> Result<BTreeSet<SeriesKey>, ReadError> {
        let mut keys = BTreeSet::new();
        self.view(series, sequences)
            .iter()
            .try_for_each(|it| it.add_keys(&mut keys, ALL_TIMES, usize::MAX))?;
        Ok(keys)
    }

    /// The number of the cold ticks among some sequences, and the sum of their digests.
    pub fn digest(&self, sequences: Range<u64>) -> Result<(u64, u64), ReadError> {
        self.view(ALL_SERIES, sequences).map_or(Ok((0, 0)), |view| view.digest())
    }
}

impl SeriesImage {
    /// The table and the symbol.
    pub fn key(&self) -> SeriesKey {
        (self.series.table, self.series.symbol)
    }

    /// The rows that retention has left. They stay in memory while the result lives.
    pub fn rows(&self) -> SeriesRows {
        let view = self.series.view(self.end);
        // Retention raises `expired_below` before it drops rows, so a value read after taking the
        // view covers every row that the view lacks.
        let expired_below = self.series.expired_below().min(self.end);
        let moved = view.segments_since(0).next().filter(|rows| rows.len() > 0);
        let staged = view.staged().first().map(|tick| tick.sequence);
        let first = moved.map(|rows| rows.sequence(0)).or(staged).unwrap_or(self.end);
        let left = Left { first: first.max(expired_below), expired_below };
        SeriesRows { cold: Vec::new(), view: view.keep(), left }
    }
}

impl SeriesRows {
    /// Adds ticks from below the border, in order of table, symbol and sequence, to rows in order
    /// of their keys. Those that are there already are skipped.
    pub fn add_cold(all: &mut Vec<Self>, ticks: &[Tick]) {
        let mut more = BTreeMap::<_, Vec<_>>::new();
        ColdRows::all_of(ticks).for_each(|rows| more.entry(rows.key).or_default().push(rows));
        Self::add(all, more);
    }

    fn add(all: &mut Vec<Self>, mut more: BTreeMap<SeriesKey, Vec<ColdRows>>) {
        for rows in all.iter_mut() {
            rows.cold.extend(more.remove(&rows.key()).unwrap_or_default());
            ColdRows::sort(&mut rows.cold);
        }
        let left = Left { first: u64::MAX, expired_below: 0 };
        all.extend(more.into_iter().map(|(key, cold)| Self {
            cold,
            view: ReadView::empty(key).keep(),
            left,
        }));
        all.sort_by_key(Self::key);
    }

    fn runs(&self, sequences: &Range<u64>) -> impl Iterator<Item = Rows<'_>> {
        let from = sequences.start;
        let end = sequences.end.max(sequences.start);
        let cold = self.cold.iter().map(ColdRows::rows);
        let cold = cold.map(move |rows| rows.slice(first_from(rows, from), first_from(rows, end)));
        cold.chain(self.view.segments_in(sequences))
    }

    /// The table and the symbol.
    pub fn key(&self) -> SeriesKey {
        (self.view.table, self.view.symbol)
    }

    /// The lowest sequence of any row within `sequences`.
    pub fn first(&self, sequences: &Range<u64>) -> Option<u64> {
        let moved = self.runs(sequences).find(|rows| rows.len() > 0);
        moved.map(|rows| rows.sequence(0)).or_else(|| Some(self.staged(sequences).next()?.sequence))
    }

    /// The number of rows with some sequences.
    pub fn count(&self, sequences: &Range<u64>) -> u64 {
        let moved: usize = self.runs(sequences).map(|rows| rows.len()).sum();
        (moved + self.staged(sequences).count()) as u64
    }

    /// The rows with some sequences, in order.
    pub fn ticks(&self, sequences: &Range<u64>) -> impl Iterator<Item = Tick> {
        let (table, symbol) = self.key();
        let all = self.runs(sequences);
        let moved =
            all.flat_map(move |rows| (0..rows.len()).map(move |row| rows.tick(row, table, symbol)));
        moved.chain(self.staged(sequences).copied())
    }

    /// The rows with some sequences that are in columns, in order.
    pub fn columns(&self, sequences: &Range<u64>) -> impl Iterator<Item = SequencedColumns<'_>> {
        self.runs(sequences).map(|rows| SequencedColumns {
            base: rows.base,
            offsets: rows.offsets,
            columns: rows.columns(),
        })
    }

    /// The staged rows with some sequences. They follow those of [`Self::columns`].
    pub fn staged(&self, sequences: &Range<u64>) -> impl Iterator<Item = &Tick> {
        self.view.staged.iter().filter(|tick| sequences.contains(&tick.sequence))
    }
}
