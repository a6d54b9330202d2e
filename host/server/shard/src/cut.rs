//! What a node reads from its shards for a snapshot or a scan: how far the partitions are that it
//! owns, and the ticks below the cut.
//!
//! Every function gets the reader of the shard that has a partition.

use crate::Watermark;
use std::collections::BTreeMap;
use zepto_cluster::topology::deletions::Deletion;
use zepto_cluster::topology::{Assignment, Placement};
use zepto_cluster::view::View;
use zepto_core::defect::Defect;
use zepto_core::partitions::Partitions;
use zepto_core::{NodeId, PartitionId};
use zepto_store::reading::{self, End, Page, Part, Question, Step, StepError, Visible};
use zepto_store::{HeldPartition, ReadError, StoreReader};

/// The watermarks of the partitions in `asked` that this node owns. All ticks that were
/// acknowledged when the view became valid are below these sequences.
pub fn ends<'a>(
    view: &View,
    me: NodeId,
    asked: &Partitions,
    reader_of: impl Fn(PartitionId) -> &'a StoreReader,
) -> Vec<(PartitionId, u64)> {
    let end = |partition| {
        let reader = reader_of(partition);
        // A shard with an older view may not be the owner yet, or any more.
        let is_current = reader.epoch(partition) == Some(view.epoch(partition));
        is_current.then(|| reader.watermark(partition)).flatten()
    };
    let tells = |assignment: &Assignment| {
        if Defect::CutOfLaggingCopy.planted() {
            assignment.in_sync().last() == Some(me)
        } else {
            assignment.owner() == Some(me)
        }
    };
    let all = asked.iter().map_while(|id| Some((id, view.placement().assignment(id)?)));
    let mine = all.filter(|(_, assignment)| tells(assignment));
    mine.filter_map(|(partition, _)| Some((partition, end(partition)?))).collect()
}

/// The partitions whose copies must confirm that they have all ticks below these ends. Otherwise a
/// new owner could report an end that only its own copy has reached, and its successor could assign
/// sequences below that end to later ticks.
pub fn to_confirm(ends: &[(PartitionId, u64)]) -> Vec<PartitionId> {
    let all = ends.iter().filter(|_| !Defect::CutNotConfirmed.planted());
    all.map(|(partition, _)| *partition).collect()
}

/// The watermark that makes a partition readable below an end, or all of it.
pub fn watermark(
    placement: &Placement,
    partition: PartitionId,
    end: Option<u64>,
) -> Option<Watermark> {
    Some(Watermark { partition, base_epoch: placement.assignment(partition)?.base_epoch, end })
}

/// Holds the ticks of partitions below their ends. Partitions that are not here any more are
/// missing in the result.
pub fn hold<'a>(
    ends: &BTreeMap<PartitionId, u64>,
    reader_of: impl Fn(PartitionId) -> &'a StoreReader,
) -> BTreeMap<PartitionId, HeldPartition> {
    let hold = |(&partition, &end): (&PartitionId, &u64)| {
        let reader = reader_of(partition);
        let end =
            if Defect::WritesBeyondCut.planted() { reader.watermark(partition)? } else { end };
        Some((partition, reader.hold(partition, end)?))
    };
    ends.iter().filter_map(hold).collect()
}

/// Adds the base epoch of its partition to each end, which is the form that a scan stores.
pub fn with_base_epochs(view: &View, ends: &[(PartitionId, u64)]) -> Vec<End> {
    let end = |&(partition, sequence): &(PartitionId, u64)| {
        Some(End { partition, life: view.placement().assignment(partition)?.base_epoch, sequence })
    };
    ends.iter().filter_map(end).collect()
}

/// Reads a page of a scan from the partitions that this node owns. It needs no confirmation: every
/// owner has the same ticks below a cut.
///
/// # Errors
/// As of [`reading::read`]. A part has moved if it has another owner.
pub fn read<'a>(
    view: &View,
    me: NodeId,
    step: &Step,
    visible: Visible<'_>,
    reader_of: impl Fn(PartitionId) -> &'a StoreReader,
) -> Result<Result<Page, StepError>, ReadError> {
    let placement = view.placement();
    reading::read_among(step, visible, |part| {
        let End { partition, life: base_epoch, .. } = part.end;
        let moved = StepError::Moved(partition);
        let Some(assignment) = placement.assignment(partition) else { return Err(moved) };
        let mut deletions = placement.deletions.after(step.index);
        if assignment.base_epoch > base_epoch {
            Err(StepError::BeganAgain(partition))
        } else if assignment.base_epoch < base_epoch || assignment.owner() != Some(me) {
            Err(moved)
        } else if deletions.any(|(_, deletion)| deletes_from(deletion, &step.question, part)) {
            Err(StepError::Deleted)
        } else {
            Ok((reader_of(partition), assignment.epoch))
        }
    })
}

/// Whether a deletion may have removed ticks that a part of a scan has.
fn deletes_from(deletion: &Deletion, question: &Question, part: &Part) -> bool {
    let selector = &deletion.selector;
    let times = question.times;
    let is_selected = |symbol: &u32| selector.has_series(selector.table, *symbol);
    deletion.sequences(part.end.partition).is_some()
        && selector.kinds.intersects(question.kinds)
        && question.table.is_none_or(|table| table == selector.table)
        && times.from_ns <= selector.last_ns
        && times.last_ns().is_some_and(|last_ns| selector.first_ns <= last_ns)
        && part.symbols.as_ref().is_none_or(|symbols| symbols.iter().any(is_selected))
}
