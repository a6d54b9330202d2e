//! Keeps a node out whose control log has another history than that of its cluster.
//!
//! A majority with a log from a backup uses terms and indices a second time. Consensus then takes
//! different entries for the same ones, so a starting node compares what it has applied.

use crate::context::Local;
use crate::log::Log;
use crate::start_error::StartError;
use core::time::Duration;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::path::Path;
use tokio::time::{Instant, sleep};
use zepto_control::ControlLog;
use zepto_control::raft::{CONTRADICTED, PeerRole};
use zepto_core::limits::PROPOSE_MS;
use zepto_core::topology::Placement;
use zepto_protocol::ask;
use zepto_protocol::message::{Operation, Request, Response, Status};

/// Time for the voters to answer. The start goes on if none does.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// Pause between two comparisons.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(10);

/// Compares the log with that of the first other voter that answers and follows a leader. Returns
/// whether their lengths differ, which can hide a fork.
pub(super) async fn check(log: &Log, local: &Local) -> Result<bool, StartError> {
    let voters = other_voters(log, local);
    let asked = voters.iter().map(|to| ask(&local.peers, to, &Request::Status, ANSWER_WITHIN));
    let mut answers = FuturesUnordered::from_iter(asked);
    while let Some(answer) = answers.next().await {
        if let Ok(Response::Status(other)) = answer
            && other.log.has_leader
        {
            return log.state().with_topology(|own| match contradicts(&other, &own.placement) {
                true => Err(StartError::Log(CONTRADICTED.into())),
                false => Ok(other.topology_index != own.placement.index),
            });
        }
    }
    Ok(false)
}

/// The same for a log that follows the leader, at a moment when both logs have the same length.
pub(super) async fn check_caught_up(log: &Log, local: &Local) -> Result<(), StartError> {
    let until = Instant::now() + ANSWER_WITHIN;
    while check(log, local).await? && Instant::now() < until {
        sleep(ASK_AGAIN_AFTER).await;
    }
    Ok(())
}

/// If a start has failed because of a fork, has the `status` of the other nodes say so: their
/// answers may lack the ticks of this one.
pub(super) async fn report(error: &StartError, log: &Log, local: &Local, data_dir: &Path) {
    if !error.to_string().contains(CONTRADICTED) {
        return;
    }
    let dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.into());
    let (node, dir) = (local.name.clone(), dir.display().to_string());
    let request = Request::Operate(Operation::NoteFork { node, dir });
    for voter in other_voters(log, local) {
        match ask(&local.peers, &voter, &request, Duration::from_millis(PROPOSE_MS)).await {
            Ok(_) => return,
            Err(error) => tracing::warn!(voter, %error, "has not noted why this node ends"),
        }
    }
}

/// Their addresses.
fn other_voters(log: &Log, local: &Local) -> Vec<String> {
    let all = log.peers().into_iter();
    let others = all.filter(|(peer, role)| *role == PeerRole::Voter && peer.name != local.name);
    others.map(|(peer, _)| peer.address).collect()
}

/// A member has applied its own join, so any log that is as long must have that, too.
fn contradicts(other: &Status, own: &Placement) -> bool {
    let lacks_join = own.member(other.node).is_some_and(|it| it.incarnation < other.incarnation);
    let differs = other.topology_index == own.index && other.topology_hash != own.hash;
    other.cluster == format!("{:032x}", own.cluster)
        && (differs || other.topology_index <= own.index && lacks_join)
}
