//! Answers the requests of clients and other nodes, and accepts lanes over RPC.
//!
//! The service starts before the node joins, so that others can see that the node is alive. Until
//! then it refuses most requests.

use crate::balance::loads::Counted;
use crate::balance::{contents, loads, report};
use crate::feeds;
use crate::heartbeat::detector::Opinions;
use crate::heartbeat::tally::HeartbeatTally;
use crate::log::Log;
use crate::membership::admit;
use crate::observe::condition::Condition;
use crate::observe::emptied::EmptiedPartitions;
use crate::operate::{decide_alone, operate};
use crate::placement::{self, PlacementAnswers};
use crate::plugins::promise::Founding;
use crate::query::{Owner, Queries};
use crate::refusal::refused;
use crate::shards::{ShardPort, retention};
use crate::snapshots::Snapshots;
use crate::symbols::intern;
use crate::transport::listener::ExpectedLanes;
use crate::transport::{self, check_lane, check_owner};
use prometheus_client::metrics::histogram::Histogram;
use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::env::Env;
use zepto_core::limits::{CHANGES_MAX, LANE_SLOTS_MIN, RPC_LANE_SLOTS};
use zepto_core::version::Version;
use zepto_core::{Incarnation, NodeId, Refusal};
use zepto_plugin::plugins::Plugins;
use zepto_protocol::lane::RingSink;
use zepto_protocol::message::{
    self, LaneOffer, LanePurpose, LaneRequest, PluginRequest, Request, Response,
};
use zepto_protocol::real::random_128;
use zepto_rpc::{
    ClusterSecret, Failure, Handler, Hello, HelloRefusal, Identity, PeerInfo, Peers, ServerTally,
    Welcome,
};
use zepto_shard::{OwnerLaneTerms, ProducerLaneTerms, ShardCommand};
use zepto_transport::mailbox::{self, LaneSpec};
use zepto_transport::{AnyTransport, Shm};

/// The parts of a node that exist once it is a member.
pub struct Joined {
    /// The node's id.
    pub node: NodeId,
    /// The cluster's id.
    pub cluster: u128,
    /// The log.
    pub log: Log,
    /// The node's shards.
    pub shards: Vec<ShardPort>,
    /// Maximum bytes of all their stores together.
    pub store_limit_bytes: u64,
    /// Lanes that processes on this machine have requested.
    pub expected_lanes: Arc<ExpectedLanes>,
    /// The opinions of the failure detector.
    pub opinions: Opinions,
    /// Answers this node's parts of queries.
    pub owner: Arc<Owner>,
    /// Answers queries.
    pub queries: Arc<Queries>,
    /// For each partition that this node gave away, the seconds in which it took no ticks.
    pub switches: Histogram,
    /// Snapshots of the ticks.
    pub snapshots: Snapshots,
    /// The last count of the ticks of its partitions.
    pub counted: Counted,
}

/// Answers all requests to a node.
pub struct Service {
    /// The node's text id.
    pub name: String,
    /// The node's incarnation.
    pub incarnation: Incarnation,
    /// The address that other nodes and clients connect to.
    pub address: String,
    /// Identifies the processes that can share memory with this one.
    pub host: Vec<u8>,
    /// Connections to other nodes.
    pub peers: Peers,
    /// Clocks.
    pub env: Arc<dyn Env>,
    /// The transport between nodes, once for each shard.
    pub transports: Vec<AnyTransport>,
    /// The cluster secret, if there is one.
    pub secret: Option<ClusterSecret>,
    /// The counters of the RPC server.
    pub server: Arc<ServerTally>,
    /// The counters of the failure detector.
    pub heartbeats: Arc<HeartbeatTally>,
    /// Whether the node is alive and ready.
    pub condition: Condition,
    /// Partitions that have lost their ticks.
    pub emptied: Arc<EmptiedPartitions>,
    /// The log, once it is open: its peers need it before the node is a member.
    pub raft: OnceLock<Log>,
    /// Set once the node is a member.
    pub joined: OnceLock<Joined>,
    /// The plugins, if there are any.
    pub plugins: OnceLock<Plugins>,
    /// The founding state, until the node belongs to a cluster.
    pub(crate) founding: Founding,
    placements: PlacementAnswers,
}

