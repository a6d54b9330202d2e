//! Drives the controller that activates members and declares them dead
//! ([`zepto_cluster::controllers::membership`]): passes it the opinions of the failure detector,
//! asks witnesses, and proposes.

use super::upgrade;
use crate::context::{Joined, Local};
use crate::heartbeat::opinions::Opinions;
use crate::log::{Log, wait};
use crate::tasks::{NodeFailure, Tasks};
use core::time::Duration;
use std::collections::BTreeMap;
use tokio::sync::mpsc::Receiver;
use tokio::time::Instant;
use zepto_cluster::controllers::membership::{Effect, Inputs, clears};
use zepto_cluster::detect::{Profile, Transition};
use zepto_cluster::topology::MemberState;
use zepto_control::{Command, ControlLog, Outcome, Reason};
use zepto_core::{Incarnation, NodeId};
use zepto_protocol::message::{Request, Response};
use zepto_protocol::{AskError, ask};
use zepto_rpc::Peers;

/// Time for the log to decide a proposal about a member.
const PROPOSE_WITHIN: Duration = Duration::from_secs(2);
/// Time for a member to answer a question.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// Longest time between two checks of the node's own membership.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// Time between two rounds of questions of a node whose log has no leader.
const ASK_EVERY: Duration = Duration::from_secs(5);
/// Further time for a joining member that has timed out, while it answers that it is starting.
const START_WITHIN: Duration = Duration::from_secs(120);

/// Starts the tasks that watch the members, their votes and their versions.
pub(crate) fn start(
    transitions: Receiver<Transition>,
    profile: Profile,
    local: &Local,
    joined: &Joined,
    tasks: &mut Tasks,
) {
    let me = joined.node;
    let log = joined.log.clone();
    let peers = local.peers.clone();
    tasks.spawn(watch_self(log.clone(), me, local.incarnation, tasks.failure()));
    tasks.spawn(ask_about_self(joined.clone(), peers.clone(), local.incarnation, tasks.failure()));
    tasks.spawn(upgrade::run(me, log.clone(), peers.clone()));
    let opinions = joined.opinions.clone();
    let starting = BTreeMap::new();
    let membership = Membership { me, log: log.clone(), peers, profile, opinions, starting };
    tasks.spawn(membership.run(transitions));
    tasks.spawn(async move { log.tend_voters().await });
}

/// Ends the node when its incarnation was declared dead. The node may have been paused for so long
/// that the cluster has replaced it.
async fn watch_self(log: Log, me: NodeId, incarnation: Incarnation, failure: NodeFailure) {
    let state = log.state();
    loop {
        // The log's index, because new symbols do not advance the view's. Read before the view, so
        // that no change is missed.
        let index = state.index();
        let is_over = state.view().placement().member(me).is_some_and(|member| {
            member.incarnation > incarnation
                || (member.incarnation == incarnation && member.state == MemberState::Dead)
        });
        if is_over {
            return failure.end_node(declared_dead(incarnation));
        }
        wait::for_change(state, index, CHECK_EVERY).await;
    }
}

/// Asks the other members whether this node is dead, while its log has no leader. The entry cannot
/// reach a node that can only send.
async fn ask_about_self(joined: Joined, peers: Peers, own: Incarnation, failure: NodeFailure) {
    let Joined { node: me, cluster, log, .. } = joined;
    loop {
        tokio::time::sleep(ASK_EVERY).await;
        let view = log.state().view();
        let others = view.placement().members.iter().filter(|it| it.id != me && it.is_active());
        for other in others.take_while(|_| log.status().leader.is_none()) {
            if let Ok(Response::Status(status)) =
                ask(&peers, &other.address, &Request::Status, ANSWER_WITHIN).await
                && status.cluster == format!("{cluster:032x}")
                && status
                    .members
                    .iter()
                    .any(|it| (it.node, it.incarnation, it.state) == (me, own, MemberState::Dead))
            {
                return failure.end_node(declared_dead(own));
            }
        }
    }
}

fn declared_dead(incarnation: Incarnation) -> String {
    format!(
        "this incarnation ({incarnation}) was declared DEAD: other nodes did not hear or reach it; \
         start the node again"
    )
}

/// The membership task.
struct Membership {
    /// This node.
    me: NodeId,
    /// The log.
    log: Log,
    /// Connections to other nodes.
    peers: Peers,
    /// The times of the failure detector.
    profile: Profile,
    /// The opinions of this node's failure detector.
    opinions: Opinions,
    /// Joining members that have sent no heartbeat in time, but seem to run.
    starting: BTreeMap<(NodeId, Incarnation), SlowStart>,
}

/// When a member was first and last seen to be still starting.
struct SlowStart {
    first_seen: Instant,
    last_seen: Instant,
}

