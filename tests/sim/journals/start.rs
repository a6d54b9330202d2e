//! The start of a node with a journal: it replays, joins, offers its copies, and only then runs.

use super::{RESERVE_BYTES, Step, Workers};
use crate::lanes::send;
use crate::log::join;
use crate::oracle::stored;
use crate::world::{Event, World};
use std::collections::BTreeSet;
use std::sync::Arc;
use zepto_cluster::topology::journals::{JournalStep, Offer};
use zepto_cluster::topology::{Applied, Command};
use zepto_core::Incarnation;
use zepto_journal::{Found, Journal, JournalError, Parts, Recovered, Setup};
use zepto_shard::ShardCommand;
use zepto_store::{Store, StoreReader};

/// A process whose shards do not run yet.
pub(super) struct Starting {
    stores: Vec<(Store, StoreReader)>,
    /// Until the journal is opened.
    replayed: Option<(Found, Vec<Recovered>)>,
    opened: Option<(Journal, Vec<Parts>)>,
    /// `None` if there was nothing to replay.
    offer: Option<JournalStep>,
}

impl World {
    /// Starts the first incarnation of a node, which the log already has as a member.
    pub(super) fn found(&mut self, node: usize) {
        self.replay(node).and_then(|()| self.open_journal(node)).expect("an empty disk");
        self.begin_running(node, self.machines[node].incarnation);
    }

    /// Starts the next incarnation of a node.
    pub(crate) fn boot(&mut self, node: usize) {
        if let Err(error) = self.replay(node) {
            return self.give_up(node, &error);
        }
        let machine = &self.machines[node];
        self.propose(join(machine.id.0, machine.incarnation, self.plan.shards));
    }

    fn read_folder(&self, node: usize) -> Result<Found, JournalError> {
        let site = &self.journals.sites[node];
        Found::read(Arc::new(site.disk.clone()), &format!("n{node}"), &site.boots.to_string())
    }

    fn setup(&self, node: usize) -> Setup {
        Setup {
            cluster: self.log.placement().cluster,
            bits: self.plan.bits,
            node: format!("n{node}"),
            incarnation: self.machines[node].incarnation,
            interval: self.journal_plan().interval,
            reserve: RESERVE_BYTES,
            history_bytes_max: u64::MAX,
            scrub_bytes_per_s: 16 << 20,
            grain: self.journal_plan().grain,
            names: Arc::new(|symbol| symbol.to_string()),
        }
    }

    fn replay(&mut self, node: usize) -> Result<(), JournalError> {
        let mut stores = self.machines[node].begin_incarnation(&self.plan);
        if self.log.placement().journals.has_history {
            stores.iter_mut().for_each(|(store, _)| store.keep_history());
        }
        self.journals.sites[node].disk.reopen();
        let found = self.read_folder(node);
        let shards = self.plan.shards;
        let starting = Starting { stores, replayed: None, opened: None, offer: None };
        let starting = self.journals.sites[node].starting.insert(starting);
        let found = found?;
        let each = (0..).zip(&mut starting.stores);
        let recovered = each.map(|(shard, (store, _))| found.replay(shard, shards, store, 0));
        let recovered = recovered.collect::<Result<_, _>>()?;
        let has_journal = found.cluster().is_some();
        starting.replayed = Some((found, recovered));
        if has_journal { self.open_journal(node) } else { Ok(()) }
    }

    /// Opens the journal of a starting node, if the cluster has journals and it is not open yet.
    fn open_journal(&mut self, node: usize) -> Result<(), JournalError> {
        let setup = self.setup(node);
        let is_on = self.log.placement().journals.is_on();
        let Some(starting) = &mut self.journals.sites[node].starting else { return Ok(()) };
        let Some((found, recovered)) = starting.replayed.take().filter(|_| is_on) else {
            return Ok(());
        };
        let (journal, mut all) = Journal::open(&found, &setup, recovered)?;
        let damage = journal.damage();
        let mut copies = Vec::new();
        self.network.trace.note(|| format!("node {} has found damage: {damage:?}", node + 1));
        self.journals.levels.check_damage(damage);
        for (parts, (store, _)) in all.iter_mut().zip(&mut starting.stores) {
            parts.complete(store)?;
            copies.extend(parts.recorder.offer(store));
        }
        let offer = Offer::new(journal.incarnations(), copies);
        let id = self.machines[node].id;
        let levels = &mut self.journals.levels;
        let acknowledged = BTreeSet::from_iter(levels.acknowledged_ids());
        for copy in offer.copies.iter().filter(|_| self.journals.are_complete) {
            if copy.end > 1
                && all.iter().all(|it| it.producers.known_in(copy.partition).count() == 0)
            {
                levels.forgetful.insert(copy.partition);
                // The log may not have weighed this copy against a disk that went back.
                if levels.is_rolled_back {
                    continue;
                }
            }
            // The log lets a spare copy go while it takes all declared ones for sound.
            let placement = self.log.placement();
            let assignment = placement.assignments[copy.partition.0 as usize];
            let is_spare =
                !assignment.holds(id) && assignment.in_sync().count() >= placement.copies.into();
            let rotten = &self.journals.rotten;
            if is_spare && !rotten.is_empty() && !rotten.contains(&(id, copy.partition)) {
                continue;
            }
            // With history, a start does not find all damage, so that holds for any spare copy.
            let had_spare = rotten.iter().filter(|it| it.0.0 > 0 && it.1 == copy.partition).count()
                > placement.copies.into();
            if placement.journals.has_history && !rotten.is_empty() && (is_spare || had_spare) {
                continue;
            }
            // Nothing tells later ticks from those that any copy may be ahead by.
            let end = if levels.is_rolled_back { copy.settled } else { copy.end };
            let ticks = starting.stores.iter().flat_map(|(store, _)| stored(store, copy.partition));
            let ticks = ticks.filter(|it| it.sequence < end && acknowledged.contains(&it.user[0]));
            let ticks = Vec::from_iter(ticks);
            if self.plan.journals.is_some_and(|it| it.has_only_rot)
                && self.journals.rotten.contains(&(id, copy.partition))
            {
                levels.survival.served.extend(ticks.iter().map(|tick| tick.user[0]));
            }
            levels.survival.found(copy.partition, ticks.into_iter());
        }
        let holed = all.iter().flat_map(|parts| parts.recorder.holed(&parts.producers)).collect();
        let offer = JournalStep::offering(id, setup.incarnation, offer, holed);
        starting.opened = Some((journal, all));
        starting.offer = found.cluster().map(|_| offer);
        Ok(())
    }

