//! Schedules in which the nodes keep journals, and so all of them may end at any time.
//!
//! * [`disk`]: the disks under the real journal.
//! * [`plan`]: the faults. `rot`: damage to several disks at once.
//! * `history`: eviction. `space`: disks that are too small for a history.
//! * `start`: how a node returns. `workers`: who writes, syncs and checkpoints.
//! * `requests`: syncs and the positions of feeds. `deletions`: an operator deletes ticks.
//! * `checks`: what [`Levels`] gets to see.
//!
//! After the faults, the cluster must come to rest with every tick that it has promised to keep.
//! Then all nodes end once more, and must return with the same ticks.

mod checks;
mod deletions;
pub mod disk;
mod history;
pub mod plan;
mod requests;
mod rot;
mod space;
mod start;
mod workers;

pub use workers::Workers;

use super::fault::Fault;
use super::oracle::Verdict;
use super::oracle::levels::{Cause, Levels};
use super::plan::MS;
use super::world::{Event, World};
use disk::{Backup, Meddling, Mishap, SimDisk, Snapshot};
use plan::{JournalFault, JournalPlan, ends_of_all};
use requests::Requests;
use start::Starting;
use std::collections::BTreeSet;
use zepto_cluster::topology::journals::JournalStep;
use zepto_cluster::topology::{Applied, AssignmentChange, ChangeKind, Command};
use zepto_core::{Incarnation, NodeId, PartitionId};
use zepto_journal::Disk;

/// Free bytes of a disk below which ticks are refused.
const RESERVE_BYTES: u64 = 32 << 10;

/// Something that happens in a schedule with journals.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// A starting node learns that it has joined.
    Joined(usize, Incarnation),
    /// A starting node learns that the log has its offer.
    Offered(usize, Incarnation),
    /// The workers of a node's journal run.
    Work(usize, Incarnation),
    /// Syncs and deletions go on.
    Serve,
}

/// What a schedule knows about journals.
#[derive(Default)]
pub(super) struct Journals {
    /// By node.
    sites: Vec<Site>,
    /// Whether the journals have had all ticks at some time. Their promises hold from then on.
    pub are_complete: bool,
    /// Whether ticks may have been refused because of a disk.
    pub may_refuse: bool,
    /// Whether a copy has taken over from an owner that may have refused its last ticks.
    is_overtaken: bool,
    /// The copies that were in sync at the last rot.
    rotten: BTreeSet<(NodeId, PartitionId)>,
    pub levels: Levels,
    requests: Requests,
    /// The deletion that is on its way.
    deletion: Option<deletions::Request>,
}

/// The machine of a node.
struct Site {
    disk: SimDisk,
    /// The number of its boots.
    boots: u64,
    stalled_until: u64,
    backup: Option<Snapshot>,
    /// Whether anything but the node has changed its files.
    is_meddled: bool,
    starting: Option<Starting>,
}

impl Journals {
    /// How often a node has opened a file.
    pub fn opened_files(&self, node: usize) -> u64 {
        self.sites.get(node).map_or(0, |site| site.disk.opened())
    }

    /// Whether a node has a process whose shards do not run yet.
    pub fn is_starting(&self, node: usize) -> bool {
        self.sites.get(node).is_some_and(|site| site.starting.is_some())
    }
}

impl World {
    fn journal_plan(&self) -> JournalPlan {
        self.plan.journals.expect("a schedule with journals")
    }

    /// Gives each node a disk, and starts it.
    pub(super) fn begin_journals(&mut self) {
        let plan = self.journal_plan();
        if plan.is_on {
            self.log.commit(&Command::Journal(Box::new(JournalStep::On)));
        }
        for node in 0..self.machines.len() {
            let disk = SimDisk::new(self.rng.split());
            self.journals.sites.push(Site {
                disk,
                boots: 0,
                stalled_until: 0,
                backup: None,
                is_meddled: false,
                starting: None,
            });
            self.machines[node].clock.speed_up(plan.speed);
            self.found(node);
        }
        self.journals.are_complete = plan.is_on;
        if plan.has_faults {
            self.begin_feeds();
            self.at(0, Event::Journal(Step::Serve));
        }
    }

    /// Syncs a cluster that is at rest, and ends all its nodes. They start again.
    pub(super) fn end_all(&mut self) -> Verdict {
        let cuts_power = self.journal_plan().cuts_power;
        self.sync_now()?;
        let ends = ends_of_all(self.plan.nodes, cuts_power, &mut self.rng);
        self.schedule(ends);
        self.run_for(12 * MS)
    }

    fn schedule(&mut self, faults: Vec<(u64, JournalFault)>) {
        for (ns, fault) in faults {
            self.after(ns, Event::Fault(Fault::Journal(fault)));
        }
    }

    /// Whether all nodes that are left run, with complete journals, and no deletion is on its way.
    pub(super) fn have_journals_rested(&self) -> bool {
        let processes = self.machines.iter().flat_map(|machine| &machine.process);
        let mut shards = processes.flat_map(|it| &it.shards);
        let last = self.log.placement().deletions.last();
        self.plan.journals.is_none()
            || self.journals.are_complete
                && self.journals.deletion.is_none()
                && shards.all(|it| it.shard.has_deleted(last))
                && self
                    .machines
                    .iter()
                    .all(|machine| machine.is_lost || self.is_healthy(machine.id))
    }

    pub(super) fn step_journals(&mut self, step: Step) {
        match step {
            Step::Joined(node, incarnation) => self.offer(node, incarnation),
            Step::Offered(node, incarnation) => self.begin_running(node, incarnation),
            Step::Work(node, incarnation) => self.run_workers(node, incarnation),
            Step::Serve => self.serve(),
        }
    }

