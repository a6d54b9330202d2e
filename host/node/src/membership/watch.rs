//! Drives the controller that activates members and declares them dead
//! ([`zepto_core::controllers::membership`]): passes it the opinions of the failure detector, asks
//! witnesses, and proposes.

use crate::heartbeat::detector::{Addresses, Opinions};
use core::time::Duration;
use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use tokio::sync::mpsc::Receiver;
use zepto_control::{Command, ControlLog, Outcome, Reason};
use zepto_core::controllers::membership::{Effect, Inputs, clears};
use zepto_core::detect::{Profile, Transition};
use zepto_core::topology::MemberState;
use zepto_core::{Incarnation, NodeId};
use zepto_protocol::ask;
use zepto_protocol::message::{Request, Response};
use zepto_rpc::Peers;

use crate::log::Log;
use crate::log::wait;

/// Time for the log to decide a proposal about a member.
const PROPOSE_WITHIN: Duration = Duration::from_secs(2);
/// Time between two resolutions of the members' addresses.
const RESOLVE_EVERY: Duration = Duration::from_secs(30);

/// The membership task.
pub struct Membership {
    /// This node.
    pub me: NodeId,
    /// The log.
    pub log: Log,
    /// Connections to other nodes.
    pub peers: Peers,
    /// The times of the failure detector.
    pub profile: Profile,
    /// The opinions of this node's failure detector.
    pub opinions: Opinions,
}

impl Membership {
    /// Turns transitions into proposals, until the failure detector ends.
    pub async fn run(self, mut transitions: Receiver<Transition>) {
        let every = self.profile.suspect_after;
        let mut retry = tokio::time::interval_at(tokio::time::Instant::now() + every, every);
        loop {
            tokio::select! {
                change = transitions.recv() => match change {
                    Some(change) => self.react(change).await,
                    None => return,
                },
                // Proposals get lost, so repeat those that are still due.
                _ = retry.tick() => {
                    self.carry_out(|inputs| inputs.again()).await;
                    self.carry_out(|inputs| inputs.alone().into_iter().collect()).await;
                }
            }
        }
    }

    async fn react(&self, change: Transition) {
        match change {
            Transition::Heard(node, incarnation) => {
                let name = self.name(node);
                tracing::info!(name, %node, %incarnation, "received the first heartbeat");
                self.carry_out(|inputs| inputs.heard(node, incarnation).into_iter().collect())
                    .await;
            }
            Transition::Cleared(node, incarnation) => {
                let name = self.name(node);
                tracing::info!(name, %node, %incarnation, "no longer SUSPECT: heard again");
            }
            Transition::Suspected(node, incarnation) => {
                let name = self.name(node);
                tracing::warn!(name, %node, %incarnation, "SUSPECT: silent");
            }
            Transition::TimedOut(node, incarnation) => {
                self.carry_out(|inputs| inputs.timed_out(node, incarnation).into_iter().collect())
                    .await;
            }
        }
    }

    /// The text id of a member, for log lines.
    fn name(&self, node: NodeId) -> String {
        let view = self.log.state().view();
        view.placement().member(node).map(|member| member.name.clone()).unwrap_or_default()
    }

    /// Carries out the effects that the controller decides.
    async fn carry_out(&self, decide: impl FnOnce(&Inputs<'_>) -> Vec<Effect>) {
        let effects = self.decide(decide);
        for effect in effects {
            match effect {
                Effect::Activate(node, incarnation) => {
                    self.propose(Command::Activate { node, incarnation }).await;
                }
                Effect::Ask(node, incarnation, witnesses) => {
                    if self.is_heard(node, incarnation, &witnesses).await {
                        continue;
                    }
                    if self.decide(|inputs| inputs.is_over(node, incarnation)) {
                        let name = self.name(node);
                        tracing::error!(name, %node, %incarnation, "proposing DEAD");
                        self.propose(Command::DeclareDead { node, incarnation }).await;
                    }
                }
            }
        }
    }

    fn decide<R>(&self, decide: impl FnOnce(&Inputs<'_>) -> R) -> R {
        let (view, opinions) = (self.log.state().view(), self.opinions.load_full());
        let leads = self.log.is_leader() && self.log.status().leader.is_some();
        decide(&Inputs { me: self.me, placement: view.placement(), opinions: &opinions, leads })
    }

    /// Whether a witness has heard a member recently.
    async fn is_heard(&self, node: NodeId, incarnation: Incarnation, witnesses: &[NodeId]) -> bool {
        let view = self.log.state().view();
        for witness in witnesses.iter().filter_map(|witness| view.placement().member(*witness)) {
            let question = Request::SilenceOf { node, incarnation };
            let within = self.profile.interval.max(Duration::from_millis(500));
            let answer = ask(&self.peers, &witness.address, &question, within).await;
            if let Ok(Response::SilenceOf { silent_ms: Some(silent_ms) }) = answer
                && clears(Duration::from_millis(silent_ms), self.profile.suspect_after)
            {
                let witness = &witness.name;
                tracing::warn!(%node, witness, "silent here, but another node hears it");
                return true;
            }
        }
        false
    }

    async fn propose(&self, command: Command) {
        match self.log.propose(command, PROPOSE_WITHIN).await {
            Outcome::Committed { .. } => {}
            // Another node has proposed the same.
            Outcome::Refused { why: Reason::InFlight(_) | Reason::Topology(_), .. } => {}
            Outcome::Refused { why, .. } => {
                tracing::warn!(%why, "a proposal about a member was refused")
            }
            Outcome::Unknown(why) => tracing::warn!(why, "no answer to a proposal about a member"),
        }
    }
}

/// Keeps the members' heartbeat addresses resolved. This is a task apart from the failure detector,
/// which must never wait for a name server.
pub async fn resolve(me: NodeId, log: Log, addresses: Addresses, is_v4: bool) {
    let state = Arc::clone(log.state());
    loop {
        // Not the view's index, which symbols do not change. Read first, so that no view is missed.
        let index = state.index();
        let view = state.view();
        let members: Vec<(NodeId, String)> = view
            .placement()
            .members
            .iter()
            .filter(|member| member.id != me && member.state != MemberState::Dead)
            .map(|member| (member.id, member.address.clone()))
            .collect();
        let old = addresses.load_full();
        let resolved = tokio::task::spawn_blocking(move || resolve_all(members, &old, is_v4)).await;
        if let Ok(resolved) = resolved {
            addresses.store(Arc::new(resolved));
        }
        // Resolve again when members change, and regularly, because addresses change.
        wait::for_change(&state, index, RESOLVE_EVERY).await;
    }
}

/// Resolves the names. A name that cannot be resolved keeps its last address.
fn resolve_all(
    members: Vec<(NodeId, String)>,
    old: &BTreeMap<NodeId, SocketAddr>,
    is_v4: bool,
) -> BTreeMap<NodeId, SocketAddr> {
    let resolve = |(node, name): (NodeId, String)| {
        let found = name.to_socket_addrs().ok().and_then(|addresses| {
            let mut addresses = addresses.collect::<Vec<_>>();
            // A socket sends only to addresses of its own family, except a dual one, which is IPv6.
            addresses.sort_by_key(|address| address.is_ipv4() != is_v4);
            addresses.first().copied()
        });
        if found.is_none() {
            tracing::warn!(%node, name, "cannot resolve a member's address");
        }
        found.or_else(|| old.get(&node).copied()).map(|address| (node, address))
    };
    members.into_iter().filter_map(resolve).collect()
}
