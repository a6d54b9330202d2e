//! Asks the replicas whether this node is still the owner.

use super::{ShardPort, by_shard, port_of};
use tokio::sync::oneshot;
use zepto_cluster::view::View;
use zepto_core::partitions::Partitions;
use zepto_core::{NodeId, PartitionId, Refusal};
use zepto_rpc::Rejection;
use zepto_shard::{AgentCommand, Reply, ShardCommand, cut};

impl ShardPort {
    /// Sends a command now, and returns the channel for its answer. That is closed if the shard's
    /// queue is full, or the shard has ended.
    pub fn ask<A: Send + 'static>(
        &self,
        command: impl FnOnce(Reply<A>) -> AgentCommand,
    ) -> oneshot::Receiver<A> {
        let (sender, answer) = oneshot::channel();
        self.send(command(Box::new(move |value| {
            if sender.send(value).is_err() {
                tracing::debug!("nobody waits for the answer of a shard any more");
            }
        })));
        answer
    }
}

/// How far the partitions are that this node owns among `asked`, once its replicas agree that it
/// owns them.
///
/// # Errors
/// As for [`confirm`].
pub async fn confirmed_ends(
    shards: &[ShardPort],
    view: &View,
    me: NodeId,
    asked: &Partitions,
) -> Result<Vec<(PartitionId, u64)>, Rejection> {
    let ends = cut::ends(view, me, asked, |partition| port_of(shards, partition).reader());
    let placement = view.placement();
    // An eligible holder may lack the last ticks, and use their sequences again.
    let shared = cut::to_confirm(&ends)
        .into_iter()
        .filter(|id| is_replicated(view, *id) || placement.is_unreleased(*id));
    ask_shards(shards, by_shard(shared, shards.len())).await?;
    Ok(ends)
}

/// Whether a partition has another copy, also one that is being filled.
pub fn is_replicated(view: &View, partition: PartitionId) -> bool {
    let assignment = view.placement().assignment(partition);
    assignment.is_some_and(|a| a.replicas().chain(a.filling()).next().is_some())
}

/// Checks with the replicas that no other node has become the owner: otherwise a node that was
/// paused would answer with old ticks. Partitions without another copy need no check. A replica
/// in backfill may be in sync by now, which the shard knows.
///
/// # Errors
/// `NotReady` if a replica does not confirm that.
pub async fn confirm(
    shards: &[ShardPort],
    view: &View,
    partitions: &[PartitionId],
) -> Result<(), Rejection> {
    let replicated = partitions.iter().copied().filter(|id| is_replicated(view, *id));
    ask_shards(shards, by_shard(replicated, shards.len())).await
}

/// Like [`confirm`], but also asks about partitions without another copy.
///
/// # Errors
/// `NotReady` if a replica does not confirm the ownership.
pub async fn ask_shards(
    shards: &[ShardPort],
    by_shard: Vec<Vec<PartitionId>>,
) -> Result<(), Rejection> {
    let asked = shards.iter().zip(by_shard).filter(|(_, mine)| !mine.is_empty());
    // All shards ask their replicas at the same time.
    let answers: Vec<_> =
        asked.map(|(port, mine)| port.ask(|reply| ShardCommand::Confirm(mine, reply))).collect();
    for answer in answers {
        if answer.await != Ok(true) {
            let text = "not all nodes with copies answer, so its ticks may be old";
            return Err(Rejection::new(Refusal::NotReady, text));
        }
    }
    Ok(())
}
