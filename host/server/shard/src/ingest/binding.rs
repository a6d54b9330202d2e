//! The producers of a lane: control records bind and close them, and a newcomer waits for a place.

use super::lane::{IngestLane, Step};
use super::replay::Replay;
use crate::ledger::{Bound, Ledger};
use crate::terms::LaneEnd;
use core::time::Duration;
use zepto_core::ProducerId;
use zepto_core::limits::{FIRST_SEQUENCE_MAX, PRODUCERS_PER_LANE_MAX};
use zepto_core::slot::{self, Control, Slot};
use zepto_core::time::Nanos;
use zepto_transport::Transport;

/// Time between two searches for a place. Each one reads the whole table of producers.
const SEARCH_EVERY: Duration = Duration::from_millis(100);

impl<X: Transport> IngestLane<X> {
    /// Whether the lane takes no slots, because its producer has no place in the shard yet.
    pub fn awaits_place(&self) -> bool {
        self.next_search.is_some()
    }

    /// Carries out a control record.
    #[cold]
    pub(super) fn execute(
        &mut self,
        slot: &Slot,
        ledger: &mut Ledger,
        now: Nanos,
    ) -> Result<Step, LaneEnd> {
        match slot::control_of(slot) {
            Ok(_) if self.fenced.is_some() => {}
            Ok(Control::Token(token)) if self.bound.is_empty() => {
                let Some(view) = ledger.view().filter(|view| view.index() >= token.0) else {
                    // No tick is taken yet, so a sender that has left needs no answer.
                    return if self.is_left() { Err(LaneEnd::HungUp) } else { Ok(Step::Wait) };
                };
                self.token = Some(token);
                self.install(view);
            }
            Ok(Control::BindProducer { index, producer }) if index < PRODUCERS_PER_LANE_MAX => {
                return Ok(self.bind(index as usize, producer, ledger, now));
            }
            Ok(Control::CloseProducer { index }) => {
                if let Some(bound) = self.bound.get_mut(index as usize).and_then(Option::take) {
                    ledger.producers_mut().close(bound.index, now);
                }
            }
            Ok(Control::Continue { index, partition, last, since })
                if last <= FIRST_SEQUENCE_MAX =>
            {
                if let Some(bound) = self.bound.get(index as usize).copied().flatten() {
                    ledger.continue_producer(partition, bound, last, since);
                }
            }
            _ => return Err(LaneEnd::BadControl),
        }
        Ok(Step::Done)
    }

    fn bind(
        &mut self,
        index: usize,
        producer: ProducerId,
        ledger: &mut Ledger,
        now: Nanos,
    ) -> Step {
        if self.bound.len() <= index {
            self.bound.resize(index + 1, None);
        }
        if let Some(old) = self.bound[index].take() {
            ledger.producers_mut().unbind(old.index, now);
        }
        if let Some(guard) = self.guard.as_mut().filter(|it| !it.rights.has_producer(producer)) {
            self.denial = Some(guard.rights.deny());
            self.next_search = None;
            return Step::Done;
        }
        let identity = self.guard.as_ref().map(|guard| guard.rights.identity());
        let Ok(place) = ledger.producers_mut().bind_as(producer, identity, now) else {
            return self.wait_for_place(ledger, now);
        };
        self.next_search = None;
        if let Some(sequences) = ledger.producers_mut().get_mut(place) {
            sequences.adopt_lane(self.token.unwrap_or_default(), self.number);
        }
        self.bound[index] = Some(Bound { index: place, lane: self.number });
        if let Some(view) = ledger.view().cloned() {
            ledger.introduce(producer, view.placement());
            let named = self.token.and_then(|token| view.placement().tokens.get(&token));
            self.replay = (named == Some(&producer)).then(|| Replay::new(producer).into());
        }
        Step::Done
    }

    /// A lane that has to end does not wait: without a bound producer, its ticks are refused.
    fn wait_for_place(&mut self, ledger: &Ledger, now: Nanos) -> Step {
        if self.is_left() || ledger.is_draining() {
            self.next_search = None;
            return Step::Done;
        }
        if self.next_search.replace(now.after(SEARCH_EVERY)).is_none() {
            tracing::warn!("a producer waits, because the shard or its identity has too many");
        }
        Step::Wait
    }
}
