//! Copies the ticks of small series out of the chunks that they share.

use core::ops::RangeInclusive;

use zepto_abi::Tick;
use zepto_core::fetch::SeriesKey;

use super::HeldPartition;
use super::sweep::{Collector, Swept};
use crate::cold::{Bounds, ColdRows};
use crate::query::Summary;
use crate::series::ReadView;
use crate::series::rows::Rows;

/// Reading a single series may decode two chunks per slice that it shares with other series. That
/// overhead is acceptable for a series with at least this many ticks per slice.
const FEW_PER_SLICE: usize = 256;
/// The upper limit of the threshold for [`Gathered::Few`], however many slices there are.
const FEW_MAX: usize = 1 << 15;

/// The ticks of a series at some times.
#[derive(Debug)]
pub enum Gathered {
    /// All of them, in order of (event time, sequence).
    Few(Vec<Tick>),
    /// They have to be read from [`HeldPartition::series`].
    Many,
}

impl Default for Gathered {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

impl HeldPartition {
    /// The series that may have ticks at some times, in steps as of [`Self::tallies`]. With
    /// `copies_all`, none has [`Gathered::Many`].
    pub fn gather(
        &self,
        times: RangeInclusive<u64>,
        copies_all: bool,
    ) -> impl Iterator<Item = Swept<Gathered>> {
        let first = *times.start();
        let last = *times.end();
        let slices = self.saved.iter().flat_map(|view| view.cold.saved.slices.bounds().iter());
        let slices = slices.filter(|it| it.times.0 <= last && first <= it.times.1).count();
        let most = if copies_all { usize::MAX } else { FEW_MAX.min(FEW_PER_SLICE * slices) };
        self.sweep((first, last), Copier { times, most }).map(|mut step| {
            if let Ok(Some((_, Gathered::Few(ticks)))) = &mut step {
                if ticks.is_empty() {
                    return Ok(None);
                }
                ticks.sort_unstable_by_key(|tick| (tick.event_time_ns, tick.sequence));
                ticks.shrink_to_fit();
            }
            step
        })
    }
}

struct Copier {
    times: RangeInclusive<u64>,
    /// The most ticks of one series that it copies.
    most: usize,
}

impl Copier {
    fn add(&self, series: &mut Gathered, more: impl Iterator<Item = Tick>) {
        let Gathered::Few(ticks) = series else { return };
        ticks.extend(more.take(self.most.saturating_add(1)));
        if ticks.len() > self.most {
            *series = Gathered::Many;
        }
    }

    fn add_rows(&self, series: &mut Gathered, rows: Rows<'_>, (table, symbol): SeriesKey) {
        let wanted = (0..rows.len()).filter(|row| self.times.contains(&rows.times[*row]));
        self.add(series, wanted.map(|row| rows.tick(row, table, symbol)));
    }
}

impl Collector for Copier {
    type Series = Gathered;

    fn skips(&self, series: &mut Gathered, bounds: &Bounds, _: Option<&Summary>) -> bool {
        if bounds.ticks > self.most as u64 {
            *series = Gathered::Many;
        }
        matches!(series, Gathered::Many)
    }

    fn add_saved(&self, series: &mut Gathered, rows: &ColdRows) {
        self.add_rows(series, rows.rows(), rows.key);
    }

    fn add_hot(&self, series: &mut Gathered, view: &ReadView) {
        for rows in view.segments(*self.times.start(), *self.times.end()) {
            self.add_rows(series, rows, (view.table, view.symbol));
        }
        let staged = view.staged().iter().filter(|tick| self.times.contains(&tick.event_time_ns));
        self.add(series, staged.copied());
    }
}
