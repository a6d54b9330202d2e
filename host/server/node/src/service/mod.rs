//! Passes the requests of clients and other nodes to the parts of the node that answer them.
//!
//! The service starts before the node joins, so that others can see that the node is alive. Until
//! then it refuses most requests.

mod bundle;
pub(crate) mod feeds;
mod gaps;
pub(crate) mod hidden_ends;
mod lost_position;
mod mixtures;
pub(crate) mod operate;
pub(crate) mod placement;
mod reading;
pub(crate) mod refusal;
pub(crate) mod symbols;
mod tables;

use crate::access::{self, Caller};
use crate::balance::{Balancer, contents};
use crate::context::{Joined, Local};
use crate::history::History;
use crate::history::delete;
use crate::journal::sync;
use crate::log::Log;
use crate::membership::start::Joining;
use crate::membership::{admit, links};
use crate::observe::{Audience, Observer};
use crate::plugins;
use crate::plugins::deploy::Deployer;
use crate::query::{DirectQueries, Queries};
use crate::replication::fetch;
use crate::service::operate::{decide_alone, operate};
use crate::service::placement::PlacementAnswers;
use crate::service::refusal::refused;
use crate::service::symbols::{existing, intern};
use crate::shards::retention;
use crate::snapshots::Snapshots;
use crate::storage::Storage;
use crate::transport::{IncomingLanes, LaneKind, Opener};
use core::time::Duration;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use tokio::sync::SetOnce;
use tokio::time::{Instant, sleep};
use zepto_cluster::topology::writers::WriterStep;
use zepto_control::ControlLog;
use zepto_core::limits::CHANGES_MAX;
use zepto_core::version::Version;
use zepto_core::{NodeId, PartitionId, Refusal};
use zepto_protocol::message::{JournalState, MessageError, PluginList, Request, Response, Role};
use zepto_rpc::Rejection;
use zepto_rpc::secure::Key;
use zepto_rpc::{
    Admission, Handler, HandlerError, Hello, HelloRefusal, Identity, KeyId, OfferedLane, PeerInfo,
    Welcome,
};

/// Time for a sync to end after its node has left the cluster.
const LAST_SYNC_WITHIN: Duration = Duration::from_secs(1);

/// The time that a request has after its node has left, if it may wait long for entries of the log.
fn time_after_leaving(request: &Request) -> Option<Duration> {
    match request {
        Request::Placement(_) => Some(Duration::ZERO),
        Request::Sync
        | Request::SyncNode { .. }
        | Request::KeepFeedPosition(_)
        | Request::Writer(..) => Some(LAST_SYNC_WITHIN),
        _ => None,
    }
}

/// The parts of a node that exist once it is a member.
pub(crate) struct Parts {
    pub joined: Joined,
    pub lanes: IncomingLanes,
    pub queries: Arc<Queries>,
    pub direct: DirectQueries,
    pub balancer: Arc<Balancer>,
    pub snapshots: Arc<Snapshots>,
    pub history: Arc<History>,
}

/// Dispatches all requests to a node.
pub(crate) struct Service {
    pub local: Arc<Local>,
    pub observer: Arc<Observer>,
    pub storage: Arc<Storage>,
    pub joining: Joining,
    /// Set once the plugins have started.
    pub deployer: OnceLock<Arc<Deployer>>,
    /// Set once the node is a member.
    pub parts: OnceLock<Parts>,
    /// Set once a stopping node has left the cluster, so that its log gets no further entries.
    pub has_left: SetOnce<()>,
    placements: PlacementAnswers,
}

impl Service {
    /// The service of a node that has not joined yet.
    pub fn new(local: Arc<Local>, observer: Arc<Observer>, storage: Arc<Storage>) -> Self {
        Self {
            local,
            observer,
            storage,
            joining: Joining::default(),
            deployer: OnceLock::new(),
            parts: OnceLock::new(),
            has_left: SetOnce::new(),
            placements: PlacementAnswers::default(),
        }
    }

