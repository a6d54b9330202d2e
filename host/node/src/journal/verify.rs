//! Has the files of the journal read, regularly and on request, and tells what is damaged.

use super::NodeJournal;
use crate::context::Joined;
use crate::refusal::refused;
use std::collections::BTreeMap;
use zepto_control::ControlLog;
use zepto_core::hash::partition_of;
use zepto_core::{PartitionId, Refusal};
use zepto_journal::{Findings, Journal, Pace};
use zepto_protocol::message::{MissingTicks, Verification};
use zepto_rpc::HandlerError;
use zepto_store::cold::Bounds;

/// Seconds until the first reading, and between two. A start does not read every byte.
const FIRST_AFTER_S: u64 = 600;
const EVERY_S: u64 = 24 * 3_600;
/// Seconds after which the ticks of a quiet log go into a checkpoint.
const CHECKPOINT_EVERY_S: u64 = 600;
/// Groups of missing ticks in an answer, and symbols of each.
const GROUPS_MAX: usize = 100;
const SYMBOLS_MAX: usize = 16;

/// Decides when files are read without a request, and when quiet logs are emptied.
#[derive(Default)]
pub(super) struct Schedule {
    copies: u8,
}

impl Schedule {
    /// Call it every second. With fewer copies, a file may have become the only one with its ticks.
    pub fn step(&mut self, journal: &Journal, second: u64, copies: u8) {
        if (second + 1).is_multiple_of(CHECKPOINT_EVERY_S) {
            journal.empty_logs()();
        }
        if core::mem::replace(&mut self.copies, copies) > copies {
            journal.scrub(Pace::Fast);
        } else if second % EVERY_S == FIRST_AFTER_S && journal.findings().pace.is_none() {
            journal.scrub(Pace::Slow);
        }
    }
}

impl NodeJournal {
    /// Answers [`Request::Verify`](zepto_protocol::message::Request::Verify).
    pub fn verify(&self, joined: &Joined, begins: bool) -> Result<Verification, HandlerError> {
        if let Some(why) = self.failure() {
            return Err(refused(Refusal::LimitReached, &why));
        }
        let off = "it has not begun a journal";
        let journal = self.journal.get().ok_or_else(|| refused(Refusal::NotReady, off))?;
        if begins {
            journal.scrub(Pace::Fast);
        }
        let Findings {
            pace, done_bytes, bytes, mut damaged, mut errors, holes, mut given_up, ..
        } = journal.findings();
        let (is_rewriting, has_room) = (journal.is_rewriting(), !journal.lacks_room());
        if is_rewriting && !has_room {
            errors.extend(damaged.drain(..).map(|name| format!("{name} is damaged")));
            let why = "its disk has no room to write damaged files again; free space there";
            errors.push(self.place.describe(&why));
        }
        // An operator clears the record once the ticks are back.
        let view = joined.log.state().view();
        let losses = || view.placement().recovery.losses.iter();
        given_up.retain(|(id, _)| losses().any(|loss| loss.partitions.contains(*id)));
        let mut groups = BTreeMap::<_, Bounds>::new();
        for (is_lost, holes) in [(false, holes), (true, given_up)] {
            for (partition, hole) in holes {
                let group = groups.entry((partition, is_lost, hole.series));
                group.and_modify(|group| group.merge(&hole)).or_insert(hole);
            }
        }
        let listed = groups.iter().take(GROUPS_MAX);
        Ok(Verification {
            is_running: pace.is_some() || is_rewriting && has_room,
            done_bytes,
            bytes,
            repaired: damaged,
            errors,
            missing_ticks: groups.values().map(|group| group.ticks).sum(),
            missing: listed.map(|(key, group)| describe(joined, key.0, group, key.1)).collect(),
        })
    }
}

fn describe(joined: &Joined, partition: PartitionId, hole: &Bounds, is_lost: bool) -> MissingTicks {
    let Bounds { ticks, series: (low, high), times: (first_ns, last_ns), .. } = *hole;
    let state = joined.log.state();
    let bits = state.view().placement().bits;
    // An index has only the first and the last series. Those between are known within one table.
    let is_one_table = low.0 == high.0;
    let between = (low.1..high.1).skip(1).take_while(|_| is_one_table);
    let between = between.filter(|symbol| partition_of(low.0, *symbol, bits) == partition);
    let last = (high != low).then_some(high);
    let mut all = [low].into_iter().chain(between.map(|symbol| (low.0, symbol))).chain(last);
    let named = |(table, id)| (table, state.symbol_name(id).unwrap_or_else(|| format!("#{id}")));
    let symbols = all.by_ref().take(SYMBOLS_MAX).map(named).collect();
    let has_more_symbols = !is_one_table || all.next().is_some();
    MissingTicks { ticks, symbols, has_more_symbols, first_ns, last_ns, is_lost }
}
