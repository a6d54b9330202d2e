//! An owner's part of a partial answer.
//!
//! Replicas confirm that an owner has not been replaced. One silent node has replicas of nearly
//! every owner, and would block all their answers. So here the control log may confirm the
//! ownership instead.

use super::owner::Owner;
use crate::log::Log;
use crate::service::refusal::{catch_up, refused};
use crate::shards::{confirm, port_of};
use core::time::Duration;
use futures_util::FutureExt as _;
use futures_util::future::select_ok;
use std::sync::Arc;
use tokio::time::{Instant, sleep};
use zepto_cluster::view::View;
use zepto_core::partitions::Partitions;
use zepto_core::{PartitionId, Refusal};
use zepto_protocol::message::ReadAnswer;
use zepto_rpc::HandlerError;
use zepto_shard::cut;

/// Time for the replicas before the log is asked, too.
const REPLICAS_WITHIN: Duration = Duration::from_millis(100);
/// Time for the log. Its leader may be the silent node, and a later attempt finds the next one.
const LOG_WITHIN: Duration = Duration::from_millis(500);

impl Owner {
    /// A view in which this node still owned its partitions after the call began.
    pub async fn confirmed_view(
        &self,
        log: &Log,
        until: Instant,
    ) -> Result<Arc<View>, HandlerError> {
        let view = self.state.view();
        let owned: Vec<PartitionId> = view.placement().owned_by(self.me).collect();
        let by_replicas = async { Ok(confirm(&self.shards, &view, &owned).await?) };
        let by_log = async {
            while Instant::now() < until {
                sleep(REPLICAS_WITHIN).await;
                if catch_up(log, LOG_WITHIN).await.is_ok() {
                    return Ok(());
                }
            }
            Err(refused(Refusal::NotReady, "neither its replicas nor the control log answer"))
        };
        select_ok([by_replicas.boxed(), by_log.boxed()]).await?;
        if self.state.view().ownership(self.me) != view.ownership(self.me) {
            return Err(refused(Refusal::NotReady, "its partitions are moving"));
        }
        Ok(view)
    }

    /// The ends of the `asked` partitions that this node owns in a view from
    /// [`Self::confirmed_view`].
    pub fn ends_in(&self, view: &View, asked: &Partitions) -> ReadAnswer {
        let ends = cut::ends(view, self.me, asked, |id| port_of(&self.shards, id).reader());
        ReadAnswer::Ends {
            index: view.index(),
            ends: cut::with_base_epochs(view, &ends),
            lost: Partitions::default(),
        }
    }
}
