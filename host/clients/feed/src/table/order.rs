//! The direction of a file, and its entries from the oldest to the newest.
//!
//! The cluster sorts ticks by time, but keeps equal times in the order of arrival. So a file that
//! begins with its newest row must be sent from its end. The first entries are held back until they
//! show the direction. That also lets the feed refuse a file by its values before any row is sent.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::io;

use zepto_core::limits::FEED_SAMPLE_ROWS;
use zepto_market::effective_ns;

use super::spill::Spill;
use crate::Rules;
use crate::books::Entry;
use crate::file::Share;
use crate::options::Direction;

/// The minimum of backward steps in a file that runs backward. Fewer are late rows.
const BACKWARD_STEPS_MIN: u32 = 64;
/// Replaces `BACKWARD_STEPS_MIN` for a file that ends before the sample is complete.
const STEPS_OF_SHORT_FILE: u32 = 3;
/// A file runs backward only if it has more than this many backward steps per forward step.
const FALLS_PER_RISE: u32 = 4;

/// How the times of each symbol have changed from entry to entry.
#[derive(Default)]
struct Steps {
    /// The last time of each symbol.
    last_ns: Vec<Option<u64>>,
    /// The same for receive times, if they count. Where they change, they show the direction,
    /// because the exchange's times may step back in a file that runs forward.
    received_ns: Option<Vec<u64>>,
    rises: u32,
    falls: u32,
    /// Whether the order changes any answer: there are equal times, or quotes.
    matters: bool,
    entries: usize,
}

impl Steps {
    fn count(&mut self, entry: &Entry) {
        let symbol = entry.row.symbol as usize;
        let time_ns = effective_ns(&entry.row.tick(0));
        self.last_ns.resize(self.last_ns.len().max(symbol + 1), None);
        let last_ns = self.last_ns[symbol].replace(time_ns);
        let of_receipts = self.received_ns.as_mut().and_then(|all| {
            all.resize(all.len().max(symbol + 1), 0);
            let received_ns = entry.row.receive_time_ns;
            let before_ns = core::mem::replace(&mut all[symbol], received_ns);
            Some(received_ns.cmp(&before_ns))
                .filter(|it| it.is_ne() && received_ns.min(before_ns) > 0)
        });
        let step = of_receipts.or(last_ns.map(|last_ns| time_ns.cmp(&last_ns)));
        self.rises += u32::from(step.is_some_and(Ordering::is_gt));
        self.falls += u32::from(step.is_some_and(Ordering::is_lt));
        self.matters |= last_ns == Some(time_ns) || entry.sides != [None; 2];
        self.entries += 1;
    }

    fn fall(&self) -> bool {
        self.falls > FALLS_PER_RISE * self.rises
    }

    /// Whether the times fall too often to be a few late rows.
    fn fall_clearly(&self) -> bool {
        self.fall() && self.falls >= BACKWARD_STEPS_MIN
    }
}

enum State {
    /// Entries are buffered until the direction is known.
    Sampling,
    /// A pipe paused before the sample was complete, so entries are emitted in file order. Their
    /// steps are still counted, to detect that this guess was wrong.
    Watching,
    /// The file runs forward, and the buffered entries are being emitted.
    Releasing,
    /// The buffer is empty, and entries are emitted directly.
    Passing,
    /// The file runs backward, so all its entries are collected before any leaves.
    Collecting(Spill),
    /// The collected entries are emitted in reverse. The number is their total.
    Reversing(Spill, u64),
}

/// The result of [`Order::release`].
pub(super) enum Release {
    /// An entry that was held has left.
    Released,
    /// No entry can leave now, so the feed reads a record.
    Read,
    /// The last entry of a file that runs backward has left.
    Ended,
}

/// Puts entries in order.
pub(crate) struct Order {
    state: State,
    /// The direction that the user has specified, if any.
    wanted: Option<Direction>,
    is_pipe: bool,
    held: VecDeque<Entry>,
    steps: Steps,
}

impl Order {
    pub(super) fn new(wanted: Option<Direction>, is_pipe: bool, rules: Rules) -> Self {
        Self {
            state: State::Sampling,
            wanted,
            is_pipe,
            held: VecDeque::new(),
            steps: Steps {
                received_ns: (rules >= Rules::BestOnly).then(Vec::new),
                ..<_>::default()
            },
        }
    }

