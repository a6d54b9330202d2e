//! A queue of lanes, each at most once.

use std::collections::VecDeque;

/// The indices of the lanes that wait for a visit, the longest first.
#[derive(Default)]
pub(super) struct Turns {
    waiting: VecDeque<u32>,
    is_waiting: Vec<bool>,
}

impl Turns {
    /// Puts a lane last, unless it waits already.
    #[inline]
    pub fn add(&mut self, lane: usize) {
        if lane >= self.is_waiting.len() {
            self.is_waiting.resize(lane + 1, false);
        }
        if !core::mem::replace(&mut self.is_waiting[lane], true) {
            self.waiting.push_back(lane as u32);
        }
    }

    pub fn next(&mut self) -> Option<usize> {
        let lane = self.waiting.pop_front()? as usize;
        self.is_waiting[lane] = false;
        Some(lane)
    }

    pub fn len(&self) -> usize {
        self.waiting.len()
    }
}
