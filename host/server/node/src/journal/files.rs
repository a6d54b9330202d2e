//! Notices files of the journal that another program has removed or replaced, and leaves them in
//! good order at a stop.

use super::NodeJournal;
use crate::context::Joined;
use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use zepto_control::ControlLog;
use zepto_core::text;

/// Time for the check of a stopping node, and for writing all its ticks again.
const CHECK_WITHIN: Duration = Duration::from_secs(10);
const REWRITE_WITHIN: Duration = Duration::from_mins(10);
/// Time for the last checkpoint. Without it, the log has the ticks.
const CHECKPOINT_WITHIN: Duration = Duration::from_secs(3);
/// Poll interval while a stopping node waits for its files to be written.
const POLL_EVERY: Duration = Duration::from_millis(20);

impl NodeJournal {
    /// Triggers a rewrite of lost files, and saves the names of new symbols. Returns whether all
    /// files were checked. Blocks on the disk.
    pub(super) fn check_files(&self, symbols: u32) -> bool {
        let Some(journal) = self.journal.get() else { return false };
        let mut lost = Vec::new();
        let checked = journal.check_files(&mut lost);
        if let Some(first) = lost.first() {
            tracing::error!(
                "another program has removed or replaced {} of the journal in {}, such as {first}; \
                 the node writes their ticks again from memory or other copies; keep clean-up jobs \
                 away from there",
                text::counted(lost.len() as u64, "file"),
                self.location.dir.display()
            );
        }
        let is_checked = checked.is_ok();
        let counted = checked.and_then(|()| journal.aside_ticks());
        let checked = counted.map(|ticks| self.aside_ticks.store(ticks, Ordering::Relaxed));
        // A full disk is reported anyway.
        if let Err(error) = checked.and_then(|()| journal.save_symbols(symbols))
            && !journal.is_full()
        {
            tracing::warn!("{}", self.location.describe(&error));
        }
        is_checked
    }

    /// The last check, while the shards still have their ticks. Returns whether the folder has all
    /// files, once lost ones are written again.
    pub async fn secure_files(self: &Arc<Self>, joined: &Joined, patience: Duration) -> bool {
        let Some(journal) = self.journal.get() else { return false };
        let this = Arc::clone(self);
        let symbols = joined.log.state().symbols_len();
        let check = spawn_blocking(move || this.check_files(symbols));
        let is_checked = matches!(timeout(CHECK_WITHIN.min(patience), check).await, Ok(Ok(true)));
        let failed = journal.counters().checkpoints_failed;
        let can_write =
            || journal.failure().is_none() && journal.counters().checkpoints_failed == failed;
        let rewritten = async {
            while journal.is_rewriting() && can_write() {
                sleep(POLL_EVERY).await;
            }
            !journal.is_rewriting() && journal.failure().is_none()
        };
        timeout(REWRITE_WITHIN.min(patience), rewritten).await == Ok(true) && is_checked
    }

    /// Puts the ticks of the logs into checkpoints, which other copies can repair.
    pub async fn write_last_checkpoint(&self, patience: Duration) {
        let Some(journal) = self.journal.get() else { return };
        let is_coming = journal.empty_logs();
        let until = Instant::now() + CHECKPOINT_WITHIN.min(patience);
        while Instant::now() < until && is_coming() {
            sleep(POLL_EVERY).await;
        }
    }
}
