//! Runs writers, syncers and checkpointers. As on a thread, each one sleeps until it is woken or
//! its time has come, and may be late.

use super::Step;
use crate::rng::Rng;
use crate::world::{Event, World};
use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use zepto_cluster::space::{Patience, Situation};
use zepto_cluster::topology::Topology;
use zepto_core::Incarnation;
use zepto_core::dedupe::Producers;
use zepto_core::time::Nanos;
use zepto_journal::{Journal, Pace, Parts, Recorder, Worker};

/// Longest time for which a node goes on after its journal has failed.
const FAILED_NS_MAX: u64 = 5_000_000;
/// The chance per million that a node checks its files in a step.
const CHECK_PPM: u64 = 50_000;
/// The chance that it then begins to read them.
const SCRUB_PPM: u64 = 100_000;
/// Time between two decisions about a full disk.
const SPACE_EVERY_NS: u64 = 2_000_000;
/// A pause of a node that is skipped in one step.
const LONG_PAUSE_NS: u64 = 100_000_000;

/// The journal of a running process.
pub struct Workers {
    journal: Journal,
    threads: Vec<Thread>,
    /// When the node ends, because its journal has failed.
    ends_at: Option<u64>,
    patience: Patience,
    /// When the node looks at its disk next.
    looks_at: u64,
}

struct Thread {
    step: Box<dyn FnMut(Nanos) -> Option<Duration>>,
    is_woken: Arc<AtomicBool>,
    due: Option<Nanos>,
}

impl Workers {
    /// Also returns what each shard gets.
    pub(super) fn new(journal: Journal, parts: Vec<Parts>) -> (Self, Vec<(Recorder, Producers)>) {
        let mut threads = Vec::new();
        let mut ends = Vec::new();
        for (shard, parts) in parts.into_iter().enumerate() {
            let Parts { recorder, producers, mut writer, mut syncer, mut checkpointer } = parts;
            let mut add = |worker, step| {
                let is_woken = Arc::new(AtomicBool::new(true));
                let flag = Arc::clone(&is_woken);
                journal.on_wake(shard, worker, move || flag.store(true, Relaxed));
                threads.push(Thread { step, is_woken, due: None });
            };
            add(
                Worker::Writer,
                Box::new(move |_| {
                    let pause = writer.step();
                    writer.check();
                    pause
                }),
            );
            add(Worker::Syncer, Box::new(move |now| syncer.step(now)));
            add(
                Worker::Checkpointer,
                Box::new(move |now| {
                    let pause = checkpointer.step(now);
                    checkpointer.check();
                    pause
                }),
            );
            ends.push((recorder, producers));
        }
        (Self { journal, threads, ends_at: None, patience: Patience::default(), looks_at: 0 }, ends)
    }

    /// Whether the journal has all ticks of its node.
    pub(super) fn is_complete(&self) -> bool {
        self.journal.is_complete()
    }

    pub(super) fn journal(&self) -> &Journal {
        &self.journal
    }

    fn step(&mut self, now: Nanos, diligence_ppm: [u64; 3], rng: &mut Rng) {
        self.journal.look_at_space();
        for (thread, ppm) in self.threads.iter_mut().zip(diligence_ppm.into_iter().cycle()) {
            let is_due = thread.is_woken.load(Relaxed) || thread.due.is_some_and(|due| due <= now);
            if is_due && rng.chance(ppm) {
                thread.is_woken.store(false, Relaxed);
                thread.due = (thread.step)(now).map(|pause| now.after(pause));
            }
        }
    }
}

