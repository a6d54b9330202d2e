//! The programs that send ticks, also while nodes stop. A feed keeps its position in the log. When
//! it has ended early, it waits for the return and continues there.

use super::{LULL_NS, MS};
use crate::feeder::{Feeder, new_feed};
use crate::oracle::{Failure, Oracle, Verdict, ensure, name};
use crate::world::{Event, World};
use std::collections::BTreeSet;
use std::sync::Arc;
use zepto_cluster::topology::{Command, FeedPosition};
use zepto_core::Epoch;

pub(super) struct Program {
    is_waiting: bool,
    /// It does not start, or keep a position, before this time.
    due: u64,
}

impl Program {
    pub fn of(feeder: &Feeder) -> Self {
        Self { is_waiting: feeder.plan.is_feed, due: 0 }
    }
}

impl World {
    pub(super) fn give_more_ticks(&mut self) {
        for feeder in &mut self.feeders[..self.plan.producers.len()] {
            feeder.goal += self.rng.below(40);
        }
    }

    pub(super) fn kill_feed(&mut self, producer: usize) {
        if self.feeders[producer].plan.is_feed {
            self.reconnect(producer);
            let due = self.now() + self.rng.log_within(2 * MS, 40 * MS);
            self.nights.programs[producer] = Program { is_waiting: true, due };
        }
    }

    fn kept_position(&self, producer: usize) -> Option<FeedPosition> {
        let id = self.feeders[producer].producer.id();
        self.log.feeds_at(self.log.index()).iter().find(|kept| kept.feed == id).copied()
    }

    pub(crate) fn step_program(&mut self, producer: usize) -> Verdict {
        let now = self.now();
        let feeder = &self.feeders[producer];
        let Program { is_waiting, due } = self.nights.programs[producer];
        let step_ns =
            if feeder.is_done() || is_waiting { 2 * LULL_NS } else { feeder.plan.step_ns };
        let pause = self.rng.within(step_ns / 2, 2 * step_ns);
        self.after(pause, Event::Producer(producer));
        if is_waiting {
            return if due <= now { self.continue_feed(producer) } else { Ok(()) };
        }
        let feeder = &mut self.feeders[producer];
        feeder.step(now).map_err(|message| Failure { oracle: Oracle::Conservation, message })?;
        let position = feeder.position();
        let is_refused = feeder.refused.is_some();
        let is_refused = is_refused || (position.is_none() && feeder.is_done());
        self.request_lanes();
        let is_offline = self.feeders[producer].producer.view().placement().offline().count() > 0;
        if is_refused || (is_offline && self.rng.chance(100_000)) {
            self.kill_feed(producer);
        } else if let Some(position) = position.filter(|_| due <= now) {
            self.nights.programs[producer].due = now + self.rng.log_within(2 * MS, 60 * MS);
            self.propose(Command::KeepFeedPosition { position });
        }
        Ok(())
    }

    fn continue_feed(&mut self, producer: usize) -> Verdict {
        let view = Arc::clone(self.log.view(self.log.index()));
        if !self.has_quorum() || view.placement().auto_restores.is_running() {
            return Ok(());
        }
        // The feed would send missing ticks again.
        self.check_account()?;
        let Some(position) = self.kept_position(producer) else {
            let new = new_feed(self.feeders[producer].producer.id());
            let position = FeedPosition { since: Epoch(view.index()), ..new };
            self.commit(&Command::KeepFeedPosition { position });
            return Ok(());
        };
        self.note(|| format!("feed {producer} continues at {}: {position:?}", view.index()));
        self.feeders[producer].continue_at(position, view);
        self.nights.programs[producer].is_waiting = false;
        Ok(())
    }

    /// Whether all ticks were sent. Feeds that began before a partition was emptied start again.
    pub(super) fn have_programs_ended(&mut self) -> bool {
        let mut have_ended = true;
        for producer in 0..self.plan.producers.len() {
            let feeder = &self.feeders[producer];
            let is_done = feeder.is_done() && !self.nights.programs[producer].is_waiting;
            let is_whole = feeder.position().is_some_and(|one| one.is_whole(self.log.placement()));
            let is_over = is_whole || !feeder.plan.is_feed;
            if is_done && !is_over {
                self.kill_feed(producer);
            }
            have_ended &= is_done && is_over;
        }
        have_ended
    }

    /// Checks that the owners have every row of every feed.
    pub(super) fn check_feeds(&self) -> Verdict {
        let owned = self.log.assignments().filter_map(|(partition, _)| self.at_owner(partition));
        let stored: BTreeSet<u64> = owned.flat_map(|one| one.ticks).map(|t| t.user[0]).collect();
        let feeds = self.feeders.iter().filter(|feeder| feeder.plan.is_feed);
        let mut rows = feeds.flat_map(|feed| (1..=feed.sent).map(|row| feed.id_of(row)));
        let missing = rows.find(|id| !stored.contains(id));
        ensure(Oracle::Conservation, missing.is_none(), || {
            format!("a feed has ended without {}", name(missing.unwrap_or(0)))
        })
    }
}
