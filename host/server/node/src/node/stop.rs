//! The stop of a node, in five phases:
//!
//! 1. Hand the partitions over to other members.
//! 2. Put the ticks that remain on the disk.
//! 3. Leave the cluster.
//! 4. Finish the open requests.
//! 5. End the threads and close the journal.

use super::{Node, RpcServer};
use crate::context::{Joined, Local};
use crate::membership::leave::{Abandoned, Cause, Leaver};
use crate::service::Parts;
use crate::snapshots::Snapshots;
use crate::storage::Storage;
use crate::tasks::{NodeFailure, Tasks};
use core::fmt;
use core::time::Duration;
use futures_util::future::{BoxFuture, FutureExt, Shared};
use zepto_cluster::controllers::stop::is_unannounced;
use zepto_cluster::topology::MemberState;
use zepto_control::ControlLog;
use zepto_rpc::DrainReport;
use zepto_shard::ShardCommand;

/// Time for a shard to take the ticks that producers published before the stop.
const SETTLE_WITHIN: Duration = Duration::from_millis(200);

/// Longest time that a broken node waits for other nodes to take over, and then for the requests
/// that it has begun.
const BROKEN_WAIT: Duration = Duration::from_millis(500);

/// Time for the threads and tasks to end. Ticks and requests are dealt with in earlier phases.
const END_WITHIN: Duration = Duration::from_secs(10);

/// How a node stopped.
#[derive(Debug)]
pub struct StopReport {
    /// How its connections ended.
    pub drain: DrainReport,
    /// Whether the log has recorded that the node left.
    pub left: bool,
    /// Partitions that no other node has taken over.
    pub abandoned: Option<Abandoned>,
}

impl fmt::Display for StopReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.drain)?;
        f.write_str(if self.left {
            "; left the cluster"
        } else {
            "; could not reach the control log to announce the stop"
        })
    }
}

/// Runs the phases. A node that is no member has only the last two.
pub(super) async fn run(node: Node, interrupt: BoxFuture<'static, ()>) -> StopReport {
    let interrupt = interrupt.shared();
    let Node { service, storage, admin, locks, server, tasks, stop_timeout, .. } = node;
    let failure = tasks.failure();
    // A part that has failed may never hand over its partitions, or answer.
    let is_broken = failure.is_broken();
    let patience = if is_broken { BROKEN_WAIT } else { Duration::MAX };
    // Load balancers must learn first that this node takes no more work.
    service.observer.condition.drain();

    let mut left = false;
    let mut abandoned = None;
    if let Some(parts) = service.parts.get() {
        parts.balancer.stop_calls().await;
        let leaver = Leaver {
            local: &service.local,
            joined: &parts.joined,
            ends_drain: !failure.is_broken(),
        };
        let member =
            StoppingMember { parts, leaver, within: stop_timeout.min(patience), interrupt };
        abandoned = member.hand_over(&failure).await;
        member.persist(&storage, abandoned.as_mut(), patience).await;
        left = member.leave().await;
    }
    if service.has_left.set(()).is_err() {
        tracing::warn!("the node has stopped twice");
    }
    let drain = finish_requests(&service.local, server, patience).await;
    if let Some((access, parts)) = service.local.access.as_ref().zip(service.parts.get()) {
        access.audit.flush(parts.joined.log.state()).await;
    }
    end_threads(tasks, &storage).await;
    if let Some(deployer) = service.deployer.get().filter(|_| !is_broken) {
        deployer.end_trials().await;
    }

    if let Some(admin) = admin {
        admin.stop().await;
    }
    drop(locks);
    StopReport { drain, left, abandoned }
}

/// What the first three phases share.
struct StoppingMember<'a> {
    parts: &'a Parts,
    leaver: Leaver<'a>,
    /// Longest wait for other nodes, and again for snapshot hooks.
    within: Duration,
    /// Completes when the caller will not wait any longer.
    interrupt: Shared<BoxFuture<'static, ()>>,
}