    /// The order in which the file has its records, whatever their times.
    pub(super) fn of_file() -> Self {
        Self { state: State::Passing, ..Self::new(Some(Direction::Forward), false, Rules::Current) }
    }

    /// Whether entries pass without being looked at.
    #[inline]
    pub(crate) fn is_passing(&self) -> bool {
        matches!(self.state, State::Passing)
    }

    pub(super) fn is_sampling(&self) -> bool {
        matches!(self.state, State::Sampling)
    }

    pub(super) fn is_backward(&self) -> bool {
        matches!(self.state, State::Collecting(_) | State::Reversing(..))
    }

    /// Whether the file turned out to run backward after entries were emitted in file order.
    pub(super) fn was_wrong(&self) -> bool {
        matches!(self.state, State::Watching) && self.wanted.is_none() && self.steps.fall_clearly()
    }

    /// Progress while reversing: how many entries were emitted, out of how many.
    pub(super) fn share(&self) -> Option<Share> {
        let State::Reversing(spill, all) = &self.state else { return None };
        Some(Share { done: all - spill.len(), all: *all })
    }

    /// Holds an entry back.
    #[inline(never)]
    pub(super) fn hold(&mut self, entry: Entry) -> io::Result<()> {
        if let State::Collecting(spill) = &mut self.state {
            return spill.push(entry);
        }
        self.steps.count(&entry);
        self.held.push_back(entry);
        Ok(())
    }

    /// Decides the direction if the sample is complete.
    pub(super) fn decide_if_sampled(&mut self) -> io::Result<()> {
        match self.state {
            _ if self.steps.entries < FEED_SAMPLE_ROWS => Ok(()),
            // Many equal times with a few late ones among them prove nothing.
            State::Sampling => self.decide(self.steps.fall_clearly()),
            State::Watching => self.decide(false),
            _ => Ok(()),
        }
    }

    /// Called when the feed is about to block on input. Returns whether buffered entries are to be
    /// emitted first.
    pub(super) fn pause(&mut self) -> bool {
        let may_fall = self.wanted.map_or(self.steps.fall(), |to| to == Direction::Backward);
        let leaves = self.is_pipe && self.is_sampling() && !self.held.is_empty() && !may_fall;
        if leaves {
            self.state = State::Watching;
        }
        leaves
    }

    /// Called when the input ends. Returns whether entries remain to be emitted. A backward file
    /// emits nothing unless `is_complete`, because its oldest entries would be missing.
    pub(super) fn end(&mut self, is_complete: bool) -> io::Result<bool> {
        if self.is_sampling() {
            let Steps { falls, matters, .. } = self.steps;
            self.decide(self.steps.fall() && (falls >= STEPS_OF_SHORT_FILE || matters))?;
        }
        if is_complete && let State::Collecting(spill) = &mut self.state {
            let all = spill.len();
            self.state = State::Reversing(core::mem::take(spill), all);
            return Ok(true);
        }
        Ok(!self.held.is_empty())
    }

    fn decide(&mut self, falls: bool) -> io::Result<()> {
        self.state = State::Releasing;
        if self.wanted.map_or(falls, |wanted| wanted == Direction::Backward) {
            let mut spill = Spill::default();
            self.held.drain(..).try_for_each(|entry| spill.push(entry))?;
            self.state = State::Collecting(spill);
        }
        Ok(())
    }

    /// Passes the next buffered entry to `leave`, if one can be emitted now.
    pub(super) fn release(&mut self, leave: impl FnOnce(Entry)) -> io::Result<Release> {
        let (entry, otherwise) = match &mut self.state {
            State::Reversing(spill, _) => (spill.pop()?, Release::Ended),
            State::Releasing if self.held.is_empty() => {
                self.state = State::Passing;
                self.held = [].into();
                self.steps = Steps::default();
                return Ok(Release::Read);
            }
            State::Watching | State::Releasing => (self.held.pop_front(), Release::Read),
            _ => return Ok(Release::Read),
        };
        Ok(entry.map(leave).map_or(otherwise, |()| Release::Released))
    }
}
