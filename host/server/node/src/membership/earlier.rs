//! The first start of this release on a log that no release of its protocol has served.
//!
//! The upgrade from an earlier protocol is a stop of all nodes. A node first makes sure that they
//! have stopped, so that its directory stays as the earlier program needs it. Once it has joined,
//! one entry raises the log to [`Version::SERVED`], and from then on there is no way back.

use crate::context::Local;
use crate::log::{Log, wait};
use crate::plugins::Seeds;
use crate::start_error::StartError;
use core::time::Duration;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::BTreeSet;
use tokio::time::Instant;
use zepto_control::{Command, ControlLog, Outcome};
use zepto_core::NodeId;
use zepto_core::limits::PROPOSE_MS;
use zepto_core::version::Version;
use zepto_rpc::{ConnectError, HelloRefusal};

/// Time for a node to answer. One that does not counts as stopped.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// Time to raise the version, also if the leader fails meanwhile.
const RAISED_WITHIN: Duration = Duration::from_secs(30);
/// Longest pause between two proposals.
const PROPOSE_EVERY: Duration = Duration::from_millis(100);

/// Fails if a seed or a peer of the log runs an earlier release, unless the cluster has been
/// upgraded without that node. Call it before the node takes part in consensus or opens its
/// journal.
pub(super) async fn check_all_have_stopped(
    log: &Log,
    local: &Local,
    seeds: &Seeds,
) -> Result<(), StartError> {
    if log.state().version() >= Version::SERVED {
        return Ok(());
    }
    let mut addresses = BTreeSet::from_iter(seeds.addresses().into_iter().chain(log.places()));
    addresses.remove(&local.address);
    let peers = local.peers.apart();
    let mut answers =
        FuturesUnordered::from_iter(addresses.iter().map(|it| peers.get(it, ANSWER_WITHIN)));
    let mut refusal = None;
    while let Some(answer) = answers.next().await {
        match answer {
            // A node has its id only after the version was raised.
            Ok(member) if member.peer().identity.node != NodeId(0) => return Ok(()),
            Err(ConnectError::Refused { reason: HelloRefusal::Version, text, .. }) => {
                refusal = Some(text);
            }
            Ok(_) | Err(_) => {}
        }
    }
    refusal.map_or(Ok(()), |text| Err(StartError::EarlierRelease(text)))
}

/// Returns once the log has a version at which nodes serve. Every member that finds a lower one
/// proposes it, and so does the founder of a cluster. The log refuses all proposals but the first.
pub(super) async fn raise_version(log: &Log) -> Result<(), StartError> {
    let state = log.state();
    let until = Instant::now() + RAISED_WITHIN;
    loop {
        let index = state.index();
        if state.version() >= Version::SERVED {
            return Ok(());
        }
        let upgrade = Command::Upgrade { version: Version::SERVED };
        let why = match log.propose(upgrade, Duration::from_millis(PROPOSE_MS)).await {
            Outcome::Committed { .. } => return Ok(()),
            Outcome::Refused { why, .. } => why.to_string(),
            Outcome::Unknown(why) => why,
        };
        if Instant::now() >= until {
            return Err(StartError::Log(format!(
                "its version was not raised ({why}); start a majority of the nodes, and this one \
                 again"
            )));
        }
        wait::for_change(state, index, PROPOSE_EVERY).await;
    }
}
