//! What nodes do for clients: they sync all journals, and keep feed positions. A request that meets
//! a fault is given up.

use super::{Step, Workers};
use crate::feeder::new_feed;
use crate::lanes::{Progress, collect, reply, send};
use crate::machine::Machine;
use crate::oracle::levels::Moment;
use crate::oracle::{Oracle, Verdict, ensure};
use crate::plan::MS;
use crate::world::{Event, RECOVER_WITHIN_NS, World};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use zepto_cluster::topology::Command;
use zepto_cluster::topology::writers::{Scope, WriterStep};
use zepto_core::defect::Defect;
use zepto_core::{Epoch, Incarnation, NodeId};
use zepto_shard::ShardCommand;

/// Parts in which a feed is sent. After each one, it has a position.
const FEED_PARTS: u64 = 16;

/// The requests that are on their way.
#[derive(Default)]
pub(super) struct Requests {
    /// By producer: a position that waits for its sync.
    positions: BTreeMap<usize, (Command, Sync)>,
}

/// A sync of all running members.
pub(super) struct Sync {
    /// The number of acknowledgements before it, and the index of the log.
    after: Moment,
    members: Vec<(NodeId, Incarnation)>,
    answers: Vec<Receiver<()>>,
}

impl World {
    /// Lets all requests go on.
    pub(super) fn serve(&mut self) {
        let is_complete = |machine: &Machine| {
            let workers = machine.process.as_ref().and_then(|process| process.workers.as_ref());
            self.is_healthy(machine.id) && workers.is_some_and(Workers::is_complete)
        };
        self.journals.are_complete |= self.machines.iter().all(is_complete);
        for producer in 0..self.feeders.len() {
            self.keep_position(producer);
        }
        if let Some(request) = self.journals.deletion.take() {
            self.journals.deletion = self.go_on_deleting(request);
        }
        let pause = self.rng.within(MS / 10, MS / 2);
        self.after(pause, Event::Journal(Step::Serve));
    }

    fn running(&self) -> Vec<(NodeId, Incarnation)> {
        let running = self.log.placement().members.iter().filter(|member| member.takes_part());
        running.map(|member| (member.id, member.incarnation)).collect()
    }

    /// Asks all shards of the running members, which must know an index; `None` if one is gone.
    pub(super) fn begin_sync(&self, index: u64) -> Option<Sync> {
        let members = self.running();
        let mut answers = Vec::new();
        for &(node, _) in &members {
            let machine = &self.machines[node.0 as usize - 1];
            for shard in 0..self.plan.shards {
                let (sender, answer) = reply();
                let command = ShardCommand::Sync(index.max(machine.view.load().index()), sender);
                let is_asked = self.is_healthy(node) && send(machine, shard, command);
                answers.push(is_asked.then_some(answer)?);
            }
        }
        let is_on = self.log.placement().journals.is_on();
        let acknowledged = if is_on { self.journals.levels.count() } else { 0 };
        Some(Sync {
            after: Moment { count: acknowledged, index: self.log.index() },
            members,
            answers,
        })
    }

    /// A sync as a client asks for it.
    fn sync_cluster(&self) -> Option<Sync> {
        let journals = &self.log.placement().journals;
        self.begin_sync(journals.is_on().then_some(journals.since)?)
    }

    /// Whether the members that were asked have synced, and are still all that run.
    pub(super) fn poll_members(&mut self, sync: &mut Sync) -> Progress {
        let progress = collect(&mut sync.answers, |()| true);
        if matches!(progress, Progress::Done) {
            if sync.members != self.running() {
                return Progress::Failed;
            }
            if !self.has_offline_partition() {
                let now = self.now();
                let count = sync.after.count;
                self.trace().note(|| format!("{now:>12} {count} acknowledged ticks are synced"));
                self.journals.levels.synced(sync.after);
            }
        }
        progress
    }

    /// Like [`Self::poll_members`], but for a client, which needs all partitions synced.
    fn poll_sync(&mut self, sync: &mut Sync) -> Progress {
        match self.poll_members(sync) {
            Progress::Done if self.has_offline_partition() => Progress::Failed,
            progress => progress,
        }
    }

