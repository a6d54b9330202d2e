//! A node checks its parts of an automatic restore, and sends them through a producer of its own.

use super::MS;
use super::account::Row;
use crate::feeder::{Feeder, new_feed, tick_of};
use crate::plan::ProducerPlan;
use crate::world::{Event, World};
use std::collections::VecDeque;
use zepto_client::producer::IngestError;
use zepto_cluster::topology::auto_restores::{AutoRestoreStep, Outcome, Part, PartStage};
use zepto_cluster::topology::{Command, FeedPosition};
use zepto_core::{Epoch, PartitionId};

/// Time after which an attempt is given up.
const STALLED_AFTER_NS: u64 = 100 * MS;

/// One attempt to send a part.
pub(super) struct Attempt {
    part: Part,
    /// The index of the log at its beginning.
    begun: u64,
    until: u64,
    unsent: VecDeque<(PartitionId, Row)>,
    /// What the node reports if all ticks are acknowledged.
    sent: Outcome,
}

impl World {
    /// Adds a producer for each node, after those of the plan.
    pub(super) fn add_senders(&mut self) {
        for _ in 0..self.machines.len() {
            let plan = ProducerPlan { is_feed: false, ticks: 0, ..self.plan.producers[0] };
            let number = self.feeders.len();
            let rng = self.rng.split();
            let sender = Feeder::new(number, plan, self.plan.bits, &self.exchange, rng);
            self.after(self.plan.pull_ns, Event::Pull(sender.party()));
            self.feeders.push(sender);
        }
    }

    fn sender_of(&self, node: usize) -> usize {
        self.plan.producers.len() + node
    }

    pub(super) fn send_parts(&mut self, node: usize) {
        if self.has_handed_over(node) {
            return self.end_attempt(node);
        }
        let now = self.now();
        let view = self.machines[node].view.load_full();
        let placement = view.placement();
        let tasks = &mut self.nights.nodes[node].tasks;
        let Some(mut attempt) = tasks.attempt.take() else {
            let id = self.machines[node].id;
            let is_own = |part: &&Part| part.is_open() && part.source.node == id;
            let own: Vec<&Part> = placement.auto_restores.parts.iter().filter(is_own).collect();
            tasks.unreadable.retain(|name, _| own.iter().any(|part| part.source.snapshot == *name));
            if !own.is_empty() && tasks.rests_until <= now && self.has_joined(node) {
                let part = *self.rng.pick(&own);
                if let Some(outcome) = self.begin_attempt(node, part, view.index()) {
                    self.report(node, part, view.index(), outcome);
                }
            }
            return;
        };
        let part = attempt.part.clone();
        let begun = attempt.begun;
        let known = placement.auto_restores.part(part.producer);
        let is_wanted = known.is_some_and(|known| known.is_open() && known.source == part.source)
            && placement.keeps_sent(&part, begun);
        let outcome = if is_wanted { self.send_some(node, &mut attempt) } else { None };
        self.nights.nodes[node].tasks.attempt = Some(attempt);
        if !is_wanted || outcome.is_some() {
            self.end_attempt(node);
        }
        outcome.into_iter().for_each(|outcome| self.report(node, &part, begun, outcome));
    }

    fn has_joined(&self, node: usize) -> bool {
        let machine = &self.machines[node];
        let view = self.machines[node].view.load();
        view.placement().member(machine.id).is_some_and(|m| m.incarnation == machine.incarnation)
    }

    /// Checks the files of a part, and begins to send them unless there is something to report.
    fn begin_attempt(&mut self, node: usize, part: &Part, begun: u64) -> Option<Outcome> {
        let name = &part.source.snapshot;
        let partitions = &part.source.partitions;
        let until = self.now() + STALLED_AFTER_NS;
        self.nights.nodes[node].tasks.unreadable.insert(name.clone(), "refused".into());
        let Some(file) = self.reach(node).and_then(|folder| folder.get(name)) else {
            return Some(Outcome::Waits("the folder".into()));
        };
        let damaged = partitions.iter().find(|partition| file.damaged.contains(partition));
        let rows = partitions.iter().flat_map(|one| file.rows[&one].iter().map(move |r| (one, *r)));
        let mut unsent: Vec<(PartitionId, Row)> = rows.collect();
        unsent.sort_by_key(|(_, row)| row.symbol);
        let feeds = file.feeds.clone();
        let numbers = file.numbers.clone();
        let sent = Outcome::Sent { ticks: unsent.len() as u64, feeds, numbers };
        self.nights.nodes[node].tasks.unreadable.remove(name);
        if let Some(damaged) = damaged {
            return Some(Outcome::Failed([damaged].into_iter().collect(), "damaged".into()));
        }
        if !part.is_checked || part.stage != PartStage::Open(String::new()) {
            return Some(Outcome::Checked);
        }
        let sender = self.sender_of(node);
        let view = self.machines[node].view.load_full();
        let position = FeedPosition { since: Epoch(begun), ..new_feed(part.producer) };
        self.feeders[sender].continue_at(position, view);
        let attempt = Attempt { part: part.clone(), begun, until, unsent: unsent.into(), sent };
        self.nights.nodes[node].tasks.attempt = Some(attempt);
        None
    }

    /// Sends the next ticks. Returns how the attempt has ended, if it has.
    fn send_some(&mut self, node: usize, attempt: &mut Attempt) -> Option<Outcome> {
        let waits = |why: &str| Some(Outcome::Waits(why.into()));
        if let Some((partition, _)) = attempt.unsent.front() {
            let file = self.reach(node).and_then(|all| all.get(&attempt.part.source.snapshot));
            if file.is_none_or(|file| file.damaged.contains(partition)) {
                return waits("the folder");
            }
        }
        let now = self.now();
        let burst = self.rng.log_within(4, 64);
        let sender = self.sender_of(node);
        let Feeder { producer, clock, .. } = &mut self.feeders[sender];
        for _ in 0..burst {
            let Some((_, row)) = attempt.unsent.front() else { break };
            match producer.ingest(&tick_of(row.id, row.symbol)) {
                Ok(()) => drop(attempt.unsent.pop_front()),
                Err(IngestError::Busy) => break,
                Err(error) => return waits(&error.to_string()),
            }
        }
        producer.publish();
        producer.poll(clock.read(now));
        producer.check();
        let account = producer.account();
        self.request_lanes();
        match account.refused.keys().next() {
            Some(refusal) => waits(&refusal.to_string()),
            None if attempt.unsent.is_empty() && account.is_final() => Some(attempt.sent.clone()),
            None if now > attempt.until => waits("acknowledgements"),
            None => None,
        }
    }

    /// Ends the producer of a node. Its ticks may still arrive.
    pub(super) fn end_attempt(&mut self, node: usize) {
        if self.nights.nodes[node].tasks.attempt.take().is_some() {
            self.reconnect(self.sender_of(node));
        }
    }

    fn report(&mut self, node: usize, part: &Part, begun: u64, outcome: Outcome) {
        let rest = if matches!(outcome, Outcome::Waits(_)) { 4 * MS } else { 0 };
        self.nights.nodes[node].tasks.rests_until = self.now() + self.plan.message_ns_max + rest;
        let report = AutoRestoreStep::Report { part: part.producer, begun, outcome };
        self.propose(Command::AutoRestore(Box::new(report)));
    }
}
