//! Rot at rest: all nodes end, and return with damaged checkpoints.

use super::disk::Meddling;
use super::plan::JournalFault;
use crate::fault::Fault;
use crate::oracle::levels::Cause;
use crate::oracle::{Content, Oracle, Verdict, ensure};
use crate::plan::{MS, Plan};
use crate::rng::Rng;
use crate::world::World;
use zepto_cluster::topology::{ChangeKind, Command};

impl Plan {
    /// Draws a schedule of the focus `journals`, with rot and more deletions.
    pub(crate) fn draw_rot(&mut self, rng: &mut Rng) {
        self.draw_journals(rng);
        let Some(journals) = &mut self.journals else { return };
        journals.is_on = true;
        journals.interval = journals.interval.min(rng.log_within(500, 4_000));
        journals.has_only_rot = rng.chance(500_000);
        if journals.has_only_rot {
            (journals.cuts_power, journals.admission_ppm) = (false, 0);
            self.faults.clear();
        }
        let may_fork = journals.cuts_power && rng.chance(400_000);
        for _ in 0..if journals.has_only_rot { 1 } else { rng.within(1, 4) } {
            let at = rng.within(15 * MS, self.heal_ns - 10 * MS);
            self.faults.push((at, Fault::Journal(JournalFault::Rot)));
            if may_fork && at > 30 * MS {
                self.fork_before(at, rng);
            }
            for _ in 0..rng.below(3) {
                // Only some copies may have carried it out.
                self.faults
                    .push((at - rng.log_within(MS, 14 * MS), Fault::Journal(JournalFault::Delete)));
            }
            for _ in 0..rng.below(3) {
                let node = 1 + rng.below(self.nodes.into()) as u32;
                let end = JournalFault::End { node, cuts_power: false, down_ns: MS };
                self.faults.push((rng.within(at + 1, self.heal_ns), Fault::Journal(end)));
            }
        }
        self.faults.sort_by_key(|(at, _)| *at);
    }

    /// The other nodes lose their last ticks, and use the sequences again. Node 1 has these ticks,
    /// and returns with the rot.
    fn fork_before(&mut self, rot: u64, rng: &mut Rng) {
        let at = rng.within(5 * MS, rot - 20 * MS);
        for node in 1..=self.nodes {
            let down_ns = if node == 1 { rot - at + rng.below(8 * MS) } else { MS };
            self.faults.push((
                at,
                Fault::Journal(JournalFault::End { node, cuts_power: node > 1, down_ns }),
            ));
        }
        self.faults.push((at + 2 * self.detect_ns + 4 * MS, Fault::Journal(JournalFault::Recover)));
    }
}

impl World {
    pub(super) fn rot(&mut self) {
        let plan = self.journal_plan();
        let cuts_power = plan.cuts_power && self.rng.chance(500_000);
        self.journals.levels.expect(Cause::Damage);
        let copies = self.log.assignments().flat_map(|(id, it)| it.copies.map(|node| (node, id)));
        self.journals.rotten = copies.collect();
        for node in 0..self.machines.len() {
            let down_ns = self.rng.log_within(MS, 8 * MS);
            self.end_process(node, cuts_power, down_ns);
            let site = &mut self.journals.sites[node];
            site.is_meddled = true;
            for _ in 0..self.rng.log_within(1, 32) {
                let name = site.disk.flip_bit_in(".ticks");
                if let Some(name) = name.filter(|_| self.rng.chance(50_000)) {
                    site.disk.meddle(&name, Meddling::Remove);
                }
            }
            if !plan.has_only_rot && self.rng.chance(200_000) {
                site.disk.flip_bit_in(".blocks");
            }
        }
    }

    /// A switch that was on its way when the nodes ended may drop a copy. Nothing proves that its
    /// unsettled ticks are the new owner's, so it is enough to set them aside.
    pub(super) fn note_switches(&mut self, command: &Command) {
        let Command::Change { node, changes, .. } = command else { return };
        for change in changes.iter().filter(|it| matches!(it.what, ChangeKind::Switch(_))) {
            if !self.log.placement().assignment(change.partition).is_some_and(|it| it.holds(*node))
            {
                self.journals.rotten.retain(|copy| *copy != (*node, change.partition));
            }
        }
    }

    /// Where rot is the only fault, a loss is on record only if a sequence is missing.
    pub(super) fn check_rot(&self, contents: &[Content]) -> Verdict {
        for content in contents.iter().filter(|_| self.journal_plan().has_only_rot) {
            let id = content.partition;
            let mut losses = self.log.placement().recovery.losses.iter();
            let lacks_ticks = content.ticks.len() as u64 + 1 < content.watermark;
            let is_right = lacks_ticks || !losses.any(|loss| loss.partitions.contains(id));
            ensure(Oracle::Survival, is_right, || format!("a false alarm about partition {id}"))?;
        }
        Ok(())
    }
}
