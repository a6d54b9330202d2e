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
use zepto_control::ControlLog;
use zepto_control::datadir::DataDir;
use zepto_control::raft::PeerRole;
use zepto_core::limits::PROPOSE_MS;
use zepto_protocol::ask;
use zepto_protocol::message::{Operation, Request, Response};

/// Time for the voters to answer. The start goes on if none does.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);

/// Compares the log with that of the first other voter that answers and follows a leader.
pub(super) async fn check(log: &Log, local: &Local) -> Result<(), StartError> {
    let voters = other_voters(log, local);
    let mut answers = FuturesUnordered::from_iter(voters.iter().map(|it| differs(log, local, it)));
    while let Some(answer) = answers.next().await {
        match answer {
            Some(true) => return Err(StartError::Forked),
            Some(false) => break,
            None => {}
        }
    }
    Ok(())
}

/// Whether a voter is seen to have another history; `None` unless it answers and follows a leader.
async fn differs(log: &Log, local: &Local, voter: &str) -> Option<bool> {
    let ask = async |request| ask(&local.peers, voter, &request, ANSWER_WITHIN).await.ok();
    let Response::Status(other) = ask(Request::Status).await? else { return None };
    // The view is at least as new as the position.
    let state = log.state();
    let own = log.state().position();
    let view = state.view();
    if !other.log.has_leader || other.cluster != format!("{:032x}", view.placement().cluster) {
        return None;
    }
    if other.topology_index > own.index {
        let answer = ask(Request::HashAt(own.index)).await;
        return Some(matches!(answer, Some(Response::Hash(Some(hash))) if hash != own.hash));
    }
    // A member has applied its own join, so a log that is as long and lacks the join has forked.
    let member = view.placement().member(other.node);
    let lacks_join = member.is_some_and(|it| it.incarnation < other.incarnation);
    Some(state.hash_at(other.topology_index).map_or(lacks_join, |it| it != other.topology_hash))
}

/// Whether a start may have failed because of a fork.
pub(super) fn may_have_caused(error: &StartError, log: &Log) -> bool {
    has_caused(error, log) || matches!(error, StartError::CatchUp(_))
}

fn has_caused(error: &StartError, log: &Log) -> bool {
    log.has_forked() || matches!(error, StartError::Forked)
}

/// Handles a start that a fork may have ended. If the fork is certain, and the cluster proves that
/// it decides without this node, the log is put aside, and the node can join without it.
pub(super) async fn resolve(
    error: StartError,
    log: &Log,
    local: &Local,
    data_dir: &DataDir,
) -> StartError {
    if !report(log, local, data_dir.path()).await || !has_caused(&error, log) {
        return error;
    }
    match data_dir.put_log_aside() {
        Ok(path) => StartError::LogPutAside { path, voters: other_voters(log, local) },
        Err(error) => error.into(),
    }
}

/// Reports the fork to the other voters for their `status`: their answers may lack this node's
/// ticks. Returns whether their log has taken the report.
pub(crate) async fn report(log: &Log, local: &Local, data_dir: &Path) -> bool {
    let dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.into());
    let node = local.name.clone();
    let dir = dir.display().to_string();
    let request = Request::Operate(Operation::NoteFork { node, dir });
    for voter in other_voters(log, local) {
        match ask(&local.peers, &voter, &request, Duration::from_millis(PROPOSE_MS)).await {
            Ok(answer) => return matches!(answer, Response::Operated { .. }),
            Err(error) => tracing::warn!(voter, %error, "has not noted why this node ends"),
        }
    }
    false
}

/// The addresses of the voters other than this node.
fn other_voters(log: &Log, local: &Local) -> Vec<String> {
    let all = log.peers().into_iter();
    let others = all.filter(|(peer, role)| *role == PeerRole::Voter && peer.name != local.name);
    others.map(|(peer, _)| peer.address).collect()
}