    fn parts(&self) -> Result<&Parts, Rejection> {
        self.parts
            .get()
            .ok_or_else(|| Rejection::new(Refusal::NotReady, self.observer.condition.not_joined()))
    }

    fn deployer(&self) -> Result<&Arc<Deployer>, HandlerError> {
        self.deployer.get().ok_or_else(|| refused(Refusal::NotReady, "the plugins are starting"))
    }

    /// The log, once it is open: its peers need it before the node is a member.
    fn open_log(&self) -> Result<&Log, HandlerError> {
        let not_open = || refused(Refusal::NotReady, "the control log is not open yet");
        self.joining.log.get().ok_or_else(not_open)
    }

    /// Who a peer is; `None` if this node checks no roles.
    fn caller(&self, peer: &PeerInfo) -> Result<Option<Caller>, Rejection> {
        self.local.access.as_ref().map(|access| access.caller(peer)).transpose()
    }

    /// Identifies a peer like [`Self::caller`], and checks that it may open the lane.
    fn opener(&self, peer: &PeerInfo, lane: &LaneKind) -> Result<Opener, Rejection> {
        let caller = self.caller(peer)?;
        caller.iter().try_for_each(|caller| caller.check_lane(lane))?;
        Ok(Opener::new(peer, caller.as_ref()))
    }

    /// As [`Self::answer`], but once this node has left, it sends the caller of a request that
    /// waits for the log to another node. The request would otherwise wait until its deadline, and
    /// hold up both its caller and the stop.
    async fn answer_unless_left(
        &self,
        request: Request,
        call: &Call<'_>,
    ) -> Result<Vec<u8>, HandlerError> {
        let time_to_end = time_after_leaving(&request);
        let has_left = async {
            self.has_left.wait().await;
            sleep(time_to_end.unwrap_or_default()).await;
        };
        tokio::select! {
            biased;
            answer = self.answer(request, call) => answer,
            () = has_left, if time_to_end.is_some() => {
                Err(refused(Refusal::Draining, "the node is stopping"))
            }
        }
    }

