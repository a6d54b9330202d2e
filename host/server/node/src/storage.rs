//! The owner of the journal and the history. The node starts and closes them through it.

use crate::config::Config;
use crate::context::{Joined, Local};
use crate::history::History;
use crate::journal::{NodeJournal, sync};
use crate::tasks::Tasks;
use core::time::Duration;
use std::sync::{Arc, OnceLock};
use zepto_protocol::message::{HistoryStatus, SpaceStatus};

/// Time for the shards of a stopping node to sync their last ticks.
const SYNC_WITHIN: Duration = Duration::from_secs(10);

/// The parts of a node that keep its ticks on the disk.
pub(crate) struct Storage {
    pub journal: Arc<NodeJournal>,
    /// Set once the node is a member.
    history: OnceLock<Arc<History>>,
}

impl Storage {
    /// Touches no file yet: [`NodeJournal::replay`] locks and reads the folder.
    pub fn new(config: &Config, local: &Local) -> Self {
        Self { journal: Arc::new(NodeJournal::new(config, local)), history: OnceLock::new() }
    }

    /// Starts the history of a node that has become a member.
    pub fn start_history(
        &self,
        config: &Config,
        local: &Arc<Local>,
        joined: &Joined,
        tasks: &mut Tasks,
    ) -> Arc<History> {
        let history = History::start(config, local, joined, Arc::clone(&self.journal), tasks);
        Arc::clone(self.history.get_or_init(|| history))
    }

    /// The status of the history; `None` until the node is a member.
    pub fn history_status(&self) -> Option<HistoryStatus> {
        self.history.get().map(|history| history.status())
    }

    /// The room on the disks; `None` until the node is a member.
    pub fn space_status(&self) -> Option<SpaceStatus> {
        self.history.get().map(|history| history.space())
    }

    /// Syncs the journal of a stopping node: ticks that were acknowledged from memory may not be
    /// written yet. Returns whether the journal has all ticks. `patience` limits each wait.
    pub async fn flush(&self, joined: &Joined, patience: Duration) -> bool {
        self.journal.is_complete()
            && self.journal.failure().is_none()
            && self.journal.secure_files(joined, patience).await
            && sync::shards(&joined.shards, 0, SYNC_WITHIN.min(patience)).await
    }

    /// Closes the journal. The shards must have ended.
    pub async fn close(&self) {
        let journal = Arc::clone(&self.journal);
        if tokio::task::spawn_blocking(move || journal.close()).await.is_err() {
            tracing::error!("closing the journal panicked");
        }
    }
}
