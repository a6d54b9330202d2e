//! Callers that wait until the shard has carried out a view, and has all its ticks on the disk.

use crate::command::Reply;
use crate::ledger::Ledger;
use std::collections::VecDeque;

/// Most callers at a time. With more, the oldest one gets no answer.
const SYNCS_MAX: usize = 1024;

/// The callers of a shard.
#[derive(Default)]
pub(super) struct Syncs(VecDeque<Waiting>);

struct Waiting {
    /// The index of the view.
    index: u64,
    /// The block of the journal, once the view is carried out.
    block: Option<u64>,
    answer: Reply<()>,
}

impl Syncs {
    pub fn ask(&mut self, index: u64, answer: Reply<()>) {
        if self.0.len() == SYNCS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Waiting { index, block: None, answer });
    }

    /// Answers the callers whose wait is over; returns how many. `hides_ticks` tells whether a
    /// writer that was fenced has ticks that are not readable yet.
    pub fn advance(&mut self, ledger: &mut Ledger, hides_ticks: impl Fn() -> bool) -> usize {
        let before = self.0.len();
        for _ in 0..before {
            let Some(mut waiting) = self.0.pop_front() else { break };
            if waiting.is_over(ledger) && !hides_ticks() {
                (waiting.answer)(())
            } else {
                self.0.push_back(waiting)
            }
        }
        before - self.0.len()
    }
}

impl Waiting {
    fn is_over(&mut self, ledger: &mut Ledger) -> bool {
        let Some(view) = ledger.view().filter(|view| view.index() >= self.index) else {
            return false;
        };
        let needs_journal = view.placement().journals.is_on();
        if self.block.is_none() && !ledger.has_deleted_all() {
            return false;
        }
        let Some(journal) = ledger.journal_mut() else { return !needs_journal };
        let block = *self.block.get_or_insert_with(|| journal.want_sync());
        journal.is_complete() && journal.synced() >= block
    }
}
