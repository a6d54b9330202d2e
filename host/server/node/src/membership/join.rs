//! How a starting node finds the leader of its log, which admits the node. It asks the seeds, the
//! peers that its log knows, and the nodes that these name.
//!
//! If all nodes were down and have new addresses, the addresses in the log are useless, and no
//! leader can be elected. So a node also asks nodes that do not lead. Each of them records the
//! address of the caller and names another node. In this way the voters find each other, in
//! whatever order they start, and elect a leader.

use super::admit::{PING_WITHIN, PROPOSE_WITHIN, handle_join};
use super::settings::{OwnSettings, settings_of};
use crate::log::Log;
use crate::observe::condition::Condition;
use crate::plugins::Seeds;
use crate::start_error::StartError;
use core::time::Duration;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use tokio::time::{Instant, sleep};
use zepto_cluster::member_settings::MemberSettings;
use zepto_control::ControlLog;
use zepto_control::raft::PeerRole;
use zepto_core::limits::PEERS_MAX;
use zepto_core::{NodeId, Refusal};
use zepto_protocol::message::{JoinRequest, Request, Response};
use zepto_protocol::{AskError, ask, unexpected};
use zepto_rpc::{ConnectError, Connection, HandlerError, HelloRefusal, Peers};

/// Time for one node to answer.
const ASK_WITHIN: Duration = Duration::from_secs(2);
/// Pause between two rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(200);
/// Time between two checks whether this node leads the log.
const CHECK_EVERY: Duration = Duration::from_millis(50);

/// The result of joining.
pub(crate) struct Membership {
    /// The node's id.
    pub node: NodeId,
    /// The cluster's id.
    pub cluster: u128,
    /// Index of the entry that made the node a member.
    pub index: u64,
}

/// How long a node looks for its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchTime {
    /// At most this time.
    Limited(Duration),
    /// Until it finds the cluster. The node logs at this interval that it is still looking.
    Unlimited(Duration),
}

enum JoinFailure {
    Final(String),
    Transient(String),
}

/// Asks all nodes that may know the leader, until the leader admits this node. This node may turn
/// out to be the leader.
///
/// # Errors
/// The last failure when the time was up, or the refusal of the leader.
pub(crate) async fn join(
    log: &Log,
    peers: &Peers,
    condition: &Condition,
    seeds: &Seeds,
    request: &JoinRequest,
    settings: &mut OwnSettings,
    time_limit: SearchTime,
) -> Result<Membership, StartError> {
    let (SearchTime::Limited(time) | SearchTime::Unlimited(time)) = time_limit;
    let mut until = Instant::now() + time;
    loop {
        settings.update().await;
        let mut round = Round::new(log, peers, seeds, request, &*settings);
        let last = match round.run().await {
            Ok(membership) => return Ok(membership),
            Err(JoinFailure::Final(text)) => return Err(StartError::Refused(text)),
            Err(JoinFailure::Transient(text)) => text,
        };
        if Instant::now() + ROUND_PAUSE >= until {
            if time_limit == SearchTime::Limited(time) {
                let advice = match request.cluster {
                    Some(_) => "start the other nodes of its cluster, and then this one again",
                    None => {
                        "check that they run; only the first node of a new cluster starts \
                         without --seed"
                    }
                };
                return Err(StartError::Join(format!(
                    "none of the seeds {} admitted this node within {} ms (last error: {last}); \
                     {advice}",
                    seeds.addresses().join(", "),
                    time.as_millis()
                )));
            }
            round.log_waiting(&last, condition);
            until = Instant::now() + time;
        }
        sleep(ROUND_PAUSE).await;
    }
}

/// One request to every node that may know the leader.
struct Round<'a> {
    log: &'a Log,
    peers: &'a Peers,
    seeds: &'a Seeds,
    /// The addresses of the seeds when the round began.
    seeded: Vec<String>,
    /// The request, without weight and zone.
    request: &'a JoinRequest,
    settings: &'a OwnSettings,
    /// The nodes to ask: seeds, peers of the log, and nodes that these name.
    nodes: Vec<String>,
    /// How many of `nodes` were called.
    asked: usize,
}

impl<'a> Round<'a> {
    fn new(
        log: &'a Log,
        peers: &'a Peers,
        seeds: &'a Seeds,
        request: &'a JoinRequest,
        settings: &'a OwnSettings,
    ) -> Self {
        let seeded = seeds.addresses();
        let nodes = Vec::new();
        let all = seeded.clone().into_iter().chain(log.places()).chain(seeds.under_own_id());
        let mut round = Self { log, peers, seeds, seeded, request, settings, nodes, asked: 0 };
        all.for_each(|address| round.add(address));
        round
    }

    fn add(&mut self, address: String) {
        // Skip this node's own address, which may be listed as the former address of another node.
        let is_new = address != self.request.address && !self.nodes.contains(&address);
        if is_new && self.nodes.len() < PEERS_MAX {
            self.nodes.push(address);
        }
    }

    async fn run(&mut self) -> Result<Membership, JoinFailure> {
        if !self.log.is_leader() {
            let log = self.log;
            tokio::select! {
                found = self.ask_all() => return found,
                () = until_leader(log) => {}
            }
        }
        // This node leads the log itself.
        let request = self.request_after(self.logged_settings());
        match handle_join(self.log, None, self.peers, request).await {
            Ok(answer) => self.read("this node", answer),
            Err(HandlerError::Refused(Refusal::LimitReached | Refusal::Malformed, text)) => {
                Err(JoinFailure::Final(text))
            }
            Err(HandlerError::Refused(_, text) | HandlerError::Unknown(text)) => {
                Err(JoinFailure::Transient(text))
            }
        }
    }