    /// A start has failed.
    ///
    /// # Panics
    /// If the disk has done nothing wrong: the schedule has found a defect.
    fn give_up(&mut self, node: usize, error: &JournalError) {
        let text = format!("node {} cannot start: {error}", node + 1);
        assert!(self.journals.sites[node].disk.has_refused(), "{text}");
        self.trace().note(|| text);
        self.end_by_disk(node);
    }

    fn is_starting(&self, node: usize, incarnation: Incarnation) -> bool {
        self.journals.is_starting(node) && self.machines[node].incarnation == incarnation
    }

    /// Lets a starting node learn of its entries.
    pub(super) fn follow_start(&mut self, command: &Command, applied: &Applied) {
        let (node, incarnation, step): (usize, _, fn(_, _) -> _) = match command {
            Command::Join { name, incarnation, .. } => {
                (name[1..].parse().expect("a number"), *incarnation, Step::Joined)
            }
            Command::Journal(step) => match **step {
                JournalStep::Offer { node, incarnation, .. }
                | JournalStep::HoledOffer { node, incarnation, .. } => {
                    (node.0 as usize, incarnation, Step::Offered)
                }
                _ => return,
            },
            _ => return,
        };
        let node = node - 1;
        let delay = self.delay();
        match applied {
            _ if !self.is_starting(node, incarnation) => {}
            Applied::Changed(_) => self.after(delay, Event::Journal(step(node, incarnation))),
            Applied::Refused(_) => self.end_process(node, false, delay),
        }
    }

    /// A node that has joined offers its copies.
    pub(super) fn offer(&mut self, node: usize, incarnation: Incarnation) {
        if !self.is_starting(node, incarnation) {
            return;
        }
        let opened = self.open_journal(node);
        let starting = self.journals.sites[node].starting.as_mut();
        match opened.map(|()| starting?.offer.take()) {
            Err(error) => self.give_up(node, &error),
            Ok(None) => self.begin_running(node, incarnation),
            Ok(Some(step)) => self.propose(Command::Journal(Box::new(step))),
        }
    }

    /// The shards of a starting node begin to run.
    pub(super) fn begin_running(&mut self, node: usize, incarnation: Incarnation) {
        let machine = &mut self.machines[node];
        let starting = &mut self.journals.sites[node].starting;
        let Some(starting) = starting.take_if(|_| machine.incarnation == incarnation) else {
            return;
        };
        let process = machine.run(&self.plan, starting.stores);
        if let Some((journal, parts)) = starting.opened {
            let (workers, ends) = Workers::new(journal, parts);
            for (handle, (recorder, producers)) in process.shards.iter_mut().zip(ends) {
                handle.shard.recover(recorder, producers);
            }
            process.workers = Some(workers);
        }
        self.started(node);
        self.after(1, Event::Journal(Step::Work(node, incarnation)));
    }

    /// A running node begins a journal. It tries again if the disk is full.
    pub(super) fn switch_on(&mut self, node: usize) {
        let empty = (0..self.plan.shards).map(|_| Recovered::default()).collect();
        let found = self.read_folder(node);
        let (journal, parts) = match found
            .and_then(|it| Journal::open(&it, &self.setup(node), empty))
        {
            Ok(opened) => opened,
            Err(error) => return assert!(self.journals.sites[node].disk.has_refused(), "{error}"),
        };
        let (workers, ends) = Workers::new(journal, parts);
        let machine = &mut self.machines[node];
        for (shard, (recorder, _)) in (0..).zip(ends) {
            assert!(
                send(machine, shard, ShardCommand::Journal(Box::new(recorder))),
                "a full queue"
            );
        }
        if let Some(process) = &mut machine.process {
            process.workers = Some(workers);
        }
    }
}
