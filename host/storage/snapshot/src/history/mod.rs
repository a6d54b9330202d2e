//! Writes the part of a node with history, which may have far more ticks and symbols than memory.
//!
//! A first pass (`count`) writes the totals, and finds a digest for each day. A day whose digest an
//! earlier snapshot has gets hard links to its files (`reuse`). The others are written (`days`).

mod count;
mod days;
mod reuse;

pub use reuse::Earlier;

use crate::SnapshotError;
use crate::error::StopCause;
use crate::write::{Progress, Target, Writer, Written, times_of};
use std::collections::BTreeMap;
use zepto_core::PartitionId;
use zepto_store::HeldPartition;

/// Steps of a pass over a partition after which the caller is told the progress.
const STEPS_PER_REPORT: usize = 1024;

/// The ticks to write.
pub struct History<'a> {
    /// The partitions.
    pub held: BTreeMap<PartitionId, HeldPartition>,
    /// The name of a symbol.
    pub name_of: &'a dyn Fn(u32) -> String,
    /// The files that may be reused.
    pub earlier: Earlier,
}

/// Does what [`write`](crate::write::write) does.
///
/// # Errors
/// As for [`write`](crate::write::write), or cold ticks cannot be read. An earlier file that cannot
/// be used is no error.
pub fn write(
    target: Target<'_>,
    mut history: History<'_>,
    step: &mut dyn FnMut(Progress) -> Result<(), StopCause>,
    give_way: &dyn Fn(),
) -> Result<Written, SnapshotError> {
    let mut writer = Writer::new(target, step, give_way);
    let (days, totals) = count::count(&history, &mut writer)?;
    let new = days.iter().filter(|day| !history.earlier.has(day, writer.target.numbers));
    writer.progress.unwritten = new.map(|day| day.sum.ticks).sum();
    writer.report()?;
    // Write the days with ticks in memory first: the store needs that memory back long before years
    // of cold ticks are written.
    for is_hot in [true, false] {
        for neighbours in days.split(|day| day.sum.is_hot != is_hot) {
            let mut from = 0;
            for (place, day) in neighbours.iter().enumerate() {
                if history.earlier.reuse(day, &mut writer)? {
                    days::write(&history, &neighbours[from..place], &mut writer)?;
                    from = place + 1;
                }
            }
            days::write(&history, &neighbours[from..], &mut writer)?;
        }
        history.held.values_mut().for_each(HeldPartition::release_memory);
    }
    // A restore sends the ticks in this order.
    writer.written.files.sort_by_cached_key(|file| times_of(&file.path).map(|day| *day.start()));
    writer.report()?;
    writer.end(totals)
}

/// Lets other threads run after a step of a pass. Now and then, the caller may stop the work.
fn yield_and_report(writer: &mut Writer<'_>, step: usize) -> Result<(), SnapshotError> {
    (writer.give_way)();
    if step.is_multiple_of(STEPS_PER_REPORT) { writer.report() } else { Ok(()) }
}
