//! A member with much history is back sooner than its ticks could be copied, so the others wait.

use super::History;
use crate::log::{propose_note, wait};
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_cluster::topology::history::HistoryStep;
use zepto_control::ControlLog;

/// About the bytes of a tick in memory.
const HOT_TICK_BYTES: u64 = 48;

impl History {
    /// Whether the node has more ticks than its memory keeps. Fewer are copied within seconds.
    pub fn exceeds_memory(&self) -> bool {
        let status = self.status();
        status.has_begun
            && status.memory_ticks + status.disk_ticks > self.hot_bytes / HOT_TICK_BYTES
    }

    /// Tells the log that this node stops, if it is worth waiting for.
    pub async fn announce_restart(&self) {
        if self.exceeds_memory()
            && self.journal.failure().is_none()
            && !self.restart_within.is_zero()
        {
            propose_note(
                &self.joined.log,
                HistoryStep::Restart(self.joined.node, self.local.incarnation).into(),
            )
            .await;
        }
    }

    /// Ends the wait for members that stay away. Never returns.
    pub(super) async fn end_long_restarts(self: Arc<Self>) {
        let state = self.joined.log.state();
        let mut seen = BTreeMap::new();
        loop {
            let index = state.index();
            let journals = Arc::clone(&state.view().placement().journals);
            let all = journals.history.restarting.iter().map(|(node, it)| (*node, it.0));
            seen = all
                .map(|one| (one, seen.get(&one).copied().unwrap_or_else(Instant::now)))
                .collect();
            let first = seen
                .iter()
                .map(|(one, since)| (self.restart_within.saturating_sub(since.elapsed()), *one))
                .min();
            match first {
                Some((Duration::ZERO, (node, incarnation))) => {
                    propose_note(&self.joined.log, HistoryStep::Overdue(node, incarnation).into())
                        .await
                }
                _ => {
                    let left = first.map_or(Duration::MAX, |it| it.0);
                    wait::for_change(state, index, left.min(Duration::from_mins(1))).await;
                }
            }
        }
    }
}
