//! Nights: nodes stop and save their ticks, and the ticks return when they start again.
//!
//! ```text
//! operator: stops, kills, and all other faults
//!   ├─ saving ──── ShardCommand::Save, controllers::stop
//!   ├─ leader ──── recovery::restore
//!   ├─ sending ─── Producer, topology::auto_restores
//!   ├─ folders ─── recovery::files
//!   └─ programs ── Producer, topology::feeds
//! account: the ticks that the cluster owes
//! ```
//!
//! Unlike in other schedules, any node may be lost at any time, and the log needs running nodes.

mod account;
mod folders;
mod leader;
mod operator;
mod programs;
mod saving;
mod sending;

use super::oracle::{Failure, Oracle, Verdict};
use super::world::{Event, World};
use account::Account;
use folders::{Folder, Mount};
use leader::Leader;
use operator::Operator;
use programs::Program;
use saving::Saving;
use sending::Attempt;
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::recovery::files::Receipts;
use zepto_core::Incarnation;

const MS: u64 = 1_000_000;
/// Longest pause of a node or producer that has nothing to do.
pub(super) const LULL_NS: u64 = MS / 2;
/// Time after the faults within which all ticks must have returned.
const REST_WITHIN_NS: u64 = 2_000 * MS;

/// Something that happens in a schedule with nights.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// The operator does the thing with this number, unless it is done.
    Act(u32),
    /// A node is told to stop.
    Stop(usize, Incarnation),
    /// A node saves, sends and deletes.
    Work(usize, Incarnation),
    /// The leader looks at the automatic restore.
    Lead,
}

/// The state of a schedule with nights.
#[derive(Default)]
pub(super) struct Nights {
    operator: Operator,
    leader: Leader,
    nodes: Vec<Node>,
    /// One for each node, or one for all.
    folders: Vec<Folder>,
    programs: Vec<Program>,
    account: Account,
}

/// What a node has besides its shards.
#[derive(Default)]
struct Node {
    receipts: Receipts,
    mount: Mount,
    /// The scheduled snapshots that it has noted.
    noted: BTreeSet<String>,
    tasks: Tasks,
}

/// What a node forgets when its process ends.
#[derive(Default)]
struct Tasks {
    has_little_memory: bool,
    saving: Option<Saving>,
    attempt: Option<Attempt>,
    /// No attempt begins before this time.
    rests_until: u64,
    /// The snapshots that the last check could not read, and why.
    unreadable: BTreeMap<String, String>,
    /// The return after which it has deleted files.
    tidied: u64,
}

impl World {
    /// Prepares a schedule, before its nodes start.
    pub(super) fn begin_nights(&mut self) {
        let nodes = self.machines.len();
        self.nights = Nights {
            operator: Operator::draw(&mut self.rng),
            leader: Leader::draw(&mut self.rng),
            nodes: (0..nodes).map(|_| Node::default()).collect(),
            folders: (0..nodes).map(|_| Folder::default()).collect(),
            programs: self.feeders.iter().map(Program::of).collect(),
            account: Account::new(self.plan.bits),
        };
        self.add_senders();
        let first = self.rng.within(2 * MS, 20 * MS);
        self.after(first, Event::Night(Step::Act(0)));
        self.after(0, Event::Night(Step::Lead));
    }

    /// Runs the faults, and then one night without any.
    pub(super) fn run_nights(&mut self) -> Verdict {
        while !self.healed {
            self.run_for(MS)?;
        }
        if self.nights.nodes.iter().any(|node| node.tasks.has_little_memory) {
            self.stop_all(0);
        }
        self.run_until_morning()?;
        self.stop_all(0);
        self.run_until_morning()
    }

    fn run_until_morning(&mut self) -> Verdict {
        let deadline = self.now() + REST_WITHIN_NS;
        while !self.is_morning() {
            if self.now() > deadline {
                let message =
                    format!("{:?}; {:?}", self.log.placement().auto_restores, self.unfinished());
                return Err(Failure { oracle: Oracle::Liveness, message });
            }
            self.run_for(MS)?;
        }
        self.check_account()?;
        self.check_feeds()
    }

    /// Whether all nodes run, and all ticks have returned or were fed again.
    fn is_morning(&mut self) -> bool {
        let runs = |(node, state): (usize, &Node)| {
            self.is_healthy(self.machines[node].id) && state.tasks.saving.is_none()
        };
        !self.nights.operator.is_evening
            && self.nights.nodes.iter().enumerate().all(runs)
            && !self.log.placement().auto_restores.is_running()
            && self.has_recovered()
            && self.have_programs_ended()
    }

    /// Begins the tasks of a process that has just started.
    pub(super) fn wake(&mut self, node: usize) {
        let has_little_memory = self.has_small_stores();
        self.nights.nodes[node].tasks = Tasks { has_little_memory, ..Tasks::default() };
        self.mount_late(node);
        self.after(1, Event::Night(Step::Work(node, self.machines[node].incarnation)));
    }

    pub(super) fn step_night(&mut self, step: &Step) -> Verdict {
        match *step {
            Step::Act(number) => self.act_at_random(number),
            Step::Stop(node, incarnation) => self.tell_to_stop(node, incarnation),
            Step::Work(node, incarnation) => return self.work(node, incarnation),
            Step::Lead => self.lead_return(),
        }
        Ok(())
    }

    fn work(&mut self, node: usize, incarnation: Incarnation) -> Verdict {
        if !self.machines[node].holds_memory_of(incarnation) {
            return Ok(());
        }
        if self.is_awake(node) {
            self.join_again(node);
            self.tidy(node)?;
            self.send_parts(node);
            self.save(node);
        }
        let tasks = &self.nights.nodes[node].tasks;
        let is_busy = tasks.attempt.is_some() || tasks.saving.is_some();
        let pause = self.rng.within(MS / 20, if is_busy { MS / 3 } else { MS });
        self.after(pause, Event::Night(Step::Work(node, incarnation)));
        Ok(())
    }

    /// Whether a node runs, and is not paused.
    fn is_awake(&self, node: usize) -> bool {
        self.machines[node].process.is_some() && self.machines[node].paused_until <= self.now()
    }

    fn note(&self, text: impl FnOnce() -> String) {
        self.network.trace.note(|| format!("{:>12} {}", self.now(), text()));
    }
}