    /// Follows an entry of the log.
    pub(super) fn follow_entry(&mut self, command: &Command, applied: &Applied) {
        self.follow_start(command, applied);
        self.follow_deletion(command, applied);
        self.note_losses(command, applied);
        let admits = |change: &AssignmentChange| matches!(change.what, ChangeKind::Admit(_));
        let plan = self.journal_plan();
        if let (Command::Change { changes, .. }, Applied::Changed(_)) = (command, applied)
            && changes.iter().any(admits)
            && self.now() + 20 * MS < self.plan.heal_ns
            && self.rng.chance(plan.admission_ppm)
        {
            let later = self.rng.log_within(10_000, 8 * MS);
            let ends = ends_of_all(self.plan.nodes, plan.cuts_power, &mut self.rng);
            self.schedule(ends.into_iter().map(|(ns, fault)| (later + ns, fault)).collect());
        }
    }

    /// Applies a planned fault.
    pub(super) fn inject_into_journals(&mut self, fault: JournalFault) {
        let now = self.now();
        let journals = &mut self.journals;
        match fault {
            JournalFault::SwitchOn => self.propose(Command::Journal(Box::new(JournalStep::On))),
            JournalFault::Delete => self.begin_deletion(),
            JournalFault::Stall { node, for_ns } => {
                journals.sites[node as usize - 1].stalled_until = now + for_ns;
            }
            JournalFault::Fill { node, free } => {
                journals.may_refuse = true;
                journals.sites[node as usize - 1].disk.leave_free(free);
            }
            JournalFault::End { node, cuts_power, down_ns } => {
                if self.may_lose(node as usize - 1) {
                    self.end_process(node as usize - 1, cuts_power, down_ns);
                }
            }
            _ if !journals.are_complete => {}
            JournalFault::Rot => self.rot(),
            JournalFault::Mishap { node, calls, mishap } => {
                if mishap == Mishap::Error {
                    journals.may_refuse = true;
                    journals.levels.expect(Cause::Damage);
                }
                journals.sites[node as usize - 1].disk.plan(Some((calls, mishap)));
            }
            JournalFault::Flip { node } => {
                journals.levels.expect(Cause::Damage);
                journals.sites[node as usize - 1].is_meddled = true;
                let name = journals.sites[node as usize - 1].disk.flip_bit();
                self.trace().note(|| format!("{now:>12} a bit flips in {name:?}"));
            }
            JournalFault::Wipe { node, down_ns } => {
                journals.levels.expect(Cause::Damage);
                journals.sites[node as usize - 1].disk.put_back(Backup::new());
                self.end_process(node as usize - 1, false, down_ns);
            }
            JournalFault::BadReads { node, after, count } => {
                journals.sites[node as usize - 1].disk.fail_reads(after, count);
            }
            JournalFault::Meddle { node } => self.meddle(node as usize - 1),
            JournalFault::Backup { node } => {
                let site = &mut journals.sites[node as usize - 1];
                site.backup = Some(site.disk.snapshot());
            }
            JournalFault::PutBack { node, down_ns, is_unseen } => {
                let site = &mut journals.sites[node as usize - 1];
                if let Some(backup) = site.backup.take() {
                    journals.levels.expect(Cause::Damage);
                    journals.levels.is_rolled_back |= is_unseen;
                    journals.may_refuse |= is_unseen;
                    if is_unseen {
                        site.disk.roll_back(backup)
                    } else {
                        site.disk.put_back(backup.1)
                    }
                    self.end_process(node as usize - 1, false, down_ns);
                }
            }
            JournalFault::Recover => {
                let partitions = self.log.placement().offline().count() as u32;
                self.propose(Command::Recover { partitions });
            }
        }
    }

    fn meddle(&mut self, node: usize) {
        let site = &mut self.journals.sites[node];
        let names = site.disk.list().expect("a folder");
        if names.is_empty() {
            return;
        }
        let name = self.rng.pick(&names);
        let meddling = *self.rng.pick(&Meddling::ALL);
        site.disk.meddle(name, meddling);
        site.is_meddled = true;
        // The node may end before it has written the file again.
        self.journals.levels.expect(Cause::Damage);
        self.trace().note(|| format!("node {}: {meddling:?} {name}", node + 1));
    }

    /// Ends the process of a node, if it has one.
    fn end_process(&mut self, node: usize, cuts_power: bool, down_ns: u64) {
        if self.journals.sites[node].starting.take().is_some()
            || self.machines[node].process.is_some()
        {
            self.end(node, down_ns);
        }
        if cuts_power {
            self.journals.levels.expect(Cause::PowerCut);
            self.reboot(node);
        }
    }

    /// A machine loses power, or only its disk does.
    fn reboot(&mut self, node: usize) {
        let now = self.now();
        let site = &mut self.journals.sites[node];
        if now.is_multiple_of(3) {
            return site.disk.remount();
        }
        site.disk.cut_power();
        site.boots += 1;
    }

    /// Ends a node whose disk has stopped it.
    fn end_by_disk(&mut self, node: usize) {
        let cuts_power = self.journal_plan().cuts_power && self.rng.chance(500_000);
        let down_ns = self.rng.log_within(MS, 10 * MS);
        self.end_process(node, cuts_power, down_ns);
    }

    /// All disks work again.
    pub(super) fn heal_journals(&mut self) {
        for site in &mut self.journals.sites {
            site.disk.plan(None);
            site.disk.fail_reads(0, 0);
            site.disk.leave_free(None);
            site.stalled_until = 0;
        }
    }
}
