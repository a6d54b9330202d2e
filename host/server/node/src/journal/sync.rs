//! Waits until a node, or every node, has carried out the log and synced its journal.

use super::NodeJournal;
use crate::context::Joined;
use crate::service::refusal::{catch_up, of_member, refused};
use crate::shards::ShardPort;
use core::time::Duration;
use futures_util::future::{join_all, try_join_all};
use tokio::time::{Instant, sleep, timeout};
use zepto_cluster::topology::{Member, Placement};
use zepto_control::ControlLog;
use zepto_core::{Incarnation, NodeId, Refusal};
use zepto_journal::{Blocked, Journal};
use zepto_protocol::message::Request;
use zepto_protocol::{AskError, ask_living};
use zepto_rpc::{HandlerError, Peers};
use zepto_shard::ShardCommand;

/// Pause before members are asked again.
pub(crate) const AGAIN_AFTER: Duration = Duration::from_millis(50);
/// Longest wait for a completely full disk. A node whose copies others can take ends sooner.
pub(crate) const STUCK_MAX: Duration = Duration::from_secs(8);

/// The time in which an answer still reaches the caller before its deadline.
pub(crate) fn left(until: Instant) -> Duration {
    until.saturating_duration_since(Instant::now()).saturating_sub(AGAIN_AFTER)
}

/// Waits until the shards have carried out the view with an index, and have synced their ticks.
/// Returns whether they did in time.
pub(crate) async fn shards(shards: &[ShardPort], index: u64, within: Duration) -> bool {
    let asked = shards.iter().map(|port| port.ask(|reply| ShardCommand::Sync(index, reply)));
    matches!(timeout(within, try_join_all(asked)).await, Ok(Ok(_)))
}

/// Waits until this node has applied the log up to `index` and synced its ticks. Returns whether
/// the cluster keeps journals.
pub(crate) async fn node(
    joined: &Joined,
    journal: &NodeJournal,
    index: u64,
    until: Instant,
) -> Result<bool, HandlerError> {
    if let Some(why) = journal.failure() {
        return Err(refused(Refusal::LimitReached, &why));
    }
    let state = joined.log.state();
    let known = state.wait_for(index, left(until)).await;
    known.map_err(|error| refused(Refusal::NotReady, &error.to_string()))?;
    let view = state.view();
    tokio::select! {
        is_synced = shards(&joined.shards, view.index(), left(until)) => match is_synced {
            true => Ok(view.placement().journals.is_on()),
            false => Err(refused(Refusal::NotReady, "its disk has not taken the ticks yet")),
        },
        () = stays_stuck(journal) => Err(refused(Refusal::LimitReached, &format!(
            "the disk of its journal in {} has no room at all; free some MiB there",
            journal.location.dir.display()
        ))),
    }
}

/// Completes once a full disk blocks the journal's log. Checks every `STUCK_MAX`.
async fn stays_stuck(journal: &NodeJournal) {
    loop {
        sleep(STUCK_MAX).await;
        if journal.get().and_then(Journal::blocked) == Some(Blocked::Log) {
            return;
        }
    }
}

/// Waits until all members that take part have applied the log up to `index` and synced.
pub(crate) async fn members(
    joined: &Joined,
    peers: &Peers,
    index: u64,
    until: Instant,
) -> Result<(), HandlerError> {
    let state = joined.log.state();
    let request = Request::SyncNode { index };
    loop {
        let view = state.view();
        let running = view.placement().members.iter().filter(|member| member.takes_part());
        let ask = async |member: &Member| {
            let answer = ask_living(peers, &member.address, &request, left(until)).await;
            answer.err().map(|error| (member.name.clone(), error))
        };
        let failed = join_all(running.map(ask)).await.into_iter().flatten().next();
        let why = match failed {
            Some((name, error @ AskError::Refused { .. })) if !error.is_transient() => {
                return Err(refused(Refusal::LimitReached, &of_member(&name, &error)));
            }
            Some((name, error)) => of_member(&name, &error),
            None => {
                // Check the members again: a new one may have ticks by now, or one may have
                // restarted.
                catch_up(&joined.log, left(until)).await?;
                if incarnations(state.view().placement()) == incarnations(view.placement()) {
                    return Ok(());
                }
                "the members are changing".to_owned()
            }
        };
        if left(until) <= AGAIN_AFTER {
            return Err(refused(Refusal::NotReady, &why));
        }
        sleep(AGAIN_AFTER).await;
    }
}

fn incarnations(placement: &Placement) -> Vec<(NodeId, Incarnation)> {
    let running = placement.members.iter().filter(|member| member.takes_part());
    running.map(|member| (member.id, member.incarnation)).collect()
}

/// Waits until all ticks that were acknowledged before are on the disks of their copies. Returns
/// false, at once, if the cluster keeps no journals.
pub(crate) async fn cluster(
    joined: &Joined,
    peers: &Peers,
    until: Instant,
) -> Result<bool, HandlerError> {
    let state = joined.log.state();
    let since = state.view().placement().journals.since;
    if since == 0 {
        return Ok(false);
    }
    members(joined, peers, since, until).await?;
    let view = state.view();
    match view.placement().offline().next().and_then(|partition| view.owner(partition)) {
        Some(Member { name, .. }) => {
            let text = format!("node {name} has the last copy of partitions; start it");
            Err(refused(Refusal::Offline, &text))
        }
        None => Ok(true),
    }
}
