//! Scrubs the files of the journal, regularly and on request, and reports damage.

use super::NodeJournal;
use crate::context::Joined;
use crate::service::refusal::refused;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::hash::partition_of;
use zepto_core::lock::Lock;
use zepto_core::{PartitionId, Refusal};
use zepto_journal::{Findings, Journal, Pace};
use zepto_protocol::message::{MissingTicks, Verification};
use zepto_rpc::HandlerError;
use zepto_shard::ShardCommand;
use zepto_store::cold::Bounds;

/// Seconds until the first scrub, and between two scrubs. A start does not read every byte.
const FIRST_AFTER_S: u64 = 600;
const EVERY_S: u64 = 24 * 3_600;
const WITH_HISTORY_EVERY_S: u64 = 7 * EVERY_S;
/// Seconds after which the ticks of a quiet log go into a checkpoint.
const CHECKPOINT_EVERY_S: u64 = 600;
/// Groups of missing ticks in an answer, and symbols of each.
const GROUPS_MAX: usize = 100;
const SYMBOLS_MAX: usize = 16;
const UNREPAIRED: &str = "damaged times cannot be read until another copy has \
    mended them; if none has them, first run `zepto-host history discard`";

type Holes = Vec<(PartitionId, Bounds)>;

/// Decides when files are read without a request, and when quiet logs are emptied.
#[derive(Default)]
pub(super) struct Schedule {
    copies: u8,
    was_reading: bool,
}

impl Schedule {
    /// Starts the scrubs and checkpoints that are due; called every second. With fewer copies, a
    /// file may have become the only one with its ticks.
    pub fn step(&mut self, own: &NodeJournal, journal: &Journal, second: u64, copies: u8) {
        let is_reading = journal.findings().pace.is_some();
        if core::mem::replace(&mut self.was_reading, is_reading) && !is_reading {
            *own.verified.locked() = Some(Instant::now());
        }
        let every_s = if journal.has_history() { WITH_HISTORY_EVERY_S } else { EVERY_S };
        if (second + 1).is_multiple_of(CHECKPOINT_EVERY_S) {
            journal.empty_logs()();
        }
        if core::mem::replace(&mut self.copies, copies) > copies {
            journal.scrub(Pace::Fast);
        } else if second % every_s == FIRST_AFTER_S && !is_reading {
            self.was_reading = true;
            journal.scrub(Pace::Slow);
        }
    }
}

impl NodeJournal {
    /// Seconds since all files were read.
    pub fn verified_s(&self) -> Option<u64> {
        self.verified.locked().map(|at| at.elapsed().as_secs())
    }

    /// Answers [`Request::Verify`](zepto_protocol::message::Request::Verify).
    pub async fn verify(
        &self,
        joined: &Joined,
        begins: bool,
    ) -> Result<Verification, HandlerError> {
        if let Some(why) = self.failure() {
            return Err(refused(Refusal::LimitReached, &why));
        }
        let off = "it has not begun a journal";
        let journal = self.journal.get().ok_or_else(|| refused(Refusal::NotReady, off))?;
        if begins {
            journal.scrub(Pace::Fast);
        }
        // Read in the order in which damage passes through these states, so that none is missed.
        let pace = journal.findings().pace;
        let is_rewriting = journal.is_rewriting();
        let has_room = journal.blocked().is_none();
        let Findings {
            done_bytes,
            bytes,
            mut damaged,
            mut errors,
            holes,
            cold_holes,
            mut given_up,
            ..
        } = journal.findings();
        let is_repairing = is_rewriting || !unrepaired(joined, &cold_holes).await;
        if pace.is_none() && bytes > 0 {
            *self.verified.locked() = Some(Instant::now());
        }
        if !cold_holes.is_empty() {
            errors.extend(damaged.drain(..).map(|name| format!("{name} is damaged")));
            errors.push(UNREPAIRED.into());
        }
        if is_rewriting && !has_room {
            errors.extend(damaged.drain(..).map(|name| format!("{name} is damaged")));
            let why = "its disk has no room to write damaged files again; free space there";
            errors.push(self.location.describe(&why));
        }
        // Report discarded ticks only while their loss is on record. An operator clears the record
        // once the ticks are back.
        let view = joined.log.state().view();
        let losses = || view.placement().recovery.losses.iter();
        given_up.retain(|(id, _)| losses().any(|loss| loss.partitions.contains(*id)));
        let all_run = view.placement().members.iter().all(|member| member.takes_part());
        let (missing_ticks, missing) =
            missing(joined, [(false, holes), (true, given_up), (all_run, cold_holes)]);
        Ok(Verification {
            is_running: pace.is_some() || is_repairing && has_room,
            done_bytes,
            bytes,
            repaired: damaged,
            errors,
            missing_ticks,
            missing,
        })
    }
}

/// Whether repair has failed: the shards have asked all running copies for the `holes`.
pub(crate) async fn unrepaired(joined: &Joined, holes: &Holes) -> bool {
    let asked = joined
        .shards
        .iter()
        .filter(|_| !holes.is_empty())
        .map(|port| port.ask(ShardCommand::Unrepaired));
    let in_vain = Vec::from_iter(join_all(asked).await.into_iter().flatten().flatten());
    holes.iter().all(|hole| in_vain.contains(hole))
}

/// Counts the ticks in holes, and describes the first groups. The flag marks holes as lost.
pub(crate) fn missing(
    joined: &Joined,
    all: impl IntoIterator<Item = (bool, Holes)>,
) -> (u64, Vec<MissingTicks>) {
    let mut groups = BTreeMap::<_, Bounds>::new();
    for (is_lost, holes) in all {
        for (partition, hole) in holes {
            let hole = Bounds { ticks: hole.ticks_max(), ..hole };
            let group = groups.entry((partition, is_lost, hole.series));
            group.and_modify(|group| group.merge(&hole)).or_insert(hole);
        }
    }
    let listed = groups.iter().take(GROUPS_MAX);
    (
        groups.values().map(|group| group.ticks).sum(),
        listed.map(|(key, group)| describe(joined, key.0, group, key.1)).collect(),
    )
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