type Answer = Result<Response, Failure>;

impl Service {
    /// The service of a node that has not joined yet.
    pub fn new(
        name: String,
        incarnation: Incarnation,
        address: String,
        host: Vec<u8>,
        peers: Peers,
        env: Arc<dyn Env>,
        transports: Vec<AnyTransport>,
    ) -> Self {
        let server = ServerTally::new(&zepto_rpc::Config::default());
        let (heartbeats, condition) = (Arc::default(), Condition::new(env.wall_ns()));
        Self {
            name,
            incarnation,
            address,
            host,
            peers,
            env,
            transports,
            secret: None,
            server,
            heartbeats,
            condition,
            emptied: Arc::default(),
            raft: OnceLock::new(),
            joined: OnceLock::new(),
            plugins: OnceLock::new(),
            founding: Founding::default(),
            placements: PlacementAnswers::default(),
        }
    }

    /// The name of the transport, as in the configuration.
    pub(crate) fn transport_name(&self) -> &'static str {
        self.transports.first().map_or("", AnyTransport::name)
    }

    fn member(&self) -> Result<&Joined, Failure> {
        let not_joined = || refused(Refusal::NotReady, &self.condition.not_joined());
        self.joined.get().ok_or_else(not_joined)
    }

    fn log(&self) -> Result<&Log, Failure> {
        self.raft.get().ok_or_else(|| refused(Refusal::NotReady, "the control log is not open yet"))
    }

    /// The encoded answer to a request.
    async fn answer(&self, request: Request, deadline: Instant) -> Result<Vec<u8>, Failure> {
        let response = match request {
            Request::Ping => Ok(Response::Pong {
                node: self.joined.get().map_or(NodeId(0), |joined| joined.node),
                incarnation: self.incarnation,
            }),
            Request::Status => Ok(Response::Status(Box::new(self.status(self.member()?)))),
            Request::Placement { after, wait_ms } => {
                let state = self.member()?.log.state();
                placement::wait(state, after, wait_ms, deadline).await;
                return Ok(self.placements.whole(state));
            }
            Request::PlacementNews { after, wait_ms } => {
                let state = self.member()?.log.state();
                placement::wait(state, after, wait_ms, deadline).await;
                return Ok(self.placements.news(state, after));
            }
            Request::Intern { names } => {
                let left = deadline.saturating_duration_since(Instant::now());
                let ids = intern(&self.member()?.log, names, left).await?;
                Ok(Response::Interned { ids })
            }
            Request::Query(query) => return self.member()?.queries.answer(query, deadline).await,
            Request::SubQuery(part) => {
                let part = self.member()?.queries.answer_part(part, deadline).await;
                part.map(Response::PartialResult)
            }
            Request::OpenLane(request) => self.expect_lane(request),
            Request::OfferLane(offer) => self.accept_offer(offer).await,
            Request::Join(request) => {
                let me = self.joined.get().map(|joined| (joined.node, &joined.opinions));
                admit::handle_join(self.log()?, me, &self.peers, request).await
            }
            Request::Leader => Ok(Response::Leader { address: self.leader() }),
            Request::Consensus(message) => self.consensus(message).await,
            Request::Operate(operation) => {
                let left = deadline.saturating_duration_since(Instant::now());
                operate(&self.member()?.log, operation, self.env.wall_ms(), left).await
            }
            Request::DecideAlone { lost } => {
                let left = deadline.saturating_duration_since(Instant::now());
                decide_alone(self.log()?, lost, left).await
            }
            Request::Emptied => Ok(Response::Emptied(self.emptied.last())),
            Request::Gaps { series } => Ok(Response::Gaps(self.gaps(self.member()?, series))),
            Request::SilenceOf { node, incarnation } => self.last_heard(node, incarnation),
            Request::Found { name, claims } => {
                Ok(Response::FoundingState(self.founding.answer(&name, claims)))
            }
            Request::Plugin(request) => self.plugin(request).await,
            Request::Version => {
                let cluster = self.member()?.log.state().version();
                Ok(Response::Version { cluster, program: Version::NEWEST })
            }
            Request::FeedPositions => {
                let left = deadline.saturating_duration_since(Instant::now());
                feeds::positions(&*self.member()?.log, left).await
            }
            Request::KeepFeedPosition(position) => {
                let left = deadline.saturating_duration_since(Instant::now());
                feeds::keep(&*self.member()?.log, position, left).await
            }
            Request::Balance => {
                let state = self.member()?.log.state();
                let placement = Box::new(state.view().placement().clone());
                Ok(Response::Balance { balancing: state.balancing(), placement })
            }
            Request::Jobs { history } => {
                let report = self.jobs_report(self.member()?, history).await;
                Ok(Response::Jobs(Box::new(report)))
            }
            Request::Copies => {
                let (copies, bytes_per_s) = report::copies(self.member()?).await;
                Ok(Response::Copies { copies, bytes_per_s })
            }
            Request::Contents(of) => {
                if of.len() > CHANGES_MAX {
                    return Err(refused(Refusal::LimitReached, "too many partitions"));
                }
                Ok(Response::Contents(contents::read(&self.member()?.shards, &of).await))
            }
            Request::Loads { window_ms, symbols } => {
                let load = loads::of_node(self.member()?, window_ms, symbols).await;
                Ok(Response::Loads(Box::new(load)))
            }
            Request::Retention => Ok(Response::Retention(retention(&self.member()?.shards))),
            Request::MakePlan { strategy, leave } => {
                let plan = self.make_plan(self.member()?, strategy.as_deref(), leave).await?;
                Ok(Response::Plan(Box::new(plan)))
            }
            Request::Snapshot(request) => {
                let answer = self.snapshot_request(self.member()?, request).await;
                answer.map(Response::Snapshot)
            }
        };
        Ok(response?.encode())
    }

    /// Handles an operator's request about plugins.
    async fn plugin(&self, request: PluginRequest) -> Answer {
        let none = || refused(Refusal::Malformed, "this node has no plugins");
        let plugins = self.plugins.get().ok_or_else(none)?;
        let done = match request {
            PluginRequest::Reload { name, path } => plugins.reload(&name, path.as_ref()).await,
            PluginRequest::Confirm => plugins
                .confirm()
                .await
                .map(|confirmed| confirmed.unwrap_or_else(|| "nothing is held".to_owned())),
        };
        done.map(Response::Plugin).map_err(|text| refused(Refusal::Malformed, &text))
    }

    /// The address of the log's leader, if this node knows it.
    fn leader(&self) -> Option<String> {
        self.raft.get()?.leader().map(|leader| leader.address)
    }

    /// Handles a message of consensus. No limit of other requests may delay it.
    async fn consensus(&self, message: Vec<u8>) -> Answer {
        let answer = self.log()?.handle(message).await;
        answer.map(Response::Consensus).map_err(|error| Failure::Unknown(error.to_string()))
    }

    fn expect_lane(&self, request: LaneRequest) -> Answer {
        let joined = self.member()?;
        check_lane(&request, joined.node, self.incarnation, joined.shards.len())?;
        let promised = joined.expected_lanes.expect(request);
        let (socket, nonce) =
            promised.map_err(|reason| refused(reason, "too many lanes are being opened"))?;
        Ok(Response::OpenLane { socket, nonce })
    }

    /// Accepts a lane that an owner offers, on a thread that may block: the transport may connect.
    async fn accept_offer(&self, offer: LaneOffer) -> Answer {
        let joined = self.member()?;
        check_lane(&offer.lane, joined.node, self.incarnation, joined.shards.len())?;
        check_owner(&offer.lane, joined.log.state().view().placement())?;
        let port = joined.shards[usize::from(offer.lane.shard)].clone();
        match tokio::task::spawn_blocking(move || transport::accept_offer(&port, offer)).await {
            Ok(address) => Ok(Response::OfferLane { address: address? }),
            Err(error) => Err(Failure::Unknown(error.to_string())),
        }
    }

    fn last_heard(&self, node: NodeId, incarnation: Incarnation) -> Answer {
        let opinions = self.member()?.opinions.load_full();
        let now = self.env.now();
        let observed = opinions.get(&node).filter(|seen| seen.incarnation == incarnation);
        let heard = observed.and_then(|seen| seen.heard);
        let silent_ms = heard.map(|heard| now.since(heard).as_millis() as u64);
        Ok(Response::SilenceOf { silent_ms })
    }

    /// Creates a ring in this process, which the connection fills and a shard reads.
    fn create_ring(&self, open: &[u8]) -> Result<RingSink, (Refusal, String)> {
        let not_joined = || (Refusal::NotReady, self.condition.not_joined());
        let joined = self.joined.get().ok_or_else(not_joined)?;
        let request: LaneRequest =
            message::decode(open).map_err(|error| (Refusal::Malformed, error.to_string()))?;
        check_lane(&request, joined.node, self.incarnation, joined.shards.len())?;
        let slots = request.slots as usize;
        if !slots.is_power_of_two() || !(LANE_SLOTS_MIN..=RPC_LANE_SLOTS).contains(&slots) {
            return Err((Refusal::LimitReached, format!("a lane cannot have {slots} slots")));
        }
        let port = &joined.shards[usize::from(request.shard)];
        let spec = LaneSpec { nonce: random_128(), slots: request.slots };
        let (sender, receiver) = mailbox::lane(&Shm, &Shm, spec)
            .map_err(|error| (Refusal::Overloaded, error.to_string()))?;
        let hung_up = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&hung_up);
        let command = match request.purpose {
            LanePurpose::Producer { memory_only } => ShardCommand::ProducerLane(
                receiver,
                ProducerLaneTerms { memory_only, hung_up: flag },
            ),
            LanePurpose::Replica { owner: node, incarnation } => {
                let terms = OwnerLaneTerms { node, incarnation, hung_up: flag };
                ShardCommand::OwnerLane(receiver.into_transport(), terms)
            }
        };
        if !port.send(command) {
            return Err((Refusal::Overloaded, "too many lanes are being opened".into()));
        }
        Ok(RingSink::new(sender, Arc::clone(port.wakeup()), hung_up))
    }
}