impl World {
    /// Lets the workers of a node run.
    ///
    /// # Panics
    /// If the journal fails on a good disk: the schedule has found a defect.
    pub(super) fn run_workers(&mut self, node: usize, incarnation: Incarnation) {
        let now = self.now();
        let plan = self.journal_plan();
        let machine = &mut self.machines[node];
        let site = &self.journals.sites[node];
        let Some(process) = machine.process.as_mut().filter(|_| machine.incarnation == incarnation)
        else {
            return;
        };
        if machine.paused_until > now + LONG_PAUSE_NS {
            let until = machine.paused_until;
            return self.at(until, Event::Journal(Step::Work(node, incarnation)));
        }
        let is_on = machine.view.load().placement().journals.is_on();
        match &mut process.workers {
            _ if machine.paused_until.max(site.stalled_until) > now => {}
            None if is_on => self.switch_on(node),
            None => {}
            Some(workers) => {
                workers.step(machine.clock.read(now), plan.diligence_ppm, &mut self.rng);
                if plan.has_faults && self.rng.chance(CHECK_PPM) {
                    let mut lost = Vec::new();
                    let checked = workers.journal.check_files(&mut lost);
                    assert!(checked.is_ok() || site.disk.has_refused(), "{checked:?}");
                    assert!(lost.is_empty() || site.is_meddled, "{lost:?}");
                    let found = workers.journal.findings();
                    let has_cause = site.is_meddled
                        || site.disk.has_refused()
                        || self.journals.levels.has_cause();
                    assert!(found.damaged.is_empty() || has_cause, "{found:?}");
                    if self.rng.chance(SCRUB_PPM) {
                        workers.journal.scrub(*self.rng.pick(&[Pace::Slow, Pace::Fast]));
                    }
                }
                if let (Some(why), None) = (workers.journal.failure(), workers.ends_at) {
                    assert!(
                        site.disk.has_refused(),
                        "the journal of node {} fails: {why}",
                        node + 1
                    );
                    self.network.trace.note(|| format!("{now:>12} node {}: {why}", node + 1));
                    // A node with an only copy goes on, and refuses ticks.
                    if self.rng.chance(500_000) {
                        workers.journal.give_up();
                    }
                    workers.ends_at = Some(now + self.rng.below(FAILED_NS_MAX));
                }
                let is_over = site.disk.is_halted() || workers.ends_at.is_some_and(|at| at <= now);
                if is_over && self.may_lose(node) {
                    return self.end_by_disk(node);
                }
                self.look_at_space(node);
                self.operate_history(node);
            }
        }
        let pause = self.pause_after(self.plan.step_ns, self.machines[node].idle);
        self.after(pause, Event::Journal(Step::Work(node, incarnation)));
    }

    /// A node reports its disk, and decides whether ticks wait for it.
    fn look_at_space(&mut self, node: usize) {
        let now = self.now();
        let Topology { balancing, .. } = *self.log.topology();
        let machine = &mut self.machines[node];
        let workers = machine.process.as_mut().and_then(|it| it.workers.as_mut());
        let Some(workers) = workers.filter(|it| it.looks_at <= now) else { return };
        workers.looks_at = now + SPACE_EVERY_NS;
        let view = machine.view.load();
        let placement = view.placement();
        let me = placement.member(machine.id).filter(|me| me.incarnation == machine.incarnation);
        let Some(me) = me else { return };
        let journal = &workers.journal;
        let disk = journal.disk_use(|partition| placement.needs_bytes_of(me.id, partition));
        let is_full = journal.space().is_full;
        let situation = Situation { placement, balancing, me: me.id, disk, is_full };
        journal.expect_room(workers.patience.step(machine.clock.read(now), &situation));
        if let Some(command) = placement.report_space(me, disk) {
            self.propose(command);
        }
    }

    /// A node that is stopped closes its journal. Then a restart of its machine costs nothing.
    pub(crate) fn close_journal(&mut self, node: usize) {
        let process = self.machines[node].process.as_mut();
        let Some(Workers { journal, .. }) = process.and_then(|it| it.workers.take()) else {
            return;
        };
        let is_closed = journal.close().is_ok() && journal.failure().is_none();
        if is_closed && journal.is_complete() && self.rng.chance(500_000) {
            self.reboot(node);
        }
    }
}
