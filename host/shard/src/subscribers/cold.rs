//! Cold ticks for a subscriber. Another thread reads them, one *window* of one partition at a time.

use crate::fetch::ColdRead;
use std::collections::{BTreeMap, VecDeque};
use std::sync::mpsc::{Receiver, TryRecvError};
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_store::query::NewTicks;
use zepto_store::subscription::ColdPast;

/// Failed reads of which a subscriber hears nothing: another copy usually mends the damage.
const QUIET_FAILURES_MAX: u32 = 2;

/// What the ticks of a partition depend on: its base epoch, and the last deletion.
pub(super) type Validity = (Epoch, u64);

/// The ticks from the cursor of a place on.
pub(super) struct Window {
    pub at: u32,
    pub validity: Validity,
    pub ticks: VecDeque<Tick>,
    /// The cursor after them; `None` if they were not read.
    pub next: Option<u64>,
}

/// The cold ticks of one lane.
#[derive(Default)]
pub(super) struct Windows {
    pub current: Option<Window>,
    /// Set while that is being read.
    answer: Option<Receiver<NewTicks>>,
    /// The read, until the node has it.
    pub errand: Option<ColdRead>,
    /// The places that wait for their turn.
    waiting: VecDeque<u32>,
    /// By place: the reads that have failed in a row.
    failures: BTreeMap<u32, u32>,
}

impl Windows {
    /// Begins to read a window for a place, or lets it wait.
    pub fn ask(
        &mut self,
        (at, partition): (u32, PartitionId),
        validity: Validity,
        past: ColdPast,
        ticks_max: usize,
    ) {
        if self.current.is_some() {
            return self.waiting.push_back(at);
        }
        let (read, receiver) = ColdRead::new(partition, move || past.read(ticks_max));
        self.current = Some(Window { at, validity, ticks: VecDeque::new(), next: None });
        (self.errand, self.answer) = (Some(read), Some(receiver));
    }

    pub fn keeps_failing(&self, at: u32) -> bool {
        self.failures.get(&at).is_some_and(|failures| *failures > QUIET_FAILURES_MAX)
    }

    pub fn is_reading(&self) -> bool {
        self.answer.is_some()
    }

    /// A place that has asked, and can go on now.
    pub fn next_place(&mut self) -> Option<u32> {
        let Some(window) = &mut self.current else { return self.waiting.pop_front() };
        match self.answer.as_ref()?.try_recv() {
            Err(TryRecvError::Empty) => return None,
            Err(TryRecvError::Disconnected) => *self.failures.entry(window.at).or_default() += 1,
            Ok(NewTicks { ticks, next }) => {
                (window.ticks, window.next) = (ticks.into(), Some(next));
                self.failures.remove(&window.at);
            }
        }
        self.answer = None;
        Some(window.at)
    }
}
