//! History, as far as it needs more than the shards and their journals.
//!
//! * [`status`]: how much the node has, and how long its disk will do.
//! * [`keep`]: deletes the ticks that are too old.
//! * [`discard`]: gives up damaged ticks.
//! * [`restart`]: waits for a stopped member instead of copying its ticks.

pub(crate) mod delete;
mod discard;
mod keep;
mod restart;
mod status;

use crate::config::Config;
use crate::context::{Joined, Local};
use crate::journal::NodeJournal;
use crate::service::refusal::unread;
use crate::shards::port_of;
use crate::tasks::Tasks;
use core::time::Duration;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::PartitionId;
use zepto_protocol::message::{HistoryAnswer, HistoryRequest};
use zepto_rpc::HandlerError;
use zepto_store::{Extent, ReadError};

/// The history of a member, whether the cluster keeps any or not.
pub(crate) struct History {
    local: Arc<Local>,
    joined: Joined,
    journal: Arc<NodeJournal>,
    has_retention: bool,
    /// About the bytes of ticks that stay in memory.
    hot_bytes: u64,
    restart_within: Duration,
}

impl History {
    /// Creates the history of a member, and starts its background tasks.
    pub fn start(
        config: &Config,
        local: &Arc<Local>,
        joined: &Joined,
        journal: Arc<NodeJournal>,
        tasks: &mut Tasks,
    ) -> Arc<Self> {
        let this = Arc::new(Self {
            local: Arc::clone(local),
            joined: joined.clone(),
            journal,
            has_retention: config.has_retention(),
            hot_bytes: config.retention.bytes.map_or(u64::MAX, |it| it.0).min(config.memory.0 / 2),
            restart_within: Duration::from_millis(config.history.restart_ms),
        });
        tasks.spawn(Arc::clone(&this).sweep_regularly());
        tasks.spawn(Arc::clone(&this).end_long_restarts());
        this
    }

    pub async fn answer(
        &self,
        request: HistoryRequest,
        until: Instant,
    ) -> Result<HistoryAnswer, HandlerError> {
        Ok(match request {
            HistoryRequest::Status { has_times: false } => {
                HistoryAnswer::Status(self.status().into())
            }
            HistoryRequest::Status { has_times: true } => {
                HistoryAnswer::Status(self.status_with_times().await?.into())
            }
            HistoryRequest::Space => HistoryAnswer::Space(self.space()),
            HistoryRequest::Tables(last_ns) => HistoryAnswer::Tables(self.tables(last_ns).await?),
            HistoryRequest::Keep { table, age_ns, is_dry } => {
                HistoryAnswer::Keep(self.keep(table, age_ns, is_dry, until).await?)
            }
            HistoryRequest::Discard { is_dry } => self.discard(is_dry, until).await?,
        })
    }

    /// Looks at all copies of the node, on a thread that may wait for the disk.
    async fn fold<T: Send + 'static>(
        &self,
        first: T,
        next: impl Fn(T, Extent) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, HandlerError> {
        let shards = self.joined.shards.clone();
        let count = self.joined.log.state().view().partitions() as u32;
        let all = (0..count).map(PartitionId);
        let folded = tokio::task::spawn_blocking(move || {
            all.filter_map(|id| port_of(&shards, id).reader().extent(id, u64::MAX))
                .try_fold(first, next)
        });
        Ok(folded
            .await
            .map_err(|error| HandlerError::Unknown(error.to_string()))?
            .map_err(unread)?)
    }
}