    /// The encoded answer to a request that its caller may send.
    async fn answer(&self, request: Request, call: &Call<'_>) -> Result<Vec<u8>, HandlerError> {
        let caller = call.caller.as_ref();
        let deadline = call.deadline;
        let local = &self.local;
        let member = self.parts.get().map(|parts| &parts.joined);
        let joined = || self.parts().map(|parts| &parts.joined);
        let log = || joined().map(|joined| &joined.log);
        let peers = &local.peers;
        let left = deadline.saturating_duration_since(Instant::now());
        let response = match request {
            // Requests that read.
            Request::Ping => Response::Pong {
                node: member.map_or(NodeId(0), |joined| joined.node),
                incarnation: local.incarnation,
            },
            Request::Leader => {
                let leader = self.joining.log.get().and_then(|log| log.leader());
                Response::Leader { address: leader.map(|leader| leader.address) }
            }
            Request::Version => {
                Response::Version { cluster: log()?.state().version(), program: Version::NEWEST }
            }
            Request::Status => Response::Status(Box::new(self.observer.status(joined()?))),
            Request::Activity => Response::Activity(Box::new(self.observer.activity(joined()?))),
            Request::Report { with_snapshots } => {
                self.parts()?;
                let is_restricted = caller.is_some_and(|caller| caller.restriction().is_some());
                let audience =
                    if is_restricted { Audience::Restricted } else { Audience::Unrestricted };
                let answer =
                    Box::pin(self.observer.answer_report(audience, with_snapshots, deadline));
                answer.await.map_err(|why| refused(Refusal::NotReady, &why.to_string()))?
            }
            Request::Placement(request) => {
                return Ok(self.placements.answer(log()?.state(), request, deadline).await);
            }
            Request::Query(query) => return gaps::query(self.parts()?, query, deadline).await,
            Request::Read(request) => {
                return reading::answer(self.parts()?, request, call.restriction(), call).await;
            }
            Request::ReadAt(node, request) => {
                return reading::forward(self.parts()?, peers, node, request, call).await;
            }
            Request::Bundle(_) => return Err(refused(Refusal::Malformed, "a bundle has a bundle")),
            Request::Whoami(_) => {
                Response::Whoami(Box::new(caller.map_or_else(access::unchecked, Caller::whoami)))
            }
            Request::Gaps { series } => Response::Gaps(self.parts()?.snapshots.gaps(series)),
            Request::Recovery => Response::Recovery(Box::new(self.parts()?.snapshots.recovery())),
            Request::HashAt(index) => Response::Hash(log()?.state().hash_at(index)),
            Request::DeletionsAfter { after, applied } => {
                delete::after(log()?, after, applied, left).await?
            }
            Request::Mixtures { table, symbol, applied } => {
                mixtures::of(log()?, table, symbol, applied, left).await?
            }
            Request::Tables { is_current } => tables::known(log()?, is_current, left).await?,
            Request::Deletions => delete::known(log()?, left).await?,
            Request::Retention => Response::Retention(retention(&joined()?.shards)),
            Request::Journal => {
                let status = self.observer.journal_status();
                // Only a member knows that the cluster has no journal.
                if status.state == JournalState::Off {
                    joined()?;
                }
                Response::Journal(Box::new(status))
            }
            Request::Verify { begins } => Response::Verification(Box::new(
                self.storage.journal.verify(joined()?, begins).await?,
            )),
            Request::FeedPositions => feeds::positions(log()?, left).await?,
            Request::Writers => feeds::writers(log()?, left).await?,
            Request::ProducerNames => feeds::names(log()?, left).await?,
            // A node that stops lets its lanes wait.
            Request::Links if self.observer.condition.is_draining() => {
                return Err(refused(Refusal::Draining, "the node is stopping"));
            }
            Request::Links => Response::Links(links::answer(joined()?)),
            Request::Clients => Response::Clients(self.observer.clients(joined()?).await?),
            Request::Notices => Response::Notices(Box::new(self.observer.notices(joined()?).await)),
            Request::Balance => {
                let placement = Box::new(log()?.state().view().placement().clone());
                Response::Balance { balancing: log()?.state().balancing(), placement }
            }
            Request::Jobs { history } => {
                Response::Jobs(Box::new(self.parts()?.balancer.jobs_report(history).await))
            }
            Request::Outlook => Response::Outlook(Box::new(self.parts()?.balancer.outlook())),
            Request::Plugins => {
                let deployer = self.deployer()?;
                let all = self.observer.plugin_status();
                let plugins = all.into_iter().map(|status| deployer.list(status)).collect();
                Response::Plugins(PluginList { node: local.name.clone(), plugins })
            }
            Request::Loads { window_ms, symbols } => {
                Response::Loads(Box::new(self.parts()?.balancer.load(window_ms, symbols).await))
            }

            // Requests that write.
            Request::Intern { names } => {
                let ids = match caller.filter(|it| it.role() < Role::Producer) {
                    Some(reader) => existing(log()?, &names, reader, left).await?,
                    None => intern(log()?, names, left).await?,
                };
                Response::Interned { ids }
            }
            Request::KeepFeedPosition(position) => {
                feeds::keep(joined()?, peers, position, deadline).await?
            }
            Request::NoteMixtures(all) => mixtures::note(log()?, all, left).await?,
            Request::Writer(holder, step) => {
                if let WriterStep::HandOver { identity } = &step {
                    access::check_known(local.access.as_ref(), identity).await?;
                }
                feeds::step(joined()?, peers, holder, step, deadline).await?
            }
            Request::Sync => {
                Response::Synced { has_journal: sync::cluster(joined()?, peers, deadline).await? }
            }

            // Requests of operators.
            Request::Operate(what) => {
                operate::check_survivors(log()?, peers, &what, deadline).await?;
                let left = deadline.saturating_duration_since(Instant::now());
                operate(log()?, what, local.env.wall_ms(), left).await?
            }
            Request::DecideAlone { lost } => decide_alone(self.open_log()?, lost, left).await?,
            Request::MakePlan { strategy, leave } => {
                let plan = self.parts()?.balancer.make_plan(strategy.as_deref(), leave).await?;
                Response::Plan(Box::new(plan))
            }
            Request::Plugin(request) => {
                Response::Plugin(plugins::answer(local.plugins.get(), request).await?)
            }

            // Requests of other nodes.
            Request::Bootstrap { name, claims } => {
                Response::FoundingState(self.joining.founding.answer(&name, claims))
            }
            Request::Join(request) => {
                let me = member.map(|joined| (joined.node, &joined.opinions));
                admit::handle_join(self.open_log()?, me, peers, request).await?
            }
            // No limit of other requests may delay consensus.
            Request::Consensus(message) => {
                let answer = self.open_log()?.handle(message).await;
                Response::Consensus(
                    answer.map_err(|error| HandlerError::Unknown(error.to_string()))?,
                )
            }
            Request::SilenceOf { node, incarnation } => {
                let silent = joined()?.opinions.silence(node, incarnation, local.env.now());
                Response::SilenceOf { silent_ms: silent.map(|silent| silent.as_millis() as u64) }
            }
            Request::SubQuery(part) => {
                Response::PartialResult(self.parts()?.queries.answer_part(part, deadline).await?)
            }
            Request::RestrictedRead(read) => {
                let (own, request) = *read;
                return reading::answer(self.parts()?, request, Some(&own), call).await;
            }
            Request::NoteSecondCluster(second) => {
                if second.second != joined()?.cluster || second.node != local.name {
                    return Err(refused(Refusal::Malformed, "it is about another node"));
                }
                self.observer.second_cluster.note(*second);
                Response::Noted
            }
            Request::SyncNode { index } => {
                let has_journal =
                    sync::node(joined()?, &self.storage.journal, index, deadline).await?;
                Response::Synced { has_journal }
            }
            Request::ProducerNumbers(producer) => {
                lost_position::numbers(joined()?, producer).await?
            }
            Request::Cut(request) => delete::cut(joined()?, request, deadline).await?,
            Request::Fetch(request) => fetch::answer(joined()?, request).await,
            Request::Copies => {
                let (copies, bytes_per_s) = self.parts()?.balancer.copies().await;
                Response::Copies { copies, bytes_per_s }
            }
            Request::Contents(of) => {
                if of.len() > CHANGES_MAX {
                    return Err(refused(Refusal::LimitReached, "too many partitions"));
                }
                Response::Contents(contents::read(&joined()?.shards, &of).await)
            }

            // Requests whose group (read, write, operate or peer) depends on their content.
            Request::DeleteBelow(deletion) => {
                delete::below(joined()?, peers, *deletion, deadline).await?
            }
            Request::Delete(request) => delete::delete(joined()?, peers, request, deadline).await?,
            Request::History(request) => {
                Response::History(self.parts()?.history.answer(request, deadline).await?)
            }
            Request::Deploy(request) => {
                self.deployer()?.answer(joined(), request, deadline).await?
            }
            Request::OpenLane(request) => self.parts()?.lanes.expect(request, &call.opener())?,
            Request::Snapshot(request) => {
                Response::Snapshot(self.parts()?.snapshots.answer(request).await?)
            }
        };
        Ok(response.encode())
    }
}

