//! Runs the timer of openraft only while an election may be due.
//!
//! That timer fires five times for each heartbeat, to see whether a heartbeat or an election is
//! due. Both have known deadlines, so a peer with a leader sleeps until then.

use super::Raft;
use core::time::Duration;
use openraft::async_runtime::WatchReceiver;
use std::sync::{Arc, Weak};
use tokio::time::timeout;
use zepto_core::lock::Lock;

/// Runs until consensus has ended.
pub(super) fn run(raft: &Arc<Raft>) -> impl Future<Output = ()> + use<> {
    let mut roles = raft.core.server_metrics();
    let raft = Arc::downgrade(raft);
    async move {
        loop {
            let is_leader = roles.borrow_watched().state.is_leader();
            let Some(pause) = step(&raft, is_leader).await else { return };
            if let Ok(Err(_ended)) = timeout(pause, roles.changed()).await {
                return;
            }
        }
    }
}

/// Does what is due, and returns the time until the next step. `None` if consensus has ended.
async fn step(raft: &Weak<Raft>, is_leader: bool) -> Option<Duration> {
    let raft = raft.upgrade()?;
    let times = raft.wire.times;
    if is_leader {
        raft.core.runtime_config().tick(false);
        raft.core.trigger().heartbeat().await.ok()?;
        return Some(times.heartbeat);
    }
    let silence = raft.leader_heard_at.locked().map_or(Duration::MAX, |heard| heard.elapsed());
    let until_election = times.election_min.saturating_sub(silence);
    raft.core.runtime_config().tick(until_election.is_zero());
    Some(if until_election.is_zero() { times.election_min } else { until_election })
}
