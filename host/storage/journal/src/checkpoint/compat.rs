//! Writes checkpoints of format 1: while a cluster has earlier programs, and while the disk has no
//! room for the conversion.
//!
//! The ticks since the last checkpoint are a *layer* of Parquet files. Once half of the ticks in
//! the layers are dead, there are too many small ones, or a file is lost, all are written again.

use crate::checkpoint::draft::{AllSeries, Draft};
use crate::error::{JournalError, Result};
use crate::format::manifest::SavedFile;
use crate::format::names::{Format, Kind};
use crate::format::rows::{FILE_BYTES, RowsWriter};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_core::fetch::SeriesKey;
use zepto_core::slot::SLOT_BYTES;
use zepto_core::{Epoch, PartitionId, Tick};

/// Layers that are kept however small they are.
const SMALL_LAYERS_MAX: u64 = 32;

/// The ticks that one checkpoint has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Layer {
    pub files: Vec<SavedFile>,
    /// The sequences of each partition that count: from the first one up to, but without, the
    /// second. Other ticks in the files were deleted, cut off, or written again since.
    pub ranges: BTreeMap<PartitionId, (u64, u64)>,
}

/// For copies that were being filled: by table and symbol, the end of the ticks in the layers.
pub(crate) type Filling = BTreeMap<PartitionId, BTreeMap<SeriesKey, u64>>;

/// The first sequence at which a copy has changed other than by new ticks.
fn changed(draft: &Draft<'_>, partition: PartitionId) -> u64 {
    let change = draft.changes.of(partition);
    change.from.min(change.masked_from)
}

/// The layers without the ticks that have changed; none if it is time to write all again.
fn kept_layers(draft: &Draft<'_>, old: &[Layer], ticks: u64) -> Result<Option<Vec<Layer>>> {
    let Draft { shared, lost, .. } = draft;
    let mut layers = old.to_vec();
    for layer in &mut layers {
        layer.ranges.retain(|partition, (from, to)| {
            *to = changed(draft, *partition).min(*to);
            from < to
        });
    }
    layers.retain(|layer| !layer.ranges.is_empty());
    let files = || layers.iter().flat_map(|layer| &layer.files);
    if files().any(|file| lost.contains(&Kind::Rows(file.number, Format::One))) {
        return Ok(None);
    }
    let rows: u64 = files().map(|file| file.rows).sum();
    let bytes: u64 = files().map(|file| file.bytes).sum();
    let is_worth = rows > 2 * ticks
        || layers.len() as u64 > SMALL_LAYERS_MAX + 4 * ticks * SLOT_BYTES / shared.interval;
    let needed = u128::from(bytes) * u128::from(ticks) / u128::from(rows.max(1));
    let fits = needed + u128::from(shared.reserve / 2) < shared.free()?.into();
    Ok((!is_worth || !fits).then_some(layers))
}

/// Writes the new layer of a store with so many ticks, and returns all layers.
pub(crate) fn write(
    draft: &mut Draft<'_>,
    old: &[Layer],
    was_filling: &Filling,
    series: AllSeries,
    ticks: u64,
) -> Result<(Vec<Layer>, Filling)> {
    let kept = kept_layers(draft, old, ticks)?;
    let all = series.into_iter().flat_map(|(id, all)| all.into_iter().map(move |one| (id, one)));
    let mut all = Vec::from_iter(all);
    all.sort_unstable_by_key(|(_, series)| series.key());
    let mut files = Files::default();
    let mut filling = Filling::new();
    for (partition, series) in all {
        let state = draft.copies[&partition].state;
        let end = draft.copies[&partition].end;
        let changed = if kept.is_none() { 0 } else { changed(draft, partition) };
        let filled = was_filling.get(&partition).and_then(|ends| ends.get(&series.key()));
        let saved_end = draft.saved_end(partition);
        let from = filled.map_or(saved_end, |filled| saved_end.max(*filled)).min(changed);
        let mut has_rows = false;
        let left = series.read(from, |tick| {
            has_rows = true;
            files.push(draft, tick, state.began)
        })?;
        if has_rows {
            let to = if state.is_filling { u64::MAX } else { end };
            files.layer.ranges.insert(partition, (saved_end.min(changed), to));
        }
        if state.is_filling {
            filling.entry(partition).or_default().insert(series.key(), series.end);
        }
        draft.copies.entry(partition).and_modify(|copy| copy.note_left(series.key(), left));
    }
    files.finish(draft)?;
    let mut layers = kept.unwrap_or_default();
    layers.extend((!files.layer.files.is_empty()).then_some(files.layer));
    Ok((layers, filling))
}

/// The files of a new layer.
#[derive(Default)]
struct Files {
    open: Option<RowsWriter>,
    layer: Layer,
}

impl Files {
    #[inline]
    fn push(&mut self, draft: &mut Draft<'_>, tick: &Tick, began: Epoch) -> Result<()> {
        let writer = match &mut self.open {
            Some(writer) => writer,
            none => none.insert(RowsWriter::new().map_err(JournalError::unwritable)?),
        };
        let describe = || ((draft.shared.names)(tick.symbol), began);
        if !writer.push(tick, describe).map_err(JournalError::unwritable)? {
            return Ok(());
        }
        draft.check_running()?;
        if writer.bytes() >= FILE_BYTES { self.finish(draft) } else { Ok(()) }
    }

    fn finish(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let Some(writer) = self.open.take() else { return Ok(()) };
        let rows = writer.rows;
        let bytes = writer.finish().map_err(JournalError::unwritable)?;
        self.layer.files.push(draft.write(Format::One, &bytes, rows)?);
        Ok(())
    }
}
