//! The leader that plans moves, and operators that let jobs begin and end.

use super::parts::reader_of;
use super::world::World;
use zepto_cluster::controllers::jobs::{Effect, Inputs};
use zepto_cluster::space::PartitionBytes;
use zepto_cluster::topology::jobs::{Plan, PlannedMove, Purpose, Role};
use zepto_cluster::topology::{Applied, Assignment, Command, Topology};
use zepto_core::{NodeId, PartitionId};

impl World {
    /// Lets the leader decide about jobs.
    pub(super) fn run_planner(&mut self) {
        let bytes = &self.partition_bytes();
        let inputs =
            Inputs { bytes, ..Inputs::of(self.log.topology(), 1 + self.now() / 1_000_000) };
        if let Some(Effect::Propose(command)) = self.planner.step(&inputs) {
            self.propose(command);
        }
    }

    /// What the owners tell of their partitions, if the next plan needs that.
    fn partition_bytes(&self) -> PartitionBytes {
        let Topology { placement, jobs, .. } = self.log.topology();
        let asked = self.log.assignments().filter(|_| self.planner.needs_bytes(placement, jobs));
        let told = asked.filter_map(|(partition, assignment)| {
            let process = self.machines[assignment.owner()?.0 as usize - 1].process.as_ref()?;
            Some((partition, reader_of(process)(partition).load(partition, 0, 0)?.disk_bytes))
        });
        told.collect()
    }

    /// An operator moves some partitions to a node, in one group or each for itself.
    pub(super) fn apply_plan(&mut self, to: u32, is_group: bool) {
        let planned = |(partition, assignment): (PartitionId, Assignment)| {
            let from = assignment.owner()?;
            let one = PlannedMove::new(partition, from, NodeId(to), Role::Owner);
            (from != NodeId(to) && partition.0.is_multiple_of(2))
                .then_some(PlannedMove { group: u32::from(is_group), ..one })
        };
        let plan = Plan {
            purpose: Purpose::Plan,
            asked_by: String::from("operator").into(),
            why: String::new(),
            at_ms: 1,
            for_index: self.log.placed(),
            leave: Vec::new(),
            parallel: 0,
            moves: self.log.assignments().filter_map(planned).collect(),
        };
        self.propose(Command::Plan(Box::new(plan)));
    }

    /// Checks that a plan of an operator moves partitions from the owners that the operator saw.
    ///
    /// # Panics
    /// If it does not: the schedule has found a defect.
    pub(super) fn check_plan(&self, command: &Command, applied: &Applied) {
        let (Command::Plan(plan), Applied::Changed(_)) = (command, applied) else { return };
        let before = self.log.view(self.log.index() - 1);
        for one in &plan.moves {
            let owner = before.placement().assignment(one.partition).and_then(Assignment::owner);
            assert_eq!(owner, Some(one.from), "an outdated plan was accepted: {one:?}");
        }
    }

    /// An operator cancels the newest job, or undoes it.
    pub(super) fn end_newest_job(&mut self, undoes: bool) {
        let jobs = self.log.jobs();
        let Some(job) = jobs.iter().next_back() else { return };
        if !undoes {
            return self.propose(Command::CancelJob { job: job.id, at_ms: 1 });
        }
        let Some((moves, _)) = jobs.undo(job.id, self.log.placement()) else { return };
        let plan = Plan {
            purpose: Purpose::Undo(job.id),
            asked_by: String::from("operator").into(),
            why: String::new(),
            at_ms: 1,
            for_index: self.log.placed(),
            leave: Vec::new(),
            parallel: 1,
            moves,
        };
        self.propose(Command::Plan(Box::new(plan)));
    }
}
