//! Writes the part of a node with history, which may have far more ticks and symbols than memory.
//!
//! A first pass (`count`) writes the totals, and finds a digest for each partition and day (`day`).
//! A `plan` compares these with the `index` of the last snapshot. What has not changed gets hard
//! links to its files (`reuse`), and the rest is written (`days`).

mod count;
mod day;
mod days;
mod index;
mod joint;
mod plan;
mod reuse;

pub use plan::{Leftovers, Reuse};
pub use reuse::Earlier;

use crate::SnapshotError;
use crate::error::StopCause;
use crate::schema::Numbers;
use crate::write::{Progress, Target, Writer, Written, times_of};
use core::slice::from_ref;
use joint::{Patience, Verdict};
use plan::{Plan, Rules};
use std::collections::BTreeMap;
use zepto_core::PartitionId;
use zepto_core::partitions::Partitions;
use zepto_store::HeldPartition;

/// Steps of a pass over a partition after which the caller is told the progress.
const STEPS_PER_REPORT: usize = 1024;
/// How long a writer waits for the ballots of others, besides the time that it needed for its own.
const BALLOTS_WITHIN_MS: u64 = 30_000;

/// The ticks to write.
pub struct History<'a> {
    /// The partitions.
    pub held: BTreeMap<PartitionId, HeldPartition>,
    /// The name of a symbol.
    pub name_of: &'a dyn Fn(u32) -> String,
    /// The files that may be reused.
    pub earlier: Earlier,
    /// Which of them.
    pub reuse: Reuse,
    /// The leftovers of the earlier writes of this part.
    pub leftovers: &'a Leftovers,
    /// Tells how many other writers have died since this one began. Nobody waits for their votes.
    pub dead_writers: &'a dyn Fn() -> usize,
    /// Tells the milliseconds since 1970, UTC.
    pub now_ms: &'a dyn Fn() -> u64,
}

/// Does what [`write`](crate::write::write) does.
///
/// # Errors
/// As for [`write`](crate::write::write), or cold ticks cannot be read, or
/// [`SnapshotError::CameBack`]. An earlier file that cannot be used is no error.
pub fn write(
    target: Target<'_>,
    mut history: History<'_>,
    step: &mut dyn FnMut(Progress) -> Result<(), StopCause>,
    give_way: &dyn Fn(),
) -> Result<Written, SnapshotError> {
    let mut writer = Writer::new(target, step, give_way);
    writer.written.not_reused = core::mem::take(&mut history.earlier.flaws);
    let own = Partitions::from_iter(history.held.keys().copied());
    let begun_ms = (history.now_ms)();
    let (mut days, totals) = count::count(&history, &mut writer)?;
    writer.progress.ticks += history.leftovers.take_from(&mut days, &own)?;
    let numbers = writer.target.numbers;
    // Whether prices may be null depends on the writer, and all must know the same sets.
    let either = [false, true].map(|has_nulls| Numbers { has_nulls, ..numbers });
    let is_joint = history.reuse == Reuse::Jointly;
    let mut sets = history.earlier.take_sets(if is_joint { &either } else { from_ref(&numbers) });
    let find_files = &|content: &_| history.earlier.find_files(content, &[numbers]);
    let rules = Rules { own: &own, reuse: history.reuse, find_files };
    let mut verdict = Verdict::new();
    if is_joint {
        let now_ms = (history.now_ms)();
        let late_ms = now_ms + now_ms.saturating_sub(begun_ms) + BALLOTS_WITHIN_MS;
        let is_late = &|| !(now_ms..late_ms).contains(&(history.now_ms)());
        let patience = Patience { is_late, dead_writers: history.dead_writers };
        verdict = joint::agree(&sets, &days, rules, patience, &mut writer)?;
    }
    let mut plans = Vec::from_iter(days.into_iter().map(|counted| {
        let earlier = sets.remove(&counted.day.number).unwrap_or_default();
        Plan::new(counted, earlier, &verdict, rules)
    }));
    writer.progress.unwritten = plans.iter().map(|plan| plan.rest.ticks()).sum();
    writer.report()?;
    // Write the days with ticks in memory first: the store needs that memory back long before years
    // of cold ticks are written.
    for is_hot in [true, false] {
        for neighbours in plans.split_mut(|plan| plan.is_hot != is_hot) {
            for plan in &mut *neighbours {
                history.earlier.reuse(plan, &own, (history.now_ms)(), &mut writer)?;
            }
            for unwritten in neighbours.split(|plan| plan.rest.is_empty()) {
                days::write(&history, unwritten, &mut writer)?;
            }
        }
        history.held.values_mut().for_each(HeldPartition::release_memory);
    }
    index::write(
        writer.target,
        &Vec::from_iter(plans.iter().flat_map(|plan| plan.contents(rules))),
    )?;
    writer.written.leftovers = Leftovers::of(&plans, &own);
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
