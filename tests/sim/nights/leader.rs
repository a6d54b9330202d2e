//! The log and its leader. A leader may be behind, and its proposals may come late.

use super::{MS, Step};
use crate::log::join;
use crate::rng::Rng;
use crate::world::{Event, World};
use std::collections::BTreeMap;
use zepto_cluster::recovery::restore::{Inputs, RestorePolicy, next};
use zepto_cluster::topology::Command;
use zepto_core::Incarnation;

/// Stands for [`zepto_cluster::recovery::restore::PATIENCE`].
const PATIENCE_NS: u64 = 8 * MS;

#[derive(Default)]
pub(super) struct Leader {
    which: RestorePolicy,
    /// If not, one node is enough for the log, like the only voter among learners.
    needs_majority: bool,
    node: usize,
    /// The incarnation of each member and whether it takes part, and when that last changed.
    members: (Vec<(Incarnation, bool)>, u64),
}

impl Leader {
    pub fn draw(rng: &mut Rng) -> Self {
        let which = *rng.pick(&[RestorePolicy::Stopped, RestorePolicy::Latest]);
        Self { which, needs_majority: rng.chance(500_000), ..Self::default() }
    }
}

impl World {
    /// Whether enough nodes run for the log to take entries.
    pub(crate) fn has_quorum(&self) -> bool {
        let running = self.machines.iter().filter(|machine| machine.process.is_some()).count();
        running > if self.nights.leader.needs_majority { self.machines.len() / 2 } else { 0 }
    }

    /// A node asks to join until the log has taken it.
    pub(super) fn join_again(&mut self, node: usize) {
        let id = self.machines[node].id;
        let incarnation = self.machines[node].incarnation;
        let member = self.log.placement().member(id);
        if member.is_some_and(|member| member.incarnation < incarnation) && self.has_quorum() {
            self.propose(join(id.0, incarnation, self.plan.shards));
        }
    }

    pub(super) fn lead_return(&mut self) {
        let pause = self.rng.within(MS / 4, 2 * MS);
        self.after(pause, Event::Night(Step::Lead));
        let node = self.nights.leader.node;
        if !self.is_awake(node) || (!self.healed && self.rng.chance(30_000)) {
            self.nights.leader.node = self.rng.below(self.machines.len() as u64) as usize;
            return;
        }
        let now = self.now();
        let view = self.machines[node].view.load_full();
        let placement = view.placement();
        let members = placement.members.iter().map(|one| (one.incarnation, one.takes_part()));
        let members: Vec<_> = members.collect();
        if members != self.nights.leader.members.0 {
            self.nights.leader.members = (members, now);
        }
        if self.plan.has_snapshots && !self.healed && self.rng.chance(100_000) {
            self.schedule_snapshot();
        }
        let is_due = placement.auto_restores.is_running() || placement.offline().next().is_some();
        if !is_due || !self.has_quorum() {
            return;
        }
        let mut folders = BTreeMap::new();
        for member in placement.members.iter().filter(|member| member.takes_part()) {
            let other = member.id.0 as usize - 1;
            if self.is_awake(other) && (self.healed || !self.rng.chance(self.plan.loss_ppm)) {
                folders.insert(member.id, self.survey(other));
            }
        }
        let input = Inputs {
            placement,
            folders: &folders,
            which: self.nights.leader.which,
            is_new: false,
            is_patient: now - self.nights.leader.members.1 < PATIENCE_NS,
            now_ms: self.wall_ms(),
        };
        if let Some(step) = next(&input) {
            self.note(|| {
                format!("at {}: {:?}, {folders:?}", view.index(), placement.auto_restores)
            });
            self.propose(Command::AutoRestore(Box::new(step)));
        }
    }
}