/// A call of a peer, which may consist of several requests.
struct Call<'a> {
    service: &'a Service,
    peer: &'a PeerInfo,
    caller: Option<Caller>,
    deadline: Instant,
}

impl Call<'_> {
    fn restriction(&self) -> Option<&zepto_protocol::message::Restriction> {
        self.caller.as_ref().and_then(Caller::restriction)
    }

    fn opener(&self) -> Opener {
        Opener::new(self.peer, self.caller.as_ref())
    }
}

impl bundle::Asked for Call<'_> {
    async fn ask(&self, request: Request) -> Result<Vec<u8>, HandlerError> {
        let Self { service, caller, deadline, .. } = self;
        let answer = |request| service.answer_unless_left(request, self);
        match caller {
            Some(caller) => caller.call(request, *deadline, answer).await,
            None => answer(request).await,
        }
    }

    fn partition(&self, table: u16, symbol: u32) -> Result<PartitionId, HandlerError> {
        Ok(self.service.parts()?.joined.log.state().view().partition(table, symbol))
    }
}

fn malformed(error: MessageError) -> Rejection {
    Rejection::new(Refusal::Malformed, error.to_string())
}

impl Handler for Service {
    fn hello(&self, hello: &Hello, _from: SocketAddr) -> Result<Welcome, (HelloRefusal, String)> {
        let joined = self.parts.get().map(|parts| &parts.joined);
        let cluster = joined.map(|joined| joined.cluster);
        let known = joined.and_then(|joined| {
            let view = joined.log.state().view();
            view.placement().member(hello.identity.node).map(|member| member.incarnation)
        });
        zepto_rpc::hello::admit(cluster, known, &hello.identity)?;
        let index = joined.map_or(0, |joined| joined.log.state().index());
        let identity = Identity {
            cluster,
            node: joined.map_or(NodeId(0), |joined| joined.node),
            incarnation: self.local.incarnation,
            role: zepto_rpc::Role::Node,
            host: self.local.host.clone(),
            topology_index: index,
            ..Identity::client(&self.local.name)
        };
        Ok(Welcome { identity, extra: Vec::new() })
    }

