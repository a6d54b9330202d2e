//! Drives the watch of [`zepto_cluster::links`]: probes the other members, closes lanes that stand
//! still, and as the leader declares a member dead that is cut off.

use super::watch::{leads, propose};
use crate::context::{Joined, Local};
use core::time::Duration;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use tokio::time::{MissedTickBehavior, interval};
use zepto_cluster::detect::Profile;
use zepto_cluster::links::{BrokenLink, LinkWatch, Links, Probe, Quorum, ROUND, Round};
use zepto_cluster::topology::Member;
use zepto_control::raft::PeerRole;
use zepto_control::{Command, ControlLog};
use zepto_core::limits::PING_DEAD_MS;
use zepto_core::lock::Lock;
use zepto_protocol::message::{Request, Response};
use zepto_protocol::{AskError, ask};
use zepto_rpc::Peers;
use zepto_shard::ShardCommand;

/// Time for a member to answer a probe.
const ANSWER_WITHIN: Duration = Duration::from_millis(PING_DEAD_MS);

/// The links of this node after the last round. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct OwnLinks(Arc<Mutex<Links>>);

impl OwnLinks {
    /// The links that carry nothing.
    pub fn broken(&self) -> Vec<BrokenLink> {
        self.0.locked().broken.clone()
    }
}

/// The answer to [`Request::Links`].
pub(crate) fn answer(joined: &Joined) -> Links {
    let held_up = joined.shards.iter().flat_map(|port| port.waiting_lanes().received).collect();
    Links { held_up, ..joined.links.0.locked().clone() }
}

/// Watches the links. Never returns. `peers` must carry no bulk data, which would delay the probes.
pub(crate) async fn watch(local: Arc<Local>, joined: Joined, peers: Peers, profile: Profile) {
    let mut watch = LinkWatch::new(joined.node, profile);
    let mut rounds = interval(ROUND);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut probes = FuturesUnordered::new();
    let mut retries = FuturesUnordered::new();
    let mut asked = BTreeSet::new();
    loop {
        tokio::select! {
            biased;
            Some((Member { id, incarnation, .. }, probe)) = probes.next() => {
                asked.remove(&id);
                watch.probed(id, incarnation, probe);
            }
            Some((Member { id, incarnation, .. }, probe)) = retries.next() => {
                watch.probed(id, incarnation, probe);
            }
            _ = rounds.tick() => {
                let heard = heard(&joined);
                for lane in watch.round(round(&local, &joined, &heard)) {
                    let shard = &joined.shards[usize::from(lane.shard)];
                    shard.send(ShardCommand::CloseLane(lane.number));
                }
                publish(&joined, &heard, watch.links());
                // The pool may wait for seconds on a connection that an outage has spoilt.
                let unanswered = heard.iter().filter(|member| watch.is_unanswered(member.id));
                retries.extend(unanswered.map(|member| probe(peers.apart(), member.clone())));
                let due = heard.into_iter().filter(|member| asked.insert(member.id));
                probes.extend(due.map(|member| probe(peers.clone(), member)));
                replace_cut_off(&joined, &watch).await;
            }
        }
    }
}

/// The other members that are active, and whose heartbeats arrive.
fn heard(joined: &Joined) -> Vec<Member> {
    let view = joined.log.state().view();
    let is_heard = |member: &&Member| {
        member.id != joined.node && member.is_active() && !joined.opinions.suspects(member)
    };
    view.placement().members.iter().filter(is_heard).cloned().collect()
}

fn round(local: &Local, joined: &Joined, heard: &[Member]) -> Round {
    let wanted = joined.shards.iter().flat_map(|port| port.requests().borrow().wanted.clone());
    Round {
        heard: heard.iter().map(|member| (member.id, member.incarnation)).collect(),
        sent: joined.shards.iter().flat_map(|port| port.waiting_lanes().sent).collect(),
        without_lane: wanted.map(|(to, _)| to.node).collect(),
        refused: local.access.as_ref().and_then(|access| access.refused_by_peers()),
    }
}

async fn probe(peers: Peers, member: Member) -> (Member, Probe) {
    let probe = match ask(&peers, &member.address, &Request::Links, ANSWER_WITHIN).await {
        Ok(Response::Links(links)) => Probe::Answered(links),
        Ok(_) | Err(AskError::Refused { .. }) => Probe::Excused,
        Err(error) => Probe::Failed(error.to_string()),
    };
    (member, probe)
}

/// Shows the links to the rest of the node, and logs those that have just broken.
fn publish(joined: &Joined, heard: &[Member], links: Links) {
    let before = core::mem::replace(&mut *joined.links.0.locked(), links.clone());
    for BrokenLink { to, why, .. } in &links.broken {
        if let Some(Member { name, .. }) = heard.iter().find(|member| member.id == *to)
            && before.broken.iter().all(|earlier| earlier.to != *to)
        {
            tracing::error!(name, why, "CUT OFF: a node is heard, but nothing gets through to it");
        }
    }
}

async fn replace_cut_off(Joined { log, .. }: &Joined, watch: &LinkWatch) {
    if !leads(log) {
        return;
    }
    let view = log.state().view();
    let voters = log.peers().into_iter().filter(|(_, role)| *role == PeerRole::Voter);
    let voters = Vec::from_iter(voters.map(|(peer, _)| view.placement().member_named(&peer.name)));
    let members = voters.iter().flatten().map(|member| member.id).collect();
    let quorum = Quorum { voters: voters.len(), members };
    let Some(member) = watch.cut_off(view.placement(), &quorum) else { return };
    tracing::error!(name = member.name, "proposing DEAD: the node is cut off");
    propose(log, Command::DeclareDead { node: member.id, incarnation: member.incarnation }).await;
}
