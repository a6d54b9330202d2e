//! A node is killed in each call to its disk, with and without a power cut. Every copy must come
//! back in a state that it has had, and in none before the last one that was confirmed. Every
//! second run has a history.
//!
//! `ZEPTO_JOURNAL_SEEDS` is the number of runs whose calls are tried (2 by default).

use crate::node::{Change, Holding, Node, Options, partitions};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_cluster::topology::journals::Condition;
use zepto_core::PartitionId;
use zepto_core::time::Nanos;
use zepto_journal::Grain;
use zepto_sim::journals::disk::{Mishap, SimDisk};
use zepto_sim::rng::Rng;

/// The shards of each incarnation of a run.
const SHARDS: [u16; 3] = [1, 1, 2];
/// Rounds of each incarnation.
const ROUNDS: u64 = 24;

/// The states that a copy has had.
#[derive(Default)]
struct History {
    /// Each with its block of the journal.
    states: Vec<(Holding, u64)>,
    /// The places of the last ones that were confirmed.
    written: usize,
    synced: usize,
}

type Histories = BTreeMap<PartitionId, History>;

fn draw(node: &mut Node, partition: PartitionId, rng: &mut Rng) -> Change {
    let Holding { last, ticks, .. } = node.holding(partition);
    let Some(copy) = node.shard_of(partition).parts.recorder.copy(partition) else {
        return Change::Open;
    };
    let count = rng.log_within(1, 40);
    let kind = rng.below(12);
    match kind {
        0..6 if copy.is_filling => Change::Rows(count),
        6..8 if copy.is_filling => Change::Expire,
        _ if copy.is_filling => Change::Filled(count),
        0 | 1 if !ticks.is_empty() => Change::Delete(count, rng.pick(&ticks).event_time_ns),
        2 | 3 => Change::Fill(rng.within(1, last + 2)),
        4 => *rng.pick(&[Change::Close, Change::Settle, Change::Lead(count)]),
        5 => Change::Bind(rng.within(1, 12)),
        _ => Change::Ticks(rng.within(1, 12), count),
    }
}

fn round(node: &mut Node, histories: &mut Histories, rng: &mut Rng) {
    for _ in 0..rng.within(1, 4) {
        let partition = PartitionId(rng.below(histories.len() as u64) as u32);
        let change = draw(node, partition, rng);
        node.change(partition, change);
    }
    for (&partition, history) in &mut *histories {
        let block = node.shard_of(partition).parts.recorder.last();
        history.states.push((node.holding(partition), block));
    }
    for shard in &mut node.shards {
        match rng.below(6) {
            0 => shard.parts.recorder.want_checkpoint(),
            1 => drop(shard.parts.recorder.want_sync()),
            _ => {}
        }
        shard.write();
        shard.step_syncer(Nanos(0));
        if rng.chance(500_000) {
            shard.step_checkpointer(Nanos(0));
        }
        shard.parts.recorder.poll();
        shard.evict();
    }
    for (&partition, history) in histories {
        let recorder = &node.shard_of(partition).parts.recorder;
        let place = |block| history.states.partition_point(|(_, of)| *of <= block) - 1;
        (history.written, history.synced) = (place(recorder.written()), place(recorder.synced()));
    }
}

/// Runs incarnations until the disk stops one, and returns what the copies have had.
fn run(disk: &SimDisk, rng: &mut Rng, has_history: bool) -> Histories {
    let begin = |holding| History { states: vec![(holding, 0)], ..History::default() };
    let mut histories: Histories = partitions().map(|id| (id, begin(Holding::default()))).collect();
    for (incarnation, shards) in (1..).zip(SHARDS) {
        let grain = Grain { chunk: 4, span: *rng.pick(&[4, 64, 512]) };
        let options = Options {
            hot_bytes: has_history.then_some(0),
            grain,
            interval: 512,
            ..Options::default()
        };
        let started = Node::start_with(Arc::new(disk.clone()), incarnation, 0, shards, options);
        if disk.is_halted() {
            break;
        }
        let mut node = started.expect("a good disk");
        check(&mut node, &histories, false, "after an orderly kill");
        histories = partitions().map(|id| (id, begin(node.holding(id)))).collect();
        for _ in (0..ROUNDS).take_while(|_| !disk.is_halted()) {
            round(&mut node, &mut histories, rng);
        }
        assert!(disk.is_halted() || node.journal.failure().is_none());
    }
    histories
}

fn check(node: &mut Node, histories: &Histories, is_power_cut: bool, when: &str) {
    assert_eq!(node.journal.damage(), [""; 0], "{when}");
    let is_whole =
        node.journal.incarnations().iter().all(|record| record.condition == Condition::Whole);
    assert!(is_whole || is_power_cut, "{when}");
    for (&partition, history) in histories {
        let first = if is_power_cut { history.synced } else { history.written };
        let holding = node.holding(partition);
        let states = &history.states[first..];
        let is_known = states.iter().any(|(state, _)| *state == holding);
        let brief = |it: &Holding| (it.last, it.ticks.len(), it.numbers.clone());
        let states: Vec<_> = states.iter().map(|(state, _)| brief(state)).collect();
        assert!(is_known, "{when}: {partition} has {:?}, and none of {states:?}", brief(&holding));
    }
}

/// Returns whether the run has so many calls.
fn crash(seed: u64, calls: u64, is_power_cut: bool) -> bool {
    let disk = SimDisk::new(Rng::new(seed << 32 | calls));
    disk.plan(Some((calls, Mishap::Kill)));
    let histories = run(&disk, &mut Rng::new(seed), seed % 2 == 1);
    let was_killed = disk.is_halted();
    disk.plan(None);
    disk.reopen();
    if is_power_cut {
        disk.cut_power();
    }
    let when = format!("seed {seed}, call {calls}, power cut: {is_power_cut}");
    let started = Node::start(Arc::new(disk), 9, is_power_cut.into(), 1 << (calls % 2));
    let mut node = started.unwrap_or_else(|error| panic!("{when}: {error}"));
    check(&mut node, &histories, is_power_cut, &when);
    was_killed
}

fn crash_everywhere(is_power_cut: bool) {
    let seeds = std::env::var("ZEPTO_JOURNAL_SEEDS").map_or(Ok(2), |seeds| seeds.parse());
    for seed in 0..seeds.expect("a number in ZEPTO_JOURNAL_SEEDS") {
        let calls = (0..).take_while(|calls| crash(seed, *calls, is_power_cut)).count();
        assert!(calls > 200, "a run has only {calls} calls");
    }
}

#[test]
fn kill_in_any_call_loses_nothing_that_was_written() {
    crash_everywhere(false);
}

#[test]
fn power_cut_in_any_call_loses_nothing_that_was_synced() {
    crash_everywhere(true);
}