    async fn key(&self, id: KeyId) -> Option<Arc<Key>> {
        self.local.access.as_ref()?.key(id).await
    }

    fn admit(
        &self,
        peer: &PeerInfo,
        welcome: &mut Welcome,
    ) -> Result<Admission, (HelloRefusal, String)> {
        match &self.local.access {
            Some(access) => access.admit(peer, welcome),
            None => Ok(Box::pin(core::future::pending())),
        }
    }

    fn unproved(&self, from: SocketAddr, why: &str) {
        self.local.access.iter().for_each(|access| access.note_stranger(from, why));
    }

    async fn call(
        &self,
        peer: Arc<PeerInfo>,
        request: Vec<u8>,
        deadline: Instant,
    ) -> Result<Vec<u8>, HandlerError> {
        let request = match Request::decode(&request) {
            Err(unknown @ MessageError::NotUnderstood(_)) => {
                let why = format!("{unknown}; upgrade node {}", self.local.name);
                return Ok(Response::Unsupported { why }.encode());
            }
            request => request.map_err(malformed)?,
        };
        let call = Call { service: self, peer: &peer, caller: self.caller(&peer)?, deadline };
        match request {
            Request::Bundle(all) => Box::pin(bundle::answer(&call, *all)).await,
            request => bundle::Asked::ask(&call, request).await,
        }
    }

    fn take_lane(&self, peer: &PeerInfo, lane: OfferedLane) {
        let kind = LaneKind::of(&lane).map_err(malformed);
        let admitted = kind.and_then(|kind| Ok((self.opener(peer, &kind)?, kind, self.parts()?)));
        let (opener, kind, Parts { lanes, direct, .. }) = match admitted {
            Ok(admitted) => admitted,
            Err(Rejection { reason, text }) => return lane.refuse(reason, &text),
        };
        match kind {
            LaneKind::Queries => direct.take(lane, opener.caller.as_ref()),
            LaneKind::Ucx(wanted) => lanes.take_over_ucx(wanted, lane, opener),
            LaneKind::Subscriber(nonce) => lanes.take_subscriber(nonce, lane, &opener),
            LaneKind::Ticks(request) => lanes.take(&request, lane, &opener),
        }
    }
}
