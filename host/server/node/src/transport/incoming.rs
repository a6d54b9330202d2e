//! Accepts the lanes of producers, owners and subscribers: over shared memory, RPC or UCX.

use super::listener::ExpectedLanes;
use super::subscribers::{ExpectedSubscribers, give_subscriber};
use super::{Opener, check_owner, give_lane};
use crate::access::{Caller, Use};
use crate::context::{Joined, Local};
use crate::log::Log;
use crate::service::refusal::refused;
use crate::shards::ShardPort;
use crate::start_error::StartError;
use crate::tasks::Tasks;
use std::sync::Arc;
use zepto_control::ControlLog;
use zepto_core::limits::{LANE_SLOTS, LANES_PER_SHARD_MAX};
use zepto_core::{Incarnation, NodeId, Refusal};
use zepto_protocol::lane::ucx::{
    Failure, LaneList, Listed, Role, Wanted, open_receiver, open_sender,
};
use zepto_protocol::lane::{
    DIRECT_QUERIES, TakeLane, accept_lane, accept_subscriber_lane, subscriber_nonce,
};
use zepto_protocol::message::{
    self, LanePurpose, LaneRequest, MessageError, Response, SubscribeRequest,
};
use zepto_rpc::Rejection;
use zepto_rpc::{HandlerError, OfferedLane};
use zepto_transport::Ucx;

const TOO_MANY: &str = "too many lanes are being opened";

/// Checks requests for lanes to this node, and gives the lanes to its shards.
pub(crate) struct IncomingLanes {
    node: NodeId,
    incarnation: Incarnation,
    log: Log,
    shards: Arc<[ShardPort]>,
    expected: Arc<ExpectedLanes>,
    subscribers: ExpectedSubscribers,
    list: LaneList,
    has_ucx_clients: bool,
}

/// What a connection for a lane asks for.
pub(crate) enum LaneKind {
    /// Direct queries.
    Queries,
    /// The side channel of a lane over UCX.
    Ucx(Wanted),
    /// The ticks that a subscriber has asked for with this nonce.
    Subscriber(u128),
    /// A lane on which the peer sends ticks.
    Ticks(LaneRequest),
}

impl LaneKind {
    pub fn of(lane: &OfferedLane) -> Result<Self, MessageError> {
        let marked = (lane.request() == DIRECT_QUERIES).then_some(Self::Queries);
        let marked = marked.or(Wanted::of(lane).map(Self::Ucx));
        let marked = marked.or(subscriber_nonce(lane).map(Self::Subscriber));
        marked.map_or_else(|| message::decode_request(lane.request()).map(Self::Ticks), Ok)
    }
}

/// A lane over UCX that may open.
enum Admitted {
    Lane(LaneRequest),
    Probe(LaneRequest),
    Subscriber(SubscribeRequest),
}

impl IncomingLanes {
    /// Starts the listener for shared memory.
    pub fn start(local: &Local, joined: &Joined, tasks: &mut Tasks) -> Result<Self, StartError> {
        let Joined { node, log, shards, .. } = joined.clone();
        let expected = ExpectedLanes::start(shards.clone(), local, tasks)?;
        let incarnation = local.incarnation;
        // Only a node with UCX shows its lanes.
        let has_ucx = shards.iter().any(|port| port.poller().ucx().is_some());
        let list = if has_ucx { local.lanes.clone() } else { LaneList::default() };
        let shards = shards.into();
        let has_ucx_clients = local.has_ucx_clients;
        Ok(Self {
            node,
            incarnation,
            log,
            shards,
            expected,
            subscribers: ExpectedSubscribers::default(),
            list,
            has_ucx_clients,
        })
    }

    /// Tells a process on this machine where to open a lane over shared memory.
    pub fn expect(&self, request: LaneRequest, opener: &Opener) -> Result<Response, HandlerError> {
        self.port(&request, opener.caller.as_ref())?;
        let (socket, nonce) =
            self.expected.expect(request, opener).map_err(|why| refused(why, TOO_MANY))?;
        Ok(Response::OpenLane { socket, nonce })
    }

    /// Gives a shard a lane with its connection, or refuses it.
    pub fn take(&self, request: &LaneRequest, offered: OfferedLane, opener: &Opener) {
        match self.port(request, opener.caller.as_ref()) {
            Ok(port) => {
                if let Some(receiver) = accept_lane(
                    offered,
                    request.slots,
                    self.take_further_lanes(request, opener.clone()),
                ) {
                    let receiver = receiver.supervised_by(self.over_tcp(self.role(request)));
                    give_lane(port, request, opener, receiver.into_transport());
                }
            }
            Err(Rejection { reason, text }) => offered.refuse(reason, &text),
        }
    }

    /// Gives other shards the lanes that join the connection of a producer. They have the terms of
    /// its first lane.
    fn take_further_lanes(&self, first: &LaneRequest, opener: Opener) -> Option<TakeLane> {
        if first.purpose.is_replica() {
            return None;
        }
        let shards = Arc::downgrade(&self.shards);
        let list = self.list.clone();
        let first = first.clone();
        Some(Box::new(move |shard, receiver| {
            if let Some(port) = shards.upgrade().as_ref().and_then(|it| it.get(usize::from(shard)))
            {
                let receiver = receiver.supervised_by(Box::new(list.add(Role::Producer)));
                give_lane(
                    port,
                    &LaneRequest { shard, ..first },
                    &opener,
                    receiver.into_transport(),
                );
            }
        }))
    }

    /// Opens a lane to a subscriber, or expects it.
    pub async fn subscribe(
        &self,
        request: SubscribeRequest,
        opener: &Opener,
    ) -> Result<(), HandlerError> {
        let port = self.shard(request.node, request.incarnation, request.shard)?;
        self.subscribers
            .subscribe(port, request, opener, self.log.state().view().partitions())
            .await
    }