impl Handler for Service {
    type Sink = RingSink;

    fn hello(&self, hello: &Hello, _from: SocketAddr) -> Result<Welcome, (HelloRefusal, String)> {
        let joined = self.joined.get();
        let cluster = joined.map(|joined| joined.cluster);
        let version = joined.map_or(Version::FIRST, |joined| joined.log.state().version());
        if hello.identity.role == zepto_rpc::Role::Node && hello.version() < version {
            let text = format!(
                "the cluster has version {version}, and this node's program knows only version {}: \
                 install the release that the other nodes have",
                hello.version()
            );
            return Err((HelloRefusal::Version, text));
        }
        let known = joined.and_then(|joined| {
            let view = joined.log.state().view();
            view.placement().member(hello.identity.node).map(|member| member.incarnation)
        });
        zepto_rpc::hello::admit(cluster, known, &hello.identity)?;
        let index = joined.map_or(0, |joined| joined.log.state().index());
        let identity = Identity {
            cluster,
            node: joined.map_or(NodeId(0), |joined| joined.node),
            incarnation: self.incarnation,
            role: zepto_rpc::Role::Node,
            host: self.host.clone(),
            topology_index: index,
            ..Identity::client(&self.name)
        };
        Ok(Welcome { identity, extra: Vec::new() })
    }

    async fn call(
        &self,
        _peer: Arc<PeerInfo>,
        request: Vec<u8>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Failure> {
        let request = message::decode::<Request>(&request)
            .map_err(|error| refused(Refusal::Malformed, &error.to_string()))?;
        self.answer(request, deadline).await
    }

    async fn open_lane(
        &self,
        _peer: Arc<PeerInfo>,
        open: Vec<u8>,
    ) -> Result<RingSink, (Refusal, String)> {
        self.create_ring(&open)
    }
}
