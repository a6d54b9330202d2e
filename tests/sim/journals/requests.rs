//! What nodes do for clients: they sync all journals, delete ticks, and keep feed positions.
//! A request that meets a fault is given up.

use super::{Step, Workers};
use crate::feeder::new_feed;
use crate::lanes::{Progress, collect, reply, send};
use crate::machine::Machine;
use crate::oracle::levels::Moment;
use crate::oracle::{Content, Oracle, Verdict, ensure};
use crate::parts::reader_of;
use crate::plan::MS;
use crate::world::{Event, RECOVER_WITHIN_NS, World};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use zepto_cluster::topology::deletions::{Deletion, Selector};
use zepto_cluster::topology::writers::{Scope, WriterStep};
use zepto_cluster::topology::{Applied, Command};
use zepto_core::defect::Defect;
use zepto_core::kinds::KindSet;
use zepto_core::partitions::Partitions;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_shard::{ShardCommand, cut};

/// Parts in which a feed is sent. After each one, it has a position.
const FEED_PARTS: u64 = 16;

/// The requests that are on their way.
#[derive(Default)]
pub(super) struct Requests {
    /// By producer: a position that waits for its sync.
    positions: BTreeMap<usize, (Command, Sync)>,
    deleting: Option<Deleting>,
}

/// A sync of all running members.
struct Sync {
    /// The number of acknowledgements before it, and the index of the log.
    after: Moment,
    members: Vec<(NodeId, Incarnation)>,
    answers: Vec<Receiver<()>>,
}

struct Deleting {
    deletion: Deletion,
    /// The ticks that the owners have selected.
    ids: BTreeSet<u64>,
    stage: Stage,
}

enum Stage {
    /// Waits for owners that know the log.
    Cutting,
    Confirming(Vec<Receiver<bool>>),
    Syncing(Sync),
    Proposed,
}

impl Requests {
    pub fn is_deleting(&self) -> bool {
        self.deleting.is_some()
    }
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
        if let Some(deleting) = self.journals.requests.deleting.take() {
            self.journals.requests.deleting = self.delete(deleting);
        }
        let pause = self.rng.within(MS / 10, MS / 2);
        self.after(pause, Event::Journal(Step::Serve));
    }

    fn running(&self) -> Vec<(NodeId, Incarnation)> {
        let running = self.log.placement().members.iter().filter(|member| member.takes_part());
        running.map(|member| (member.id, member.incarnation)).collect()
    }

    /// Asks all shards of the running members, which must know an index; `None` if one is gone.
    fn begin_sync(&self, index: u64) -> Option<Sync> {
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

    fn poll_sync(&mut self, sync: &mut Sync) -> Progress {
        let progress = collect(&mut sync.answers, |()| true);
        if matches!(progress, Progress::Done) {
            if sync.members != self.running() || self.log.placement().offline().next().is_some() {
                return Progress::Failed;
            }
            let now = self.now();
            let count = sync.after.count;
            self.trace().note(|| format!("{now:>12} {count} acknowledged ticks are synced"));
            self.journals.levels.synced(sync.after);
        }
        progress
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
        let has_names = self.log.version().keeps_writers()
            && self.plan.journals.is_some_and(|it| it.is_on)
            && !self.has_retention();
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

    /// An operator deletes a time of one symbol or of all.
    pub(super) fn begin_deletion(&mut self) {
        let symbol = *self.rng.pick(&self.feeders[0].symbols);
        let sent = self.feeders.iter().map(|feeder| feeder.sent).max().unwrap_or_default();
        let first_ns = 1_000 + self.rng.below(sent / 4 + 1) * self.rng.below(2);
        let last_ns = first_ns + self.rng.log_within(1, 1_000);
        let symbols = self.rng.chance(500_000).then(|| vec![symbol]);
        let mut selector = Selector::new(0, symbols, first_ns..=last_ns);
        if last_ns.is_multiple_of(3) && self.log.topology().version.can_correct() {
            selector.kinds = KindSet::TRADES;
        }
        let deletion = Deletion { selector, cut: Vec::new(), seen: self.log.index(), ticks: 0 };
        let deleting = Deleting { deletion, ids: BTreeSet::new(), stage: Stage::Cutting };
        self.journals.requests.deleting.get_or_insert(deleting);
    }

    /// Takes the next step of a deletion; `None` if it is given up.
    fn delete(&mut self, mut deleting: Deleting) -> Option<Deleting> {
        let progress = match &mut deleting.stage {
            Stage::Cutting => return self.cut(deleting),
            Stage::Confirming(answers) => collect(answers, |is_confirmed| is_confirmed),
            Stage::Syncing(sync) => self.poll_sync(sync),
            Stage::Proposed => Progress::Waits,
        };
        deleting.stage = match (progress, deleting.stage) {
            (Progress::Failed, _) => return None,
            (Progress::Waits, stage) => stage,
            (Progress::Done, Stage::Confirming(_)) => {
                Stage::Syncing(self.begin_sync(deleting.deletion.seen)?)
            }
            (Progress::Done, _) => {
                self.propose(Command::Delete(Box::new(deleting.deletion.clone())));
                Stage::Proposed
            }
        };
        Some(deleting)
    }

    /// Takes the cut from the owners, once all of them can tell it.
    fn cut(&mut self, mut deleting: Deleting) -> Option<Deleting> {
        deleting.deletion.seen = self.log.index();
        let placement = self.log.placement();
        let mut told = Vec::new();
        for (node, machine) in self.machines.iter().enumerate() {
            let view = machine.view.load_full();
            let process = machine.process.as_ref().filter(|_| view.index() == self.log.index());
            let Some(process) = process.filter(|_| self.is_healthy(machine.id)) else { continue };
            let all = Partitions::all(view.partitions() as u32);
            told.push((node, process, cut::ends(&view, machine.id, &all, reader_of(process))));
        }
        let ends = told.iter().flat_map(|(.., ends)| ends.iter().copied());
        let cut: BTreeMap<PartitionId, u64> = ends.collect();
        let is_hindered = cut.keys().any(|id| placement.hinders_deletion(*id).is_some());
        if cut.len() < placement.assignments.len() || is_hindered {
            return (!self.healed).then_some(deleting);
        }
        let selector = &deleting.deletion.selector;
        let mut answers = Vec::new();
        for (node, process, ends) in told {
            let read =
                |(id, _): &(_, u64)| Content::read(reader_of(process)(*id), *id, self.plan.bits);
            // An owner counts the ticks, so it must be able to read them.
            let ticks = ends
                .iter()
                .map(read)
                .collect::<Option<Vec<_>>>()?
                .into_iter()
                .flat_map(|content| content.ticks);
            let selected = ticks.filter(|it| selector.covers(it));
            deleting.ids.extend(selected.map(|tick| tick.user[0]));
            answers.extend(self.ask_copies(node, &cut::to_confirm(&ends)));
        }
        deleting.deletion.cut = cut.into_iter().collect();
        deleting.deletion.ticks = deleting.ids.len() as u64;
        Some(Deleting { stage: Stage::Confirming(answers), ..deleting })
    }

    /// Tells the oracle of a deletion that the log has taken.
    pub(super) fn follow_deletion(&mut self, command: &Command, applied: &Applied) {
        let Command::Delete(deletion) = command else { return };
        let deleting = self.journals.requests.deleting.take();
        if let (Some(Deleting { ids, .. }), Applied::Changed(_)) = (deleting, applied) {
            self.journals.levels.deleted(self.log.index(), &deletion.selector, &ids);
        }
    }
}
