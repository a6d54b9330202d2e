//! Raises the version of the cluster once the programs of all members know the next one.
//!
//! The leader asks every member for the newest version that its program knows. As soon as the new
//! version is in the log, nodes that do not know it cannot join.

use crate::log::Log;
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_cluster::controllers::upgrade::{Upgrade, upgrade};
use zepto_cluster::topology::Member;
use zepto_control::{Command, ControlLog, Outcome};
use zepto_core::NodeId;
use zepto_core::version::Version;
use zepto_protocol::message::{Request, Response};
use zepto_rpc::Peers;

/// Time between two checks.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Time for one member to answer.
const ASK_WITHIN: Duration = Duration::from_secs(1);
/// Time for the log to decide the new version.
const PROPOSE_WITHIN: Duration = Duration::from_secs(2);

/// Runs until the cluster has the newest version that this program knows.
pub async fn run(me: NodeId, log: Log, peers: Peers) {
    let mut logged = Vec::new();
    while log.state().version() < Version::NEWEST {
        if !log.is_leader() || !raise(me, &log, &peers, &mut logged).await {
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }
}

/// Raises the version by one, if all members know the next one. Returns whether it did. `logged`
/// has the members that the last log line named.
async fn raise(me: NodeId, log: &Log, peers: &Peers, logged: &mut Vec<NodeId>) -> bool {
    let view = log.state().view();
    let mut known = BTreeMap::from([(me, Version::NEWEST)]);
    for member in view.placement().members.iter().filter(|member| member.id != me) {
        if let Some(version) = known_by(peers, member).await {
            known.insert(member.id, version);
        }
    }
    let known = |member: &Member| known.get(&member.id).copied();
    match upgrade(log.state().version(), Version::NEWEST, view.placement(), known) {
        Upgrade::Ready(version) => return propose(log, version).await,
        Upgrade::Waits(behind) if behind != *logged => {
            let members = view.placement().members.iter();
            let behind_now = members.filter(|member| behind.contains(&member.id));
            let names: Vec<&str> = behind_now.map(|member| member.name.as_str()).collect();
            tracing::info!(
                "the cluster stays at version {} until these nodes run a newer program, or are \
                 removed: {}",
                log.state().version(),
                names.join(", ")
            );
            *logged = behind;
        }
        Upgrade::Waits(_) | Upgrade::Done => {}
    }
    false
}

/// The newest version that a member's program knows, if this incarnation of the member answers.
async fn known_by(peers: &Peers, member: &Member) -> Option<Version> {
    let connection = peers.get(&member.address, ASK_WITHIN).await.ok()?;
    let identity = &connection.peer().identity;
    let is_it = identity.name.as_deref() == Some(&member.name);
    if !is_it || identity.incarnation != member.incarnation {
        return None;
    }
    match Response::decode(&connection.call(Request::Version.encode(), ASK_WITHIN).await.ok()?) {
        Ok(Response::Version { program, .. }) => Some(program),
        _ => None,
    }
}

async fn propose(log: &Log, version: Version) -> bool {
    match log.propose(Command::Upgrade { version }, PROPOSE_WITHIN).await {
        Outcome::Committed { .. } => return true,
        Outcome::Refused { why, .. } => tracing::info!(%why, "the cluster version was not raised"),
        Outcome::Unknown(why) => tracing::info!(why, "no answer to the new cluster version"),
    }
    false
}
