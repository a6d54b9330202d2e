//! Nodes with history. They evict at random, under the oracles of all other focuses.

use crate::fault::Fault;
use crate::focus::Focus;
use crate::lanes::send;
use crate::oracle::levels::Cause;
use crate::plan::{MS, Plan};
use crate::rng::Rng;
use crate::world::World;
use zepto_cluster::topology::history::HistoryStep;
use zepto_journal::Grain;
use zepto_shard::ShardCommand;

/// The focuses whose schedules get history.
const FOCUSES: &[Focus] = &[
    Focus::Journals,
    Focus::Journals,
    Focus::Subscribers,
    Focus::Subscribers,
    Focus::Fills,
    Focus::Rot,
    Focus::Failover,
    Focus::Laggards,
    Focus::Mixed,
    Focus::Moves,
    Focus::Drains,
    Focus::Stops,
    Focus::Snapshots,
    Focus::Retention,
    Focus::Readers,
];
/// The chance per million that an operator acts on a shard in a step.
const CHANGE_PPM: u64 = 50_000;

impl Plan {
    pub(crate) fn draw_history(rng: &mut Rng) -> Self {
        let mut plan = Self::draw(*rng.pick(FOCUSES), rng);
        plan.add_journals(rng);
        let ticks: u64 = plan.producers.iter().map(|producer| producer.ticks).sum();
        if let Some(journals) = &mut plan.journals {
            journals.history_ns = Some(rng.below(plan.heal_ns) * u64::from(rng.chance(300_000)));
            if !journals.has_faults {
                (journals.interval, journals.speed) = (500 + rng.below(4 * ticks + 1), 100);
                journals.grain = Grain { chunk: *rng.pick(&[4, 16]), span: *rng.pick(&[64, 512]) };
            }
        }
        plan
    }

    /// Draws such a plan with three copies, whose replicas differ when their owner crashes.
    pub(crate) fn draw_rewinds(rng: &mut Rng) -> Self {
        let mut plan = Self::draw_history(rng);
        while plan.copies != 3 {
            plan = Self::draw_history(rng);
        }
        let mut at = MS;
        for _ in 0..3 {
            at += rng.within(MS, plan.heal_ns / 4);
            let from = 1 + rng.below(plan.nodes.into()) as u32;
            let to = 1 + (from + rng.below(u64::from(plan.nodes) - 1) as u32) % plan.nodes;
            let crash = Fault::CrashNode { node: from, down_ns: rng.log_within(MS, 20 * MS) };
            plan.faults.push((at, Fault::Stall { from, to, for_ns: 20 * MS }));
            plan.faults.push((at + rng.below(MS), crash));
        }
        plan.faults.sort_by_key(|(at, _)| *at);
        plan
    }
}

impl World {
    /// Now and then, switches history on, or tells a shard how much it may keep in memory.
    pub(super) fn operate_history(&mut self, node: usize) {
        if self.journal_plan().history_ns.is_none_or(|from| self.now() < from)
            || !self.rng.chance(CHANGE_PPM)
        {
            return;
        }
        if !self.log.placement().journals.has_history {
            let step =
                if self.has_retention() { HistoryStep::OnAfterRetention } else { HistoryStep::On };
            return self.propose(step.into());
        }
        let shard = self.rng.below(self.plan.shards.into()) as u16;
        let bytes = *self.rng.pick(&[0, 0, 0, 8_000, u64::MAX]);
        send(&self.machines[node], shard, ShardCommand::EvictBeyond(bytes));
        let restarting = self.log.placement().journals.history.restarting.first_key_value();
        if let Some((&node, &(incarnation, _))) = restarting
            && (self.healed || self.rng.chance(10_000))
        {
            self.propose(HistoryStep::Overdue(node, incarnation).into());
        }
        if self.healed {
            self.discard(node, shard);
        }
    }

    /// Gives up the ticks that no copy has, while all nodes run.
    fn discard(&mut self, node: usize, number: u16) {
        let machine = &self.machines[node];
        let Some(process) = &machine.process else { return };
        let shard = &process.shards[usize::from(number)].shard;
        let holes = shard.unrepaired();
        let index = self.log.index();
        let all_run = self.machines.iter().all(|it| it.is_lost || self.is_healthy(it.id));
        if holes.is_empty() || !all_run || shard.view_index() < self.log.placement().index {
            return;
        }
        let losses = &self.log.placement().recovery.losses;
        if !holes.iter().all(|(id, _)| losses.iter().any(|loss| loss.partitions.contains(*id))) {
            let step = HistoryStep::Discard(machine.id, holes.iter().map(|(id, _)| *id).collect());
            return self.propose(step.into());
        }
        self.trace().note(|| format!("node {} discards {holes:?}", node + 1));
        (self.lost_data, self.journals.levels.has_holes) = (true, true);
        for (partition, hole) in &holes {
            assert!(
                self.journals.levels.reported(*partition, index, Cause::Damage),
                "{hole:?} has no cause"
            );
        }
        send(machine, number, ShardCommand::Discard(holes));
    }
}
