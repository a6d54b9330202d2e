//! Disks of a given size. Once the cluster is at rest, one disk becomes too small for the history
//! of its node, while the others have room for all of it. Producers go on, and all nodes may end.
//!
//! The oracle: no tick is refused, no node stays tight, few copies move, and then nothing moves.

use super::RESERVE_BYTES;
use super::plan::ends_of_all;
use crate::focus::Focus;
use crate::oracle::{Oracle, Verdict, ensure};
use crate::plan::{MS, Plan};
use crate::rng::Rng;
use crate::world::{RECOVER_WITHIN_NS, World};
use std::collections::BTreeSet;
use zepto_core::disk_use::{DiskUse, HIGH_WATER_PERCENT};
use zepto_journal::{Grain, Journal};

/// The ticks of all producers before the disks get their sizes.
const OLD_TICKS: u64 = 6_000;
/// The ticks of each producer afterwards.
const NEW_TICKS: u64 = 300;
/// Room on each large disk for the new ticks, and for slices that are not merged yet.
const SLACK_BYTES: u64 = 32 << 10;
/// The time without a move after which the cluster counts as quiet. Nodes take it for seconds.
const QUIET_NS: u64 = 150 * MS;
/// How many such times the cluster may need.
const WAITS_MAX: u32 = 20;

impl Plan {
    pub(crate) fn draw_space(rng: &mut Rng) -> Self {
        let mut plan = Self::draw(*rng.pick(&[Focus::Failover, Focus::Replicas]), rng);
        plan.add_journals(rng);
        plan.bits = 4;
        let ticks = OLD_TICKS / plan.producers.len() as u64;
        for producer in &mut plan.producers {
            (producer.ticks, producer.burst_max, producer.lane_slots) = (ticks, 64, 256);
            producer.memory_only = false;
        }
        if let Some(journals) = &mut plan.journals {
            journals.history_ns = Some(0);
            journals.has_small_disks = true;
            journals.interval = rng.within(4_000, 12_000);
            journals.grain = Grain { chunk: 64, span: 512 };
            journals.speed = 25;
        }
        plan
    }
}

impl World {
    fn journal_of(&self, node: usize) -> &Journal {
        let process = self.machines[node].process.as_ref().expect("a cluster at rest");
        process.workers.as_ref().expect("a node with a journal").journal()
    }

    /// Lets the cluster cope with a small disk, and checks it. Then the disks are large again.
    pub(crate) fn run_on_small_disks(&mut self) -> Verdict {
        self.run_until_quiet()?;
        let began = self.log.index();
        let small = self.rng.below(self.machines.len() as u64) as usize;
        let id = self.machines[small].id;
        let held = self.log.assignments().filter(|(_, it)| it.holds(id)).count();
        self.limit_disks(small);
        self.feeders.iter_mut().for_each(|feeder| feeder.goal += NEW_TICKS);
        let ends_all = self.rng.chance(300_000);
        if ends_all {
            let later = self.rng.log_within(MS, 60 * MS);
            let ends = ends_of_all(self.plan.nodes, false, &mut self.rng);
            self.schedule(ends.into_iter().map(|(ns, fault)| (later + ns, fault)).collect());
            self.run_for(later + 12 * MS)?;
        }
        self.run_until_quiet()?;
        self.recover_from(self.now())?;
        let placement = self.log.placement();
        // A disk without any capacity is tight even when it is empty.
        let holders = placement.assignments.iter().flat_map(|it| it.in_sync());
        let tight = BTreeSet::from_iter(holders.filter(|node| placement.is_tight(*node)));
        ensure(Oracle::Space, tight.is_empty(), || format!("{tight:?} stay tight"))?;
        let made = self.new_copies_since(began);
        // The cluster may balance itself, too, and the node may get copies back. Those of a node
        // that returns late are made again elsewhere.
        let most = (self.plan.copies << self.plan.bits) / 2 + 2 * held;
        ensure(Oracle::Space, made <= most || ends_all, || {
            format!("{made} copies were made to relieve node {id}, which had {held}")
        })?;
        self.heal_journals();
        Ok(())
    }

    /// Leaves one disk with a half to a little more than its node has.
    fn limit_disks(&mut self, small: usize) {
        let nodes = self.machines.len();
        let uses = Vec::from_iter((0..nodes).map(|node| self.journal_of(node).disk_use(|_| true)));
        let all: u64 = uses.iter().map(|disk| disk.live).sum();
        let largest = uses.iter().map(|disk| disk.live).max().unwrap_or(0);
        let share = (all / (nodes as u64 - 1)).max(largest) + SLACK_BYTES;
        let kept = RESERVE_BYTES * 9 / 8 + self.journal_plan().interval;
        for (node, DiskUse { live, dead, .. }) in uses.into_iter().enumerate() {
            let capacity = if node == small {
                live * self.rng.within(50, 115) / 100
            } else {
                share * self.rng.within(100, 150) / HIGH_WATER_PERCENT
            };
            let used = live + dead + self.journal_of(node).counters().log_bytes;
            // A real node ends if its disk has no room even for the log.
            let free = (capacity + kept).saturating_sub(used);
            let free = free.max(RESERVE_BYTES * 3 / 4);
            self.trace().note(|| format!("node {} has {live} live bytes, {free} free", node + 1));
            self.journals.sites[node].disk.leave_free(Some(free));
        }
    }

    /// Runs until the cluster is at rest, and then has changed no assignment for a while.
    fn run_until_quiet(&mut self) -> Verdict {
        for _ in 0..WAITS_MAX {
            self.run_until_rest(self.now() + RECOVER_WITHIN_NS)?;
            let before = self.log.placement().assignments.clone();
            self.run_for(QUIET_NS)?;
            if self.log.placement().assignments == before {
                return Ok(());
            }
        }
        ensure(Oracle::Space, false, || "the moves do not end".into())
    }

    /// How often a node has got a copy since the entry `began`.
    fn new_copies_since(&self, began: u64) -> usize {
        let assignments = |index| &self.log.view(index).placement().assignments;
        let changes = (began..self.log.index())
            .flat_map(|at| assignments(at).iter().zip(assignments(at + 1)));
        changes.map(|(old, new)| new.in_sync().filter(|node| !old.holds(*node)).count()).sum()
    }
}