impl Membership {
    /// Turns transitions into proposals, until the failure detector ends.
    async fn run(mut self, mut transitions: Receiver<Transition>) {
        let every = self.profile.suspect_after;
        let mut retry = tokio::time::interval_at(Instant::now() + every, every);
        loop {
            tokio::select! {
                change = transitions.recv() => match change {
                    Some(change) => self.react(change).await,
                    None => return,
                },
                // Proposals get lost, so repeat those that are still due.
                _ = retry.tick() => {
                    self.carry_out(|inputs| inputs.again()).await;
                    self.carry_out(|inputs| inputs.alone()).await;
                }
            }
        }
    }

    async fn react(&mut self, change: Transition) {
        match change {
            Transition::Heard(node, incarnation) => {
                let name = self.name(node);
                tracing::info!(name, %node, %incarnation, "received the first heartbeat");
                self.carry_out(|inputs| inputs.heard(node, incarnation)).await;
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
                self.carry_out(|inputs| inputs.timed_out(node, incarnation)).await;
            }
        }
    }

    /// The text id of a member, for log lines.
    fn name(&self, node: NodeId) -> String {
        let view = self.log.state().view();
        view.placement().member(node).map(|member| member.name.clone()).unwrap_or_default()
    }

    /// Carries out the effects that the controller decides.
    async fn carry_out<E: IntoIterator<Item = Effect>>(
        &mut self,
        decide: impl FnOnce(&Inputs<'_>) -> E,
    ) {
        for effect in self.decide(decide) {
            match effect {
                Effect::Activate(node, incarnation) => {
                    propose(&self.log, Command::Activate { node, incarnation }).await;
                }
                Effect::Ask(node, incarnation, witnesses) => {
                    if self.is_starting(node, incarnation).await
                        || self.is_heard(node, incarnation, &witnesses).await
                    {
                        continue;
                    }
                    if self.decide(|inputs| inputs.is_over(node, incarnation)) {
                        let name = self.name(node);
                        tracing::error!(name, %node, %incarnation, "proposing DEAD");
                        propose(&self.log, Command::DeclareDead { node, incarnation }).await;
                    }
                }
            }
        }
    }

    fn decide<R>(&self, decide: impl FnOnce(&Inputs<'_>) -> R) -> R {
        let view = self.log.state().view();
        let opinions = self.opinions.0.load_full();
        let leads = leads(&self.log);
        decide(&Inputs { me: self.me, placement: view.placement(), opinions: &opinions, leads })
    }

    /// Whether a joining member is alive, and has not come to its first heartbeat yet.
    async fn is_starting(&mut self, node: NodeId, incarnation: Incarnation) -> bool {
        let view = self.log.state().view();
        let joining = |(node, incarnation)| {
            let member = view.placement().member(node);
            member.filter(|it| (it.incarnation, it.state) == (incarnation, MemberState::Joining))
        };
        self.starting.retain(|member, _| joining(*member).is_some());
        let Some(member) = joining((node, incarnation)) else { return false };
        let answer = ask(&self.peers, &member.address, &Request::Ping, ANSWER_WITHIN).await;
        let (may_run, is_early) = match answer {
            // A node answers with the id 0 until it is about to send heartbeats.
            Ok(Response::Pong { node, incarnation: own }) => {
                (own == incarnation, node == NodeId(0))
            }
            late => (matches!(late, Err(AskError::Unknown(_))), false),
        };
        if may_run {
            let now = Instant::now();
            let slow = self.starting.entry((node, incarnation)).or_insert_with(|| {
                tracing::warn!(name = member.name, %node, "starts slowly, and gets more time");
                SlowStart { first_seen: now, last_seen: now }
            });
            if is_early {
                slow.last_seen = now;
            }
        }
        // Allow a grace period: the member's first heartbeat may be on its way.
        self.starting.get(&(node, incarnation)).is_some_and(|slow| {
            slow.first_seen.elapsed() < START_WITHIN
                && slow.last_seen.elapsed() < Profile::DEFAULT.dead_after
        })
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
}

/// Whether this node leads the log, and has not lost its majority.
pub(super) fn leads(log: &Log) -> bool {
    log.is_leader() && log.status().leader.is_some()
}

/// Proposes a change of a member once. Its controller proposes it again while it is due.
pub(super) async fn propose(log: &Log, command: Command) {
    match log.propose(command, PROPOSE_WITHIN).await {
        Outcome::Committed { .. } => {}
        // Another node has proposed the same change.
        Outcome::Refused { why: Reason::InFlight(_) | Reason::Topology(_), .. } => {}
        Outcome::Refused { why, .. } => {
            tracing::warn!(%why, "a proposal about a member was refused")
        }
        Outcome::Unknown(why) => tracing::warn!(why, "no answer to a proposal about a member"),
    }
}
