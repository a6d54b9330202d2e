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
use zepto_control::ControlLog;
use zepto_control::raft::{CONTRADICTED, PeerRole};
use zepto_core::topology::Placement;
use zepto_protocol::ask;
use zepto_protocol::message::{Request, Response, Status};

/// Time for the voters to answer. The start goes on if none does.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);

/// Compares the log with that of the first other voter that answers and follows a leader.
pub(super) async fn check(log: &Log, local: &Local) -> Result<(), StartError> {
    let mut voters = log.peers();
    voters.retain(|(peer, role)| *role == PeerRole::Voter && peer.name != local.name);
    let asked = voters.iter().map(|(peer, _)| &peer.address);
    let asked = asked.map(|address| ask(&local.peers, address, &Request::Status, ANSWER_WITHIN));
    let mut answers = FuturesUnordered::from_iter(asked);
    while let Some(answer) = answers.next().await {
        if let Ok(Response::Status(other)) = answer
            && other.log.has_leader
        {
            return match log.state().with_topology(|own| contradicts(&other, &own.placement)) {
                true => Err(StartError::Log(CONTRADICTED.into())),
                false => Ok(()),
            };
        }
    }
    Ok(())
}

/// A member has applied its own join, so any log that is as long must have that, too.
fn contradicts(other: &Status, own: &Placement) -> bool {
    let lacks_join = own.member(other.node).is_some_and(|it| it.incarnation < other.incarnation);
    let differs = other.topology_index == own.index && other.topology_hash != own.hash;
    other.cluster == format!("{:032x}", own.cluster)
        && (differs || other.topology_index <= own.index && lacks_join)
}