    /// Gives a shard the lane of a subscriber with its connection, or refuses it.
    pub fn take_subscriber(&self, nonce: u128, offered: OfferedLane, opener: &Opener) {
        let (port, request) = match self.subscribers.take(nonce, opener.caller.as_ref()) {
            Ok(expected) => expected,
            Err(Rejection { reason, text }) => return offered.refuse(reason, &text),
        };
        if let Some(sender) = accept_subscriber_lane(offered, request.slots) {
            let sender = sender.supervised_by(self.over_tcp(Role::Subscriber));
            give_subscriber(&port, request, opener, sender.into_transport());
        }
    }

    /// Opens a lane over UCX with this side channel and gives it to its shard, or refuses it.
    pub fn take_over_ucx(&self, wanted: Wanted, offered: OfferedLane, opener: Opener) {
        let (port, ucx, role, admitted) = match self.admit(wanted, opener.caller.as_ref()) {
            Ok(admitted) => admitted,
            Err(Rejection { reason, text }) => return offered.refuse(reason, &text),
        };
        let list = self.list.clone();
        let opened = async move {
            let side = offered.into_side_channel().map_err(|end| Failure::Gone(end.to_string()))?;
            match admitted {
                Admitted::Probe(lane) => {
                    return open_receiver(ucx, side, lane.slots).await.map(drop);
                }
                Admitted::Lane(lane) => {
                    let open = open_receiver(ucx, side, lane.slots).await?;
                    give_lane(&port, &lane, &opener, open.finish(list.add(role)));
                }
                Admitted::Subscriber(request) => {
                    let open = open_sender(ucx, side, request.slots).await?;
                    give_subscriber(&port, request, &opener, open.finish(list.add(role)));
                }
            }
            Ok(())
        };
        tokio::spawn(async move {
            if let Err(why) = opened.await {
                tracing::debug!(%why, "a peer has opened no lane over UCX");
            }
        });
    }

    /// Checks a request for a lane over UCX. `LimitReached` tells the peer to do without UCX.
    fn admit(
        &self,
        wanted: Wanted,
        caller: Option<&Caller>,
    ) -> Result<(ShardPort, Ucx, Role, Admitted), Rejection> {
        let declined = |text: &str| Rejection::new(Refusal::LimitReached, text);
        let check = |lane: &LaneRequest| {
            check_owner(lane, self.log.state().view().placement())?;
            if lane.slots as usize > LANE_SLOTS {
                return Err(declined("the lane has too many slots"));
            }
            Ok((self.port(lane, caller)?.clone(), self.role(lane)))
        };
        let ((port, role), admitted) = match wanted {
            Wanted::Lane(lane) => (check(&lane)?, Admitted::Lane(lane)),
            Wanted::Probe(lane) => (check(&lane)?, Admitted::Probe(lane)),
            Wanted::Subscriber(nonce) => {
                let (port, request) = self.subscribers.take(nonce, caller)?;
                ((port, Role::Subscriber), Admitted::Subscriber(request))
            }
        };
        let ucx = port.poller().ucx().cloned();
        let ucx = ucx.ok_or_else(|| declined("the node runs without --transport ucx"))?;
        if !self.has_ucx_clients && !matches!(role, Role::Owner(_)) {
            return Err(declined("the node runs without --ucx-clients"));
        }
        Ok((port, ucx, role, admitted))
    }

    /// Who asks for a lane.
    fn role(&self, request: &LaneRequest) -> Role {
        let LanePurpose::Replica { owner, .. } = request.purpose else { return Role::Producer };
        let view = self.log.state().view();
        Role::Owner(view.placement().member(owner).map_or(owner.to_string(), |it| it.name.clone()))
    }

    fn over_tcp(&self, role: Role) -> Box<Listed> {
        Box::new(self.list.add(role))
    }

    /// The shard that a requested lane leads to, if it can take the lane.
    fn port(
        &self,
        request: &LaneRequest,
        caller: Option<&Caller>,
    ) -> Result<&ShardPort, Rejection> {
        let port = self.shard(request.node, request.incarnation, request.shard)?;
        if request.purpose == LanePurpose::SyncedProducer
            && !self.log.state().view().placement().journals.is_on()
        {
            let text = "the cluster keeps no journals; run `zepto-host journal on`";
            return Err(Rejection::new(Refusal::NotReady, text));
        }
        if !request.purpose.is_replica() && port.counters().lanes >= LANES_PER_SHARD_MAX as u64 {
            let text = format!(
                "shard {} has the lanes of {LANES_PER_SHARD_MAX} producers, and takes no more; \
                 close some, or let each send more symbols",
                request.shard
            );
            return Err(Rejection::new(Refusal::Overloaded, text));
        }
        caller.map(|it| it.take(Use::Producer(request.shard))).transpose()?;
        Ok(port)
    }

    /// The port of a shard, if the request is meant for this node and incarnation.
    fn shard(
        &self,
        wanted_node: NodeId,
        wanted_incarnation: Incarnation,
        shard: u16,
    ) -> Result<&ShardPort, Rejection> {
        let Self { node, incarnation, shards, .. } = self;
        if wanted_node != *node || wanted_incarnation != *incarnation {
            let text = format!(
                "this is node {node} incarnation {incarnation}, the lane is for node {wanted_node} \
                 incarnation {wanted_incarnation}"
            );
            return Err(Rejection::new(Refusal::NotOwner, text));
        }
        let none = || {
            Rejection::new(Refusal::LimitReached, format!("there are {} shards here", shards.len()))
        };
        shards.get(usize::from(shard)).ok_or_else(none)
    }
}
