//! Writes what a checkpoint has changed in the catalog.
//!
//! The [log](CatalogLog) begins again with the whole catalog once it has twice as many edits as the
//! catalog has entries. So in the long run an edit is written at most twice, and a start reads at
//! most twice the catalog and the edits of one checkpoint. While the disk has no room for that, the
//! log grows.

use crate::checkpoint::draft::Draft;
use crate::error::Result;
use crate::format::catalog_log::{CatalogLog, Edit};
use crate::format::names::Kind;
use crate::format::sealed::{WITH_CATALOG_LOG, seal};
use crate::slices::catalog::Catalog;
use crate::slices::window::Outside;
use std::borrow::Cow;

/// More than the bytes that both copies of a slice's entry take in a file.
const ENTRY_BYTES: u64 = 256;

/// Writes the files that the log needs for a changed `window`, and returns the log. It may begin
/// again if that takes at most `room` bytes.
pub(crate) fn write(
    draft: &mut Draft<'_>,
    window: &Catalog,
    outside: &Outside,
    room: u64,
) -> Result<CatalogLog> {
    let Draft { old, sums, .. } = *draft;
    let entries = outside.entries + window.entries();
    let is_damaged = draft.lost.iter().any(|it| matches!(it, Kind::Catalog(_)));
    let continued = old.catalog_log.as_ref().filter(|log| {
        let edits = log.edits();
        // The log of a catalog that was carried into a new generation is empty.
        edits > 0 && !is_damaged && (edits <= 2 * entries || entries * ENTRY_BYTES > room)
    });
    let empty = Catalog::default();
    let before = &old.catalog;
    if let Some(log) = continued {
        return append(draft, log.clone(), Edit::between(before, window, outside));
    }
    let mut whole = Cow::Borrowed(window);
    if !outside.is_empty() {
        whole = Cow::Owned(before.clone());
        outside.close(window.clone(), whole.to_mut(), &mut sums.clone(), draft.shared.grain);
    }
    append(draft, CatalogLog::default(), Edit::between(&empty, &whole, &Outside::default()))
}

fn append(
    draft: &mut Draft<'_>,
    mut log: CatalogLog,
    edits: impl Iterator<Item = Edit>,
) -> Result<CatalogLog> {
    let grain = draft.shared.grain;
    for edit in edits {
        log.tail.push(edit);
        if log.tail.len() >= grain.file_edits() {
            write_tail(draft, &mut log)?;
        }
    }
    if log.tail.len() > grain.tail_edits() {
        write_tail(draft, &mut log)?;
    }
    Ok(log)
}

fn write_tail(draft: &mut Draft<'_>, log: &mut CatalogLog) -> Result<()> {
    let bytes = seal("a catalog", WITH_CATALOG_LOG, &log.tail)?;
    log.files.push(draft.write_edits(&bytes, log.tail.len() as u64)?);
    log.tail.clear();
    Ok(())
}
