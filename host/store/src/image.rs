//! A partition as it was at one moment, for a checkpoint that another thread writes.
//!
//! Taking an image costs the writer almost nothing, and it holds no rows. So retention goes on, and
//! a reader finds out which rows it has dropped meanwhile.

use std::sync::Arc;

use zepto_abi::{PartitionId, Tick};
use zepto_core::slot::Expired;

use crate::Store;
use crate::partition::SeriesList;
use crate::series::Series;
use crate::since::first_from;

/// The series of a partition, with or without a watermark above their rows.
#[derive(Debug)]
pub struct PartitionImage {
    /// The next sequence of the partition.
    pub end: u64,
    /// See [`Store::kept_from`].
    pub kept_from: u64,
    /// See [`Store::note_forgotten`]. Its sequence is zero if no series was removed.
    pub forgotten: Expired,
    series: Listed,
}

#[derive(Debug)]
enum Listed {
    /// All rows are below the end of the partition. Series that come later have none of them.
    Whole(SeriesList),
    /// Each series has its own end.
    Filling(Vec<SeriesImage>),
}

/// The rows of a series below a sequence.
#[derive(Clone, Debug)]
pub struct SeriesImage {
    series: Arc<Series>,
    /// The sequence.
    pub end: u64,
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
        let (end, local) = (self.next_sequence(id)?, &self.partitions[id.0 as usize]);
        let partition = local.shared.as_ref()?;
        let with_end = |series: Arc<Series>| {
            let end = series.end(self.cursors[series.index as usize].staged);
            SeriesImage { series, end }
        };
        let series = match is_filling {
            true => Listed::Filling(partition.all_series().into_iter().map(with_end).collect()),
            false => Listed::Whole(partition.series_list()),
        };
        Some(PartitionImage {
            end,
            kept_from: local.kept_from,
            forgotten: local.forgotten(),
            series,
        })
    }
}

impl PartitionImage {
    /// The series, in no particular order.
    pub fn into_series(self) -> Vec<SeriesImage> {
        let image = |series: &Arc<Series>| SeriesImage { series: series.clone(), end: self.end };
        match self.series {
            Listed::Whole(ref list) => list.iter().map(image).collect(),
            Listed::Filling(all) => all,
        }
    }
}

impl SeriesImage {
    /// The table and the symbol.
    pub fn key(&self) -> (u16, u32) {
        (self.series.table, self.series.symbol)
    }

    /// Passes the rows from sequence `from` on to `give`, in order.
    ///
    /// # Errors
    /// The first one of `give`.
    pub fn read<E>(
        &self,
        from: u64,
        mut give: impl FnMut(&Tick) -> Result<(), E>,
    ) -> Result<Left, E> {
        let (view, (table, symbol)) = (self.series.view(self.end), self.key());
        // Retention notes this before it drops rows, so it covers all that the view lacks.
        let expired_below = self.series.expired_below().min(self.end);
        for rows in view.segments_since(from) {
            (first_from(rows, from)..rows.len())
                .try_for_each(|row| give(&rows.tick(row, table, symbol)))?;
        }
        view.staged().iter().filter(|tick| tick.sequence >= from).try_for_each(give)?;
        let moved = view.segments_since(0).next().filter(|rows| rows.len() > 0);
        let staged = view.staged().first().map(|tick| tick.sequence);
        let first = moved.map(|rows| rows.sequence(0)).or(staged).unwrap_or(self.end);
        Ok(Left { first: first.max(expired_below), expired_below })
    }
}