    fn has_offline_partition(&self) -> bool {
        self.log.placement().offline().next().is_some()
    }

    /// Syncs a cluster that is at rest.
    pub(super) fn sync_now(&mut self) -> Verdict {
        let deadline = self.now() + RECOVER_WITHIN_NS;
        let mut waiting = None;
        loop {
            ensure(Oracle::Liveness, self.now() < deadline, || "a sync does not end".into())?;
            self.run_for(MS)?;
            let Some(mut sync) = waiting.take().or_else(|| self.sync_cluster()) else { continue };
            match self.poll_sync(&mut sync) {
                Progress::Done => return Ok(()),
                Progress::Waits => waiting = Some(sync),
                Progress::Failed => {}
            }
        }
    }

    /// Lets each feed send its first part. Every second one has a name instead, and never waits.
    pub(super) fn begin_feeds(&mut self) {
        let has_names = self.plan.journals.is_some_and(|it| it.is_on) && !self.has_retention();
        for producer in 0..self.feeders.len() {
            let plan = self.feeders[producer].plan;
            if plan.is_feed && has_names && plan.step_ns.is_multiple_of(2) {
                self.take_name(producer);
            } else if plan.is_feed {
                self.feeders[producer].goal = plan.ticks / FEED_PARTS;
            }
        }
    }

    fn take_name(&mut self, producer: usize) {
        let holder = self.rng.bits();
        let scope = Scope::Name(producer.to_string());
        let step = WriterStep::Take { scope, seen: Epoch(self.log.index()) };
        self.commit(&Command::Writer { holder, step });
        let held = self.log.writers().get(holder).expect("the name");
        self.feeders[producer].continue_named(held, Arc::clone(self.log.view(self.log.index())));
    }

    /// The entry for the position that a feed has now, if any.
    fn next_position(&mut self, producer: usize) -> Option<Command> {
        let feeder = &mut self.feeders[producer];
        if feeder.named.is_some() {
            return self.exchange.borrow().keeps.get(&producer).cloned();
        }
        let position = feeder.position().filter(|_| feeder.is_done() && !self.healed)?;
        feeder.goal += feeder.plan.ticks / FEED_PARTS;
        Some(Command::KeepFeedPosition { position })
    }

    fn propose_position(&mut self, producer: usize, entry: Command) {
        let Command::Writer { holder, .. } = entry else { return self.propose(entry) };
        self.commit(&entry);
        let (writer, _) = self.log.writers().get(holder).expect("the name");
        self.exchange.borrow_mut().keeps.remove(&producer);
        self.exchange.borrow_mut().kept.insert(producer, writer.position);
    }

    /// Keeps the position of a feed after each part, once its rows are synced.
    fn keep_position(&mut self, producer: usize) {
        let position = self.next_position(producer);
        let waiting = self.journals.requests.positions.remove(&producer);
        if let Some(position) = position.clone().filter(|_| Defect::PositionBeforeSync.planted()) {
            return self.propose_position(producer, position);
        }
        let waiting = waiting.or_else(|| Some((position?, self.sync_cluster()?)));
        let Some((position, mut sync)) = waiting else { return };
        match self.poll_sync(&mut sync) {
            Progress::Waits => {
                drop(self.journals.requests.positions.insert(producer, (position, sync)))
            }
            Progress::Done => self.propose_position(producer, position),
            Progress::Failed => {}
        }
    }

    /// Starts the program of a feed again, at the position that the log has.
    pub(crate) fn continue_from_log(&mut self, producer: usize) {
        self.journals.requests.positions.remove(&producer);
        if self.feeders[producer].named.is_some() {
            return self.take_name(producer);
        }
        let feed = self.feeders[producer].producer.id();
        let index = self.log.index();
        let kept = self.log.feeds_at(index).iter().find(|position| position.feed == feed).copied();
        let position = kept.unwrap_or(new_feed(feed));
        let now = self.now();
        self.trace().note(|| format!("{now:>12} producer {producer} continues at {position:?}"));
        self.feeders[producer].continue_at(position, Arc::clone(self.log.view(index)));
    }
}
