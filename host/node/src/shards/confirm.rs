//! Asks the replicas whether this node is still the owner.

use super::{ShardPort, by_shard};
use core::time::Duration;
use std::sync::mpsc::sync_channel;
use zepto_core::view::View;
use zepto_core::{PartitionId, Refusal};
use zepto_shard::ShardCommand;

/// Time for the replicas to confirm that this node is the owner.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);

impl ShardPort {
    /// Whether all in-sync replicas of these partitions confirm that this node is the owner, in a
    /// round trip that begins now. Blocks until they have; no answer counts as no.
    fn confirm(&self, partitions: Vec<PartitionId>) -> bool {
        let (sender, answer) = sync_channel(1);
        self.send(ShardCommand::Confirm(partitions, sender))
            && answer.recv_timeout(CONFIRM_WITHIN).unwrap_or(false)
    }
}

/// Checks with the replicas that no other node has become the owner: otherwise a node that was
/// paused would answer with old ticks. Partitions without another copy need no check. A replica
/// in backfill may be in sync by now, which the shard knows.
///
/// # Errors
/// `NotReady` if a replica does not confirm that.
pub fn confirm(
    shards: &[ShardPort],
    view: &View,
    partitions: &[PartitionId],
) -> Result<(), (Refusal, String)> {
    let replicated = |partition: &PartitionId| {
        let assignment = view.placement().assignment(*partition);
        assignment.is_some_and(|a| a.replicas().chain(a.filling()).next().is_some())
    };
    let replicated = partitions.iter().copied().filter(replicated);
    for (port, mine) in shards.iter().zip(by_shard(replicated, shards.len())) {
        if !mine.is_empty() && !port.confirm(mine) {
            let text = "not all nodes with copies answer, so its ticks may be old";
            return Err((Refusal::NotReady, text.into()));
        }
    }
    Ok(())
}
