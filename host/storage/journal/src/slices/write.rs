//! Writes the ticks of a store that no slice of a catalog has.

use super::catalog::{Catalog, FiledSlice};
use super::file::Directory;
use super::slice::Slice;
use super::window::Outside;
use crate::checkpoint::draft::{AllSeries, Draft};
use crate::error::Result;
use crate::format::manifest::SavedCopy;
use crate::shared::Shared;
use core::ops::Range;
use zepto_chunk::Encoder;
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_core::lock::Lock;
use zepto_store::{SeriesImage, SeriesRows};

/// The buffers of checkpoints.
pub(crate) struct SliceWriter {
    encoder: Encoder,
    /// One file for slices that will be merged, and one for those that stay. So a merge leaves few
    /// dead bytes in a file that stays.
    files: [FileBuffer; 2],
}

/// A file that is being made in memory.
struct FileBuffer {
    bytes: Vec<u8>,
    directory: Directory,
}

impl SliceWriter {
    pub fn new(shared: &Shared) -> Self {
        let root = shared.root.locked();
        let file = |_| FileBuffer {
            bytes: Vec::new(),
            directory: Directory { cluster: root.cluster, bits: root.bits, slices: Vec::new() },
        };
        Self { encoder: Encoder::new(shared.grain.chunk), files: core::array::from_fn(file) }
    }

    /// After an error, the writer is of no further use.
    pub fn write(
        &mut self,
        draft: &mut Draft<'_>,
        all: AllSeries,
        catalog: &mut Catalog,
        outside: &Outside,
    ) -> Result<()> {
        self.encoder.cuts_by_time = !draft.cold.is_empty();
        for (partition, series) in all {
            self.write_copy(draft, partition, &series, catalog, outside.end_of(partition))?;
        }
        (0..self.files.len()).try_for_each(|file| self.finish(draft, file, catalog))?;
        catalog.slices.values_mut().for_each(|all| all.sort_by_key(|it| it.slice.bounds.sequences));
        Ok(())
    }

    /// Writes the ticks of one copy from a sequence on that are in none of the slices that stay.
    fn write_copy(
        &mut self,
        draft: &mut Draft<'_>,
        partition: PartitionId,
        series: &[SeriesImage],
        catalog: &mut Catalog,
        from: u64,
    ) -> Result<()> {
        let gaps = gaps(from, catalog.slices_of(partition), &draft.copies[&partition]);
        let mut cold = draft.cold.remove(&partition);
        let border = cold.as_ref().map_or(1, |cold| cold.image.border());
        let kept = catalog.slices_of(partition).iter().map(|it| it.slice.sequences());
        let mut at_border = kept.take_while(|it| it.start < border).last().unwrap_or(0..0);
        for mut gap in gaps {
            while !gap.is_empty() {
                draft.check_running()?;
                // Retention cannot free rows while they are referenced here, so the references last
                // for one slice only.
                let mut rows = Vec::from_iter(series.iter().map(SeriesImage::rows));
                let mut part = gap.clone();
                if let Some(cold) = cold.as_mut().filter(|_| !Defect::EvictedIsDead.planted()) {
                    part = cold.image.first_of(&gap, 2 * draft.shared.grain.ripe());
                    cold.load(&part, &mut rows)?;
                }
                let Some(first) = rows.iter().filter_map(|rows| rows.first(&part)).min() else {
                    gap.start = part.end;
                    continue;
                };
                gap.start = (first + 1).next_multiple_of(draft.shared.grain.span).min(part.end);
                if (at_border.start..border).contains(&first) {
                    at_border = first..gap.start;
                }
                let file = self.append(draft, partition, &rows, first..gap.start)?;
                drop(rows);
                file.map_or(Ok(()), |file| self.finish(draft, file, catalog))?;
            }
        }
        draft.copies.entry(partition).and_modify(|copy| {
            for rows in series.iter().map(SeriesImage::rows) {
                cold.iter_mut().for_each(|cold| cold.hot_in_slice += rows.count(&at_border));
                if cold.is_none() || rows.left.expired_below > 0 {
                    copy.note_left(rows.key(), rows.left);
                }
            }
        });
        draft.cold.extend(cold.map(|cold| (partition, cold)));
        Ok(())
    }

    /// Appends a slice. Returns the file that it has filled, if any.
    fn append(
        &mut self,
        draft: &Draft<'_>,
        partition: PartitionId,
        rows: &[SeriesRows],
        sequences: Range<u64>,
    ) -> Result<Option<usize>> {
        let grain = draft.shared.grain;
        let ticks: u64 = rows.iter().map(|rows| rows.count(&sequences)).sum();
        let open_span = draft.saved_end(partition).saturating_sub(1) / grain.span;
        let file = usize::from(ticks >= grain.ripe() || sequences.start / grain.span < open_span);
        let FileBuffer { bytes, directory } = &mut self.files[file];
        if directory.slices.is_empty() {
            Directory::begin(bytes);
        }
        let slice = Slice::append(bytes, &mut self.encoder, grain, rows, sequences)?;
        debug_assert_eq!(slice.bounds.ticks, ticks);
        directory.slices.push((partition, draft.copies[&partition].state, slice));
        Ok((bytes.len() as u64 >= grain.file_bytes()).then_some(file))
    }

    fn finish(&mut self, draft: &mut Draft<'_>, file: usize, catalog: &mut Catalog) -> Result<()> {
        let FileBuffer { bytes, directory } = &mut self.files[file];
        if directory.slices.is_empty() {
            return Ok(());
        }
        directory.append(bytes)?;
        let ticks = directory.slices.iter().map(|(.., slice)| slice.bounds.ticks).sum();
        let saved = draft.write(bytes, ticks)?;
        catalog.files.push(saved);
        for (partition, _, slice) in directory.slices.drain(..) {
            catalog.slices.entry(partition).or_default().push(FiledSlice::new(saved.number, slice));
        }
        Ok(())
    }
}

/// The sequences of a copy, `from` one on, that no `kept` slice has. Some ranges may be empty.
fn gaps(mut from: u64, kept: &[FiledSlice], copy: &SavedCopy) -> Vec<Range<u64>> {
    let mut gaps = Vec::new();
    for taken in kept.iter().map(|it| it.slice.sequences()) {
        gaps.push(from..taken.start);
        from = taken.end;
    }
    gaps.push(from..if copy.state.is_filling { u64::MAX } else { copy.end });
    gaps
}
