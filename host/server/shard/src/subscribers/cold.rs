//! Cold ticks for a subscriber. Another thread reads them, one *window* of one partition at a time.

use crate::fetch::{ColdAnswer, ColdRead};
use std::collections::{BTreeMap, VecDeque};
use std::sync::mpsc::TryRecvError;
use zepto_core::{Epoch, PartitionId, Tick};
use zepto_store::ReadError;
use zepto_store::query::NewTicks;

/// How many retry pauses pass before a subscriber learns of a failed read. Another copy usually
/// repairs the damage in that time.
const QUIET_PAUSES: u64 = 2;

/// The state of a partition when a window was read. If it changes, the window is read again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Validity {
    pub base_epoch: Epoch,
    /// The index of the log up to which the deletions were carried out.
    pub deleted: u64,
}

/// The ticks from a cursor on.
pub(super) struct Window {
    pub at: u32,
    pub validity: Validity,
    pub ticks: VecDeque<Tick>,
    /// The sequence at which the cursor continues after `ticks`; `None` if the ticks were not read.
    pub next: Option<u64>,
}

/// The cold ticks of one lane.
#[derive(Default)]
pub(super) struct Windows {
    pub current: Option<Window>,
    /// Set while `current` is being read.
    answer: Option<ColdAnswer<NewTicks>>,
    /// The read, until it is handed to the node as an errand.
    pub errand: Option<ColdRead>,
    /// The cursors that wait for their turn.
    waiting: VecDeque<u32>,
    /// The waiting cursors whose last read has failed. They also wait for the end of the pause.
    retries: VecDeque<u32>,
    /// The answer of the last failed read, until the node drops that read after a pause.
    pause: Option<ColdAnswer<NewTicks>>,
    /// The pauses that have ended.
    pauses: u64,
    /// For each cursor whose last read has failed: the value of `pauses` at its first failure.
    failures: BTreeMap<u32, u64>,
}

impl Windows {
    /// Begins to read a window for a cursor, or lets it wait.
    pub fn ask(
        &mut self,
        at: u32,
        partition: PartitionId,
        validity: Validity,
        read: impl Fn() -> Result<NewTicks, ReadError> + Send + 'static,
    ) {
        if self.failures.contains_key(&at) && self.is_busy() {
            return self.retries.push_back(at);
        }
        if self.current.is_some() {
            return self.waiting.push_back(at);
        }
        let (read, receiver) = ColdRead::new(partition, read);
        self.current = Some(Window { at, validity, ticks: VecDeque::new(), next: None });
        self.errand = Some(read);
        self.answer = Some(receiver);
    }

    fn is_busy(&self) -> bool {
        self.current.is_some() || self.pause.is_some()
    }

    pub fn keeps_failing(&self, at: u32) -> bool {
        self.failures.get(&at).is_some_and(|first| self.pauses >= first + QUIET_PAUSES)
    }

    pub fn is_reading(&self) -> bool {
        self.answer.is_some() || self.pause.is_some()
    }

    /// Whether [`Self::next_cursor`] may have one later.
    pub fn is_awaited(&self) -> bool {
        self.is_reading() || !self.waiting.is_empty() || !self.retries.is_empty()
    }

    /// A cursor that has asked, and can go on now.
    pub fn next_cursor(&mut self) -> Option<u32> {
        let has_ended = |it: &mut ColdAnswer<_>| !matches!(it.try_recv(), Err(TryRecvError::Empty));
        self.pauses += u64::from(self.pause.take_if(has_ended).is_some());
        if !self.is_busy() && !self.retries.is_empty() {
            return self.retries.pop_front();
        }
        let Some(window) = &mut self.current else { return self.waiting.pop_front() };
        match self.answer.as_ref()?.try_recv() {
            Err(TryRecvError::Empty) => return None,
            Ok(None) | Err(TryRecvError::Disconnected) => {
                self.failures.entry(window.at).or_insert(self.pauses);
                self.pause = self.answer.take();
            }
            Ok(Some(NewTicks { ticks, next })) => {
                window.ticks = ticks.into();
                window.next = Some(next);
                self.failures.remove(&window.at);
            }
        }
        self.answer = None;
        Some(window.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks for a cursor. If its read begins, it runs, and the lane takes the window.
    fn read(windows: &mut Windows, at: u32, is_sound: bool) -> Option<ColdRead> {
        windows.ask(at, PartitionId(0), Validity { base_epoch: Epoch(1), deleted: 0 }, move || {
            if is_sound {
                Ok(NewTicks { ticks: Vec::new(), next: 2 })
            } else {
                Err(ReadError::Unreadable("a bad sector".into()))
            }
        });
        let read = windows.errand.take()?;
        assert_eq!((read.run().is_ok(), windows.next_cursor()), (is_sound, Some(at)));
        assert_eq!(windows.current.take().unwrap().next.is_some(), is_sound);
        Some(read)
    }

    #[test]
    fn unreadable_partitions_take_turns_and_delay_no_sound_one() {
        let mut windows = Windows::default();
        let mut pause = [0, 1].map(|at| read(&mut windows, at, false).unwrap()).into_iter().last();
        assert!([0, 1].iter().all(|at| read(&mut windows, *at, false).is_none()));
        for (at, is_told) in [(0, false), (1, true), (0, true)] {
            assert!(read(&mut windows, 2, true).is_some() && windows.next_cursor().is_none());
            drop(pause);
            assert_eq!(windows.next_cursor(), Some(at));
            pause = read(&mut windows, at, false);
            assert_eq!(windows.keeps_failing(at), is_told);
            assert!(read(&mut windows, at, false).is_none());
        }
    }
}
