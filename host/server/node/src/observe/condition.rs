//! Whether the node is alive, and whether it is ready.
//!
//! Alive means that the threads of all agents make progress; a node that is not alive should be
//! restarted. Ready means that clients may use the node, and that an operator may restart the next
//! node; a node that is not ready only needs time. Both are checked only on request.

use core::time::Duration;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};
use zepto_core::limits::AGENT_STUCK_MS;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;

/// What the node remembers between two checks.
#[derive(Debug, Default)]
pub struct Condition {
    pub(super) draining: AtomicBool,
    /// Why the control log has failed and what helps, if the node goes on without it.
    pub(super) log_failure: OnceLock<String>,
    /// Index of the first view in which this incarnation was ACTIVE; 0 before.
    active_index: AtomicU64,
    /// Whether the node once had its share of the partitions, with their copies.
    has_share: AtomicBool,
    /// What a node that has not joined waits for, or empty.
    waits_for: Mutex<String>,
    /// Rounds of every agent, and when each number was first seen.
    rounds: Mutex<Vec<(u64, Nanos)>>,
}

impl Condition {
    /// Marks the node as stopping: it is not ready any more.
    pub fn drain(&self) {
        self.draining.store(true, Ordering::Release);
    }

    /// Whether the node is stopping.
    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Acquire)
    }

    /// Notes what the node waits for before it can join.
    pub(crate) fn wait_for(&self, what: &str) {
        what.clone_into(&mut self.waits_for.locked());
    }

    /// Why a node that has not joined a cluster is not ready.
    pub(crate) fn not_joined(&self) -> String {
        let waits_for = self.waits_for.locked();
        let what = if waits_for.is_empty() { "" } else { ": it waits for " };
        format!("this node has not joined a cluster yet{what}{waits_for}")
    }

    /// How many partitions the node still waits for. Once this was 0, it stays 0.
    pub(super) fn awaited(&self, count: impl FnOnce() -> usize) -> usize {
        if self.has_share.load(Ordering::Acquire) {
            return 0;
        }
        let awaited = count();
        self.has_share.fetch_or(awaited == 0, Ordering::AcqRel);
        awaited
    }

    /// The first agent without progress for too long, as an index into `rounds`, and for how long.
    pub(super) fn stuck(&self, rounds: &[u64], now: Nanos) -> Option<(usize, Duration)> {
        let mut known = self.rounds.locked();
        known.resize(rounds.len(), (u64::MAX, now));
        for (known, rounds) in known.iter_mut().zip(rounds) {
            if known.0 != *rounds {
                *known = (*rounds, now);
            }
        }
        let silent = known.iter().map(|(_, since)| now.since(*since)).enumerate();
        silent.into_iter().find(|(_, time)| *time >= Duration::from_millis(AGENT_STUCK_MS))
    }

    /// Index of the first view in which this incarnation was ACTIVE. `index` is such a view.
    pub(super) fn active_from(&self, index: u64) -> u64 {
        let old = &self.active_index;
        match old.compare_exchange(0, index, Ordering::AcqRel, Ordering::Acquire) {
            Ok(_) => index,
            Err(first) => first,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_without_progress_is_stuck() {
        let condition = Condition::default();
        let at = Nanos::from_millis;
        assert_eq!(condition.stuck(&[7, 7], at(0)), None, "the first check");
        assert_eq!(condition.stuck(&[8, 7], at(AGENT_STUCK_MS - 1)), None);
        let limit = Duration::from_millis(AGENT_STUCK_MS);
        assert_eq!(condition.stuck(&[9, 7], at(AGENT_STUCK_MS)), Some((1, limit)));
        assert_eq!(condition.stuck(&[9, 8], at(AGENT_STUCK_MS + 1)), None, "progress again");
    }

    #[test]
    fn node_waits_for_first_share_only() {
        let condition = Condition::default();
        assert_eq!([3, 0, 5].map(|left| condition.awaited(|| left)), [3, 0, 0]);
    }

    #[test]
    fn waiting_node_says_what_for() {
        let condition = Condition::default();
        assert_eq!(condition.not_joined(), "this node has not joined a cluster yet");
        condition.wait_for("3 nodes");
        assert!(condition.not_joined().ends_with("cluster yet: it waits for 3 nodes"));
    }

    #[test]
    fn first_active_view_is_kept() {
        let condition = Condition::default();
        assert_eq!((condition.active_from(5), condition.active_from(9)), (5, 5));
    }
}