    async fn ask_all(&mut self) -> Result<Membership, JoinFailure> {
        let peers = self.peers;
        let mut last = String::from("there is no node to ask");
        // Call all at once, because an old address may keep a caller waiting. Ask them in order: a
        // seed of another cluster must refuse this node even if other nodes can be reached.
        let mut reaching = FuturesOrdered::new();
        loop {
            let new = self.nodes.iter().skip(self.asked).cloned();
            reaching.extend(new.map(|address| async move {
                let reached = peers.get(&address, ASK_WITHIN).await;
                (address, reached)
            }));
            self.asked = self.nodes.len();
            let Some((address, reached)) = reaching.next().await else {
                return Err(JoinFailure::Transient(last));
            };
            let answer = match reached {
                Ok(connection) if self.seeds.is_this_node(&connection) => continue,
                Ok(connection) => self.ask_node(&address, &connection).await,
                Err(error) => Err(self.connect_failure(&address, &error)),
            };
            match answer {
                Err(JoinFailure::Transient(text)) => last = text,
                found => return found,
            }
        }
    }

    /// Asks a node to admit this one. A node that does not lead records the address of this one,
    /// and names others: the leader, if it knows it, and a peer of its log.
    async fn ask_node(
        &mut self,
        address: &str,
        connection: &Connection,
    ) -> Result<Membership, JoinFailure> {
        if let Some(name) = &connection.peer().identity.name {
            self.log.met(name, address);
        }
        let transient = |error: AskError| JoinFailure::Transient(format!("{address}: {error}"));
        let leader = ask(self.peers, address, &Request::Leader, ASK_WITHIN).await;
        let mut now = self.logged_settings();
        if let Response::Leader { address: Some(leader) } = leader.map_err(transient)? {
            self.add(leader);
            // The log of this node may lack the newest entries.
            if self.settings.depend_on_log()
                && let Ok(Response::Status(status)) =
                    ask(self.peers, address, &Request::Status, ASK_WITHIN).await
            {
                let members = status.members.into_iter();
                let mut own = members.filter(|member| member.name == self.request.name);
                now = own.next().map(|m| MemberSettings { weight: m.weight, zone: m.zone });
            }
        }
        let join = Request::Join(self.request_after(now));
        match ask(self.peers, address, &join, PROPOSE_WITHIN * 2 + PING_WITHIN).await {
            Ok(answer) => self.read(address, answer),
            Err(AskError::Refused { reason: Refusal::LimitReached | Refusal::Malformed, text }) => {
                Err(JoinFailure::Final(text))
            }
            Err(error) => Err(transient(error)),
        }
    }

    /// This node's weight and zone according to its local control log.
    fn logged_settings(&self) -> Option<MemberSettings> {
        let view = self.log.state().view();
        settings_of(view.placement(), |member| member.name == self.request.name)
    }

    /// The request of a node for which the log has the settings `now`.
    fn request_after(&self, now: Option<MemberSettings>) -> JoinRequest {
        let MemberSettings { weight, zone } = self.settings.to_join(now.as_ref());
        JoinRequest { weight, zone, ..self.request.clone() }
    }

    fn read(&mut self, address: &str, answer: Response) -> Result<Membership, JoinFailure> {
        match answer {
            Response::Joined { node, cluster, index } => Ok(Membership { node, cluster, index }),
            Response::Leader { address: other } => {
                if let Some(other) = other {
                    self.add(other);
                }
                Err(JoinFailure::Transient(format!("{address} does not lead the log")))
            }
            other => Err(JoinFailure::Transient(format!("{address}: {}", unexpected(&other)))),
        }
    }

    /// Classifies a failed connection. A permanent refusal by a seed is final. An address from the
    /// log may belong to another cluster by now: there, only a refused incarnation is final. A
    /// node that was forgotten in an upgrade must not keep the upgraded ones from starting.
    fn connect_failure(&self, address: &str, error: &ConnectError) -> JoinFailure {
        let is_final = |reason: HelloRefusal| {
            let is_seed = self.seeded.iter().any(|seed| seed == address);
            match reason {
                HelloRefusal::Incarnation => true,
                HelloRefusal::Version if self.request.cluster.is_some() => false,
                reason => is_seed && !reason.is_transient(),
            }
        };
        match error {
            ConnectError::Refused { reason, .. } if is_final(*reason) => {
                JoinFailure::Final(error.to_string())
            }
            error => JoinFailure::Transient(format!("{address}: {error}")),
        }
    }

    /// Logs which nodes this one waits for, and what the operator can do.
    fn log_waiting(&self, last: &str, condition: &Condition) {
        let tried = self.nodes.join(", ");
        let voters = self.log.peers().into_iter().filter(|(_, role)| *role == PeerRole::Voter);
        let mut voters: Vec<String> = voters.map(|(peer, _)| peer.name).collect();
        voters.sort();
        if voters.is_empty() {
            condition.wait_for(&format!("a cluster at {tried}"));
            tracing::info!(tried, last, "still looking for the cluster");
            return;
        }
        let voters = voters.join(", ");
        condition.wait_for(&format!("a majority of {voters}"));
        tracing::warn!(
            tried,
            last,
            "waiting for a majority of {voters}: start the nodes that are not running; if all are, \
             give --seed with the address of one"
        );
    }
}

/// Returns once this node leads the log.
async fn until_leader(log: &Log) {
    while !log.is_leader() {
        sleep(CHECK_EVERY).await;
    }
}
