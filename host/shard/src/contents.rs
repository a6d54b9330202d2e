//! Counts the ticks of partitions and sums up their checksums, so that two nodes can compare their
//! copies. The ticks are read in small steps between two batches.

use super::ledger::Ledger;
use std::collections::VecDeque;
use std::sync::mpsc::SyncSender;
use zepto_core::copying::{Contents, ContentsOf};
use zepto_core::slot;
use zepto_store::PartitionCopy;

/// Ticks to read in one step.
const STEP: usize = 1024;
/// Most questions at a time; another one is not answered.
const QUESTIONS_MAX: usize = 64;

/// One answer for each partition: `None` if it cannot be told now.
pub type ContentsAnswer = Vec<Option<Contents>>;

/// The questions of a shard.
#[derive(Default)]
pub(super) struct ContentsQuestions(VecDeque<Question>);

struct Question {
    open: VecDeque<ContentsOf>,
    current: Option<(ContentsOf, PartitionCopy, Contents)>,
    answers: ContentsAnswer,
    answer: SyncSender<ContentsAnswer>,
}

impl ContentsQuestions {
    pub fn ask(&mut self, of: Vec<ContentsOf>, answer: SyncSender<ContentsAnswer>) {
        if self.0.len() < QUESTIONS_MAX {
            let answers = Vec::with_capacity(of.len());
            self.0.push_back(Question { open: of.into(), current: None, answers, answer });
        }
    }

    /// Reads some ticks; returns how many, and counts an answer as one.
    pub fn advance(&mut self, ledger: &Ledger) -> usize {
        let Some(question) = self.0.front_mut() else { return 0 };
        let mut left = STEP;
        while left > 0 {
            if question.current.is_none() {
                let Some(of) = question.open.pop_front() else { break };
                match ledger.begin_contents(&of) {
                    Some((copy, contents)) => question.current = Some((of, copy, contents)),
                    None => question.answers.push(None),
                }
            }
            let Some((of, copy, contents)) = &mut question.current else { continue };
            let before = contents.ticks;
            copy.read(left, |tick| {
                contents.ticks += 1;
                let digest = slot::digest(&slot::slot_of(tick));
                contents.checksum = contents.checksum.wrapping_add(digest);
            });
            left -= (contents.ticks - before) as usize;
            if copy.is_done() {
                // Retention may have dropped ticks of the range meanwhile.
                let is_whole = contents.from == contents.to
                    || ledger.has_all_from(of.partition, contents.from);
                question.answers.push(is_whole.then_some(*contents));
                question.current = None;
            }
        }
        if question.open.is_empty()
            && question.current.is_none()
            && let Some(Question { answers, answer, .. }) = self.0.pop_front()
            && answer.send(answers).is_err()
        {
            tracing::debug!("nobody waits for the contents of partitions any more");
        }
        STEP - left + 1
    }
}

impl Ledger {
    /// Begins to read the contents of a partition. `None` if this shard does not hold all of them
    /// now.
    fn begin_contents(&self, of: &ContentsOf) -> Option<(PartitionCopy, Contents)> {
        let partition = of.partition;
        if !self.is_complete(partition) || self.has_undeleted(partition) {
            return None;
        }
        let (from, to) = match of.range {
            Some(range) => range,
            None => {
                let end = self.owns(partition).then(|| self.unsettled(partition))?;
                let kept = self.store.kept_from(partition)?;
                // Retention goes on, so the oldest ticks would soon be missing.
                let safe = if kept <= 1 { kept } else { kept + end.saturating_sub(kept) / 2 };
                (safe.max(end.saturating_sub(of.newest)).min(end), end)
            }
        };
        if from > to || self.store.next_sequence(partition)? < to {
            return None;
        }
        let copy = self.store.copy_partition(partition, from..to)?;
        Some((copy, Contents { from, to, ticks: 0, checksum: 0 }))
    }

    fn has_all_from(&self, partition: zepto_core::PartitionId, from: u64) -> bool {
        self.store.kept_from(partition).is_some_and(|kept| kept <= from.max(1))
    }
}