impl StoppingMember<'_> {
    /// Phase 1. Returns the partitions that no other member has taken over.
    async fn hand_over(&self, failure: &NodeFailure) -> Option<Abandoned> {
        let Parts { joined, history, .. } = self.parts;
        let view = joined.log.state().view();
        let own = view.placement().member(joined.node);
        if own.is_some_and(|member| member.state == MemberState::Joining) {
            // A joining member has no ticks to hand over, and must not get any now.
            drain(joined);
            return None;
        }
        if failure.receiver().borrow().is_none() {
            history.announce_restart().await;
        }
        self.leaver.hand_over(self.within, self.interrupt.clone()).await
    }

    /// Phase 2. Syncs the journal, and writes a snapshot if one is needed. Records in `abandoned`
    /// where its ticks are.
    async fn persist(
        &self,
        storage: &Storage,
        abandoned: Option<&mut Abandoned>,
        patience: Duration,
    ) {
        let Parts { joined, snapshots, history, .. } = self.parts;
        snapshots.stop().await;
        // The shards take what producers have published by now, and refuse later ticks.
        tokio::time::sleep(SETTLE_WITHIN).await;
        drain(joined);
        let is_journaled = storage.flush(joined, patience).await;
        if let Some(abandoned) = abandoned {
            if is_journaled {
                storage.journal.write_last_checkpoint(patience).await;
            }
            abandoned.is_journaled = is_journaled;
            abandoned.has_journal = storage.journal.is_complete();
            if !(is_journaled && history.exceeds_memory()) {
                save(snapshots, abandoned, self.interrupt.clone()).await;
            }
        } else if snapshots.is_configured
            && is_unannounced(joined.log.state().view().placement(), joined.node)
            && let Err(why) = snapshots.save(&[], false, self.interrupt.clone()).await
        {
            tracing::warn!(why = why.to_string(), "the replicas of this node are not on disk");
        }
    }

    /// Phase 3. Returns whether the log has recorded that the node left. The RPC server must still
    /// run, to receive that decision.
    async fn leave(self) -> bool {
        let left = self.leaver.end().await;
        self.parts.snapshots.wait_for_hooks(self.within, self.interrupt).await;
        left
    }
}

/// Phase 4. Stops the plugins, and gives running requests up to `patience`.
async fn finish_requests(local: &Local, server: RpcServer, patience: Duration) -> DrainReport {
    if let Some(plugins) = local.plugins.get() {
        plugins.stop().await;
    }
    if server.stop.send(patience).is_err() {
        tracing::warn!("the server had ended already");
    }
    server.task.await.unwrap_or_default()
}

/// Phase 5. The journal closes last, because the shards write to it until they end.
async fn end_threads(tasks: Tasks, storage: &Storage) {
    let ended = async {
        tasks.end().await;
        storage.close().await;
    };
    if tokio::time::timeout(END_WITHIN, ended).await.is_err() {
        tracing::warn!("a thread of the node hangs; the node ends without it");
    }
}

/// Makes the shards refuse ticks.
fn drain(joined: &Joined) {
    for port in &joined.shards {
        port.send(ShardCommand::Drain);
    }
}

/// Writes the ticks that no other node has taken over, if a folder is configured.
async fn save(
    snapshots: &Snapshots,
    abandoned: &mut Abandoned,
    interrupt: impl Future<Output = ()>,
) {
    // No snapshot if the stop was interrupted, or if the journal has the ticks and no snapshot
    // folder is configured.
    if abandoned.why == Cause::Interrupted || (abandoned.is_journaled && !snapshots.is_configured) {
        return;
    }
    // If the other nodes have no room, the cluster goes on and relies on these ticks. They are then
    // saved even without a configured folder.
    if !snapshots.is_configured && abandoned.why != Cause::NoRoom {
        tracing::info!("to keep ticks while all nodes are off, set `dir` under [snapshots]");
        return;
    }
    match snapshots.save(&abandoned.partitions, !abandoned.is_avoidable(), interrupt).await {
        Ok(saved) => abandoned.saved = Some(saved),
        Err(why) => {
            tracing::error!(why = why.to_string(), "the ticks of this node are not on disk");
            abandoned.is_refused = true;
        }
    }
}
