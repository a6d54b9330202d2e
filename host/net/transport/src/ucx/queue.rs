//! What waits to be sent to a region, merged into fewer and larger operations.

use super::arrivals::Word;
use core::ops::Range;
use std::collections::VecDeque;
use zepto_core::limits::{UCX_MESSAGE_LINES_MAX, UCX_QUEUE_MAX};

/// A queued operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Sends cache lines from the local send buffer.
    Put(Range<usize>),
    /// Stores one word, after all earlier operations.
    Store(Word),
    /// Stores one word ahead of all queued operations.
    StoreFirst(Word),
    /// Wakes the peer with a message, even on a channel that otherwise uses puts.
    Tell(Option<Word>),
}

/// Queued operations, merged where possible.
#[derive(Debug, Default)]
pub struct Queue(VecDeque<Op>);

impl Queue {
    /// Queues an operation; false if the queue is full.
    pub fn push(&mut self, op: Op) -> bool {
        match &op {
            Op::Store(word) => self.drop_superseded(word),
            Op::StoreFirst(_) => {
                self.0.pop_front_if(|first| matches!(first, Op::StoreFirst(_)));
                self.0.push_front(op);
                return true;
            }
            _ => {}
        }
        let is_full = self.0.len() >= UCX_QUEUE_MAX;
        match (self.0.back_mut(), &op) {
            (Some(Op::Put(last)), Op::Put(next)) if last.end == next.start => last.end = next.end,
            _ if is_full => return false,
            _ => self.0.push_back(op),
        }
        true
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Drops the last store if `next` replaces it. No reader can miss the old value, because no
    /// other store and no [`Op::Tell`] was queued after it.
    fn drop_superseded(&mut self, next: &Word) {
        let stored = self.0.iter().rposition(|op| matches!(op, Op::Store(_) | Op::Tell(_)));
        let is_same =
            |op: &Op| matches!(op, Op::Store(it) if (it.line, it.word) == (next.line, next.word));
        let Some(index) = stored.filter(|&index| is_same(&self.0[index])) else { return };
        self.0.remove(index);
        let before = index.checked_sub(1).and_then(|before| self.0.get(before));
        let joined = match (before, self.0.get(index)) {
            (Some(Op::Put(before)), Some(Op::Put(after))) if before.end == after.start => {
                before.start..after.end
            }
            _ => return,
        };
        self.0.remove(index);
        self.0[index - 1] = Op::Put(joined);
    }

    /// Takes the next operation. In a message, lines travel with the store after them.
    pub fn next(&mut self, is_message: bool) -> Option<Next> {
        let lines = match self.0.pop_front()? {
            Op::Tell(word) => return Some(Next::Tell(word)),
            Op::Store(word) | Op::StoreFirst(word) => return Some(Next::Lines(0..0, Some(word))),
            Op::Put(lines) => lines,
        };
        let end = lines.end.min(lines.start + UCX_MESSAGE_LINES_MAX);
        if end < lines.end {
            self.0.push_front(Op::Put(end..lines.end));
            return Some(Next::Lines(lines.start..end, None));
        }
        match self.0.front() {
            Some(&Op::Store(word)) if is_message => {
                self.0.pop_front();
                Some(Next::Lines(lines, Some(word)))
            }
            _ => Some(Next::Lines(lines, None)),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    Tell(Option<Word>),
    Lines(Range<usize>, Option<Word>),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(line: usize, value: u64) -> Op {
        Op::Store(Word { line, word: 0, value })
    }

    fn queue(ops: &[Op]) -> Queue {
        let mut queue = Queue::default();
        assert!(ops.iter().all(|op| queue.push(op.clone())));
        queue
    }

    #[test]
    fn queued_operations_are_merged() {
        let published = [Op::Put(0..2), store(9, 2), Op::Put(2..3), store(9, 3)];
        assert_eq!(queue(&published).0, [Op::Put(0..3), store(9, 3)]);
        let wrapped = [Op::Put(7..8), Op::Put(0..1), store(9, 9)];
        assert_eq!(queue(&wrapped).0, wrapped);
    }

    #[test]
    fn interleaved_stores_are_all_kept() {
        let ops = [store(1, 1), store(2, 1), store(1, 2)];
        assert_eq!(queue(&ops).0, ops, "a reader sees the first store before the second");
    }

    #[test]
    fn queue_is_bounded() {
        let mut queue = Queue::default();
        for value in 0..UCX_QUEUE_MAX as u64 {
            assert!(queue.push(store((value % 2) as usize, value)));
        }
        assert!(!queue.push(Op::Put(0..1)));
    }

    #[test]
    fn message_carries_lines_and_word() {
        let last = UCX_MESSAGE_LINES_MAX + 1;
        let word = Word { line: 9, word: 0, value: 1 };
        let mut queue = queue(&[Op::Put(0..last), Op::Store(word), store(8, 2)]);
        assert_eq!(queue.next(true), Some(Next::Lines(0..last - 1, None)));
        assert_eq!(queue.next(true), Some(Next::Lines(last - 1..last, Some(word))));
        let alone = Word { line: 8, word: 0, value: 2 };
        assert_eq!(queue.next(true), Some(Next::Lines(0..0, Some(alone))));
        assert_eq!(queue.next(true), None);
    }
}
