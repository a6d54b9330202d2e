//! What the two ways to repair a hole share: the request, the answer, and the checks of it.
//!
//! [`repair`](super::repair) puts ticks back into memory, before a copy may lead.
//! [`patch`](super::patch) gives cold ticks to the journal, while the copy is in use.

use super::{Draft, PageSize, Request};
use crate::ledger::Ledger;
use zepto_cluster::recovery::holes::Source;
use zepto_cluster::topology::deletions::Deletions;
use zepto_core::defect::Defect;
use zepto_core::fetch::{Fetch, Page, Purpose};
use zepto_core::{PartitionId, Tick, slot};
use zepto_store::cold::Bounds;

/// Asks a source for the next page of a hole. The previous page has ended at `reached`, if any.
pub(super) fn request(
    partition: PartitionId,
    hole: &Bounds,
    source: &Source,
    reached: u64,
) -> Request {
    let &Source { node, base_epoch, .. } = source;
    let purpose = Purpose::Repair { base_epoch, to: hole.range().end, series: hole.series };
    Request { node, fetch: Fetch { partition, from: reached.max(hole.sequences.0), purpose } }
}

/// Returns a predicate for ticks that were deleted after the control log index `deleted`. A source
/// that has applied deletions only up to that index still sends such ticks, and a repair must not
/// restore them.
pub(super) fn deleted_since(
    deletions: &Deletions,
    partition: PartitionId,
    deleted: u64,
) -> impl Fn(&Tick) -> bool {
    let missed = Vec::from_iter(deletions.after(deleted));
    move |tick| missed.iter().any(|(_, deletion)| deletion.has(partition, tick))
}

/// Whether these ticks have the count and the digest that the journal knows of a hole.
pub(super) fn has_digest(hole: &Bounds, ticks: impl Iterator<Item = Tick>) -> bool {
    let add = |(count, sum): (u64, u64), tick| {
        (count + 1, sum.wrapping_add(slot::digest(&slot::slot_of(&tick))))
    };
    ticks.fold((0, 0), add) == (hole.ticks, hole.digest)
}

/// The sequence from which a page has all ticks of a hole; zero if it lacks none.
pub(super) fn complete_from(page: &Page, Bounds { series: (low, high), .. }: &Bounds) -> u64 {
    match &page.retained {
        _ if page.has_holes && !Defect::OtherHoleIgnored.planted() => page.to,
        None => 0,
        Some(_) if low != high => page.to,
        Some(retained) if retained.unbroken.contains(low) => 0,
        Some(retained) => retained.expired.iter().map(|it| it.below).max().unwrap_or(page.to),
    }
}

/// Prepares a page for the repair of another node's hole. `None` unless the local journal still
/// contains a copy with the requested base epoch.
pub(super) fn draft(ledger: &Ledger, fetch: Fetch, size: PageSize) -> Option<Draft> {
    let Fetch { partition, from, purpose: Purpose::Repair { base_epoch, to, series } } = fetch
    else {
        return None;
    };
    let journal = ledger.journal().filter(|it| !it.is_sealed() && !it.is_inheriting(partition))?;
    let copy = journal.copy(partition).filter(|copy| copy.base_epoch == base_epoch)?;
    let image = ledger.store().image(partition, false)?;
    let to = Some(to.min(image.end)).filter(|to| from < *to)?;
    let overlaps = |hole: &Bounds| {
        hole.sequences.0 < to
            && from <= hole.sequences.1
            && hole.series.0 <= series.1
            && series.0 <= hole.series.1
    };
    let has_holes = journal.holes(partition).iter().any(overlaps);
    let settled = if ledger.is_complete(partition) { image.end } else { copy.settled };
    let page = Page { to, settled, deleted: copy.deleted, has_holes, ..Page::default() };
    Some(Draft { fetch, image, size, page, is_optional: false, holes: Vec::new() })
}
